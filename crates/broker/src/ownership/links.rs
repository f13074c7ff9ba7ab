//! The links between brokers: each broker dials every other one and speaks on that connection; on those it accepts it
//! listens.

use std::cell::RefCell;
use std::collections::HashSet;
use std::io;
use std::rc::Rc;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use plerion_ownership::agent::Input;
use plerion_ownership::driver::{self, LinkEvent};
use plerion_ownership::message::Message;
use plerion_peer::connection::{Connection, ConnectionError, Endpoint, Timing};
use plerion_peer::handshake::Identity;
use plerion_peer::inbound::Event;
use plerion_placement::{BrokerId, BundleName};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep};

use super::directory::Directory;
use super::envelope::{Envelope, Reader};
use super::queues::{QUEUE, Queues};
use super::relay::{Asked, Responder};
use super::streams::{self, DialError, Opened, Stream};
use super::{ANSWER, credentials};
use crate::core::Core;

/// Between two attempts to reach a broker.
const REDIAL: Duration = Duration::from_millis(200);
const CONNECT: Duration = Duration::from_secs(3);
/// How many bytes for one broker may be on their way.
const UNDER_WAY: usize = 64 << 20;
/// An end lives as long as its connection: what was lost with that is not said again.
const ONLY_LIFE: u64 = 1;

/// What all links of a broker share.
pub(super) struct Exchange {
    pub(super) identity: Identity,
    pub(super) directory: Arc<Directory>,
    pub(super) events: mpsc::UnboundedSender<LinkEvent>,
    pub(super) inputs: mpsc::UnboundedSender<Input>,
    pub(super) queues: Rc<Queues>,
    pub(super) asked: Asked,
    pub(super) responder: Arc<OnceLock<Responder>>,
    pub(super) core: Arc<Core>,
}

/// The speaking ends.
pub(super) struct Speakers(Rc<Queues>);

impl driver::Links for Speakers {
    fn send(&self, to: &BrokerId, unit: &BundleName, message: &Message) -> bool {
        self.0.send(to, &Envelope::Ownership(unit.clone(), message.clone()))
    }
}

impl Exchange {
    pub(super) fn new(
        core: Arc<Core>,
        identity: Identity,
        directory: Arc<Directory>,
        events: mpsc::UnboundedSender<LinkEvent>,
        inputs: mpsc::UnboundedSender<Input>,
        responder: Arc<OnceLock<Responder>>,
    ) -> Rc<Self> {
        let (queues, asked) = (Rc::default(), Asked::default());
        Rc::new(Self { identity, directory, events, inputs, queues, asked, responder, core })
    }

    /// Tells everybody whom it concerns that the link to a broker broke.
    fn lost(&self, broker: &BrokerId) {
        self.asked.lost(broker);
        let _ = self.events.send(LinkEvent::Lost(broker.clone()));
    }

    pub(super) fn speakers(&self) -> Speakers {
        Speakers(Rc::clone(&self.queues))
    }

    /// Keeps a link to every registered broker.
    pub(super) async fn dial_all(self: Rc<Self>) {
        let dialled: Rc<RefCell<HashSet<BrokerId>>> = Rc::default();
        let mut brokers = self.directory.all();
        loop {
            let others: Vec<BrokerId> = brokers.borrow_and_update().keys().cloned().collect();
            for broker in others.into_iter().filter(|broker| **broker != *self.identity.name) {
                if dialled.borrow_mut().insert(broker.clone()) {
                    let (exchange, dialled) = (Rc::clone(&self), Rc::clone(&dialled));
                    spawn_local(async move {
                        exchange.dial(&broker).await;
                        dialled.borrow_mut().remove(&broker);
                    });
                }
            }
            if brokers.changed().await.is_err() {
                return;
            }
        }
    }

    /// Keeps a link to one broker for as long as it is registered.
    async fn dial(&self, broker: &BrokerId) {
        let mut told = String::new();
        while let Some(data) = self.directory.known(broker) {
            let (begun, settings) = (Instant::now(), self.core.settings.current());
            let opening = streams::dial(&data, &settings, Some(streams::PROTOCOL));
            let why = match tokio::time::timeout(CONNECT, opening).await {
                Ok(Ok(opened)) => {
                    let ended = self.speak(broker, opened).await;
                    self.lost(broker);
                    ended
                }
                Ok(Err(error)) => {
                    if let DialError::Stream(cause) = &error
                        && cause.kind() == io::ErrorKind::ConnectionRefused
                    {
                        let _ = self.inputs.send(Input::Refused((*self.identity.name).into(), broker.clone()));
                    }
                    error.to_string()
                }
                Err(_) => self.failed(broker, &ConnectionError::Silent),
            };
            // One that lasted is begun anew at once; what goes wrong again and again is said once.
            if begun.elapsed() > CONNECT || told != why {
                tracing::info!(%broker, why, "failed to connect to peer");
                told = why;
            }
            tokio::time::sleep_until(begun + REDIAL).await;
        }
    }

