//! The channel: one client in one topic, called a member. It checks the client's rights at the join and after each new
//! token, lists the user in the topic's presence, and relays the client's pushes to the other members.
//!
//! A token is stale if it has expired or is revoked for the topic. A client may still join with a stale token if it has
//! the right without it. The server then keeps asking the client for a new one.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tracing::{Instrument as _, Level};
use wingbeat::channels::hooks::{
    admit_relay, ask_for_credentials, has_expired_in, is_pattern, is_revoked_in, log_refused_renewal, name_in_log,
};
use wingbeat::channels::pubsub::{AdapterError, BroadcastError};
use wingbeat::phoenix::hooks::{check_readable, shorten};
use wingbeat::phoenix::{FromEvent, Name, PayloadCheck, PayloadError, PayloadRef, events};
use wingbeat::prelude::*;
use wingbeat::presence::{PRESENCE_DIFF, PRESENCE_STATE, TrackError};
use wingbeat::token::TokenError;
use wingbeat_base::warn_throttled;

use crate::claims::UserClaims;
use crate::client::Client;
use crate::presence::{ClientState, MemberMeta};
use crate::rules::Rights;

/// The one event that carries the pushes of clients, so that no client can forge an event of the backend.
pub(crate) const CLIENT_EVENT: &str = "client";

/// The limit for the event and the payload of a push together.
pub(crate) const MAX_PUSH_BYTES: usize = 64 << 10;

/// The events that members do not receive. A logout is a `disconnect` broadcast to the topic that is named like the
/// user's id, and members of such a topic must not see it.
const HIDDEN: &[&str] = &[events::DISCONNECT];
const HIDDEN_WITHOUT_PRESENCE: &[&str] = &[events::DISCONNECT, PRESENCE_STATE, PRESENCE_DIFF];

/// The channel of the standalone server: one client in one topic.
pub(crate) struct Member {
    /// The claims of the token in the join, if it had one.
    claims: Option<Box<UserClaims>>,
    /// The rights under the current tokens. A later revocation need not update them, because it removes the member.
    rights: Rights,
    /// The meta with which the user is listed; `None` without the right `presence`. It is boxed, so that a member
    /// without presence takes less memory.
    meta: Option<Box<MemberMeta>>,
    /// The token that the server keeps asking for, because the member has joined with a stale one.
    awaited: Option<AwaitedToken>,
}

#[derive(Clone, Copy, PartialEq)]
enum AwaitedToken {
    OfSocket,
    OfJoin,
}

/// What a new token means for a member.
#[derive(Clone, Copy, PartialEq)]
enum Renewal {
    Stays,
    MustRejoin,
}

/// The payload of a join, and of a channel's `reauth`.
#[derive(Deserialize)]
struct JoinCredentials {
    token: Option<String>,
}

/// The part of a join's payload with which a returning client keeps its presence state.
#[derive(Deserialize)]
struct JoinState<'a> {
    #[serde(borrow)]
    phx_presence: Option<&'a RawValue>,
}

/// A client's push as it arrives.
pub(crate) struct IncomingPush {
    event: String,
    payload: Payload,
    check: PayloadCheck,
}

impl FromEvent for IncomingPush {
    fn from_event(event: &Name<'_>, payload: PayloadRef<'_>) -> Result<Self, PayloadError> {
        Self::from_checked_event(event, payload, PayloadCheck::Valid)
    }

    fn from_checked_event(
        event: &Name<'_>,
        payload: PayloadRef<'_>,
        check: PayloadCheck,
    ) -> Result<Self, PayloadError> {
        RawEvent::from_event(event, payload).map(|RawEvent { event, payload }| Self { event, payload, check })
    }
}

/// A client's push as the other members receive it: the payload of the event [`CLIENT_EVENT`].
#[derive(Serialize)]
struct RelayedPush<'a> {
    from: &'a str,
    event: &'a str,
    payload: &'a RawValue,
}

impl Channel for Member {
    type Socket = Client;
    type In = IncomingPush;

    const LOG_JOIN: Option<Level> = Some(Level::DEBUG);
    const ASKS_TO_RENEW: bool = true;

