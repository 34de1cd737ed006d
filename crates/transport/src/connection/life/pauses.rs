//! Why the server does not read from a connection. Each owner of a pause ends only its own, and the server reads again
//! when none is left.

use super::{Action, Life, LifeMut, Queues};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PauseReason {
    /// The handler has called `pause`.
    Application,
    /// The peer has exceeded its rate limit.
    Rate,
    /// The application reads the connection in a `recv` loop, and the queue of messages for that loop is full.
    LoopFull,
    /// The arriving message needs memory while the input budget is short, and the `recv` loop has not asked for it yet.
    /// The pause also ends when the budget has recovered, because a loop that only sends never asks.
    NotAsked,
    /// The input has reached an end, and the `recv` loop has not taken the messages before it yet.
    HeldEnd,
}

/// A set of reasons, with a bit for each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PauseReasons(u8);

impl PauseReasons {
    pub(super) const NONE: Self = Self(0);

    pub(super) fn contains(self, reason: PauseReason) -> bool {
        self.0 & (1 << reason as u8) != 0
    }

    fn insert(&mut self, reason: PauseReason) {
        self.0 |= 1 << reason as u8;
    }

    pub(super) fn remove(&mut self, reason: PauseReason) {
        self.0 &= !(1 << reason as u8);
    }
}

impl Life {
    #[inline]
    pub(crate) fn is_paused(&self) -> bool {
        self.pauses != PauseReasons::NONE
    }

    pub(crate) fn waits_until_asked(&self) -> bool {
        self.pauses.contains(PauseReason::NotAsked)
    }

    pub(crate) fn pause(&mut self, reason: PauseReason) {
        // After its own Close, the server must read the peer's answer.
        if reason != PauseReason::Application || self.is_before_close() {
            self.pauses.insert(reason);
        }
    }

    /// Whether the peer may have sent input that the server has chosen not to read yet.
    pub(super) fn keeps_input_waiting(&self, queues: &Queues) -> bool {
        (self.is_paused() || queues.waits_for_memory) && queues.has_unread_input
    }
}

impl LifeMut<'_> {
    /// Leaves the rest of the arriving message in the kernel, until the loop finds its queue empty.
    pub(crate) fn wait_until_asked(&mut self) {
        self.life.pause(PauseReason::NotAsked);
        self.actions.push(Action::TellLoop);
    }

    pub(crate) fn resume(&mut self, reason: PauseReason) {
        if !self.life.pauses.contains(reason) {
            return;
        }
        self.life.pauses.remove(reason);
        // No more input can arrive, so the application may take any time, as long as it makes progress.
        if self.life.is_output_lost() {
            self.life.timers_mut().delivered_by = None;
            self.prolong_closing();
        }
    }
}
