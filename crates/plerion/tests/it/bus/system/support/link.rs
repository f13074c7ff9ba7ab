//! A faulty network link to the server, at an address that survives server restarts.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use plerion_bus_client::wire::Limits;
use plerion_bus_client::{Connection, Error};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::Server;

/// Sees each message from the server and delays it until the future completes.
type Tap = Box<dyn Fn(Bytes) -> BoxFuture<'static, ()> + Send + Sync>;

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum LinkState {
    Up,
    /// Connections stay open but carry nothing.
    Stalled,
}

pub(crate) struct Link {
    pub(crate) address: SocketAddr,
    state: watch::Sender<LinkState>,
    server: watch::Receiver<Option<SocketAddr>>,
    tap: Tap,
    relays: Mutex<JoinSet<Result<(), Error>>>,
    /// Duplicate handles of the sockets to the server, which keep them open when a relay is aborted.
    upstream: Mutex<Vec<std::net::TcpStream>>,
}

impl Link {
    pub(crate) async fn to(server: &Server) -> Arc<Self> {
        Self::tapped(server, Box::new(|_| async {}.boxed())).await
    }

    pub(crate) async fn tapped(server: &Server, tap: Tap) -> Arc<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let link = Arc::new(Self {
            address: listener.local_addr().unwrap(),
            state: watch::Sender::new(LinkState::Up),
            server: server.bus.subscribe(),
            tap,
            relays: Mutex::default(),
            upstream: Mutex::default(),
        });
        let shared = Arc::clone(&link);
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                shared.relays.lock().spawn(Arc::clone(&shared).serve(client));
            }
        });
        link
    }

    pub(crate) fn set(&self, state: LinkState) {
        self.state.send_replace(state);
    }

    /// Closes both ends of every connection; messages in transit are lost.
    pub(crate) fn cut(&self) {
        self.leave_half_open();
        self.upstream.lock().clear();
    }

    /// Closes only the clients' ends, so the server does not notice.
    pub(crate) fn leave_half_open(&self) {
        *self.relays.lock() = JoinSet::new();
    }

    async fn serve(self: Arc<Self>, client: TcpStream) -> Result<(), Error> {
        let mut address = self.server.clone();
        let address = address.wait_for(Option::is_some).await.map_err(|_| Error::Disconnected)?.unwrap();
        let server = TcpStream::connect(address).await?.into_std()?;
        self.upstream.lock().push(server.try_clone()?);
        let _ = self.relay(framed(client)?, framed(TcpStream::from_std(server.try_clone()?)?)?).await;
        Ok(server.shutdown(std::net::Shutdown::Both)?)
    }

    async fn relay(&self, mut client: Connection, mut server: Connection) -> Result<(), Error> {
        let mut state = self.state.subscribe();
        loop {
            let (body, from_server) = tokio::select! {
                biased;
                body = client.receive() => (body?, false),
                body = server.receive() => (body?, true),
            };
            if from_server {
                (self.tap)(body.clone()).await;
            }
            let _ = state.wait_for(|state| *state == LinkState::Up).await;
            if from_server { client.send(&body) } else { server.send(&body) }
        }
    }
}

fn framed(socket: TcpStream) -> Result<Connection, Error> {
    socket.set_nodelay(true)?;
    Ok(Connection::new(socket, Limits::default()))
}
