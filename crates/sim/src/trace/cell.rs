//! Parses the values of a trace. A value that could mean two things is rejected.

use time::format_description::well_known::Iso8601;
use time::{OffsetDateTime, PrimitiveDateTime};

/// The largest rate that is accepted.
const MAX_RATE: f64 = 1e15;

/// A Unix time above this is in milliseconds or a smaller unit; in seconds it would be after the year 5000.
const MAX_UNIX_SECONDS: f64 = 1e11;

/// Returns whether a number has a comma that cannot be a thousands separator.
pub(super) fn has_decimal_comma(text: &str) -> bool {
    text.split_once(',').is_some_and(|(whole, fraction)| {
        !fraction.contains([',', '.']) && (fraction.len() != 3 || whole.len() > 3 || whole == "0")
    })
}

fn non_negative(text: &str, decimal_comma: bool) -> Option<f64> {
    let value: f64 = match decimal_comma {
        true if text.contains('.') => return None,
        true => text.replace(',', ".").parse().ok()?,
        false => text.parse().ok()?,
    };
    (value.is_finite() && value >= 0.0).then_some(value)
}

/// Parses a rate.
pub(super) fn number(text: &str, decimal_comma: bool) -> Option<f64> {
    non_negative(text, decimal_comma).filter(|value| *value <= MAX_RATE)
}

/// Parses the number of a host, which spreadsheets may write as `2.0`.
pub(super) fn host_number(text: &str) -> Option<u32> {
    let (whole, fraction) = text.split_once(['.', ',']).unwrap_or((text, ""));
    whole.parse().ok().filter(|_| fraction.bytes().all(|digit| digit == b'0'))
}

/// Parses seconds, a Unix time in any unit down to nanoseconds, or an ISO 8601 time, which is UTC unless it has an offset.
pub(super) fn seconds(text: &str, decimal_comma: bool) -> Option<f64> {
    if let Some(value) = non_negative(text, decimal_comma) {
        return [1.0, 1e3, 1e6, 1e9].into_iter().map(|unit| value / unit).find(|seconds| *seconds < MAX_UNIX_SECONDS);
    }
    let text = text.trim_end_matches("UTC").replacen(' ', "T", 1).replace(' ', "");
    let time = OffsetDateTime::parse(&text, &Iso8601::DEFAULT)
        .or_else(|_| PrimitiveDateTime::parse(&text, &Iso8601::DEFAULT).map(PrimitiveDateTime::assume_utc));
    Some((time.ok()? - OffsetDateTime::UNIX_EPOCH).as_seconds_f64()).filter(|seconds| *seconds >= 0.0)
}
