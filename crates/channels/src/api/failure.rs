//! The errors of the API, and their responses: `{"error": code, "field": name or null, "message": text}`.

use std::time::Duration;

use http::header::{ACCEPT_ENCODING, ALLOW, CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Response, StatusCode};
use serde_json::json;
use wingbeat_transport::hooks::{BodyError, ResponseBody};

use super::idempotency;
use super::request::InvalidField;
use crate::cluster::AdapterError;
use crate::pubsub::{BatchError, BroadcastError};

/// Why a call failed.
#[derive(Debug)]
pub(super) struct ApiFailure {
    pub(super) status: StatusCode,
    code: &'static str,
    /// The part of the request that is at fault.
    field: Option<String>,
    pub(super) message: String,
    header: Option<(HeaderName, HeaderValue)>,
}

impl ApiFailure {
    fn new(status: StatusCode, code: &'static str, why: impl std::fmt::Display) -> Self {
        Self { status, code, field: None, message: why.to_string(), header: None }
    }

    fn at(self, field: &str) -> Self {
        Self { message: format!("{field}: {}", self.message), field: Some(field.into()), ..self }
    }

    fn with_header(self, name: HeaderName, value: &str) -> Self {
        Self { header: value.parse().ok().map(|value| (name, value)), ..self }
    }

    pub(super) fn unauthorized(why: &str) -> Self {
        let failure = Self::new(StatusCode::UNAUTHORIZED, "unauthorized", why);
        failure.at("Authorization").with_header(WWW_AUTHENTICATE, "Bearer")
    }

    pub(super) fn wrong_method(expected: &Method) -> Self {
        let failure = Self::new(StatusCode::METHOD_NOT_ALLOWED, "method_not_allowed", format!("expected {expected}"));
        failure.at("method").with_header(ALLOW, expected.as_str())
    }

    pub(super) fn rate_limited(why: &str, wait: Duration) -> Self {
        let seconds = wait.as_secs_f64().ceil().to_string();
        Self::new(StatusCode::TOO_MANY_REQUESTS, "rate_limited", why).with_header(RETRY_AFTER, &seconds)
    }

    /// The request's body is compressed, which the API does not support (RFC 9110 §15.5.16).
    pub(super) fn compressed(coding: &str) -> Self {
        let why = format!("expected a body without compression, found {coding}");
        let failure = Self::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "unsupported_encoding", why);
        failure.at("Content-Encoding").with_header(ACCEPT_ENCODING, "identity")
    }

    pub(super) fn key_reused() -> Self {
        let why = "expected the messages of the first call with this key, found others; use a new key for new messages";
        Self::new(StatusCode::UNPROCESSABLE_ENTITY, "key_reused", why).at(idempotency::HEADER)
    }

    pub(super) fn no_online_reports() -> Self {
        let why = "this server does not track who is online; start it with --webhook, or call Endpoint::with_online";
        Self::new(StatusCode::NOT_FOUND, "not_found", why).at("path")
    }

    fn too_large(field: &str, why: impl std::fmt::Display) -> Self {
        Self::new(StatusCode::PAYLOAD_TOO_LARGE, "too_large", why).at(field)
    }

    pub(super) fn unavailable(why: String) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", why).with_header(RETRY_AFTER, "1")
    }

    pub(super) fn unknown_nodes() -> Self {
        Self::unavailable("this node does not know the other nodes: it starts, or has lost the broker".into())
    }

    pub(super) fn unread_histories() -> Self {
        Self::unavailable("this node has not yet read the histories from the broker".into())
    }

    /// A disconnect or a kick may not have reached all clients. It still takes effect for those that it has reached,
    /// and a retry does no harm.
    pub(super) fn incomplete(why: impl std::fmt::Display) -> Self {
        Self::unavailable(format!("some clients may not have been reached, try again: {why}"))
    }

    pub(super) fn into_response(self) -> Response<ResponseBody> {
        let body = json!({ "error": self.code, "field": self.field, "message": self.message });
        let mut response = respond(self.status, body.to_string(), HeaderMap::new());
        if let Some((name, value)) = self.header {
            response.headers_mut().insert(name, value);
        }
        response
    }
}

/// A response with a JSON body. `spare` is a map whose memory it may use.
pub(super) fn respond(
    status: StatusCode,
    json: impl Into<bytes::Bytes>,
    mut spare: HeaderMap,
) -> Response<ResponseBody> {
    let mut response = Response::new(ResponseBody::new(json));
    *response.status_mut() = status;
    spare.clear();
    spare.insert(CONTENT_TYPE, const { HeaderValue::from_static("application/json") });
    *response.headers_mut() = spare;
    response
}

impl From<InvalidField> for ApiFailure {
    fn from(InvalidField { field, why, is_too_large }: InvalidField) -> Self {
        if is_too_large {
            Self::too_large(&field, why)
        } else {
            Self::new(StatusCode::BAD_REQUEST, "invalid", why).at(&field)
        }
    }
}

impl From<BodyError> for ApiFailure {
    fn from(error: BodyError) -> Self {
        match error {
            BodyError::TooLarge(max) => Self::too_large("body", format!("expected at most {max} bytes, found more")),
            BodyError::TooSlow => Self::new(StatusCode::REQUEST_TIMEOUT, "timeout", error).at("body"),
            BodyError::Busy => Self::unavailable(error.to_string()),
            _ => InvalidField::new("body", error.to_string()).into(),
        }
    }
}

impl From<BatchError> for ApiFailure {
    fn from(error: BatchError) -> Self {
        match error {
            BatchError::TooLarge(_) | BatchError::Adapter(AdapterError::TooLarge(_)) => Self::too_large("body", error),
            BatchError::Unconfirmed => {
                let why = format!(
                    "{error}: clients get all of them or none, so a retry may send them twice, unless both calls have \
                     the same Idempotency-Key"
                );
                Self::new(StatusCode::GATEWAY_TIMEOUT, "unconfirmed", why)
            }
            _ => Self::unavailable(format!("nothing was sent, try again: {error}")),
        }
    }
}

/// The error of a disconnect or a kick.
impl From<BroadcastError> for ApiFailure {
    fn from(error: BroadcastError) -> Self {
        match error {
            BroadcastError::TooLarge(_) => Self::too_large("body", error),
            _ => Self::incomplete(error),
        }
    }
}
