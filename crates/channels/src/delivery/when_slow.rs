//! The policies for broadcasts to clients that read too slowly. Events of presence and of the Phoenix protocol are
//! never dropped, because a client that missed one would have a wrong state.

use std::borrow::Cow;
use std::collections::HashMap;
use std::collections::hash_map::RandomState;
use std::fmt;
use std::hash::BuildHasher;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, LazyLock};

use serde_json::value::RawValue;
use wingbeat_transport::hooks::{Shedding, WhenShed};

use super::broadcast::Broadcast;

/// The event that tells a slow client how many of a topic's broadcasts it has missed.
///
/// The payload is `{"count": ..}`, counted from the previous such event. Unless the connection closes, the received and
/// dropped broadcasts add up to the number that were sent.
pub const DROPPED: &str = "wingbeat_dropped";

/// The number of broadcasts of a topic that may wait for one client, if the topic may drop some.
const DEFAULT_MAX_MESSAGES: usize = 256;

/// The size of the droppable broadcasts of a topic that may wait for one client, in bytes. A connection can queue 1 MiB
/// by default, so this leaves space for other topics and for replies.
const DEFAULT_MAX_BYTES: usize = 256 << 10;

pub(super) const PRESENCE_DIFF: &str = "presence_diff";

/// The presence events, which no policy drops. A client that missed one would show users that have left, or a wrong
/// count. Diffs have a rule of their own, in `stale_lists.rs`.
const PRESENCE: [&str; 3] = ["presence_state", PRESENCE_DIFF, "presence_count"];

/// The prefix of events of the Phoenix protocol.
const PROTOCOL: &str = "phx_";

/// What to do with a topic's broadcasts when a client reads too slowly.
///
/// ```
/// # use wingbeat_channels::*;
/// # fn example<S: Socket, Logs: Channel<Socket = S>, Quotes: Channel<Socket = S>>(routes: &mut Routes<S>) {
/// routes.channel::<Logs>("logs:*").with_when_slow(WhenSlow::DropOldest);
/// routes.channel::<Quotes>("quotes:*").with_when_slow(WhenSlow::latest_by_field("symbol"));
/// # }
/// ```
///
/// Set this with [`RouteOptions::with_when_slow`](crate::RouteOptions::with_when_slow).
///
/// The server drops only whole broadcasts that it hasn't started writing, and the remaining messages arrive in order.
/// It never drops replies, pushes to one client, `phx_*` events, Pong or Close frames, `presence_state`,
/// `presence_diff` or `presence_count`. Under any policy, a slow client can get
/// [a new presence list](crate::Context::push_presences) in place of many diffs.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub enum WhenSlow {
    /// Closes the connection with code 1013 if the client doesn't catch up.
    ///
    /// The server queues a burst of up to 16 MiB for the client first. The client then reconnects and rejoins, so it
    /// never misses messages silently. Use this for topics that must not have gaps.
    #[default]
    Disconnect,
    /// Drops the oldest queued broadcasts. Use this for logs and feeds, where the newest messages matter most.
    DropOldest,
    /// Drops new broadcasts, but still delivers the queued ones. Use this if each message builds on earlier ones.
    DropNewest,
    /// Keeps only the newest broadcast for each key. Use this for values such as positions and prices.
    ///
    /// A newer broadcast moves to the end of the queue, so a key that changes faster than the client reads is delivered
    /// last.
    LatestByKey(BroadcastKey),
}

impl WhenSlow {
    /// Keeps only the newest broadcast for each event.
    #[must_use]
    pub fn latest_by_event() -> Self {
        Self::LatestByKey(BroadcastKey(KeySource::Event))
    }

    /// Keeps only the newest broadcast for each combination of event and `field` value.
    ///
    /// `field` names a top-level field of the payload. If a payload doesn't have that field, the event alone is the
    /// key.
    #[must_use]
    pub fn latest_by_field(field: impl Into<Cow<'static, str>>) -> Self {
        Self::LatestByKey(BroadcastKey(KeySource::Field(field.into())))
    }

    /// Keeps only the newest broadcast for each key that the `key` function returns.
    ///
    /// If the function returns `None` or panics, the broadcast doesn't replace any other, and is dropped only if the
    /// queue is full. The function runs only when a client is slow, and at most once per broadcast on each worker.
    #[must_use]
    pub fn latest_by(key: impl Fn(&Broadcast) -> Option<String> + Send + Sync + 'static) -> Self {
        Self::LatestByKey(BroadcastKey(KeySource::By(Arc::new(key))))
    }
}

/// Computes the key of a broadcast. A broadcast with the key `None` replaces no other.
type KeyFn = Arc<dyn Fn(&Broadcast) -> Option<String> + Send + Sync>;

/// Determines which queued broadcast a newer one replaces.
///
/// Choose the key with [`WhenSlow::latest_by_event`], [`WhenSlow::latest_by_field`] or [`WhenSlow::latest_by`].
#[derive(Clone, Debug)]
pub struct BroadcastKey(KeySource);

#[derive(Clone)]
enum KeySource {
    /// The event.
    Event,
    /// The event, and the value of this field of the payload.
    Field(Cow<'static, str>),
    /// The result of this function.
    By(KeyFn),
}

impl fmt::Debug for KeySource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Event => f.write_str("Event"),
            Self::Field(field) => f.debug_tuple("Field").field(field).finish(),
            Self::By(_) => f.write_str("By"),
        }
    }
}

