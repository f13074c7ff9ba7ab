//! Whether the broker can do its work.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::StatusCode;

use crate::app::App;
use crate::query::Parameters;
use crate::refusal::Refusal;

/// How long a healthy broker may take.
const PATIENCE: Duration = Duration::from_secs(10);

/// Has the broker publish a message to itself and read it back. Nobody needs a permission to ask.
pub(super) async fn check(State(app): State<Arc<App>>, query: Parameters) -> Result<&'static str, Refusal> {
    if let Some(id) = query.get("brokerId").map(str::trim).filter(|id| !id.is_empty()) {
        super::require_broker(&app.broker, id.split_once("://").map_or(id, |(_, id)| id))?;
    }
    match tokio::time::timeout(PATIENCE, app.broker.check_health()).await {
        Ok(Ok(())) => Ok("ok"),
        Ok(Err(failure)) => Err(Refusal::new(StatusCode::SERVICE_UNAVAILABLE, failure.message)),
        Err(_) => Err(Refusal::new(
            StatusCode::SERVICE_UNAVAILABLE,
            format!("Health check timed out: failed to write and read a message within {} s", PATIENCE.as_secs()),
        )),
    }
}
