//! The lines of a user's [story](crate::telemetry::story) that concern an accepted client.

use std::borrow::Cow;

use serde_json::Value;
use wingbeat_phoenix::Payload;
use wingbeat_transport::{Cause, Closed};
use wingbeat_websocket::CloseCode;

use crate::access::RemovalCause;
use crate::reason::Reason;
use crate::refusal::Refusal;
use crate::socket::{Client, Transport};
pub(crate) use crate::telemetry::story::is_enabled;
use crate::telemetry::story::{REFUSED, TARGET};
use crate::telemetry::{Verdict, filter, logged_id};

pub(crate) const EXPIRED: &str = "token expired";
pub(crate) const CHANGED: &str = "socket changed";
const REVOKED: &str = "token revoked";

macro_rules! tell {
    ($client:expr, $message:literal $(, $($fields:tt)+)?) => {
        tracing::debug!(
            target: TARGET,
            parent: None,
            socket_id = $client.id.as_deref().map(logged_id),
            $($($fields)+,)?
            transport = $client.transport_name(),
            peer = $client.peer.field(),
            connection = %$client.connection.id(),
            $message
        )
    };
}

pub(crate) fn connected(client: &Client) {
    tell!(client, "connected");
}

pub(crate) fn joined(client: &Client, topic: &str) {
    tell!(client, "joined a topic", topic = &*shown_topic(client, topic));
}

/// The server itself has refused the join, so `reason` quotes no secret.
pub(crate) fn refused_join(client: &Client, topic: Option<&str>, reason: &str) {
    tell!(
        client,
        "refused a join",
        topic = topic.map(|topic| shown_topic(client, topic)).as_deref(),
        reason = logged_id(reason)
    );
}

/// The application has refused a join with the payload `sent`, which its reason may quote.
pub(crate) fn refused_by_channel(client: &Client, topic: &str, refusal: &Refusal, sent: &Payload) {
    refused_join(client, Some(topic), &shown_refusal(client, refusal, sent));
}

pub(crate) fn renewed(client: &Client) {
    tell!(client, "renewed a token");
}

/// `topic` is `None` for the renewal of the socket. `sent` is the payload of the renewal, which the reason may quote.
pub(crate) fn refused_renewal(client: &Client, topic: Option<&str>, refusal: &Refusal, sent: &Payload) {
    tell!(
        client,
        "refused a renewal",
        topic = topic.map(|topic| shown_topic(client, topic)).as_deref(),
        reason = shown_refusal(client, refusal, sent)
    );
}

/// A channel has ended, and its connection stays.
pub(crate) fn left(client: &Client, topic: &str, reason: &Reason) {
    tell!(client, "left a topic", topic = &*shown_topic(client, topic), reason = shown_reason(client, reason));
}

/// The server closes the connection with `code`.
pub(crate) fn closing(client: &Client, reason: &str, code: CloseCode) {
    tell!(client, "disconnected", reason, code = code.value());
}

/// The transport or the client ends the connection.
pub(crate) fn closed(client: &Client, closed: &Closed) {
    tell!(
        client,
        "disconnected",
        reason = close_reason(client, closed),
        code = closed.sent.unwrap_or(closed.code).value(),
        limit = closed.limit()
    );
}

pub(crate) fn logout_reason(cause: RemovalCause) -> &'static str {
    match cause {
        RemovalCause::Request => "logout",
        RemovalCause::Revocation => REVOKED,
    }
}

fn shown_topic<'a>(client: &Client, topic: &'a str) -> Cow<'a, str> {
    filter::topic(logged_id(topic), &client.telemetry().redaction)
}

fn shown_refusal(client: &Client, refusal: &Refusal, sent: &Payload) -> String {
    let reason = filter::join_reason(Verdict::Refused(refusal), sent, &client.telemetry().redaction);
    // The filter cannot search a large payload for the secrets that a reason may quote. The errors of tokens quote none.
    reason.or_else(|| refusal.token_error()).unwrap_or_else(|| REFUSED.into())
}

fn shown_reason(client: &Client, reason: &Reason) -> String {
    match reason {
        Reason::Left => "left by the client".into(),
        Reason::Expired => EXPIRED.into(),
        Reason::Revoked => REVOKED.into(),
        Reason::Normal | Reason::Shutdown => "ended by the channel".into(),
        _ => filter::reason(&reason.to_string(), &Value::Null, &client.telemetry().redaction),
    }
}

/// Long polling and server-sent events use a connection in memory, whose peer is the server's own HTTP code. So some
/// causes mean something else for them.
fn close_reason(client: &Client, closed: &Closed) -> &'static str {
    let is_sse = client.is_sse();
    let is_polling = client.transport == Transport::LongPoll && !is_sse;
    match closed.cause {
        Cause::Peer if is_sse => "a topic was refused or has ended",
        Cause::Peer => "closed by the client",
        Cause::Shutdown => "shutdown",
        Cause::Local if closed.sent == Some(CloseCode::SERVICE_RESTART) => "shutdown",
        Cause::Local if client.is_logged_out() => logout_reason(RemovalCause::Request),
        Cause::SlowConsumer => "slow reader",
        // A stream sends its heartbeats whenever its client has taken the earlier events.
        Cause::Idle if is_sse => "slow reader",
        Cause::Idle if is_polling => "poll timeout",
        // The server sends no Close if the kernel shows that the peer's network is gone.
        Cause::Idle if closed.sent.is_none() => "connection lost",
        Cause::Idle => "heartbeat timeout",
        // A long-poll client cannot hang up. The server drops its session if a memory budget needs the space.
        Cause::Lost | Cause::Io(_) if is_polling => "memory budget",
        Cause::Lost | Cause::Io(_) => "connection lost",
        Cause::Protocol if closed.limit() == Some("rate") => "rate limited",
        Cause::Protocol if closed.limit() == Some("message_timeout") => "message timeout",
        Cause::Protocol | Cause::Encoding => "protocol error",
        Cause::TooBig if closed.limit() == Some("input_budget") => "memory budget",
        Cause::TooBig => "message too large",
        Cause::Panic => "panic",
        _ => "closed by the server",
    }
}
