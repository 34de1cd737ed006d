//! The loop that appends. Before each step, the node [plans](WritePlan) what it may write, and gives the outbox a
//! [control message](ControlMessage) if one is due.

use std::time::{Duration, Instant};

use wingbeat_phoenix::Topic;

use super::{ClusterView, LogNode, Readiness, Shutdown};
use crate::envelope::Envelope;
use crate::history::moment::Moment;
use crate::history::shared_log::broker::LogLimits;
use crate::history::shared_log::checkpoints::WritePermit;
use crate::history::shared_log::control::{ControlMessage, PART_OVERHEAD};
use crate::history::shared_log::entry::LogMessage;
use crate::history::shared_log::last_check::LastCheck;
use crate::history::shared_log::outbox::AppendStep;
use crate::history::shared_log::write_plan::{WritePlan, WriterView};

/// The largest entry with a part of a checkpoint or with revocations that are written back, in bytes. Each takes a
/// round trip, and messages of this node wait for one such entry at a time.
const MAX_PART_BYTES: usize = 512 << 10;

/// How often a node checks whether it must append a control message. `BUSY_INTERVAL` applies while a checkpoint or a
/// report of strays is pending, and `IDLE_INTERVAL` otherwise.
const BUSY_INTERVAL: Duration = Duration::from_millis(50);
const IDLE_INTERVAL: Duration = Duration::from_secs(10);

/// The broker's answer to an [`AppendStep::Append`].
#[derive(Clone, Copy, Debug)]
pub(crate) enum AppendAnswer<'a> {
    /// The broker has the first entries of the call. The list has `false` for each that it may have ignored as a
    /// duplicate.
    Confirmed { are_new: &'a [bool] },
    /// The broker can never store the first entry.
    TooLarge,
    /// The broker has no space.
    Full,
    /// The call has failed for another reason, or has timed out.
    Failed,
}

impl<C> LogNode<C> {
    /// Returns the next step of the loop that appends. Clients must not be able to guess the numbers of `random`.
    pub(crate) fn poll_append(
        &mut self,
        cluster: &impl ClusterView,
        now: Moment,
        random: impl FnMut() -> u64,
    ) -> AppendStep<C> {
        self.update_readiness(cluster, now.instant);
        let plan = WritePlan::new(&self.feed, self.writer_view(cluster), now);
        self.limits = plan.limits;
        let writes_control = plan.view.writes_control;
        let takes_control = writes_control && plan.permit > WritePermit::Nothing && self.outbox.lock().takes_control();
        // Do not hold the outbox's lock meanwhile, because workers would wait for it.
        let control = if takes_control { self.poll_control(&plan, now, random) } else { None };

        let mut outbox = self.outbox.lock();
        outbox.set_permit(plan.permit, plan.batch_bytes);
        if let Some(control) = control {
            outbox.push_control(control);
        }
        if let Some(check) = self.shutdown.check_mut()
            && check.take_entry_request()
        {
            outbox.request_empty_entry();
        }
        if self.is_stopping() {
            outbox.presume_lost(now.instant);
        }
        let step = outbox.poll_step(now.instant, || self.entry_ids.next_u64());
        let lost = outbox.take_lost();
        drop(outbox);
        self.record_lost(&lost);

        match step {
            AppendStep::Wait(until) if writes_control => AppendStep::Wait(until.min(self.control_due_at(now.instant))),
            step => step,
        }
    }

    /// Returns the handles of the senders whose messages the broker has confirmed, or has refused as too large. After
    /// other answers, the node tries again.
    pub(crate) fn handle_append(&mut self, answer: AppendAnswer<'_>, now: Instant) -> Vec<C> {
        match answer {
            AppendAnswer::Confirmed { are_new } => return self.outbox.lock().handle_confirmed(are_new, now),
            AppendAnswer::TooLarge => return self.handle_too_large(now),
            AppendAnswer::Full => {
                self.upkeep.handle_full(now);
                self.feed.state().checkpoints.handle_full(now);
                if let Some(check) = self.shutdown.check_mut() {
                    check.end_wait_for_entry();
                }
            }
            AppendAnswer::Failed => {}
        }
        self.outbox.lock().handle_failure(now);
        Vec::new()
    }

    /// The limits beyond which the next append may drop old entries; `None` if it must drop nothing.
    pub(crate) fn limits(&self) -> Option<LogLimits> {
        self.limits
    }

