//! How JSON of other programs is read.

use serde::{Deserialize, Deserializer};

/// Reads `null` like an absent key: programs write it for lists and maps they left empty.
pub(crate) fn null_is_default<'de, D, T>(from: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Default + Deserialize<'de>,
{
    Ok(Option::deserialize(from)?.unwrap_or_default())
}

/// The deepest nesting that `serde_json` parses.
const MAX_DEPTH: usize = 127;

/// Replaces the arrays and objects that are nested too deeply to parse with `null`.
///
/// Version 0.1.0 stored free-form policies of any depth. Without this, their namespace could be neither used nor deleted.
pub(crate) fn prune_deep_values(json: &[u8]) -> Vec<u8> {
    let mut pruned = Vec::with_capacity(json.len());
    let (mut depth, mut in_string, mut is_escaped) = (0_usize, false, false);
    for &byte in json {
        if !in_string && matches!(byte, b'[' | b'{') {
            depth += 1;
            if depth == MAX_DEPTH + 1 {
                pruned.extend_from_slice(b"null");
            }
        }
        if depth <= MAX_DEPTH {
            pruned.push(byte);
        }
        if !in_string && matches!(byte, b']' | b'}') {
            depth = depth.saturating_sub(1);
        }
        in_string ^= byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
    }
    pruned
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pruning_removes_only_what_cannot_be_parsed() {
        let nested = |depth, inner| format!("{}{inner}{}", "[".repeat(depth), "]".repeat(depth)).into_bytes();
        let deepest = nested(MAX_DEPTH, r#""[\"{\\""#);
        assert!(serde_json::from_slice::<serde_json::Value>(&deepest).is_ok());
        assert_eq!(prune_deep_values(&deepest), deepest);
        assert_eq!(prune_deep_values(&nested(MAX_DEPTH + 2, r#""]""#)), nested(MAX_DEPTH, "null"));
    }
}