impl KeySource {
    /// A 64-bit hash of the key. Only a few hundred broadcasts wait for one client, so a collision is extremely
    /// unlikely. The seed is random, so clients cannot cause one.
    fn of(&self, broadcast: &Broadcast) -> Option<u64> {
        static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);
        let event = broadcast.event();
        Some(match self {
            Self::Event => HASHER.hash_one(event),
            Self::Field(field) => match field_of(broadcast, field) {
                Some(value) => HASHER.hash_one((event, value)),
                None => HASHER.hash_one(event),
            },
            Self::By(key_of) => {
                let key = catch_unwind(AssertUnwindSafe(|| key_of(broadcast))).ok().flatten()?;
                HASHER.hash_one(key)
            }
        })
    }
}

/// The JSON text of a field in the payload.
fn field_of<'a>(broadcast: &'a Broadcast, field: &str) -> Option<&'a str> {
    let fields: HashMap<Cow<'_, str>, &RawValue> = broadcast.payload().parse().ok()?;
    Some(fields.get(field)?.get())
}

/// The options of a route for slow clients.
#[derive(Clone, Debug)]
pub(crate) struct SlowPolicy {
    pub(crate) when_slow: WhenSlow,
    pub(crate) max_messages: usize,
    pub(crate) max_bytes: usize,
    /// Events that must never be dropped, as set by the application.
    pub(crate) never_dropped: Vec<Box<str>>,
    /// If set, only these events may be dropped.
    pub(crate) only_dropped: Option<Vec<Box<str>>>,
    /// Whether clients get [`DROPPED`].
    pub(crate) reports_drops: bool,
}

impl Default for SlowPolicy {
    fn default() -> Self {
        Self {
            when_slow: WhenSlow::Disconnect,
            max_messages: DEFAULT_MAX_MESSAGES,
            max_bytes: DEFAULT_MAX_BYTES,
            never_dropped: Vec::new(),
            only_dropped: None,
            reports_drops: true,
        }
    }
}

impl SlowPolicy {
    pub(crate) fn drops(&self) -> bool {
        !matches!(self.when_slow, WhenSlow::Disconnect)
    }

    /// Whether a broadcast of `event` may be dropped.
    pub(crate) fn may_drop(&self, event: &str) -> bool {
        let is_needed = event.starts_with(PROTOCOL) || PRESENCE.contains(&event);
        self.drops()
            && !is_needed
            && !self.never_dropped.iter().any(|never| **never == *event)
            && self.only_dropped.as_ref().is_none_or(|events| events.iter().any(|only| **only == *event))
    }

    /// How the transport may drop `broadcast`.
    pub(crate) fn shedding(&self, broadcast: &Broadcast) -> Shedding {
        let when_shed = match &self.when_slow {
            // This method is never called for `Disconnect`, so any result will do for it.
            WhenSlow::Disconnect | WhenSlow::DropNewest => WhenShed::DropNewest,
            WhenSlow::DropOldest => WhenShed::DropOldest,
            WhenSlow::LatestByKey(key) => key.0.of(broadcast).map_or(WhenShed::DropOldest, WhenShed::LatestByKey),
        };
        Shedding { when_shed, max_messages: self.max_messages, max_bytes: self.max_bytes }
    }
}

#[cfg(test)]
mod tests {
    use wingbeat_phoenix::Payload;

    use super::*;

    fn broadcast(event: &str, json: &str) -> Broadcast {
        let payload = Payload::json(&serde_json::from_str::<serde_json::Value>(json).unwrap()).unwrap();
        Broadcast::new(Arc::default(), "t".into(), event, payload, None)
    }

    #[test]
    fn keys_tell_which_broadcasts_replace_each_other() {
        let keys = |key: &KeySource| {
            let of = |event, json| key.of(&broadcast(event, json));
            [
                of("a", r#"{"id":1}"#),
                of("a", r#"{"id":2}"#),
                of("b", r#"{"id":1}"#),
                of("a", r#"{"x":1}"#),
                of("a", r#"{"id":1,"y":2}"#),
            ]
        };
        let same = |key: KeySource, expected: [usize; 5]| {
            let keys = keys(&key);
            let first = keys.map(|key| keys.iter().position(|other| *other == key).unwrap());
            assert_eq!(first, expected, "{key:?}");
        };
        same(KeySource::Event, [0, 0, 2, 0, 0]);
        same(KeySource::Field("id".into()), [0, 1, 2, 3, 0]);
        let id = |broadcast: &Broadcast| Some(broadcast.payload().parse::<serde_json::Value>().ok()?["id"].to_string());
        same(KeySource::By(Arc::new(id)), [0, 1, 0, 3, 0]);
        assert_eq!(KeySource::By(Arc::new(|_| None)).of(&broadcast("a", "{}")), None);
        assert_eq!(KeySource::By(Arc::new(|_| panic!("asked for"))).of(&broadcast("a", "{}")), None);
    }

    #[test]
    fn what_must_not_be_missed_is_not_dropped() {
        let slow = SlowPolicy {
            when_slow: WhenSlow::DropOldest,
            never_dropped: vec!["order".into()],
            ..SlowPolicy::default()
        };
        for (event, may_drop) in [
            ("tick", true),
            ("order", false),
            ("presence_diff", false),
            ("presence_state", false),
            ("presence_count", false),
            ("phx_close", false),
        ] {
            assert_eq!(slow.may_drop(event), may_drop, "{event}");
        }
        assert!(!SlowPolicy::default().may_drop("tick"));
    }
}
