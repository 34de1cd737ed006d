//! Calls trackers, and queues diffs for them. Neither clients nor other trackers wait for a tracker.
//!
//! The queue has at most one diff per topic: later diffs are merged into it, without the presences that joined and left
//! meanwhile. So the queue cannot grow beyond the presences that exist now and those that existed when the tracker was
//! last called.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, HashSet, VecDeque};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use wingbeat_phoenix::{Topic, TopicPattern};

use super::Tracker;
use super::delta::PresenceKey;
use super::meta::{Meta, PhxRef};
use super::presences::{Listed, PresenceDiff, Presences};
use crate::callback::{catch, within};

/// The application's tracker for the topics of one pattern, with the diffs that are queued for it.
pub(crate) struct TrackerRunner {
    pattern: TopicPattern,
    tracker: tokio::sync::Mutex<Box<dyn AnyTracker>>,
    waiting: Mutex<DiffQueue>,
}

#[derive(Default)]
struct DiffQueue {
    /// The topics that have a queued diff, in the order in which their first diffs were queued.
    topics: VecDeque<Topic>,
    diffs: HashMap<Topic, QueuedDiff>,
    /// Whether a [`QueueTask`] exists that passes the queued diffs to the tracker.
    has_task: bool,
}

/// The queued diff of a topic.
struct QueuedDiff {
    diff: MergedDiff,
    presences: Presences,
    limit: Duration,
}

/// All diffs of a topic since the last call of the tracker.
enum MergedDiff {
    One(PresenceDiff),
    Several(ChangesByKey),
}

/// Several diffs merged into one, by key.
#[derive(Default)]
struct ChangesByKey {
    joins: HashMap<PresenceKey, Listed>,
    leaves: HashMap<PresenceKey, Listed>,
}

/// Calls the tracker until its queue is empty. If the task is dropped before that, the next diff starts a new task,
/// which continues with the queue.
struct QueueTask {
    consumer: Arc<TrackerRunner>,
    is_done: bool,
}

impl TrackerRunner {
    pub(super) fn new(pattern: TopicPattern, tracker: impl Tracker) -> Self {
        let tracker: Box<dyn AnyTracker> = Box::new(tracker);
        Self { pattern, tracker: tokio::sync::Mutex::new(tracker), waiting: Mutex::default() }
    }

    pub(super) fn wants(&self, topic: &str) -> bool {
        self.pattern.matches(topic)
    }

    fn waiting(&self) -> MutexGuard<'_, DiffQueue> {
        self.waiting.lock()
    }

    /// Queues `diff` for the tracker. If no task is emptying the queue yet, returns a future that does so. The caller
    /// must run that future.
    pub(super) fn notify(
        self: &Arc<Self>,
        diff: &PresenceDiff,
        presences: &Presences,
        limit: Duration,
    ) -> Option<impl Future<Output = ()> + Send + use<>> {
        let mut waiting = self.waiting();
        let DiffQueue { topics, diffs, has_task } = &mut *waiting;
        match diffs.entry(diff.topic.clone()) {
            Entry::Occupied(mut queued) => {
                let queued = queued.get_mut();
                queued.diff.add(diff);
                (queued.presences, queued.limit) = (presences.clone(), limit);
            }
            Entry::Vacant(vacant) => {
                topics.push_back(diff.topic.clone());
                vacant.insert(QueuedDiff { diff: MergedDiff::One(diff.clone()), presences: presences.clone(), limit });
            }
        }
        let needs_task = !std::mem::replace(has_task, true);
        needs_task.then(|| QueueTask { consumer: self.clone(), is_done: false }.run())
    }

    async fn call_tracker(&self, diff: &PresenceDiff, presences: &Presences, limit: Duration) {
        let mut tracker = self.tracker.lock().await;
        let topic = diff.topic();
        match within(limit, catch(pin!(Some(tracker.handle_diff(diff, presences))))).await {
            Some(Some(())) => {}
            Some(None) => tracing::error!(topic = topic.as_str(), "handle_diff panicked"),
            None => tracing::warn!(topic = topic.as_str(), ?limit, "handle_diff took too long; it is dropped"),
        }
    }
}

