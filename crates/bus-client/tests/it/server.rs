//! A server whose every message is sent by the test.

use std::time::Duration;

use plerion_bus_client::wire::{Hello, Limits, Message, Ping, Response, Text, Welcome};
use plerion_bus_client::*;
use tokio::net::TcpListener;

pub(crate) struct Server(TcpListener);

pub(crate) struct Peer {
    pub(crate) connection: Connection,
    pub(crate) hello: Hello,
}

impl Server {
    pub(crate) async fn bind() -> Self {
        Self(TcpListener::bind("127.0.0.1:0").await.unwrap())
    }

    /// Starts a client and accepts its first connection.
    pub(crate) async fn with_client(configure: impl FnOnce(Builder) -> Builder) -> (Self, Peer, Client) {
        let server = Self::bind().await;
        let client = configure(server.client()).start().unwrap();
        let mut peer = server.accept().await;
        peer.confirm().await;
        (server, peer, client)
    }

    pub(crate) fn client(&self) -> Builder {
        let backoff = Backoff::new(Duration::from_millis(1), Duration::from_millis(10), 0.0).unwrap();
        Client::builder(self.0.local_addr().unwrap(), "test").options(|options| options.backoff = backoff)
    }

    /// Accepts a connection and queues its `Welcome`.
    pub(crate) async fn accept(&self) -> Peer {
        let mut connection = Connection::new(self.0.accept().await.unwrap().0, Limits::default());
        let first = Message::decode(&connection.receive().await.unwrap());
        let Ok(Message::Hello(hello)) = first else { panic!("expected Hello, got {first:?}") };
        let Hello { correlation_id, protocol_version, capabilities: accepted_capabilities, .. } = hello.clone();
        connection
            .send(&Welcome { correlation_id, protocol_version, accepted_capabilities, ..Welcome::default() }.encode());
        Peer { connection, hello }
    }
}

impl Peer {
    pub(crate) async fn send(&mut self, message: impl Into<Message>) {
        self.connection.send(&message.into().encode());
        self.connection.flush().await.unwrap();
    }

    /// Sends a request whose payload is its type.
    pub(crate) async fn call(&mut self, id: u128, name: &'static str) {
        let correlation_id = Uuid::from_u128(id);
        self.send(Request { correlation_id, payload_type: name.into(), payload: name.into(), ..Request::default() })
            .await;
    }

    pub(crate) async fn echo(&mut self, request: Request) {
        self.send(Response::success(request.correlation_id, request.payload_type, request.payload, 0)).await;
    }

    pub(crate) async fn fail(&mut self, request: &Request, outcome: Option<Outcome>) {
        self.send(Response::failed(request.correlation_id, Failure { outcome, ..Failure::new("C", "m") }, 0)).await;
    }

    pub(crate) async fn request(&mut self) -> Request {
        loop {
            if let Message::Request(request) = self.next().await {
                return request;
            }
        }
    }

    pub(crate) async fn response(&mut self) -> Response {
        loop {
            if let Message::Response(response) = self.next().await {
                return response;
            }
        }
    }

    /// Responds to the next ping; returns the notifications before it. No response may precede it.
    pub(crate) async fn confirm(&mut self) -> Vec<Text> {
        let mut notifications = Vec::new();
        let ping = loop {
            match self.next().await {
                Message::Ping(ping) => break ping,
                Message::Notification(notification) => notifications.push(notification.payload_type),
                other => panic!("unexpected {other:?}"),
            }
        };
        self.send(ping.pong(0)).await;
        notifications
    }

    /// Waits until the client has read everything sent so far.
    pub(crate) async fn sync(&mut self) {
        self.send(Ping::default()).await;
        while !matches!(self.next().await, Message::Pong(_)) {}
    }

    async fn next(&mut self) -> Message {
        let body = tokio::time::timeout(Duration::from_secs(60), self.connection.receive()).await;
        Message::decode(&body.unwrap().unwrap()).unwrap()
    }
}
