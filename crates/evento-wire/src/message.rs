//! The eight message types.

use bytes::Bytes;
use uuid::Uuid;

use crate::cbor::{DecodeError, Field, Reader, Record, Result, Writer, record};
use crate::{Failure, Text};

const TYPE_KEY: &str = "@t";

record! {
    /// A client's first message.
    pub struct Hello {
        /// Copied into the `Welcome` or `Reject`.
        "correlationId" => correlation_id: Uuid,
        /// Must be [`PROTOCOL_VERSION`](crate::PROTOCOL_VERSION).
        "protocolVersion" => protocol_version: i64,
        /// The name of the service.
        "bundleId" => bundle_id: Text,
        /// Identifies one instance of the service across reconnects.
        "instanceId" => instance_id: Text,
        /// The version of the service.
        "bundleVersion" => bundle_version: Text,
        /// See [`names::capability`](crate::names::capability).
        "capabilities" => capabilities: Vec<Text>,
        /// The shared secret or the service's token.
        "authToken" => auth_token: Option<Text>,
        /// Send time in epoch milliseconds.
        "timestampMs" => timestamp_ms: i64,
    }
    extension {
        /// Plerion extension: unchanged for as long as the client remembers the requests it has handled.
        "bootId" => boot_id: Option<Uuid>,
    }

    /// Accepts a handshake.
    pub struct Welcome {
        /// The ID of the `Hello`.
        "correlationId" => correlation_id: Uuid,
        /// The version the server speaks.
        "protocolVersion" => protocol_version: i64,
        /// The name of the server.
        "serverInstanceId" => server_instance_id: Text,
        /// The offered capabilities that the server supports.
        "acceptedCapabilities" => accepted_capabilities: Vec<Text>,
        /// Send time in epoch milliseconds.
        "timestampMs" => timestamp_ms: i64,
    }

    /// Rejects a handshake; the server then closes the connection.
    pub struct Reject {
        /// The ID of the `Hello`.
        "correlationId" => correlation_id: Uuid,
        /// See [`names::reject`](crate::names::reject).
        "code" => code: Text,
        /// A description for humans.
        "reason" => reason: Text,
        /// Send time in epoch milliseconds.
        "timestampMs" => timestamp_ms: i64,
    }

    /// A heartbeat, valid in both directions and before the handshake.
    pub struct Ping {
        /// Copied into the `Pong`.
        "correlationId" => correlation_id: Uuid,
        /// Counts from 1 on each connection.
        "sequence" => sequence: i64,
        /// Send time in epoch milliseconds.
        "timestampMs" => timestamp_ms: i64,
    }

    /// The response to a `Ping`.
    pub struct Pong {
        /// The ID of the `Ping`.
        "correlationId" => correlation_id: Uuid,
        /// The sequence number of the `Ping`.
        "sequence" => sequence: i64,
        /// Send time in epoch milliseconds.
        "timestampMs" => timestamp_ms: i64,
        /// The send time of the `Ping`.
        "originTimestampMs" => origin_timestamp_ms: i64,
    }

    /// A call to a handler of `payload_type`.
    pub struct Request {
        /// The deduplication key: retries reuse it.
        "correlationId" => correlation_id: Uuid,
        /// The calling service, as stated by the caller.
        "sourceBundleId" => source_bundle_id: Text,
        /// The calling instance, as stated by the caller.
        "sourceInstanceId" => source_instance_id: Text,
        /// The version of the calling service.
        "sourceBundleVersion" => source_bundle_version: Text,
        /// The routing key.
        "payloadType" => payload_type: Text,
        /// Opaque, except for commands and event queries.
        "payload" => payload: Bytes,
        /// How long the caller waits; 0 means no timeout.
        "timeoutMillis" => timeout_millis: i64,
        /// Send time in epoch milliseconds.
        "timestampMs" => timestamp_ms: i64,
    }

    /// The result of a `Request`.
    pub struct Response {
        /// The ID of the `Request`.
        "correlationId" => correlation_id: Uuid,
        /// Set on success.
        "payloadType" => payload_type: Option<Text>,
        /// Set on success.
        "payload" => payload: Option<Bytes>,
        /// Set if and only if the request failed.
        "failure" => failure: Option<Failure>,
        /// Send time in epoch milliseconds.
        "timestampMs" => timestamp_ms: i64,
    }

