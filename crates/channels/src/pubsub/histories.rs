//! Puts the broadcasts of topics with history into the [`Feed`], and makes the workers deliver them.
//!
//! With an adapter, the shared log determines the order: this node delivers its messages when it reads them from there,
//! see [`SharedLogDriver`].

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use wingbeat_base::random_bytes;
use wingbeat_phoenix::Topic;
use wingbeat_phoenix::hooks::TopicPattern;
use wingbeat_transport::SendError;
use wingbeat_transport::hooks::{Newcomer, ServerMemory};
use wingbeat_transport::workers::Workers;

use crate::access::{Missed, Removal, Revocation};
use crate::cluster::{Cluster, Destination, SharedLogDriver, background};
use crate::delivery::{Broadcast, SubscriberId};
use crate::history::{Feed, FeedSource, History, KeptBroadcast, LogLimits, LogShare, Patterns, now};
use crate::times::MAX_OUTAGE;
use crate::worker::{LocalDelivery, post};

/// The space in the log for messages that the broker appends itself, such as broadcasts from SQL. They need it until
/// all nodes have read them, even if no history keeps them.
const BROKER_BYTES: usize = 64 << 20;

/// A replayed message stays ready for further clients at least this long, and at most twice as long.
const REPLAY_PERIOD: Duration = Duration::from_secs(5);

/// The recent messages of all topics with history.
pub(crate) struct Histories {
    feed: Arc<Feed>,
    local: Arc<LocalDelivery>,
    driver: Option<Arc<SharedLogDriver>>,
    /// The kind of messages that the node misses if it falls behind the shared log. Histories report their own gaps.
    missed_if_behind: Missed,
    /// Whether a task reports the lost broadcasts of a node without a cluster.
    is_reporting: AtomicBool,
}

/// The adapter has no shared log, which topics with history need: otherwise each node would keep different messages.
#[derive(Debug)]
pub(crate) struct NoSharedLog;

impl Histories {
    /// Keeps the broadcasts of these topics: in the shared log of `cluster`, or on this node alone. `log_bytes` is the
    /// size that the operator has set for that log.
    pub(crate) fn new(
        mut histories: Vec<(TopicPattern, History)>,
        cluster: Option<&Cluster>,
        log_bytes: Option<usize>,
        local: Arc<LocalDelivery>,
    ) -> Result<Self, NoSharedLog> {
        fit_into_memory(&mut histories, &local.context.memory, cluster.is_some());
        let unkept = Unkept::of(local.access.has_revocations(), cluster);

        let source = match cluster {
            Some(_) => FeedSource::Shared(LogShare::new(log_bytes, unkept.log_limits())),
            // The mark, which identifies the log in each position, is random. Positions from before a restart are
            // therefore invalid, unless the state file has their checkpoint.
            None => FeedSource::Own { mark: u32::from_be_bytes(random_bytes()) },
        };
        let mut feed = Feed::new(Patterns::new(histories), source, local.context.clone(), now().instant);
        if cluster.is_some() {
            feed = feed.with_access(&local.access);
        }
        let unkept_since = match unkept {
            Unkept::Nothing => None,
            Unkept::Logouts | Unkept::BrokerMessages => Some(now().wall),
        };
        let feed = Arc::new(feed.with_unkept_since(unkept_since));

        let driver = match cluster {
            Some(cluster) => {
                let telemetry = local.context.telemetry.clone();
                let driver = SharedLogDriver::open(feed.clone(), cluster, unkept.min_age(), log_bytes, telemetry);
                Some(driver.ok_or(NoSharedLog)?)
            }
            None => None,
        };
        Ok(Self { feed, local, driver, missed_if_behind: unkept.missed_if_behind(), is_reporting: false.into() })
    }

    /// Begins to read and write the shared log, if there is one. Called once, after the workers have their queues.
    pub(crate) fn start(self: &Arc<Self>, workers: &Workers) {
        if let Some(driver) = self.driver.clone() {
            background::start(workers, Some("wingbeat-log"), Box::pin(driver.run(self.clone())));
        }
    }

    pub(crate) fn feed(&self) -> &Arc<Feed> {
        &self.feed
    }

    /// Starts the task that empties the cache of replayed messages, if one is needed. Call this after a replay.
    pub(crate) fn free_replays_later(&self) {
        let Some(workers) = self.local.workers() else { return };
        if !self.feed.replays().take_timer() {
            return;
        }
        let feed = self.feed.clone();
        post::task(workers, post::first(workers), async move {
            loop {
                tokio::time::sleep(REPLAY_PERIOD).await;
                let mut replays = feed.replays();
                replays.handle_timeout();
                if !replays.take_timer() {
                    return;
                }
            }
        });
    }

    /// The driver that appends to the shared log and reads it, if this node is in a cluster.
    pub(crate) fn driver(&self) -> Option<&SharedLogDriver> {
        self.driver.as_deref()
    }

    /// Keeps a message on a node without a cluster, and sends it to all members of its topic except `except`.
    pub(crate) fn append(&self, message: KeptBroadcast<'_>, except: Option<SubscriberId>) -> Result<(), SendError> {
        if self.feed.is_full() {
            return Err(SendError::Busy);
        }
        self.feed.append(message, except, now(), |broadcast| self.local.subscribers.enqueue(broadcast));
        if self.feed.is_sealed() {
            return Err(SendError::Closed);
        }
        self.local.wake_for_history(&self.feed)
    }

