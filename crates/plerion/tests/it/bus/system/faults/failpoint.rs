//! Holds a request at one step of its life while a fault is injected.
//!
//! A request whose ID starts with `fa 11 ed <step>` is marked. Whichever process performs that step writes the ID to a
//! Unix socket and waits until the test closes the connection.

use std::collections::HashSet;
use std::path::Path;

use plerion_bus_client::Uuid;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::mpsc;

use crate::bus::system::support::within;

pub(super) const SOCKET: &str = "failpoints";

#[derive(Debug, Clone, Copy, PartialEq, PartialOrd)]
pub(super) enum Step {
    Read = 1,
    ClaimQueued,
    ClaimDurable,
    HandedOver,
    Effect,
    ResponseRead,
    ResponseDurable,
    Written,
    Buffered,
    Confirmed,
}

impl Step {
    pub(super) const ALL: [Self; 10] = [
        Self::Read,
        Self::ClaimQueued,
        Self::ClaimDurable,
        Self::HandedOver,
        Self::Effect,
        Self::ResponseRead,
        Self::ResponseDurable,
        Self::Written,
        Self::Buffered,
        Self::Confirmed,
    ];

    pub(super) fn mark(self, id: Uuid) -> Uuid {
        let mut bytes = id.into_bytes();
        bytes[..4].copy_from_slice(&[0xfa, 0x11, 0xed, self as u8]);
        Uuid::from_bytes(bytes)
    }

    pub(super) fn marks(self, id: Uuid) -> bool {
        self.mark(id) == id
    }

    /// Reports that the request is at this step and waits for its release.
    pub(super) async fn hold(self, id: Uuid, directory: &Path) {
        let mut socket = UnixStream::connect(directory.join(SOCKET)).await.unwrap();
        socket.write_u128(self.mark(id).as_u128()).await.unwrap();
        let _ = socket.read_u8().await;
    }
}

/// The test's end of the socket. Retries pass a failpoint without stopping.
pub(super) struct Failpoints(mpsc::UnboundedReceiver<(Uuid, UnixStream)>);

impl Failpoints {
    pub(super) fn listen(directory: &Path) -> Self {
        let listener = UnixListener::bind(directory.join(SOCKET)).unwrap();
        let (sender, hits) = mpsc::unbounded_channel();
        tokio::spawn(async move {
            let mut seen = HashSet::new();
            while let Ok((mut socket, _)) = listener.accept().await {
                if let Some(id) = socket.read_u128().await.ok().filter(|id| seen.insert(*id)) {
                    let _ = sender.send((Uuid::from_u128(id), socket));
                }
            }
        });
        Self(hits)
    }

    /// Waits until the request is at `step`. Dropping the result releases it.
    pub(super) async fn reached(&mut self, step: Step, id: Uuid) -> UnixStream {
        let (held, socket) = within(&format!("failpoint {step:?}"), self.0.recv()).await.unwrap();
        assert_eq!(held, step.mark(id));
        socket
    }
}
