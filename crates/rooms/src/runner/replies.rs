//! Decides when a room's reply is sent.
//!
//! Unless the [options](crate::RoomOptions::with_save_before_reply) say otherwise, a reply waits until all changes so
//! far are saved, including those of other callers. Even the reply to a read or to a retry can report such changes.
//!
//! The replies that wait for one save are a *batch*. While there is a batch, the room also runs the next calls of their
//! members, so that a member does not need one save for each call.

use std::time::{Duration, Instant};

use super::{Runner, now};
use crate::refused::ServerRefusal;
use crate::request::{RoomReply, WaitingCaller};

/// How long a batch may always grow while further requests are queued.
const MIN_BATCH_TIME: Duration = Duration::from_millis(10);

/// Once the replies of a batch, with the broadcasts and pushes of their calls, have this size, a member's next call
/// waits for the save. Each caller can then add only one more reply.
const MAX_BATCH_BYTES: usize = 4 << 20;

/// The longest delay before a failed save is retried, while callers get `not saved`.
const MAX_RETRY_WHILE_CALLED: Duration = Duration::from_secs(1);

/// The replies that wait for a save.
#[derive(Default)]
pub(super) struct ReplyBatch {
    replies: Vec<(WaitingCaller, RoomReply)>,
    bytes: usize,
}

impl Runner {
    /// Sends the result of a callback, now or after the next save.
    pub(super) fn reply(&mut self, caller: WaitingCaller, reply: RoomReply) {
        // `NoReply` confirms nothing.
        let needs_save = self.must_save_first() && !reply.is_no_reply();
        let refusal = if needs_save { self.refusal_while_saves_fail() } else { None };
        if needs_save && refusal.is_none() {
            let batch = self.batch.get_or_insert_default();
            batch.bytes = batch.bytes.saturating_add(reply.bytes());
            if batch.bytes < MAX_BATCH_BYTES {
                caller.defer(&reply);
            }
            batch.replies.push((caller, reply));
            return;
        }
        if self.batch.is_some() {
            caller.invite_next(&reply);
        }
        caller.reply(reply, refusal.or_else(|| self.refusal_without_lease()));
    }

    /// Whether a reply would report a state that has to be saved first.
    pub(super) fn must_save_first(&self) -> bool {
        self.slot.kind.saves_before_reply && self.schedule.is_changed()
    }

    /// Whether the batch must be saved now: no more calls wait, or it has grown for long enough. `began` is when the
    /// room began the work that it has just done.
    ///
    /// A batch may grow for as long as the last save took. So a room with a slow store still spends half of its time on
    /// its queue, and a reply waits at most about twice as long as a save.
    pub(super) async fn is_batch_complete(&mut self, began: Instant) -> bool {
        self.schedule.save_by(began + self.save_time.max(MIN_BATCH_TIME));
        if self.schedule.is_save_due(now()) {
            return true;
        }
        // The next call of a member on another node reaches the queue through the task that holds it.
        if !self.slot.has_requests()
            && self.batch.iter().flat_map(|batch| &batch.replies).any(|(caller, _)| caller.is_guest())
            && let Some(cluster) = self.node.cluster.get()
        {
            cluster.owner.wait_for_released_calls().await;
        }
        !self.slot.has_requests()
    }

    /// Returns `NotSaved` if a reply needs a save, and the last save has failed. Another save for each caller would
    /// flood the store, and waiting for the next retry would pile up the client's pushes.
    pub(super) fn refusal_while_saves_fail(&mut self) -> Option<ServerRefusal> {
        if !self.must_save_first() || !self.schedule.is_failing() {
            return None;
        }
        self.save_within(MAX_RETRY_WHILE_CALLED);
        Some(ServerRefusal::NotSaved)
    }

    /// Returns `NoAnswer` if the room has lost its lease. Another node may already own the room, so this node must not
    /// confirm any call.
    pub(super) fn refusal_without_lease(&mut self) -> Option<ServerRefusal> {
        (!self.serves()).then_some(ServerRefusal::NoAnswer)
    }

    /// Sends the replies that have waited for a save, or the `refusal` in their place.
    pub(super) fn send_unsaved(&mut self, refusal: Option<ServerRefusal>) {
        let Some(batch) = self.batch.take() else { return };
        for (caller, reply) in batch.replies {
            caller.reply(reply, refusal);
        }
    }
}
