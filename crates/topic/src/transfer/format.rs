//! What goes from a source to a standby, in protocol buffers: fields can be added, and unknown ones are passed over.

use std::sync::Arc;

use bytes::Bytes;
use plerion_subscription::Position;
use plerion_subscription::dispatcher::{
    Anew, Attendance, Changes, Consumer, ConsumerKey, Delay, KeyShared, Kind, Place,
};
use plerion_subscription::producers::{self, Access};
use prost::Message;

use crate::Error;

/// Readers refuse what has a greater version.
pub(super) const VERSION: u32 = 1;

/// What has changed in a bundle; at first everything.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Change {
    #[prost(uint32, tag = "1")]
    pub(super) version: u32,
    /// What has changed in its logs.
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) logs: Bytes,
    #[prost(message, repeated, tag = "3")]
    pub(super) topics: Vec<Topic>,
}

/// What has changed in a topic.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Topic {
    /// The path of its row.
    #[prost(string, tag = "1")]
    pub(super) path: String,
    #[prost(string, tag = "2")]
    pub(super) name: String,
    /// Whether messages come: the next owner will need a ledger at once.
    #[prost(bool, tag = "3")]
    pub(super) busy: bool,
    #[prost(message, optional, tag = "4")]
    pub(super) producers: Option<Producers>,
    #[prost(message, repeated, tag = "5")]
    pub(super) subscriptions: Vec<Subscription>,
    /// What deduplication knows, if the topic has it.
    #[prost(message, optional, tag = "6")]
    pub(super) marks: Option<Marks>,
    #[prost(message, optional, tag = "7")]
    pub(super) sessions: Option<super::sessions::Sessions>,
}

/// Everyone who is attached or waits.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Producers {
    #[prost(message, repeated, tag = "1")]
    pub(super) all: Vec<Producer>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Producer {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(bool, tag = "2")]
    user_provided_name: bool,
    #[prost(uint64, tag = "3")]
    epoch: u64,
    #[prost(uint32, tag = "4")]
    access: u32,
    #[prost(uint64, optional, tag = "5")]
    topic_epoch: Option<u64>,
    #[prost(uint64, tag = "6")]
    client: u64,
    #[prost(bool, tag = "7")]
    pub(super) waits: bool,
}

/// The last sequence ids of producer names; those of a name that is not there are as before.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Marks {
    #[prost(string, repeated, tag = "1")]
    pub(super) names: Vec<String>,
    #[prost(int64, repeated, tag = "2")]
    pub(super) sequences: Vec<i64>,
}

/// What has changed in the dispatch of a subscription.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Subscription {
    #[prost(string, tag = "1")]
    pub(super) name: String,
    #[prost(message, optional, tag = "2")]
    anew: Option<Consumers>,
    #[prost(message, required, tag = "3")]
    read_position: Id,
    #[prost(message, repeated, tag = "4")]
    entries: Vec<Entry>,
    #[prost(message, repeated, tag = "5")]
    delayed: Vec<Delayed>,
    #[prost(message, repeated, tag = "6")]
    due: Vec<Delayed>,
    #[prost(message, repeated, tag = "7")]
    chunks: Vec<Chunked>,
}

#[derive(Clone, PartialEq, Message)]
struct Consumers {
    #[prost(uint32, tag = "1")]
    kind: u32,
    #[prost(message, repeated, tag = "2")]
    all: Vec<Attached>,
}

#[derive(Clone, PartialEq, Message)]
struct Attached {
    #[prost(uint64, tag = "1")]
    key: u64,
    #[prost(string, tag = "2")]
    name: String,
    #[prost(int32, tag = "3")]
    priority: i32,
    #[prost(bool, optional, tag = "4")]
    told_active: Option<bool>,
    #[prost(message, optional, tag = "5")]
    key_shared: Option<Keys>,
    #[prost(uint64, tag = "6")]
    epoch: u64,
    #[prost(string, tag = "7")]
    description: String,
}

#[derive(Clone, PartialEq, Message)]
struct Keys {
    #[prost(bool, tag = "1")]
    sticky: bool,
    #[prost(bool, tag = "2")]
    allow_out_of_order: bool,
    /// Starts and ends in turn.
    #[prost(sint32, repeated, tag = "3")]
    ranges: Vec<i32>,
}

