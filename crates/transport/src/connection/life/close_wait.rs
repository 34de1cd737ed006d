//! How long the server waits in the phases `Closing` and `Lingering`. After each close timeout (by default 5 s), it
//! checks whether there is a reason to go on, until the delivery timeout (10 min) is over. Without a reason, `Closing`
//! becomes `Lingering`, and `Lingering` drops the socket.
//!
//! *Late input* is what the peer sends after the server's Close. The peer's *system* is its operating system, whose TCP
//! acknowledgements show how much output has arrived.

use std::time::Duration;

use wingbeat_websocket::CloseCode;

use super::phase::{Ending, OutputState};
use super::{Action, EndAction, Life, LifeMut, PauseReason, PeerProgress, Phase, Queues, Recipient};
use crate::closed::{Cause, EndLimit};
use crate::connection::deadlines::{NEVER, Tick, ticks};

/// How long a shutdown waits for a peer to close its TCP connection, unless the peer still reads. It is shorter than
/// the close timeout, because a silent peer has already used up one close timeout by not answering the server's Close.
const SHUTDOWN_LINGER: Duration = Duration::from_secs(1);

/// Which closing handshake the application expects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CloseStyle {
    /// The application's close is orderly only with 1000. With another code, it wants to be rid of the peer.
    Own,
    /// As with axum, each close of the application is orderly, and the answer to the peer's Close repeats its reason.
    Axum,
}

/// What the server waits for, beyond the first close timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CloseWait {
    /// For a peer that is not dead, until its system has acknowledged the FIN. This follows the peer's own Close, and
    /// an [orderly](CloseStyle) one of the application. It needs the default close timeout, and ends when a shutdown
    /// begins.
    Patient,
    /// For a peer that is reading, and for the application to take the rest of the input. This follows a shutdown and
    /// a loss of the output, which are not meant to stop the peer.
    ForInput,
    /// Only for a peer that is reading.
    Short,
}

impl Life {
    /// Whether the application has closed the connection so long ago that it gets no more messages. The server still
    /// reads, to find the peer's Close.
    #[inline]
    pub(crate) fn drops_input(&self, now: Tick) -> bool {
        self.timers.as_ref().and_then(|timers| timers.input_until).is_some_and(|until| until <= now)
    }

    /// Whether the application has lost a message that way, or another limit has ended its input.
    pub(crate) fn has_dropped_input(&self, now: Tick) -> bool {
        self.drops_input(now) && self.end_limit.is_some()
    }
}

