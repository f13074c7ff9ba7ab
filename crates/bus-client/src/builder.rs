//! Configuring and starting a client.

use std::sync::Arc;

use plerion_clock::SystemClock;
use plerion_evento_wire::names::capability;
use plerion_evento_wire::{HandlerKind, Hello, PROTOCOL_VERSION, Request, Text};
use tokio::sync::{mpsc, oneshot, watch};
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::pki_types::ServerName;

use crate::config::Config;
use crate::driver::{Command, Driver};
use crate::handlers::Handlers;
use crate::{Client, Error, HandlerResult, Options, State, random};

/// Collects the identity, options and handlers of a [`Client`].
#[must_use]
pub struct Builder {
    config: Config,
    handlers: Handlers,
    /// The first registration error, reported on start.
    registered: Result<(), Error>,
    client: Client,
    commands: mpsc::UnboundedReceiver<Command>,
    state: watch::Sender<State>,
}

impl Client {
    /// Configures an instance of the service `bundle_id` for the server at `address` (`host:port`).
    pub fn builder(address: impl ToString, bundle_id: &str) -> Builder {
        let hello = Hello {
            protocol_version: PROTOCOL_VERSION,
            bundle_id: bundle_id.into(),
            instance_id: format!("{bundle_id}-{}", random::id()).into(),
            bundle_version: "1".into(),
            capabilities: vec![capability::PING_PONG.into(), capability::OUTCOME.into()],
            boot_id: Some(random::id()),
            ..Hello::default()
        };
        let (options, clock) = (Options::default(), SystemClock::shared());
        let config = Config { address: address.to_string(), tls: None, hello, options, clock };
        let (sender, commands) = mpsc::unbounded_channel();
        let state = watch::Sender::new(State::Initial);
        let client = Self { commands: sender, state: state.subscribe() };
        Builder { config, handlers: Handlers::default(), registered: Ok(()), client, commands, state }
    }
}

impl Builder {
    /// Sets the instance ID, random by default. A new connection with the same ID replaces the old one.
    pub fn instance_id(mut self, instance_id: impl Into<Text>) -> Self {
        self.config.hello.instance_id = instance_id.into();
        self
    }

    /// Sets the version of the service, 1 by default.
    pub fn version(mut self, version: i64) -> Self {
        self.config.hello.bundle_version = version.to_string().into();
        self
    }

    /// Authenticates with the shared secret or this service's token.
    pub fn token(mut self, token: impl Into<Text>) -> Self {
        self.config.hello.auth_token = Some(token.into());
        self
    }

    /// Connects with TLS and verifies the server's certificate against `server_name`.
    pub fn tls(mut self, config: Arc<ClientConfig>, server_name: ServerName<'static>) -> Self {
        self.config.tls = Some((config, server_name));
        self
    }

    /// Changes timeouts and limits.
    pub fn options(mut self, change: impl FnOnce(&mut Options)) -> Self {
        change(&mut self.config.options);
        self
    }

    /// Registers a handler with side effects. It runs at most once per request ID.
    pub fn handler<F>(self, payload_type: &str, handler: impl Fn(Request) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = HandlerResult> + Send + 'static,
    {
        self.register(HandlerKind::Other, payload_type, handler)
    }

    /// Registers a handler without side effects. A retry may run it again, and the server need not write to disk.
    pub fn query<F>(self, payload_type: &str, handler: impl Fn(Request) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = HandlerResult> + Send + 'static,
    {
        self.register(HandlerKind::Query, payload_type, handler)
    }

    /// Registers a handler from `DecoratedDomainCommandMessage` to `DomainCommandResponseMessage` envelopes.
    pub fn aggregate_command<F>(
        self,
        payload_type: &str,
        handler: impl Fn(Request) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = HandlerResult> + Send + 'static,
    {
        self.register(HandlerKind::AggregateCommand, payload_type, handler)
    }

    /// Registers a handler from `ServiceCommandMessage` to `ServiceEventMessage` envelopes.
    pub fn service_command<F>(self, payload_type: &str, handler: impl Fn(Request) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = HandlerResult> + Send + 'static,
    {
        self.register(HandlerKind::ServiceCommand, payload_type, handler)
    }

    /// Returns the client before it starts, for handlers that call other services.
    ///
    /// A handler that holds the client keeps it running until [`Client::close`].
    pub fn client(&self) -> Client {
        self.client.clone()
    }

    /// Connects and registers the handlers. Fails if the first attempt fails; later disconnects are retried.
    pub async fn connect(self) -> Result<Client, Error> {
        let (first_attempt, connected) = oneshot::channel();
        let client = self.spawn(Some(first_attempt))?;
        connected.await.unwrap_or(Err(Error::Disconnected)).map(|()| client)
    }

    /// Connects in the background on the current Tokio runtime, for a service that may start before the server.
    pub fn start(self) -> Result<Client, Error> {
        self.spawn(None)
    }

    fn spawn(self, first_attempt: Option<oneshot::Sender<Result<(), Error>>>) -> Result<Client, Error> {
        self.registered?;
        self.config.options.validate()?;
        tokio::spawn(Driver::new(self.config, self.handlers, self.state, first_attempt).run(self.commands));
        Ok(self.client)
    }

    fn register<F>(
        mut self,
        kind: HandlerKind,
        payload_type: &str,
        handler: impl Fn(Request) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = HandlerResult> + Send + 'static,
    {
        let added = self.handlers.add(kind, payload_type, Arc::new(move |request| Box::pin(handler(request))));
        self.registered = self.registered.and(added);
        self
    }
}
