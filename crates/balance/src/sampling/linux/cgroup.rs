//! CPU and memory limits of the process's control group, in version 1 or 2.

use std::fs;
use std::path::{Path, PathBuf};

use procfs::ProcessCGroup;
use procfs::process::MountInfo;

use super::{parse_number, read_number};

/// For each controller, the directories of the process's group and its visible ancestors, innermost first.
#[derive(Debug, Default)]
pub(super) struct Cgroup {
    cpu: Vec<PathBuf>,
    cpuacct: Vec<PathBuf>,
    memory: Vec<PathBuf>,
}

/// A CPU quota, with the usage of the group that it limits.
pub(super) struct CpuQuota<'a> {
    pub(super) directory: &'a Path,
    pub(super) cores: f64,
    pub(super) used_seconds: Option<f64>,
}

impl Cgroup {
    pub(super) fn locate(groups: &[ProcessCGroup], mounts: &[MountInfo]) -> Self {
        let find = |controller| directories(controller, groups, mounts).unwrap_or_default();
        Self { cpu: find("cpu"), cpuacct: find("cpuacct"), memory: find("memory") }
    }

    /// Returns the tightest quota that applies.
    pub(super) fn cpu_quota(&self) -> Option<CpuQuota<'_>> {
        let quotas = self.cpu.iter().enumerate().filter_map(|(depth, directory)| Some((depth, cores(directory)?)));
        let (depth, cores) = quotas.min_by(|(_, a), (_, b)| a.total_cmp(b))?;
        let used_seconds = self.cpuacct.get(depth).and_then(|directory| used_seconds(directory));
        Some(CpuQuota { directory: &self.cpu[depth], cores, used_seconds })
    }

    /// Returns the tightest memory limit in bytes.
    pub(super) fn memory_limit(&self) -> Option<f64> {
        let limit =
            |path: &PathBuf| read_number(path, "memory.max").or_else(|| read_number(path, "memory.limit_in_bytes"));
        self.memory.iter().filter_map(limit).reduce(f64::min)
    }
}

fn directories(controller: &str, groups: &[ProcessCGroup], mounts: &[MountInfo]) -> Option<Vec<PathBuf>> {
    let v1 = groups.iter().find(|group| group.controllers.iter().any(|name| name == controller));
    let group = v1.or_else(|| groups.iter().find(|group| group.hierarchy == 0))?;
    let has_controller = |mount: &&MountInfo| match v1 {
        Some(_) => mount.fs_type == "cgroup" && mount.super_options.contains_key(controller),
        None => mount.fs_type == "cgroup2",
    };
    mounts.iter().filter(has_controller).find_map(|mount| {
        // A container may have only its own subtree mounted.
        let relative = Path::new(&group.pathname).strip_prefix(&mount.root).ok()?;
        Some(relative.ancestors().map(|ancestor| mount.mount_point.join(ancestor)).collect())
    })
}

fn cores(directory: &Path) -> Option<f64> {
    let (quota, period) = match fs::read_to_string(directory.join("cpu.max")) {
        Ok(text) => text.split_once(' ').and_then(|(quota, period)| parse_number(quota).zip(parse_number(period)))?,
        Err(_) => (read_number(directory, "cpu.cfs_quota_us")?, read_number(directory, "cpu.cfs_period_us")?),
    };
    (period > 0.0).then(|| quota / period)
}

fn used_seconds(directory: &Path) -> Option<f64> {
    if let Some(nanoseconds) = read_number(directory, "cpuacct.usage") {
        return Some(nanoseconds / 1e9);
    }
    let stat = fs::read_to_string(directory.join("cpu.stat")).ok()?;
    Some(stat.lines().find_map(|line| parse_number(line.strip_prefix("usage_usec")?))? / 1e6)
}
