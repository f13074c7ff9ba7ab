//! Why the process ends without success, and with which exit code.

use std::path::PathBuf;
use std::process::ExitCode;

use plerion_config::{Problem, Problems};
use plerion_metadata::StoreUrl;

use crate::data_directory;

/// The exit codes, as `--help` explains them.
pub(crate) const EXIT_CODES: &str = "\
Exit codes:
  0  success
  1  runtime failure
  2  invalid arguments or configuration
  3  unusable storage: locked, written by a newer version, not Plerion's, or metadata and ledgers do not match
  4  corrupt entries in the data directory";

/// Why the process ends without success.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    /// The configuration file cannot be read.
    #[error("failed to read the configuration file {}: {cause}", path.display())]
    ConfigurationFile { path: PathBuf, cause: std::io::Error },
    /// The configuration is not valid.
    #[error("the configuration is not valid\n{0}")]
    Configuration(#[from] Problems),
    /// `plerion config` was asked for a key that is not there.
    #[error("{0}")]
    NoSuchKey(Problem),
    /// The filter of log messages is not valid.
    #[error("PLERION_LOG = `{filter}` is not valid: {cause}")]
    LogFilter { filter: String, cause: String },
    /// The data directory cannot be used.
    #[error(transparent)]
    DataDirectory(#[from] data_directory::Error),
    /// The metadata and the ledger store do not belong together, or could not be checked.
    #[error(transparent)]
    Binding(#[from] plerion_binding::Error),
    /// The etcd client configuration is invalid.
    #[error("metadataStoreConfigPath: {0}")]
    EtcdConfig(#[from] plerion_metadata::EtcdConfigError),
    /// The ledgers cannot be opened.
    #[error("failed to open the ledger store: {0}")]
    Ledgers(#[from] plerion_ledger::embedded::OpenError),
    /// The metadata cannot be opened.
    #[error("failed to open the metadata store: {0}")]
    Metadata(#[from] plerion_metadata::OpenError),
    /// A metadata store's URL is none.
    #[error("metadataStoreUrl: {0}")]
    StoreUrl(#[from] plerion_metadata::UrlError),
    /// The metadata store cannot be reached.
    #[error(transparent)]
    MetadataStore(#[from] plerion_metadata::OpenStoreError),
    /// The metadata store does not do what it was asked.
    #[error("metadata request failed: {0}")]
    MetadataAnswer(#[from] plerion_metadata::Error),
    /// A cluster's broker does not know where metadata is.
    #[error("metadataStoreUrl is not set: use zk:HOST:PORT or etcd:http://HOST:PORT, or run `plerion standalone`")]
    NoMetadataStore,
    /// The metadata store serves one process only.
    #[error("{0} serves one process only: use zk:HOST:PORT or etcd:http://HOST:PORT, or run `plerion standalone`")]
    MetadataNotShared(StoreUrl),
    /// A standalone broker is to have its metadata elsewhere.
    #[error(
        "metadataStoreUrl = `{0}`: `plerion standalone` keeps metadata in its data directory; use `plerion broker` \
         for a shared metadata store"
    )]
    MetadataNotOwn(String),
    /// Configuration is to be kept apart from the metadata.
    #[error("a separate configuration metadata store ({0}) is not supported: it must equal the metadata store")]
    ConfigurationStore(StoreUrl),
    /// A cluster's broker is to keep ledgers for itself.
    #[error("ledgerStore=embedded cannot be shared between brokers: use bookkeeper, or run `plerion standalone`")]
    LedgersNotShared,
    /// It is not said where bookies keep their metadata.
    #[error("bookkeeperMetadataServiceUri is not set: use zk+hierarchical://HOST:PORT/ledgers or metadata-store:URL")]
    NoServiceUri,
    /// The URI of the bookies' metadata is none.
    #[error(
        "invalid bookkeeperMetadataServiceUri `{0}`: expected zk+hierarchical://HOST:PORT;HOST:PORT/ledgers or \
         metadata-store:URL"
    )]
    ServiceUri(String),
    /// No bookie ever joined the cluster.
    #[error("no bookie has registered at {root}: start the bookies, or correct bookkeeperMetadataServiceUri")]
    NoBookies { root: String },
    /// The bookies' metadata cannot be used.
    #[error("failed to read BookKeeper's metadata: {0}")]
    BookKeeper(#[from] plerion_bookkeeper::directory::DirectoryError),
    /// Entries on bookies cannot be read.
    #[error(transparent)]
    Entries(#[from] plerion_ledger::ReadError),
    /// A certificate or key for bookies cannot be read.
    #[error("failed to read {}: {cause}", file.display())]
    Certificate { file: PathBuf, cause: std::io::Error },
    /// The certificates for bookies cannot be used.
    #[error("invalid bookkeeperTLS certificate or key: {0}")]
    BookieTls(#[from] plerion_bookkeeper::net::TlsError),
    /// What is set for ZooKeeper cannot be followed.
    #[error("metadataStoreConfigPath: {0}")]
    ZookeeperSecurity(#[from] plerion_metadata::SecurityError),
    /// What a cluster needs cannot be made.
    #[error(transparent)]
    Resources(#[from] plerion_resources::Error),
    /// There is no such row.
    #[error("no metadata record at {0}")]
    NoRow(String),
    /// A name is no topic's.
    #[error("invalid topic name `{topic}`: {why}")]
    Topic { topic: String, why: plerion_resources::names::InvalidName },
    /// A broker's REST interface does not answer.
    #[error("{url}: {why}")]
    Rest { url: String, why: String },
    /// The broker does not start.
    #[error(transparent)]
    Broker(#[from] plerion_broker::StartError),
    /// The REST interface cannot be served.
    #[error("failed to serve HTTP on {address}: {cause}")]
    Http { address: String, cause: std::io::Error },
    /// Settings that were changed while the broker ran cannot be restored.
    #[error(transparent)]
    Restore(#[from] plerion_admin::RestoreError),
    /// `plerion bench` has failed.
    #[error(transparent)]
    Bench(#[from] plerion_bench::Error),
    /// The bus benchmark failed.
    #[error(transparent)]
    BusBench(#[from] plerion_bench::bus::BusError),
    /// `plerion simulate` cannot be run like this.
    #[error(transparent)]
    Simulate(#[from] plerion_sim::SimulateError),
    /// `plerion client` failed.
    #[error(transparent)]
    Client(#[from] crate::client::Error),
    /// `plerion tokens` was given an unusable key.
    #[error(transparent)]
    Token(plerion_auth::SetupError),
    /// A demonstration failed.
    #[error("demo failed: {0}")]
    Demo(#[from] Box<dyn std::error::Error + Send + Sync>),
    /// A range of entries is none.
    #[error("invalid entry range `{0}`: expected N, N-, -M or N-M")]
    EntryRange(String),
    /// Entries do not match their checksums.
    #[error("found {0} corrupt ranges")]
    Damaged(usize),
    /// The standard output cannot be written to.
    #[error("failed to write to standard output: {0}")]
    Output(std::io::Error),
    /// The operating system refused something the process needs.
    #[error("failed to {what}: {cause}")]
    System { what: &'static str, cause: std::io::Error },
}

impl Failure {
    /// The code the process ends with.
    pub(crate) fn exit_code(&self) -> ExitCode {
        match self {
            Self::Binding(
                plerion_binding::Error::Mismatch(_)
                | plerion_binding::Error::Corrupt { .. }
                | plerion_binding::Error::Embedded(_),
            ) => 3,
            Self::Output(_)
            | Self::Binding(_)
            | Self::System { .. }
            | Self::Broker(_)
            | Self::Http { .. }
            | Self::Restore(_)
            | Self::Bench(_)
            | Self::BusBench(_)
            | Self::Demo(_)
            | Self::Client(_)
            | Self::MetadataStore(_)
            | Self::MetadataAnswer(_)
            | Self::NoBookies { .. }
            | Self::BookKeeper(_)
            | Self::Entries(_)
            | Self::Resources(_)
            | Self::NoRow(_)
            | Self::Rest { .. }
            | Self::DataDirectory(data_directory::Error::Io { .. }) => 1,
            Self::ConfigurationFile { .. }
            | Self::Configuration(_)
            | Self::NoSuchKey(_)
            | Self::Simulate(_)
            | Self::Token(_)
            | Self::LogFilter { .. }
            | Self::StoreUrl(_)
            | Self::NoMetadataStore
            | Self::MetadataNotShared(_)
            | Self::MetadataNotOwn(_)
            | Self::ConfigurationStore(_)
            | Self::LedgersNotShared
            | Self::NoServiceUri
            | Self::ServiceUri(_)
            | Self::Certificate { .. }
            | Self::BookieTls(_)
            | Self::ZookeeperSecurity(_)
            | Self::EtcdConfig(_)
            | Self::Topic { .. }
            | Self::EntryRange(_) => 2,
            Self::DataDirectory(_) | Self::Ledgers(_) | Self::Metadata(_) => 3,
            Self::Damaged(_) => 4,
        }
        .into()
    }
}
