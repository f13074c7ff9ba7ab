//! `/console`: the web console's embedded assets, and protection against cross-site requests.
//!
//! The assets contain no data and need no authentication. The console reads everything through the REST API, with the
//! user's credentials.

use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::Next;
use axum::response::{Redirect, Response};
use axum::routing::get;

use crate::app::App;
use crate::refusal::Refusal;

const SCRIPT: &str = "text/javascript; charset=utf-8";
const CONTENT_SECURITY_POLICY: &str = "default-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
                                       require-trusted-types-for 'script'";

macro_rules! asset {
    ($file:literal, $content_type:expr) => {
        (concat!("/console/", $file), $content_type, include_str!(concat!("../console/", $file)))
    };
}

/// The path, content type and content of each asset.
const ASSETS: &[(&str, &str, &str)] = &[
    ("/console/", "text/html; charset=utf-8", include_str!("../console/index.html")),
    asset!("console.css", "text/css; charset=utf-8"),
    asset!("logo.svg", "image/svg+xml"),
    asset!("api.js", SCRIPT),
    asset!("chart.js", SCRIPT),
    asset!("dom.js", SCRIPT),
    asset!("format.js", SCRIPT),
    asset!("main.js", SCRIPT),
    asset!("widgets.js", SCRIPT),
    asset!("pages/balance.js", SCRIPT),
    asset!("pages/browse.js", SCRIPT),
    asset!("pages/bus.js", SCRIPT),
    asset!("pages/topic.js", SCRIPT),
];

pub(crate) fn routes() -> Router<Arc<App>> {
    // The redirect is relative, like every URL in the console, so that it works below a reverse proxy's prefix.
    let root = Router::new().route("/console", get(async || Redirect::temporary("console/")));
    ASSETS.iter().fold(root, |router, &(path, content_type, content)| {
        let headers = [
            (header::CONTENT_TYPE, content_type),
            (header::CACHE_CONTROL, "no-cache"),
            (header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY_POLICY),
            (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        ];
        router.route(path, get((headers, content)))
    })
}

/// Rejects changes that a browser sends on behalf of another origin.
///
/// Without this, any page could post to a broker on its visitor's loopback, or use the visitor's client certificate.
pub(crate) async fn reject_cross_site(request: Request, next: Next) -> Result<Response, Refusal> {
    if !request.method().is_safe() && is_cross_origin(request.headers()) {
        return Err(Refusal::new(StatusCode::FORBIDDEN, "Cross-origin browser requests may not change anything"));
    }
    Ok(next.run(request).await)
}

/// Browsers send `Sec-Fetch-Site` only over HTTPS and to loopback; elsewhere `Origin` decides. Other clients send neither.
fn is_cross_origin(headers: &HeaderMap) -> bool {
    let text = |name: &str| headers.get(name).map(|value| value.to_str().unwrap_or_default());
    match (text("sec-fetch-site"), text("origin")) {
        (Some(site), _) => !matches!(site, "same-origin" | "none"),
        (None, Some(origin)) => origin.split_once("://").is_none_or(|(_, host)| Some(host) != text("host")),
        (None, None) => false,
    }
}
