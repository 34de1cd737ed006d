//! The phases of a connection, and all changes between them (RFC 6455 §7).
//!
//! ```text
//! Opening ──► Open ──► Closing ──► Lingering ──► the socket is dropped
//!    │          └─────────────────────►▲
//!    └─────────────────────────────────┘
//! ```
//!
//! The handler gets `handle_close` when the connection reaches `Lingering`. In any phase, the worker drops the socket
//! at once if a read fails, and at the deadline of a drain or shutdown.
//!
//! A *loop* is a task of the application that takes the messages of a `WebSocket` from a queue; see `recipient.rs`.

use std::io::ErrorKind;
use std::time::Duration;

use wingbeat_websocket::{CloseCode, CloseFrame, ProtocolError};

use super::{Action, EndAction, InputEnd, Life, LifeMut, PauseReason, PauseReasons, Queues};
use crate::closed::{Cause, Closed, EndLimit};
use crate::connection::deadlines::{NEVER, PackedTick};

/// The phase of a connection. `repr(u8)` puts the variant into the first byte, so that a broadcast loads only that byte
/// to see whether the connection is open.
#[derive(Clone, Copy, Debug)]
#[repr(u8)]
pub(crate) enum Phase {
    /// The opening handshake, which must be done at `until`.
    Opening { step: OpeningStep, until: PackedTick },
    /// Both sides can send messages. `quiet_since` is the time of the last input, of the last progress of blocked
    /// output, or of the last check that has given a silent peer more time.
    Open { quiet_since: PackedTick },
    /// The output has ended, with the server's Close (§7.1.3) or because it was lost. The server still receives.
    Closing(Ending),
    /// The server ignores all input. It writes the queued output and then a FIN, and waits for the peer's FIN, because
    /// a reset would destroy data that the peer has not read (§7.1.1).
    Lingering(Ending),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OpeningStep {
    /// The server reads the PROXY header, which comes before everything else.
    Preamble,
    /// The server reads the request head.
    Head,
    /// The mount decides whether to accept the request.
    Deciding,
}

/// Why a connection ends, and how far it has come.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Ending {
    /// The first cause. Later ones do not replace it.
    pub(super) cause: Cause,
    /// The code of the server's Close, if the server has closed first.
    pub(super) sent: Option<CloseCode>,
    pub(super) output: OutputState,
    /// When the server next decides whether to go on waiting.
    pub(super) check_at: PackedTick,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OutputState {
    /// The server still writes what is queued.
    Writing,
    /// The server has written everything, and a FIN.
    Shut,
    /// The output is discarded, because it cannot reach the peer or the server has given the connection up.
    Lost,
}

impl Ending {
    /// Whether the connection ends only because its output cannot reach the peer.
    pub(super) fn is_cut_off(&self) -> bool {
        self.output == OutputState::Lost && self.sent.is_none()
    }
}

impl Life {
    #[inline]
    pub(crate) fn phase(&self) -> &Phase {
        &self.phase
    }

    #[inline]
    pub(crate) fn opening_step(&self) -> Option<OpeningStep> {
        match self.phase {
            Phase::Opening { step, .. } => Some(step),
            _ => None,
        }
    }

    /// Whether the peer has not sent a complete request yet.
    #[inline]
    pub(crate) fn awaits_request(&self) -> bool {
        matches!(self.opening_step(), Some(OpeningStep::Preamble | OpeningStep::Head))
    }

    #[inline]
    pub(crate) fn is_open(&self) -> bool {
        matches!(self.phase, Phase::Open { .. })
    }

    #[inline]
    pub(crate) fn is_closing(&self) -> bool {
        matches!(self.phase, Phase::Closing(_))
    }

    pub(crate) fn is_lingering(&self) -> bool {
        matches!(self.phase, Phase::Lingering(_))
    }

    /// Whether the connection is open, or has only lost its output.
    pub(crate) fn is_before_close(&self) -> bool {
        matches!(self.phase, Phase::Open { .. } | Phase::Closing(Ending { sent: None, .. }))
    }

