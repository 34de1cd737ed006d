//! Broadcasts that clients send through a channel: checks and forwards them. The fields that are for the server must
//! not reach other clients.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::Duration;

use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use wingbeat_channels::hooks::{
    LogConfirmation, admit_relay, begin_broadcast, check_broker, log_failed_broadcast, name_in_log, subscriber_id,
};
use wingbeat_channels::{Context, Outcome, Payload, Reply, SocketRef};
use wingbeat_phoenix::hooks::from_json;
use wingbeat_transport::hooks::OwnTask;

use crate::channel::{RealtimeChannel, TOO_MANY_EVENTS, push_error, shut_down};
use crate::failure::SendFailure;
use crate::join::RealtimeJoin;
use crate::policy::Grants;
use crate::system::NOT_KEPT;
use crate::user_broadcast::{BROADCAST, UserBroadcast};

/// The options of one client for its broadcasts to one channel.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Broadcaster {
    acks: bool,
    receives_own: bool,
}

/// Why the server refuses a broadcast.
enum BroadcastRefusal {
    /// The policy does not allow this client to send broadcasts.
    Unauthorized,
    TooLarge,
    /// The payload is malformed, so that no client could read it.
    Unreadable,
    /// The client wants the broadcast stored, but the server keeps no broadcasts of this channel.
    Persist,
    /// Too many broadcasts of this client wait for the broker or for a worker. Holds the time to retry.
    RateLimited(Option<Duration>),
    Failed(SendFailure),
}

impl BroadcastRefusal {
    fn reason(&self) -> &'static str {
        match self {
            Self::Unauthorized => "unauthorized",
            Self::TooLarge => "payload_size_exceeded",
            Self::Unreadable => "invalid_payload",
            Self::Persist => NOT_KEPT,
            Self::RateLimited(_) => "rate_limited",
            Self::Failed(failure) => failure.reason(),
        }
    }

    /// The reply has the text twice: clients read the field `reason`, except after a broadcast with `persist`, when
    /// they read `error`.
    fn to_reply(&self) -> Reply {
        let mut response = json!({ "reason": self.reason(), "error": self.reason() });
        if let Self::RateLimited(Some(retry_after)) = self {
            response["retry_after_ms"] = json!(retry_after.as_millis());
        }
        Reply::error(response)
    }
}

impl Broadcaster {
    pub(crate) fn new(join: &RealtimeJoin) -> Self {
        Self { acks: join.acks, receives_own: join.receives_own }
    }

    /// Sends a client's broadcast. Replies if the join requested acknowledgements. Otherwise the client learns of a
    /// refusal through a `system` message.
    pub(crate) fn handle<A: Send + Sync + 'static>(
        self,
        payload: Payload,
        grants: Grants,
        cx: &mut Context<RealtimeChannel<A>>,
    ) -> Outcome {
        if !cx.socket().may_send() {
            return shut_down(cx, TOO_MANY_EVENTS);
        }
        let dialect = &cx.socket().dialect;
        let checked = check(payload, grants, dialect.limits.max_payload_bytes, dialect.keeps(cx.topic()));
        let fault = match checked.and_then(|payload| self.send(payload, cx)) {
            Ok(_) if !self.acks => return Outcome::NoReply,
            Ok(None) => return Reply::status("ok").into(),
            // The channel does not wait for the broker, because it must keep forwarding the broadcasts of others.
            Ok(Some(confirmation)) => {
                tokio::spawn(OwnTask::new(acknowledge(cx.socket_ref(), confirmation)));
                return Outcome::NoReply;
            }
            Err(fault) => fault,
        };
        tracing::debug!(topic = ?cx.topic(), socket_id = cx.socket_id(), reason = fault.reason(), "a broadcast is refused");
        if self.acks {
            return fault.to_reply().into();
        }
        push_error(cx, BROADCAST, fault.reason());
        Outcome::NoReply
    }

    fn send<A: Send + Sync + 'static>(
        self,
        payload: Payload,
        cx: &mut Context<RealtimeChannel<A>>,
    ) -> Result<Option<LogConfirmation>, BroadcastRefusal> {
        admit_relay(cx, BROADCAST, payload.borrow().len())
            .map_err(|refusal| BroadcastRefusal::RateLimited(refusal.retry_after()))?;
        let failed = |error| {
            let _client = name_in_log(cx);
            log_failed_broadcast(cx.endpoint(), cx.topic(), BROADCAST, &error);
            BroadcastRefusal::Failed(SendFailure::of(&error))
        };
        // A client without acknowledgements would not send its broadcast again, so that one waits for the broker.
        if self.acks {
            check_broker(cx.endpoint(), cx.topic(), BROADCAST, &payload).map_err(failed)?;
        }
        let except = if self.receives_own { None } else { Some(subscriber_id(cx)) };
        begin_broadcast(cx.endpoint(), cx.topic(), BROADCAST, payload, except).map_err(failed)
    }
}

