//! The result of checking a configuration: what each assignment does.

use std::fmt;

use crate::error::did_you_mean;
use crate::source::Assignment;
use crate::{Origin, Problems, Settings, redact};

/// The outcome of [`Sources::check`](crate::Sources::check).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Report {
    /// One finding for each key that is set and does not stop startup.
    pub findings: Vec<Finding>,
    /// The resulting settings, or every problem that stops startup.
    pub settings: Result<Settings, Problems>,
}

/// The effect of one assignment.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Finding {
    /// The key.
    pub key: String,
    /// The value, with secrets masked.
    pub value: String,
    /// Where the key was set.
    pub origin: Origin,
    /// What the broker does with it.
    pub effect: Effect,
}

/// What the broker does with an assignment.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Effect {
    /// The value is applied.
    Applied,
    /// The key has no effect, and is empty or at Pulsar's default.
    PulsarDefault,
    /// The key has no effect, although it differs from Pulsar's default.
    Ignored,
    /// The key is not known. Holds the known keys with similar names.
    Unknown(Vec<&'static str>),
    /// An environment variable names the key in a spelling that is not read.
    UnreadVariable,
    /// Pulsar's default bind address was narrowed to loopback, because clients are not authenticated.
    LoopbackOnly,
}

impl Finding {
    pub(crate) fn new(assignment: &Assignment, effect: Effect) -> Self {
        let Assignment { key, value, origin } = assignment;
        // Nothing tells whether the value of an unknown key is a secret.
        let value =
            if matches!(effect, Effect::Unknown(_)) { crate::REDACTED.into() } else { redact(key, value.trim()) };
        Self { key: key.clone(), value: value.into_owned(), origin: origin.clone(), effect }
    }

    /// Returns whether the broker behaves differently from what the assignment asks for.
    pub fn is_warning(&self) -> bool {
        !matches!(self.effect, Effect::Applied | Effect::PulsarDefault)
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { key, value, origin, effect } = self;
        write!(f, "{origin}: ")?;
        match effect {
            Effect::Applied | Effect::PulsarDefault => write!(f, "{key}={value}"),
            Effect::Ignored => write!(f, "{key} is accepted, but has no effect"),
            Effect::Unknown(nearest) => write!(f, "ignoring unknown key {key}{}", did_you_mean(nearest)),
            Effect::UnreadVariable => write!(f, "this variable is not read; to set {key}, name it PLERION_{key}"),
            Effect::LoopbackOnly => write!(
                f,
                "{key}={value} would expose the broker without authentication; listening on loopback only until \
                 authenticationEnabled=true or listenOffLoopback=true is set"
            ),
        }
    }
}
