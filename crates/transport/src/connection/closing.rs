//! Ends a connection: by the closing handshake (RFC 6455 §7), after a failure, or because the socket has failed. Later
//! causes do not replace the first cause. The worker reports the end to the handler.

use std::io;
use std::time::Duration;

use wingbeat_websocket::{CloseCode, CloseFrame, ProtocolError};

use crate::closed::{Cause, Closed, EndLimit};
use crate::connection::deadlines::NEVER;
use crate::connection::{Connection, ConnectionMut, ConnectionPhase, Recipient};
use crate::output::Output;
use crate::send_error::SendError;

/// How long a shutdown waits for a peer to close its TCP connection, unless the peer still reads. It is shorter than
/// the close timeout, because a silent peer has already used up one close timeout by not answering the server's Close.
const SHUTDOWN_LINGER: Duration = Duration::from_secs(1);

impl Connection {
    /// Records an I/O error as the reason why the connection ends, unless the server was already closing the
    /// connection.
    pub(crate) fn record_error(&mut self, error: &io::Error) {
        self.closing.get_or_insert((Cause::Io(error.kind()), CloseCode::ABNORMAL));
    }

    /// Frees the output, which can no longer be written. Returns whether this is the first call.
    pub(super) fn discard_output(&mut self) -> bool {
        self.output = Output::default();
        // Fail the waiting senders now. Later they would get `Ok`, because the emptied output has space.
        self.settle_waiting(Err(SendError::Closed));
        !std::mem::replace(&mut self.lost, true)
    }

    /// Frees the input that was not delivered. All further input is ignored.
    fn discard_input(&mut self) {
        // The protocol state frees an incomplete message only in `fail`, so call that with an arbitrary error. The
        // Close frame that it writes is discarded.
        self.protocol.fail(&ProtocolError::MessageTooBig { limit: 0 }, &mut Vec::new());
        (self.left_over, self.rest) = (false, Vec::new());
        if let Some(rare) = &mut self.rare {
            rare.gathered = Vec::new();
            rare.arrival = None;
            rare.input.iter_mut().for_each(|claim| _ = claim.set(0));
        }
    }

    /// The code of the server's Close, if the server closed first.
    pub(super) fn sent_code(&self) -> Option<CloseCode> {
        self.closing.map(|(_, code)| code).filter(|code| *code != CloseCode::ABNORMAL)
    }

    /// Describes how the connection has ended, if the peer has sent no Close.
    pub(crate) fn unanswered(&self) -> Closed {
        let cause = self.closing.map_or(Cause::Lost, |(cause, _)| cause);
        let sent = self.sent_code();
        let has_failed =
            matches!(cause, Cause::Protocol | Cause::Encoding | Cause::TooBig | Cause::SlowConsumer | Cause::Panic);
        // If the server has failed the connection, report the code of the server's Close instead of 1006.
        let code = sent.filter(|_| has_failed).unwrap_or(CloseCode::ABNORMAL);
        Closed { code, limit: self.end_limit, ..Closed::unanswered(cause, sent) }
    }

    /// Records that the peer has sent the Close `frame`, and returns how the connection has ended.
    pub(crate) fn answered(&mut self, frame: Option<CloseFrame>) -> Closed {
        // The peer has sent its Close before it made a write fail.
        self.closing.take_if(|(cause, _)| matches!(cause, Cause::Io(_)));
        let (cause, _) = *self.closing.get_or_insert((Cause::Peer, CloseCode::ABNORMAL));
        let (code, reason) = match frame {
            Some(frame) => (frame.code(), frame.reason().to_owned()),
            None => (CloseCode::NO_STATUS, String::new()),
        };
        Closed { code, sent: self.sent_code(), reason, cause, limit: self.end_limit }
    }
}

