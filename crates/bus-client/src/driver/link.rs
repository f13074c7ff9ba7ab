//! The reconnecting link to the server.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;

use crate::Error;
use crate::config::Config;
use crate::session::Session;

pub(super) enum Link {
    Connecting(BoxFuture<'static, Result<Session, Error>>),
    Open(Box<Session>),
}

pub(super) enum LinkEvent {
    Opened,
    Received(Bytes),
}

impl Link {
    pub(super) fn connect(config: Arc<Config>, delay: std::time::Duration) -> Self {
        Self::Connecting(Box::pin(async move {
            if !delay.is_zero() {
                tokio::time::sleep(delay).await;
            }
            Session::open(config).await
        }))
    }

    /// Cancel safe. After an error the link must be replaced.
    pub(super) async fn next(&mut self) -> Result<LinkEvent, Error> {
        match self {
            Self::Open(session) => session.connection.receive().await.map(LinkEvent::Received),
            Self::Connecting(opening) => {
                *self = Self::Open(Box::new(opening.await?));
                Ok(LinkEvent::Opened)
            }
        }
    }

    pub(super) fn session(&mut self) -> Option<&mut Session> {
        match self {
            Self::Open(session) => Some(session),
            Self::Connecting(_) => None,
        }
    }

    /// Queues a message if the link is open.
    pub(super) fn send(&mut self, body: &Bytes) {
        if let Some(session) = self.session() {
            session.connection.send(body);
        }
    }

    pub(super) fn receive_buffered(&mut self) -> Result<Option<Bytes>, Error> {
        self.session().map_or(Ok(None), |session| session.connection.receive_buffered())
    }
}
