//! Holds back the peer's Close or FIN, so that a loop can answer the messages before it. Reading is paused meanwhile,
//! and the end stays unread, so the connection is open as before.

use std::time::Duration;

use super::{Action, Life, LifeMut, PauseReason, Queues};
use crate::connection::deadlines::{Tick, after};

/// How long the loop may take no message. A loop that only sends never reaches the end.
const MAX_HOLD: Duration = Duration::from_secs(1);

/// The part of the application that takes the messages of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Recipient {
    /// A message is handled when its callback returns.
    Callbacks,
    /// The handler queues the messages for the task of a [`WebSocket`](crate::WebSocket).
    Loop,
    /// The server no longer waits for that task: it wants no more messages, or no more will come.
    FinishedLoop,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PeerEnd {
    Close,
    Fin,
}

#[derive(Debug)]
pub(super) struct HeldEnd {
    end: PeerEnd,
    /// The number of messages that the loop has not taken yet.
    queued: usize,
    wait: HoldWait,
}

/// What the server waits for. The loop may wait for the peer only once for each message, because a stream of output
/// never stops waiting.
#[derive(Clone, Copy, Debug)]
enum HoldWait {
    /// For the loop to take its next message.
    Loop { until: Tick, may_wait_for_peer: bool },
    /// For the peer to read an answer, because the loop waits for space. The rules for a slow reader limit that.
    Peer,
}

impl HeldEnd {
    pub(super) fn until(&self) -> Option<Tick> {
        match self.wait {
            HoldWait::Loop { until, .. } => Some(until),
            HoldWait::Peer => None,
        }
    }

    fn wait_for_loop(&mut self, now: Tick, may_wait_for_peer: bool) {
        self.wait = HoldWait::Loop { until: after(now, MAX_HOLD), may_wait_for_peer };
    }
}

impl Life {
    #[inline]
    pub(crate) fn recipient(&self) -> Recipient {
        self.recipient
    }

    pub(crate) fn begin_loop(&mut self) {
        self.recipient = Recipient::Loop;
    }

    pub(crate) fn held_end(&self) -> Option<PeerEnd> {
        Some(self.timers.as_ref()?.held_end.as_ref()?.end)
    }

    fn held_end_mut(&mut self) -> Option<&mut HeldEnd> {
        self.timers.as_mut()?.held_end.as_mut()
    }
}

impl LifeMut<'_> {
    /// Call this when the next input is the peer's Close or FIN. Returns whether it must stay unread for now.
    pub(crate) fn hold_end(&mut self, end: PeerEnd) -> bool {
        if self.life.recipient != Recipient::Loop || !self.life.is_open() {
            return false;
        }
        let wait = HoldWait::Loop { until: self.after(MAX_HOLD), may_wait_for_peer: false };
        self.life.timers_mut().held_end = Some(HeldEnd { end, queued: 0, wait });
        self.life.pause(PauseReason::HeldEnd);
        self.actions.push(Action::TellLoop);
        true
    }

    /// Gives the loop more time if the number of its `queued` messages has changed.
    pub(crate) fn note_queued(&mut self, queued: usize) {
        if let Some(held) = self.life.held_end_mut()
            && held.queued != queued
        {
            held.queued = queued;
            held.wait_for_loop(self.now, queued > 0);
        }
    }

    /// Call this when the senders that have waited for space can continue.
    pub(crate) fn handle_space(&mut self) {
        if let Some(held @ HeldEnd { wait: HoldWait::Peer, .. }) = self.life.held_end_mut() {
            held.wait_for_loop(self.now, false);
        }
    }

    /// Stops waiting for the loop, and reads on. Call this when the loop has reached the end, or wants no more messages.
    pub(crate) fn finish_loop(&mut self) {
        self.life.recipient = Recipient::FinishedLoop;
        if let Some(timers) = &mut self.life.timers {
            timers.held_end = None;
        }
        self.resume(PauseReason::HeldEnd);
        self.resume(PauseReason::LoopFull);
    }

    pub(super) fn handle_overdue_hold(&mut self, queues: &Queues) {
        let Some(held) = self.life.held_end_mut() else { return };
        if queues.has_waiting_sender && matches!(held.wait, HoldWait::Loop { may_wait_for_peer: true, .. }) {
            held.wait = HoldWait::Peer;
            return;
        }
        self.finish_loop();
    }
}
