//! Plays the services' side of a script and checks the server's side.

use std::collections::{HashMap, HashSet};

use bytes::Bytes;
use futures::future::select_all;
use plerion_bus_client::Uuid;
use plerion_bus_client::wire::names::{SERVER_BUNDLE_ID, payload};
use plerion_bus_client::wire::typed::{EventoRequest, Typed};
use plerion_bus_client::wire::{Message, Ping, Text, cbor};
use plerion_clock::SystemClock;
use serde_json::Value;

use super::script::{ConnectionId, Step};
use crate::bus::system::support::{Peer, Server, within};

#[derive(Default)]
pub(super) struct Player {
    peers: HashMap<ConnectionId, Peer>,
    services: HashMap<ConnectionId, Text>,
    /// Messages from the server that no step has claimed yet.
    inbox: Vec<(ConnectionId, Message, Bytes)>,
    /// What the server sent in place of each recorded message, and where.
    live: HashMap<Uuid, (ConnectionId, Message)>,
    sent: HashSet<Bytes>,
}

impl Player {
    pub(super) async fn play(mut self, steps: Vec<Step>) {
        let mut server = Server::start(&["server-instance-id=iris-evento-server", "heartbeat-write-idle=50ms"]).await;
        for step in steps {
            match step {
                Step::Send(connection, message) => self.send(connection, message, &server).await,
                Step::Expect(connection, message) => self.expect(connection, message).await,
                Step::Close(connection) => {
                    self.sync(connection).await;
                    self.peers.remove(&connection);
                    self.inbox.retain(|(from, message, _)| *from != connection || message.tag() != "PNG");
                    server.await_metric("evento_server_connections", self.peers.len()).await;
                }
                Step::RestartServer => {
                    server.restart().await;
                    self.peers.clear();
                }
            }
        }
        for (_, message, _) in &self.inbox {
            let is_redelivery = message.tag() == "RSP" && self.live.values().any(|(_, earlier)| earlier == message);
            assert!(is_redelivery || message.tag() == "PNG", "not in the recording: {message:?}");
        }
    }

    async fn send(&mut self, mut connection: ConnectionId, mut message: Message, server: &Server) {
        let cause = self.live.get(&message.correlation_id());
        match (&mut message, cause) {
            (Message::Hello(hello), _) => {
                self.peers.insert(connection, Peer::connect(server.address(), &[]).await);
                self.services.insert(connection, hello.bundle_id.clone());
            }
            // The server drops event fetches that are older than 30 seconds.
            (Message::Request(request), _) if request.payload_type == payload::EVENT_FETCH => {
                let timestamp = SystemClock::shared().wall_ms().cast_signed();
                request.payload =
                    EventoRequest { timestamp, ..EventoRequest::decode(&request.payload).unwrap() }.encode();
            }
            (Message::Response(response), Some((handler, request))) => {
                (connection, response.correlation_id) = (*handler, request.correlation_id());
            }
            (Message::Pong(pong), Some((_, Message::Ping(ping)))) => *pong = ping.pong(pong.timestamp_ms),
            _ => {}
        }
        self.peers.get_mut(&connection).unwrap().send(&message.encode()).await;
        self.sent.insert(message.encode());
        // In the recording, seconds pass between enabling a service and calling it.
        if matches!(message, Message::Notification(sent) if [payload::ENABLE, payload::DISCOVERY].contains(&&*sent.payload_type))
        {
            self.sync(connection).await;
        }
    }

    async fn expect(&mut self, connection: ConnectionId, recorded: Message) {
        let (to, live, body) = self.take(connection, &recorded).await;
        if self.sent.contains(&recorded.encode()) {
            assert_eq!(body, recorded.encode(), "a relayed message changed");
        }
        assert_eq!(comparable(&live, &body), comparable(&recorded, &recorded.encode()));
        self.live.insert(recorded.correlation_id(), (to, live));
    }

    /// Waits until the server has read everything sent on a connection.
    async fn sync(&mut self, connection: ConnectionId) {
        let ping = Ping { correlation_id: Uuid::new_v4(), ..Ping::default() };
        self.peers.get_mut(&connection).unwrap().send(&ping.encode()).await;
        self.take(connection, &ping.pong(0).into()).await;
    }

    /// Waits for the counterpart of a recorded message. A request may go to any instance of the recorded service.
    async fn take(&mut self, connection: ConnectionId, recorded: &Message) -> (ConnectionId, Message, Bytes) {
        let is_counterpart = |(to, live, _): &(ConnectionId, Message, Bytes)| match (recorded, live) {
            (Message::Request(_), Message::Request(_)) => self.services[to] == self.services[&connection],
            (Message::Ping(_), Message::Ping(_)) => *to == connection,
            _ => (*to, live.tag(), live.correlation_id()) == (connection, recorded.tag(), recorded.correlation_id()),
        };
        within(&format!("{recorded:?}"), async {
            loop {
                if let Some(index) = self.inbox.iter().position(is_counterpart) {
                    return self.inbox.remove(index);
                }
                let reads = self
                    .peers
                    .iter_mut()
                    .map(|(id, peer)| Box::pin(async move { (*id, peer.0.receive().await.unwrap()) }));
                let ((to, body), ..) = select_all(reads).await;
                self.inbox.push((to, Message::decode(&body).unwrap(), body));
            }
        })
        .await
    }
}

/// Renders a message with its nested payload, blanking the values that the server chooses freely.
fn comparable(message: &Message, body: &Bytes) -> String {
    let (payload, free): (_, &[&str]) = match message {
        Message::Ping(_) => (None, &["/correlationId", "/sequence"]),
        Message::Request(request) if request.source_bundle_id == SERVER_BUNDLE_ID => {
            (Some(&request.payload), &["/correlationId", "/timeoutMillis", "/payload/1/body/1/eventStream/0"])
        }
        Message::Response(response) => {
            (response.payload.as_ref(), &["/failure/stackTrace", "/payload/1/timestamp", "/payload/1/requestTimestamp"])
        }
        _ => (None, &[]),
    };
    let mut tree = cbor::to_json(body).unwrap();
    if let Some(payload) = payload {
        tree["payload"] = cbor::to_json(payload).unwrap();
    }
    for pointer in free.iter().chain(&["/timestampMs"]) {
        tree.pointer_mut(pointer).map(Value::take);
    }
    for event in tree.pointer_mut("/payload/1/body/1/events/1").and_then(Value::as_array_mut).into_iter().flatten() {
        assert!(event[1]["createdAt"].take().is_u64());
    }
    tree.to_string()
}
