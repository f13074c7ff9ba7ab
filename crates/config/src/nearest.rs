//! Names that may have been meant.

use strsim::osa_distance;

/// The largest edit distance that counts as a misspelling. Distinct keys differ by as few as three letters (`Tls`).
const MAX_TYPOS: usize = 2;

/// Up to three of `names` that are nearest to `wanted`, the nearest first; none that is far off.
pub(crate) fn to(wanted: &str, names: impl Iterator<Item = &'static str>) -> Vec<&'static str> {
    let wanted = normalize(wanted);
    let most = (wanted.len() / 4).max(MAX_TYPOS);
    let mut found: Vec<(usize, &str)> = names
        .filter(|name| normalize(name).len().abs_diff(wanted.len()) <= most)
        .map(|name| (osa_distance(&wanted, &normalize(name)), name))
        .filter(|(distance, _)| *distance <= most)
        .collect();
    found.sort_unstable();
    found.into_iter().take(3).map(|(_, name)| name).collect()
}

/// Returns whether `given` is most likely a misspelling of `name`, not a different key.
pub(crate) fn is_near_miss(given: &str, name: &str) -> bool {
    let (given, name) = (normalize(given), normalize(name));
    given.len().abs_diff(name.len()) <= MAX_TYPOS && osa_distance(&given, &name) <= MAX_TYPOS
}

/// Removes case and punctuation, so that `WEB_SERVICE_PORT` equals `webServicePort`.
pub(crate) fn normalize(name: &str) -> String {
    name.chars().filter(char::is_ascii_alphanumeric).map(|letter| letter.to_ascii_lowercase()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nearest_names_come_first_whatever_their_case() {
        let names = ["webServicePort", "webServicePortTls", "brokerServicePort", "clusterName"];
        assert_eq!(to("webserviceport", names.into_iter()), ["webServicePort", "webServicePortTls"]);
        assert_eq!(to("somethingElse", names.into_iter()), Vec::<&str>::new());
    }
}
