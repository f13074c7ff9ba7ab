//! Which path leads where.

use std::convert::Infallible;
use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::Response;
use axum::routing::any;
use plerion_broker::Handle;
use plerion_resources::names::Domain;
use tower::{Service, ServiceExt};

use crate::extensions::{self, Extensions};
use crate::redirect;
use crate::refusal::Refusal;
use crate::server::Options;
use crate::{
    address, authentication, broker_stats, brokers, clusters, console, forward, load_balancer, lookup, metrics,
    namespaces, patience, resource_quotas, schemas, status, tenants, topics,
};

/// What requests are served from.
pub(crate) struct App {
    pub(crate) broker: Handle,
    pub(crate) options: Options,
    pub(crate) extensions: Extensions,
}

impl App {
    /// Checks whether the broker should receive new clients; the error says why not.
    pub(crate) fn readiness(&self) -> Result<(), String> {
        if !self.options.ready.get() {
            return Err("The broker is stopping".to_owned());
        }
        self.extensions.check_readiness()
    }
}

/// Everything that is served.
pub(crate) fn service(
    app: Arc<App>,
) -> impl Service<Request, Response = Response, Error = Infallible, Future: Send> + Clone + Send + Sync + 'static {
    // Outside the router, because routes are found by the path as it comes.
    router(app).map_request(|mut request: Request| {
        if let Some(uri) = address::plain(request.uri()) {
            *request.uri_mut() = uri;
        }
        request
    })
}

fn router(app: Arc<App>) -> Router {
    let admin = Router::new()
        .nest("/clusters", clusters::routes())
        .nest("/tenants", tenants::routes())
        .nest("/namespaces", namespaces::routes())
        .nest("/brokers", brokers::routes())
        .nest("/load-balancer", load_balancer::routes())
        .nest("/broker-stats", broker_stats::routes())
        .nest("/resource-quotas", resource_quotas::routes())
        .nest("/schemas", schemas::routes());
    let topics = [Domain::Persistent, Domain::NonPersistent].into_iter().fold(Router::new(), |router, domain| {
        router.nest(&format!("/{domain}"), topics::routes().layer(axum::Extension(domain)))
    });
    let mut router = Router::new().nest("/admin/v2", admin.merge(topics));
    for (path, what) in [
        ("/admin/v2/bookies", "Bookie administration"),
        ("/admin/v2/functions", "Pulsar Functions"),
        ("/admin/v2/worker", "Pulsar Functions"),
        ("/admin/v2/worker-stats", "Pulsar Functions"),
        ("/admin/v3/functions", "Pulsar Functions"),
        ("/admin/v3/sources", "Pulsar IO"),
        ("/admin/v3/sinks", "Pulsar IO"),
        ("/admin/v3/source", "Pulsar IO"),
        ("/admin/v3/sink", "Pulsar IO"),
        ("/admin/v3/packages", "Package management"),
        ("/admin/v3/transactions", "Transaction administration"),
    ] {
        let absent = any(move || async move { Refusal::unsupported(what) });
        router = router.route(path, absent.clone()).route(&format!("{path}/{{*rest}}"), absent);
    }
    router
        .nest("/lookup/v2", lookup::routes())
        .merge(metrics::routes())
        .merge(extensions::routes(&app))
        .merge(status::routes())
        .fallback(|| async { Refusal::not_found("Resource not found") })
        .method_not_allowed_fallback(|| async { Refusal::not_allowed("Method not allowed") })
        .layer(middleware::from_fn_with_state(app.clone(), topics::scatter::to_partitions))
        .layer(middleware::from_fn_with_state(app.clone(), forward::to_owner))
        .layer(middleware::from_fn_with_state(app.clone(), redirect::to_owner))
        .layer(middleware::from_fn(console::reject_cross_site))
        .layer(middleware::from_fn(patience::answer_whole))
        .layer(middleware::from_fn_with_state(app.clone(), authentication::identify))
        .merge(console::routes().layer(middleware::from_fn(patience::answer_whole)))
        .layer(middleware::from_fn(close_after_unframed_body))
        .with_state(app)
}

/// Some clients send a body after a DELETE without saying so. It must not be taken for the beginning of their next
/// request, so the connection ends with the answer.
async fn close_after_unframed_body(request: Request, next: Next) -> Response {
    let framed = [header::CONTENT_LENGTH, header::TRANSFER_ENCODING];
    let is_suspect = request.method() == Method::DELETE && !framed.iter().any(|it| request.headers().contains_key(it));
    let mut response = next.run(request).await;
    if is_suspect {
        response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    }
    response
}

/// What a write that succeeded answers.
pub(crate) type Done = Result<StatusCode, Refusal>;

/// 204: it was done.
pub(crate) const DONE: Done = Ok(StatusCode::NO_CONTENT);
