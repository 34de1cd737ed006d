//! How presence works in the topics of each pattern, and its limits. Also calls the application's `fetch`: if it panics
//! or takes too long, clients still get the presences, without the data that it adds.

use std::any::TypeId;
use std::fmt;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::RwLock;
use tokio::sync::Semaphore;
use wingbeat_base::warn_throttled;
use wingbeat_phoenix::Topic;
use wingbeat_phoenix::hooks::TopicPattern;

use super::consumer::TrackerRunner;
use super::presences::Presences;
use super::{Presence, Tracker};
use crate::callback::{catch, within};
use crate::cluster::BoxFuture;

/// The longest time that an option can have, 30 years. Adding it to the current time cannot overflow.
const LONGEST: Duration = Duration::from_hours(30 * 365 * 24);

/// Selects what clients get about the presences of a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PresenceMode {
    /// Clients get all presences in `presence_state`, then the changes in `presence_diff`.
    Full,
    /// Clients get only the number of presences: `presence_count` with `{"keys": n, "metas": m}`, whenever it changes.
    /// This is for topics with too many members for a list.
    CountOnly,
    /// Clients get nothing. [`Tracker`](super::Tracker)s get diffs, and the server can list and count presences.
    ServerOnly,
}

/// Options and limits for a topic's presence list.
///
/// ```
/// # use std::time::Duration;
/// # use wingbeat_channels::*;
/// // A user who reconnects within 5 s stays in the list.
/// let options = PresenceOptions::new().with_linger(Duration::from_secs(5));
/// let endpoint = Endpoint::new(Config::new()).with_presence("chat:*", options);
/// ```
///
/// This type implements [`Presence`] without adding any data, so you can use it wherever a `Presence` is expected.
#[derive(Clone)]
pub struct PresenceOptions {
    pub(crate) mode: PresenceMode,
    pub(crate) window: Duration,
    pub(crate) linger: Duration,
    pub(crate) max_meta_bytes: usize,
    pub(crate) max_key_bytes: usize,
    pub(crate) max_keys_per_channel: usize,
    pub(crate) max_metas_per_topic: usize,
    pub(crate) max_metas_per_key: usize,
    /// The time limit for [`Presence::fetch`] and [`Tracker::handle_diff`](super::Tracker::handle_diff).
    ///
    /// Default: 5 s. After that, the server cancels the call at its `await`, and clients receive the metas without the
    /// data from `fetch`. A `fetch` call can also be queued behind other calls for this long before it starts.
    pub callback_timeout: Duration,
    pub(crate) max_fetches: usize,
}

impl Default for PresenceOptions {
    fn default() -> Self {
        Self {
            mode: PresenceMode::Full,
            window: Duration::from_millis(50),
            linger: Duration::ZERO,
            max_meta_bytes: 4 << 10,
            max_key_bytes: 255,
            max_keys_per_channel: 16,
            max_metas_per_topic: 100_000,
            max_metas_per_key: 1_000,
            callback_timeout: Duration::from_secs(5),
            max_fetches: 64,
        }
    }
}

impl PresenceOptions {
    /// Creates the default options, which send clients the full list (`presence_state`) and then diffs
    /// (`presence_diff`).
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates options that send clients only the number of presences.
    ///
    /// Clients receive a `presence_count` event with `{"keys": n, "metas": m}` whenever the count changes. Use this for
    /// topics that have too many members for a full list. Because every member receives the list, 5,000 users generate
    /// more than 2 GB of traffic, even with small metas.
    #[must_use]
    pub fn count_only() -> Self {
        Self { mode: PresenceMode::CountOnly, ..Self::default() }
    }

    /// Creates options that send clients nothing.
    ///
    /// [`Tracker`]s still receive diffs, and the server can still list and count presences.
    #[must_use]
    pub fn server_only() -> Self {
        Self { mode: PresenceMode::ServerOnly, ..Self::default() }
    }

    /// Sets the minimum interval between two diffs for a topic.
    ///
    /// Default: 50 ms. Changes within the interval are batched, but the first change after a quiet period is sent
    /// immediately. If the interval is zero, each change is sent separately, as in Phoenix.
    #[must_use]
    pub fn with_window(self, window: Duration) -> Self {
        Self { window, ..self }
    }