    /// A one-way message to the server.
    pub struct Notification {
        /// Random and unused.
        "correlationId" => correlation_id: Uuid,
        /// See [`names::payload`](crate::names::payload).
        "payloadType" => payload_type: Text,
        /// Depends on the payload type.
        "payload" => payload: Bytes,
        /// Send time in epoch milliseconds.
        "timestampMs" => timestamp_ms: i64,
    }
}

macro_rules! messages {
    ($($name:ident = $tag:literal,)*) => {
        /// Any message of the protocol.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum Message {
            $(#[doc = concat!("Type `", $tag, "`.")] $name($name),)*
        }

        impl Message {
            /// Encodes the message body, without framing.
            pub fn encode(&self) -> Bytes {
                match self { $(Self::$name(message) => message.encode(),)* }
            }

            /// Returns the correlation ID.
            pub fn correlation_id(&self) -> Uuid {
                match self { $(Self::$name(message) => message.correlation_id,)* }
            }

            /// Returns the three-letter type name used on the wire.
            pub fn tag(&self) -> &'static str {
                match self { $(Self::$name(_) => $tag,)* }
            }

            fn read(tag: &[u8], reader: &mut Reader<'_>) -> Result<Self> {
                $(if tag == $tag.as_bytes() {
                    return $name::read(reader).map(Self::$name);
                })*
                Err(DecodeError::UnknownType(DecodeError::excerpt(&String::from_utf8_lossy(tag))))
            }
        }

        $(
            impl $name {
                /// Encodes the message body, without framing.
                pub fn encode(&self) -> Bytes {
                    encode($tag, self)
                }
            }

            impl From<$name> for Message {
                fn from(message: $name) -> Self {
                    Self::$name(message)
                }
            }
        )*
    };
}

messages! {
    Hello = "HEL",
    Welcome = "WLC",
    Reject = "REJ",
    Ping = "PNG",
    Pong = "PON",
    Request = "REQ",
    Response = "RSP",
    Notification = "NTF",
}

fn encode(tag: &str, message: &impl Record) -> Bytes {
    Writer::collect(|writer| {
        writer.map(|writer| {
            writer.text(TYPE_KEY);
            writer.text(tag);
            message.write_entries(writer);
        });
    })
}

impl Message {
    /// Parses a message body. Text and payloads are slices of `body`; trailing bytes are ignored.
    ///
    /// Absent fields take their defaults, except that a request or response must have a correlation ID.
    pub fn decode(body: &Bytes) -> Result<Self> {
        let start = Reader::new(body)?;
        let tag = start.clone().seek(TYPE_KEY)?.key()?;
        let message = Self::read(&tag, &mut start.clone())?;
        if matches!(message, Self::Request(_) | Self::Response(_)) && message.correlation_id().is_nil() {
            start.seek("correlationId")?;
        }
        Ok(message)
    }
}

impl Hello {
    /// Returns the version as a number: its decimal value, or else Java's `String.hashCode` of it.
    pub fn numeric_version(&self) -> i64 {
        self.bundle_version.parse().unwrap_or_else(|_| {
            let units = self.bundle_version.encode_utf16();
            units.fold(0i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(unit.into())).into()
        })
    }

    /// Returns whether the client offers `capability`.
    pub fn offers(&self, capability: &str) -> bool {
        self.capabilities.iter().any(|offered| offered == capability)
    }
}

impl Ping {
    /// Creates the response to this ping.
    pub fn pong(&self, timestamp_ms: i64) -> Pong {
        let Self { correlation_id, sequence, timestamp_ms: origin_timestamp_ms } = *self;
        Pong { correlation_id, sequence, timestamp_ms, origin_timestamp_ms }
    }
}

impl Response {
    /// Creates a successful response.
    pub fn success(correlation_id: Uuid, payload_type: Text, payload: Bytes, timestamp_ms: i64) -> Self {
        Self { correlation_id, payload_type: Some(payload_type), payload: Some(payload), failure: None, timestamp_ms }
    }

    /// Creates a failure response.
    pub fn failed(correlation_id: Uuid, failure: Failure, timestamp_ms: i64) -> Self {
        Self { correlation_id, payload_type: None, payload: None, failure: Some(failure), timestamp_ms }
    }
}