    #[inline]
    pub(crate) fn is_output_lost(&self) -> bool {
        self.ending().is_some_and(|ending| ending.output == OutputState::Lost)
    }

    /// Whether the worker must send a FIN once it has written the output.
    pub(crate) fn owes_fin(&self) -> bool {
        matches!(self.phase, Phase::Lingering(Ending { output: OutputState::Writing, .. }))
    }

    pub(crate) fn note_fin_sent(&mut self) {
        debug_assert!(self.owes_fin());
        if let Some(ending) = self.ending_mut() {
            ending.output = OutputState::Shut;
        }
    }

    pub(crate) fn set_opening_step(&mut self, next: OpeningStep) {
        if let Phase::Opening { step, .. } = &mut self.phase {
            *step = next;
        }
    }

    /// What the handler learns of a connection that has ended without a Close from the peer.
    pub(crate) fn unanswered(&self) -> Closed {
        let Ending { cause, sent, .. } = self.ending_or(Cause::Lost, None);
        // An application that closes with 1006 sends a Close without a code.
        let sent = sent.filter(|code| *code != CloseCode::ABNORMAL);
        let has_failed =
            matches!(cause, Cause::Protocol | Cause::Encoding | Cause::TooBig | Cause::SlowConsumer | Cause::Panic);
        let code = match sent {
            Some(code) if has_failed => code,
            _ => CloseCode::ABNORMAL,
        };
        Closed { code, limit: self.end_limit, ..Closed::unanswered(cause, sent) }
    }

    /// Handles the peer's Close, which the protocol has answered if it came first. The worker must then finish the
    /// connection, and pass the result to the handler.
    pub(crate) fn handle_peer_close(&mut self, frame: Option<CloseFrame>) -> Closed {
        let ending = self.begin_ending(Cause::Peer, None);
        // The peer has sent its Close before the output was lost.
        if ending.is_cut_off() {
            ending.cause = Cause::Peer;
        }
        match frame {
            Some(frame) => Closed { code: frame.code(), reason: frame.reason().to_owned(), ..self.unanswered() },
            None => Closed { code: CloseCode::NO_STATUS, ..self.unanswered() },
        }
    }

    pub(crate) fn handle_read_error(&mut self, error: ErrorKind) -> EndAction {
        self.begin_ending(Cause::Io(error), None);
        EndAction::Lose
    }

    /// Handles the peer's FIN, unless that [waits for a loop](LifeMut::hold_end). The peer may have closed only its
    /// sending side, and can then still get the queued output.
    pub(crate) fn handle_fin(&self, queues: &Queues) -> EndAction {
        let is_writing = (queues.has_output || queues.is_blocked) && !self.is_output_lost();
        if is_writing { EndAction::Finish } else { EndAction::Lose }
    }

    /// Ends the output of a connection whose socket the worker drops after the current callback.
    pub(crate) fn give_up(&mut self, cause: Cause, sent: Option<CloseCode>) {
        self.begin_ending(cause, sent).output = OutputState::Lost;
    }

    /// Carries out [`EndAction::Lose`], so that the last callback can neither send nor close.
    pub(crate) fn lose(&mut self) {
        self.phase = Phase::Lingering(self.ending_or(Cause::Lost, None));
    }

    #[inline]
    pub(super) fn ending(&self) -> Option<&Ending> {
        match &self.phase {
            Phase::Closing(ending) | Phase::Lingering(ending) => Some(ending),
            Phase::Opening { .. } | Phase::Open { .. } => None,
        }
    }

    pub(super) fn ending_mut(&mut self) -> Option<&mut Ending> {
        match &mut self.phase {
            Phase::Closing(ending) | Phase::Lingering(ending) => Some(ending),
            Phase::Opening { .. } | Phase::Open { .. } => None,
        }
    }

    fn ending_or(&self, cause: Cause, sent: Option<CloseCode>) -> Ending {
        self.ending().copied().unwrap_or(Ending {
            cause,
            sent,
            output: OutputState::Writing,
            check_at: PackedTick::new(NEVER),
        })
    }

