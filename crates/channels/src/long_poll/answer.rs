//! The responses: JSON with a status, readable by pages of any origin, and never cached. Clients read the status in the
//! body, so the HTTP status is 200 even for most errors, as in Phoenix.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::StatusCode;
use http::header::{ACCESS_CONTROL_EXPOSE_HEADERS, CONTENT_LENGTH, CONTENT_TYPE, RETRY_AFTER};
use serde::{Serialize, Serializer};
use wingbeat_transport::{Message, OwnedMessage, ResponseBody};

use crate::over_http::cors::{JSON, Response, bare};

/// The field `status` in the JSON body of a long-poll response. Clients read it instead of the HTTP status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u16)]
pub(super) enum PollStatus {
    Ok = 200,
    /// No message for the client arrived while the poll waited (`LongPollOptions::window`).
    Nothing = 204,
    Forbidden = 403,
    /// The server has not handled one of the POST's messages, for example because it had no space in time. That message
    /// and the later ones of the POST are dropped.
    Timeout = 408,
    /// There is no such session.
    Gone = 410,
}

impl Serialize for PollStatus {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u16(*self as u16)
    }
}

/// The response to a poll. The fields have Phoenix's order.
#[derive(Serialize)]
pub(super) struct PollResponse<'a> {
    /// How the response encodes binary messages. Only clients that have selected an encoding with `_wingbeat_binary`
    /// get this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) binary: Option<&'a str>,
    /// How many messages the session has sent so far. Only clients that confirm messages with the query parameter
    /// `_wingbeat_cursor` get this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) cursor: Option<u64>,
    pub(super) messages: PolledMessages<'a>,
    pub(super) status: PollStatus,
    pub(super) token: &'a str,
}

/// The messages of a response, as a JSON array. Text messages are strings. Binary messages are `{"binary": "<base64>"}`
/// if `marks_bytes` is set. Otherwise they are strings of base64, for clients that decode every string that does not
/// begin like JSON.
pub(super) struct PolledMessages<'a> {
    pub(super) messages: &'a [OwnedMessage],
    pub(super) marks_bytes: bool,
}

impl Serialize for PolledMessages<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        #[serde(untagged)]
        enum JsonMessage<'a> {
            Text(&'a str),
            Plain(String),
            Marked { binary: String },
        }
        serializer.collect_seq(self.messages.iter().map(|message| match message.as_message() {
            Message::Text(text) => JsonMessage::Text(text),
            Message::Binary(bytes) if self.marks_bytes => JsonMessage::Marked { binary: STANDARD.encode(bytes) },
            Message::Binary(bytes) => JsonMessage::Plain(STANDARD.encode(bytes)),
        }))
    }
}

impl PollResponse<'_> {
    pub(super) fn respond(&self) -> Response {
        json(self)
    }
}

/// A response whose JSON body has only the field `status`.
pub(super) fn status(status: PollStatus) -> Response {
    #[derive(Serialize)]
    struct StatusOnly {
        status: PollStatus,
    }
    json(&StatusOnly { status })
}

/// A response with an HTTP error and an empty body.
pub(super) fn failed(status: StatusCode) -> Response {
    bare(status, ResponseBody::default())
}

/// Refuses a session with the status and header fields of `refusal`, the response that a WebSocket would get. Phoenix
/// clients read only the body: `{"status":403}` means that they are not allowed, and anything else that they should try
/// again. As in Phoenix, a plain 403 has the HTTP status 200.
pub(super) fn refused(refusal: http::Response<Bytes>) -> Response {
    let (mut head, body) = refusal.into_parts();
    let mut response = if head.status == StatusCode::TOO_MANY_REQUESTS || head.status.is_server_error() {
        bare(head.status, ResponseBody::new(body))
    } else {
        let mut response = status(PollStatus::Forbidden);
        if head.status.is_client_error() && head.status != StatusCode::FORBIDDEN {
            *response.status_mut() = head.status;
        }
        response
    };
    head.headers.remove(CONTENT_LENGTH);
    if head.headers.contains_key(RETRY_AFTER) {
        head.headers.append(ACCESS_CONTROL_EXPOSE_HEADERS, RETRY_AFTER.into());
    }
    head.headers.extend(std::mem::take(response.headers_mut()));
    *response.headers_mut() = head.headers;
    response.map(|body| body.with_refusal(head.status))
}

/// The response to a POST with invalid base64. It is a 500 with this body, because Phoenix answers the same.
pub(super) fn not_base64() -> Response {
    let mut response =
        bare(StatusCode::INTERNAL_SERVER_ERROR, ResponseBody::new(r#"{"errors":{"detail":"500.json"}}"#));
    response.headers_mut().insert(CONTENT_TYPE, JSON);
    response
}

fn json(body: &impl Serialize) -> Response {
    let body = serde_json::to_vec(body).expect("strings and numbers are JSON");
    let mut response = bare(StatusCode::OK, ResponseBody::new(body));
    response.headers_mut().insert(CONTENT_TYPE, JSON);
    response
}