    async fn join(topic: &Topic, payload: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        let mut member = Self { claims: None, rights: Rights::default(), meta: None, awaited: None };
        if let Some(token) = token_in(&payload)? {
            match Box::pin(member.accept(&token, cx)).await {
                // Clients send the same token with each rejoin. If that token has expired, the join still succeeds if
                // the client has the right to join without it.
                Err(refusal) if is_expiry(&refusal) && member.current_rights(cx).join => {
                    member.ask_for(AwaitedToken::OfJoin, cx);
                }
                accepted => accepted.map_err(|refusal| name_the_right(refusal, topic))?,
            }
        }
        member.rights = member.current_rights(cx);
        if !member.rights.join {
            let has_expired = |claims: &UserClaims| has_expired_in(cx.endpoint(), &claims.sub, topic, claims.issued_at);
            let of_socket = cx.socket().claims.lock();
            return Err(cx.state().refuse_join(topic, [of_socket.as_ref(), member.claims.as_deref()], has_expired));
        }
        // The join still succeeds, because a backend can broadcast to a topic with such a name.
        if is_pattern(topic.as_str()) {
            let _client = name_in_log(cx);
            warn_throttled!(topic = topic.as_str(), "a join takes no patterns: the client gets only this exact topic");
        }
        member.watch_tokens(cx);
        if !member.rights.watch {
            return Ok(Joined::from(member).deaf_to(HIDDEN_WITHOUT_PRESENCE));
        }
        member.meta = member.current_meta(state_in(&payload), cx).map(Box::new);
        match &member.meta {
            Some(meta) => {
                let tracked = cx.join_presence(sub(cx).to_owned(), meta.to_json()).await;
                tracked.map_err(|error| refuse_presence(error, cx))?;
            }
            None => Box::pin(cx.push_presences()).await,
        }
        Ok(Joined::from(member).deaf_to(HIDDEN))
    }

    async fn handle_in(&mut self, push: IncomingPush, cx: &mut Context<Self>) -> Outcome {
        // The event `reauth` arrives here only if the channel has no expiry, and otherwise goes to the callback
        // `reauth`. It must not be relayed, because its payload has a token, which nobody else may see.
        if push.event == events::REAUTH {
            let renewed = Box::pin(self.reauth(push.payload.clone(), cx)).await;
            return reply_with(renewed.inspect_err(|refusal| log_refused_renewal(cx, refusal, &push.payload)));
        }
        if !self.rights.send {
            return Outcome::from(missing("send", cx));
        }
        if push.event == events::PRESENCE {
            return reply_with(self.set_state(&push.payload, cx));
        }
        reply_with(relay(&push, cx))
    }

    async fn reauth(&mut self, payload: Payload, cx: &mut Context<Self>) -> Result<(), Refusal> {
        self.accept(&token_in(&payload)?.ok_or(TokenError::Missing)?, cx).await?;
        self.watch_tokens(cx);
        if self.follow_claims(cx) == Renewal::MustRejoin {
            cx.expire_in(Duration::ZERO);
        }
        Ok(())
    }

    async fn handle_socket_renewal(&mut self, cx: &mut Context<Self>) -> Outcome {
        if self.awaited == Some(AwaitedToken::OfSocket) && !is_socket_revoked(cx) {
            self.awaited = None;
            cx.expire_in(Duration::MAX);
        }
        match self.follow_claims(cx) {
            Renewal::Stays => Outcome::NoReply,
            Renewal::MustRejoin => Outcome::stop(Reason::Expired),
        }
    }
}

impl Member {
    /// Adds the rights of `token` to this channel.
    async fn accept(&mut self, token: &str, cx: &mut Context<Self>) -> Result<(), Refusal> {
        let client = name_in_log(cx).exit();
        let claims = cx.state().verify(Some(token), cx.endpoint()).instrument(client).await?;
        if cx.socket_id() != Some(&claims.sub) {
            let claim = &cx.state().names.user;
            return Err(Refusal::reason(format!(
                "the token of a join needs the same {claim} as the token of its socket"
            )));
        }
        self.claims = Some(Box::new(claims));
        Ok(())
    }

