//! How long the server waits in the phases `Closing` and `Lingering`. After each close timeout (by default 5 s), it
//! checks whether there is a reason to go on, until the delivery timeout (10 min) is over. Without a reason, `Closing`
//! becomes `Lingering`, and `Lingering` drops the socket.
//!
//! *Late input* is what the peer sends after the server's Close. The peer's *system* is its operating system, whose TCP
//! acknowledgements show how much output has arrived.

use std::time::Duration;

use wingbeat_websocket::CloseCode;

use super::liveness::{Liveness, ReadActivity};
use super::phase::{Ending, OutputState};
use super::{Action, EndAction, Life, LifeMut, PauseReason, PeerProgress, Phase, Queues, Recipient};
use crate::closed::{Cause, EndLimit};
use crate::connection::deadlines::{NEVER, PackedTick, Tick, ticks};
use crate::options::DEFAULT_IDLE_TIMEOUT;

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
    /// an [orderly](CloseStyle) one of the application. It ends when a shutdown begins.
    Patient,
    /// For a peer that is reading, and for the application to take the rest of the input. This follows a shutdown and
    /// a loss of the output, which are not meant to stop the peer.
    ForInput,
    /// Only for a peer that is reading.
    Short,
}

/// Whether the server has a reason to wait for another close timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WaitVerdict {
    GoOn,
    Stop,
}

impl Life {
    /// Whether the application has closed the connection so long ago that it gets no more messages. The server still
    /// reads, to find the peer's Close.
    #[inline]
    pub(crate) fn drops_input(&self, now: Tick) -> bool {
        self.timers.as_ref().and_then(|timers| timers.input_until).is_some_and(|until| until.get() <= now)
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

        let wait = self.close_wait(ending);
        if self.check_reason_to_wait(wait, ending, queues, peer) == WaitVerdict::GoOn {
            self.prolong_closing();
            if self.has_delivery_time_left() {
                return None;
            }
            self.note_end_limit(EndLimit::DeliveryTimeout);
        } else {
            self.note_losses(wait, queues);
        }

        // If no limit was noted, nothing is lost. The handler still learns which timeout has ended the wait, but the
        // log gets no warning.
        let limit = match wait {
            CloseWait::Patient => EndLimit::IdleTimeout,
            CloseWait::ForInput | CloseWait::Short => EndLimit::CloseTimeout,
        };
        self.life.end_limit.get_or_insert(limit);
        Some(if self.life.is_closing() { EndAction::Finish } else { EndAction::Lose })
    }

    /// Finds out whether the server still has the reason to wait that `wait` describes. This records the peer's
    /// progress for the next check.
    #[inline]
    fn check_reason_to_wait(
        &mut self,
        wait: CloseWait,
        ending: Ending,
        queues: &Queues,
        peer: &PeerProgress,
    ) -> WaitVerdict {
        let timeout = self.options.close_timeout;
        let is_delivered = ending.output == OutputState::Shut && peer.sent.unacknowledged == 0;
        match wait {
            CloseWait::Patient if is_delivered => WaitVerdict::Stop,
            CloseWait::Patient => {
                match self.check_liveness(ticks(DEFAULT_IDLE_TIMEOUT), ticks(timeout), queues, peer) {
                    Liveness::Alive => WaitVerdict::GoOn,
                    Liveness::Dead => WaitVerdict::Stop,
                }
            }
            CloseWait::ForInput if self.life.keeps_input_waiting(queues) => WaitVerdict::GoOn,
            CloseWait::ForInput | CloseWait::Short => match self.check_reading(ticks(timeout), peer) {
                ReadActivity::Reading => WaitVerdict::GoOn,
                ReadActivity::NotReading => WaitVerdict::Stop,
            },
        }
    }

    /// Records a limit, which also logs a warning, if the end of the wait loses input or output.
    #[inline]
    fn note_losses(&mut self, wait: CloseWait, queues: &Queues) {
        let loses_input = self.life.keeps_input_waiting(queues) || queues.has_undelivered_input;
        let loses_awaited_output = wait == CloseWait::Patient && queues.has_output;
        if loses_input {
            self.note_dropped_input();
        } else if loses_awaited_output && self.life.end_limit.is_none() {
            self.note_end_limit(EndLimit::IdleTimeout);
        }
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
            self.life.timers_mut().input_until.get_or_insert(PackedTick::new(until));
        }
    }

    /// The application gets no more messages, so the server does not wait for it.
    pub(super) fn skip_late_input(&mut self) {
        self.resume(PauseReason::Application);
        self.resume(PauseReason::LoopFull);
        self.resume(PauseReason::NotAsked);
    }

    /// Starts the close timeout again, but not beyond the delivery timeout, which the first call starts.
    pub(super) fn prolong_closing(&mut self) {
        let latest = self.options.delivery_timeout.map_or(NEVER, |timeout| self.after(timeout));
        let delivered_by = self.life.timers_mut().delivered_by.get_or_insert(PackedTick::new(latest)).get();
        self.check_close_at(self.after(self.options.close_timeout).min(delivered_by));
    }

    /// Whether the delivery timeout has started, and is not over yet.
    #[inline]
    fn has_delivery_time_left(&self) -> bool {
        let delivered_by = self.life.timers.as_ref().and_then(|timers| timers.delivered_by);
        delivered_by.is_some_and(|at| at.get() > self.now)
    }

    /// Chooses what the server waits for, by the way in which the connection ends.
    pub(super) fn close_wait(&self, ending: Ending) -> CloseWait {
        let is_orderly = match ending.cause {
            Cause::Peer => true,
            Cause::Local => ending.sent == Some(CloseCode::NORMAL) || self.life.close_style == CloseStyle::Axum,
            _ => false,
        };
        if is_orderly && !self.is_shutting_down && ending.output != OutputState::Lost {
            CloseWait::Patient
        } else if ending.cause == Cause::Shutdown || ending.is_cut_off() {
            CloseWait::ForInput
        } else {
            CloseWait::Short
        }
    }

    fn check_close_at(&mut self, at: Tick) {
        if let Some(ending) = self.life.ending_mut() {
            ending.check_at = PackedTick::new(at);
        }
    }
}
