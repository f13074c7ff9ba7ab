//! Opening a store by what its configuration says.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::{EmbeddedOptions, EmbeddedStore, Error, MemoryStore, OpenError, SharedMetadataStore, StoreUrl};

/// How a store is opened, whichever it is.
#[derive(Debug, Clone)]
pub struct StoreOptions {
    /// The file of an embedded store whose URL names none.
    pub file: Option<PathBuf>,
    /// How an embedded store uses its machine.
    pub embedded: EmbeddedOptions,
    /// How long servers wait for a silent process before its session is over.
    pub session_timeout: Duration,
    /// TLS and authentication to ZooKeeper.
    #[cfg(feature = "zookeeper")]
    pub zookeeper: crate::ZookeeperSecurity,
}

impl Default for StoreOptions {
    fn default() -> Self {
        Self {
            file: None,
            embedded: EmbeddedOptions::default(),
            session_timeout: Duration::from_secs(6),
            #[cfg(feature = "zookeeper")]
            zookeeper: crate::ZookeeperSecurity::default(),
        }
    }
}

/// Why a store could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenStoreError {
    /// The file of an embedded store cannot be used.
    #[error(transparent)]
    Embedded(#[from] OpenError),
    /// An embedded store has no file.
    #[error("`embedded:` has no default file here: use embedded:FILE")]
    NoFile,
    /// The servers cannot be reached, or refuse.
    #[error("failed to open the metadata store {url}: {source}")]
    Servers {
        /// Which store.
        url: StoreUrl,
        /// What happened.
        source: Error,
    },
    /// This program was built without the engine.
    #[error("this build has no support for {url}")]
    NotBuilt {
        /// Which store.
        url: StoreUrl,
    },
}

/// Opens the store that `url` names, with a session of its own.
///
/// An embedded one blocks for as long as [`EmbeddedStore::open`] does; one on servers needs a tokio runtime for as long as
/// it is used.
pub async fn open(url: &StoreUrl, options: &StoreOptions) -> Result<SharedMetadataStore, OpenStoreError> {
    Connector::new(options.clone()).open(url).await
}

/// Opens stores with the same options and credentials.
#[derive(Debug, Clone, Default)]
pub struct Connector {
    options: StoreOptions,
    #[cfg(feature = "etcd")]
    etcd: crate::EtcdConfig,
}

impl Connector {
    /// Creates a connector that reaches etcd without TLS or login.
    pub fn new(options: StoreOptions) -> Self {
        Self { options, ..Self::default() }
    }

    /// Sets TLS and login for etcd.
    #[cfg(feature = "etcd")]
    #[must_use]
    pub fn with_etcd(self, etcd: crate::EtcdConfig) -> Self {
        Self { etcd, ..self }
    }

    /// Opens the store that `url` names, as [`open()`] does.
    pub async fn open(&self, url: &StoreUrl) -> Result<SharedMetadataStore, OpenStoreError> {
        self.connect(url, None).await
    }

    /// Opens the store that `url` names for BookKeeper's tree at `root`, which bookies read and write too. On ZooKeeper
    /// new nodes get the tree's ACL; on etcd keys are plain paths, as in Pulsar's metadata driver.
    pub async fn open_ledger_tree(&self, url: &StoreUrl, root: &str) -> Result<SharedMetadataStore, OpenStoreError> {
        self.connect(url, Some(root)).await
    }

    async fn connect(&self, url: &StoreUrl, ledger_tree: Option<&str>) -> Result<SharedMetadataStore, OpenStoreError> {
        let options = &self.options;
        let session_timeout = options.session_timeout;
        let failed = |source| OpenStoreError::Servers { url: url.clone(), source };
        Ok(match url {
            StoreUrl::Memory => Arc::new(MemoryStore::new()),
            StoreUrl::Embedded(file) => {
                let file = file.as_ref().or(options.file.as_ref()).ok_or(OpenStoreError::NoFile)?;
                Arc::new(EmbeddedStore::open(file, &options.embedded)?)
            }
            #[cfg(feature = "zookeeper")]
            StoreUrl::Zookeeper(address) => {
                let options = crate::ZookeeperOptions { session_timeout, security: options.zookeeper.clone() };
                Arc::new(crate::ZookeeperStore::open(address, &options, ledger_tree).await.map_err(failed)?)
            }
            #[cfg(feature = "etcd")]
            StoreUrl::Etcd { addresses, root } => {
                use crate::etcd::Layout;
                let layout = if ledger_tree.is_some() { Layout::Plain } else { Layout::Tree };
                let options = crate::EtcdOptions { session_timeout };
                Arc::new(crate::EtcdStore::open(addresses, root, &options, &self.etcd, layout).await.map_err(failed)?)
            }
            #[cfg(not(all(feature = "etcd", feature = "zookeeper")))]
            _ => return Err(OpenStoreError::NotBuilt { url: url.clone() }),
        })
    }
}
