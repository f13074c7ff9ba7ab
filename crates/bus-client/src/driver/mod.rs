//! The background task that owns a client's connection and state.

mod inbound;
mod link;

use std::ops::ControlFlow;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use plerion_evento_wire::names::{exception, payload};
use plerion_evento_wire::{Message, Response, Text};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, Sleep, sleep};
use uuid::Uuid;

use self::inbound::Inbound;
use self::link::{Link, LinkEvent};
use crate::config::Config;
use crate::handlers::Handlers;
use crate::pending::{CallResult, PendingCalls, Waiter};
use crate::session::Barrier;
use crate::{Call, CallError, Error};

/// The resolution of timeouts, retries and confirmations. An idle client wakes only for heartbeats.
const TICK_INTERVAL: Duration = Duration::from_millis(20);
const MAX_COMMAND_BATCH: usize = 1024;

/// The connection state of a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum State {
    /// The builder has not started the client; calls are refused.
    Initial,
    /// Connecting or reconnecting; calls wait.
    Connecting,
    /// The server has confirmed the registration.
    Ready,
    /// Closed for good; calls are refused.
    Closed,
}

/// Completed when the server has confirmed a command; dropped if the connection is down or lost.
pub(crate) type Confirmation = oneshot::Sender<()>;

pub(crate) enum Command {
    Call(Call, oneshot::Sender<CallResult>),
    Notify(Text, Bytes, Confirmation),
    SetEnabled(bool, Confirmation),
    /// Confirms once no call or handler is in progress.
    Drain(Confirmation),
    Close,
}

pub(crate) struct Driver {
    config: Arc<Config>,
    state: watch::Sender<State>,
    link: Link,
    calls: PendingCalls,
    inbound: Inbound,
    enabled: bool,
    failed_attempts: u32,
    timer: Pin<Box<Sleep>>,
    draining: Vec<Confirmation>,
    /// Receives the result of the first connection attempt, whose failure is then final.
    first_attempt: Option<oneshot::Sender<Result<(), Error>>>,
}

impl Driver {
    pub(crate) fn new(
        config: Config,
        handlers: Handlers,
        state: watch::Sender<State>,
        first_attempt: Option<oneshot::Sender<Result<(), Error>>>,
    ) -> Self {
        let config = Arc::new(config);
        state.send_replace(State::Connecting);
        Self {
            state,
            link: Link::connect(Arc::clone(&config), Duration::ZERO),
            calls: PendingCalls::new(config.options.max_in_flight),
            inbound: Inbound::new(handlers, Arc::clone(&config)),
            enabled: config.options.auto_enable,
            failed_attempts: 0,
            timer: Box::pin(sleep(TICK_INTERVAL)),
            draining: Vec::new(),
            first_attempt,
            config,
        }
    }

    /// Handles each source in batches, so that the messages it produces share one write.
    pub(crate) async fn run(mut self, mut commands: mpsc::UnboundedReceiver<Command>) {
        let (mut batch, mut responses) = (Vec::new(), Vec::new());
        loop {
            let result = tokio::select! {
                count = commands.recv_many(&mut batch, MAX_COMMAND_BATCH) => {
                    if count == 0 || batch.drain(..).try_for_each(|command| self.on_command(command)).is_break() {
                        break;
                    }
                    self.tick_soon();
                    Ok(())
                }
                Some(()) = self.inbound.collect(&mut responses) => {
                    responses.drain(..).for_each(|(id, response)| self.respond(id, &response));
                    self.tick_soon();
                    Ok(())
                }
                event = self.link.next() => event.and_then(|event| self.on_link_event(event)),
                () = &mut self.timer => self.on_tick(),
            };
            if result.is_err_and(|error| self.reconnect(error).is_break()) {
                break;
            }
        }
        self.set_state(State::Closed);
        self.calls.fail_all();
    }

    fn on_command(&mut self, command: Command) -> ControlFlow<()> {
        match command {
            Command::Call(call, reply) => self.start_call(call, reply),
            Command::Notify(payload_type, payload, confirmation) => self.notify(payload_type, payload, confirmation),
            Command::SetEnabled(enabled, confirmation) => {
                self.enabled = enabled;
                let payload_type = if enabled { payload::ENABLE } else { payload::DISABLE };
                self.notify(payload_type.into(), Bytes::new(), confirmation);
            }
            Command::Drain(confirmation) => self.draining.push(confirmation),
            Command::Close => return ControlFlow::Break(()),
        }
        ControlFlow::Continue(())
    }

    fn start_call(&mut self, call: Call, reply: oneshot::Sender<CallResult>) {
        let timeout = call.timeout.unwrap_or(self.config.options.request_timeout);
        let waiter = Waiter { reply, deadline: self.config.clock.monotonic().saturating_add(timeout) };
        let body = call.encode(&self.config, timeout);
        if let Err(message) = self.config.check_size(&body) {
            waiter.refuse(call.id, exception::SEND_FAILED, message);
        } else if let Some(body) = self.calls.start(call, body, waiter, self.link.session().is_some()) {
            self.link.send(body);
        }
    }

