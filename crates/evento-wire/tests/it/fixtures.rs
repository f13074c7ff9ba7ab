//! Golden vectors and recorded frames.

use std::sync::LazyLock;
use std::time::Duration;

use bytes::Bytes;
use plerion_evento_wire::{Decoder, FrameError};
use serde_json::Value;
use uuid::Uuid;

pub(crate) const ID: Uuid = Uuid::from_u128(0x00112233_4455_6677_8899_aabbccddeeff);
pub(crate) const NOW: i64 = 1_700_000_000_000;

pub(crate) static VECTORS: LazyLock<Value> =
    LazyLock::new(|| serde_json::from_str(include_str!("../fixtures/vectors.json")).unwrap());

pub(crate) fn unhex(text: &str) -> Bytes {
    hex::decode(text.replace(' ', "")).unwrap().into()
}

pub(crate) fn vector(group: &str, name: &str) -> Bytes {
    unhex(VECTORS[group][name].as_str().unwrap())
}

pub(crate) fn vectors(group: &'static str) -> impl Iterator<Item = (&'static str, Bytes)> {
    VECTORS[group].as_object().unwrap().keys().map(move |name| (name.as_str(), vector(group, name)))
}

pub(crate) fn recorded_frames() -> Vec<Bytes> {
    let lines = include_str!("../fixtures/recorded.jsonl").lines();
    lines.filter_map(|line| serde_json::from_str::<Value>(line).unwrap()["hex"].as_str().map(unhex)).collect()
}

pub(crate) fn feed(decoder: &mut Decoder, mut input: &[u8]) -> Result<Vec<Bytes>, FrameError> {
    let bodies = std::iter::from_fn(|| decoder.decode(&mut input, Duration::ZERO).transpose());
    let bodies = bodies.collect::<Result<_, _>>()?;
    assert!(input.is_empty());
    Ok(bodies)
}