    /// Ends the channel when its token expires, or asks for a new token in place of one that is revoked for this topic.
    fn watch_tokens(&mut self, cx: &mut Context<Self>) {
        if self.claims.take_if(|claims| is_revoked(claims, cx)).is_some() {
            self.ask_for(AwaitedToken::OfJoin, cx);
        } else if let Some(claims) = &self.claims {
            self.awaited = None;
            cx.expire_at(claims.expires_at);
        } else if self.awaited.is_none() && is_socket_revoked(cx) {
            self.ask_for(AwaitedToken::OfSocket, cx);
        }
    }

    /// Starts to ask the client for a new token. The requests start only once, so that their pauses keep growing while
    /// the client answers with stale tokens.
    fn ask_for(&mut self, token: AwaitedToken, cx: &mut Context<Self>) {
        if self.awaited.replace(token).is_none() {
            ask_for_credentials(cx);
        }
    }

    /// Returns the rights of the tokens that are not revoked for this topic. Each token is judged by its own `iat`.
    fn current_rights(&self, cx: &Context<Self>) -> Rights {
        let is_valid = |claims: &&UserClaims| !is_revoked(claims, cx);
        let of_socket = cx.socket().claims.lock();
        let tokens = [of_socket.as_ref().filter(is_valid), self.claims.as_deref().filter(is_valid)];
        cx.state().rights(cx.topic(), tokens)
    }

    /// Returns the meta of the user's presence under the current tokens, or `None` without the right `presence`. The
    /// `info` of the join's token takes precedence over that of the socket's token. `state` needs the right `send`.
    fn current_meta(&self, state: Option<ClientState>, cx: &Context<Self>) -> Option<MemberMeta> {
        if !self.rights.presence {
            return None;
        }
        let of_socket = cx.socket().claims.lock();
        let join_info = self.claims.as_deref().and_then(UserClaims::info);
        let socket_info = of_socket.as_ref().and_then(UserClaims::info);
        let info = join_info.or(socket_info).map_or("{}", RawValue::get).into();
        Some(MemberMeta { info, state: if self.rights.send { state } else { None } })
    }

    /// Handles `phx_presence`.
    fn set_state(&mut self, payload: &Payload, cx: &mut Context<Self>) -> Result<(), Refusal> {
        let Some(meta) = &self.meta else { return Err(missing("presence", cx)) };
        let state = ClientState::read(payload.as_json()).map_err(Refusal::reason)?;
        let meta = MemberMeta { info: meta.info.clone(), state };
        self.update_meta(meta, cx).map_err(|error| refuse_presence(error, cx))
    }

    /// Lists the user with `meta`. The other members get a diff only if it has changed.
    fn update_meta(&mut self, meta: MemberMeta, cx: &mut Context<Self>) -> Result<(), TrackError> {
        if self.meta.as_deref() != Some(&meta) {
            cx.update(sub(cx).to_owned(), meta.to_json())?;
            self.meta = Some(Box::new(meta));
        }
        Ok(())
    }

    /// Applies a new token to the member's rights and presence.
    fn follow_claims(&mut self, cx: &mut Context<Self>) -> Renewal {
        let before = self.rights;
        self.rights = self.current_rights(cx);
        // Only a join can choose the broadcasts that a member gets, and whether it is listed.
        if !self.rights.join || self.rights.watch != before.watch || self.rights.presence != before.presence {
            return Renewal::MustRejoin;
        }
        let state = self.meta.as_ref().and_then(|meta| meta.state.clone());
        let loses_state = state.is_some() && !self.rights.send;
        let Some(meta) = self.current_meta(state, cx) else { return Renewal::Stays };
        match self.update_meta(meta, cx) {
            Ok(()) => Renewal::Stays,
            // A full server would refuse a new join, too. So the member keeps its old meta until the next token.
            Err(TrackError::NoMemory) if !loses_state => Renewal::Stays,
            Err(_) => Renewal::MustRejoin,
        }
    }
}