impl QueueTask {
    async fn run(mut self) {
        while let Some((topic, QueuedDiff { diff, presences, limit })) = self.next() {
            let diff = diff.into_diff(topic);
            if !diff.is_empty() {
                self.consumer.call_tracker(&diff, &presences, limit).await;
            }
        }
    }

    /// Takes the next diff. `None` if the queue is empty; the task then ends.
    fn next(&mut self) -> Option<(Topic, QueuedDiff)> {
        let mut waiting = self.consumer.waiting();
        let next = waiting.topics.pop_front().and_then(|topic| waiting.diffs.remove_entry(&topic));
        if next.is_none() {
            // Release the memory that a long queue has taken.
            *waiting = DiffQueue::default();
            self.is_done = true;
        }
        next
    }
}

impl Drop for QueueTask {
    fn drop(&mut self) {
        if !self.is_done {
            self.consumer.waiting().has_task = false;
        }
    }
}

impl MergedDiff {
    fn add(&mut self, later: &PresenceDiff) {
        if let Self::One(first) = self {
            let mut changes = ChangesByKey::default();
            changes.add(first);
            *self = Self::Several(changes);
        }
        if let Self::Several(changes) = self {
            changes.add(later);
        }
    }

    fn into_diff(self, topic: Topic) -> PresenceDiff {
        match self {
            Self::One(diff) => diff,
            Self::Several(ChangesByKey { joins, leaves }) => {
                PresenceDiff { topic, joins: joins.into_values().collect(), leaves: leaves.into_values().collect() }
            }
        }
    }
}

impl ChangesByKey {
    /// Merges a diff, joins first, as clients do.
    fn add(&mut self, diff: &PresenceDiff) {
        for listed in diff.joins.iter() {
            for meta in listed.metas() {
                // If a leave of this presence is queued, the presence has come back before the tracker got the leave.
                // The tracker then gets neither the leave nor the join.
                if take(&mut self.leaves, listed.key(), meta.phx_ref()).is_some() {
                    continue;
                }
                // If `meta` replaces a meta that is still queued, the tracker never gets the replaced one. So `meta`
                // takes over the `phx_ref_prev` of the replaced meta.
                let unsent = meta.phx_ref_prev().and_then(|prev| find(&self.joins, listed.key(), prev));
                let meta = unsent.map_or_else(|| meta.clone(), |unsent| meta.with_prev(unsent.phx_ref_prev()));
                Listed::add_to(&mut self.joins, listed, meta);
            }
        }
        let joined: HashSet<_> = diff.joins.iter().flat_map(Listed::metas).map(Meta::phx_ref).collect();
        for listed in diff.leaves.iter() {
            for meta in listed.metas() {
                // A leave normally cancels a queued join. But if `diff` has both the join and the leave, the tracker
                // may know the presence from earlier: it left, came back and left again. The tracker must then get the
                // leave.
                let was_known = joined.contains(&meta.phx_ref());
                if take(&mut self.joins, listed.key(), meta.phx_ref()).is_none() || was_known {
                    Listed::add_to(&mut self.leaves, listed, meta.clone());
                }
            }
        }
    }
}

fn find<'a>(side: &'a HashMap<PresenceKey, Listed>, key: &str, phx_ref: PhxRef) -> Option<&'a Meta> {
    side.get(key)?.metas().iter().find(|meta| meta.phx_ref() == phx_ref)
}

fn take(side: &mut HashMap<PresenceKey, Listed>, key: &str, phx_ref: PhxRef) -> Option<()> {
    let listed = side.get_mut(key)?;
    let position = listed.metas().iter().position(|meta| meta.phx_ref() == phx_ref)?;
    if !listed.remove(position) {
        side.remove(key);
    }
    Some(())
}

/// A tracker of any type.
trait AnyTracker: Send {
    fn handle_diff<'a>(
        &'a mut self,
        diff: &'a PresenceDiff,
        presences: &'a Presences,
    ) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>>;
}

impl<T: Tracker> AnyTracker for T {
    fn handle_diff<'a>(
        &'a mut self,
        diff: &'a PresenceDiff,
        presences: &'a Presences,
    ) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        Box::pin(Tracker::handle_diff(self, diff, presences))
    }
}
