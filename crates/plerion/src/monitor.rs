//! `plerion monitor`: the brokers' load reports, in the tables of `pulsar-perf monitor-brokers`.

mod tables;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io::{ErrorKind, Write};
use std::num::NonZeroU32;
use std::time::Duration;

use clap::Args;
use plerion_placement::load::{Report, ReportError, TimeAverageBrokerData};
use serde::Deserialize;
use serde_json::Value;

use crate::failure::Failure;
use crate::output::printable;
use crate::rest::{ApiPath, Client, RestOptions};

/// Arguments of `plerion monitor`.
#[derive(Debug, Args)]
pub(crate) struct MonitorArguments {
    /// Seconds between polls. A broker's table is printed when it has changed.
    #[arg(long, value_name = "SECONDS", default_value = "2")]
    interval: NonZeroU32,

    /// Print the tables once and exit.
    #[arg(long)]
    once: bool,

    #[command(flatten)]
    connection: RestOptions,
}

/// One element of `/admin/v2/load-balancer/reports`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct BrokerReport {
    broker: String,
    report: Value,
    time_average: Option<TimeAverageBrokerData>,
}

/// The table of each broker.
type Tables = BTreeMap<String, String>;

/// Polls until interrupted. Only a failure of the first poll is fatal, so the monitor outlives a leader change.
pub(crate) fn run(arguments: &MonitorArguments) -> Result<(), Failure> {
    let client = Client::new(&arguments.connection.admin_url, &arguments.connection.client.settings()?)?;
    let (mut shown, mut latest) = (Tables::new(), poll(&client)?);
    loop {
        match std::io::stdout().write_all(changes(&shown, &latest).as_bytes()) {
            Err(error) if error.kind() != ErrorKind::BrokenPipe => return Err(Failure::Output(error)),
            Ok(()) if !arguments.once => shown.clone_from(&latest),
            _ => return Ok(()),
        }
        #[expect(clippy::disallowed_methods, reason = "the poll interval of a blocking command")]
        std::thread::sleep(Duration::from_secs(arguments.interval.get().into()));
        match poll(&client) {
            Ok(tables) => latest = tables,
            Err(failure) => drop(writeln!(std::io::stderr(), "plerion: {failure}; retrying")),
        }
    }
}

fn poll(client: &Client) -> Result<Tables, Failure> {
    let path = ApiPath::admin("load-balancer/reports");
    let reports: Vec<BrokerReport> = client.get(&path)?;
    reports.iter().map(render).collect::<Result<_, _>>().map_err(|error| client.error(&path, error))
}

fn render(entry: &BrokerReport) -> Result<(String, String), ReportError> {
    let broker = printable(&entry.broker);
    let text = match Report::from_json(entry.report.to_string().as_bytes())? {
        Report::Simple(report) => format!("\nLoad Report for {broker}:\n{}", tables::simple(&report)),
        Report::Modular(data) => {
            format!("\nBroker Data for {broker}:\n{}", tables::modular(&data, entry.time_average.as_ref()))
        }
    };
    Ok((broker, text))
}

fn changes(before: &Tables, after: &Tables) -> String {
    let lost =
        before.keys().filter(|broker| !after.contains_key(*broker)).map(|broker| format!("Lost broker: {broker}\n"));
    let gained =
        after.keys().filter(|broker| !before.contains_key(*broker)).map(|broker| format!("Gained broker: {broker}\n"));
    let changed = after.iter().filter(|(broker, table)| before.get(*broker) != Some(table));
    lost.chain(gained).chain(changed.map(|(_, table)| table.clone())).collect()
}
