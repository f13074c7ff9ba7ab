//! The audit log of the admin API: one line for each denied request and each request that may change something.

use std::net::SocketAddr;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::extract::Request;
use axum::http::{Method, StatusCode, Uri};
use plerion_auth::Role;

/// The routes below this path end in `NAME/VALUE`, and the value may be a secret.
const CONFIGURATION: &str = "/admin/v2/brokers/configuration/";

/// One request. It is logged when dropped, so that a client cannot avoid the log by disconnecting early.
pub(crate) struct AuditRecord {
    role: Role,
    proxy: Option<Role>,
    client: Option<SocketAddr>,
    method: Method,
    uri: Uri,
    status: OnceLock<StatusCode>,
    is_denied: AtomicBool,
}

impl AuditRecord {
    pub(super) fn new(request: &Request, client: Option<SocketAddr>, role: Role, proxy: Option<Role>) -> Self {
        let (method, uri) = (request.method().clone(), request.uri().clone());
        Self { role, proxy, client, method, uri, status: OnceLock::new(), is_denied: AtomicBool::new(false) }
    }

    /// Records a denial. The status alone does not show it when the tenant does not exist.
    pub(crate) fn deny(&self) {
        self.is_denied.store(true, Ordering::Relaxed);
    }

    pub(super) fn finish(&self, status: StatusCode) {
        self.status.get_or_init(|| status);
    }
}

impl Drop for AuditRecord {
    fn drop(&mut self) {
        let status = self.status.get();
        let (event, message) = if *self.is_denied.get_mut() || status == Some(&StatusCode::UNAUTHORIZED) {
            ("access_denied", "access denied")
        } else if self.method.is_safe() || status.is_some_and(StatusCode::is_redirection) {
            return;
        } else {
            ("admin_request", "admin request")
        };
        tracing::info!(
            target: "plerion::audit",
            event,
            role = self.role.0.as_deref(),
            proxy = self.proxy.as_ref().and_then(|proxy| proxy.0.as_deref()),
            client = self.client.map(tracing::field::display),
            method = %self.method,
            path = redacted(&self.uri),
            status = status.map(StatusCode::as_u16),
            "{message}"
        );
    }
}

fn redacted(uri: &Uri) -> String {
    match uri.path().strip_prefix(CONFIGURATION).and_then(|rest| rest.split_once('/')) {
        Some((name, _)) => format!("{CONFIGURATION}{name}/{}", plerion_config::REDACTED),
        None => uri.path_and_query().map(ToString::to_string).unwrap_or_default(),
    }
}
