//! Bursty load: heavy-tailed bursts and on/off sources.

use serde::Deserialize;

use super::values::{Amount, Seconds, Share};

/// Which bundles change at the same time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Scope {
    /// Each bundle changes independently.
    #[default]
    Bundle,
    /// The bundles of a namespace change together.
    Namespace,
}

/// Bursts whose heights and lengths follow a Pareto distribution.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Bursts {
    /// Mean time from the end of a burst to the start of the next.
    pub every: Seconds,
    /// Length of the shortest burst.
    pub length: Seconds,
    /// Load factor of the smallest burst.
    pub factor: Amount,
    /// Pareto exponent; lower is heavier. Heights and lengths are capped at 20 times their minimum.
    #[serde(default = "default_tail")]
    pub tail: Amount,
    /// Which bundles burst together.
    #[serde(default)]
    pub per: Scope,
}

fn default_tail() -> Amount {
    Amount(1.5)
}

/// Load that alternates between two levels for exponentially distributed times. Its mean stays the same.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct OnOff {
    /// Mean length of an on period.
    pub on: Seconds,
    /// Mean length of an off period.
    pub off: Seconds,
    /// Load while off, as a share of the load while on; zero by default.
    pub idle: Option<Share>,
    /// Which bundles switch together.
    #[serde(default)]
    pub per: Scope,
}
