//! A broker: connections, lookups, and the registry of topics, spread over shards.
//!
//! A [`Broker`] serves the binary protocol; a [`Handle`] is how administrators reach its topics. Each shard is one
//! thread that owns some of the connections and some of the bundles with their topics; what crosses shards does so as
//! messages in batches.

mod addresses;
mod authorizer;
mod bootstrap;
mod broker;
mod budget;
mod connection;
mod core;
mod dynamic_config;
mod failure;
mod handle;
mod identity;
mod listing;
mod load;
mod lookup;
mod mesh;
mod metrics;
mod namespaces;
mod ownership;
mod policies;
mod registry;
mod relays;
mod schemas;
mod security;
mod serving;
mod shard;
pub mod stats;
mod sweep;
mod switchboard;
mod unattended;
mod upkeep;
mod watchers;

/// For public functions. What an `async fn` does is compiled once more in every crate that calls it, with all that it waits for,
/// which here is most of the broker; what a boxed future does is compiled here.
use async_recursion::async_recursion as boxed;

pub use addresses::Advertised;
pub use authorizer::{AllowAll, Authorizer, ByGrants};
pub use broker::{Broker, Parts, Role, StartError, StoreFactory};
pub use dynamic_config::{DynamicConfig, DynamicConfigError};
pub use failure::{Conflict, Failure};
pub use handle::{BrokerTotals, CompactedLedgerStats, CursorStats, Handle, InternalStats, LedgerStats, Peeked};
pub use identity::identity;
pub use listing::Kind as TopicKind;
pub use metrics::ShardCounters;
pub use namespaces::BundleName;
pub use ownership::{Move, PeerAnswer, PeerRequest, Responder};
pub use plerion_balance::{flow_limits, validate as validate_policies};
pub use plerion_topic::AckSaves;
pub use security::{client_files, login};
