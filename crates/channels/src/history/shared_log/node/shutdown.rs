//! The states of a node's stop. It may be the last node that has a revocation or a message which the log has lost.
//!
//! ```text
//! Running ── begin_stop ──► Flushing ── handle_flushed ──► Finishing, until `may_stop`
//! ```
//!
//! All three loops keep running meanwhile. The caller ends the node in any state when its time for the shutdown is
//! over, and always logs the [`StopWarning`].

use std::time::{Duration, Instant};

use super::{ClusterView, LogNode};
use crate::history::moment::Moment;
use crate::history::shared_log::copies::RevocationCopies;
use crate::history::shared_log::last_check::LastCheck;

/// How long an outage may have lasted while a node that shuts down still waits to check the log. The broker may have
/// restarted without its data, and be back in a moment.
const RECONNECT_WITHIN: Duration = Duration::from_secs(1);

/// How far a node has come with its stop; see the [module](self).
#[derive(Debug)]
pub(super) enum Shutdown {
    /// Nobody has asked the node to stop.
    Running,
    /// The node appends its last broadcasts. Its check of the log has begun, and shares their round trips.
    Flushing { check: LastCheck },
    /// The node completes the check, and writes what the log lacks. Its checkpoint has no rate limit any more.
    Finishing { check: LastCheck, since: Instant },
}

/// Revoked tokens may be valid again after this node has ended. Each variant has the number of revocations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StopWarning {
    /// The node has not found these revocations in the present log.
    Lost(usize),
    /// The node has not finished its check of the log.
    Unchecked(usize),
}

impl<C> LogNode<C> {
    /// Call this before the last flush of the outbox.
    pub(crate) fn begin_stop(&mut self) {
        let check = if self.revocation_count() > 0 { LastCheck::for_revocations() } else { LastCheck::default() };
        self.shutdown = Shutdown::Flushing { check };
    }

    /// The node has appended its last broadcasts, which may have pushed other entries out of the log. Call
    /// [`poll_upkeep`](Self::poll_upkeep) afterwards.
    pub(crate) fn handle_flushed(&mut self, now: Instant) {
        let mut check = self.shutdown.check().copied().unwrap_or_default();
        check.request_bounds();
        if !self.reader.is_in_step() {
            check.handle_failure();
        }
        self.upkeep.end_wait(now);
        self.shutdown = Shutdown::Finishing { check, since: now };
    }

    /// Whether the node may end now. Unless its adapter is closed, it waits in these cases:
    ///
    /// - The log lacks revocations that the node knows.
    /// - The node has other things to write, and the broker still confirms entries.
    /// - The check is not finished, the broker still confirms entries, and no outage has lasted [`RECONNECT_WITHIN`].
    pub(crate) fn may_stop(&self, cluster: &impl ClusterView, now: Moment) -> bool {
        let Shutdown::Finishing { check, since } = &self.shutdown else { return false };
        if self.outbox.lock().is_closed() {
            return true;
        }
        let is_broker_away = !cluster.is_connected() && self.upkeep.paused_for(now.instant) >= RECONNECT_WITHIN;
        let has_work = (check.is_pending() && !is_broker_away) || self.is_writing(now);
        let is_broker_silent = self.outbox.lock().is_broker_silent(*since, now.instant);
        (!has_work || is_broker_silent) && self.lost_revocations() == 0
    }

    /// The warning for the operator, if the node ends now.
    pub(crate) fn stop_warning(&self) -> Option<StopWarning> {
        let lost = self.lost_revocations();
        let known = self.revocation_count();
        if lost > 0 {
            Some(StopWarning::Lost(lost))
        } else if known > 0 && self.shutdown.check().is_some_and(LastCheck::is_pending) {
            Some(StopWarning::Unchecked(known))
        } else {
            None
        }
    }

    /// Whether this node has begun a checkpoint that is not complete yet, or still has to write what the log has lost,
    /// or to report broadcasts that are not in the log.
    fn is_writing(&self, now: Moment) -> bool {
        let mut state = self.feed.state();
        let contents = state.contents(now);
        let is_writing = state.checkpoints.is_writing(&contents, now.instant)
            || state.copies.as_ref().is_some_and(RevocationCopies::is_writing);
        drop(state);
        // If messages are left after the flush, the broker has already been silent for too long.
        let may_report = self.outbox.lock().unconfirmed() == 0;
        (is_writing && self.readiness.has_been_ready()) || (may_report && self.feed.has_unreported())
    }

    fn revocation_count(&self) -> usize {
        self.feed.state().copies.as_ref().map_or(0, RevocationCopies::count)
    }

    /// The number of revocations that the node has not found in the broker's present log. When it reads the log again,
    /// it forgets their offsets, so each one counts until the node has found it.
    fn lost_revocations(&self) -> usize {
        if self.shutdown.check().is_some_and(LastCheck::has_found_other_log) {
            return self.revocation_count();
        }
        let state = self.feed.state();
        state.copies.as_ref().map_or(0, |copies| copies.count_before(state.checkpoints.first_offset()))
    }
}

impl Shutdown {
    pub(super) fn check(&self) -> Option<&LastCheck> {
        match self {
            Self::Running => None,
            Self::Flushing { check } | Self::Finishing { check, .. } => Some(check),
        }
    }

    pub(super) fn check_mut(&mut self) -> Option<&mut LastCheck> {
        match self {
            Self::Running => None,
            Self::Flushing { check } | Self::Finishing { check, .. } => Some(check),
        }
    }

    /// A call has failed, or the reader is not in step with the broker. A node with revocations repeats its check, and
    /// any other node gives it up.
    pub(super) fn handle_failure(&mut self) {
        if let Some(check) = self.check_mut() {
            check.handle_failure();
        }
    }
}
