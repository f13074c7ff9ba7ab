//! What is done to a partitioned topic, done to each partition where that is served.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Json;
use axum::extract::{FromRequestParts, Request, State};
use axum::http::{Method, StatusCode, Uri};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use plerion_resources::names::TopicName;

use super::{for_each, partition_count};
use crate::app::App;
use crate::authentication::Proxy;
use crate::permitted::{Permitted, Topic};
use crate::refusal::Refusal;
use crate::{body, relay};

/// Whether a request for a partitioned topic means each partition by itself. `rest` is the path behind the topic.
fn is_for_each(method: &Method, rest: &[&str]) -> bool {
    match rest {
        ["unload" | "compaction"] => method == Method::PUT,
        ["subscriptions"] => method == Method::GET,
        ["subscription", _] => method == Method::PUT || method == Method::DELETE,
        ["subscription", _, "skip_all"] | ["subscription" | "all_subscription", .., "expireMessages", _] => {
            method == Method::POST
        }
        _ => false,
    }
}

/// The topic that a path names, and what follows it, as it came.
fn read(uri: &Uri) -> Option<(TopicName, String)> {
    let path = uri.path().strip_prefix("/admin/v2/")?;
    let mut parts = path.splitn(5, '/');
    let (domain, tenant, namespace, topic) = (parts.next()?, parts.next()?, parts.next()?, parts.next()?);
    let name = TopicName::from_log_name(&format!("{tenant}/{namespace}/{domain}/{topic}")).ok()?;
    let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    Some((name, format!("/{}{query}", parts.next()?)))
}

/// Asks the brokers that serve the partitions, where one broker does not serve them all.
pub(crate) async fn to_partitions(State(app): State<Arc<App>>, request: Request, next: Next) -> Response {
    if !app.broker.is_member() {
        return next.run(request).await;
    }
    let Some((name, rest)) = read(request.uri()) else { return next.run(request).await };
    let segments: Vec<&str> = rest[1..].split('?').next().unwrap_or_default().split('/').collect();
    if !is_for_each(request.method(), &segments) {
        return next.run(request).await;
    }
    match partition_count(&app.broker, &name).await {
        Err(refusal) => refusal.into_response(),
        Ok(None) => next.run(request).await,
        Ok(Some(count)) => match each(&app, &name, count, &rest, request).await {
            Ok(response) => response,
            Err(refusal) => refusal.into_response(),
        },
    }
}

async fn each(app: &Arc<App>, name: &TopicName, count: u32, rest: &str, request: Request) -> Result<Response, Refusal> {
    let (mut head, body) = request.into_parts();
    // The owners authorize each partition again; this keeps an unauthorized request from fanning out.
    let role = Permitted::<Topic>::from_request_parts(&mut head, app).await?.role;
    let (method, proxy) = (head.method, head.extensions.get::<Proxy>().cloned());
    let body = body::whole(body).await?;
    let parts: Vec<_> = name.partitions(0..count).collect();
    let (by, proxy, method, body) = ((&app.broker, &role), proxy.as_ref(), &method, &body);
    let asked =
        for_each(
            &parts,
            |part| async move { relay::ask_through(proxy, by, &part, (method, rest), body.to_vec()).await },
        );
    let (mut names, mut done, mut absence) = (BTreeSet::new(), false, None);
    for answer in asked.await {
        match answer {
            Ok(answer) => {
                done = true;
                names.extend(serde_json::from_slice::<Vec<String>>(&answer).unwrap_or_default());
            }
            // One that was never used has nothing to be done to.
            Err(refusal) if refusal.status == StatusCode::NOT_FOUND => absence = Some(refusal),
            Err(refusal) => return Err(refusal),
        }
    }
    match absence {
        // No partition was used yet, so none is loaded.
        Some(refusal) if !done && rest != "/unload" => Err(refusal),
        _ if method == Method::GET => Ok(Json(names).into_response()),
        _ => Ok(StatusCode::NO_CONTENT.into_response()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_means_each_partition() {
        for (method, path, expected) in [
            (Method::PUT, "unload", true),
            (Method::GET, "unload", false),
            (Method::POST, "subscription/s/skip/3", false),
            (Method::POST, "subscription/s/skip_all", true),
            (Method::POST, "subscription/s/expireMessages/3", true),
            (Method::POST, "all_subscription/expireMessages/3", true),
            (Method::GET, "stats", false),
        ] {
            let rest: Vec<&str> = path.split('/').collect();
            assert_eq!(is_for_each(&method, &rest), expected, "{method} {path}");
        }
    }

    #[test]
    fn a_path_names_a_topic() {
        let (name, rest) = read(&"/admin/v2/persistent/a/b/c%2Fd/unload?x=1".parse().unwrap()).unwrap();
        assert_eq!((name.to_string().as_str(), rest.as_str()), ("persistent://a/b/c/d", "/unload?x=1"));
        assert!(read(&"/admin/v2/persistent/a/b/c".parse().unwrap()).is_none());
        assert!(read(&"/admin/v2/clusters/a/b/c/d".parse().unwrap()).is_none());
    }
}