async fn acknowledge(push: SocketRef, confirmation: LogConfirmation) {
    let reply = match confirmation.wait().await {
        Ok(()) => Reply::status("ok"),
        Err(error) => BroadcastRefusal::Failed(SendFailure::of(&error)).to_reply(),
    };
    // If the reply cannot be sent, the client's push times out.
    let _ = push.reply(reply);
}

/// Checks a broadcast and removes the data that only the server may read. `is_kept` says whether the server keeps the
/// broadcasts of this topic, as `persist` requires.
fn check(payload: Payload, grants: Grants, max_bytes: usize, is_kept: bool) -> Result<Payload, BroadcastRefusal> {
    if !grants.broadcast_write {
        return Err(BroadcastRefusal::Unauthorized);
    }
    if payload.borrow().len() > max_bytes {
        return Err(BroadcastRefusal::TooLarge);
    }
    let Some(bytes) = payload.as_binary() else {
        return check_text(payload, is_kept);
    };
    let broadcast =
        UserBroadcast::parse(bytes).filter(UserBroadcast::has_valid_content).ok_or(BroadcastRefusal::Unreadable)?;
    match broadcast.metadata {
        "" => Ok(payload),
        metadata if !is_kept && wants_storage(metadata) => Err(BroadcastRefusal::Persist),
        _ => broadcast.without_metadata().ok_or(BroadcastRefusal::Unreadable),
    }
}

/// Checks a broadcast from a text frame, `{"event", "payload"}`. Removes `meta` and `persist`, which are only for the
/// server. The Dart client sends no `payload`, and puts the application's fields beside `event`. There, `meta` stays.
fn check_text(payload: Payload, is_kept: bool) -> Result<Payload, BroadcastRefusal> {
    #[derive(Deserialize)]
    struct TextFields<'a> {
        #[serde(borrow, rename = "event")]
        _event: Cow<'a, str>,
        #[serde(default)]
        persist: Option<Value>,
        #[serde(borrow, default)]
        meta: Option<&'a RawValue>,
    }
    // serde would also read the fields from an array.
    let text = payload.as_json().filter(|text| text.starts_with('{')).ok_or(BroadcastRefusal::Unreadable)?;
    let TextFields { persist, meta, .. } = from_json(text).map_err(|_| BroadcastRefusal::Unreadable)?;
    if !is_kept && persist.as_ref().is_some_and(is_wanted) {
        return Err(BroadcastRefusal::Persist);
    }
    if persist.is_none() && meta.is_none() {
        return Ok(payload);
    }
    let mut members: BTreeMap<String, &RawValue> = from_json(text).map_err(|_| BroadcastRefusal::Unreadable)?;
    members.retain(|name, _| !matches!(name.as_str(), "meta" | "persist"));
    let meta = if members.contains_key("payload") { None } else { meta.and_then(without_marks) };
    if let Some(meta) = meta.as_deref() {
        members.insert("meta".to_owned(), meta);
    }
    Payload::json(&members).map_err(|_| BroadcastRefusal::Unreadable)
}

/// An application's `meta` without the fields by which clients recognize a replayed broadcast.
fn without_marks(meta: &RawValue) -> Option<Box<RawValue>> {
    if !meta.get().starts_with('{') {
        return Some(meta.to_owned());
    }
    let mut members: BTreeMap<String, &RawValue> = from_json(meta.get()).ok()?;
    members.retain(|name, _| !matches!(name.as_str(), "id" | "replayed"));
    serde_json::value::to_raw_value(&members).ok()
}

fn wants_storage(metadata: &str) -> bool {
    #[derive(Deserialize)]
    struct Metadata {
        persist: Value,
    }
    from_json(metadata).is_ok_and(|Metadata { persist }| is_wanted(&persist))
}

fn is_wanted(persist: &Value) -> bool {
    !matches!(persist, Value::Null | Value::Bool(false))
}
