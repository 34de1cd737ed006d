//! A channel of Supabase Realtime: joins, events, tokens and their expiry. Clients expect the reply to a join first, so
//! `handle_info` sends everything that follows it. Codes and texts of errors are those of Realtime, which clients know.

use std::marker::PhantomData;
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::timeout;
use wingbeat_base::alarms::AlarmTime;
use wingbeat_base::{ExpiryTime, warn_throttled};
use wingbeat_channels::hooks::InfoAlarm;
use wingbeat_channels::{Channel, Context, Info, Joined, Outcome, Payload, RawEvent, Reason, Refusal, Topic};

use crate::broadcast::Broadcaster;
use crate::claims::Claims;
use crate::join::RealtimeJoin;
use crate::keys::TokenError;
use crate::policy::Grants;
use crate::presence::ClientPresence;
use crate::replay::{ReplayRequest, ReplayState};
use crate::socket::RealtimeSocket;
use crate::system::{ERROR, NO_POSTGRES_CHANGES, NO_REPLICATION, SYSTEM, SystemMessage, WARNING};
use crate::topic::{MAX_TOPIC_BYTES, is_private, name_of, unscope};
use crate::user_broadcast::BROADCAST;

/// The event that reports changes of presence.
const PRESENCE_DIFF: &str = "presence_diff";

/// The message to a client whose channel ends because it exceeded `max_events_per_second`.
pub(crate) const TOO_MANY_EVENTS: &str = "Too many messages per second";

/// One client's channel, for a public or a private topic. Mounted by [`Supabase`](crate::Supabase::mount).
pub(crate) struct RealtimeChannel<A> {
    grants: Grants,
    broadcaster: Broadcaster,
    presence: ClientPresence,
    /// The hash of the channel's current token.
    token_hash: u64,
    /// Ends the channel when the token expires.
    expiry: Option<ExpiryTimer>,
    /// Set if the client requested older broadcasts. This channel then pushes all broadcasts to the client itself, the
    /// old and the new.
    replay: Option<Box<ReplayState>>,
    _state: PhantomData<fn() -> A>,
}

type Cx<A> = Context<RealtimeChannel<A>>;

/// The info that a channel sends to itself in `join`. Handling it sends what must follow the reply.
struct JoinAnswered {
    asks_for_changes: bool,
    awaits_replication: bool,
}

impl<A: Send + Sync + 'static> Channel for RealtimeChannel<A> {
    type Socket = RealtimeSocket<A>;
    type In = RawEvent;

    const REPLACES_PRESENCE_DIFFS: bool = false;

    async fn join(topic: &Topic, payload: Payload, cx: &mut Cx<A>) -> Result<Joined<Self>, Refusal> {
        let join = RealtimeJoin::read(payload.parse()?);
        let name = name_of(topic);
        let is_private = is_private(topic);
        let replay = check_request(&join, topic, cx)?;

        // Verify the token, and find out what it allows. The token can expire while `authorize` runs.
        let (claims, token_hash) =
            bearer(join.access_token.as_deref(), cx).map_err(|error| refusal(error.code(), error))?;
        let expiry = ExpiryTimer::of(&claims, cx);
        let grants = if is_private { authorize(&claims, cx).await } else { Grants::ALL };
        if expiry.as_ref().is_some_and(ExpiryTimer::is_due) {
            return Err(refusal(TokenError::Expired(0).code(), TokenError::Expired(0)));
        }
        if !grants.reads_any() || (replay.is_some() && !grants.broadcast_read) {
            let why = format!("You do not have permissions to read from this Channel topic: {name}");
            return Err(refusal("Unauthorized", why));
        }

        // The join is allowed. Messages that must follow its reply are sent when the channel handles `JoinAnswered`.
        let asks_for_changes = !join.postgres_changes.is_empty();
        let presence = ClientPresence::new(&join, grants);
        let awaits_replication = join.awaits_replication;
        let replay = replay.map(|replay| ReplayState::begin(replay, cx).map(Box::new)).transpose();
        let replay = replay.map_err(|error| refusal("UnableToReplayMessages", error))?;
        if asks_for_changes || awaits_replication || presence.shows_state() || replay.is_some() {
            let sent = cx.handle().info(JoinAnswered { asks_for_changes, awaits_replication });
            sent.map_err(|error| refusal("UnknownErrorOnChannel", error))?;
        }

        // With a replay, the channel forwards the broadcasts itself, so the client must not also get them directly.
        let receives_broadcasts = grants.broadcast_read && replay.is_none();
        let deaf_to = deaf_to(receives_broadcasts, presence.shows_state());
        let channel = Self {
            grants,
            broadcaster: Broadcaster::new(&join),
            presence,
            token_hash,
            expiry,
            replay,
            _state: PhantomData,
        };
        Ok(Joined::with(channel, json!({ "postgres_changes": with_ids(join.postgres_changes) })).deaf_to(deaf_to))
    }

    async fn handle_in(&mut self, RawEvent { event, payload }: RawEvent, cx: &mut Cx<A>) -> Outcome {
        // The expiry is checked here, too, because pushes that have waited in the mailbox are handled before the
        // timer's info.
        if self.expiry.as_ref().is_some_and(ExpiryTimer::is_due) {
            return shut_down_expired(cx);
        }
        match event.as_str() {
            BROADCAST => self.broadcaster.handle(payload, self.grants, cx),
            "presence" => self.presence.handle(&payload, self.grants, cx),
            "access_token" => self.renew(&payload, cx).await,
            _ => {
                tracing::debug!(topic = ?cx.topic(), socket_id = cx.socket_id(), "a client sent an event that Realtime does not have");
                Outcome::NoReply
            }
        }
    }

    async fn handle_info(&mut self, info: Info, cx: &mut Cx<A>) -> Outcome {
        if self.expiry.as_ref().is_some_and(ExpiryTimer::is_due) {
            return shut_down_expired(cx);
        }
        match info.take() {
            Ok(JoinAnswered { asks_for_changes, awaits_replication }) => {
                if let Some(replay) = &mut self.replay {
                    replay.send(cx);
                }
                if asks_for_changes {
                    let _client = wingbeat_channels::hooks::name_in_log(cx);
                    warn_throttled!(
                        topic = ?cx.topic(),
                        "a client asks for postgres_changes, which are not supported: it gets no changes of the database"
                    );
                    push_error(cx, "postgres_changes", NO_POSTGRES_CHANGES);
                }
                if awaits_replication {
                    push_error(cx, "system", NO_REPLICATION);
                }
                self.presence.show_state(cx).await;
                Outcome::NoReply
            }
            // This ignores the info of an old token's timer. The check at the start of this function has found the
            // current token valid, so the client has renewed it in time.
            Err(info) => {
                if let Some(replay) = &mut self.replay
                    && let Ok(broadcast) = info.take()
                {
                    replay.pass_on(broadcast, cx);
                }
                Outcome::NoReply
            }
        }
    }
}

