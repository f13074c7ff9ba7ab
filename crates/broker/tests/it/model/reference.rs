//! The reference model of a topic with one durable subscription.

use std::collections::BTreeMap;

use plerion_wire::proto::command_subscribe::SubType;

/// A key and its value; an empty value deletes the key.
pub(super) type Message = (String, String);

/// The latest value of each key.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Table(BTreeMap<String, String>);

impl Table {
    pub(super) fn apply(&mut self, messages: &[Message]) {
        for (key, value) in messages {
            if value.is_empty() {
                self.0.remove(key);
            } else {
                self.0.insert(key.clone(), value.clone());
            }
        }
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }
}

pub(super) struct Model {
    pub(super) topic: String,
    pub(super) kind: SubType,
    pub(super) table: Table,
    /// The messages of each publish, by sequence ID.
    log: BTreeMap<u64, Vec<Message>>,
    /// The part of the log that the subscription has not acknowledged.
    pub(super) backlog: BTreeMap<u64, Vec<Message>>,
}

impl Model {
    pub(super) fn new(number: usize) -> Self {
        let kinds = [SubType::Exclusive, SubType::Shared, SubType::Failover, SubType::KeyShared];
        Self {
            topic: format!("persistent://public/default/model-{number}"),
            kind: kinds[number % kinds.len()],
            table: Table::default(),
            log: BTreeMap::new(),
            backlog: BTreeMap::new(),
        }
    }

    /// Whether the subscription delivers in log order, and so ignores delays.
    pub(super) fn is_ordered(&self) -> bool {
        matches!(self.kind, SubType::Exclusive | SubType::Failover)
    }

    pub(super) fn publish(&mut self, sequence: u64, messages: Vec<Message>) {
        self.table.apply(&messages);
        self.backlog.insert(sequence, messages.clone());
        self.log.insert(sequence, messages);
    }

    /// Returns the log from `sequence` on.
    pub(super) fn since(&self, sequence: u64) -> BTreeMap<u64, Vec<Message>> {
        self.log.clone().split_off(&sequence)
    }

    pub(super) fn seek(&mut self, sequence: u64) {
        self.backlog = self.since(sequence);
    }

    pub(super) fn delete(&mut self) {
        (self.table, self.log, self.backlog) = Default::default();
    }
}
