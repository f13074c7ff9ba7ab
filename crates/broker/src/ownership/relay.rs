//! What administrators ask of one broker and another one does, over the links between them.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;

use futures::future::BoxFuture;
use plerion_placement::{BrokerId, BundleName};
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot};

use super::Cluster;
use super::envelope::Envelope;
use super::links::Exchange;

/// A request to another broker's REST interface, from somebody who may make it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerRequest {
    /// `GET`, `PUT`, …
    pub method: String,
    /// Path and query.
    pub uri: String,
    /// Who asks, as authentication says.
    pub role: Option<String>,
    /// The proxy it comes through, if that needs the permission too.
    pub proxy: Option<String>,
    /// JSON, or nothing.
    pub body: Vec<u8>,
}

/// What the other broker says.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerAnswer {
    /// The status of HTTP.
    pub status: u16,
    /// JSON, or nothing.
    pub body: Vec<u8>,
}

/// Answers requests of other brokers.
pub type Responder = Arc<dyn Fn(PeerRequest) -> BoxFuture<'static, PeerAnswer> + Send + Sync>;

/// What one broker asks another.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Question {
    /// Something of the REST interface.
    Rest(PeerRequest),
    /// The non-persistent topics of a namespace that are open there.
    OpenTopics(String),
    /// To execute acknowledgements, or another client command, for a bundle that reached its owner before.
    Acknowledged(BundleName, Vec<u8>),
    /// The moves from there.
    Moves,
    /// To end the move of a bundle from there.
    Cancel(BundleName),
    /// The epochs under which it makes ledgers.
    Epochs,
    /// Something of the table of service units, which the leader keeps.
    Table(Vec<u8>),
    /// A request of the load balancer. Sent only to brokers whose entry says that they understand it.
    Balance(bytes::Bytes),
}

/// A question on its way out.
pub(super) type Ask = (BrokerId, Question, oneshot::Sender<PeerAnswer>);

/// The requests that wait for their answers.
#[derive(Default)]
pub(super) struct Asked {
    waiting: RefCell<HashMap<u64, (BrokerId, oneshot::Sender<PeerAnswer>)>>,
    next: Cell<u64>,
}

impl Asked {
    /// The link to a broker broke: there will be no answer.
    pub(super) fn lost(&self, broker: &BrokerId) {
        self.waiting.borrow_mut().retain(|_, (asked, _)| asked != broker);
    }

    pub(super) fn answered(&self, id: u64, answer: PeerAnswer) {
        if let Some((_, waiting)) = self.waiting.borrow_mut().remove(&id) {
            let _ = waiting.send(answer);
        }
    }
}

impl Exchange {
    /// Answers a question of another broker.
    pub(super) async fn answer(&self, question: Question) -> PeerAnswer {
        let refused = |why: String| PeerAnswer { status: 503, body: why.into_bytes() };
        match question {
            Question::Rest(request) => match self.responder.get().cloned() {
                Some(responder) => responder(request).await,
                None => refused("the broker's admin API is not running".to_owned()),
            },
            Question::Acknowledged(_, command) => crate::registry::forwarding::receive(&self.core, &command).await,
            Question::Moves => self.by_cluster(async |cluster| cluster.tell_moves().await).await,
            Question::Cancel(unit) => self.by_cluster(async |cluster| cluster.cancel_for_another(&unit).await).await,
            Question::Epochs => self.by_cluster(async |cluster| cluster.tell_epochs()).await,
            Question::Table(request) => self.by_cluster(async |cluster| cluster.desk.answer(&request).await).await,
            Question::Balance(request) => {
                self.by_cluster(async |cluster| PeerAnswer {
                    status: 200,
                    body: cluster.balancer.serve(&request).await,
                })
                .await
            }
            Question::OpenTopics(namespace) => {
                let Ok(namespace) = namespace.parse() else {
                    return refused(format!("invalid namespace name {namespace}"));
                };
                match crate::listing::open(&self.core, &namespace).await {
                    Ok(topics) => PeerAnswer { status: 200, body: serde_json::to_vec(&topics).unwrap_or_default() },
                    Err(failure) => refused(failure.to_string()),
                }
            }
        }
    }

    /// Has this broker answer as one of several, once it is.
    async fn by_cluster(&self, answer: impl AsyncFnOnce(&Cluster) -> PeerAnswer) -> PeerAnswer {
        match self.core.cluster.get() {
            Some(cluster) => answer(cluster).await,
            None => PeerAnswer { status: 503, body: b"the broker is starting".to_vec() },
        }
    }

    /// Sends requests to other brokers. One that cannot be sent is dropped, which its asker notices.
    pub(super) async fn ask_all(self: Rc<Self>, mut asks: mpsc::UnboundedReceiver<Ask>) {
        while let Some((broker, question, answer)) = asks.recv().await {
            let id = self.asked.next.replace(self.asked.next.get() + 1);
            self.asked.waiting.borrow_mut().insert(id, (broker.clone(), answer));
            if !self.queues.send(&broker, &Envelope::Ask(id, question)) {
                self.asked.waiting.borrow_mut().remove(&id);
            }
        }
    }
}