impl<A: Send + Sync + 'static> RealtimeChannel<A> {
    /// Handles a new token for a joined channel. Realtime sends no reply to this event.
    async fn renew(&mut self, payload: &Payload, cx: &mut Cx<A>) -> Outcome {
        #[derive(Deserialize)]
        struct Renewal {
            access_token: Option<String>,
        }
        let token = payload.parse().ok().and_then(|Renewal { access_token }| access_token);
        let Some(token) = token else { return Outcome::NoReply };
        // Clients repeat the token with every heartbeat. An unchanged token is ignored, because it was verified when it
        // was new.
        let hash = own_token(&token).map_or(cx.socket().key_hash, |token| cx.socket().dialect.hash(token));
        if hash == self.token_hash {
            return Outcome::NoReply;
        }
        if !cx.socket().may_renew() {
            return shut_down(cx, "Too many access tokens per second");
        }
        let (claims, hash) = match bearer(Some(&token), cx) {
            Ok(bearer) => bearer,
            Err(error) => return shut_down(cx, &error.to_string()),
        };
        if is_private(cx.topic()) {
            // The policy must answer before the old token expires. The timer's info cannot end the channel while
            // this callback runs, so the client would otherwise get broadcasts beyond the expiry.
            let left = self.expiry.as_ref().map_or(Duration::MAX, |expiry| expiry.at.remaining());
            let Ok(grants) = timeout(left, authorize(&claims, cx)).await else { return shut_down_expired(cx) };
            if grants.lost_reading(self.grants) {
                let name = name_of(cx.topic());
                let message = format!("You no longer have permission to read from this Channel topic: {name}");
                return shut_down(cx, &message);
            }
            if self.grants.presence_write && !grants.presence_write {
                self.presence.untrack(cx);
            }
            // Only the rights to write are updated. New rights to read take effect at the next join, because the join
            // decides which events the client receives.
            self.grants = Grants {
                broadcast_write: grants.broadcast_write,
                presence_write: grants.presence_write,
                ..self.grants
            };
        }
        self.token_hash = hash;
        self.expiry = ExpiryTimer::of(&claims, cx);
        Outcome::NoReply
    }
}

/// Checks a join apart from its token, and returns the replay that it requests. The client is told only the first
/// reason to refuse it. The join counts towards the client's rate limit once its topic is known to be valid.
fn check_request<A: Send + Sync + 'static>(
    join: &RealtimeJoin,
    topic: &Topic,
    cx: &Cx<A>,
) -> Result<Option<ReplayRequest>, Refusal> {
    let limits = &cx.socket().dialect.limits;
    let is_private = is_private(topic);
    if join.is_private.is_none() {
        return Err(refusal("InvalidJoinPayload", "private is neither true nor false"));
    }
    if name_of(topic).is_empty() {
        return Err(refusal("TopicNameRequired", "You must provide a topic name"));
    }
    if unscope(topic).len() > MAX_TOPIC_BYTES {
        return Err(refusal("TopicNameTooLong", "A topic may have 255 bytes, `realtime:` included"));
    }
    if !cx.socket().may_join() {
        return Err(refusal("ClientJoinRateLimitReached", "Too many joins per second"));
    }
    if cx.socket().dialect.is_private_only && !is_private {
        return Err(refusal("PrivateOnly", "This project only allows private channels"));
    }
    let replay = ReplayRequest::of(join, is_private, cx.socket().dialect.keeps(topic));
    let replay = replay.map_err(|why| refusal("UnableToReplayMessages", why))?;
    if join.waits_for_changes && !join.postgres_changes.is_empty() {
        return Err(refusal("UnableToSubscribeToPostgres", NO_POSTGRES_CHANGES));
    }
    if join.presence_key.as_ref().is_some_and(|key| key.len() > limits.max_presence_key_bytes) {
        return Err(refusal("InvalidJoinPayload", "The presence key is too long"));
    }
    Ok(replay)
}

