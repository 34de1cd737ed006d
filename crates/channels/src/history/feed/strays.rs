//! Records the [broadcasts that are not in the log](crate::history::shared_log::strays), and turns their reports into
//! gaps.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::MutexGuard;
use wingbeat_phoenix::Topic;

use super::Feed;
use crate::delivery::Position;
use crate::history::queue::{FeedItem, LostTopics};
use crate::history::shared_log::control::ControlMessage;
use crate::history::shared_log::strays::{LOST_INTERVAL, StrayReports};
use crate::history::state::HistoryId;

impl Feed {
    pub(in crate::history) fn strays(&self) -> MutexGuard<'_, StrayReports> {
        self.strays.lock()
    }

    /// Records that a broadcast with this topic and event has bypassed the log, although `history` should keep it. Call
    /// this before the node delivers the broadcast. `None` means that any broadcast of the history may have bypassed
    /// the log.
    pub(crate) fn handle_stray(&self, history: HistoryId, broadcast: Option<(&Topic, &str)>) {
        self.strays.lock().add(broadcast, self.patterns.text(history));
    }

    /// Records that broadcasts of `history` may have bypassed the log while this node could not receive them. Its
    /// connected clients then get a gap, too.
    pub(crate) fn handle_missed_strays(&self, history: HistoryId) {
        self.strays.lock().add_missed(self.patterns.text(history));
    }

    /// Records that the node has given up a broadcast. If a history should have kept it, all clients of its topic get a
    /// gap.
    pub(crate) fn handle_lost(&self, topic: &Topic, event: &str) {
        if let Some(history) = self.patterns.find_keeping_for_clients(topic, event) {
            self.strays.lock().add_lost(topic, event, self.patterns.text(history));
        }
    }

    /// Whether a broadcast to `topic` is not in the log, and the history has not recorded the resulting gap yet.
    pub(in crate::history) fn has_stray(&self, history: HistoryId, topic: &str) -> bool {
        self.strays.lock().contains(topic, self.patterns.text(history))
    }

    /// Whether the log lacks a report of this node.
    pub(crate) fn has_unreported(&self) -> bool {
        !self.strays.lock().is_empty()
    }

    /// Adds a report of the lost broadcasts, if there are any, to the log of a single node. Returns how long the
    /// node must wait before the next report.
    pub(crate) fn append_lost(&self) -> Duration {
        let mut state = self.state();
        let report = self.strays.lock().take_all();
        if let Some(ControlMessage::Strays { broadcasts, patterns, .. }) = report {
            // The argument is ignored, because all entries in the log of a single node have the same mark.
            let position = state.begin_entry(0);
            state.add_strays(&broadcasts, &patterns, &self.patterns, position.place);
            self.note_bytes(&state);
            self.queue_for_workers(&self.item_for_lost(&broadcasts, &patterns, position));
        }
        LOST_INTERVAL
    }

    /// The item that the workers get for a control message at `position`. Call this with the lock of `state`.
    ///
    /// This removes the topics of this node's own report from `strays` before `state` records their gap. No join misses
    /// the gap: a join that no longer finds its topic in `strays` waits for that lock.
    pub(super) fn item_for_control(&self, control: Option<&ControlMessage>, position: Position) -> FeedItem {
        let Some(ControlMessage::Strays { id, broadcasts, patterns, is_lost }) = control else {
            return FeedItem::Passed(position);
        };
        let mut strays = self.strays.lock();
        if strays.handle_read(*id) {
            FeedItem::Gap(position)
        } else if *is_lost && strays.note_lost(*id) {
            self.item_for_lost(broadcasts, patterns, position)
        } else {
            FeedItem::Passed(position)
        }
    }

    fn item_for_lost(&self, broadcasts: &[(String, String)], patterns: &[String], at: Position) -> FeedItem {
        // A whole history may have any number of members, so they need the gaps that a worker sends in shares.
        if !patterns.is_empty() {
            return FeedItem::Gap(at);
        }
        let kept = broadcasts.iter().filter(|(topic, event)| self.patterns.find_keeping(topic, event).is_some());
        let mut topics = Vec::from_iter(kept.map(|(topic, _)| Topic::from(topic.as_str())));
        // A report lists the events of a topic one after the other.
        topics.dedup();
        FeedItem::Lost(Arc::new(LostTopics { topics, at }))
    }
}
