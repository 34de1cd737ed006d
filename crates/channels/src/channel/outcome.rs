//! What callbacks return: a reply to the client's message, and whether the channel continues.

use std::borrow::Cow;
use std::fmt;

use wingbeat_base::error_throttled;
use wingbeat_phoenix::{IntoPayload, Payload, PayloadError};

use crate::reason::Reason;
use crate::refusal::Refusal;

/// The reply to a client's message.
///
/// ```
/// # use serde_json::json;
/// # use wingbeat_channels::*;
/// let created: Outcome = Reply::ok(json!({ "id": 7 })).into();
/// let queued: Outcome = Reply::status("queued").into(); // in a page: push.receive("queued", ..)
/// ```
#[derive(Clone, Debug)]
pub struct Reply {
    pub(crate) status: Cow<'static, str>,
    pub(crate) payload: Option<Payload>,
}

impl Reply {
    /// Creates an `ok` reply. The payload can be any JSON value, or bytes.
    ///
    /// If `payload` can't be serialized, the server logs an error, and the client receives an `error` reply with the
    /// reason `internal error` instead. The same goes for the other constructors that take a payload.
    pub fn ok(payload: impl IntoPayload) -> Self {
        Self::with("ok", payload)
    }

    /// Creates an `error` reply with a payload.
    pub fn error(payload: impl IntoPayload) -> Self {
        Self::with("error", payload)
    }

    /// Creates a reply with a custom status and a payload.
    pub fn with(status: impl Into<Cow<'static, str>>, payload: impl IntoPayload) -> Self {
        match payload.into_payload() {
            Ok(payload) => Self { status: status.into(), payload: Some(payload) },
            Err(error) => Self::not_serializable(error),
        }
    }

    #[cold]
    fn not_serializable(error: PayloadError) -> Self {
        error_throttled!(error = error.to_string(), "the payload of a reply cannot be serialized");
        Refusal::internal(error).into()
    }

    /// Creates a reply with only a status. The client receives `{}` as the response.
    pub fn status(status: impl Into<Cow<'static, str>>) -> Self {
        Self { status: status.into(), payload: None }
    }
}

/// Status `error` with the payload that a refused join would get.
impl From<Refusal> for Reply {
    fn from(refusal: Refusal) -> Self {
        Self { status: "error".into(), payload: refusal.payload().cloned() }
    }
}

/// The result of a callback, which determines whether the client receives a reply and whether the channel stays open.
///
/// ```
/// # use serde_json::json;
/// # use wingbeat_channels::*;
/// fn handle_guess(guess: u32) -> Outcome {
///     match guess {
///         42 => Outcome::stop_with(Reason::Normal, Reply::ok(json!({ "won": true }))),
///         1..=100 => Outcome::ok(json!({ "won": false })),
///         _ => Outcome::reason("guess a number from 1 to 100"),
///     }
/// }
///
/// assert!(matches!(handle_guess(7), Outcome::Reply(_)));
/// assert!(matches!(handle_guess(42), Outcome::Stop(Reason::Normal, Some(_))));
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub enum Outcome {
    /// The client receives no reply.
    NoReply,
    /// The client receives a reply.
    Reply(Reply),
    /// The channel closes. If there is a reply, the client receives it first.
    Stop(Reason, Option<Reply>),
}

impl Outcome {
    /// Sends an `ok` reply. See [`Reply::ok`] for the payload.
    ///
    /// ```
    /// # use serde_json::json;
    /// # use wingbeat_channels::*;
    /// let outcome = Outcome::ok(json!({ "id": 7 })); // in a page: push.receive("ok", ({ id }) => ..)
    /// ```
    pub fn ok(payload: impl IntoPayload) -> Self {
        Self::Reply(Reply::ok(payload))
    }

    /// Sends an `error` reply. See [`Reply::ok`] for the payload.
    ///
    /// ```
    /// # use serde_json::json;
    /// # use wingbeat_channels::*;
    /// let outcome = Outcome::error(json!({ "field": "title", "max_length": 80 }));
    /// ```
    pub fn error(payload: impl IntoPayload) -> Self {
        Self::Reply(Reply::error(payload))
    }

    /// Sends an `error` reply with `{"reason": reason}`, as [`Refusal::reason`] does for a join.
    ///
    /// ```
    /// # use serde_json::json;
    /// # use wingbeat_channels::*;
    /// let outcome = match "seven".parse::<u32>() {
    ///     Ok(number) => Outcome::ok(json!({ "number": number })),
    ///     Err(error) => Outcome::reason(error), // {"reason":"invalid digit found in string"}
    /// };
    /// ```
    pub fn reason(reason: impl fmt::Display) -> Self {
        Refusal::reason(reason).into()
    }

    /// Closes the channel without sending a reply.
    pub fn stop(reason: Reason) -> Self {
        Self::Stop(reason, None)
    }

    /// Sends a reply, and then closes the channel.
    pub fn stop_with(reason: Reason, reply: Reply) -> Self {
        Self::Stop(reason, Some(reply))
    }
}

/// Replies `error`, as the conversion into a [`Reply`] does.
impl From<Refusal> for Outcome {
    fn from(refusal: Refusal) -> Self {
        Self::Reply(refusal.into())
    }
}

impl From<Reply> for Outcome {
    fn from(reply: Reply) -> Self {
        Self::Reply(reply)
    }
}
