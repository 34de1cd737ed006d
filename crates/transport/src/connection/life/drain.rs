//! When a drain closes a connection. That is with the connection's batch, unless the drain *spares* it.
//!
//! After the server's Close, the sends of a loop fail, and the usual loop then leaves its other messages unread. So a
//! drain spares a loop that receives, until it has taken its *earlier input*: what had arrived when its batch was due.
//! The server reads on to the end of that input, and [holds](super::held_end) the end as it holds the peer's Close.
//!
//! | share of the drain's time | what happens |
//! |---|---|
//! | a half | the server closes the spared connections, too |
//! | three quarters | it stops waiting for the peers' Close |

use wingbeat_websocket::CloseCode;

use super::held_end::SHORT_HOLD;
use super::{Action, EndAction, InputEnd, Life, LifeMut, LoopProgress, Phase, Recipient};
use crate::closed::{Cause, EndLimit};
use crate::connection::deadlines::after;

/// The earlier input ends with the first read that empties the socket. A peer that sends without a pause never lets
/// that happen, so it also ends after this much, which is more than the usual kernel buffers for a socket.
const MAX_EARLIER_BYTES: usize = 8 << 20;

/// Where the last byte of the earlier input is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EarlierInput {
    /// It may be in the socket. The server has read `read_bytes` since the connection's batch was due.
    InSocket { read_bytes: usize },
    /// The server has read it, but has not decoded it.
    Undecoded,
    /// It is in the loop's queue, or the loop has taken it.
    Queued,
}

/// The Close that a drain still owes to a connection.
#[derive(Debug)]
pub(super) struct SparedClose {
    code: CloseCode,
    reason: Box<str>,
    input: EarlierInput,
}

impl EarlierInput {
    /// Finds the end of the input that has arrived by now.
    pub(crate) fn find(is_socket_readable: bool, has_undecoded_input: bool) -> Self {
        if is_socket_readable {
            Self::InSocket { read_bytes: 0 }
        } else if has_undecoded_input {
            Self::Undecoded
        } else {
            Self::Queued
        }
    }
}

impl Life {
    pub(crate) fn is_spared(&self) -> bool {
        self.timers.as_ref().is_some_and(|timers| timers.spared.is_some())
    }

    /// Call this after a read. `is_last` says that the read has emptied the socket.
    pub(crate) fn count_earlier_input(&mut self, bytes: usize, is_last: bool) {
        if let Some(spared) = self.spared_mut()
            && let EarlierInput::InSocket { read_bytes } = &mut spared.input
        {
            *read_bytes += bytes;
            if is_last || *read_bytes >= MAX_EARLIER_BYTES {
                spared.input = EarlierInput::Undecoded;
            }
        }
    }

    pub(super) fn forget_drain(&mut self) {
        self.take_spared();
    }

    fn spared_mut(&mut self) -> Option<&mut SparedClose> {
        self.timers.as_mut()?.spared.as_deref_mut()
    }

    fn take_spared(&mut self) -> Option<Box<SparedClose>> {
        self.timers.as_mut()?.spared.take()
    }
}

impl LifeMut<'_> {
    /// Call this when the connection's batch is due. If the connection is spared afterwards, the loop's
    /// [progress](Self::handle_loop_progress) decides whether it stays so.
    pub(crate) fn handle_drain(&mut self, code: CloseCode, reason: &str, input: EarlierInput) {
        if !self.life.is_open() {
            return;
        }
        let may_receive = match self.life.hold() {
            Some(held) => held.has_receiver(self.life.sending),
            None => self.life.recipient == Recipient::Loop,
        };
        if may_receive {
            self.life.timers_mut().spared = Some(Box::new(SparedClose { code, reason: reason.into(), input }));
            self.actions.push(Action::TellLoop);
        } else {
            self.close(Cause::Shutdown, code, reason);
        }
    }

    /// Call this when the server has decoded all input of a spared connection that it has read.
    pub(crate) fn handle_decoded_input(&mut self) {
        if let Some(spared) = self.life.spared_mut()
            && spared.input == EarlierInput::Undecoded
        {
            spared.input = EarlierInput::Queued;
            self.hold_end(InputEnd::Drain);
        }
    }

    /// Call this when half of the drain's time is over.
    pub(crate) fn end_sparing(&mut self) {
        let sending = self.life.sending;
        if self.life.is_spared() && self.life.hold().is_none_or(|held| held.has_work(sending)) {
            self.note_end_limit(EndLimit::ShutdownTimeout);
        }
        self.close_spared();
    }

    /// Call this when three quarters of the time for a drain or shutdown are over. The server stops waiting for the
    /// peer's Close, so that the handler has time for its last tasks.
    pub(crate) fn handle_overdue_shutdown(&mut self) -> Option<EndAction> {
        if !self.life.is_closing() {
            return None;
        }
        self.note_end_limit(EndLimit::ShutdownTimeout);
        Some(EndAction::Finish)
    }

    /// Closes a spared connection whose loop has no earlier input, or is not taking it.
    pub(super) fn check_spared_loop(&mut self, progress: LoopProgress) {
        // A loop that has never received may be a quiet feed, which must not delay the drain.
        let is_taking = progress.has_taken && progress.is_expected_at(self.now, self.life.sending);
        let has_work = progress.queued > 0 || self.has_recent_input();
        let Some(spared) = self.life.spared_mut() else { return };
        let is_queued = spared.input == EarlierInput::Queued;
        if !is_taking || (is_queued && !has_work) {
            self.close_spared();
        } else if is_queued {
            self.hold_end(InputEnd::Drain);
        }
    }

    /// Whether input has arrived in the last second, so that the loop may still be answering it.
    fn has_recent_input(&self) -> bool {
        matches!(self.life.phase, Phase::Open { quiet_since } if self.now < after(quiet_since.get(), SHORT_HOLD))
    }

    pub(super) fn close_spared(&mut self) {
        if let Some(spared) = self.life.take_spared() {
            self.close(Cause::Shutdown, spared.code, &spared.reason);
        }
    }
}