impl LifeMut<'_> {
    /// Sets when the server next decides whether to go on waiting.
    pub(crate) fn check_close_after(&mut self, time: Duration) {
        self.check_close_at(self.after(time));
    }

    /// Call this after a read from a connection that is closing. During a shutdown, which has its own deadline, the
    /// peer's Close may come after a long upload.
    pub(crate) fn handle_late_input(&mut self) {
        let is_shutdown = matches!(self.life.phase, Phase::Closing(Ending { cause: Cause::Shutdown, .. }));
        if is_shutdown && !self.options.is_for_channels {
            self.prolong_closing();
        }
    }

    /// Tells the log and the application, once, that the close timeout has cost the rest of the input.
    pub(crate) fn note_dropped_input(&mut self) {
        if self.life.end_limit.is_some() || self.life.recipient == Recipient::FinishedLoop {
            return;
        }
        self.note_end_limit(EndLimit::CloseTimeout);
        if self.life.recipient == Recipient::Loop {
            self.actions.push(Action::TellLoop);
        }
    }

    /// Call this when a close timeout is over: the peer has not answered the server's Close, or has not closed the TCP
    /// connection after it. Returns `None` if the server goes on waiting.
    pub(super) fn handle_overdue_close(&mut self, queues: &Queues, peer: &PeerProgress) -> Option<EndAction> {
        let ending = *self.life.ending()?;
        let awaits_drain = self.life.pauses.contains(PauseReason::Application) && queues.is_congested;
        // A handler that has paused until `handle_drained` would never resume, because a lost output never drains.
        if awaits_drain && ending.output == OutputState::Lost {
            self.actions.push(Action::EndCongestion);
            self.resume(PauseReason::Application);
            return None;
        }
        let timeout = self.options.close_timeout;
        let is_kept_waiting = self.life.keeps_input_waiting(queues);
        let wait = self.close_wait(ending);
        let has_reason_to_wait = match wait {
            CloseWait::Patient => {
                let is_delivered = ending.output == OutputState::Shut && peer.sent.unacknowledged == 0;
                !is_delivered && !self.is_dead(timeout, queues, peer)
            }
            CloseWait::ForInput => is_kept_waiting || self.is_reading(ticks(timeout), peer),
            CloseWait::Short => self.is_reading(ticks(timeout), peer),
        };
        if has_reason_to_wait && self.prolong_closing() {
            return None;
        }

        // The wait ends. `note_end_limit` also logs a warning, so call it only if input or output is lost. In the other
        // cases, the limit is only recorded for the handler, below.
        if has_reason_to_wait {
            self.note_end_limit(EndLimit::DeliveryTimeout);
        } else if is_kept_waiting || queues.has_undelivered_input {
            self.note_dropped_input();
        } else if wait == CloseWait::Patient && queues.has_output && self.life.end_limit.is_none() {
            self.note_end_limit(EndLimit::IdleTimeout);
        }
        let limit = if wait == CloseWait::Patient { EndLimit::IdleTimeout } else { EndLimit::CloseTimeout };
        self.life.end_limit.get_or_insert(limit);
        Some(if self.life.is_closing() { EndAction::Finish } else { EndAction::Lose })
    }

    /// The time until the first check in the phase `Lingering`.
    pub(super) fn linger_time(&self, cause: Cause) -> Duration {
        match cause {
            Cause::Shutdown => self.options.close_timeout.min(SHUTDOWN_LINGER),
            _ => self.options.close_timeout,
        }
    }

    /// After its own Close, the application gets the peer's messages for one close timeout. Channels have their own
    /// rules for these messages.
    pub(super) fn limit_late_input(&mut self) {
        if !self.options.is_for_channels {
            let until = self.after(self.options.close_timeout);
            self.life.timers_mut().input_until.get_or_insert(until);
        }
    }

    /// The application gets no more messages, so the server does not wait for it.
    pub(super) fn skip_late_input(&mut self) {
        self.resume(PauseReason::Application);
        self.resume(PauseReason::LoopFull);
    }

    /// Starts the close timeout again. Returns `false` if the delivery timeout is over, which the first call starts.
    pub(super) fn prolong_closing(&mut self) -> bool {
        let latest = self.options.delivery_timeout.map_or(NEVER, |timeout| self.after(timeout));
        let delivered_by = *self.life.timers_mut().delivered_by.get_or_insert(latest);
        self.check_close_at(self.after(self.options.close_timeout).min(delivered_by));
        delivered_by > self.now
    }

    pub(super) fn close_wait(&self, ending: Ending) -> CloseWait {
        let is_orderly = match ending.cause {
            Cause::Peer => true,
            Cause::Local => ending.sent == Some(CloseCode::NORMAL) || self.life.close_style == CloseStyle::Axum,
            _ => false,
        };
        let has_time = self.options.has_default_close_timeout() && !self.is_shutting_down;
        if is_orderly && has_time && ending.output != OutputState::Lost {
            CloseWait::Patient
        } else if ending.cause == Cause::Shutdown || ending.is_cut_off() {
            CloseWait::ForInput
        } else {
            CloseWait::Short
        }
    }

    fn check_close_at(&mut self, at: Tick) {
        if let Some(ending) = self.life.ending_mut() {
            ending.check_at = at;
        }
    }
}
