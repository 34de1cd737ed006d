//! The phases of a WebSocket, every change between them, and what the application learns about the end.

use std::io::ErrorKind;
use std::time::Duration;

use wingbeat_websocket::{CloseCode, CloseFrame, ProtocolError};

use crate::websocket::end::{EndCause, WebSocketEnd};
use crate::websocket::timer::Instant;

/// How long the server's Close frame waits for an application that goes on sending, and receives nothing.
const MAX_CLOSE_DELAY: Duration = Duration::from_secs(1);

pub(crate) enum Phase {
    /// Both sides may send.
    Open(CloseAnswer),
    /// The application can send no more. The client still writes the waiting output, and reads.
    Closing(Closing),
    /// The stream is dropped. The application can still receive the messages that were read.
    Ended(WebSocketEnd),
}

/// Who answers a Close frame that a flush finds. Nothing can be sent after that answer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum CloseAnswer {
    /// The flush answers, because the application does not receive, or has nothing to answer.
    ByFlush,
    /// The application reaches the frame itself, so that it can first answer the earlier messages.
    ByReceiver,
    /// The same, but the application has only sent since a flush found the frame at this time.
    DelayedSince(Instant),
}

pub(crate) struct Closing {
    pub(super) kind: CloseKind,
    pub(super) started_at: Instant,
    /// When the stream last accepted output, or input last arrived that the close waits for.
    pub(super) last_progress: Instant,
    /// Why the client has queued its Close frame. `None` if only a write has failed so far.
    cause: Option<EndCause>,
    /// The code in that frame, unless it answers the server's.
    sent: Option<CloseCode>,
    input: ServerInput,
    /// Whether the client has shut down its side of the stream.
    is_shut_down: bool,
}

/// Why the connection closes, which decides how long the client waits.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CloseKind {
    /// The application has closed with 1000, or the server has closed first.
    Orderly,
    /// The application has closed with another code, or has nothing left to deliver or to receive.
    Dismissal,
    /// The server has broken the protocol, or writing has failed.
    Failure,
}

/// How far the server's side of a close has come.
enum ServerInput {
    /// The server may send messages, and owes a Close frame.
    Expected,
    /// The server has broken the protocol. Further input is ignored.
    Broken,
    /// The server has sent its Close frame. Further input is ignored.
    Closed {
        /// `None` if the frame had no code.
        frame: Option<CloseFrame>,
        /// Whether the stream had accepted all messages when the frame arrived.
        is_clean: bool,
        /// Whether the server has also closed its side of the stream.
        has_ended: bool,
    },
}

/// A timeout, which ends the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Timeout {
    /// The server did not respond to a Ping, or to a Close with 1000.
    Silent,
    /// The server has neither read the waiting output nor sent anything.
    SilentAndStalled,
    /// The server does not read.
    Stalled,
    /// The closing handshake makes no progress.
    Close,
    /// An orderly close makes no progress, although the server may still have messages to read.
    NormalClose,
    /// The closing handshake took too long.
    Delivery,
}

/// Why the client drops the stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    /// The server has closed its side of the stream.
    EndOfStream,
    ReadError(ErrorKind),
    /// The application does not wait for the closing handshake.
    Abandoned,
    Timeout(Timeout),
}

/// What has become of the output when the connection ends.
#[derive(Clone, Copy)]
pub(crate) struct OutputState {
    /// Whether all messages of the application have reached the operating system.
    pub(crate) has_written_messages: bool,
    pub(crate) write_error: Option<ErrorKind>,
}

/// Events.
impl Phase {
    /// The application closes with `code`. Returns whether the caller must queue a Close frame.
    ///
    /// Another code than 1000 also shortens a close that has already begun. No call makes a close longer.
    pub(crate) fn close(&mut self, code: CloseCode, now: Instant) -> bool {
        let Some(closing) = self.begin_closing(CloseKind::Orderly, now) else { return false };
        if code != CloseCode::NORMAL {
            closing.kind = CloseKind::Dismissal;
        }
        if closing.cause.is_some() {
            return false;
        }
        closing.cause = Some(EndCause::Local);
        closing.sent = Some(code);
        true
    }

