//! Reads load traces: CSV files as Plerion, monitoring systems and spreadsheets export them.

mod cell;
mod table;

use std::collections::HashMap;
use std::path::Path;

use plerion_placement::BundleName;
use plerion_placement::bundle::BundleRange;

use self::table::{Row, Table};
use crate::scenario::{Scenario, ScenarioError};

/// The load of one bundle from a moment on.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Line {
    /// Seconds since the start of the scenario.
    pub(crate) at: f64,
    /// Index into [`Recording::bundles`].
    pub(crate) root: u32,
    pub(crate) rates: [f64; 2],
    pub(crate) bytes: [f64; 2],
}

/// The content of a trace.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Recording {
    /// Sorted by time.
    pub(crate) lines: Vec<Line>,
    /// Bundle names, and the host each starts on.
    pub(crate) bundles: Vec<(String, u32)>,
}

/// A line that cannot be read.
#[derive(Debug)]
struct LineError {
    line: u64,
    message: String,
}

/// Reads the trace of a scenario.
pub(crate) fn read(path: &Path, scenario: &Scenario) -> Result<Recording, ScenarioError> {
    let bytes = crate::scenario::read_file(path)?;
    parse(&table::decode(&bytes), scenario.host_count(), scenario.duration.0)
        .map_err(|LineError { line, message }| ScenarioError::Trace { path: path.to_owned(), line, message })
}

fn parse(text: &str, hosts: usize, duration: f64) -> Result<Recording, LineError> {
    let mut rows = Table::find(text)?.rows()?;
    rows.sort_by(|a, b| a.at.total_cmp(&b.at));
    // Times that begin after the end of the scenario are absolute.
    let start = rows.first().map(|row| row.at).filter(|first| *first >= duration).unwrap_or(0.0);
    let is_numbered = rows.iter().all(|row| cell::host_number(&row.broker).is_some());
    let (mut recording, mut roots, mut brokers) = (Recording::default(), HashMap::new(), HashMap::new());
    for row in &rows {
        let (root, is_new) = intern(&mut roots, &row.bundle);
        if is_new {
            let number = cell::host_number(&row.broker).filter(|_| is_numbered);
            let host = number.unwrap_or_else(|| intern(&mut brokers, &row.broker).0);
            check_host(row, host, hosts)?;
            recording.bundles.push((bundle_name(&row.bundle), host));
        }
        recording.lines.push(Line { at: row.at - start, root, rates: row.rates, bytes: row.bytes });
    }
    Ok(recording)
}

/// Numbers names in order of appearance. Returns the number and whether the name is new.
fn intern<'a>(known: &mut HashMap<&'a str, u32>, name: &'a str) -> (u32, bool) {
    let next = u32::try_from(known.len()).unwrap_or(u32::MAX);
    let number = *known.entry(name).or_insert(next);
    (number, number == next)
}

fn check_host(row: &Row, host: u32, hosts: usize) -> Result<(), LineError> {
    if (host as usize) < hosts {
        return Ok(());
    }
    let message = format!(
        "broker {:?} is host {host}, but the scenario has only {hosts} hosts, numbered from 0: add hosts or correct the broker",
        row.broker
    );
    Err(LineError { line: row.line, message })
}

/// Treats a name without a hash range as a namespace with one bundle. Policies would otherwise skip it.
fn bundle_name(name: &str) -> String {
    match BundleName::from(name).range() {
        Ok(_) => name.to_owned(),
        Err(_) => BundleName::new(name, BundleRange::FULL).to_string(),
    }
}

#[cfg(test)]
mod tests;