    /// Without a connection the response follows the next handshake, unless it is that of a query.
    fn respond(&mut self, id: Uuid, response: &Bytes) {
        match self.link.session() {
            Some(session) => session.connection.send(response),
            None => tracing::warn!(event = %"reply_send_failed", correlationId = %id, cause = "disconnected"),
        }
    }

    fn notify(&mut self, payload_type: Text, payload: Bytes, confirmation: Confirmation) {
        if let Some(session) = self.link.session() {
            session.notify(payload_type, payload);
            session.ping(Barrier::Waiter(confirmation));
        }
    }

    fn on_link_event(&mut self, event: LinkEvent) -> Result<(), Error> {
        let LinkEvent::Received(body) = event else {
            self.register();
            return self.on_tick();
        };
        let now = self.config.clock.monotonic();
        self.on_message(Message::decode(&body)?, now);
        while let Some(body) = self.link.receive_buffered()? {
            self.on_message(Message::decode(&body)?, now);
        }
        Ok(())
    }

    fn register(&mut self) {
        let Some(session) = self.link.session() else { return };
        self.inbound.processed.unconfirmed().for_each(|response| session.connection.send(response));
        let (registration, discovery) = self.inbound.handlers.describe(&self.config.hello);
        session.notify(payload::REGISTRATION, registration.encode());
        session.notify(payload::DISCOVERY, discovery.encode());
        if self.enabled {
            session.notify(payload::ENABLE, Bytes::new());
        }
        session.ping(Barrier::Registration);
    }

    fn on_message(&mut self, message: Message, now: Duration) {
        match message {
            Message::Request(request) => {
                self.inbound.dispatch(request).iter().for_each(|replay| self.link.send(replay))
            }
            Message::Response(Response { correlation_id: id, failure: None, payload, .. }) => {
                self.calls.on_response(id, Ok(payload.unwrap_or_default()), now);
            }
            Message::Response(Response { correlation_id: id, failure: Some(failure), .. }) => {
                let reports_outcomes = self.link.session().is_some_and(|session| session.reports_outcomes);
                self.calls.on_response(id, Err(CallError::from_response(id, failure, reports_outcomes)), now);
            }
            Message::Ping(ping) => self.link.send(&ping.pong(self.config.timestamp_ms()).encode()),
            Message::Pong(pong) => {
                while let Some(barrier) = self.link.session().and_then(|session| session.pop_barrier(pong.sequence)) {
                    self.on_barrier(barrier, now);
                }
            }
            other => tracing::warn!(event = %"unrouted_message", r#type = other.tag()),
        }
    }

    fn on_barrier(&mut self, barrier: Barrier, now: Duration) {
        match barrier {
            Barrier::Heartbeat => {}
            Barrier::Responses(count) => self.inbound.processed.confirm(count),
            Barrier::Waiter(confirmation) => _ = confirmation.send(()),
            Barrier::Registration => {
                self.failed_attempts = 0;
                self.set_state(State::Ready);
                if let Some(first_attempt) = self.first_attempt.take() {
                    let _ = first_attempt.send(Ok(()));
                }
            }
        }
        self.inbound.processed.evict(&self.config.options, now);
    }

    fn on_tick(&mut self) -> Result<(), Error> {
        let now = self.config.clock.monotonic();
        self.calls.expire(now);
        self.inbound.processed.evict(&self.config.options, now);
        let is_idle = self.calls.is_empty() && self.inbound.is_idle();
        let drained = if is_idle { std::mem::take(&mut self.draining) } else { Vec::new() };
        let mut delay = if is_idle { self.config.options.write_idle } else { TICK_INTERVAL };
        if let Some(session) = self.link.session() {
            delay = delay.min(session.heartbeat()?);
            self.calls.send_due(now, |request| session.connection.send(request));
            session.confirm_responses(self.inbound.processed.completed_count());
            drained.into_iter().for_each(|confirmation| session.ping(Barrier::Waiter(confirmation)));
        }
        self.timer.set(sleep(delay));
        Ok(())
    }

    fn tick_soon(&mut self) {
        let soon = Instant::now() + TICK_INTERVAL;
        if soon < self.timer.deadline() {
            self.timer.as_mut().reset(soon);
        }
    }

    fn reconnect(&mut self, error: Error) -> ControlFlow<()> {
        if let Some(first_attempt) = self.first_attempt.take() {
            let _ = first_attempt.send(Err(error));
            return ControlFlow::Break(());
        }
        self.failed_attempts = self.failed_attempts.saturating_add(1);
        let Some(delay) = self.config.options.backoff.delay(self.failed_attempts) else {
            tracing::error!(event = %"supervisor_gave_up", attempt = self.failed_attempts, cause = %error);
            return ControlFlow::Break(());
        };
        tracing::warn!(event = %"supervisor_session_failed", attempt = self.failed_attempts, cause = %error);
        self.calls.on_disconnect();
        self.link = Link::connect(Arc::clone(&self.config), delay);
        self.set_state(State::Connecting);
        ControlFlow::Continue(())
    }

    fn set_state(&self, to: State) {
        let from = self.state.send_replace(to);
        if from != to {
            tracing::info!(event = %"bundle_state_transition", ?from, ?to);
        }
    }
}
