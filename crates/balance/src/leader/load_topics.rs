//! The Extensible manager's two load topics, which the leader serves and is the only writer of.
//!
//! The topics are non-persistent, so the leader keeps each broker's latest record for brokers that join later.

use std::collections::BTreeMap;
use std::time::Duration;

use plerion_placement::{BrokerId, ManagerKind};

use crate::model::Model;
use crate::node::{BROKER_LOAD_TOPIC, LoadMessage, TOP_BUNDLES_TOPIC};
use crate::protocol::{Cursor, Response};

pub(crate) struct LoadTopics {
    end: Cursor,
    loads: BTreeMap<BrokerId, LoadRecord>,
    /// The latest unpublished value for each topic and key.
    outbox: BTreeMap<(&'static str, BrokerId), Option<Vec<u8>>>,
}

struct LoadRecord {
    json: Vec<u8>,
    position: Cursor,
    received_at: Duration,
}

impl LoadTopics {
    pub(super) fn new(epoch: u64) -> Self {
        Self { end: Cursor { epoch, sequence: 0 }, loads: BTreeMap::new(), outbox: BTreeMap::new() }
    }

    /// Stores a broker's records. Unchanged ones are published too, so that a new reader soon has every broker.
    pub(super) fn put(&mut self, broker: &BrokerId, load: &[u8], top: &[u8], now: Duration) {
        self.end.sequence += 1;
        let unchanged = self.loads.get(broker).filter(|record| record.json == load);
        let position = unchanged.map_or(self.end, |record| record.position);
        self.loads.insert(broker.clone(), LoadRecord { json: load.to_vec(), position, received_at: now });
        self.outbox.insert((BROKER_LOAD_TOPIC, broker.clone()), Some(load.to_vec()));
        self.outbox.insert((TOP_BUNDLES_TOPIC, broker.clone()), Some(top.to_vec()));
    }

    pub(super) fn read_after(&self, cursor: Cursor) -> Response {
        let newer = self.loads.iter().filter(|(_, record)| record.position > cursor);
        Response::BrokerLoads(newer.map(|(broker, record)| (broker.clone(), record.json.clone())).collect(), self.end)
    }

    /// Writes tombstones for records past their TTL and for brokers that have left.
    pub(super) fn expire(&mut self, model: &Model, now: Duration) {
        let is_expired = |broker: &BrokerId, record: &mut LoadRecord| {
            model.config.kind != ManagerKind::Extensible
                || !model.entries.contains_key(broker)
                || now > record.received_at + model.config.settings.load_manager.load_data_ttl
        };
        for (broker, _) in self.loads.extract_if(.., is_expired) {
            self.outbox.extend([BROKER_LOAD_TOPIC, TOP_BUNDLES_TOPIC].map(|topic| ((topic, broker.clone()), None)));
        }
    }

    pub(crate) fn take_messages(&mut self) -> Vec<LoadMessage> {
        let outbox = std::mem::take(&mut self.outbox);
        outbox.into_iter().map(|((topic, broker), value)| LoadMessage { topic, broker, value }).collect()
    }
}
