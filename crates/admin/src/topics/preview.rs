//! Peeked entries as JSON, for clients that cannot decode batches themselves.

use std::fmt::Write;

use plerion_broker::Peeked;
use plerion_wire::{MessageMetadata, Payload, batch};
use serde::Serialize;

const MAX_MESSAGES: usize = 100;
const MAX_PAYLOAD_BYTES: usize = 4096;

/// One message, with the beginning of its payload.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Preview {
    id: String,
    publish_time: u64,
    key: Option<String>,
    /// The size of the whole payload in bytes.
    size: usize,
    truncated: bool,
    /// `utf-8` or `hex`.
    encoding: &'static str,
    payload: String,
}

/// Previews the message of an entry, or the first messages of its batch; `None` if the entry is corrupt.
pub(super) fn of(peeked: &Peeked) -> Option<Vec<Preview>> {
    let entry = Payload::parse(&peeked.entry).ok()?;
    let metadata = MessageMetadata::peek(entry.metadata).ok()?;
    let preview = |id, key: Option<&[u8]>, bytes: &[u8]| {
        let (encoding, payload) = excerpt(bytes);
        let key = key.map(|key| String::from_utf8_lossy(key).into_owned());
        let (size, truncated) = (bytes.len(), bytes.len() > MAX_PAYLOAD_BYTES);
        Preview { id, publish_time: metadata.publish_time, key, size, truncated, encoding, payload }
    };
    let plain = if metadata.encrypted { None } else { plerion_topic::unpack(&metadata, entry.body) };
    match plain.as_deref() {
        Some(body) if metadata.is_batch() => (0..MAX_MESSAGES)
            .zip(batch::messages(body))
            .map(|(index, single)| {
                let single = single.ok()?;
                Some(preview(format!("{}:{index}", peeked.position), single.partition_key, single.payload))
            })
            .collect(),
        body => Some(vec![preview(peeked.position.to_string(), metadata.partition_key, body.unwrap_or(entry.body))]),
    }
}

fn excerpt(bytes: &[u8]) -> (&'static str, String) {
    if let Ok(text) = std::str::from_utf8(bytes) {
        return ("utf-8", text[..text.floor_char_boundary(MAX_PAYLOAD_BYTES)].to_owned());
    }
    let mut hex = String::new();
    for byte in bytes.iter().take(MAX_PAYLOAD_BYTES) {
        // Writing to a string cannot fail.
        let _ = write!(hex, "{byte:02x}");
    }
    ("hex", hex)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn excerpt_keeps_whole_characters_and_shows_binary_as_hex() {
        assert_eq!(excerpt("€".repeat(2000).as_bytes()), ("utf-8", "€".repeat(1365)));
        assert_eq!(excerpt(b"\xff\x00"), ("hex", "ff00".to_owned()));
    }
}