/// A position.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct Id {
    #[prost(sint64, tag = "1")]
    ledger: i64,
    #[prost(sint64, tag = "2")]
    entry: i64,
}

#[derive(Clone, PartialEq, Message)]
struct Entry {
    #[prost(message, required, tag = "1")]
    id: Id,
    /// Who has it.
    #[prost(uint64, optional, tag = "2")]
    consumer: Option<u64>,
    #[prost(uint32, tag = "3")]
    messages: u32,
    #[prost(uint32, tag = "4")]
    redeliveries: u32,
    #[prost(uint32, tag = "5")]
    hash: u32,
    /// It is neither at a consumer nor waiting for one.
    #[prost(bool, tag = "6")]
    gone: bool,
}

#[derive(Clone, PartialEq, Message)]
struct Delayed {
    #[prost(message, required, tag = "1")]
    id: Id,
    #[prost(uint64, tag = "2")]
    until_ms: u64,
    #[prost(uint32, tag = "3")]
    hash: u32,
}

#[derive(Clone, PartialEq, Message)]
struct Chunked {
    #[prost(fixed64, tag = "1")]
    message: u64,
    #[prost(uint64, tag = "2")]
    consumer: u64,
}

/// Acknowledgements that reached the owner before.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Ack {
    #[prost(string, tag = "1")]
    pub(super) topic: String,
    #[prost(string, tag = "2")]
    pub(super) subscription: String,
    #[prost(bool, tag = "3")]
    pub(super) cumulative: bool,
    #[prost(message, repeated, tag = "4")]
    pub(super) ids: Vec<Acked>,
    /// The subscription's seek generation at the broker that received them.
    #[prost(uint64, tag = "5")]
    pub(super) generation: u64,
}

/// An entry that is acknowledged, or a batch of which some messages are.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Acked {
    #[prost(message, required, tag = "1")]
    pub(super) id: Id,
    /// The messages of the batch that are left, as in an ACK.
    #[prost(sfixed64, repeated, tag = "2")]
    pub(super) left: Vec<i64>,
    #[prost(uint32, tag = "3")]
    pub(super) batch_size: u32,
}

impl Change {
    pub(super) fn read(bytes: Bytes) -> Result<Self, Error> {
        let change = Self::decode(bytes).map_err(malformed)?;
        match change.version {
            1..=VERSION => Ok(change),
            later => Err(malformed(format!("unsupported version {later}; the latest is {VERSION}"))),
        }
    }
}

pub(super) fn malformed(why: impl ToString) -> Error {
    plerion_managed_log::Error::Malformed(Arc::from(why.to_string())).into()
}

impl From<Position> for Id {
    fn from(Position { ledger, entry }: Position) -> Self {
        Self { ledger, entry }
    }
}

impl From<Id> for Position {
    fn from(Id { ledger, entry }: Id) -> Self {
        Self { ledger, entry }
    }
}

const KINDS: [Kind; 4] = [Kind::Exclusive, Kind::Shared, Kind::Failover, Kind::KeyShared];
const ACCESS: [Access; 4] = [Access::Shared, Access::Exclusive, Access::WaitForExclusive, Access::ExclusiveWithFencing];

fn code<T: PartialEq>(all: &[T], one: &T) -> u32 {
    all.iter().position(|other| other == one).unwrap_or_default() as u32
}

fn of_code<T: Copy>(all: &[T], code: u32) -> Result<T, Error> {
    all.get(code as usize).copied().ok_or_else(|| malformed(format!("unknown enum value {code}")))
}

fn hash(hash: u32) -> u16 {
    hash as u16
}

impl Producer {
    pub(super) fn new(producer: &producers::Producer, waits: bool) -> Self {
        Self {
            name: producer.name.clone(),
            user_provided_name: producer.user_provided_name,
            epoch: producer.epoch,
            access: code(&ACCESS, &producer.access),
            topic_epoch: producer.topic_epoch,
            client: producer.client,
            waits,
        }
    }

    pub(super) fn rules(self) -> Result<producers::Producer, Error> {
        Ok(producers::Producer {
            key: producers::ProducerKey(0),
            // It has none here.
            connection: u64::MAX,
            producer_id: u64::MAX,
            attempt: 0,
            client: self.client,
            name: self.name,
            user_provided_name: self.user_provided_name,
            epoch: self.epoch,
            access: of_code(&ACCESS, self.access)?,
            topic_epoch: self.topic_epoch,
        })
    }
}

