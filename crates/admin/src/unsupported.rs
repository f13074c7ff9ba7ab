//! Responses for the features of Pulsar that Plerion does not have.

use axum::http::{HeaderValue, Method, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};

use crate::api::{Route, route};
use crate::permitted::{Cluster, Permitted};
use crate::query::Parameters;
use crate::refusal::Refusal;

pub(crate) const GEO_REPLICATION: &str = "Geo-replication";
pub(crate) const MIGRATION: &str = "Cluster migration";
pub(crate) const RESOURCE_GROUPS: &str = "Rate limiting by resource group";
pub(crate) const TIERED_STORAGE: &str = "Offloading to tiered storage";

/// Declares a route that responds with 501 and the name of its feature.
pub(crate) fn unsupported(method: Method, path: &str, feature: &'static str) -> Route {
    let reject = move |_: Permitted<Cluster>| async move { Refusal::unsupported(feature) };
    route(method, path, &format!("{feature} is not supported"), reject).returns_unsupported()
}

/// Rejects a request that matches no route: with 501 if it belongs to a whole API that is missing, else with 404.
pub(crate) async fn fallback(uri: Uri) -> Refusal {
    let segments: Vec<&str> = uri.path().split('/').skip(1).take(3).collect();
    Refusal::unsupported(match segments[..] {
        ["admin", "v2", "resourcegroups"] => RESOURCE_GROUPS,
        ["admin", "v2" | "v3", "functions" | "worker" | "worker-stats"] => "Pulsar Functions",
        ["admin", "v3", "source" | "sources" | "sink" | "sinks"] => "Pulsar IO",
        ["admin", "v3", "packages"] => "Package management",
        ["admin", "v3", "transactions"] => "Transaction administration",
        ["admin", group, ..] if !matches!(group, "v2" | "v3" | "") => "The admin API without /v2",
        ["lookup", "v2", "destination"] => "Lookup of topic names that include a cluster",
        ["topics", ..] => "Publishing over REST",
        ["ws", ..] => "The WebSocket API",
        _ => return Refusal::not_found("Resource not found"),
    })
}

/// The response to a change: 204, with a `Warning` header for each setting that has no effect.
///
/// Provisioning tools write such settings and expect to read them back, so they are stored instead of rejected.
#[derive(Default)]
pub(crate) struct Accepted(Vec<String>);

impl Accepted {
    /// Logs and reports that a change of `resource` configures these unsupported `features`.
    pub(crate) fn without(resource: &str, features: impl IntoIterator<Item = &'static str>) -> Self {
        let warn = |feature| {
            tracing::warn!(resource, feature, "accepted a setting of an unsupported feature; it has no effect");
            format!(r#"299 plerion "{feature} is not supported; the setting has no effect""#)
        };
        Self(features.into_iter().map(warn).collect())
    }

    /// Reports that a request with `?isGlobal=true` has changed the local policy instead.
    pub(crate) fn warn_if_global(mut self, query: &Parameters) -> Self {
        if query.flag("isGlobal") {
            self.0.push(r#"299 plerion "isGlobal is not supported; the local policy was changed""#.to_owned());
        }
        self
    }
}

impl IntoResponse for Accepted {
    fn into_response(self) -> Response {
        let mut response = StatusCode::NO_CONTENT.into_response();
        for warning in self.0.into_iter().flat_map(HeaderValue::try_from) {
            response.headers_mut().append(header::WARNING, warning);
        }
        response
    }
}
