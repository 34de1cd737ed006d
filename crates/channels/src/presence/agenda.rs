//! When a shard has to look at each of its topics again: to publish changes, to end lingering presences, or to forget
//! the topic. After adding a topic, the caller must start a timer if [`ShardAgenda::begin_timer`] returns `true`.
//! Otherwise the changes are never published.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::sync::Notify;
use tokio::time::Instant;
use wingbeat_phoenix::Topic;

/// The topics of a shard, ordered by the time at which each is due: the shard's timer must then handle the topic.
#[derive(Debug, Default)]
pub(super) struct ShardAgenda {
    due: BTreeSet<(Instant, Topic)>,
    has_timer: bool,
    /// Wakes the timer when a topic is due earlier than all others.
    sooner: Arc<Notify>,
}

impl ShardAgenda {
    /// Makes `topic` due at the time `at`. `before` is the topic's previous time, whose entry is removed, because each
    /// topic is on the agenda only once.
    pub(super) fn put(&mut self, before: Option<Instant>, at: Instant, topic: &Topic) {
        if self.next().is_some_and(|next| at < next) {
            self.sooner.notify_one();
        }
        if let Some(before) = before {
            self.remove(before, topic);
        }
        self.due.insert((at, topic.clone()));
    }

    pub(super) fn remove(&mut self, at: Instant, topic: &Topic) {
        self.due.remove(&(at, topic.clone()));
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.due.len()
    }

    /// When the next topic is due.
    pub(super) fn next(&self) -> Option<Instant> {
        self.due.first().map(|(at, _)| *at)
    }

    /// The next topic that is due at `now`.
    pub(super) fn take_due(&mut self, now: Instant) -> Option<Topic> {
        if self.next()? > now {
            return None;
        }
        self.due.pop_first().map(|(_, topic)| topic)
    }

    /// Whether the caller has to start a timer: there is something to wait for, and no timer runs.
    pub(super) fn begin_timer(&mut self) -> bool {
        if self.due.is_empty() || self.has_timer {
            return false;
        }
        self.has_timer = true;
        true
    }

    pub(super) fn end_timer(&mut self) {
        self.has_timer = false;
    }

    pub(super) fn sooner(&self) -> Arc<Notify> {
        self.sooner.clone()
    }
}
