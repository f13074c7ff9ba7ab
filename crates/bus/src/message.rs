//! The messages that the router and the partitions exchange. They share no other state.

use std::sync::Arc;

use bytes::Bytes;
use foldhash::HashSet;
use plerion_evento_wire::Failure;
use uuid::Uuid;

/// Milliseconds since the Unix epoch, or a number of milliseconds.
pub(crate) type Millis = u64;

/// An instance ID or payload type.
pub(crate) type Name = Arc<str>;

/// Converts a duration, capped so that adding it to a timestamp cannot overflow.
pub(crate) fn millis(duration: std::time::Duration) -> Millis {
    Millis::try_from(duration.as_millis()).unwrap_or(Millis::MAX).min(Millis::MAX >> 8)
}

/// Identifies one connection, or one run of a local handler. Never reused within a process and never stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct SessionId(pub(crate) u64);

slotmap::new_key_type! {
    /// A request's share of the concurrency limit. The partition returns it when it is done with the request.
    pub(crate) struct Permit;
}

/// The sender of a request.
#[derive(Clone, Debug)]
pub(crate) struct Caller {
    pub(crate) instance: Name,
    pub(crate) session: SessionId,
}

/// The process that a request is handed to.
#[derive(Clone, Debug, Default)]
pub(crate) struct Destination {
    /// `None` for a handler inside the server.
    pub(crate) instance: Option<Name>,
    /// Present if the process can be recognized after it reconnects.
    pub(crate) boot: Option<Uuid>,
    pub(crate) session: SessionId,
}

impl Destination {
    pub(crate) fn is(&self, source: &Source) -> bool {
        match source {
            Source::Node(instance) => self.instance.as_ref() == Some(instance),
            Source::Local(run) => self.session == *run,
        }
    }
}

/// The sender of a response.
#[derive(Debug)]
pub(crate) enum Source {
    /// An instance, on any of its connections.
    Node(Name),
    /// One run of a local handler. Once a retry has started another, its response no longer counts.
    Local(SessionId),
}

/// A destination, or the reason why the request cannot run now.
pub(crate) type Route = Result<Destination, Box<Failure>>;

/// Decides what a retry of a request may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Semantics {
    /// Never handed to a second process.
    AtMostOnce,
    /// Runs again after an indeterminate outcome.
    Idempotent,
    /// Like `Idempotent`, and needs no durable claim because the event store deduplicates it.
    Transactional,
    /// Has no effect. Only small responses are retained.
    Query,
    /// Has no effect, and runs every time.
    Uncached,
}

/// An admitted request.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) id: Uuid,
    pub(crate) caller: Caller,
    pub(crate) payload_type: Name,
    /// The encoded message, relayed unchanged.
    pub(crate) body: Bytes,
    pub(crate) issued_at: Millis,
    pub(crate) deadline: Millis,
    pub(crate) semantics: Semantics,
    pub(crate) durable: bool,
    pub(crate) permit: Option<Permit>,
}

/// An encoded response message for a caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Reply {
    /// A handler's response.
    Response(Bytes),
    /// The location of a large response in the log of the request's partition.
    Stored(Bytes),
    /// A failure produced by the server, including the `outcome` key.
    Failure(Bytes),
}

impl Reply {
    /// Returns the bytes held in memory.
    pub(crate) fn size(&self) -> usize {
        let (Self::Response(bytes) | Self::Stored(bytes) | Self::Failure(bytes)) = self;
        bytes.len()
    }

    /// Returns whether the reply came from a handler, in which case nothing ever replaces it.
    pub(crate) fn is_final(&self) -> bool {
        !matches!(self, Self::Failure(_))
    }
}

/// A message for the partition that owns a correlation ID.
#[derive(Debug)]
pub(crate) enum ToClaims {
    /// Refusals take this path too, because only the partition knows whether an earlier attempt was handed over.
    Request(Request, Route),
    Response {
        from: Source,
        body: Bytes,
    },
    /// No byte of the request was written to `session`.
    NotSent {
        session: SessionId,
        alternative: Route,
    },
    /// A local handler cannot tell whether the request took effect.
    Indeterminate {
        session: SessionId,
        failure: Box<Failure>,
    },
    /// The instance has received the response.
    Delivered(Name),
}

/// A message for the partition that owns an instance ID.
#[derive(Debug)]
pub(crate) enum ToMailbox {
    Attach(SessionId),
    Detach(SessionId),
    Deliver {
        id: Uuid,
        reply: Reply,
    },
    /// The session's peer has received every delivery up to this number.
    Confirm {
        session: SessionId,
        through: u64,
    },
}

/// A request that may now be handed over.
#[derive(Debug)]
pub(crate) struct Dispatch {
    pub(crate) request: Request,
    pub(crate) destination: Destination,
    /// Whether only the same process may stand in for the destination.
    pub(crate) pinned: bool,
}

/// A message for the router.
#[derive(Debug)]
pub(crate) enum ToRouter {
    Dispatch(Dispatch),
    /// A reply with a delivery number is confirmed to its mailbox.
    Reply {
        session: SessionId,
        id: Uuid,
        reply: Reply,
        delivery: Option<u64>,
    },
    Release(Permit),
}

/// A message with its address.
#[derive(Debug)]
pub(crate) enum Envelope {
    Claims(Uuid, ToClaims),
    Mailbox(Name, ToMailbox),
    Router(ToRouter),
    /// For every partition: a handler's connection has ended before any byte of the `unsent` requests was written.
    SessionLost {
        session: SessionId,
        unsent: HashSet<Uuid>,
    },
}