    /// Records why the connection ends, unless it is ending already.
    fn begin_ending(&mut self, cause: Cause, sent: Option<CloseCode>) -> &mut Ending {
        let ending = self.ending_or(cause, sent);
        self.phase = match self.phase {
            Phase::Open { .. } | Phase::Closing(_) => Phase::Closing(ending),
            Phase::Opening { .. } | Phase::Lingering(_) => Phase::Lingering(ending),
        };
        self.ending_mut().expect("both phases have one")
    }
}

impl LifeMut<'_> {
    pub(crate) fn begin_handshake(&mut self, step: OpeningStep, timeout: Duration) {
        self.life.phase = Phase::Opening { step, until: PackedTick::new(self.after(timeout)) };
    }

    /// Gives the connection up because the output budget needs its memory. The worker must then drop the socket.
    pub(crate) fn handle_no_output_memory(&mut self) {
        self.note_end_limit(EndLimit::OutputBudget);
        self.life.give_up(Cause::SlowConsumer, Some(CloseCode::TRY_AGAIN_LATER));
    }

    pub(crate) fn open(&mut self) {
        self.life.phase = Phase::Open { quiet_since: PackedTick::new(self.now) };
        self.choose_silence_rule();
        self.start_rate_limit();
    }

    /// Sends a Close, and starts to wait for the peer's (§7.1.2). The application closes with [`Cause::Local`], and a
    /// drain with [`Cause::Shutdown`].
    pub(crate) fn close(&mut self, cause: Cause, code: CloseCode, reason: &str) {
        if !self.life.is_before_close() {
            return;
        }
        // The peer has closed first, and gets the answer that it waits for.
        if code == CloseCode::NORMAL && self.life.held_end() == Some(InputEnd::Close) {
            return self.finish_loop();
        }
        if self.life.is_open() {
            self.actions.push(Action::SendClose(CloseFrame::new(code, reason)));
        }
        self.life.begin_ending(cause, Some(code));
        self.await_end_of_input();
        if cause == Cause::Local {
            self.limit_late_input();
        }
        // A loop keeps its pause, because its queue has no space for more messages.
        self.life.pauses.remove(PauseReason::Application);
    }

    /// Handles a failed write, which ends only the output: the input that has arrived is still delivered.
    pub(crate) fn handle_write_error(&mut self, error: ErrorKind) -> Option<EndAction> {
        self.lose_output(Cause::Io(error))
    }

    /// Handles a peer that has broken the protocol or a limit on messages (§7.1.7). The protocol has written a Close.
    /// The worker must then finish the connection, and pass the result to the handler.
    pub(crate) fn handle_violation(&mut self, error: &ProtocolError) -> Closed {
        let code = error.close_code();
        match code {
            CloseCode::TOO_BIG => self.note_end_limit(EndLimit::MessageSize),
            CloseCode::POLICY => self.note_end_limit(EndLimit::Fragments),
            _ => {}
        }
        self.life.begin_ending(Cause::from(error), Some(code));
        Closed { reason: error.to_string(), ..self.life.unanswered() }
    }

    /// Carries out [`EndAction::Finish`]. Returns `false` if the connection was lingering already.
    pub(crate) fn linger(&mut self) -> bool {
        if self.life.is_lingering() {
            return false;
        }
        let ending = self.life.ending_or(Cause::Lost, None);
        self.life.phase = Phase::Lingering(ending);
        self.life.pauses = PauseReasons::NONE;
        self.check_close_after(self.linger_time(ending.cause));
        true
    }

    pub(super) fn lose_output(&mut self, cause: Cause) -> Option<EndAction> {
        let before = std::mem::replace(&mut self.life.begin_ending(cause, None).output, OutputState::Lost);
        if self.life.is_lingering() {
            return Some(EndAction::Lose);
        }
        if before != OutputState::Lost {
            self.actions.push(Action::DiscardOutput);
            self.await_end_of_input();
        }
        None
    }

    /// Ends the pauses that only an open connection has, and starts the close timeout.
    fn await_end_of_input(&mut self) {
        self.end_rate_pause();
        self.life.forget_drain();
        self.release_end();
        self.check_close_after(self.options.close_timeout);
    }
}
