//! Doing what a request asks for at the brokers that can.
//!
//! The partitions of a topic are served by different brokers: what is done to all of them is asked of each one's owner.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::http::{Method, StatusCode};
use axum::response::Response;
use futures::FutureExt;
use plerion_auth::Role;
use plerion_broker::{Failure, Handle, PeerAnswer, PeerRequest};
use plerion_resources::names::TopicName;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tower::ServiceExt;

use crate::app::{self, App};
use crate::authentication::Proxy;
use crate::refusal::Refusal;

/// The longest answer that is relayed, in bytes.
const LONGEST: usize = 32 << 20;
/// How often a topic is followed that moves while it is asked for.
const ATTEMPTS: usize = 20;
/// Before a topic that moved is asked for again.
const PAUSE: Duration = Duration::from_millis(50);

/// Answers what other brokers are asked by their administrators. Must be called within a tokio runtime.
pub(crate) fn respond(app: &Arc<App>) {
    let (runtime, broker) = (tokio::runtime::Handle::current(), app.broker.clone());
    let app = Arc::clone(app);
    broker.respond(Arc::new(move |request| {
        let answering = runtime.spawn(answer(Arc::clone(&app), request));
        async move {
            answering.await.unwrap_or_else(|error| PeerAnswer { status: 500, body: error.to_string().into_bytes() })
        }
        .boxed()
    }));
}

async fn answer(app: Arc<App>, asked: PeerRequest) -> PeerAnswer {
    let malformed = |why: String| PeerAnswer { status: 400, body: why.into_bytes() };
    let request = Request::builder().method(asked.method.as_str()).uri(asked.uri).body(Body::from(asked.body));
    let mut request = match request {
        Ok(request) => request,
        Err(error) => return malformed(error.to_string()),
    };
    request.extensions_mut().insert(Role(asked.role.map(Arc::from)));
    if let Some(proxy) = asked.proxy {
        request.extensions_mut().insert(Proxy(Role(Some(proxy.into()))));
    }
    let response: Response = match app::service(app).oneshot(request).await {
        Ok(response) => response,
        Err(never) => match never {},
    };
    let status = response.status().as_u16();
    match to_bytes(response.into_body(), LONGEST).await {
        Ok(body) => PeerAnswer { status, body: body.to_vec() },
        Err(error) => malformed(error.to_string()),
    }
}

/// Asks for something of one topic, wherever it is served, for somebody who was found to have the permission: `rest` is what
/// follows the topic in the path. The body of the answer.
pub(crate) async fn ask(
    (broker, role): (&Handle, &Role),
    topic: &TopicName,
    what: (&Method, &str),
    body: Vec<u8>,
) -> Result<Vec<u8>, Refusal> {
    ask_through(None, (broker, role), topic, what, body).await
}

/// The same, for somebody whose permission the other broker has to look at, and that of the proxy it comes through.
pub(crate) async fn ask_through(
    proxy: Option<&Proxy>,
    (broker, role): (&Handle, &Role),
    topic: &TopicName,
    (method, rest): (&Method, &str),
    body: Vec<u8>,
) -> Result<Vec<u8>, Refusal> {
    let separator = if rest.contains('?') { '&' } else { '?' };
    let uri = format!("/admin/v2/{}{rest}{separator}authoritative=true", topic.lookup_name());
    let role = role.0.as_ref().map(ToString::to_string);
    let proxy = proxy.and_then(|Proxy(proxy)| proxy.0.as_ref()).map(ToString::to_string);
    let mut refusal = Refusal::new(StatusCode::SERVICE_UNAVAILABLE, format!("{topic} has no stable owner"));
    for _ in 0..ATTEMPTS {
        let owner = broker.owner(topic).await?;
        let request = PeerRequest {
            method: method.to_string(),
            uri: uri.clone(),
            role: role.clone(),
            proxy: proxy.clone(),
            body: body.clone(),
        };
        let answer = broker.ask(&owner, request).await?;
        let status = StatusCode::from_u16(answer.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        if status.is_success() {
            return Ok(answer.body);
        }
        if !status.is_redirection() {
            let reason = serde_json::from_slice::<serde_json::Value>(&answer.body).ok();
            let reason = reason.and_then(|answer| Some(answer.get("reason")?.as_str()?.to_owned()));
            return Err(Refusal::new(status, reason.unwrap_or_default()));
        }
        refusal = Refusal::new(StatusCode::SERVICE_UNAVAILABLE, format!("{topic} has moved away from {owner}"));
        tokio::time::sleep(PAUSE).await;
    }
    Err(refusal)
}

/// The outcome of something done to a topic here, or where it is served if that is elsewhere.
///
/// The answer of the other broker is read as JSON; nothing is `null`.
pub(crate) async fn or_ask<T: DeserializeOwned>(
    outcome: Result<T, Failure>,
    by: (&Handle, &Role),
    topic: &TopicName,
    what: (&Method, &str),
) -> Result<T, Refusal> {
    or_ask_with(outcome, by, topic, what, &Value::Null).await
}

/// The same, where `body` says more of what is to be done.
pub(crate) async fn or_ask_with<T: DeserializeOwned>(
    outcome: Result<T, Failure>,
    by: (&Handle, &Role),
    topic: &TopicName,
    what: (&Method, &str),
    body: &Value,
) -> Result<T, Refusal> {
    match outcome {
        Err(failure) if failure.owner.is_some() => {
            let answer = ask(by, topic, what, body.to_string().into_bytes()).await?;
            let answer = if answer.is_empty() { b"null" } else { &answer[..] };
            let unreadable = |error: serde_json::Error| {
                Refusal::new(StatusCode::BAD_GATEWAY, format!("Invalid response from another broker: {error}"))
            };
            serde_json::from_slice(answer).map_err(unreadable)
        }
        outcome => outcome.map_err(Refusal::from),
    }
}
