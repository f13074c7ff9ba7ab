//! The settings of a broker, under the names of Pulsar's `broker.conf`.
//!
//! Every key is declared once, in [`section`]: name, type, unit, range, default, documentation, and whether it can be
//! changed while the broker runs. From that table come the typed [`Settings`], their validation, the reference printed
//! by the command line, `conf/standalone.conf` and `conf/broker.conf`.
//!
//! [`Sources`] collects what was asked for and by whom, in rising order of precedence: defaults, file, environment,
//! command line. Nothing here reads a file or the environment: texts come in as arguments.
//!
//! Unknown keys and Pulsar keys without an effect are accepted and listed in a [`Report`]. A protection that cannot be
//! enforced is rejected, and so is a misspelling of an effective key.

mod error;
mod key;
mod kind;
mod live;
mod nearest;
pub mod properties;
mod protections;
mod pulsar;
pub mod reference;
mod report;
mod secrets;
pub mod section;
mod settings;
mod source;

pub use error::{Problem, Problems, Warning};
pub use key::{Key, find, keys};
pub use kind::address::{Endpoint, Scheme};
pub use kind::choice::{
    AuthenticationProvider, BacklogPolicy, BookieAuthentication, CertificateForm, ClientAuthentication, Digest,
    EntryNote, InactiveTopicMode, LedgerStore, SchemaStrategy, ServiceUnitTable, SubscriptionType, TableSyncer,
    TopicType,
};
pub use live::LiveSettings;
pub use report::{Effect, Finding, Report};
pub use secrets::{REDACTED, redact};
pub use settings::Settings;
pub use source::{Origin, Sources};
