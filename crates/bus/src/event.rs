//! Membership events and their fan-out. A slow subscriber loses events; it never delays the bus.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};

use bytes::Bytes;
use plerion_evento_wire::{Discovery, Registration};
use tokio::sync::mpsc;

const MAX_BACKLOG_BYTES: usize = 64 << 20;
const EVENT_OVERHEAD_BYTES: usize = 256;

/// A connected instance of a service bundle.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Node {
    /// The service.
    pub bundle_id: Arc<str>,
    /// The instance, unique among connected nodes.
    pub instance_id: Arc<str>,
    /// The bundle's version as a number.
    pub version: i64,
}

/// A change of membership, or a notification from a node.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum BusEvent {
    /// A node completed its handshake.
    NodeJoined(Node),
    /// A node's session ended.
    NodeLeft {
        /// The node.
        node: Node,
        /// `superseded` or `transport_disconnected`.
        reason: &'static str,
    },
    /// A node started accepting requests.
    NodeEnabled(Node),
    /// A node stopped accepting requests.
    NodeDisabled(Node),
    /// A silent node is about to be disconnected.
    HeartbeatTimeout {
        /// The node.
        node: Node,
        /// The time since its last byte.
        silent_for_ms: u64,
    },
    /// A node listed its payload types.
    BundleRegistered {
        /// The node.
        node: Node,
        /// The notification's payload.
        registration: Arc<Registration>,
    },
    /// A node described its handlers.
    BundleDiscovered {
        /// The node.
        node: Node,
        /// The notification's payload.
        discovery: Arc<Discovery>,
    },
    /// The set of connected nodes changed.
    ViewChanged,
    /// The set of enabled nodes changed.
    AvailableViewChanged,
    /// A node sent a notification that the bus does not interpret.
    AdminNotification {
        /// The node.
        source: Node,
        /// The notification's type.
        payload_type: String,
        /// The notification's payload.
        payload: Bytes,
    },
    /// The subscriber fell behind and should read the view again.
    Lagged {
        /// The number of events lost.
        dropped: u64,
    },
}

#[derive(Debug, Default)]
struct Backlog {
    bytes: AtomicUsize,
    dropped: AtomicU64,
}

/// A stream of events in order of occurrence. Dropping it unsubscribes.
#[derive(Debug)]
pub struct Subscription {
    events: mpsc::UnboundedReceiver<(BusEvent, usize)>,
    backlog: Arc<Backlog>,
}

impl Subscription {
    /// Returns the next event, or `None` once the bus has stopped. Cancel safe.
    pub async fn recv(&mut self) -> Option<BusEvent> {
        // A loss is reported after the older events, which would otherwise undo the subscriber's resynchronization.
        if self.events.is_empty()
            && let dropped @ 1.. = self.backlog.dropped.swap(0, Relaxed)
        {
            return Some(BusEvent::Lagged { dropped });
        }
        let (event, bytes) = self.events.recv().await?;
        self.backlog.bytes.fetch_sub(bytes, Relaxed);
        Some(event)
    }
}

pub(crate) struct Subscriber {
    events: mpsc::UnboundedSender<(BusEvent, usize)>,
    backlog: Arc<Backlog>,
}

pub(crate) fn subscription() -> (Subscriber, Subscription) {
    let ((sender, receiver), backlog) = (mpsc::unbounded_channel(), Arc::default());
    (Subscriber { events: sender, backlog: Arc::clone(&backlog) }, Subscription { events: receiver, backlog })
}

#[derive(Default)]
pub(crate) struct EventBus {
    subscribers: Vec<Subscriber>,
}

impl EventBus {
    pub(crate) fn subscribe(&mut self, subscriber: Subscriber) {
        self.subscribers.retain(|subscriber| !subscriber.events.is_closed());
        self.subscribers.push(subscriber);
    }

    pub(crate) fn publish(&mut self, event: &BusEvent) {
        self.publish_sized(event, 0);
    }

    /// Publishes an event that keeps `message_bytes` allocated.
    pub(crate) fn publish_sized(&mut self, event: &BusEvent, message_bytes: usize) {
        let bytes = message_bytes + EVENT_OVERHEAD_BYTES;
        // A flood of telemetry must leave room for membership changes.
        let is_notification = matches!(event, BusEvent::AdminNotification { .. });
        let limit = if is_notification { MAX_BACKLOG_BYTES / 2 } else { MAX_BACKLOG_BYTES };
        self.subscribers.retain(|Subscriber { events, backlog }| {
            if backlog.bytes.load(Relaxed) < limit {
                backlog.bytes.fetch_add(bytes, Relaxed);
                return events.send((event.clone(), bytes)).is_ok();
            }
            if backlog.dropped.fetch_add(1, Relaxed) == 0 {
                log_event!(warn, "subscriber_lagged", limit);
            }
            !events.is_closed()
        });
    }
}
