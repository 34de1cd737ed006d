//! The responses. After any status but 200, an `EventSource` never reconnects (HTML Standard §9.2.3). So a client that
//! should try again gets 200 and a stream that ends after one named event.

use bytes::Bytes;
use http::header::{ALLOW, CACHE_CONTROL, CONTENT_TYPE};
use http::{HeaderValue, Method, StatusCode};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use wingbeat_phoenix::Payload;
use wingbeat_phoenix::hooks::from_json;
use wingbeat_transport::hooks::ResponseBody;

use super::block;
use super::event_id::EventId;
use crate::over_http::cors::{JSON, Response, bare};

/// The reasons with which the server or a room refuses a join that may succeed later (protocol.md, "Joining"). The text
/// of the reason must be compared, because a reply has no other sign that a refusal is temporary, and the refusal of a
/// room may come from another node.
const TEMPORARY: &[&str] = &[
    "busy",
    "internal error",
    "join crashed",
    "join timeout",
    "no answer",
    "not ready",
    "not saved",
    "rate_limited",
    "room busy",
    "room crashed",
    "room unavailable",
    "too many presences",
    "too many rooms",
    "unavailable",
];

/// After a temporary refusal, a client waits at least this much longer than the refusal asks for.
const EXTRA_RETRY_MS: u64 = 1000;

/// The client also waits a random time of up to this length.
const RETRY_SPREAD_MS: u64 = 4000;

/// Why a stream does not begin.
pub(super) struct StreamRefusal {
    /// The status with which a WebSocket would be refused.
    status: StatusCode,
    /// The body of the response, in JSON. For a temporary refusal it may be any text.
    body: Bytes,
    retry_after_ms: u64,
}

/// The fields of a refusal's payload that show whether and when the client should try again.
#[derive(Default, Deserialize)]
struct RetryDetails {
    reason: Option<String>,
    retry_after_ms: Option<u64>,
}

/// The JSON data of the server-sent event that carries the reply to a refused join.
#[derive(Deserialize)]
struct ReplyEvent {
    payload: RefusalReply,
}

#[derive(Deserialize)]
struct RefusalReply {
    response: Box<RawValue>,
}

impl StreamRefusal {
    /// Converts the reply that refuses a join. `topic` is a JSON string, and `fields` is the JSON text that follows the
    /// topic in the reply's event. `status` comes from [`status_of_join`].
    pub(super) fn of_join(topic: &str, status: &str, fields: &[u8]) -> Self {
        let event = format!(r#"{{"topic":{topic}{}"#, String::from_utf8_lossy(fields));
        let Ok(ReplyEvent { payload: RefusalReply { response } }) = from_json(&event) else { return Self::closed() };
        let RetryDetails { retry_after_ms, .. } = from_json(response.get()).unwrap_or_default();
        let status = status.parse().unwrap_or(StatusCode::FORBIDDEN);
        let body = format!(r#"{{"topic":{topic},"response":{response}}}"#).into();
        Self { status, body, retry_after_ms: retry_after_ms.unwrap_or_default() }
    }

    /// The temporary refusal for a stream whose connection has ended before all its joins had their replies.
    pub(super) fn closed() -> Self {
        Self { status: StatusCode::SERVICE_UNAVAILABLE, body: "the connection has ended".into(), retry_after_ms: 0 }
    }

    /// Builds the response: an error status for a permanent refusal, or a short stream for a temporary one. `id` is
    /// the last event id that the client has sent.
    pub(super) fn respond(self, id: &EventId) -> Response {
        if is_permanent(self.status) {
            return with_json(self.status, self.body);
        }
        let refusal: Value = serde_json::from_slice(&self.body)
            .unwrap_or_else(|_| json!({ "reason": String::from_utf8_lossy(self.body.trim_ascii()) }));
        let mut body = Vec::new();
        let min_retry_ms = self.retry_after_ms.saturating_add(EXTRA_RETRY_MS);
        let retry_ms = block::write_retry(min_retry_ms, RETRY_SPREAD_MS, &mut body);
        // Repeat the last event id that the client has sent, or the client would lose it. By the HTML Standard, each
        // response begins with an empty event id, which the client adopts at the first empty line (§9.2.6).
        block::write_stream_event(&json!({ "refusal": refusal, "retry_after_ms": retry_ms }), id, &mut body);
        events(ResponseBody::new(body).with_refusal(self.status))
    }
}

impl From<http::Response<Bytes>> for StreamRefusal {
    fn from(refusal: http::Response<Bytes>) -> Self {
        let RetryDetails { retry_after_ms, .. } = serde_json::from_slice(refusal.body()).unwrap_or_default();
        Self { status: refusal.status(), body: refusal.into_body(), retry_after_ms: retry_after_ms.unwrap_or_default() }
    }
}

/// The HTTP status for a reply that refuses a join. The reply's `status` is `error`, or a number such as `503`.
pub(super) fn status_of_join(status: &str, response: &Payload) -> StatusCode {
    let RetryDetails { reason, retry_after_ms } = response.parse().unwrap_or_default();
    let is_temporary = retry_after_ms.is_some() || reason.is_some_and(|reason| TEMPORARY.contains(&&*reason));
    if is_temporary { StatusCode::SERVICE_UNAVAILABLE } else { status.parse().unwrap_or(StatusCode::FORBIDDEN) }
}

/// Whether a request that was refused with `status` would be refused again.
pub(super) fn is_permanent(status: StatusCode) -> bool {
    status != StatusCode::TOO_MANY_REQUESTS && !status.is_server_error()
}

/// The response for a stream of events. Its header fields keep proxies from buffering or compressing the stream.
pub(super) fn events(body: ResponseBody) -> Response {
    let mut response = bare(StatusCode::OK, body);
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/event-stream; charset=utf-8"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache, no-transform"));
    headers.insert("x-accel-buffering", HeaderValue::from_static("no"));
    response
}

/// Refuses a request with an error status, after which an `EventSource` does not try again.
pub(super) fn failed(status: StatusCode, reason: &str) -> Response {
    with_json(status, json!({ "reason": reason }).to_string().into())
}

pub(super) fn wrong_method(method: &Method) -> Response {
    let mut response = failed(StatusCode::METHOD_NOT_ALLOWED, &format!("expected the method GET, got {method}"));
    response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, OPTIONS"));
    response
}

fn with_json(status: StatusCode, json: Bytes) -> Response {
    let mut response = bare(status, ResponseBody::new(json).with_refusal(status));
    response.headers_mut().insert(CONTENT_TYPE, JSON);
    response
}
