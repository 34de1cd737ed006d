//! Records the recipient of a connection's messages, and judges whether a loop is likely to take those that wait.
//!
//! A *loop* is a task of the application that takes the messages of a `WebSocket` from a queue. A *feed* is a loop that
//! only sends. The server must not wait for a feed, but it must wait for a loop that starts late, or is slow.

use std::time::Duration;

use super::{InputEnd, Life, LifeMut, PauseReason};
use crate::connection::deadlines::{TICK, Tick, after};

/// How long a loop may take for one message, or to take its first.
pub(super) const MESSAGE_TIME: Duration = Duration::from_secs(60);

/// A loop that has never received is a feed once it has sent for this long. A greeting takes less.
const GREETING_TIME: Duration = Duration::from_secs(1);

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

/// For how long a loop has been sending.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SendingTime {
    /// The connection has no loop.
    Unwatched,
    NotBegun,
    /// The loop has sent its first message at this tick. Only the tick's low bits fit into the padding of [`Life`].
    Since(u16),
    /// The loop has sent for [`GREETING_TIME`].
    Long,
}

/// How far a loop has come with its messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LoopProgress {
    /// The number of messages that the loop has not taken yet.
    pub(crate) queued: usize,
    /// The loop has taken a message since the connection has opened.
    pub(crate) has_taken: bool,
    /// Since when messages wait without the loop taking one.
    pub(crate) waiting_since: Tick,
}

impl LoopProgress {
    /// Until when the loop is likely to take its next message. `None` for a feed.
    pub(super) fn expected_until(self, sending: SendingTime) -> Option<Tick> {
        let is_feed = !self.has_taken && sending == SendingTime::Long;
        (!is_feed).then(|| after(self.waiting_since, MESSAGE_TIME))
    }

    pub(super) fn is_expected_at(self, now: Tick, sending: SendingTime) -> bool {
        self.expected_until(sending).is_some_and(|until| now < until)
    }
}

impl Life {
    #[inline]
    pub(crate) fn recipient(&self) -> Recipient {
        self.recipient
    }

    pub(crate) fn begin_loop(&mut self) {
        self.recipient = Recipient::Loop;
        self.sending = SendingTime::NotBegun;
    }

    /// Whether the worker must call [`LifeMut::handle_sent_message`].
    #[inline]
    pub(crate) fn watches_sending(&self) -> bool {
        matches!(self.sending, SendingTime::NotBegun | SendingTime::Since(_))
    }

    /// Whether reading is paused until the loop finds its queue empty.
    pub(crate) fn waits_for_empty_queue(&self) -> bool {
        self.pauses.contains(PauseReason::HeldEnd) || self.waits_until_asked()
    }
}

impl LifeMut<'_> {
    /// Call this when a message of a loop was written.
    pub(crate) fn handle_sent_message(&mut self) {
        let now = self.now as u16;
        match self.life.sending {
            SendingTime::NotBegun => self.life.sending = SendingTime::Since(now),
            SendingTime::Since(first) if TICK * now.wrapping_sub(first).into() >= GREETING_TIME => {
                self.life.sending = SendingTime::Long;
                self.shorten_hold_of_feed();
            }
            SendingTime::Unwatched | SendingTime::Since(_) | SendingTime::Long => {}
        }
    }

    /// Call this after [`Action::TellLoop`](super::Action::TellLoop), and for each message that the loop takes while
    /// the server [waits for it](Life::waits_for_empty_queue).
    pub(crate) fn handle_loop_progress(&mut self, progress: LoopProgress) {
        if self.life.held_end().is_none() {
            self.check_spared_loop(progress);
        }
        self.prolong_hold(progress);
    }

    /// Call this when the loop has tried to receive, and has found its queue empty.
    pub(crate) fn handle_empty_queue(&mut self) {
        self.resume(PauseReason::NotAsked);
        self.release_end();
    }

    /// Stops waiting for the loop, and reads on. Call this when the loop wants no more messages.
    pub(crate) fn finish_loop(&mut self) {
        self.life.recipient = Recipient::FinishedLoop;
        self.resume(PauseReason::LoopFull);
        self.resume(PauseReason::NotAsked);
        match self.take_held_end() {
            // The peer's own end comes next, so a drain need not close the connection.
            Some(InputEnd::Close | InputEnd::Fin) => self.life.forget_drain(),
            Some(InputEnd::Drain) | None => self.close_spared(),
        }
    }
}
