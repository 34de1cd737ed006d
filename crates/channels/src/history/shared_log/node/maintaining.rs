//! The loop that keeps the log within its size. The [upkeep](crate::history::shared_log::upkeep) has its timers. This
//! loop also asks for the bounds that the [last check](LastCheck) of a shutdown needs.

use super::{ClusterView, LogNode, Readiness};
use crate::history::moment::Moment;
use crate::history::shared_log::broker::{LogBounds, LogCapacity};
use crate::history::shared_log::last_check::LastCheck;
use crate::history::shared_log::upkeep::UpkeepStep;

/// The broker's answer to an [`UpkeepStep`].
#[derive(Clone, Copy, Debug)]
pub(crate) enum UpkeepAnswer {
    Capacity(LogCapacity),
    Bounds(LogBounds),
    Trimmed { first: u64 },
    Failed,
}

impl<C> LogNode<C> {
    /// Returns the next step of the loop. Unless the reader is in step with the broker, the node's offsets may belong
    /// to another log, so the loop waits.
    pub(crate) fn poll_upkeep(&mut self, cluster: &impl ClusterView, now: Moment) -> UpkeepStep {
        if !self.reader.is_in_step() {
            self.shutdown.handle_failure();
            return self.upkeep.pause(now.instant);
        }
        self.upkeep.resume();
        if let Some(step) = self.shutdown.check_mut().and_then(|check| check.poll_interrupt(now.instant)) {
            self.upkeep.cancel_trim();
            return step;
        }

        let needs_bounds = self.shutdown.check().is_some_and(LastCheck::needs_bounds);
        let trim_offset = || {
            // This call also frees what has expired, so the node makes it in each state.
            let offset = self.feed.trim_offset(&cluster.others_histories(), now);
            if self.readiness == Readiness::Ready { offset } else { None }
        };
        self.upkeep.poll_step(&self.feed, needs_bounds, trim_offset, now.instant)
    }

    pub(crate) fn handle_upkeep(&mut self, answer: UpkeepAnswer, now: Moment) {
        match answer {
            UpkeepAnswer::Capacity(capacity) => {
                self.upkeep.handle_capacity(now.instant);
                self.feed.handle_capacity(capacity);
            }
            UpkeepAnswer::Bounds(bounds) => self.handle_bounds(bounds, now),
            UpkeepAnswer::Trimmed { first } => self.feed.state().checkpoints.handle_trimmed(first),
            UpkeepAnswer::Failed => {
                self.upkeep.handle_failure();
                self.shutdown.handle_failure();
            }
        }
    }

    /// Whether the broker has had its chance to name its capacity.
    pub(crate) fn has_asked_capacity(&self) -> bool {
        self.upkeep.has_asked_capacity()
    }

    /// Finds the messages and revocations that the log has dropped, although the node still needs them.
    fn handle_bounds(&mut self, bounds: LogBounds, now: Moment) {
        let has_position = self.upkeep.handle_bounds(bounds, self.feed.read_offset());
        let is_last_check = self.shutdown.check().is_some_and(LastCheck::needs_bounds);
        if let Some(check) = self.shutdown.check_mut() {
            check.handle_bounds(has_position, now.instant);
        }
        if !has_position {
            // The log was replaced, or the node has fallen behind. The reader handles both.
            return;
        }
        let mut state = self.feed.state();
        let contents = state.contents(now);
        state.checkpoints.handle_first(bounds.first, is_last_check, &contents);
        if is_last_check && let Some(revocations) = &mut state.copies {
            revocations.request_check();
        }
    }
}
