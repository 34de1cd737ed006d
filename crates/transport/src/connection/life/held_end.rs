//! Holds back the end of the input, so that a loop can answer the messages before it. Reading is paused meanwhile, and
//! the end stays unread, so the connection is open as before.
//!
//! A *loop* is a task of the application that takes the messages of a `WebSocket` from a queue. After the end, its sends
//! fail, and the usual loop then leaves the other messages in its queue. The hold lasts until the loop finds its queue
//! empty, unless the loop takes longer than this for its next step:
//!
//! | the loop | time |
//! |---|---|
//! | has taken a message, and more wait | 60 s |
//! | has taken none, and messages wait | 60 s since the first has arrived, or 1 s if it is a feed |
//! | has no message left | 1 s, and twice its longest time for a message during the hold |
//!
//! The last time is short, because a loop that goes on as a feed never looks at its queue again.

use std::time::Duration;

use super::recipient::{LoopProgress, MESSAGE_TIME, Recipient, SendingTime};
use super::{Action, Life, LifeMut, PauseReason, Queues};
use crate::closed::EndLimit;
use crate::connection::deadlines::{Tick, after, duration};

/// The time that every loop gets for its next step.
pub(super) const SHORT_HOLD: Duration = Duration::from_secs(1);

/// How long a working loop may take for all messages. Wingbeat's clients wait as long for the answer to their Close.
const TOTAL_HOLD: Duration = Duration::from_secs(300);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InputEnd {
    /// The peer's Close.
    Close,
    /// The peer's FIN.
    Fin,
    /// The end of the input that has arrived before a drain. The server's Close follows it.
    Drain,
}

#[derive(Debug)]
pub(super) struct HeldEnd {
    end: InputEnd,
    since: Tick,
    progress: LoopProgress,
    /// When `progress` has last changed.
    progressed_at: Tick,
    /// The longest time that the loop has taken for a message during the hold.
    longest_step: Tick,
    wait: HoldWait,
}

/// What the server waits for while it holds back the end. It extends the hold for a slow peer only once for each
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

    /// Whether the loop receives, or is likely to begin with that.
    pub(super) fn has_receiver(&self, sending: SendingTime) -> bool {
        self.progress.has_taken || (self.progress.queued > 0 && self.progress.is_expected_at(self.since, sending))
    }

    /// Whether the loop may lose messages if the hold ends now.
    pub(super) fn has_work(&self, sending: SendingTime) -> bool {
        self.progress.queued > 0 && self.has_receiver(sending)
    }

    /// Applies the table at the top of this file.
    fn wait_for_loop(&mut self, now: Tick, sending: SendingTime) {
        let short = after(now, SHORT_HOLD);
        let until = match self.progress {
            LoopProgress { queued: 0, .. } => {
                after(now, MESSAGE_TIME.min(SHORT_HOLD + duration(2 * self.longest_step)))
            }
            LoopProgress { has_taken: true, .. } => after(now, MESSAGE_TIME),
            LoopProgress { has_taken: false, .. } => self.progress.expected_until(sending).unwrap_or(short),
        };
        let until = until.min(after(self.since, TOTAL_HOLD)).max(short);
        self.wait = HoldWait::Loop { until, may_wait_for_peer: self.progress.queued > 0 };
    }
}

impl Life {
    pub(crate) fn held_end(&self) -> Option<InputEnd> {
        Some(self.hold()?.end)
    }

    pub(super) fn hold(&self) -> Option<&HeldEnd> {
        self.timers.as_ref()?.held_end.as_deref()
    }

    fn hold_mut(&mut self) -> Option<&mut HeldEnd> {
        self.timers.as_mut()?.held_end.as_deref_mut()
    }
}

impl LifeMut<'_> {
    /// Call this when `end` is the next input. Returns whether it must stay unread for now.
    pub(crate) fn hold_end(&mut self, end: InputEnd) -> bool {
        if self.life.recipient != Recipient::Loop || !self.life.is_open() {
            return false;
        }
        self.life.timers_mut().held_end = Some(Box::new(HeldEnd {
            end,
            since: self.now,
            progress: LoopProgress::default(),
            progressed_at: self.now,
            longest_step: 0,
            wait: HoldWait::Loop { until: self.after(SHORT_HOLD), may_wait_for_peer: false },
        }));
        self.life.pause(PauseReason::HeldEnd);
        self.actions.push(Action::TellLoop);
        true
    }

    /// Call this when the senders that have waited for space can continue.
    pub(crate) fn handle_space(&mut self) {
        if let Some(held @ HeldEnd { wait: HoldWait::Peer, .. }) = self.life.hold_mut() {
            held.wait = HoldWait::Loop { until: after(self.now, SHORT_HOLD), may_wait_for_peer: false };
        }
    }

    /// Gives the loop more time if it has made progress.
    pub(super) fn prolong_hold(&mut self, progress: LoopProgress) {
        let sending = self.life.sending;
        let Some(held) = self.life.hold_mut() else { return };
        if progress.queued == held.progress.queued && progress.has_taken == held.progress.has_taken {
            return;
        }
        if held.progress.has_taken {
            held.longest_step = held.longest_step.max(self.now.saturating_sub(held.progressed_at));
        }
        held.progress = progress;
        held.progressed_at = self.now;
        held.wait_for_loop(self.now, sending);
    }

    /// Call this when the loop has sent for so long that it is a feed, unless it has received.
    pub(super) fn shorten_hold_of_feed(&mut self) {
        if let Some(held) = self.life.hold_mut()
            && !held.progress.has_taken
            && let HoldWait::Loop { until, .. } = &mut held.wait
        {
            *until = after(held.since, SHORT_HOLD).max(self.now + 1);
        }
    }

    pub(super) fn handle_overdue_hold(&mut self, queues: &Queues) {
        let sending = self.life.sending;
        let Some(held) = self.life.hold_mut() else { return };
        if queues.has_waiting_sender && matches!(held.wait, HoldWait::Loop { may_wait_for_peer: true, .. }) {
            held.wait = HoldWait::Peer;
            return;
        }
        if held.has_work(sending) {
            self.note_end_limit(EndLimit::CloseTimeout);
        }
        self.release_end();
    }

    /// Lets the held end take effect, if there is one.
    pub(super) fn release_end(&mut self) {
        match self.life.held_end() {
            Some(InputEnd::Close | InputEnd::Fin) => self.finish_loop(),
            // The loop goes on receiving what the peer sends before it answers the Close.
            Some(InputEnd::Drain) => {
                self.take_held_end();
                self.actions.push(Action::TellLoop);
                self.close_spared();
            }
            None => {}
        }
    }

    pub(super) fn take_held_end(&mut self) -> Option<InputEnd> {
        let held = self.life.timers.as_mut()?.held_end.take()?;
        self.resume(PauseReason::HeldEnd);
        Some(held.end)
    }
}