fn missing(right: &str, cx: &Context<Member>) -> Refusal {
    let topic = cx.topic().as_str();
    let reason = format!("missing the permission {right} in {topic}");
    Refusal::with(json!({ "reason": reason, "topic": topic, "right": right }))
}

/// The conversion of the error logs a reached limit.
fn refuse_presence(error: TrackError, cx: &Context<Member>) -> Refusal {
    name_in_log(cx).exit().in_scope(|| Refusal::from(error))
}

/// The presence state in the payload of a join. An invalid one is ignored, because it must not cost the client its join.
fn state_in(join: &Payload) -> Option<ClientState> {
    let JoinState { phx_presence } = join.parse().ok()?;
    ClientState::read(Some(phx_presence?.get())).ok()?
}

fn reply_with(result: Result<(), Refusal>) -> Outcome {
    match result {
        Ok(()) => Outcome::ok(json!({})),
        Err(refusal) => Outcome::from(refusal),
    }
}

/// Sends a push to the other members.
fn relay(push: &IncomingPush, cx: &Context<Member>) -> Result<(), Refusal> {
    let payload = check_push(push, cx.state().max_push_bytes).map_err(Refusal::reason)?;
    let event = &push.event;
    let from = sub(cx);
    admit_relay(cx, CLIENT_EVENT, from.len() + event.len() + payload.get().len())?;
    let sent = cx.try_broadcast_from(CLIENT_EVENT, RelayedPush { from, event, payload });
    sent.map_err(|error| refuse_relay(&error))
}

/// The client learns only whether a retry may help. The cause stays in the log, because it may reveal how the server is
/// set up.
fn refuse_relay(error: &BroadcastError) -> Refusal {
    let is_too_large =
        matches!(error, BroadcastError::TooLarge(_) | BroadcastError::Adapter(AdapterError::TooLarge(_)));
    Refusal::with(json!({ "reason": "the push has not reached all members", "retry": !is_too_large }))
}

/// Returns the JSON of a push that may be relayed.
fn check_push(push: &IncomingPush, max_bytes: usize) -> Result<&RawValue, String> {
    let IncomingPush { event, payload, check } = push;
    if events::is_reserved(event) {
        return Err(format!("the event {:?} is reserved by the protocol", shorten(event)));
    }
    let Payload::Json(payload) = payload else { return Err("expected JSON as the payload, found bytes".into()) };
    let bytes = event.len() + payload.get().len();
    if bytes > max_bytes {
        return Err(format!("expected at most {max_bytes} bytes in event and payload, found {bytes}"));
    }
    if *check != PayloadCheck::Readable {
        check_readable(payload.get())?;
    }
    Ok(payload)
}

fn token_in(payload: &Payload) -> Result<Option<String>, Refusal> {
    let credentials = payload.parse::<Option<JoinCredentials>>();
    let credentials =
        credentials.map_err(|_| Refusal::reason("expected an object, with a string or nothing as token"))?;
    Ok(credentials.and_then(|credentials| credentials.token).filter(|token| !token.is_empty()))
}

/// Marks the refusal of a join's token as a missing right, so that clients fetch further tokens less and less often.
fn name_the_right(refusal: Refusal, topic: &str) -> Refusal {
    if is_expiry(&refusal) || refusal.retry_after().is_some() {
        return refusal;
    }
    Refusal::with(json!({ "reason": refusal.to_string(), "topic": topic, "right": "join", "stale": "token" }))
}

fn is_revoked(claims: &UserClaims, cx: &Context<Member>) -> bool {
    is_revoked_in(cx.endpoint(), &claims.sub, cx.topic(), claims.issued_at)
}

fn is_socket_revoked(cx: &Context<Member>) -> bool {
    cx.socket().claims.lock().as_ref().is_some_and(|claims| is_revoked(claims, cx))
}

fn is_expiry(refusal: &Refusal) -> bool {
    refusal.as_reason() == Some(TokenError::Expired.to_string())
}

/// The id of the user; empty for a client without a token.
fn sub(cx: &Context<Member>) -> &str {
    cx.socket_id().unwrap_or_default()
}