/// Returns the token, unless it is blank or an API key (`sb_..`), which `supabase-js` sends while no user is signed in.
fn own_token(token: &str) -> Option<&str> {
    Some(token.trim()).filter(|token| !token.is_empty() && !token.starts_with("sb_"))
}

/// Verifies the channel's token, and returns its claims and its hash. If the channel has no token, the token or API key
/// that the client connected with applies.
fn bearer<A: Send + Sync + 'static>(token: Option<&str>, cx: &Cx<A>) -> Result<(Claims, u64), TokenError> {
    let socket = cx.socket();
    let own = token.and_then(own_token);
    let hash = own.map_or(socket.key_hash, |token| socket.dialect.hash(token));
    let keys = socket.dialect.keys.current();
    match own {
        Some(token) if hash != socket.key_hash => keys.verify(token).map(|claims| (claims, hash)),
        // The signature was verified when the client connected, but the token may have expired since.
        _ => keys.remaining(&socket.claims).map(|_| (socket.claims.clone(), hash)),
    }
}

async fn authorize<A: Send + Sync + 'static>(claims: &Claims, cx: &Cx<A>) -> Grants {
    cx.socket().dialect.policy.authorize(claims, name_of(cx.topic())).await
}

/// Builds a refusal in Realtime's format, `CODE: reason`.
fn refusal(code: &str, why: impl std::fmt::Display) -> Refusal {
    Refusal::reason(format_args!("{code}: {why}"))
}

/// Returns the events that the client must not receive from its topic.
fn deaf_to(receives_broadcasts: bool, receives_presence: bool) -> &'static [&'static str] {
    match (receives_broadcasts, receives_presence) {
        (true, true) => &[],
        (true, false) => &[PRESENCE_DIFF],
        (false, true) => &[BROADCAST],
        (false, false) => &[BROADCAST, PRESENCE_DIFF],
    }
}

/// Returns the `postgres_changes` filters unchanged, each with an id. Clients compare them with their own, and
/// unsubscribe if one is missing.
fn with_ids(changes: Vec<serde_json::Map<String, Value>>) -> Vec<serde_json::Map<String, Value>> {
    let number = |(id, mut change): (u64, serde_json::Map<String, Value>)| {
        change.insert("id".to_owned(), id.into());
        change
    };
    (1..).zip(changes).map(number).collect()
}

/// Sends the client a `system` message with an error. The channel continues.
pub(crate) fn push_error<A: Send + Sync + 'static>(cx: &mut Cx<A>, extension: &'static str, message: &str) {
    let status = if cx.socket().is_v1 { WARNING } else { ERROR };
    push_system(cx, extension, status, message);
}

fn push_system<A: Send + Sync + 'static>(cx: &mut Cx<A>, extension: &'static str, status: &'static str, message: &str) {
    let topic = cx.topic().clone();
    cx.push(SYSTEM, &SystemMessage { extension, status, message, channel: name_of(&topic) });
}

/// Sends the client the reason, then ends the channel. The client receives `phx_close`, after which it does not rejoin.
pub(crate) fn shut_down<A: Send + Sync + 'static>(cx: &mut Cx<A>, message: &str) -> Outcome {
    tracing::debug!(topic = ?cx.topic(), socket_id = cx.socket_id(), message, "ChannelShutdown");
    push_system(cx, "system", ERROR, message);
    Outcome::stop(Reason::Normal)
}

fn shut_down_expired<A: Send + Sync + 'static>(cx: &mut Cx<A>) -> Outcome {
    shut_down(cx, &TokenError::Expired(0).to_string())
}

/// Sends the channel an info when its token expires. Dropping this value cancels it.
struct ExpiryTimer {
    at: ExpiryTime,
    _alarm: InfoAlarm,
}

impl ExpiryTimer {
    /// Starts the timer. Returns `None` if the claims never expire.
    fn of<A: Send + Sync + 'static>(claims: &Claims, cx: &Cx<A>) -> Option<Self> {
        let remaining = cx.socket().dialect.keys.current().remaining(claims).unwrap_or(Some(Duration::ZERO));
        let at = ExpiryTime::now().checked_add(remaining?)?;
        Some(Self { at, _alarm: InfoAlarm::set(cx, at) })
    }

    fn is_due(&self) -> bool {
        self.at.has_passed()
    }
}
