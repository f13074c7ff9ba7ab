//! The way to the leader for whoever uses the table of service units.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use plerion_ownership::table::topic::{Leader, Request, Response};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use super::leadership::Leadership;
use super::relay::{Ask, PeerAnswer, Question};

/// How long the leader may take to answer.
const PATIENCE: Duration = Duration::from_secs(5);
/// The same for changes, which it waits for.
const FOLLOWING: Duration = Duration::from_secs(15);

/// A request that was made here or came here, and who waits for the answer.
pub(super) type Asked = (Request, oneshot::Sender<Response>);

/// Where the requests to this broker go in case it leads.
#[derive(Clone)]
pub(super) struct Desk(mpsc::UnboundedSender<Asked>);

impl Desk {
    pub(super) fn new() -> (Self, mpsc::UnboundedReceiver<Asked>) {
        let (requests, received) = mpsc::unbounded_channel();
        (Self(requests), received)
    }

    async fn ask(&self, request: Request) -> Option<Response> {
        let (answer, answered) = oneshot::channel();
        self.0.send((request, answer)).ok()?;
        answered.await.ok()
    }

    /// Answers another broker.
    pub(super) async fn answer(&self, request: &[u8]) -> PeerAnswer {
        let refused = |why: &str| PeerAnswer { status: 503, body: why.into() };
        let Ok(request) = postcard::from_bytes(request) else { return refused("malformed request") };
        match self.ask(request).await.as_ref().map(postcard::to_stdvec) {
            Some(Ok(body)) => PeerAnswer { status: 200, body },
            _ => refused("this broker is not the leader"),
        }
    }
}

/// The way to whoever leads.
pub(super) struct Line {
    pub(super) leadership: Arc<Leadership>,
    pub(super) desk: Desk,
    pub(super) ask: mpsc::UnboundedSender<Ask>,
}

impl Line {
    async fn request(&self, request: Request) -> Option<Response> {
        let mut leadership = self.leadership.subscribe();
        let leading = leadership.wait_for(Option::is_some).await.ok()?.clone()?;
        let answer = async {
            if leading.is_self {
                return self.desk.ask(request).await;
            }
            let (answer, answered) = oneshot::channel();
            let question = Question::Table(postcard::to_stdvec(&request).ok()?);
            self.ask.send((leading.broker, question, answer)).ok()?;
            let answer = answered.await.ok().filter(|answer| answer.status == 200)?;
            postcard::from_bytes(&answer.body).ok()
        };
        tokio::select! {
            answer = answer => answer,
            // Who led may never answer.
            _ = leadership.changed() => None,
        }
    }
}

impl Leader for Line {
    fn ask(&self, request: Request) -> BoxFuture<'_, Option<Response>> {
        let patience = if matches!(request, Request::Follow(_)) { FOLLOWING } else { PATIENCE };
        timeout(patience, self.request(request)).map(|answer| answer.ok().flatten()).boxed()
    }
}
