//! Attribution of a host's resource usage to one broker.

use plerion_placement::load::{HostUsage, ResourceUsage};

use super::{HostSample, KBIT_PER_BYTE, Traffic};

/// Returns the usage that a broker reports as its host's, and the part of it that the broker causes.
///
/// Several brokers on one host would all report the same usage, so each reports its own against an equal share of the
/// limits. `copies` is the number of bookies that a published message is sent to.
pub(crate) fn attribute(
    sample: &HostSample,
    traffic: &Traffic,
    brokers_on_host: usize,
    copies: u32,
) -> (HostUsage, HostUsage) {
    let host = HostUsage { direct_memory: traffic.buffers, ..sample.usage };
    let kbit_in = traffic.stats().fold(0.0, |sum, (_, stats)| sum + stats.msg_throughput_in) * KBIT_PER_BYTE;
    let kbit_out = traffic.stats().fold(0.0, |sum, (_, stats)| sum + stats.msg_throughput_out) * KBIT_PER_BYTE;
    let share = |usage: f64, of: ResourceUsage| ResourceUsage::new(usage, of.limit / brokers_on_host.max(1) as f64);
    let mut own = HostUsage {
        cpu: share(traffic.cpu, host.cpu),
        bandwidth_in: share(kbit_in, host.bandwidth_in),
        bandwidth_out: share(kbit_out, host.bandwidth_out),
        ..host
    };
    if brokers_on_host > 1 {
        return (own, own);
    }
    // Storage threads and writes to bookies follow the bundles too, so they are not another program's load.
    own.cpu.usage = sample.process_cpu;
    own.bandwidth_out.usage += (kbit_in * f64::from(copies)).min(host.bandwidth_out.usage - kbit_out).max(0.0);
    let at_least = |host: ResourceUsage, own: ResourceUsage| ResourceUsage::new(host.usage.max(own.usage), host.limit);
    let host = HostUsage {
        cpu: at_least(host.cpu, own.cpu),
        bandwidth_in: at_least(host.bandwidth_in, own.bandwidth_in),
        bandwidth_out: at_least(host.bandwidth_out, own.bandwidth_out),
        ..host
    };
    (host, own)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn attributed(brokers_on_host: usize) -> (HostUsage, HostUsage) {
        let link = ResourceUsage::new(5_000.0, 1e6);
        let cpu = ResourceUsage::new(300.0, 400.0);
        let usage = HostUsage { cpu, bandwidth_in: link, bandwidth_out: link, ..HostUsage::default() };
        let mut traffic = Traffic { cpu: 40.0, ..Traffic::default() };
        traffic.bundles.entry("t/n/b".into()).or_default().stats.msg_throughput_in = 125_000.0;
        attribute(&HostSample { usage, process_cpu: 90.0 }, &traffic, brokers_on_host, 2)
    }

    #[test]
    fn broker_on_a_shared_host_reports_its_own_usage_against_its_share() {
        let (host, own) = attributed(4);
        assert_eq!(host, own);
        assert_eq!((own.cpu, own.bandwidth_in), (ResourceUsage::new(40.0, 100.0), ResourceUsage::new(1_000.0, 2.5e5)));
    }

    #[test]
    fn sole_broker_reports_the_host_and_owns_its_process_and_replication() {
        let (host, own) = attributed(1);
        assert_eq!((host.cpu.usage, own.cpu.usage), (300.0, 90.0));
        assert_eq!((host.bandwidth_out.usage, own.bandwidth_out.usage), (5_000.0, 2_000.0));
    }
}
