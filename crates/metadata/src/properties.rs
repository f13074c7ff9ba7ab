//! Flat `key=value` or `key: value` client configuration files.

/// Returns the last value assigned to `name`, unless it is empty.
pub(crate) fn property<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let lines = text.lines().map(str::trim).filter(|line| !line.starts_with(['#', '!']));
    let values = lines.filter_map(|line| line.split_once(['=', ':']));
    let mut given = values.filter(|(key, _)| key.trim() == name).map(|(_, value)| value.trim());
    given.next_back().filter(|value| !value.is_empty())
}
