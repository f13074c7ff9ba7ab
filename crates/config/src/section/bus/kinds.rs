//! Value syntaxes that only the bus keys use.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use crate::kind::Kind;

const DAY: f64 = 86_400.0;
const VALID_PERIODS: RangeInclusive<Duration> = Duration::from_millis(1)..=Duration::from_secs(365 * 86_400);

/// A duration as Spring Boot writes it: `15s`, `500ms`, bare milliseconds, or ISO 8601.
pub(super) struct Period;

impl Kind for Period {
    type Value = Duration;

    fn parse(text: &str, _: Option<&RangeInclusive<i64>>) -> Option<Duration> {
        let text = text.to_ascii_lowercase();
        let seconds = text.strip_prefix('p').map_or_else(|| simple_seconds(&text), iso_seconds)?;
        Duration::try_from_secs_f64(seconds).ok().filter(|period| VALID_PERIODS.contains(period))
    }

    fn accepts(_: Option<&RangeInclusive<i64>>) -> String {
        "a duration from 1ms to 365d, such as 500ms, 15s, 5m or PT1M30S".into()
    }
}

fn simple_seconds(text: &str) -> Option<f64> {
    let units =
        [("ns", 1e-9), ("us", 1e-6), ("ms", 1e-3), ("s", 1.0), ("m", 60.0), ("h", 3600.0), ("d", DAY), ("", 1e-3)];
    units.into_iter().find_map(|(unit, seconds)| Some(number(text.strip_suffix(unit)?)? * seconds))
}

fn iso_seconds(text: &str) -> Option<f64> {
    let (days, mut time) = text.split_once('t').unwrap_or((text, ""));
    let mut total = if days.is_empty() { 0.0 } else { number(days.strip_suffix('d')?)? * DAY };
    for (unit, seconds) in [('h', 3600.0), ('m', 60.0), ('s', 1.0)] {
        if let Some((count, rest)) = time.split_once(unit) {
            total += number(count)? * seconds;
            time = rest;
        }
    }
    time.is_empty().then_some(total)
}

fn number(text: &str) -> Option<f64> {
    text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.').then(|| text.parse().ok())?
}

/// Tokens by bundle ID.
pub(super) struct Credentials;

impl Kind for Credentials {
    type Value = BTreeMap<String, String>;

    fn parse(text: &str, _: Option<&RangeInclusive<i64>>) -> Option<Self::Value> {
        let mut tokens = BTreeMap::new();
        for pair in text.split(',') {
            let (bundle, token) = pair.split_once('=').map(|(bundle, token)| (bundle.trim(), token.trim()))?;
            if bundle.is_empty() || token.is_empty() || tokens.insert(bundle.to_owned(), token.to_owned()).is_some() {
                return None;
            }
        }
        Some(tokens)
    }

    fn accepts(_: Option<&RangeInclusive<i64>>) -> String {
        "a list, separated by commas, of BUNDLE=TOKEN with each bundle once".into()
    }
}
