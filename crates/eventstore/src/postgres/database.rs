//! The connection pool, its timeouts, and the mapping of database errors.

use std::rc::Rc;
use std::time::Duration;

use deadpool_postgres::{Client, Manager, Pool, PoolError};
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tokio_postgres::NoTls;
use tokio_postgres::config::SslMode;

use super::PostgresConfig;
use super::tls::Tls;
use crate::Error;

const MAX_CONNECTIONS: usize = 8;
/// Leaves a connection each for the two loaders, the writer and lease renewal.
const MAX_QUERY_CONNECTIONS: usize = MAX_CONNECTIONS - 4;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Longer than the server's `statement_timeout`, so it fires only on a dead connection.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(35);
/// Version checks must see the commits before them, whatever the database's default isolation. Plans are cached, and
/// one made while a table was empty would otherwise keep scanning it.
const SESSION_OPTIONS: &str = concat!(
    r"-c default_transaction_isolation=read\ committed -c statement_timeout=30s ",
    "-c enable_seqscan=off -c enable_bitmapscan=off -c jit=off"
);

#[derive(Clone)]
pub(super) struct Database {
    pool: Pool,
    query_permits: Rc<Semaphore>,
}

impl Database {
    /// Connects and creates whatever the schema lacks.
    pub(super) async fn open(config: &PostgresConfig) -> Result<Self, Error> {
        let pool = Pool::builder(manager(config)?).max_size(MAX_CONNECTIONS).build();
        let pool = pool.map_err(|error| Error::Invalid(error.to_string()))?;
        let database = Self { pool, query_permits: Rc::new(Semaphore::new(MAX_QUERY_CONNECTIONS)) };
        // No timeout: indexing an existing table takes as long as it takes.
        database.connect().await?.batch_execute(include_str!("schema.sql")).await?;
        Ok(database)
    }

    /// Runs work that commands depend on.
    pub(super) async fn run<T>(&self, work: impl AsyncFnOnce(&Client) -> Result<T, Error>) -> Result<T, Error> {
        let client = self.connect().await?;
        let result = timeout(RESPONSE_TIMEOUT, work(&client)).await.unwrap_or_else(|_| Err(timed_out("waiting for")));
        if matches!(result, Err(Error::Unavailable(_))) {
            // The connection may be dead, or lead to a server that is no longer the primary.
            drop(Client::take(client));
        }
        result
    }

    /// Runs work that must not take connections away from commands.
    pub(super) async fn query<T>(&self, work: impl AsyncFnOnce(&Client) -> Result<T, Error>) -> Result<T, Error> {
        let _permit =
            timeout(RESPONSE_TIMEOUT, self.query_permits.acquire()).await.map_err(|_| timed_out("queuing for"))?;
        self.run(work).await
    }

    pub(super) fn close(&self) {
        self.pool.close();
    }

    async fn connect(&self) -> Result<Client, Error> {
        match timeout(CONNECT_TIMEOUT, self.pool.get()).await {
            Ok(Ok(client)) => Ok(client),
            Ok(Err(PoolError::Backend(error))) => Err(error.into()),
            Ok(Err(error)) => Err(Error::Unavailable(error.to_string())),
            Err(_) => Err(timed_out("connecting to")),
        }
    }
}

fn manager(config: &PostgresConfig) -> Result<Manager, Error> {
    let url = config.url.strip_prefix("jdbc:").unwrap_or(&config.url);
    if !["postgresql://", "postgres://"].iter().any(|scheme| url.starts_with(scheme)) {
        return Err(Error::Invalid("the event store URL must start with postgresql://".to_owned()));
    }
    let mut target: tokio_postgres::Config = url.parse().map_err(|error| Error::Invalid(describe(&error)))?;
    if let Some(user) = &config.user {
        target.user(user);
    }
    if let Some(password) = &config.password {
        target.password(password);
    }
    if target.get_application_name().is_none() {
        target.application_name("plerion");
    }
    let options = format!("{} {SESSION_OPTIONS}", target.get_options().unwrap_or_default());
    target.options(options);
    match &config.trusted_certificates {
        Some(path) => {
            target.ssl_mode(SslMode::Require);
            Ok(Manager::new(target, Tls::trusting(path)?))
        }
        None if target.get_ssl_mode() == SslMode::Require => {
            Err(Error::Invalid("sslmode=require needs a file of trusted certificates".to_owned()))
        }
        None => Ok(Manager::new(target, NoTls)),
    }
}

fn timed_out(action: &str) -> Error {
    Error::Unavailable(format!("timed out {action} PostgreSQL"))
}

/// Leaves out a server error's detail, which can quote the rows of other callers.
fn describe(error: &tokio_postgres::Error) -> String {
    match (error.as_db_error(), std::error::Error::source(error)) {
        (Some(server), _) => format!("PostgreSQL: {}", server.message()),
        (None, Some(cause)) => format!("PostgreSQL: {error}: {cause}"),
        (None, None) => format!("PostgreSQL: {error}"),
    }
}

impl From<tokio_postgres::Error> for Error {
    fn from(error: tokio_postgres::Error) -> Self {
        // SQLSTATE classes: data exception, constraint violation, limit exceeded, raised by a trigger.
        match error.code().and_then(|state| state.code().get(..2)) {
            Some("22" | "23" | "54" | "P0") => Self::Invalid(describe(&error)),
            _ => Self::Unavailable(describe(&error)),
        }
    }
}
