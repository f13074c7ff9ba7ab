//! The REST API below `/admin/v2/bus`.

use std::sync::Arc;

use axum::Router;
use axum::routing::{get, post, put};

mod api;
mod catalogue;
mod cluster;
mod consumers;
mod events;

pub(crate) use api::Api;

pub(crate) fn router(api: Arc<Api>) -> Router {
    Router::new()
        .route("/status", get(cluster::status))
        .route("/nodes", get(cluster::nodes))
        .route("/nodes/stream", get(cluster::stream_nodes))
        .route("/requests", get(cluster::requests))
        .route("/services", get(catalogue::services))
        .route("/services/{id}", get(catalogue::service).put(catalogue::pin).delete(catalogue::unpin))
        .route("/performance", get(catalogue::performance))
        .route("/consumers", get(consumers::list))
        .route("/consumers/{id}", get(consumers::status))
        .route("/consumers/{id}/dead-events/process", post(consumers::process_dead_queue))
        .route("/consumers/{id}/dead-events/{sequence}", put(consumers::set_retry).delete(consumers::delete_dead_event))
        .route("/events", get(events::list))
        .with_state(api)
}
