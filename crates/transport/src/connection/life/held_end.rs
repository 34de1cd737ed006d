//! Holds back the peer's Close or FIN, so that a loop can answer the messages before it. Reading is paused meanwhile,
//! and the end stays unread, so the connection is open as before.
//!
//! A *loop* is a task of the application that takes the messages of a `WebSocket` from a queue.

use std::time::Duration;

use super::{Action, Life, LifeMut, PauseReason, Queues};
use crate::closed::EndLimit;
use crate::connection::deadlines::{Tick, after};

/// How long a loop may take no message, unless it [works through its queue](LoopProgress::is_working). A loop that only
/// sends never reaches the end.
const SHORT_HOLD: Duration = Duration::from_secs(1);

/// How long a working loop may take for one message. After the server's answer, its sends would fail, and the usual
/// loop would then leave the other messages in its queue.
const MESSAGE_HOLD: Duration = Duration::from_secs(60);

/// How long a working loop may take for all messages. Wingbeat's clients wait as long for the answer to their Close.
const TOTAL_HOLD: Duration = Duration::from_secs(300);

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

/// How far a loop has come with the messages before the peer's end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LoopProgress {
    /// The number of messages that the loop has not taken yet.
    pub(crate) queued: usize,
    /// The loop has taken a message since the connection has opened.
    pub(crate) has_taken: bool,
}

impl LoopProgress {
    fn is_working(self) -> bool {
        self.has_taken && self.queued > 0
    }
}

#[derive(Debug)]
pub(super) struct HeldEnd {
    end: PeerEnd,
    since: Tick,
    progress: LoopProgress,
    wait: HoldWait,
}

/// What the server waits for while it holds back the peer's end. It extends the hold for a slow peer only once for each
/// message that the loop takes. Otherwise a loop that sends without end would hold it for ever.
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

    fn wait_for_loop(&mut self, now: Tick) {
        let mut until = after(now, SHORT_HOLD);
        if self.progress.is_working() {
            until = until.max(after(now, MESSAGE_HOLD).min(after(self.since, TOTAL_HOLD)));
        }
        self.wait = HoldWait::Loop { until, may_wait_for_peer: self.progress.queued > 0 };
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

    /// Whether a loop still works through the messages of a peer that has left. A drain closes such a connection only
    /// after half of its time.
    pub(crate) fn waits_for_working_loop(&self) -> bool {
        let held = self.timers.as_ref().and_then(|timers| timers.held_end.as_ref());
        held.is_some_and(|held| held.progress.has_taken)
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
        let wait = HoldWait::Loop { until: self.after(SHORT_HOLD), may_wait_for_peer: false };
        self.life.timers_mut().held_end =
            Some(HeldEnd { end, since: self.now, progress: LoopProgress::default(), wait });
        self.life.pause(PauseReason::HeldEnd);
        self.actions.push(Action::TellLoop);
        true
    }

    /// Gives the loop more time if it has made progress. Call this when the hold begins, and for each message.
    pub(crate) fn handle_loop_progress(&mut self, progress: LoopProgress) {
        if let Some(held) = self.life.held_end_mut()
            && held.progress != progress
        {
            held.progress = progress;
            held.wait_for_loop(self.now);
        }
    }

    /// Call this when the senders that have waited for space can continue.
    pub(crate) fn handle_space(&mut self) {
        if let Some(held @ HeldEnd { wait: HoldWait::Peer, .. }) = self.life.held_end_mut() {
            held.wait = HoldWait::Loop { until: after(self.now, SHORT_HOLD), may_wait_for_peer: false };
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
        if held.progress.is_working() {
            self.note_end_limit(EndLimit::CloseTimeout);
        }
        self.finish_loop();
    }
}