    /// The server's Close frame has arrived. `is_clean` says whether the stream has accepted all messages.
    pub(crate) fn handle_close_frame(&mut self, frame: Option<CloseFrame>, is_clean: bool, now: Instant) {
        if let Some(closing) = self.begin_closing(CloseKind::Orderly, now) {
            closing.cause.get_or_insert(EndCause::Peer);
            closing.handle_final_input(ServerInput::Closed { frame, is_clean, has_ended: false }, now);
        }
    }

    pub(crate) fn handle_protocol_error(&mut self, error: ProtocolError, now: Instant) {
        if let Some(closing) = self.begin_closing(CloseKind::Failure, now) {
            closing.cause.get_or_insert(EndCause::Protocol(error));
            closing.sent.get_or_insert(error.close_code());
            closing.handle_final_input(ServerInput::Broken, now);
        }
    }

    /// The client still reads after a failed write, because the input may contain a Close frame.
    pub(super) fn handle_write_error(&mut self, now: Instant) {
        self.begin_closing(CloseKind::Failure, now);
    }

    /// Leaves `Open`. A close that has already begun keeps its kind. Returns `None` after the end.
    fn begin_closing(&mut self, kind: CloseKind, now: Instant) -> Option<&mut Closing> {
        if self.is_open() {
            *self = Self::Closing(Closing {
                kind,
                started_at: now,
                last_progress: now,
                cause: None,
                sent: None,
                input: ServerInput::Expected,
                is_shut_down: false,
            });
        }
        if let Self::Closing(closing) = self { Some(closing) } else { None }
    }

    /// Input has arrived. After a dismissal it is no progress, because a server that only sends would never let the
    /// close end.
    pub(super) fn handle_input(&mut self, now: Instant) {
        if let Self::Closing(closing) = self
            && closing.awaits_input()
        {
            closing.last_progress = now;
        }
    }

    /// The close has nothing left to deliver or to receive. The close timeout starts now.
    pub(super) fn dismiss(&mut self, now: Instant) {
        if let Self::Closing(closing) = self
            && closing.awaits_input()
        {
            closing.kind = CloseKind::Dismissal;
            closing.last_progress = now;
        }
    }

    /// The stream has accepted output.
    pub(super) fn handle_progress(&mut self, now: Instant) {
        if let Self::Closing(closing) = self {
            closing.last_progress = now;
        }
    }

    /// The application has received something, or has a message to receive. So it may want to answer before a close.
    #[inline]
    pub(crate) fn handle_received(&mut self) {
        if let Self::Open(answer) = self {
            *answer = CloseAnswer::ByReceiver;
        }
    }

    /// A flush has found the server's Close frame, and has left it to the application.
    pub(crate) fn handle_held_close(&mut self, now: Instant) {
        let Self::Open(answer) = self else { return };
        match *answer {
            CloseAnswer::ByReceiver => *answer = CloseAnswer::DelayedSince(now),
            CloseAnswer::DelayedSince(since) if now - since >= MAX_CLOSE_DELAY => *answer = CloseAnswer::ByFlush,
            CloseAnswer::DelayedSince(_) | CloseAnswer::ByFlush => {}
        }
    }

    /// The server has closed its side of the stream. That ends the connection, except after the server's Close frame:
    /// then the connection ends when the client has written its output and shut down its own side.
    pub(crate) fn handle_end_of_input(&mut self) -> Option<Ending> {
        if let Self::Closing(Closing { input: ServerInput::Closed { has_ended, .. }, .. }) = self {
            *has_ended = true;
            return None;
        }
        Some(Ending::EndOfStream)
    }

    pub(crate) fn handle_shutdown(&mut self) {
        if let Self::Closing(closing) = self {
            closing.is_shut_down = true;
        }
    }

    /// Enters `Ended`, and records the [outcome](Self::outcome).
    pub(crate) fn end(&mut self, ending: Ending, output: OutputState) {
        let mut outcome = ending.outcome(output);
        match self {
            Self::Open(_) => {}
            Self::Closing(closing) => closing.amend(&mut outcome, output),
            Self::Ended(_) => return,
        }
        *self = Self::Ended(outcome);
    }
}