    /// Sets how long a presence stays in the list after its connection closes.
    ///
    /// Default: zero, so a presence is removed as soon as its connection closes.
    ///
    /// If the same key is tracked again within this time, clients see neither a leave nor a join. The new presence
    /// takes over the lingering one, so each key must belong to a single user.
    ///
    /// Presences don't linger when the client leaves the topic, is logged out, or has a token that expires. Server-sent
    /// events are an exception: those clients have to reconnect every time they get a new token, so their presences do
    /// linger after a token expires.
    ///
    /// # With several nodes
    /// If the user reconnects to a different node, clients receive a join for the new presence and a leave for the old
    /// one, and the key stays in the list. Clients may see both metas for up to 3 s.
    ///
    /// When a node shuts down, the other nodes keep each of its presences for the linger time, unless the key has
    /// another presence in the topic (even a lingering one). The stopping node doesn't wait for this, so its own
    /// trackers see the presences leave.
    #[must_use]
    pub fn with_linger(self, linger: Duration) -> Self {
        Self { linger, ..self }
    }

    /// Sets the maximum size of a meta (as JSON) and of a key, in bytes.
    ///
    /// Default: 4 KiB and 255 bytes. Above these limits, tracking fails.
    ///
    /// A meta that is larger than [`Adapter::max_envelope_bytes`](crate::pubsub::Adapter::max_envelope_bytes) isn't
    /// sent to other nodes, and the server logs an error.
    #[must_use]
    pub fn with_max_bytes(self, max_meta_bytes: usize, max_key_bytes: usize) -> Self {
        Self { max_meta_bytes, max_key_bytes, ..self }
    }

    /// Sets how many keys one channel can track. Default: 16. Above the limit, tracking fails.
    #[must_use]
    pub fn with_max_keys_per_channel(self, max_keys_per_channel: usize) -> Self {
        Self { max_keys_per_channel, ..self }
    }

    /// Sets how many presences a topic can have across all nodes.
    ///
    /// Default: 100,000. At the limit, this node rejects new presences in the topic.
    #[must_use]
    pub fn with_max_metas_per_topic(self, max_metas_per_topic: usize) -> Self {
        Self { max_metas_per_topic, ..self }
    }

    /// Sets how many presences, such as tabs and devices, one key can have in a topic across all nodes.
    ///
    /// Default: 1,000. At the limit, this node rejects new presences for the key, because every client that joins has
    /// to receive all of them.
    #[must_use]
    pub fn with_max_metas_per_key(self, max_metas_per_key: usize) -> Self {
        Self { max_metas_per_key, ..self }
    }

    /// Sets the [time limit](Self::callback_timeout) for `fetch` and `handle_diff`. Default: 5 s.
    #[must_use]
    pub fn with_callback_timeout(self, callback_timeout: Duration) -> Self {
        Self { callback_timeout, ..self }
    }

    /// Sets how many [`Presence::fetch`] calls can run concurrently, across all topics that match the pattern.
    ///
    /// Default: 64. The limit applies separately to lists and to diffs. Above the limit, calls are queued for up to
    /// [`callback_timeout`](Self::callback_timeout).
    #[must_use]
    pub fn with_max_fetches(self, max_fetches: usize) -> Self {
        Self { max_fetches, ..self }
    }

    /// Limits all times to [`LONGEST`], and the calls of `fetch` to what a semaphore can count.
    pub(super) fn clamped(mut self) -> Self {
        self.max_fetches = self.max_fetches.clamp(1, Semaphore::MAX_PERMITS);
        for time in [&mut self.window, &mut self.linger, &mut self.callback_timeout] {
            *time = LONGEST.min(*time);
        }
        self
    }
}

impl Presence for PresenceOptions {
    fn options(&self) -> PresenceOptions {
        self.clone()
    }
}

impl fmt::Debug for PresenceOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PresenceOptions")
            .field("mode", &self.mode)
            .field("window", &self.window)
            .field("linger", &self.linger)
            .finish_non_exhaustive()
    }
}

/// How presence works in the topics of one pattern.
#[derive(Default)]
pub(crate) struct PresenceRule {
    pub(crate) options: PresenceOptions,
    /// The application's `fetch`; `None` if the application has set only options, and so adds no data to lists and
    /// diffs.
    presence: Option<LimitedFetch>,
}

/// The application's `fetch`, and the limits for its concurrent calls. Lists and diffs have separate limits, so that a
/// joining client does not wait behind the diffs of all topics, for example after another node has ended.
struct LimitedFetch {
    presence: Box<dyn AnyPresence>,
    lists: Semaphore,
    diffs: Semaphore,
}

/// Whether a call of `fetch` adds data to a list or to a diff.
#[derive(Clone, Copy)]
pub(super) enum FetchFor {
    List,
    Diff,
}

/// The rules and trackers of all patterns.
#[derive(Default)]
pub(crate) struct PresenceRules {
    declared: RwLock<DeclaredRules>,
    default: Arc<PresenceRule>,
}

#[derive(Default)]
struct DeclaredRules {
    rules: Vec<(TopicPattern, Arc<PresenceRule>)>,
    consumers: Vec<Arc<TrackerRunner>>,
}

