//! Decides when a shard publishes the changes of a topic, and who publishes them: the caller, a worker's job, or the
//! shard's timer. The *agenda* is the timer's list of topics, with the time at which each needs it next.

use std::sync::Arc;

use tokio::time::Instant;
use wingbeat_phoenix::Topic;

use super::{PresenceShard, ShardContext};
use crate::maps::shrink;
use crate::presence::consumer::TrackerRunner;
use crate::presence::options::PresenceRule;
use crate::presence::pending_diff::JoinsAndLeaves;
use crate::presence::presences::{PresenceCount, Presences};

/// Changes of a topic that are to be published now.
pub(in crate::presence) struct DueChanges {
    pub(in crate::presence) rule: Arc<PresenceRule>,
    pub(in crate::presence) consumers: Arc<[Arc<TrackerRunner>]>,
    pub(in crate::presence) changes: JoinsAndLeaves,
    /// All presences of the topic, for its trackers. Empty if the topic has no tracker.
    pub(in crate::presence) presences: Presences,
    /// The count to send to clients; `None` unless the mode is `CountOnly` and clients need a new count.
    pub(in crate::presence) count: Option<PresenceCount>,
}

impl PresenceShard {
    /// For a shutdown: in all topics with trackers, ends the lingering presences and makes the collected changes due
    /// now. Returns these topics.
    pub(in crate::presence) fn stop_waiting(&mut self, moment: ShardContext<'_>) -> Vec<Topic> {
        let tracked = self.active_topics.iter().filter(|(_, active)| !active.consumers.is_empty());
        let topics: Vec<_> = tracked.map(|(topic, _)| topic.clone()).collect();
        for topic in &topics {
            let active = self.active_topic(topic, moment);
            active.quiet_until = moment.now;
            for (key, owner) in std::mem::take(&mut active.lingering).into_all() {
                self.untrack(topic, owner, &key, None, moment);
            }
            for (key, number) in std::mem::take(&mut self.active_topic(topic, moment).inherited).into_all() {
                self.remove_inherited(topic, &key, number, moment);
            }
        }
        topics
    }

    /// Whether the caller has to publish the changes of `topic` now. After `true`, no other caller gets `true` for the
    /// topic until [`end_publishing`](Self::end_publishing) is called.
    pub(in crate::presence) fn begin_publishing(&mut self, topic: &Topic, now: Instant) -> bool {
        let Some(active) = self.active_topics.get_mut(topic) else { return false };
        let begins = active.is_due(now);
        if begins {
            active.is_publishing = true;
            active.scheduled_on = None;
        }
        begins
    }

    /// Whether changes of `topic` have to be published now, and no publisher is running for the topic.
    pub(in crate::presence) fn is_due(&self, topic: &Topic, now: Instant) -> bool {
        self.active_topics.get(topic).is_some_and(|active| active.is_due(now))
    }

    /// Whether the caller has to schedule a job on `worker` that publishes the changes of `topic`. `false` if any
    /// worker has such a job already.
    pub(in crate::presence) fn schedule_publishing(&mut self, topic: &Topic, worker: usize) -> bool {
        let Some(active) = self.active_topics.get_mut(topic) else { return false };
        if active.scheduled_on.is_some() {
            return false;
        }
        active.scheduled_on = Some(worker);
        true
    }

    /// Call this when the job that `worker` has scheduled for `topic` runs. Returns whether the job has to publish
    /// changes. The changes may already have been published when a list was built, or may have cancelled each other
    /// out.
    pub(in crate::presence) fn handle_job(&mut self, topic: &Topic, worker: usize, now: Instant) -> bool {
        let Some(active) = self.active_topics.get_mut(topic) else { return false };
        if active.scheduled_on != Some(worker) {
            return false;
        }
        active.scheduled_on = None;
        self.begin_publishing(topic, now)
    }

