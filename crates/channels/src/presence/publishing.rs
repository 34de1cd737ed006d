//! Publishes changes of presences: the application's `fetch` adds data, then clients get the diff, then trackers.
//!
//! Only one [`DiffPublisher`] runs for a topic at a time, so diffs keep their order however long `fetch` takes. Later
//! changes are collected for the topic's next diff. Nothing is published while a shard is locked. Code of the
//! application does not run on the stack of the caller that changes a presence, because the caller may hold locks of
//! its own.
//!
//! A *diff* lists the joins and leaves of one topic. A *tracker*, also called a consumer, is code of the application
//! that gets the diffs. A *shard* holds some of the topics under one lock; `index` is always the number of the topic's
//! shard.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::time::Instant;
use wingbeat_base::warn_throttled;
use wingbeat_phoenix::{IntoPayload, Topic};
use wingbeat_transport::workers::Workers;

use super::options::{FetchFor, PresenceMode, PresenceRule};
use super::presences::{PresenceCount, PresenceDiff};
use super::service::PresenceService;
use super::shard::DueChanges;
use super::{PRESENCE_COUNT, PRESENCE_DIFF};
use crate::callback::poll_once;

/// The place from which publishing is started. It decides whether the application's code may be called directly, or
/// needs a task.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CallSite {
    /// On a worker of this endpoint, after its callbacks. Code of the application may run here.
    Worker,
    /// On the stack of a caller that changed a presence.
    Elsewhere,
}

/// Publishes the changes of one topic until there are none left. If a publisher is dropped before that, the shard's
/// timer starts a new one for the remaining changes.
struct DiffPublisher {
    service: Arc<PresenceService>,
    index: usize,
    topic: Topic,
    is_done: bool,
}

impl PresenceService {
    /// Publishes all changes of `topic`, including those that happen meanwhile. Call
    /// [`begin_publishing`](super::shard::PresenceShard::begin_publishing) first. If `fetch` has to wait, publishing
    /// continues in a task.
    pub(super) fn publish(self: &Arc<Self>, index: usize, topic: Topic, call_site: CallSite) {
        DiffPublisher { service: self.clone(), index, topic, is_done: false }.run(call_site);
    }

    /// Makes a shutdown wait until the trackers have got the last diffs. Once the last connection has closed, these
    /// diffs are published at once, without waiting for `PresenceOptions::window` or for lingering presences.
    pub(crate) fn flush_at_shutdown(self: &Arc<Self>, workers: &Workers) {
        if !self.rules.has_consumers() {
            return;
        }
        let service = Arc::downgrade(self);
        let workers = workers.clone();
        self.spawn_guarded(0, async move {
            workers.closed().await;
            let Some(service) = service.upgrade() else { return };
            // The loop below ends lingering presences early, but only for the trackers of this node. Replication ends
            // first, so that the other nodes do not receive these leaves.
            if service.rules.has_linger() {
                service.end_replication().await;
            }
            service.is_ending.store(true, Ordering::Relaxed);
            for index in 0..service.shard_count() {
                let topics = service.lock(index).stop_waiting(service.moment());
                for topic in &topics {
                    service.publish_now(index, topic, CallSite::Worker);
                }
            }
        });
    }

    fn send(&self, topic: &Topic, event: &str, payload: impl IntoPayload) {
        // The event is broadcast only on this node, because other nodes compute their own diffs.
        if let Err(error) = self.pubsub.local_broadcast(topic, event, payload, None) {
            warn_throttled!(topic = topic.as_str(), event, %error, "a presence event did not reach all subscribers");
        }
    }
}

impl DiffPublisher {
    fn run(mut self, call_site: CallSite) {
        loop {
            let to_publish = self.service.lock(self.index).take_changes(&self.topic, self.service.moment());
            let Some(to_publish) = to_publish else {
                self.is_done = true;
                return;
            };
            if to_publish.rule.adds_nothing() {
                announce(&self.service, self.index, self.topic.clone(), to_publish);
                continue;
            }
            let mut publishing =
                Box::pin(fetch_and_announce(self.service.clone(), self.index, self.topic.clone(), to_publish));
            // On a worker, try to finish at once, which saves a task if `fetch` does not wait. Elsewhere, do not even
            // poll, because that would run the application's code.
            if call_site == CallSite::Elsewhere || poll_once(&mut publishing).is_pending() {
                return self.continue_in_task(publishing);
            }
        }
    }

    /// Moves the publisher to a task on a worker, which awaits `publishing` and then publishes the remaining changes.
    fn continue_in_task(self, publishing: impl Future<Output = ()> + Send + 'static) {
        let service = self.service.clone();
        let index = self.index;
        service.spawn_guarded(index, async move {
            publishing.await;
            self.run(CallSite::Worker);
        });
    }
}

/// Starts the shard's timer, which publishes the changes that this publisher has left behind.
impl Drop for DiffPublisher {
    fn drop(&mut self) {
        if !self.is_done {
            self.service.lock(self.index).abandon_publishing(&self.topic, Instant::now());
        }
        self.service.ensure_timer(self.index);
    }
}

/// Lets the application's `fetch` add its data to one diff, and then sends the diff.
async fn fetch_and_announce(service: Arc<PresenceService>, index: usize, topic: Topic, mut due: DueChanges) {
    due.changes.joins = due.rule.fetch(FetchFor::Diff, &topic, due.changes.joins).await;
    due.changes.leaves = due.rule.fetch(FetchFor::Diff, &topic, due.changes.leaves).await;
    announce(&service, index, topic, due);
}

/// Sends the changes to the clients and the trackers. Each tracker gets the diffs in order, in a task of its own.
fn announce(service: &PresenceService, index: usize, topic: Topic, due: DueChanges) {
    let DueChanges { rule, consumers, changes, presences, count } = due;
    let diff = PresenceDiff { topic, joins: changes.joins, leaves: changes.leaves };
    send_to_clients(service, &rule, count, &diff);
    if diff.is_empty() {
        return;
    }
    for consumer in consumers.iter() {
        if let Some(task) = consumer.notify(&diff, &presences, rule.options.callback_timeout) {
            service.spawn_guarded(index, task);
        }
    }
}

fn send_to_clients(service: &PresenceService, rule: &PresenceRule, count: Option<PresenceCount>, diff: &PresenceDiff) {
    match rule.options.mode {
        PresenceMode::Full if diff.is_empty() => {}
        PresenceMode::Full => service.send(&diff.topic, PRESENCE_DIFF, diff),
        PresenceMode::CountOnly => {
            if let Some(count) = count {
                service.send(&diff.topic, PRESENCE_COUNT, count);
            }
        }
        PresenceMode::ServerOnly => {}
    }
}
