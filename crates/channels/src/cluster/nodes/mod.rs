//! The settings of the other nodes, from their announcements. This node warns of each setting that differs from its
//! own, and compensates for the differences that would lose a broadcast:
//!
//! | the other node | this node |
//! |---|---|
//! | does not read the shared log | sends it a copy of each broadcast that goes to the log |
//! | lacks a history of this node | reports a gap for each broadcast that the history should have kept |
//! | keeps a broadcast that this node does not | sends it to all nodes, so that the other node can report the gap |
//! | does not subscribe by topic | does not send by topic |
//!
//! A *gap* tells a client that it may have missed messages. A *stray* is a broadcast that a history should keep, but
//! that has bypassed the shared log. The `Feed` is this node's view of that log. A *removal* is a logout or a kick.

mod profile;
mod roster;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use wingbeat_base::warn_throttled;
use wingbeat_phoenix::Topic;

pub(super) use self::profile::Profile;
use self::roster::NodeRoster;
use super::catch_up::{self, CatchUp};
use crate::envelope::Envelope;
use crate::history::{Feed, HistorySummary};
use crate::worker::LocalDelivery;

/// The longest round trip to the broker that a node allows for. It assumes this one until it has measured its own.
pub(super) const MAX_ROUND_TRIP: Duration = Duration::from_millis(400);

/// How many round trips to the broker a question to another node and its answer can take. Two are enough unless nodes
/// must fetch their messages, as on PostgreSQL.
const ROUND_TRIPS_PER_ANSWER: u32 = 6;

/// The payload of an envelope in which a node announces itself, or exchanges removals with other nodes.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Announcement {
    /// The node has just connected, and asks the others to announce themselves.
    Hello(Profile),
    Alive(Profile),
    Goodbye(()),
    Removals(catch_up::CatchUpMessage),
}

/// What this node knows about the other nodes from their announcements; see the [module](self).
pub(crate) struct Nodes {
    local: Arc<LocalDelivery>,
    roster: RwLock<NodeRoster>,
    /// Set if this node reads the shared log: the node's view of the log, and the `Notify` that wakes the task that
    /// appends.
    log: OnceLock<(Arc<Feed>, Arc<Notify>)>,
    /// A copy of [`NodeRoster::has_differences`], so that a broadcast takes no lock while all nodes are alike.
    has_differences: AtomicBool,
    have_answered: AtomicBool,
    /// Whether this node has announced itself to the other nodes since it last connected to the broker.
    pub(super) is_known: AtomicBool,
    /// When it has done so.
    hello_at: Mutex<Option<Instant>>,
    /// How long the broker took to confirm the last `Hello`.
    round_trip: Mutex<Duration>,
    /// Whether this node has announced that it shuts down.
    pub(super) has_left: AtomicBool,
    /// Notified when this node must announce itself: another node has sent a `Hello`, or this node has reconnected.
    pub(crate) asked: Notify,
    pub(super) catch_up: CatchUp,
}

impl Nodes {
    pub(super) fn new(local: Arc<LocalDelivery>) -> Self {
        let catch_up = CatchUp::new(local.clone());
        Self {
            local,
            roster: RwLock::default(),
            log: OnceLock::new(),
            has_differences: AtomicBool::new(false),
            have_answered: AtomicBool::new(false),
            is_known: AtomicBool::new(false),
            hello_at: Mutex::default(),
            round_trip: Mutex::new(MAX_ROUND_TRIP),
            has_left: AtomicBool::new(false),
            asked: Notify::new(),
            catch_up,
        }
    }

    /// Call this before the adapter starts, if this node reads the shared log.
    pub(super) fn set_log(&self, feed: Arc<Feed>, wake: Arc<Notify>) {
        self.log.get_or_init(|| (feed, wake));
    }

    /// This node's view of the shared log, if it reads the log.
    pub(crate) fn feed(&self) -> Option<&Feed> {
        let (feed, _) = self.log.get()?;
        Some(feed)
    }

    /// Sets the settings that this node announces. Call this before the adapter starts.
    pub(super) fn set_own(&self, own: Profile) {
        self.change(|roster| *roster = NodeRoster::new(own));
    }

