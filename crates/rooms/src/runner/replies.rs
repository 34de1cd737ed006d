//! Decides when a reply leaves. With [`with_save_before_reply`](crate::RoomOptions::with_save_before_reply), it waits
//! for the save of all changes so far, whoever has made them: even the reply to a read or a retry can report them.

use std::time::Duration;

use super::Runner;
use crate::refused::Refused;
use crate::request::{Caller, Reply};

/// How long a reply that waits for a save also waits for further calls, if the room has no pause.
const MAX_BATCH_TIME: Duration = Duration::from_millis(10);

/// The longest delay of the next attempt to save, while callers are refused because the last one has failed.
const MAX_RETRY_WHILE_CALLED: Duration = Duration::from_secs(1);

impl Runner {
    /// Sends the result of a callback, now or after the next save.
    pub(super) fn reply(&mut self, caller: Caller, reply: Reply) {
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
        self.slot.kind.options.saves_before_reply && self.schedule.is_changed() && !planted!(RepliesBeforeSave)
    }

    /// While saves fail, an attempt for each caller would flood the store, and a wait would pile up the client's pushes.
    pub(super) fn refusal_while_saves_fail(&mut self) -> Option<Refused> {
        (self.must_save_first() && self.schedule.is_failing()).then(|| {
            self.save_within(MAX_RETRY_WHILE_CALLED);
            Refused::NotSaved
        })
    }

    /// A room that another node may already have must not confirm anything.
    pub(super) fn refusal_without_lease(&mut self) -> Option<Refused> {
        (!self.serves()).then_some(Refused::NoAnswer)
    }

    /// Sends the replies that have waited for a save, or the `refusal` in their place.
    pub(super) fn send_unsaved(&mut self, refusal: Option<Refused>) {
        std::mem::take(&mut self.unsaved).into_iter().for_each(|(caller, reply)| caller.reply(reply, refusal));
    }
}
