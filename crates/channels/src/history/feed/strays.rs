//! Records the [broadcasts that have bypassed the shared log](crate::history::shared_log::strays).

use parking_lot::MutexGuard;
use wingbeat_phoenix::Topic;

use super::Feed;
use crate::history::shared_log::strays::BypassReports;
use crate::history::state::HistoryId;

impl Feed {
    pub(in crate::history) fn strays(&self) -> MutexGuard<'_, BypassReports> {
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

    /// Whether a broadcast to `topic` has bypassed the log, and the history has not recorded the resulting gap yet.
    pub(in crate::history) fn has_stray(&self, history: HistoryId, topic: &str) -> bool {
        self.strays.lock().contains(topic, self.patterns.text(history))
    }
}