impl Subscription {
    pub(super) fn new(name: &str, changes: Changes) -> Self {
        let delayed = |Delay { until_ms, position, hash }: Delay| Delayed {
            id: position.into(),
            until_ms,
            hash: u32::from(hash),
        };
        Self {
            name: name.to_owned(),
            anew: changes.anew.map(Consumers::from),
            read_position: changes.read_position.into(),
            entries: changes.entries.into_iter().map(Entry::from).collect(),
            delayed: changes.delayed.into_iter().map(delayed).collect(),
            due: changes.due.into_iter().map(delayed).collect(),
            chunks: changes
                .chunks
                .into_iter()
                .map(|(message, ConsumerKey(consumer))| Chunked { message, consumer })
                .collect(),
        }
    }

    pub(super) fn changes(self) -> Result<Changes, Error> {
        let delay = |delayed: Delayed| Delay {
            until_ms: delayed.until_ms,
            position: delayed.id.into(),
            hash: hash(delayed.hash),
        };
        Ok(Changes {
            anew: self.anew.map(Consumers::anew).transpose()?,
            read_position: self.read_position.into(),
            entries: self.entries.into_iter().map(Entry::place).collect(),
            delayed: self.delayed.into_iter().map(delay).collect(),
            due: self.due.into_iter().map(delay).collect(),
            chunks: self.chunks.into_iter().map(|chunked| (chunked.message, ConsumerKey(chunked.consumer))).collect(),
        })
    }
}

impl From<Anew> for Consumers {
    fn from(Anew { kind, consumers }: Anew) -> Self {
        let attached = |Attendance { consumer, told_active }: Attendance| Attached {
            key: consumer.key.0,
            name: consumer.name,
            priority: consumer.priority,
            told_active,
            key_shared: consumer.key_shared.map(|keys| Keys {
                sticky: keys.ranges.is_some(),
                allow_out_of_order: keys.allow_out_of_order,
                ranges: keys.ranges.into_iter().flatten().flat_map(|(start, end)| [start, end]).collect(),
            }),
            epoch: consumer.epoch,
            description: consumer.description,
        };
        Self { kind: code(&KINDS, &kind), all: consumers.into_iter().map(attached).collect() }
    }
}

impl Consumers {
    fn anew(self) -> Result<Anew, Error> {
        let kind = of_code(&KINDS, self.kind)?;
        let attendance = |attached: Attached| Attendance {
            consumer: Consumer {
                key: ConsumerKey(attached.key),
                name: attached.name,
                kind,
                priority: attached.priority,
                durable: true,
                key_shared: attached.key_shared.map(|keys| KeyShared {
                    ranges: keys.sticky.then(|| keys.ranges.as_chunks().0.iter().map(|&[a, b]| (a, b)).collect()),
                    allow_out_of_order: keys.allow_out_of_order,
                }),
                epoch: attached.epoch,
                description: attached.description,
            },
            told_active: attached.told_active,
        };
        Ok(Anew { kind, consumers: self.all.into_iter().map(attendance).collect() })
    }
}

impl From<(Position, Place)> for Entry {
    fn from((position, place): (Position, Place)) -> Self {
        let none = Self { id: position.into(), ..Self::default() };
        match place {
            Place::Gone => Self { gone: true, ..none },
            Place::Waiting { redeliveries, hash } => Self { redeliveries, hash: u32::from(hash), ..none },
            Place::Pending { consumer, messages, redeliveries, hash } => {
                Self { consumer: Some(consumer.0), messages, redeliveries, hash: u32::from(hash), ..none }
            }
        }
    }
}

impl Entry {
    fn place(self) -> (Position, Place) {
        let (redeliveries, hash) = (self.redeliveries, hash(self.hash));
        let place = match self.consumer.map(ConsumerKey) {
            _ if self.gone => Place::Gone,
            None => Place::Waiting { redeliveries, hash },
            Some(consumer) => Place::Pending { consumer, messages: self.messages, redeliveries, hash },
        };
        (self.id.into(), place)
    }
}
