//! Execution of incoming requests.

use std::sync::Arc;

use bytes::Bytes;
use plerion_evento_wire::Request;
use tokio::task::JoinSet;
use uuid::Uuid;

use crate::config::Config;
use crate::handlers::Handlers;
use crate::processed::{ProcessedRequests, Resolution};

/// Runs each request as a task. Dropping this cancels the tasks.
pub(super) struct Inbound {
    pub(super) handlers: Handlers,
    pub(super) processed: ProcessedRequests,
    running: JoinSet<(Uuid, Bytes)>,
    config: Arc<Config>,
}

impl Inbound {
    pub(super) fn new(handlers: Handlers, config: Arc<Config>) -> Self {
        Self { handlers, processed: ProcessedRequests::default(), running: JoinSet::new(), config }
    }

    /// Starts the handler, or returns the response that it gave before. Queries run every time.
    pub(super) fn dispatch(&mut self, request: Request) -> Option<Bytes> {
        let id = request.correlation_id;
        let is_query = self.handlers.is_query(&request.payload_type);
        match if is_query { Resolution::Claimed } else { self.processed.resolve_or_claim(id) } {
            Resolution::Claimed => drop(self.running.spawn(self.handlers.run(request, Arc::clone(&self.config)))),
            Resolution::InFlight => tracing::info!(event = %"request_inflight_duplicate_dropped", correlationId = %id),
            Resolution::Replay(response) => {
                tracing::info!(event = %"request_replayed", correlationId = %id);
                return Some(response);
            }
        }
        None
    }

    /// Waits for a handler to finish and appends all finished responses; `None` if none is running. Cancel safe.
    pub(super) async fn collect(&mut self, responses: &mut Vec<(Uuid, Bytes)>) -> Option<()> {
        let first = self.running.join_next().await?;
        let now = self.config.clock.monotonic();
        // Tasks catch their panics, so one fails only when the runtime shuts down.
        for (id, response) in std::iter::successors(Some(first), |_| self.running.try_join_next()).flatten() {
            self.processed.complete(id, response.clone(), now);
            responses.push((id, response));
        }
        Some(())
    }

    pub(super) fn is_idle(&self) -> bool {
        self.running.is_empty() && !self.processed.has_unconfirmed()
    }
}