/// Questions.
impl Phase {
    #[inline]
    pub(crate) const fn is_open(&self) -> bool {
        matches!(self, Self::Open(_))
    }

    /// Whether a flush must leave the server's Close frame to the application.
    pub(crate) const fn holds_close(&self) -> bool {
        matches!(self, Self::Open(CloseAnswer::ByReceiver | CloseAnswer::DelayedSince(_)))
    }

    pub(crate) const fn has_received_close(&self) -> bool {
        matches!(self, Self::Closing(Closing { input: ServerInput::Closed { .. }, .. }))
    }

    /// Whether the server has closed its side of the stream after its Close frame.
    pub(crate) const fn has_input_ended(&self) -> bool {
        matches!(self, Self::Closing(Closing { input: ServerInput::Closed { has_ended: true, .. }, .. }))
    }

    pub(crate) const fn is_shut_down(&self) -> bool {
        matches!(self, Self::Closing(Closing { is_shut_down: true, .. }))
    }

    pub(crate) const fn has_ended(&self) -> bool {
        matches!(self, Self::Ended(_))
    }

    pub(crate) const fn outcome(&self) -> Option<&WebSocketEnd> {
        if let Self::Ended(outcome) = self { Some(outcome) } else { None }
    }
}

impl Closing {
    pub(super) const fn expects_input(&self) -> bool {
        matches!(self.input, ServerInput::Expected)
    }

    /// Whether further messages of the server are a reason to keep the connection.
    fn awaits_input(&self) -> bool {
        self.expects_input() && self.kind != CloseKind::Dismissal
    }

    fn handle_final_input(&mut self, input: ServerInput, now: Instant) {
        if self.expects_input() {
            self.input = input;
            self.last_progress = now;
        }
    }

    /// Adds to `outcome` what has happened during the close. The earlier cause takes precedence.
    fn amend(&self, outcome: &mut WebSocketEnd, output: OutputState) {
        outcome.cause = self.cause.unwrap_or(outcome.cause);
        outcome.sent = self.sent;
        if let ServerInput::Closed { frame, is_clean, .. } = &self.input {
            outcome.code = frame.as_ref().map_or(CloseCode::NO_STATUS, CloseFrame::code);
            outcome.reason = frame.as_ref().map(|frame| frame.reason().to_owned()).unwrap_or_default();
            outcome.is_clean = *is_clean && output.has_written_messages;
        } else if let Some(EndCause::Protocol(error)) = self.cause {
            outcome.code = error.close_code();
        }
        // A timeout cuts nothing off if the client only waits for the end of the stream.
        if !self.expects_input() && output.has_written_messages {
            outcome.timeout = None;
        }
    }
}

impl Ending {
    /// The outcome for a connection that was open.
    fn outcome(self, output: OutputState) -> WebSocketEnd {
        // After a write error, reading reports a normal end of the stream. The write error is more specific.
        let lost = match output.write_error {
            None | Some(ErrorKind::BrokenPipe) => EndCause::Lost,
            Some(kind) => EndCause::Io(kind),
        };
        let (cause, timeout) = match self {
            Self::EndOfStream => (lost, None),
            Self::ReadError(kind) => (EndCause::Io(kind), None),
            Self::Abandoned => (EndCause::Local, None),
            Self::Timeout(Timeout::Silent) => (EndCause::Silent, Some("keep_alive")),
            Self::Timeout(Timeout::SilentAndStalled) => (EndCause::Stalled, Some("keep_alive")),
            Self::Timeout(Timeout::Stalled) => (EndCause::Stalled, Some("write_timeout")),
            Self::Timeout(Timeout::Close) => (lost, Some("close_timeout")),
            Self::Timeout(Timeout::NormalClose) => (lost, Some("normal_close_timeout")),
            Self::Timeout(Timeout::Delivery) => (lost, Some("delivery_timeout")),
        };
        WebSocketEnd { timeout, ..WebSocketEnd::new(cause, None, CloseCode::ABNORMAL) }
    }
}
