//! Calls trackers, and queues diffs for them. Neither clients nor other trackers wait for a tracker.
//!
//! The queue has at most one call per topic. A [`TrackerView`] makes the diff when the call begins.
//!
//! A *tracker* is code of the application that follows the presences of some topics. A *diff* lists the joins and
//! leaves of one topic. The code calls a tracker with its queue a *consumer*.

use std::collections::{HashMap, VecDeque};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use wingbeat_phoenix::Topic;
use wingbeat_phoenix::hooks::TopicPattern;

use super::Tracker;
use super::presences::{PresenceDiff, Presences};
use super::tracker_view::TrackerView;
use crate::callback::{catch, within};
use crate::cluster::BoxFuture;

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
    calls: HashMap<Topic, QueuedCall>,
    /// A view for each topic that has presences or a queued call.
    views: HashMap<Topic, TrackerView>,
    /// Whether a [`QueueTask`] exists that passes the queued diffs to the tracker.
    has_task: bool,
}

/// The current list of a topic, and the time that the tracker may take for it.
struct QueuedCall {
    presences: Presences,
    limit: Duration,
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

    /// Queues `diff` for the tracker. If no task is emptying the queue yet, returns a future that does so. The caller
    /// must run that future.
    pub(super) fn notify(
        self: &Arc<Self>,
        diff: &PresenceDiff,
        presences: &Presences,
        limit: Duration,
    ) -> Option<impl Future<Output = ()> + Send + use<>> {
        let mut waiting = self.waiting.lock();
        waiting.views.entry(diff.topic.clone()).or_default().handle_diff(diff);
        if waiting.calls.insert(diff.topic.clone(), QueuedCall { presences: presences.clone(), limit }).is_none() {
            waiting.topics.push_back(diff.topic.clone());
        }
        let needs_task = !std::mem::replace(&mut waiting.has_task, true);
        needs_task.then(|| QueueTask { consumer: self.clone(), is_done: false }.run())
    }

    async fn call_tracker(&self, diff: &PresenceDiff, presences: &Presences, limit: Duration) {
        let mut tracker = self.tracker.lock().await;
        let topic = diff.topic();
        // `within` returns `None` after the time limit, and `catch` returns `None` after a panic.
        match within(limit, catch(pin!(Some(tracker.handle_diff(diff, presences))))).await {
            Some(Some(())) => {}
            Some(None) => tracing::error!(topic = topic.as_str(), "handle_diff panicked"),
            None => tracing::warn!(topic = topic.as_str(), ?limit, "handle_diff took too long; it is dropped"),
        }
    }
}

impl QueueTask {
    async fn run(mut self) {
        while let Some((diff, QueuedCall { presences, limit })) = self.next() {
            if !diff.is_empty() {
                self.consumer.call_tracker(&diff, &presences, limit).await;
            }
        }
    }

    /// Takes the next diff. `None` if the queue is empty; the task then ends.
    fn next(&mut self) -> Option<(PresenceDiff, QueuedCall)> {
        let mut waiting = self.consumer.waiting.lock();
        let Some((topic, call)) = waiting.topics.pop_front().and_then(|topic| waiting.calls.remove_entry(&topic))
        else {
            // Release the memory that a long queue has taken.
            let mut views = std::mem::take(&mut waiting.views);
            views.shrink_to(4 * views.len());
            *waiting = DiffQueue { views, ..DiffQueue::default() };
            self.is_done = true;
            return None;
        };
        let diff = waiting.views.get_mut(&topic).expect("a queued topic has a view").take_diff(topic);
        if call.presences.is_empty() {
            waiting.views.remove(&diff.topic);
        }
        Some((diff, call))
    }
}

impl Drop for QueueTask {
    fn drop(&mut self) {
        if !self.is_done {
            self.consumer.waiting.lock().has_task = false;
        }
    }
}

/// A tracker of any type.
trait AnyTracker: Send {
    fn handle_diff<'a>(&'a mut self, diff: &'a PresenceDiff, presences: &'a Presences) -> BoxFuture<'a, ()>;
}

impl<T: Tracker> AnyTracker for T {
    fn handle_diff<'a>(&'a mut self, diff: &'a PresenceDiff, presences: &'a Presences) -> BoxFuture<'a, ()> {
        Box::pin(Tracker::handle_diff(self, diff, presences))
    }
}

#[cfg(test)]
mod tests;
