//! HTTP over TLS.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::serve::Listener;
use plerion_broker::Handle;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use crate::authentication::Peer;

/// How long a client may take to agree on how to encrypt.
const HANDSHAKE: Duration = Duration::from_secs(10);
/// How many connections may wait to be served.
const WAITING: usize = 64;

/// A connection of either kind.
pub(crate) enum Stream {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

/// A listener that gives connections once they can be used: a client that is slow to agree holds nobody up.
pub(crate) enum Door {
    Plain(TcpListener),
    Tls { address: SocketAddr, agreed: mpsc::Receiver<(Stream, Peer)> },
}

impl Door {
    /// Encrypts as `broker` is set up to. Must be called within a tokio runtime.
    pub(crate) fn tls(listener: TcpListener, broker: Handle) -> io::Result<Self> {
        let (address, (done, agreed)) = (listener.local_addr()?, mpsc::channel(WAITING));
        tokio::spawn(async move {
            let mut listener = listener;
            while !done.is_closed() {
                let (stream, address) = Listener::accept(&mut listener).await;
                let Some(config) = broker.web_tls() else { continue };
                let done = done.clone();
                tokio::spawn(async move {
                    match tokio::time::timeout(HANDSHAKE, TlsAcceptor::from(config).accept(stream)).await {
                        Ok(Ok(stream)) => {
                            let shown = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
                            let certificate = shown.and_then(|shown| plerion_auth::common_name(shown)).map(Into::into);
                            // Nobody takes it when the broker ends.
                            let _ = done
                                .send((
                                    Stream::Tls(Box::new(stream)),
                                    Peer { certificate, is_secure: true, ..Peer::at(address) },
                                ))
                                .await;
                        }
                        Ok(Err(error)) => tracing::debug!(client = %address, %error, "TLS handshake failed"),
                        Err(_) => tracing::debug!(client = %address, "TLS handshake timed out"),
                    }
                });
            }
        });
        Ok(Self::Tls { address, agreed })
    }

    pub(crate) async fn accept(&mut self) -> (Stream, Peer) {
        match self {
            Self::Plain(listener) => {
                let (stream, address) = Listener::accept(listener).await;
                (Stream::Plain(stream), Peer::at(address))
            }
            Self::Tls { agreed, .. } => match agreed.recv().await {
                Some(agreed) => agreed,
                None => std::future::pending().await,
            },
        }
    }

    pub(crate) fn local_addr(&self) -> io::Result<SocketAddr> {
        match self {
            Self::Plain(listener) => listener.local_addr(),
            Self::Tls { address, .. } => Ok(*address),
        }
    }
}

macro_rules! either {
    ($self:ident, $stream:ident => $call:expr) => {
        match $self.get_mut() {
            Stream::Plain($stream) => {
                let $stream = Pin::new($stream);
                $call
            }
            Stream::Tls($stream) => {
                let $stream = Pin::new(&mut **$stream);
                $call
            }
        }
    };
}

impl AsyncRead for Stream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        either!(self, stream => stream.poll_read(cx, buf))
    }
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        either!(self, stream => stream.poll_write(cx, bytes))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        either!(self, stream => stream.poll_write_vectored(cx, parts))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        either!(self, stream => stream.poll_flush(cx))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        either!(self, stream => stream.poll_shutdown(cx))
    }
}
