//! The responses: JSON with a status, readable by pages of any origin, and never cached. Clients read the status in the
//! body, so the HTTP status is 200 even for most errors, as in Phoenix.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use http::StatusCode;
use http::header::{ACCESS_CONTROL_EXPOSE_HEADERS, CONTENT_LENGTH, CONTENT_TYPE, RETRY_AFTER};
use serde::{Serialize, Serializer};
use wingbeat_transport::hooks::{ResponseBody, ServerMemory};

use super::encoder::{MessageEncoder, PIECE_BYTES, encoded_bytes};
use super::session::PollSession;
use crate::over_http::cors::{JSON, Response, bare};

/// The field `status` in the JSON body of a long-poll response. Clients read it instead of the HTTP status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u16)]
pub(super) enum PollStatus {
    Ok = 200,
    /// No message for the client arrived while the poll waited (`LongPollOptions::with_window`).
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
    /// Tells a client with a cursor that binary messages are objects, so that every string is a text message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) binary: Option<&'static str>,
    /// How many messages the session has sent so far. Only clients that confirm messages with the query parameter
    /// `_wingbeat_cursor` get this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) cursor: Option<u64>,
    /// Empty here; [`respond_with`](Self::respond_with) writes the messages between its brackets.
    pub(super) messages: [(); 0],
    pub(super) status: PollStatus,
    pub(super) token: &'a str,
}

impl PollResponse<'_> {
    pub(super) fn respond(&self) -> Response {
        json(self)
    }

    /// The response with the session's messages of these `numbers`, of which there must be at least one. It is cut off
    /// if the session drops them meanwhile.
    pub(super) fn respond_with(&self, session: Arc<PollSession>, mut numbers: Range<u64>) -> Response {
        // Serialize the response with an empty list of messages, and split it between the brackets of that list.
        let mut piece = serde_json::to_vec(self).expect("strings and numbers are JSON");
        let closing_bracket = piece.iter().position(|byte| *byte == b']').expect("the end of the messages");
        let end = piece.split_off(closing_bracket);

        let mut encoder = MessageEncoder::default();
        // A comma follows each message but the last.
        let sizes =
            numbers.clone().filter_map(|number| session.with_message(number, |message| encoded_bytes(message) + 1));
        let bytes = piece.len() + sizes.sum::<usize>() - 1 + end.len();

        with_json(ResponseBody::in_pieces(bytes, move || {
            while piece.len() < PIECE_BYTES && !numbers.is_empty() {
                let is_complete = session.with_message(numbers.start, |message| encoder.encode(message, &mut piece))?;
                if is_complete {
                    numbers.start += 1;
                    piece.extend_from_slice(if numbers.is_empty() { &end } else { b"," });
                }
            }
            session.note_progress();
            Some(std::mem::take(&mut piece).into())
        }))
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

/// The response to a POST or a session that the server has no memory for.
pub(super) fn busy() -> Response {
    let mut response = failed(StatusCode::SERVICE_UNAVAILABLE);
    response.headers_mut().insert(RETRY_AFTER, ServerMemory::RETRY_AFTER.as_secs().into());
    response.headers_mut().append(ACCESS_CONTROL_EXPOSE_HEADERS, RETRY_AFTER.into());
    response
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
    with_json(ResponseBody::new(serde_json::to_vec(body).expect("strings and numbers are JSON")))
}

fn with_json(body: ResponseBody) -> Response {
    let mut response = bare(StatusCode::OK, body);
    response.headers_mut().insert(CONTENT_TYPE, JSON);
    response
}
