//! The configuration keys of Pulsar 2.10 to 4.0, and their defaults.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

/// One `name=default` per line. Where releases or their shipped files disagree, `|` separates the defaults.
const TABLE: &str = include_str!("pulsar_keys.txt");

static DEFAULTS: LazyLock<BTreeMap<&str, &str>> =
    LazyLock::new(|| TABLE.lines().filter_map(|line| line.split_once('=')).collect());

/// Prefixes of keys that Pulsar passes through to its embedded clients, bookie and offloaders.
const PASS_THROUGH_PREFIXES: [&str; 5] =
    ["bookkeeper_", "brokerClient_", "dbStorage_", "lookup.", "managedLedgerOffloadExtraConfig"];

/// Returns whether a Pulsar broker recognizes the key.
pub(crate) fn knows(name: &str) -> bool {
    DEFAULTS.contains_key(name) || PASS_THROUGH_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

/// Returns the names of Pulsar's keys.
pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    DEFAULTS.keys().copied()
}

/// Returns the defaults of a key, starting with the newest release's.
pub(crate) fn defaults(name: &str) -> impl Iterator<Item = &'static str> {
    DEFAULTS.get(name).copied().unwrap_or_default().split('|')
}

/// Returns whether `value` leaves the key at a default of Pulsar's. An empty value always does.
pub(crate) fn is_default(name: &str, value: &str) -> bool {
    value.trim().is_empty() || defaults(name).any(|default| items(default) == items(value))
}

/// Splits a value so that case, list order and a `.0` suffix do not affect comparisons.
pub(crate) fn items(value: &str) -> BTreeSet<String> {
    let items = value.split(',').map(str::trim).filter(|item| !item.is_empty());
    items.map(|item| item.strip_suffix(".0").unwrap_or(item).to_ascii_lowercase()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_is_sorted_and_has_no_duplicates() {
        assert!(TABLE.lines().map(|line| line.split_once('=').unwrap().0).eq(names()));
    }
}
