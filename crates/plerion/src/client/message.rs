//! Decodes delivered entries into messages.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use plerion_wire::proto::{CommandMessage, KeyValue, SingleMessageMetadata};
use plerion_wire::{MessageMetadata, Payload, batch, metadata};
use prost::Message as _;

use super::Error;

/// A received message.
#[derive(Debug)]
pub(crate) struct Message {
    /// `LEDGER:ENTRY`, followed by `:INDEX` inside a batch.
    pub(super) id: String,
    pub(super) publish_time: u64,
    pub(super) key: Option<String>,
    pub(super) properties: Vec<KeyValue>,
    pub(crate) payload: Vec<u8>,
}

/// Returns the unacknowledged messages of an entry, and the number of permits that the entry used.
pub(super) fn decode(delivery: &CommandMessage, entry: &[u8]) -> Result<(Vec<Message>, u32), Error> {
    let entry = Payload::parse(entry).map_err(Error::protocol)?;
    entry.verify().map_err(Error::protocol)?;
    let head = MessageMetadata::peek(entry.metadata).map_err(Error::protocol)?;
    if head.encrypted {
        return Err(Error::Unsupported("encrypted"));
    }
    if head.num_chunks_from_msg.is_some_and(|chunks| chunks > 1) {
        return Err(Error::Unsupported("chunked"));
    }
    let body = plerion_topic::unpack(&head, entry.body).ok_or_else(|| Error::protocol("corrupt compressed payload"))?;
    let id = format!("{}:{}", delivery.message_id.ledger_id, delivery.message_id.entry_id);
    let message = |id, key, properties, payload: &[u8]| Message {
        id,
        publish_time: head.publish_time,
        key,
        properties,
        payload: payload.to_vec(),
    };
    if !head.is_batch() {
        let full = metadata::decode(entry.metadata).map_err(Error::protocol)?;
        return Ok((vec![message(id, full.partition_key, full.properties, &body)], 1));
    }
    let mut messages = Vec::new();
    for (index, single) in batch::messages(&body).enumerate() {
        let single = single.map_err(Error::protocol)?;
        if !single.compacted_out && is_unacknowledged(&delivery.ack_set, index) {
            let full = SingleMessageMetadata::decode(single.metadata).map_err(Error::protocol)?;
            messages.push(message(format!("{id}:{index}"), full.partition_key, full.properties, single.payload));
        }
    }
    Ok((messages, head.num_messages()))
}

fn is_unacknowledged(ack_set: &[i64], index: usize) -> bool {
    ack_set.is_empty() || ack_set.get(index / 64).is_some_and(|word| (word >> (index % 64)) & 1 == 1)
}

/// Returns the name of an encoding that fits `payload` into JSON, and the encoded payload.
pub(crate) fn payload_json(payload: &[u8]) -> (&'static str, String) {
    std::str::from_utf8(payload).map_or_else(|_| ("base64", BASE64.encode(payload)), |text| ("utf-8", text.to_owned()))
}