impl PresenceRules {
    /// # Panics
    /// If the pattern has a star anywhere but at its end.
    #[track_caller]
    pub(crate) fn add<P: Presence>(&self, pattern: &str, presence: P) {
        let adds_nothing = TypeId::of::<P>() == TypeId::of::<PresenceOptions>();
        let options = presence.options().clamped();
        let lists = Semaphore::new(options.max_fetches);
        let diffs = Semaphore::new(options.max_fetches);
        let presence = (!adds_nothing).then(|| LimitedFetch { presence: Box::new(presence), lists, diffs });
        let rule = (parse(pattern), Arc::new(PresenceRule { options, presence }));
        self.declared.write().rules.push(rule);
    }

    /// # Panics
    /// As [`add`](Self::add).
    #[track_caller]
    pub(crate) fn add_tracker(&self, pattern: &str, tracker: impl Tracker) {
        let consumer = TrackerRunner::new(parse(pattern), tracker);
        self.declared.write().consumers.push(Arc::new(consumer));
    }

    /// The first rule whose pattern matches, otherwise the default.
    pub(crate) fn of(&self, topic: &str) -> Arc<PresenceRule> {
        let declared = self.declared.read();
        let found = declared.rules.iter().find(|(pattern, _)| pattern.matches(topic));
        found.map_or(&self.default, |(_, rule)| rule).clone()
    }

    pub(super) fn has_linger(&self) -> bool {
        self.declared.read().rules.iter().any(|(_, rule)| !rule.options.linger.is_zero())
    }

    pub(crate) fn has_consumers(&self) -> bool {
        !self.declared.read().consumers.is_empty()
    }

    /// The trackers of `topic`. Does not allocate if there are none.
    pub(crate) fn consumers(&self, topic: &str) -> Vec<Arc<TrackerRunner>> {
        let declared = self.declared.read();
        declared.consumers.iter().filter(|consumer| consumer.wants(topic)).cloned().collect()
    }
}

#[track_caller]
fn parse(pattern: &str) -> TopicPattern {
    match TopicPattern::parse(pattern) {
        Ok(pattern) => pattern,
        Err(error) => panic!("{error}"),
    }
}

impl PresenceRule {
    /// Whether the application adds no data to lists.
    pub(crate) fn adds_nothing(&self) -> bool {
        self.presence.is_none()
    }

    /// Lets the application add data to `presences`. If that takes too long or panics, returns them without any added
    /// data. The future is boxed, so that the callbacks of an application do not compile it again.
    pub(super) fn fetch<'a>(
        &'a self,
        purpose: FetchFor,
        topic: &'a Topic,
        presences: Presences,
    ) -> BoxFuture<'a, Presences> {
        Box::pin(self.fetch_in_time(purpose, topic, presences))
    }

    async fn fetch_in_time(&self, purpose: FetchFor, topic: &Topic, presences: Presences) -> Presences {
        let Some(fetcher) = &self.presence else { return presences };
        if presences.is_empty() {
            return presences;
        }
        let calls = match purpose {
            FetchFor::List => &fetcher.lists,
            FetchFor::Diff => &fetcher.diffs,
        };
        // The wait for a permit and the call each get the full timeout. With one timeout for both, each call on an
        // overloaded server would begin too late to finish.
        let limit = self.options.callback_timeout;
        let Some(Ok(_permit)) = within(limit, calls.acquire()).await else {
            warn_throttled!(
                topic = topic.as_str(),
                ?limit,
                "too many calls of fetch wait; clients receive the metas as tracked"
            );
            return presences;
        };
        let mut fetched = presences.clone();
        let done = within(limit, catch(pin!(Some(fetcher.presence.fetch(topic, &mut fetched))))).await;
        match done {
            Some(Some(())) => fetched,
            Some(None) => {
                tracing::error!(topic = topic.as_str(), "fetch panicked; clients receive the metas as tracked");
                presences
            }
            None => {
                tracing::warn!(
                    topic = topic.as_str(),
                    ?limit,
                    "fetch took too long; clients receive the metas as tracked"
                );
                presences
            }
        }
    }
}

/// The application's [`Presence`] as a trait object.
trait AnyPresence: Send + Sync {
    fn fetch<'a>(&'a self, topic: &'a Topic, presences: &'a mut Presences) -> BoxFuture<'a, ()>;
}

impl<P: Presence> AnyPresence for P {
    fn fetch<'a>(&'a self, topic: &'a Topic, presences: &'a mut Presences) -> BoxFuture<'a, ()> {
        Box::pin(Presence::fetch(self, topic, presences))
    }
}
