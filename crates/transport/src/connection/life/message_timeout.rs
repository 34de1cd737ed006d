//! Limits the time from the first byte of a message to its last (by default 15 min). A peer that sends byte by byte is
//! never silent, so no other timer would end its connection.

use wingbeat_websocket::CloseCode;

use super::{Life, LifeMut, Queues};
use crate::closed::{Cause, EndLimit};
use crate::connection::deadlines::PackedTick;

impl Life {
    pub(crate) fn has_message_timeout(&self) -> bool {
        self.timers.as_ref().is_some_and(|timers| timers.message_by.is_some())
    }

    pub(crate) fn end_message_timeout(&mut self) {
        if let Some(timers) = &mut self.timers {
            timers.message_by = None;
            self.trim_timers();
        }
    }
}

impl LifeMut<'_> {
    pub(crate) fn start_message_timeout(&mut self) {
        if let Some(timeout) = self.options.message_timeout {
            self.life.timers_mut().message_by = Some(PackedTick::new(self.after(timeout)));
        }
    }

    pub(super) fn handle_overdue_message(&mut self, queues: &Queues) {
        // If the server is not reading now, the delay is not the peer's fault.
        if self.life.is_paused() || queues.waits_for_memory || queues.waits_for_reader {
            return self.start_message_timeout();
        }
        self.note_end_limit(EndLimit::MessageTimeout);
        self.close(Cause::Protocol, CloseCode::POLICY, "a message took too long");
    }
}
