//! Implements `broadcast.replay`: a client that joins a private channel receives the recent broadcasts, then the new
//! ones.
//!
//! The client must receive each broadcast once and in order, even if others broadcast during its join. Only the channel
//! knows what the client has received. So the channel subscribes to its own topic and forwards the new broadcasts. For
//! clients without a replay, broadcasts do not pass through the channel.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ring::digest::{Context as Digest, SHA256};
use serde::Serialize;
use serde_json::value::RawValue;
use serde_json::{Map, Value, json};
use wingbeat_channels::hooks::{KeptAt, kept_at};
use wingbeat_channels::{Broadcast, Context, Payload, SubscribeError};
use wingbeat_phoenix::hooks::from_json;

use crate::channel::RealtimeChannel;
use crate::join::RealtimeJoin;
use crate::system::NOT_KEPT;
use crate::user_broadcast::{BROADCAST, UserBroadcast};

/// The largest number of broadcasts in one replay, and the default.
const MAX_MESSAGES: usize = 25;

/// Why the server refuses a replay.
const PUBLIC: &str = "Replay is not allowed for public channels";
const MALFORMED: &str = "Replay params are not valid";

/// The broadcasts that a client requests: `{"since": <milliseconds since 1970>, "limit": 25}`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReplayRequest {
    since: SystemTime,
    limit: usize,
}

impl ReplayRequest {
    /// Reads the request of a join. Returns `None` if there is none, or if the client requests missed messages with
    /// `phx_history`, which replaces it.
    ///
    /// # Errors
    /// Why the server refuses the replay, as text for the client.
    pub(crate) fn of(join: &RealtimeJoin, is_private: bool, is_kept: bool) -> Result<Option<Self>, &'static str> {
        let Some(replay) = &join.replay else { return Ok(None) };
        if !is_private {
            return Err(PUBLIC);
        }
        let request = Self::read(replay).ok_or(MALFORMED)?;
        if !is_kept {
            return Err(NOT_KEPT);
        }
        if join.recovers { Ok(None) } else { Ok(Some(request)) }
    }

    fn read(replay: &Map<String, Value>) -> Option<Self> {
        let since = replay.get("since")?.as_i64()?;
        let limit = match replay.get("limit") {
            None | Some(Value::Null) => MAX_MESSAGES,
            Some(limit) => usize::try_from(limit.as_i64()?.max(1)).ok()?.min(MAX_MESSAGES),
        };
        let since = UNIX_EPOCH.checked_add(Duration::from_millis(since.try_into().unwrap_or_default()))?;
        Some(Self { since, limit })
    }
}

/// The state of one client's replay.
pub(crate) enum ReplayState {
    /// The join is not answered yet. New broadcasts wait in `early`.
    Joining { request: ReplayRequest, early: Vec<Broadcast> },
    /// The replay was sent. The broadcasts in `replayed` may still arrive through the subscription and must not be sent
    /// twice.
    Live { replayed: Vec<Option<KeptAt>> },
}

impl ReplayState {
    /// Subscribes the channel to its topic. Must be called in `join`, so that no broadcast is missed between the join
    /// and the replay.
    pub(crate) fn begin<A: Send + Sync + 'static>(
        request: ReplayRequest,
        cx: &mut Context<RealtimeChannel<A>>,
    ) -> Result<Self, SubscribeError> {
        cx.subscribe(cx.topic().clone())?;
        Ok(Self::Joining { request, early: Vec::new() })
    }

    /// Sends the requested broadcasts. Must be called after the reply to the join.
    pub(crate) fn send<A: Send + Sync + 'static>(&mut self, cx: &Context<RealtimeChannel<A>>) {
        let Self::Joining { request: ReplayRequest { since, limit }, early } = self else { return };
        let mut recent = cx.endpoint().history(cx.topic().clone());
        recent.retain(|broadcast| {
            broadcast.event() == BROADCAST && broadcast.sent_at().is_some_and(|sent_at| sent_at >= *since)
        });
        recent.drain(..recent.len().saturating_sub(*limit));
        let replayed: Vec<_> = recent.iter().map(kept_at).collect();
        for broadcast in early.iter().filter(|broadcast| !replayed.contains(&kept_at(broadcast))) {
            cx.push(BROADCAST, broadcast.payload().clone());
        }
        for broadcast in &recent {
            cx.push(BROADCAST, marked(broadcast));
        }
        *self = Self::Live { replayed };
    }

    /// Forwards a new broadcast, unless the client has already received it.
    pub(crate) fn pass_on<A: Send + Sync + 'static>(&mut self, broadcast: Broadcast, cx: &Context<RealtimeChannel<A>>) {
        if broadcast.event() != BROADCAST {
            return;
        }
        match self {
            Self::Joining { early, .. } => early.push(broadcast),
            Self::Live { replayed } if replayed.contains(&kept_at(&broadcast)) => {}
            Self::Live { .. } => cx.push(BROADCAST, broadcast.payload().clone()),
        }
    }
}

/// Adds `meta.replayed` and `meta.id` to the payload, by which clients recognize a replayed broadcast.
fn marked(broadcast: &Broadcast) -> Payload {
    let payload = broadcast.payload();
    let meta = json!({ "id": id(broadcast), "replayed": true });
    let marked = match payload {
        Payload::Binary(bytes) => {
            UserBroadcast::parse(bytes).and_then(|broadcast| broadcast.with_metadata(&meta.to_string()))
        }
        Payload::Json(json) => mark(json, meta),
    };
    // The application may broadcast other formats, which stay unchanged.
    marked.unwrap_or_else(|| payload.clone())
}

/// Adds the field `meta` to the JSON object of a broadcast. The sender's own fields in it stay, also an `id`.
fn mark(json: &RawValue, mut meta: Value) -> Option<Payload> {
    #[derive(Serialize)]
    #[serde(untagged)]
    enum PayloadField<'a> {
        Sent(&'a RawValue),
        Added(Value),
    }
    let members: BTreeMap<String, &RawValue> = from_json(json.get()).ok()?;
    let given = members.get("meta").and_then(|meta| from_json::<Map<String, Value>>(meta.get()).ok());
    meta.as_object_mut()?.extend(given.into_iter().flatten().filter(|(name, _)| name != "replayed"));
    let mut members: BTreeMap<_, _> =
        members.into_iter().map(|(name, value)| (name, PayloadField::Sent(value))).collect();
    members.insert("meta".to_owned(), PayloadField::Added(meta));
    Payload::json(&members).ok()
}

/// Computes an id in the form of a UUID. It depends only on the broadcast, so it is the same in each replay and on each
/// node.
fn id(broadcast: &Broadcast) -> String {
    let sent_at = broadcast.sent_at().and_then(|sent_at| sent_at.duration_since(UNIX_EPOCH).ok()).unwrap_or_default();
    let mut digest = Digest::new(&SHA256);
    digest.update(&sent_at.as_nanos().to_be_bytes());
    digest.update(broadcast.topic().as_bytes());
    digest.update(match broadcast.payload() {
        Payload::Json(json) => json.get().as_bytes(),
        Payload::Binary(bytes) => bytes,
    });
    let digest = digest.finish();
    let mut bytes: [u8; 16] = digest.as_ref()[..16].try_into().expect("a digest has 32 bytes");
    // RFC 9562 §5.8: version 8 is for custom formats.
    bytes[6] = bytes[6] & 0x0f | 0x80;
    bytes[8] = bytes[8] & 0x3f | 0x80;
    let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
}
