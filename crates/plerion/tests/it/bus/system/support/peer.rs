//! A peer that behaves like a Java service: no extensions, no retries.

use std::net::SocketAddr;

use bytes::Bytes;
use plerion_bus_client::wire::{Hello, Limits, Message, Notification, PROTOCOL_VERSION};
use plerion_bus_client::{Connection, Uuid};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use super::within;

pub(crate) struct Peer(pub(crate) Connection);

impl Peer {
    /// Connects and writes raw bytes, as many as the server takes before it closes.
    pub(crate) async fn connect(address: SocketAddr, bytes: &[u8]) -> Self {
        let mut socket = TcpStream::connect(address).await.unwrap();
        socket.set_nodelay(true).unwrap();
        let _ = socket.write_all(bytes).await;
        Self(Connection::new(socket, Limits::default()))
    }

    /// Returns the frame that opens a session.
    pub(crate) fn hello(name: &str) -> Bytes {
        let (bundle_id, instance_id) = (name.into(), format!("{name}-1").into());
        let hello = Hello { protocol_version: PROTOCOL_VERSION, bundle_id, instance_id, ..Hello::default() };
        plerion_bus_client::wire::frame(&hello.encode())
    }

    pub(crate) async fn send(&mut self, body: &Bytes) {
        self.0.send(body);
        self.0.flush().await.unwrap();
    }

    pub(crate) async fn notify(&mut self, payload_type: &str, payload: Bytes) {
        let (correlation_id, payload_type) = (Uuid::new_v4(), payload_type.into());
        self.send(&Notification { correlation_id, payload_type, payload, timestamp_ms: 0 }.encode()).await;
    }

    /// Returns the next message other than a ping, or `None` when the server has closed the connection.
    pub(crate) async fn next(&mut self) -> Option<Message> {
        within("a message or the end of the connection", async {
            loop {
                match Message::decode(&self.0.receive().await.ok()?).unwrap() {
                    Message::Ping(ping) => self.0.send(&ping.pong(0).encode()),
                    message => return Some(message),
                }
            }
        })
        .await
    }
}
