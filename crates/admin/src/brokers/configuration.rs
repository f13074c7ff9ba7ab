//! Settings: reading them, and changing the dynamic ones so that the change outlives the broker.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::Json;
use axum::http::StatusCode;
use futures::StreamExt;
use plerion_broker::Handle;
use plerion_config::redact;
use plerion_placement::ManagerKind;

use crate::document::Document;
use crate::permitted::{Cluster, Permitted};
use crate::refusal::Refusal;

/// Where changes are kept.
const PATH: &str = "/admin/configuration";

/// Before a metadata store that did not answer is asked again.
const RETRY: Duration = Duration::from_secs(1);

type Changes = BTreeMap<String, String>;

/// Why changed settings were not taken over.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("failed to read dynamic configuration: {0}")]
pub struct RestoreError(Refusal);

impl RestoreError {
    /// Whether the same call may succeed later: the metadata store did not answer.
    pub fn is_retryable(&self) -> bool {
        self.0.status == StatusCode::SERVICE_UNAVAILABLE
    }
}

/// Makes the broker follow the settings that were changed while it ran before. Those that it does not know, or no
/// longer takes, are logged and left out. To be called once the broker has started and before it is used.
///
/// # Errors
/// When they cannot be read.
pub async fn restore(broker: &Handle) -> Result<(), RestoreError> {
    let changes: Option<Changes> = Document::new(broker.metadata(), PATH).read().await.map_err(RestoreError)?;
    for (name, value) in changes.unwrap_or_default() {
        if let Err(problems) = broker.settings().set(&name, &value) {
            tracing::warn!(name, %problems, "setting changed at run time is not followed");
        }
    }
    broker.settings_changed();
    Ok(())
}

/// Follows settings that are changed through other brokers; ends with the metadata store.
pub async fn follow(broker: Handle) {
    loop {
        match broker.metadata().watch(PATH).await {
            Ok(mut changes) => {
                while changes.next().await.is_some() {
                    if let Err(error) = take_over(&broker).await {
                        tracing::warn!(%error, "changed settings are not followed");
                    }
                }
                return;
            }
            Err(error) => tracing::warn!(%error, "changed settings are not followed yet"),
        }
        tokio::time::sleep(RETRY).await;
    }
}

/// Makes the settings that hold what is stored.
async fn take_over(broker: &Handle) -> Result<(), Refusal> {
    let wanted: Changes = Document::new(broker.metadata(), PATH).read().await?.unwrap_or_default();
    let current = broker.settings().overrides();
    let invalid = |problems: plerion_config::Problems| Refusal::invalid(problems.to_string());
    let (mut gone, mut new) = (current.keys().filter(|name| !wanted.contains_key(**name)).peekable(), wanted.iter());
    let is_changed = gone.peek().is_some() || new.any(|(name, value)| current.get(&**name) != Some(value));
    for name in gone {
        broker.settings().reset(name).map_err(invalid)?;
    }
    for (name, value) in wanted.iter().filter(|(name, value)| current.get(&***name) != Some(*value)) {
        broker.settings().set(name, value).map_err(invalid)?;
    }
    if is_changed {
        broker.settings_changed();
    }
    Ok(())
}

/// The names of the settings that can be changed.
pub(super) async fn dynamic_names(_at: Permitted<Cluster>) -> Json<Vec<&'static str>> {
    Json(plerion_config::keys().filter(|key| key.dynamic).map(|key| key.name).collect())
}

/// The settings that were changed.
pub(super) async fn dynamic_values(at: Permitted<Cluster>) -> Json<BTreeMap<&'static str, String>> {
    let overrides = at.broker.settings().overrides();
    Json(overrides.into_iter().map(|(name, value)| (name, redact(name, &value).into_owned())).collect())
}

/// All settings, as they hold now.
pub(super) async fn runtime(at: Permitted<Cluster>) -> Json<BTreeMap<&'static str, String>> {
    let settings = at.broker.settings().current();
    Json(settings.values().map(|(name, value)| (name, redact(name, value).into_owned())).collect())
}

pub(super) async fn set(at: Permitted<Cluster>) -> Result<StatusCode, Refusal> {
    let (name, value) = (at.params.get("name"), at.params.get("value"));
    if name == "loadManagerClassName" {
        // At a start an unknown one means simple; nobody switches to that by a slip.
        ManagerKind::named_strictly(value).map_err(|unknown| Refusal::invalid(unknown.to_string()))?;
    }
    at.broker.settings().set(name, value).map_err(|problems| Refusal::invalid(problems.to_string()))?;
    // The value may be a secret.
    tracing::info!(name, "setting changed");
    at.broker.settings_changed();
    let keep = |changes: &mut Changes| drop(changes.insert(name.to_owned(), value.to_owned()));
    Document::new(at.broker.metadata(), PATH).update(keep).await?;
    Ok(StatusCode::OK)
}

pub(super) async fn reset(at: Permitted<Cluster>) -> Result<StatusCode, Refusal> {
    let name = at.params.get("name");
    at.broker.settings().reset(name).map_err(|problems| Refusal::invalid(problems.to_string()))?;
    at.broker.settings_changed();
    let forget = |changes: &mut Changes| drop(changes.remove(name));
    Document::new(at.broker.metadata(), PATH).update(forget).await?;
    Ok(StatusCode::OK)
}