    /// Speaks until the link breaks; says why.
    async fn speak(&self, broker: &BrokerId, opened: Opened) -> String {
        let expected = Some(broker.to_string());
        let mut connection = match self.establish(opened.stream, opened.session, expected).await {
            Ok(connection) => connection,
            Err(error) => return self.failed(broker, &error),
        };
        match credentials::presented(&self.core.settings.current()) {
            Ok(None) => {}
            Ok(Some(credentials)) => {
                if let Err(error) = connection.present(credentials).await {
                    return error.to_string();
                }
            }
            Err(error) => return error.to_string(),
        }
        let mut outgoing = self.queues.open(broker);
        // What is said back on this connection is nothing.
        let (incoming, _heard) = mpsc::channel(1);
        let mut endpoint = Endpoint::new(ONLY_LIFE, UNDER_WAY);
        let ended = connection.carry(&mut endpoint, &mut outgoing, &incoming, Bytes::new).await;
        self.queues.close(broker);
        self.failed(broker, &ended.err().unwrap_or(ConnectionError::Closed))
    }

    /// Notes why there is no link: one that says nothing may be down.
    fn failed(&self, broker: &BrokerId, error: &ConnectionError) -> String {
        if matches!(error, ConnectionError::Silent) {
            let _ = self.inputs.send(Input::Silent(broker.clone()));
        }
        error.to_string()
    }

    async fn establish(
        &self,
        stream: Box<dyn Stream>,
        session: Bytes,
        expected: Option<String>,
    ) -> Result<Connection<Box<dyn Stream>>, ConnectionError> {
        let identity = Identity { session, ..self.identity.clone() };
        Connection::establish(stream, identity, expected, Timing::default()).await
    }

    /// Serves a link that another broker has dialled.
    pub(super) async fn listen(self: Rc<Self>, stream: TcpStream, is_tls: bool) {
        let opened = match tokio::time::timeout(CONNECT, streams::accept(&self.core, stream, is_tls)).await {
            Ok(Ok(opened)) => opened,
            Ok(Err(error)) => return tracing::warn!(%error, "rejected peer connection"),
            Err(_) => return tracing::warn!("rejected peer connection: TLS handshake timed out"),
        };
        let mut connection = match self.establish(opened.stream, opened.session, None).await {
            Ok(connection) => connection,
            Err(error) => return tracing::warn!(%error, "rejected peer connection"),
        };
        if let Err(why) = credentials::examine(&self.core, &mut connection, opened.certificate.as_deref()).await {
            return tracing::warn!(broker = connection.name, %why, "rejected peer connection");
        }
        let broker = BrokerId::from(&*connection.name);
        let (_silent, mut outgoing) = mpsc::channel(1);
        let (incoming, mut heard) = mpsc::channel(QUEUE);
        let mut endpoint = Endpoint::new(ONLY_LIFE, UNDER_WAY);
        let mut reader = Reader::default();
        let listening = async {
            while let Some(event) = heard.recv().await {
                let Event::Delta(bytes) = event else { continue };
                match reader.read(&bytes) {
                    Ok(Some(Envelope::Ownership(unit, message))) => {
                        let _ = self.events.send(LinkEvent::Message(broker.clone(), unit, message));
                    }
                    Ok(Some(Envelope::Answer(id, answer))) => self.asked.answered(id, answer),
                    Ok(Some(Envelope::Ask(id, question))) => {
                        let (exchange, broker, asking) = (Rc::clone(&self), broker.clone(), incoming.clone());
                        spawn_local(async move {
                            let answer = Envelope::Answer(id, exchange.answer(question).await);
                            // After a cut the link back may come up later than this one, which the asker does not outwait.
                            tokio::select! {
                                biased;
                                () = asking.closed() => {}
                                () = exchange.queues.send_once_open(&broker, &answer) => {}
                                () = sleep(ANSWER) => {}
                            }
                        });
                    }
                    Ok(Some(Envelope::Part(..)) | None) => {}
                    // One of a later version: whoever waits for its effect has a deadline.
                    Err(error) => tracing::warn!(%broker, %error, "failed to decode peer message"),
                }
            }
        };
        tokio::select! {
            ended = connection.carry(&mut endpoint, &mut outgoing, &incoming, Bytes::new) => {
                tracing::debug!(%broker, ?ended, "peer connection closed");
            }
            () = listening => {}
        }
        self.lost(&broker);
    }
}