    /// The share of the broker that this node relies on, once it knows that. The other nodes need it for their limits.
    pub(crate) fn share_bytes(&self) -> Option<usize> {
        self.knows_log().then(|| self.feed.share_bytes())
    }

    fn handle_too_large(&mut self, now: Instant) -> Vec<C> {
        let mut outbox = self.outbox.lock();
        let confirms = outbox.handle_unstorable(now);
        let lost = outbox.take_lost();
        drop(outbox);
        self.record_lost(&lost);
        if confirms.is_empty() {
            self.feed.strays().handle_too_large();
        }
        confirms
    }

    /// Makes the clients get a gap for the `messages` that the outbox has given up.
    fn record_lost(&self, messages: &[LogMessage]) {
        for message in messages {
            if let Ok(envelope) = Envelope::decode(&message.envelope, usize::MAX) {
                self.feed.handle_lost(&Topic::from(envelope.topic()), envelope.event());
            }
        }
    }

    fn is_stopping(&self) -> bool {
        !matches!(self.shutdown, Shutdown::Running)
    }

    fn writer_view(&self, cluster: &impl ClusterView) -> WriterView {
        // A node that stops may never hear the other nodes, and must still write back what the log has lost.
        let stops_with_revocations = self.shutdown.check().is_some_and(LastCheck::is_for_revocations);
        WriterView {
            knows_log: self.knows_log(),
            is_current: self.reader.is_in_step() && self.readiness.knows_nodes(),
            writes_control: self.readiness.has_read_old() && (self.readiness.knows_nodes() || stops_with_revocations),
            nodes: cluster.node_count(),
            others_share_bytes: cluster.others_share_bytes(),
            max_entry_bytes: cluster.max_entry_bytes(&self.feed),
            unread_bytes: self.reader.unread_bytes(),
            former_limits: self.limits,
        }
    }

    fn knows_log(&self) -> bool {
        self.readiness.has_read_old() && self.upkeep.has_asked_capacity()
    }

    /// When to check again for a control message, and whether the wait for a checkpoint is over.
    fn control_due_at(&self, now: Instant) -> Instant {
        let is_busy = self.feed.state().checkpoints.is_busy(now);
        let is_idle = self.readiness == Readiness::Ready && !is_busy && !self.feed.has_unreported();
        now + if is_idle { IDLE_INTERVAL } else { BUSY_INTERVAL }
    }

    /// The messages of the next entry for other nodes, if one is due: revocations that need a new copy in the log, or
    /// else a control message.
    fn poll_control(&self, plan: &WritePlan, now: Moment, mut random: impl FnMut() -> u64) -> Option<Vec<LogMessage>> {
        let mut state = self.feed.state();
        let contents = state.contents(now);
        let part_bytes = plan.batch_bytes.min(MAX_PART_BYTES);
        if let Some(revocations) = &mut state.copies {
            let copies = revocations.take_due(part_bytes, now, &mut random);
            if !copies.is_empty() {
                return Some(copies);
            }
        }

        // The checkpoint is urgent if broadcasts are held back, or if the node shuts down.
        let is_urgent = plan.permit < WritePermit::Broadcasts || matches!(self.shutdown, Shutdown::Finishing { .. });
        // Without a time, `poll_part` applies no rate limit.
        let paced_at = if is_urgent { None } else { Some(now.instant) };
        let may_continue = plan.permit >= WritePermit::Checkpoints;
        // Do not bid while this node still waits for a checkpoint. Its own would lack messages, and would delay the one
        // that it waits for.
        let may_bid = may_continue && self.readiness == Readiness::Ready;

        // Take the first control message that is due, in this order.
        let mut control: Option<ControlMessage> =
            self.feed.strays().poll_control(part_bytes, self.is_stopping(), now.instant, &mut random);
        if control.is_none() {
            control = state.checkpoints.poll_histories(now.instant);
        }
        if control.is_none() && may_continue {
            control = state.poll_part(part_bytes.saturating_sub(PART_OVERHEAD), paced_at);
        }
        if control.is_none() && may_bid {
            control = state.checkpoints.poll_bid(&contents, now.instant, &mut random);
        }
        drop(state);
        let entry = control?.to_entry(plan.view.max_entry_bytes, random(), now.wall);
        if entry.is_none() {
            self.feed.strays().handle_too_large();
        }
        entry
    }
}
