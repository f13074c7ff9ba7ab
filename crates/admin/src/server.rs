//! Serving HTTP.

use std::future::{Future, IntoFuture};
use std::io;
use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::ServiceExt;
use axum::extract::Request;
use futures::FutureExt;
use plerion_broker::Handle;
use tokio::sync::Notify;

use crate::app::{self, App};
use crate::authentication::Peer;
use crate::extensions::Extensions;
use crate::metrics::Source;
use crate::patience::Patient;
use crate::relay;
use crate::secured::Door;

/// Whether the broker takes new clients. Clones share the answer.
#[derive(Clone, Debug)]
pub struct Ready(Arc<AtomicBool>);

impl Default for Ready {
    fn default() -> Self {
        Self(Arc::new(AtomicBool::new(true)))
    }
}

impl Ready {
    /// Sets the answer: `false` from the moment the broker begins to stop.
    pub fn set(&self, ready: bool) {
        self.0.store(ready, Ordering::Release);
    }

    /// The answer.
    pub fn get(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }
}

/// What is served besides the broker itself.
#[derive(Clone)]
pub struct Options {
    /// What `/status.html` and `/admin/v2/brokers/ready` tell.
    pub ready: Ready,
    /// More figures for `/metrics`.
    pub sources: Vec<Arc<dyn Source>>,
    /// How many bookies store each entry; 1 without any.
    pub copies: u32,
    /// Woken when an administrator asks for the broker's orderly end.
    pub stop: Arc<Notify>,
    /// How long a client may take for a request, to read its answer, and until the next one; its connection is closed then. The
    /// time that the answer takes does not count.
    pub patience: Duration,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            ready: Ready::default(),
            sources: Vec::new(),
            copies: 1,
            stop: Arc::default(),
            patience: Duration::from_secs(60),
        }
    }
}

/// Where HTTP is served.
#[derive(Debug, Default)]
pub struct Listeners {
    /// As it is.
    pub http: Option<TcpListener>,
    /// Over TLS, for which the broker has a certificate.
    pub https: Option<TcpListener>,
}

/// Serves HTTP on `listeners` until `shutdown` resolves; then no more connections are taken, and it returns when the
/// requests under way are answered. Must be called within a tokio runtime.
///
/// # Errors
/// When a listener cannot be used.
pub async fn serve(
    broker: Handle,
    listeners: Listeners,
    options: Options,
    shutdown: impl Future<Output = ()> + Send + 'static,
) -> io::Result<()> {
    serve_with(broker, listeners, options, Extensions::default(), shutdown).await
}

/// Like [`serve`], with additional routes and readiness checks.
///
/// # Errors
/// When a listener cannot be used.
pub async fn serve_with(
    broker: Handle,
    listeners: Listeners,
    options: Options,
    extensions: Extensions,
    shutdown: impl Future<Output = ()> + Send + 'static,
) -> io::Result<()> {
    let adopt = |listener: TcpListener| {
        listener.set_nonblocking(true)?;
        tokio::net::TcpListener::from_std(listener)
    };
    let mut doors = Vec::new();
    if let Some(http) = listeners.http {
        doors.push(Door::Plain(adopt(http)?));
    }
    if let Some(https) = listeners.https {
        doors.push(Door::tls(adopt(https)?, broker.clone())?);
    }
    let patience = options.patience;
    let app = Arc::new(App { broker, options, extensions });
    relay::respond(&app);
    let shutdown = shutdown.shared();
    let serving = doors.into_iter().map(|listener| {
        let service = app::service(Arc::clone(&app));
        let service = ServiceExt::<Request>::into_make_service_with_connect_info::<Peer>(service);
        axum::serve(Patient { listener, patience }, service).with_graceful_shutdown(shutdown.clone()).into_future()
    });
    futures::future::try_join_all(serving).await.map(drop)
}
