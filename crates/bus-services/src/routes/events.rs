//! The route that lists stored events.

use axum::Json;
use axum::extract::Query;
use axum::http::StatusCode;
use plerion_evento_wire::typed::Object;
use plerion_eventstore::{ContextFilter, Error, StoredEvent};
use serde::Deserialize;
use serde_json::{Value, json};

use super::api::{ApiError, ApiResult, ApiState, Checked, Limit};
use crate::envelope::to_plain_json;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct EventsQuery {
    after: i64,
    limit: Limit,
    context: Option<String>,
}

pub(super) async fn list(api: ApiState, Checked(Query(query)): Checked<Query<EventsQuery>>) -> ApiResult {
    let filter = ContextFilter::new(query.context.as_deref().unwrap_or("*"))?;
    let fetched = api.spawner.run(async move |context| {
        let _permit = context.fetch_permits.acquire().await;
        let events = context.store.fetch(&filter, query.after, query.limit.0).await?;
        context.store.last_sequence().await.map(|last| (events, last))
    });
    let (events, last) = fetched.await.map_err(|_| Error::Unavailable("the server is stopping".to_owned()))??;
    let events: Value = events.iter().map(event_json).collect::<Result<_, _>>()?;
    Ok(Json(Value::from_iter([("lastSequenceNumber", last.into()), ("events", events)])))
}

fn event_json(stored: &StoredEvent) -> Result<Value, Error> {
    let message = Object::decode(&stored.event.message).and_then(|message| to_plain_json(&message));
    let message = message.map_err(|error| Error::Corrupt(format!("event {}: {error}", stored.sequence)))?;
    Ok(json!({
        "sequenceNumber": stored.sequence,
        "aggregateId": stored.aggregate_id,
        "name": stored.event.name,
        "context": stored.event.context,
        "createdAtMs": stored.created_at_ms,
        "message": message,
    }))
}

impl From<Error> for ApiError {
    fn from(error: Error) -> Self {
        let status = match error {
            Error::Invalid(_) => StatusCode::BAD_REQUEST,
            Error::Corrupt(_) => StatusCode::INTERNAL_SERVER_ERROR,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        Self::new(status, error)
    }
}