    pub(super) fn own(&self) -> Profile {
        self.roster.read().own.clone()
    }

    /// Whether the other nodes have had time to answer this node's first announcement.
    pub(super) fn have_answered(&self) -> bool {
        self.have_answered.load(Ordering::Acquire)
    }

    /// Whether the other nodes have had time to announce themselves since this node last connected.
    pub(super) fn has_caught_up(&self) -> bool {
        self.roster.read().own.has_caught_up
    }

    /// Whether a broadcast that does not go to the shared log must go to all nodes, even to those that have not
    /// subscribed to its topic.
    pub(crate) fn need_all(&self, topic: &str, event: &str) -> bool {
        let needs = |(_, node): (&str, &Profile)| !node.subscribes_by_topic || node.keeps(topic, event);
        self.has_differences.load(Ordering::Relaxed) && self.roster.read().others().any(needs)
    }

    /// How long ago this node has asked the others to announce themselves; `None` if it has to do that again.
    pub(super) fn time_since_hello(&self) -> Option<Duration> {
        let hello_at = (*self.hello_at.lock())?;
        self.is_known.load(Ordering::Relaxed).then(|| hello_at.elapsed())
    }

    pub(super) fn set_round_trip(&self, round_trip: Duration) {
        *self.round_trip.lock() = round_trip.min(MAX_ROUND_TRIP);
    }

    /// How long a question to another node and its answer can be under way, if that node is no further from the broker
    /// than this one.
    pub(crate) fn travel_time(&self) -> Duration {
        ROUND_TRIPS_PER_ANSWER * *self.round_trip.lock()
    }

    /// The nodes whose settings are `wanted`.
    pub(super) fn names(&self, wanted: fn(&Profile) -> bool) -> Vec<String> {
        self.roster.read().others().filter(|(_, node)| wanted(node)).map(|(name, _)| name.to_owned()).collect()
    }

    /// The number of running nodes, including this one.
    pub(super) fn count(&self) -> usize {
        self.roster.read().count()
    }

    /// Announces the size of the shared log that this node relies on, if it has changed.
    pub(super) fn set_share_bytes(&self, bytes: usize) {
        if self.roster.read().own.share_bytes != Some(bytes) {
            self.roster.write().own.share_bytes = Some(bytes);
            self.asked.notify_one();
        }
    }

    /// The size of the shared log that this node relies on, once it has chosen one.
    pub(crate) fn share_bytes(&self) -> Option<usize> {
        self.roster.read().own.share_bytes
    }

    /// The largest size of the shared log that another running node relies on, or 0.
    pub(super) fn largest_share_bytes(&self) -> usize {
        self.roster.read().others().filter_map(|(_, node)| node.share_bytes).max().unwrap_or(0)
    }

    /// The histories of the other running nodes.
    pub(super) fn histories(&self) -> Vec<HistorySummary> {
        self.roster.read().others().flat_map(|(_, node)| node.histories.iter().cloned()).collect()
    }

    /// The nodes that do not read the shared log.
    pub(super) fn without_log(&self) -> Vec<String> {
        if !self.has_differences.load(Ordering::Relaxed) {
            return Vec::new();
        }
        self.names(|node| !node.reads_log)
    }

    /// Call this before delivering a broadcast of `node` that has not come through the shared log. If a history of this
    /// node should have kept the broadcast, clients that are away get a gap.
    pub(super) fn handle_broadcast(&self, node: &str, topic: &Topic, event: &str) {
        let Some((feed, wake)) = self.log.get() else { return };
        let Some(history) = feed.patterns().find_keeping(topic, event) else { return };
        // Whether the sender has a history for this broadcast; `None` if the sender is unknown.
        let keeps = self.roster.read().get(node).map(|node| node.keeps(topic, event));
        // Record no gap in two cases. A sender that has the history has bypassed the log on purpose, with
        // `direct_broadcast`. And a node that shuts down waits until the log has all gaps that it has recorded, so
        // further gaps would keep it from ending.
        if keeps == Some(true) || self.has_left.load(Ordering::Relaxed) {
            return;
        }
        feed.handle_stray(history, Some((topic, event)));
        wake.notify_one();
        if keeps.is_none() {
            warn_throttled!(
                node,
                topic = topic.as_str(),
                "an unknown node has broadcast past the history of a topic: clients that were away are told of a \
                 gap. Check that all nodes have the same histories"
            );
        }
    }

