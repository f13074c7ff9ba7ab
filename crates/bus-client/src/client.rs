//! The handle to a running client.

use std::time::Duration;

use bytes::Bytes;
use plerion_evento_wire::names::exception;
use plerion_evento_wire::{Outcome, Text};
use tokio::sync::{mpsc, oneshot, watch};

use crate::driver::{Command, Confirmation};
use crate::{Call, CallError, Error, State};

/// One instance of a service on the bus.
///
/// Clones share the connection. Dropping the last clone disconnects at once and cancels running handlers; use
/// [`Self::close`] to let them finish.
#[derive(Debug, Clone)]
pub struct Client {
    pub(crate) commands: mpsc::UnboundedSender<Command>,
    pub(crate) state: watch::Receiver<State>,
}

impl Client {
    /// Calls a handler of `payload_type` with a fresh ID and the default timeout.
    pub async fn request(&self, payload_type: impl Into<Text>, payload: impl Into<Bytes>) -> Result<Bytes, CallError> {
        self.call(Call::new(payload_type, payload)).await
    }

    /// Sends a request and waits for its response. After a reconnect it is resent with the same ID and deadline.
    ///
    /// Dropping the future stops the retries, but the handler may still run.
    pub async fn call(&self, call: Call) -> Result<Bytes, CallError> {
        let (id, (reply, response)) = (call.id, oneshot::channel());
        if self.submit(Command::Call(call, reply)).is_err() {
            let message = format!("bundle not ready: state={:?}", self.state());
            return Err(CallError::new(id, Outcome::Refused, exception::SEND_FAILED, message));
        }
        let closed = |_| Err(CallError::new(id, Outcome::Indeterminate, exception::ILLEGAL_STATE, "client closed"));
        response.await.unwrap_or_else(closed)
    }

    /// Sends a notification and waits until the server has read it. It is not resent after a disconnect.
    pub async fn notify(&self, payload_type: impl Into<Text>, payload: impl Into<Bytes>) -> Result<(), Error> {
        self.confirmed(|confirmation| Command::Notify(payload_type.into(), payload.into(), confirmation)).await
    }

    /// Asks the server to route requests to this instance. If the link is down, this fails but applies on reconnect.
    pub async fn enable(&self) -> Result<(), Error> {
        self.confirmed(|confirmation| Command::SetEnabled(true, confirmation)).await
    }

    /// Asks the server to route no new requests to this instance, also after a reconnect. Calls still work.
    pub async fn disable(&self) -> Result<(), Error> {
        self.confirmed(|confirmation| Command::SetEnabled(false, confirmation)).await
    }

    /// Returns the current connection state.
    pub fn state(&self) -> State {
        *self.state.borrow()
    }

    /// Waits until the client is in `state`; fails if it closes first.
    pub async fn wait_for(&self, state: State) -> Result<(), Error> {
        self.state.clone().wait_for(|current| *current == state).await.map(drop).map_err(|_| Error::Disconnected)
    }

    /// Stops accepting requests, gives handlers and calls up to `grace` to finish, and disconnects.
    pub async fn close(&self, grace: Duration) {
        // Errors mean that the link is down, which is no obstacle to closing.
        let drain = async {
            let _ = self.disable().await;
            let _ = self.confirmed(Command::Drain).await;
        };
        if tokio::time::timeout(grace, drain).await.is_err() {
            tracing::warn!(event = %"shutdown_force_cancel", ?grace);
        }
        if self.submit(Command::Close).is_ok() {
            self.commands.closed().await;
        }
    }

    async fn confirmed(&self, command: impl FnOnce(Confirmation) -> Command) -> Result<(), Error> {
        let (confirmation, confirmed) = oneshot::channel();
        self.submit(command(confirmation))?;
        confirmed.await.map_err(|_| Error::Disconnected)
    }

    fn submit(&self, command: Command) -> Result<(), Error> {
        match self.state() {
            State::Initial | State::Closed => Err(Error::Disconnected),
            State::Connecting | State::Ready => self.commands.send(command).map_err(|_| Error::Disconnected),
        }
    }
}
