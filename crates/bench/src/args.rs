//! What can be asked for on a command line.

use std::num::{NonZeroU32, NonZeroU64};
use std::path::PathBuf;

/// A scenario and its settings.
#[derive(Clone, Debug, clap::Subcommand)]
pub enum Args {
    /// Measure publish throughput and latency.
    Publish(PublishArgs),
    /// Measure how fast a subscription's backlog drains.
    Consume(ConsumeArgs),
    /// Measure publish and end-to-end latency at a fixed rate.
    E2e(E2eArgs),
    /// Measure topic creation: open and close a producer on many topics.
    Topics(TopicsArgs),
    /// Measure a Key_Shared subscription with several consumers.
    Keyshared(KeysharedArgs),
    /// Measure delivery of one topic to many subscriptions.
    Fanout(FanoutArgs),
    /// Measure how fast a reader catches up with a live producer.
    Catchup(CatchupArgs),
    /// Measure the disk: write and read the journal directly, without a broker.
    Journal(JournalArgs),
}

impl Args {
    /// Whether the figures are wanted as JSON.
    pub(crate) fn json(&self) -> bool {
        match self {
            Self::Publish(args) => args.target.json,
            Self::Consume(args) => args.target.json,
            Self::E2e(args) => args.target.json,
            Self::Topics(args) => args.target.json,
            Self::Keyshared(args) => args.target.json,
            Self::Fanout(args) => args.target.json,
            Self::Catchup(args) => args.target.json,
            Self::Journal(args) => args.json,
        }
    }
}

/// Whom to load, and how to tell of it.
#[derive(Clone, Debug, clap::Args)]
pub struct Target {
    /// A broker, as HOST:PORT or pulsar://HOST:PORT.
    #[arg(default_value = "127.0.0.1:6650", value_parser = host_and_port)]
    pub address: String,

    /// Topic name; with several topics, the prefix of their numbered names.
    #[arg(long, default_value = "persistent://public/default/bench")]
    pub topic: String,

    /// Print the results as one JSON object.
    #[arg(long)]
    pub json: bool,
}

fn host_and_port(address: &str) -> Result<String, &'static str> {
    let address = address.strip_prefix("pulsar://").unwrap_or(address).trim_end_matches('/');
    if address.contains("://") { Err("only the pulsar:// scheme is supported") } else { Ok(address.to_owned()) }
}

/// What is published.
#[derive(Clone, Debug, clap::Args)]
pub struct Load {
    /// Message size in bytes.
    #[arg(long, default_value_t = 1024)]
    pub size: usize,

    /// Messages per batch; 1 disables batching.
    #[arg(long, default_value = "1")]
    pub batch: NonZeroU32,

    /// Maximum sends in flight, over all connections.
    #[arg(long, default_value = "1024")]
    pub outstanding: NonZeroU32,
}

/// For how long, and how fast.
#[derive(Clone, Debug, clap::Args)]
pub struct Schedule {
    /// Duration of the measurement in seconds.
    #[arg(long, default_value = "10")]
    pub seconds: NonZeroU64,

    /// Duration of the unmeasured warm-up in seconds.
    #[arg(long, default_value_t = 2)]
    pub warmup: u64,
}

/// Settings of `publish`.
#[derive(Clone, Debug, clap::Args)]
pub struct PublishArgs {
    #[command(flatten)]
    #[allow(missing_docs)]
    pub target: Target,
    #[command(flatten)]
    #[allow(missing_docs)]
    pub load: Load,
    #[command(flatten)]
    #[allow(missing_docs)]
    pub schedule: Schedule,

    /// Number of topics, published to round-robin.
    #[arg(long, default_value = "1")]
    pub topics: NonZeroU32,

    /// Number of connections; with fewer topics than connections, topics get several producers.
    #[arg(long, default_value = "1")]
    pub connections: NonZeroU32,

    /// Messages per second over all connections; unlimited by default.
    #[arg(long)]
    pub rate: Option<NonZeroU64>,

    /// Create this subscription first, to retain the messages for `consume`.
    #[arg(long, value_name = "SUBSCRIPTION")]
    pub keep: Option<String>,
}

/// Settings of `consume`.
#[derive(Clone, Debug, clap::Args)]
pub struct ConsumeArgs {
    #[command(flatten)]
    #[allow(missing_docs)]
    pub target: Target,

    /// Number of topics.
    #[arg(long, default_value = "1")]
    pub topics: NonZeroU32,

    /// Number of connections to spread the topics over.
    #[arg(long, default_value = "1")]
    pub connections: NonZeroU32,

