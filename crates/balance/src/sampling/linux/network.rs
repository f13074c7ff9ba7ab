//! Traffic and speed of the network interfaces.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use super::read_number;
use crate::sampling::host::NetworkCounters;

/// Sums the `named` interfaces below `root`; by default the physical ones that are up or, failing those, the virtual
/// ones other than the loopback.
pub(super) fn read(root: &Path, named: Option<&BTreeSet<String>>) -> NetworkCounters {
    if let Some(names) = named {
        return sum(names.iter().map(|name| root.join(name)));
    }
    let all = fs::read_dir(root).into_iter().flatten().flatten().map(|entry| entry.path());
    let (physical, others): (Vec<_>, Vec<_>) =
        all.filter(|path| !path.ends_with("lo") && is_up(path)).partition(|path| path.join("device").is_dir());
    if physical.is_empty() {
        // The speed that a virtual interface states says nothing about the link behind it.
        NetworkCounters { speed_kbit: 0.0, ..sum(others) }
    } else {
        sum(physical)
    }
}

fn is_up(interface: &Path) -> bool {
    fs::read_to_string(interface.join("operstate"))
        .is_ok_and(|state| matches!(state.trim(), "up" | "unknown" | "dormant"))
}

fn sum(interfaces: impl IntoIterator<Item = PathBuf>) -> NetworkCounters {
    let mut total = NetworkCounters::default();
    for interface in interfaces {
        let number = |file| read_number(&interface, file).unwrap_or(0.0);
        total.interfaces += 1;
        total.received_bytes += number("statistics/rx_bytes");
        total.sent_bytes += number("statistics/tx_bytes");
        total.speed_kbit += number("speed") * 1e3;
    }
    total
}
