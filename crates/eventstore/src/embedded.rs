//! The embedded backend: one record log that holds every commit, and a local index derived from it.
//!
//! The log is the only source of truth, and its order is the global sequence. The index lags by a bounded number of
//! records, which are replayed on opening, so restart time and memory do not grow with the number of events.

use std::cell::{Cell, RefCell};
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use plerion_managed_log::records::{RecordLog, Storage};
use tokio::sync::Mutex;

use crate::Error;

mod bloom;
mod engine;
mod index;
mod index_file;
mod memtable;
mod read;
mod record;

use engine::Engine;

const LOG_NAME: &str = "plerion/bus/events";
/// Ledgers are never trimmed and one metadata record lists them all, so they roll over rarely.
const LEDGER_BYTES: u64 = 2 << 30;

/// Settings of the embedded backend.
#[derive(Clone)]
#[non_exhaustive]
pub struct EmbeddedConfig {
    /// The stores that hold the log.
    pub storage: Storage,
    /// The index file. It is rebuilt from the log if it is missing.
    pub index_path: PathBuf,
    /// The number of events after which the index is written to its file.
    pub index_flush_events: usize,
}

impl EmbeddedConfig {
    /// Returns the default settings.
    pub fn new(storage: Storage, index_path: PathBuf) -> Self {
        Self { storage, index_path, index_flush_events: 32_768 }
    }
}

/// Opens the engine on first use, and again after its log or index has failed.
pub(crate) struct Embedded {
    config: EmbeddedConfig,
    response_ttl: Duration,
    engine: RefCell<Option<Rc<Engine>>>,
    /// Held while the engine is being opened or closed.
    transition: Mutex<()>,
    is_closed: Cell<bool>,
}

impl Embedded {
    pub(crate) async fn open(config: EmbeddedConfig, response_ttl: Duration) -> Result<Rc<Self>, Error> {
        let exists = RecordLog::exists(&*config.storage.metadata, LOG_NAME).await?;
        let embedded = Rc::new(Self {
            config,
            response_ttl,
            engine: RefCell::default(),
            transition: Mutex::default(),
            is_closed: Cell::default(),
        });
        if exists {
            match embedded.engine().await {
                // A broker must start on a full disk: its consumers are what frees space.
                Err(error) if error.is_retryable() => tracing::error!(%error, "failed to open event store; will retry"),
                opened => drop(opened?),
            }
        }
        Ok(embedded)
    }

    pub(crate) async fn engine(self: &Rc<Self>) -> Result<Rc<Engine>, Error> {
        if let Some(engine) = self.healthy_engine() {
            return Ok(engine);
        }
        // A task of its own, so that recovery finishes even if the caller times out.
        tokio::task::spawn_local(Rc::clone(self).reopen()).await.map_err(|_| Error::closed())?
    }

    pub(crate) async fn close(&self) {
        self.is_closed.set(true);
        let _transition = self.transition.lock().await;
        if let Some(engine) = self.engine.take() {
            engine.close().await;
        }
    }

    fn healthy_engine(&self) -> Option<Rc<Engine>> {
        self.engine.borrow().clone().filter(|engine| engine.is_healthy())
    }

    async fn reopen(self: Rc<Self>) -> Result<Rc<Engine>, Error> {
        let _transition = self.transition.lock().await;
        if self.is_closed.get() {
            return Err(Error::closed());
        }
        if let Some(engine) = self.healthy_engine() {
            return Ok(engine);
        }
        if let Some(failed) = self.engine.take() {
            failed.close().await;
        }
        let EmbeddedConfig { storage, index_path, index_flush_events } = &self.config;
        let mut context = storage.context();
        let rollover = Rc::make_mut(&mut context.config);
        (rollover.max_bytes_per_ledger, rollover.max_rollover) = (LEDGER_BYTES, Duration::MAX);
        let log = RecordLog::open(&context, LOG_NAME, storage.epoch).await?;
        let index = index::Index::open(index_path, *index_flush_events, self.response_ttl, context.clock.clone())?;
        let engine = Rc::new(Engine::recover(log, index, context.clock).await?);
        self.engine.replace(Some(Rc::clone(&engine)));
        Ok(engine)
    }
}

impl From<plerion_managed_log::Error> for Error {
    fn from(error: plerion_managed_log::Error) -> Self {
        use plerion_managed_log::Error::{Corrupt, Read};
        match error {
            Corrupt { .. } | Read(_) if !error.is_retryable() => Self::Corrupt(error.to_string()),
            _ => Self::Unavailable(error.to_string()),
        }
    }
}