    /// Subscription name; a new subscription starts at the earliest message.
    #[arg(long, default_value = "bench")]
    pub subscription: String,

    /// Receiver queue size of each consumer, in messages.
    #[arg(long, default_value = "2000")]
    pub queue: NonZeroU32,

    /// Stop after this many messages; by default, after one second without any.
    #[arg(long)]
    pub messages: Option<NonZeroU64>,
}

/// Settings of `e2e`.
#[derive(Clone, Debug, clap::Args)]
pub struct E2eArgs {
    #[command(flatten)]
    #[allow(missing_docs)]
    pub target: Target,
    #[command(flatten)]
    #[allow(missing_docs)]
    pub load: Load,
    #[command(flatten)]
    #[allow(missing_docs)]
    pub schedule: Schedule,

    /// Number of topics, published to round-robin.
    #[arg(long, default_value = "1")]
    pub topics: NonZeroU32,

    /// Messages per second.
    #[arg(long, default_value = "2000")]
    pub rate: NonZeroU64,
}

/// Settings of `topics`.
#[derive(Clone, Debug, clap::Args)]
pub struct TopicsArgs {
    #[command(flatten)]
    #[allow(missing_docs)]
    pub target: Target,

    /// Number of topics.
    #[arg(long, default_value = "10000")]
    pub topics: NonZeroU32,

    /// Number of connections; each opens one topic at a time.
    #[arg(long, default_value = "1")]
    pub connections: NonZeroU32,

    /// Keep all producers open until the end.
    #[arg(long)]
    pub hold: bool,
}

/// Settings of `keyshared`.
#[derive(Clone, Debug, clap::Args)]
pub struct KeysharedArgs {
    #[command(flatten)]
    #[allow(missing_docs)]
    pub target: Target,
    #[command(flatten)]
    #[allow(missing_docs)]
    pub load: Load,
    #[command(flatten)]
    #[allow(missing_docs)]
    pub schedule: Schedule,

    /// Number of consumers, each on its own connection.
    #[arg(long, default_value = "4")]
    pub consumers: NonZeroU32,

    /// Number of keys, used round-robin.
    #[arg(long, default_value = "1000")]
    pub keys: NonZeroU32,

    /// Messages per second; unlimited by default.
    #[arg(long)]
    pub rate: Option<NonZeroU64>,
}

/// Settings of `fanout`.
#[derive(Clone, Debug, clap::Args)]
pub struct FanoutArgs {
    #[command(flatten)]
    #[allow(missing_docs)]
    pub target: Target,
    #[command(flatten)]
    #[allow(missing_docs)]
    pub load: Load,
    #[command(flatten)]
    #[allow(missing_docs)]
    pub schedule: Schedule,

    /// Number of subscriptions, each with one consumer.
    #[arg(long, default_value = "10")]
    pub subscriptions: NonZeroU32,

    /// Number of connections to spread the consumers over.
    #[arg(long, default_value = "1")]
    pub connections: NonZeroU32,

    /// Messages per second; unlimited by default.
    #[arg(long)]
    pub rate: Option<NonZeroU64>,
}

/// Settings of `catchup`.
#[derive(Clone, Debug, clap::Args)]
pub struct CatchupArgs {
    #[command(flatten)]
    #[allow(missing_docs)]
    pub target: Target,
    #[command(flatten)]
    #[allow(missing_docs)]
    pub load: Load,

    /// Messages per second.
    #[arg(long, default_value = "20000")]
    pub rate: NonZeroU64,

    /// Seconds of backlog to publish before the reader starts.
    #[arg(long, default_value = "10")]
    pub lead: NonZeroU64,

    /// Timeout for the reader to catch up, in seconds.
    #[arg(long, default_value = "30")]
    pub limit: NonZeroU64,
}

/// Settings of `journal`.
#[derive(Clone, Debug, clap::Args)]
pub struct JournalArgs {
    /// A directory on the disk to measure; a temporary subdirectory is created and removed.
    #[arg(default_value = ".")]
    pub directory: PathBuf,

    /// Entry size in bytes.
    #[arg(long, default_value = "1024")]
    pub size: NonZeroU32,

    /// Number of ledgers, appended to round-robin.
    #[arg(long, default_value = "1")]
    pub ledgers: NonZeroU32,

    /// Maximum appends in flight.
    #[arg(long, default_value = "1024")]
    pub outstanding: NonZeroU32,

    #[command(flatten)]
    #[allow(missing_docs)]
    pub schedule: Schedule,

    /// Print the results as one JSON object.
    #[arg(long)]
    pub json: bool,
}