impl ConnectionMut<'_> {
    /// Sends a Close, and starts to wait for the peer's (RFC 6455 §7.1.2).
    pub(crate) fn close(&mut self, cause: Cause, code: CloseCode, reason: &str) {
        if !self.connection.is_before_close() {
            return;
        }
        // The peer has closed first, and gets the answer that it waits for.
        if code == CloseCode::NORMAL && self.connection.holds_close() {
            return self.finish_loop();
        }
        self.write_corked(0, |connection, cork| connection.protocol.close(Some(CloseFrame::new(code, reason)), cork));
        self.connection.closing.get_or_insert((cause, code));
        self.end_output();
        // Their messages are queued, and a loop must return to `recv` for the input before the peer's Close.
        self.connection.settle_waiting(Ok(()));
        if cause == Cause::Local && !self.connection.options.is_for_channels {
            let until = self.connection.deadline;
            self.connection.rare_mut().input_until.get_or_insert(until);
        }
        // A loop keeps its pause, because its queue has no space for more messages.
        self.connection.paused &= self.connection.recipient == Recipient::Loop;
    }

    /// Ends only the output after a failed write. The input that has arrived is still delivered.
    #[cold]
    pub(super) fn handle_write_error(&mut self, error: &io::Error) {
        self.connection.record_error(error);
        if !matches!(self.connection.phase, ConnectionPhase::Open | ConnectionPhase::Closing) {
            return self.mark_lost();
        }
        if self.connection.discard_output() {
            // Without this, the protocol would go on answering Pings.
            self.connection.protocol.close(None, &mut Vec::new());
            self.connection.hung_up = true;
            self.connection.readable = true;
            self.end_output();
        }
    }

    /// Refuses all further messages to the peer, and waits for the end of its input.
    fn end_output(&mut self) {
        self.abort_message();
        self.connection.phase = ConnectionPhase::Closing;
        self.end_pause(NEVER);
        if self.connection.holds_end() {
            self.finish_loop();
        }
        self.set_deadline(self.turn.deadlines.after(self.connection.options.close_timeout));
        self.read_again();
    }

    /// Sends a Close because the input budget has no memory for the connection, and delivers nothing more.
    pub(crate) fn close_for_input(&mut self) {
        self.close(Cause::TooBig, CloseCode::TRY_AGAIN_LATER, "no memory for your messages");
        self.connection.discard_input();
    }

    /// Sends a Close because the peer has broken the protocol or a limit on messages (§7.1.7). Returns the value for
    /// the handler's `handle_close`.
    #[cold]
    pub(crate) fn fail(&mut self, error: &ProtocolError) -> Closed {
        tracing::debug!(connection = %self.id(), %error, "the peer broke the protocol");
        self.turn.watcher.note_violation(self.index, error);
        self.write_corked(0, |connection, cork| connection.protocol.fail(error, cork));
        // If the server has already sent a Close, the handler gets the cause of that earlier Close.
        let (cause, code) = (Cause::from(error), error.close_code());
        match code {
            CloseCode::TOO_BIG => self.note_end_limit(EndLimit::MessageSize),
            CloseCode::POLICY => self.note_end_limit(EndLimit::Fragments),
            _ => {}
        }
        let closed = match self.connection.closing {
            Some(_) => self.connection.unanswered(),
            None => Closed { code, sent: Some(code), reason: String::new(), cause, limit: self.connection.end_limit },
        };
        Closed { reason: error.to_string(), ..closed }
    }

    /// Gives up the connection, because its socket has failed or the server does not wait for the peer any longer. The
    /// caller must then remove the connection.
    pub(crate) fn lose(&mut self) {
        self.connection.phase = ConnectionPhase::Lingering;
        self.connection.settle_waiting(Err(SendError::Closed));
    }

    /// Stops receiving messages. The worker still writes the queued output, and then sends a FIN. Returns `false` if
    /// the connection was already in this phase.
    pub(crate) fn linger(&mut self) -> bool {
        let connection = &mut *self.connection;
        if connection.phase == ConnectionPhase::Lingering {
            return false;
        }
        connection.phase = ConnectionPhase::Lingering;
        connection.paused = false;
        connection.discard_input();
        connection.settle_waiting(Err(SendError::Closed));
        let is_shutdown = matches!(connection.closing, Some((Cause::Shutdown, _)));
        let timeout = connection.options.close_timeout.min(if is_shutdown { SHUTDOWN_LINGER } else { Duration::MAX });
        self.abort_message();
        self.set_deadline(self.turn.deadlines.after(timeout));
        self.touch();
        self.read_again();
        true
    }
}