    /// As [`append`](Self::append), but also if a queue is full.
    pub(crate) fn append_always(&self, message: KeptBroadcast<'_>) -> Result<(), SendError> {
        self.feed.append(message, None, now(), |broadcast| self.local.subscribers.enqueue(broadcast));
        self.local.wake_for_history(&self.feed)
    }

    /// Makes the clients of `topic` get a gap, because a broadcast of `event` has not reached its history.
    pub(crate) fn report_lost(self: &Arc<Self>, topic: &Topic, event: &str) {
        self.feed.handle_lost(topic, event);
        if let Some(driver) = &self.driver {
            driver.wake();
        } else if let Some(workers) = self.local.workers()
            && !self.is_reporting.swap(true, Ordering::SeqCst)
        {
            post::task(workers, post::first(workers), self.clone().keep_reporting());
        }
    }

    async fn keep_reporting(self: Arc<Self>) {
        loop {
            let pause = self.feed.append_lost();
            self.wake_workers();
            tokio::time::sleep(pause).await;
            self.is_reporting.store(false, Ordering::SeqCst);
            if !self.feed.has_unreported() || self.is_reporting.swap(true, Ordering::SeqCst) {
                return;
            }
        }
    }
}

/// The messages that the shared log carries although no history keeps them.
#[derive(Clone, Copy)]
enum Unkept {
    Nothing,
    Logouts,
    /// Messages that the broker appends itself, such as broadcasts from SQL. There may be logouts, too.
    BrokerMessages,
}

impl Unkept {
    fn of(has_revocations: bool, cluster: Option<&Cluster>) -> Self {
        // A node without a cluster has no shared log.
        let Some(cluster) = cluster else { return Self::Nothing };
        if cluster.adapter().has_messages_in_log() {
            Self::BrokerMessages
        } else if has_revocations {
            Self::Logouts
        } else {
            Self::Nothing
        }
    }

    /// How long the log must hold these messages, so that a node can still read them after an outage.
    fn min_age(self) -> Duration {
        match self {
            Self::Nothing => Duration::ZERO,
            Self::Logouts | Self::BrokerMessages => MAX_OUTAGE,
        }
    }

    /// The time and the space that these messages need in the log.
    fn log_limits(self) -> LogLimits {
        let bytes = match self {
            Self::Nothing | Self::Logouts => 0,
            Self::BrokerMessages => BROKER_BYTES,
        };
        LogLimits::new(self.min_age(), bytes)
    }

    fn missed_if_behind(self) -> Missed {
        match self {
            Self::Nothing | Self::Logouts => Missed::Removals,
            Self::BrokerMessages => Missed::Broadcasts,
        }
    }
}

/// Lowers the default sizes on a small server, and warns if the histories may still take too much of its memory.
///
/// A node of a cluster keeps the default. Otherwise it would drop messages that the broker has stored, and whether a
/// client gets them would depend on the node that it reaches.
fn fit_into_memory(histories: &mut [(TopicPattern, History)], memory: &ServerMemory, has_cluster: bool) {
    if !has_cluster {
        for (_, history) in histories.iter_mut() {
            history.limit_default_size(memory.history_bytes());
        }
    }
    let sizes = histories
        .iter()
        .filter(|(pattern, _)| !Revocation::is_history(&pattern.to_string()))
        .map(|(_, history)| history.max_bytes);
    // This is a quarter of a stated limit. Without a limit, it follows the memory of the machine.
    let max_bytes = memory.max_client_bytes(Newcomer::Connection) / 2;
    ServerMemory::warn_unless_fits("histories", sizes.fold(0, usize::saturating_add), max_bytes);
}

/// Delivers the messages that the driver reads from the shared log.
impl Destination for Arc<Histories> {
    fn deliver_to_tasks(&self, broadcast: &Broadcast) {
        if broadcast.logout_in_log().is_some() {
            self.local.access.removals.note_removal(&Removal::logout(broadcast.topic().clone()));
        }
        self.local.subscribers.enqueue(broadcast);
    }

    fn wake_workers(&self) {
        // An error only means that a worker has ended.
        let _ = self.local.wake_for_history(&self.feed);
    }

    fn handle_fallen_behind(&self) {
        self.local.access.removals.note_missed(self.missed_if_behind);
    }

    fn remove(&self, removal: Removal) {
        // After an error, either the worker has ended, or the node closes all sockets with an id.
        let _ = self.local.remove(&removal, removal.payload(), None);
    }
}

impl std::fmt::Debug for Histories {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Histories").field("patterns", self.feed.patterns()).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_default_size_without_a_cluster_follows_the_memory() {
        for (memory_mib, has_cluster, expected) in
            [(128, false, [8, 64]), (128, true, [64, 64]), (2048, false, [64, 64])]
        {
            let histories = [History::new(), History::new().with_max_bytes(64 << 20)];
            let mut histories = histories.map(|history| (TopicPattern::parse("*").unwrap(), history));
            fit_into_memory(&mut histories, &ServerMemory::new(memory_mib << 20), has_cluster);
            assert_eq!(histories.map(|(_, history)| history.max_bytes >> 20), expected);
        }
    }
}
