//! Resource usage of the host, or of the control group that limits the broker.

use std::net::IpAddr;
use std::time::Duration;

use plerion_config::Settings;
use plerion_placement::load::{HostUsage, ResourceUsage};

use super::KBIT_PER_BYTE;
#[cfg(target_os = "linux")]
use super::linux::Probe;
#[cfg(not(target_os = "linux"))]
use unsupported::Probe;

/// Shorter windows are dominated by the 10 ms resolution of the kernel's counters.
const MIN_WINDOW: Duration = Duration::from_millis(500);
const MB: f64 = 1e6;

/// The operating system's counters and limits. A limit of 0 is unknown.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct HostCounters {
    pub(super) cpu_seconds: f64,
    pub(super) cores: f64,
    pub(super) process_cpu_seconds: f64,
    pub(super) resident_bytes: f64,
    pub(super) memory_limit_bytes: f64,
    pub(super) network: NetworkCounters,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct NetworkCounters {
    pub(super) interfaces: u32,
    pub(super) received_bytes: f64,
    pub(super) sent_bytes: f64,
    pub(super) speed_kbit: f64,
}

/// Resource usage over one interval.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct HostSample {
    /// CPU and bandwidth of the host, and resident memory of this process. What cannot be measured has the limit 0.
    pub usage: HostUsage,
    /// CPU of this process, in percent of a core.
    pub process_cpu: f64,
}

/// Measures the host. Rates are means since the previous measurement.
#[derive(Debug)]
pub struct HostMeter {
    probe: Probe,
    last: Option<(Duration, HostCounters, HostSample)>,
}

impl Default for HostMeter {
    fn default() -> Self {
        Self { probe: Probe::discover(), last: None }
    }
}

impl HostMeter {
    /// Returns an ID that brokers have in common if they draw on the same processors.
    pub(crate) fn host_id(&self) -> Option<String> {
        self.probe.host_id()
    }

    /// Returns the usage at the monotonic time `now`.
    pub fn measure(&mut self, settings: &Settings, now: Duration) -> HostSample {
        if let Some((at, _, sample)) = self.last
            && now < at + MIN_WINDOW
        {
            return sample;
        }
        let counters = self.probe.read(settings.load_manager.nics.as_ref());
        let (seconds, earlier) =
            self.last.map_or((1.0, counters), |(at, earlier, _)| ((now - at).as_secs_f64(), earlier));
        // A counter at 0 could not be read; the difference to it would be everything since boot.
        let rate = |of: fn(&HostCounters) -> f64| {
            if of(&earlier) > 0.0 { (of(&counters) - of(&earlier)).max(0.0) / seconds } else { 0.0 }
        };
        let speed = network_limit(&counters.network, settings);
        let usage = HostUsage {
            cpu: ResourceUsage::new(rate(|host| host.cpu_seconds) * 100.0, counters.cores * 100.0),
            memory: ResourceUsage::new(counters.resident_bytes / MB, counters.memory_limit_bytes / MB),
            direct_memory: ResourceUsage::default(),
            bandwidth_in: ResourceUsage::new(rate(|host| host.network.received_bytes) * KBIT_PER_BYTE, speed),
            bandwidth_out: ResourceUsage::new(rate(|host| host.network.sent_bytes) * KBIT_PER_BYTE, speed),
        };
        let sample = HostSample { usage, process_cpu: rate(|host| host.process_cpu_seconds) * 100.0 };
        self.last = Some((now, counters, sample));
        sample
    }
}

/// Returns the bandwidth available to clients in kbit/s, or 0 if it is unknown.
fn network_limit(network: &NetworkCounters, settings: &Settings) -> f64 {
    let host = settings.network.advertised_host();
    let is_loopback = host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback());
    match settings.load_manager.nic_speed_gbps {
        Some(gbps) => gbps * 1e6 * f64::from(network.interfaces.max(1)),
        None if is_loopback => 0.0,
        None => network.speed_kbit,
    }
}

/// Returns the CPU time that the calling thread has used; zero on systems other than Linux.
#[must_use]
pub fn thread_cpu_time() -> Duration {
    Probe::thread_cpu_time().unwrap_or_default()
}

#[cfg(not(target_os = "linux"))]
mod unsupported {
    use std::collections::BTreeSet;
    use std::time::Duration;

    use super::HostCounters;

    /// Measures nothing, which leaves traffic as the only load signal.
    #[derive(Debug)]
    pub(super) struct Probe;

    impl Probe {
        pub(super) fn discover() -> Self {
            Self
        }

        pub(super) fn host_id(&self) -> Option<String> {
            None
        }

        pub(super) fn read(&self, _nics: Option<&BTreeSet<String>>) -> HostCounters {
            HostCounters::default()
        }

        pub(super) fn thread_cpu_time() -> Option<Duration> {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::tests::settings;

    #[test]
    fn network_limit_is_the_override_else_unknown_on_loopback() {
        let network = NetworkCounters { interfaces: 2, speed_kbit: 5e6, ..NetworkCounters::default() };
        let limit = |changes| network_limit(&network, &settings(changes));
        assert_eq!(limit(&[]), 0.0);
        assert_eq!(limit(&[("advertisedAddress", "broker-1")]), 5e6);
        assert_eq!(limit(&[("loadBalancerOverrideBrokerNicSpeedGbps", "1.5")]), 3e6);
    }
}
