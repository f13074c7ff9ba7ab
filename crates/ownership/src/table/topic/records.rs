//! Which messages of the topic stand.

use std::collections::BTreeMap;

use bytes::Bytes;
use plerion_placement::BundleName;
use plerion_placement::service_unit::{ServiceUnitRecord, Storage, accept};
use serde_json::{Map, Value};

use crate::row::{Epoch, Row};
use crate::table::codec;

/// A message of the topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// The unit, which is the message's key.
    pub unit: BundleName,
    /// The message's sequence id, which is the epoch of its record.
    pub number: Epoch,
    /// The record as JSON, or nothing for a tombstone.
    pub value: Option<Bytes>,
}

/// Whether a record on the topic stands after the one that stood before it, both as JSON. `None` is no record. What cannot be
/// read does not stand.
#[must_use]
pub fn stands(before: Option<&[u8]>, record: Option<&[u8]>) -> bool {
    let before = before.and_then(|value| codec::decode(value).ok());
    match record.map(codec::decode).transpose() {
        Ok(record) => follows(before.as_ref(), record.as_ref()),
        Err(_) => false,
    }
}

type Decoded = (ServiceUnitRecord, Map<String, Value>);

fn follows(before: Option<&Decoded>, record: Option<&Decoded>) -> bool {
    accept(before.map(|(record, _)| record), record.map(|(record, _)| record), Storage::SystemTopic)
}

/// The records that stand, after every message so far.
#[derive(Debug, Default)]
pub(super) struct Records {
    rows: BTreeMap<BundleName, Row>,
}

impl Records {
    /// Takes the next message in, and tells whether it stands.
    pub(super) fn take(&mut self, message: &Message) -> bool {
        let before = self.rows.get(&message.unit);
        let decoded = match message.value.as_deref().map(codec::decode).transpose() {
            Ok(decoded) => decoded,
            Err(error) => {
                tracing::error!(unit = %message.unit, %error, "failed to parse ownership message; skipping it");
                return false;
            }
        };
        if !accept(before.map(|row| &row.record), decoded.as_ref().map(|(record, _)| record), Storage::SystemTopic) {
            return false;
        }
        match decoded {
            None => _ = self.rows.remove(&message.unit),
            Some((record, extra)) => {
                let row = Row { record, revision: message.number, token: message.number, extra };
                self.rows.insert(message.unit.clone(), row);
            }
        }
        true
    }

    pub(super) fn get(&self, unit: &BundleName) -> Option<&Row> {
        self.rows.get(unit)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&BundleName, &Row)> {
        self.rows.iter()
    }
}
