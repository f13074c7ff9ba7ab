//! Parsers for option values in the notation of `pulsar-admin`.

use serde_json::{Value, json};

const DAY: i64 = 86_400;
const TIME_UNITS: [(char, i64); 6] = [('s', 1), ('m', 60), ('h', 3600), ('d', DAY), ('w', 7 * DAY), ('y', 365 * DAY)];
const SIZE_UNITS: [(char, i64); 4] = [('k', 1 << 10), ('m', 1 << 20), ('g', 1 << 30), ('t', 1 << 40)];

/// Parses a duration such as `90`, `10m` or `3d` into seconds.
pub(crate) fn seconds(text: &str) -> Result<i64, String> {
    scaled(text, &TIME_UNITS).ok_or_else(|| "expected a duration such as 30s, 10m, 3h, 2d or 1w".to_owned())
}

/// Parses a size such as `4096`, `10M` or `2G` into bytes.
pub(crate) fn bytes(text: &str) -> Result<i64, String> {
    scaled(text, &SIZE_UNITS).ok_or_else(|| "expected a size such as 512K, 10M, 16G or 3T".to_owned())
}

/// Parses a retention time into minutes; `-1` is unlimited.
pub(crate) fn retention_minutes(text: &str) -> Result<i64, String> {
    if text == "-1" { Ok(-1) } else { whole(seconds(text)?, 60, "minutes") }
}

/// Parses a retention size into mebibytes; `-1` is unlimited.
pub(crate) fn retention_mebibytes(text: &str) -> Result<i64, String> {
    if text == "-1" { Ok(-1) } else { whole(bytes(text)?, 1 << 20, "megabytes") }
}

/// Parses `earliest`, `latest` or `LEDGER:ENTRY` into a ledger and an entry ID.
pub(crate) fn position(text: &str) -> Result<(i64, i64), &'static str> {
    let position = match text {
        "earliest" => Some((-1, -1)),
        "latest" => Some((i64::MAX, i64::MAX)),
        _ => text.split_once(':').and_then(|(ledger, entry)| ledger.parse().ok().zip(entry.parse().ok())),
    };
    position.ok_or("expected earliest, latest or LEDGER:ENTRY")
}

/// Parses a [`position`] into a message ID of the REST API.
pub(crate) fn message_id(text: &str) -> Result<Value, &'static str> {
    let (ledger, entry) = position(text)?;
    Ok(json!({ "ledgerId": ledger, "entryId": entry, "partitionIndex": -1 }))
}

/// Parses a position on the hash ring, in decimal or with a `0x` prefix.
pub(crate) fn ring_position(text: &str) -> Result<u32, std::num::ParseIntError> {
    text.strip_prefix("0x").map_or_else(|| text.parse(), |digits| u32::from_str_radix(digits, 16))
}

/// Parses `KEY=VALUE`.
pub(crate) fn key_value(text: &str) -> Result<(String, String), &'static str> {
    text.split_once('=').map(|(key, value)| (key.to_owned(), value.to_owned())).ok_or("expected KEY=VALUE")
}

/// Reads the JSON document in the file at `path`.
pub(crate) fn json_file(path: &str) -> Result<Value, String> {
    let content = std::fs::read(path).map_err(|error| error.to_string())?;
    serde_json::from_slice(&content).map_err(|error| format!("invalid JSON: {error}"))
}

fn scaled(text: &str, units: &[(char, i64)]) -> Option<i64> {
    let text = text.to_ascii_lowercase();
    let suffixed = units.iter().find_map(|(unit, factor)| Some((text.strip_suffix(*unit)?, *factor)));
    let (number, factor) = suffixed.unwrap_or((&text, 1));
    number.parse::<i64>().ok().filter(|number| *number >= 0)?.checked_mul(factor)
}

/// Rejects a remainder: rounding a retention limit down would delete data early.
fn whole(value: i64, unit: i64, name: &str) -> Result<i64, String> {
    if value % unit == 0 { Ok(value / unit) } else { Err(format!("expected a whole number of {name}")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_scale_the_number() {
        assert_eq!(["90", "10m", "2D"].map(seconds), [Ok(90), Ok(600), Ok(172_800)]);
        assert_eq!(["7", "10M"].map(bytes), [Ok(7), Ok(10 << 20)]);
        assert_eq!(["-1", "0", "2h"].map(retention_minutes), [Ok(-1), Ok(0), Ok(120)]);
    }

    #[test]
    fn malformed_negative_and_overflowing_values_are_rejected() {
        for text in ["", "m", "1.5h", "-2", "1x", "9223372036854775807y"] {
            assert!(seconds(text).is_err(), "{text}");
        }
    }

    #[test]
    fn retention_is_never_rounded_down() {
        assert!(retention_minutes("30s").is_err());
        assert!(retention_mebibytes("512K").is_err());
    }
}
