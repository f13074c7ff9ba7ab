//! Names that peers match on.

/// The source bundle ID of requests that the server originates.
pub const SERVER_BUNDLE_ID: &str = "evento-server";

/// Capabilities offered in a `Hello`.
pub mod capability {
    /// Informational: heartbeats work with or without it.
    pub const PING_PONG: &str = "ping-pong";
    /// Plerion extension: failures created by the server carry an [`Outcome`](crate::Outcome).
    pub const OUTCOME: &str = "outcome";
}

/// Codes of a `Reject`.
pub mod reject {
    /// The client offered an unsupported protocol version.
    pub const PROTOCOL_VERSION: &str = "PROTOCOL_VERSION";
    /// The token is missing or wrong.
    pub const AUTH_FAILED: &str = "AUTH_FAILED";
    /// The instance ID is in use.
    pub const DUPLICATE_INSTANCE: &str = "DUPLICATE_INSTANCE";
    /// The server does not accept this bundle ID.
    pub const UNKNOWN_BUNDLE: &str = "UNKNOWN_BUNDLE";
    /// The server cannot accept a session now.
    pub const INTERNAL: &str = "INTERNAL";
}

/// Payload types that the server interprets.
pub mod payload {
    /// Notification carrying a [`Registration`](crate::Registration).
    pub const REGISTRATION: &str = "evento:bundle-registration";
    /// Notification that the sender accepts requests.
    pub const ENABLE: &str = "evento:enable";
    /// Notification that the sender accepts no new requests.
    pub const DISABLE: &str = "evento:disable";
    /// Notification carrying a [`Discovery`](crate::Discovery).
    pub const DISCOVERY: &str = "evento:bundle-discovery";
    /// Notification carrying an [`EventoMessage`](crate::typed::EventoMessage).
    pub const ADMIN_NOTIFICATION: &str = "evento:bundle-admin-notification";
    /// Administrative request from the server to a service.
    pub const SERVER_ADMIN_REQUEST: &str = "evento:server-admin-request";
    /// Request for stored events.
    pub const EVENT_FETCH: &str = "EventFetchRequest";
    /// Request for the sequence number of the newest event.
    pub const LAST_SEQUENCE: &str = "EventLastSequenceNumberRequest";
}

/// Java exception classes named in failures.
pub mod exception {
    /// Routing failures.
    pub const ILLEGAL_STATE: &str = "java.lang.IllegalStateException";
    /// Handler failures without a more specific class.
    pub const RUNTIME: &str = "java.lang.RuntimeException";
    /// The deadline passed.
    pub const REQUEST_TIMEOUT: &str = "com.evento.transport.RequestTimeoutException";
    /// A limit on requests in flight was reached.
    pub const TOO_MANY_PENDING: &str = "com.evento.transport.TooManyPendingRequestsException";
    /// The request could not be sent.
    pub const SEND_FAILED: &str = "com.evento.transport.SendFailedException";
}