    /// The next changes to publish. `None` if there are none for now; publishing has then ended.
    pub(in crate::presence) fn take_changes(&mut self, topic: &Topic, moment: ShardContext<'_>) -> Option<DueChanges> {
        if !self.has_listeners(topic, moment.rules) {
            self.active_topics.get_mut(topic)?.discard_changes();
        }
        let active = self.active_topics.get(topic)?;
        if !active.has_changes() || moment.now < active.quiet_until {
            self.end_publishing(topic, moment.now);
            return None;
        }

        // Only trackers need the whole list.
        let listed = if active.consumers.is_empty() {
            None
        } else {
            Some(active.listing.clone().unwrap_or_else(|| self.listed(topic)))
        };
        let count = self.count(topic);
        let active = self.active_topics.get_mut(topic)?;
        if let Some(listed) = &listed {
            active.listing = Some(listed.clone());
        }
        active.quiet_until = moment.now + active.diff_period(moment);
        active.keep_until = active.quiet_until;
        active.is_dirty = false;
        let count = active.count_to_send(count);
        Some(DueChanges {
            rule: active.rule.clone(),
            consumers: active.consumers.clone(),
            changes: active.pending.take(),
            presences: listed.unwrap_or_default(),
            count,
        })
    }

    /// Call this when a publisher is dropped before it has finished. Makes the topic due at once, so that the timer
    /// publishes the remaining changes.
    pub(in crate::presence) fn abandon_publishing(&mut self, topic: &Topic, now: Instant) {
        let Some(active) = self.active_topics.get_mut(topic) else { return };
        active.is_publishing = false;
        self.agenda.put(active.due_at.replace(now), now, topic);
    }

    /// Records that the topic's publisher has finished, and schedules the timer for the topic's next work.
    pub(in crate::presence) fn end_publishing(&mut self, topic: &Topic, now: Instant) {
        let Some(active) = self.active_topics.get_mut(topic) else { return };
        active.is_publishing = false;
        self.update_agenda(topic, now);
    }

    /// The shard's timer calls this when `topic` is due. Ends the presences whose linger time is over, and drops the
    /// topic's `ActiveTopic` if nothing is left to do. Returns whether the caller has to publish changes.
    pub(in crate::presence) fn handle_due(&mut self, topic: &Topic, moment: ShardContext<'_>) -> bool {
        if let Some(active) = self.active_topics.get_mut(topic)
            && active.due_at.is_some_and(|at| at <= moment.now)
        {
            active.due_at = None;
        }
        self.end_due_lingering(topic, moment);
        self.end_due_inherited(topic, moment);

        // If a worker has scheduled a job for the changes, the timer leaves them to that job.
        let is_scheduled = self.active_topics.get(topic).is_some_and(|active| active.scheduled_on.is_some());
        if !is_scheduled && self.begin_publishing(topic, moment.now) {
            return true;
        }

        self.drop_if_idle(topic, moment.now);
        self.update_agenda(topic, moment.now);
        false
    }

    /// Handles the topics that are due, up to the first one whose changes the caller has to publish.
    pub(in crate::presence) fn take_due_topic(&mut self, moment: ShardContext<'_>) -> Option<Topic> {
        loop {
            let topic = self.agenda.take_due(moment.now)?;
            if self.handle_due(&topic, moment) {
                return Some(topic);
            }
        }
    }

    /// Ends this node's presences in `topic` whose linger time is over.
    fn end_due_lingering(&mut self, topic: &Topic, moment: ShardContext<'_>) {
        while let Some(active) = self.active_topics.get_mut(topic)
            && let Some((key, owner)) = active.lingering.take_due(moment.now)
        {
            self.untrack(topic, owner, &key, None, moment);
        }
    }

    /// Drops the `ActiveTopic` of `topic` and its entry in the agenda, if nothing is left to do.
    fn drop_if_idle(&mut self, topic: &Topic, now: Instant) {
        let Some(active) = self.active_topics.get(topic) else { return };
        let has_work = active.is_publishing || active.has_changes() || active.has_lingering();
        if has_work || now < active.keep_until {
            return;
        }
        let due_at = active.due_at;
        self.active_topics.remove(topic);
        if let Some(at) = due_at {
            self.agenda.remove(at, topic);
        }
        shrink(&mut self.active_topics);
    }

    /// Computes when the timer must next handle `topic`, and puts that time on the shard's agenda.
    pub(super) fn update_agenda(&mut self, topic: &Topic, now: Instant) {
        let Some(active) = self.active_topics.get_mut(topic) else { return };
        // Changes that are due now need no timer, because the caller publishes them.
        if active.is_due(now) {
            return;
        }
        let Some(earliest) = active.next_work_at() else { return };
        let at = earliest.max(now);
        if active.due_at.is_none_or(|due_at| at < due_at) {
            self.agenda.put(active.due_at.replace(at), at, topic);
        }
    }
}
