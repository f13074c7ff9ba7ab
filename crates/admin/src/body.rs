//! Bodies of requests, read as leniently as clients write them.

use std::fmt;

use axum::body::HttpBody;
use axum::extract::{FromRequest, Request};
use axum::http::StatusCode;
use serde::de::{DeserializeOwned, Deserializer, Visitor};
use serde_json::Value;

use crate::refusal::Refusal;

/// The longest body that is read: policies and schemas are far shorter. It is what axum stops at by itself.
const LONGEST: u64 = 2 << 20;

/// The deepest nesting of a JSON body. Stored records wrap bodies in further levels and must remain parseable.
const MAX_DEPTH: usize = 32;

/// A body read as JSON, whatever `Content-Type` says. An empty one is `null`.
pub(crate) struct Body<T>(pub(crate) T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequest<S> for Body<T> {
    type Rejection = Refusal;

    async fn from_request(request: Request, _state: &S) -> Result<Self, Refusal> {
        let bytes = whole(request.into_body()).await?;
        let text = if bytes.trim_ascii().is_empty() { b"null" } else { &bytes[..] };
        let malformed = |error| Refusal::malformed(format!("Invalid JSON in the request body: {error}"));
        if depth(&serde_json::from_slice(text).map_err(malformed)?) > MAX_DEPTH {
            return Err(Refusal::malformed(format!("The request body is nested more than {MAX_DEPTH} levels deep")));
        }
        serde_json::from_slice(text).map(Self).map_err(malformed)
    }
}

fn depth(value: &Value) -> usize {
    match value {
        Value::Array(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
        Value::Object(fields) => 1 + fields.values().map(depth).max().unwrap_or(0),
        _ => 0,
    }
}

/// A body that is one text: a JSON string, or the text itself.
pub(crate) struct Text(pub(crate) String);

impl<S: Send + Sync> FromRequest<S> for Text {
    type Rejection = Refusal;

    async fn from_request(request: Request, _state: &S) -> Result<Self, Refusal> {
        let bytes = whole(request.into_body()).await?;
        let text =
            std::str::from_utf8(&bytes).map_err(|_| Refusal::malformed("The request body is not valid UTF-8"))?.trim();
        Ok(Self(serde_json::from_str(text).unwrap_or_else(|_| text.to_owned())))
    }
}

/// Reads a body to its end.
pub(crate) async fn whole(body: axum::body::Body) -> Result<bytes::Bytes, Refusal> {
    // One that says that it is too long is not read at all.
    if body.size_hint().lower() > LONGEST {
        return Err(Refusal::new(StatusCode::PAYLOAD_TOO_LARGE, format!("The request body exceeds {LONGEST} bytes")));
    }
    let bytes = bytes::Bytes::from_request(Request::new(body), &()).await;
    bytes.map_err(|rejection| Refusal::new(rejection.status(), rejection.body_text()))
}

/// The integer that `value` is, or that its text is: clients write `3`, `3.0` and `"3"`.
pub(crate) fn integer(value: &Value) -> Option<i64> {
    match value {
        Value::Number(number) => {
            let is_whole = |float: &f64| float.fract() == 0.0 && float.abs() < i64::MAX as f64;
            number.as_i64().or_else(|| number.as_f64().filter(is_whole).map(|float| float as i64))
        }
        Value::String(text) => text.trim().parse().ok(),
        _ => None,
    }
}

/// Reads what [`integer`] reads.
pub(crate) fn lenient_integer<'de, D: Deserializer<'de>>(from: D) -> Result<i64, D::Error> {
    struct Lenient;

    impl Visitor<'_> for Lenient {
        type Value = i64;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("an integer or a numeric string")
        }

        fn visit_i64<E: serde::de::Error>(self, value: i64) -> Result<i64, E> {
            Ok(value)
        }

        fn visit_u64<E: serde::de::Error>(self, value: u64) -> Result<i64, E> {
            // Clients write ids beyond the signed range for the end of a topic.
            Ok(i64::try_from(value).unwrap_or(i64::MAX))
        }

        fn visit_str<E: serde::de::Error>(self, value: &str) -> Result<i64, E> {
            value.trim().parse().map_err(|_| E::invalid_value(serde::de::Unexpected::Str(value), &self))
        }
    }

    from.deserialize_any(Lenient)
}