    /// Call this when the other nodes have had time to answer this node's `Hello`. A node that lacks a history may have
    /// sent broadcasts that bypassed the log before this node started. If no third node has reported that, all clients
    /// that were away get a gap.
    pub(super) fn handle_answered(&self) {
        if let Some(feed) = self.feed()
            && !self.have_answered()
        {
            for (id, history) in feed.patterns().iter() {
                if self.roster.read().has_unseen_strays(history) {
                    feed.handle_stray(id, None);
                }
            }
        }
        self.roster.write().own.has_caught_up = true;
        self.have_answered.store(true, Ordering::Release);
        if let Some((_, wake)) = self.log.get() {
            wake.notify_one();
        }
    }

    pub(super) fn handle_connected(&self) {
        *self.hello_at.lock() = Some(Instant::now());
        self.catch_up.handle_connected();
        let others = Vec::from_iter(self.roster.read().others().map(|(_, node)| node.clone()));
        for node in &others {
            self.handle_unheard(node);
        }
    }

    /// Call this if this node has served clients while it could not receive messages of `node`. If `node` lacks a
    /// history of this node, its broadcasts may be lost, so all clients get a gap.
    fn handle_unheard(&self, node: &Profile) {
        let Some((feed, wake)) = self.log.get() else { return };
        if !self.have_answered() {
            return;
        }
        for (id, history) in feed.patterns().iter() {
            if !node.has(history) {
                feed.handle_missed_strays(id);
            }
        }
        wake.notify_one();
    }

    pub(crate) fn handle_disconnected(&self) {
        *self.hello_at.lock() = None;
        self.catch_up.handle_disconnected();
        self.is_known.store(false, Ordering::Relaxed);
        self.roster.write().own.has_caught_up = false;
    }

    /// Call this once a second.
    pub(super) fn handle_tick(&self) {
        self.change(NodeRoster::handle_tick);
    }

    pub(super) fn handle_envelope(&self, envelope: &Envelope) {
        let node = envelope.origin();
        let profile = match envelope.payload().parse() {
            Ok(Announcement::Hello(profile)) => {
                // Let the announcer's task answer. This code must not send, because an adapter may deliver on the
                // sender's thread.
                self.asked.notify_one();
                profile
            }
            Ok(Announcement::Alive(profile)) => {
                // An unknown sender means that this node has missed the sender's first announcement (`Hello`), or that
                // the sender answers this node's `Hello` late. In both cases, this node may have missed its broadcasts.
                if self.roster.read().get(node).is_none() {
                    self.handle_unheard(&profile);
                }
                profile
            }
            Ok(Announcement::Goodbye(())) => return self.change(|roster| roster.handle_goodbye(node)),
            Ok(Announcement::Removals(message)) => return self.catch_up.handle_message(node, message),
            Err(error) => return warn_throttled!(node, %error, "ignoring a malformed announcement of another node"),
        };
        for difference in self.change(|roster| roster.handle_announcement(node, profile)) {
            tracing::warn!(node, "{difference}");
        }
    }

    /// Runs `change` on the list of nodes, and then updates `has_differences` and the metric for the number of nodes.
    fn change<R>(&self, change: impl FnOnce(&mut NodeRoster) -> R) -> R {
        let mut roster = self.roster.write();
        let result = change(&mut roster);
        self.has_differences.store(roster.has_differences(), Ordering::Relaxed);
        self.local.context.telemetry.shared_tally().nodes.set(roster.count() as u64);
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_json() {
        let hello = r#"{"hello":{"version":"","histories":[],"reads_log":false,"sends_by_topic":false,"subscribes_by_topic":false,"secret":null,"has_caught_up":false,"enforces_topic_revocations":false,"enforces_session_revocations":false}}"#;
        let announcements = [Announcement::Hello(Profile::default()), Announcement::Goodbye(())];
        assert_eq!(announcements.map(|it| serde_json::to_string(&it).unwrap()), [hello, r#"{"goodbye":null}"#]);
    }
}
