//! The fixed-width tables of the Simple and Modular load managers.

use plerion_placement::load::{HostUsage, LoadReport, LocalBrokerData, ResourceUsage, TimeAverageBrokerData};

const CELL_WIDTH: usize = 14;
const TABLE_WIDTH: usize = 115;
const BYTES_PER_KBIT: f64 = 125.0;

const SYSTEM: [&str; 6] = ["CPU %", "MEMORY %", "DIRECT %", "BW IN %", "BW OUT %", "MAX %"];
const COUNTS: [&str; 6] = ["TOPIC", "BUNDLE", "PRODUCER", "CONSUMER", "BUNDLE +", "BUNDLE -"];
const MESSAGES: [&str; 6] = ["MSG/S IN", "MSG/S OUT", "TOTAL", "KB/S IN", "KB/S OUT", "TOTAL"];

/// Formats a Modular report. Without `averages`, the SHORT and LONG sections are omitted.
pub(super) fn modular(data: &LocalBrokerData, averages: Option<&TimeAverageBrokerData>) -> String {
    let (gains, losses) = (data.last_bundle_gains.len() as u64, data.last_bundle_losses.len() as u64);
    let mut sections = vec![
        system("SYSTEM", percents(&data.usage)),
        counts([data.num_topics, data.num_bundles, data.num_producers, data.num_consumers, gains, losses]),
        messages("LATEST", [data.msg_rate_in, data.msg_rate_out], [data.msg_throughput_in, data.msg_throughput_out]),
    ];
    if let Some(averages) = averages {
        sections.push(messages(
            "SHORT",
            [averages.short_term_msg_rate_in, averages.short_term_msg_rate_out],
            [averages.short_term_msg_throughput_in, averages.short_term_msg_throughput_out],
        ));
        sections.push(messages(
            "LONG",
            [averages.long_term_msg_rate_in, averages.long_term_msg_rate_out],
            [averages.long_term_msg_throughput_in, averages.long_term_msg_throughput_out],
        ));
    }
    framed(&sections)
}

/// Formats a Simple report.
pub(super) fn simple(report: &LoadReport) -> String {
    let usage = &report.system_resource_usage;
    let (gains, losses) = (report.bundle_gains.len() as u64, report.bundle_losses.len() as u64);
    let share = |allocated, of: ResourceUsage| Some(ResourceUsage::new(allocated, of.limit).percent().into());
    let allocated = [
        share(report.allocated_cpu, usage.cpu),
        share(report.allocated_memory, usage.memory),
        None,
        // Pulsar's monitor divides bytes per second by a limit in kbit/s; these two cells match it.
        share(report.allocated_bandwidth_in, usage.bandwidth_in),
        share(report.allocated_bandwidth_out, usage.bandwidth_out),
    ];
    let bytes = [usage.bandwidth_in, usage.bandwidth_out].map(|bandwidth| bandwidth.usage * BYTES_PER_KBIT);
    framed(&[
        counts([report.num_topics, report.num_bundles, report.num_producers, report.num_consumers, gains, losses]),
        system("RAW SYSTEM", percents(usage)),
        system("ALLOC SYSTEM", allocated),
        messages("RAW MSG", [report.msg_rate_in, report.msg_rate_out], bytes),
        messages(
            "ALLOC MSG",
            [report.allocated_msg_rate_in, report.allocated_msg_rate_out],
            [report.allocated_bandwidth_in, report.allocated_bandwidth_out],
        ),
    ])
}

fn percents(usage: &HostUsage) -> [Option<f64>; 5] {
    let resources = [usage.cpu, usage.memory, usage.direct_memory, usage.bandwidth_in, usage.bandwidth_out];
    resources.map(|resource| Some(resource.percent().into()))
}

fn system(title: &str, percents: [Option<f64>; 5]) -> String {
    let max = percents.into_iter().flatten().reduce(f64::max);
    section(title, SYSTEM, percents.into_iter().chain([max]).map(|percent| percent.map(decimal).unwrap_or_default()))
}

fn counts(counts: [u64; 6]) -> String {
    section("COUNT", COUNTS, counts.map(|count| count.to_string()))
}

fn messages(title: &str, [rate_in, rate_out]: [f64; 2], bytes: [f64; 2]) -> String {
    let [kb_in, kb_out] = bytes.map(|bytes| bytes / 1024.0);
    section(title, MESSAGES, [rate_in, rate_out, rate_in + rate_out, kb_in, kb_out, kb_in + kb_out].map(decimal))
}

fn decimal(value: f64) -> String {
    // An empty sum is -0.0; adding zero drops the sign.
    format!("{:.2}", value + 0.0)
}

fn section(title: &str, headings: [&str; 6], values: impl IntoIterator<Item = String>) -> String {
    row(title, headings.map(str::to_owned)) + &row("", values)
}

fn row(first: &str, rest: impl IntoIterator<Item = String>) -> String {
    let cells = std::iter::once(first.to_owned()).chain(rest).map(|cell| format!("{cell:CELL_WIDTH$.CELL_WIDTH$} "));
    format!("||{}||\n", cells.collect::<Vec<_>>().join("|"))
}

fn framed(sections: &[String]) -> String {
    let border = "=".repeat(TABLE_WIDTH);
    format!("{border}\n{}{border}\n", sections.concat())
}
