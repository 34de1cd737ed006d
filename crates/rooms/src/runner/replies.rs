//! Decides when a room's reply is sent.
//!
//! With [`with_save_before_reply`](crate::RoomOptions::with_save_before_reply), a reply waits until all changes so far
//! are saved, including those of other callers. Even the reply to a read or to a retry can report such changes.

use std::time::Duration;

use super::Runner;
use crate::refused::ServerRefusal;
use crate::request::{RoomReply, WaitingCaller};

/// How long a save that replies wait for is delayed while further requests are queued, so that their replies can share
/// it.
const MAX_BATCH_TIME: Duration = Duration::from_millis(10);

/// The longest delay before a failed save is retried, while callers get `not saved`.
const MAX_RETRY_WHILE_CALLED: Duration = Duration::from_secs(1);

impl Runner {
    /// Sends the result of a callback, now or after the next save.
    pub(super) fn reply(&mut self, caller: WaitingCaller, reply: RoomReply) {
        let refusal = self.refusal_while_saves_fail();
        if refusal.is_none() && self.must_save_first() {
            self.save_within(MAX_BATCH_TIME);
            self.unsaved.push((caller, reply));
        } else {
            caller.reply(reply, refusal.or_else(|| self.refusal_without_lease()));
        }
    }

    /// Whether a reply would report a state that has to be saved first.
    pub(super) fn must_save_first(&self) -> bool {
        self.slot.kind.options.saves_before_reply && self.schedule.is_changed()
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
        for (caller, reply) in std::mem::take(&mut self.unsaved) {
            caller.reply(reply, refusal);
        }
    }
}
