//! `/admin/v2/brokers/configuration`: reads settings and overrides the dynamic ones.

use std::collections::BTreeMap;

use axum::Json;
use axum::http::StatusCode;
use plerion_broker::{DynamicConfig, DynamicConfigError, Handle};

use crate::permitted::{Cluster, Permitted};
use crate::refusal::Refusal;

type Values = Json<BTreeMap<&'static str, String>>;

/// Why the stored overrides were not applied.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("failed to load the dynamic settings: {0}")]
pub struct RestoreError(Refusal);

impl RestoreError {
    /// Whether the same call may succeed later, because the metadata store was unavailable.
    pub fn is_retryable(&self) -> bool {
        self.0.status == StatusCode::SERVICE_UNAVAILABLE
    }
}

/// Applies the stored overrides, as [`DynamicConfig::reload`] does. Call it once the broker has started.
///
/// # Errors
/// When they cannot be read.
pub async fn restore(broker: &Handle) -> Result<(), RestoreError> {
    DynamicConfig::of(broker).reload().await.map_err(|error| RestoreError(error.into()))
}

/// Applies changes made through other brokers, as [`DynamicConfig::watch`] does.
pub async fn follow(broker: Handle) {
    DynamicConfig::of(&broker).watch().await;
}

pub(super) async fn dynamic_names(_at: Permitted<Cluster>) -> Json<Vec<&'static str>> {
    Json(plerion_config::keys().filter(|key| key.dynamic).map(|key| key.name).collect())
}

pub(super) async fn dynamic_values(at: Permitted<Cluster>) -> Values {
    redacted(at.broker.settings().overrides())
}

pub(super) async fn runtime(at: Permitted<Cluster>) -> Values {
    redacted(at.broker.settings().current().values())
}

pub(super) async fn set(at: Permitted<Cluster>) -> Result<StatusCode, Refusal> {
    DynamicConfig::of(&at.broker).update(at.params.get("name"), Some(at.params.get("value"))).await?;
    Ok(StatusCode::OK)
}

pub(super) async fn reset(at: Permitted<Cluster>) -> Result<StatusCode, Refusal> {
    DynamicConfig::of(&at.broker).update(at.params.get("name"), None).await?;
    Ok(StatusCode::OK)
}

fn redacted(values: impl IntoIterator<Item = (&'static str, impl AsRef<str>)>) -> Values {
    Json(values.into_iter().map(|(name, value)| (name, plerion_config::redact(name, value.as_ref()).into())).collect())
}

impl From<DynamicConfigError> for Refusal {
    fn from(error: DynamicConfigError) -> Self {
        match error {
            DynamicConfigError::Store(error) => error.into(),
            DynamicConfigError::Invalid(_) | DynamicConfigError::Policy(_) => Self::invalid(error.to_string()),
            _ => Self::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()),
        }
    }
}
