//! The loop that reads. The [reader](crate::history::shared_log::reader) chooses the steps, and its progress moves the
//! node's [`Readiness`](super::Readiness).

use super::{ClusterView, LogNode};
use crate::access::Removal;
use crate::delivery::Broadcast;
use crate::history::moment::Moment;
use crate::history::shared_log::broker::{LogBounds, LogEntry};
use crate::history::shared_log::reader::{Loss, ReadStep};

/// The broker's answer to a [`ReadStep`].
#[derive(Debug)]
pub(crate) enum ReadAnswer {
    Bounds(LogBounds),
    /// The list is empty if no entry has come for some seconds.
    Entries(Vec<LogEntry>),
    Failed,
}

/// The work that is left to the caller after a [`ReadAnswer`].
#[derive(Debug, Default)]
pub(crate) struct ReadOutcome {
    /// The logouts and kicks for new revocations, which the node must make before its workers deliver the new messages.
    pub(crate) removals: Vec<Removal>,
    /// Whether to call [`LogNode::poll_upkeep`] now, even if its wait is not over.
    pub(crate) is_upkeep_due: bool,
}

impl<C> LogNode<C> {
    /// Returns the next step of the loop that reads. If the log needs an entry, the node puts it into the outbox first.
    pub(crate) fn poll_read(
        &mut self,
        cluster: &impl ClusterView,
        now: Moment,
        random: impl FnOnce() -> u64,
    ) -> ReadStep {
        let step = self.reader.poll_step(&self.feed, now.instant);
        match step {
            ReadStep::Fill => self.fill_empty_log(cluster, now, random()),
            ReadStep::ReportLoss { id } => self.outbox.lock().request_loss_report(id),
            ReadStep::Bounds | ReadStep::Entries { .. } | ReadStep::Wait(_) => {}
        }
        step
    }

    /// Handles the broker's answer. `publish` is called with each new message, in the order of the log. Any answer may
    /// change what the node can append, so call [`poll_append`](Self::poll_append) afterwards.
    pub(crate) fn handle_read(
        &mut self,
        answer: &ReadAnswer,
        cluster: &impl ClusterView,
        now: Moment,
        publish: impl Fn(&Broadcast),
    ) -> ReadOutcome {
        let was_in_step = self.reader.is_in_step();
        let mut outcome = ReadOutcome::default();
        match answer {
            ReadAnswer::Bounds(bounds) => self.reader.handle_bounds(*bounds, &self.feed, now.instant),
            ReadAnswer::Entries(entries) => outcome = self.handle_entries(entries, now, publish),
            ReadAnswer::Failed => self.reader.handle_failure(now.instant),
        }
        outcome.is_upkeep_due |= self.reader.is_in_step() != was_in_step;
        self.update_readiness(cluster, now.instant);
        outcome
    }

    /// Returns the losses that the node has noticed since the last call.
    pub(crate) fn take_losses(&mut self) -> Vec<Loss> {
        self.reader.take_losses()
    }

    fn handle_entries(&mut self, entries: &[LogEntry], now: Moment, publish: impl Fn(&Broadcast)) -> ReadOutcome {
        self.reader.handle_entries(entries, &self.feed, now, publish);
        let bytes = entries.iter().map(|read| read.entry.len()).sum();
        if let Some(check) = self.shutdown.check_mut() {
            if bytes > 0 {
                check.end_wait_for_entry();
            }
            if check.has_found_other_log() {
                self.upkeep.end_wait(now.instant);
            }
        }
        let is_upkeep_due = self.upkeep.handle_read(bytes, &self.feed, now.instant);
        ReadOutcome { removals: self.feed.take_removals(), is_upkeep_due }
    }

    /// Queues the first entry of a log: the announcement of this node's histories, or else an empty entry.
    fn fill_empty_log(&self, cluster: &impl ClusterView, now: Moment, random: u64) {
        let max_entry_bytes = cluster.max_entry_bytes(&self.feed);
        let announcement = self.feed.state().checkpoints.announcement();
        match announcement.and_then(|announcement| announcement.to_entry(max_entry_bytes, random, now.wall)) {
            Some(messages) => self.outbox.lock().push_control(messages),
            None => self.outbox.lock().request_entry(now.instant),
        }
    }
}
