//! Carries out the end of a connection: sends the Close, frees the buffers, and notifies the senders that wait. `life`
//! decides when a connection ends, and the worker reports the end to the handler.

use std::io;

use wingbeat_websocket::hooks::IncompleteMessage;
use wingbeat_websocket::{self as websocket, CloseCode, CloseFrame, ProtocolError, Role};

use crate::closed::{Cause, Closed};
use crate::connection::life::{CloseStyle, EarlierInput, EndAction};
use crate::connection::pending_line::ClientEvent;
use crate::connection::turn_state::DeferredEvent;
use crate::connection::{Connection, ConnectionMut};
use crate::output::Output;
use crate::send_error::SendError;

/// The number of messages that a Close adds to the output: a control frame does not count as a message.
const NO_MESSAGES: u32 = 0;

impl Connection {
    /// Frees the output, which can no longer be written.
    fn discard_output(&mut self) {
        // Fail the waiting senders now. Later they would get `Ok`, because the emptied output has space.
        self.settle_waiting(Err(SendError::Closed));
        self.output = Output::default();
    }

    /// Frees the input that was not delivered. All further input is ignored.
    fn discard_input(&mut self) {
        self.protocol.abandon();
        self.left_over = false;
        self.rest = Vec::new();
        if let Some(rare) = &mut self.rare {
            rare.gathered = Vec::new();
            rare.arrival = None;
            if let Some(charge) = &mut rare.input {
                charge.set(0);
            }
        }
    }
}

impl ConnectionMut<'_> {
    /// Sends a Close, and starts to wait for the peer's (RFC 6455 §7.1.2).
    pub(crate) fn close(&mut self, cause: Cause, code: CloseCode, reason: &str) {
        self.change_life(|life| life.close(cause, code, reason));
    }

    /// Closes the connection for a drain, unless its loop has input to take first.
    pub(crate) fn drain(&mut self, code: CloseCode, reason: &str) {
        let input = EarlierInput::find(self.readable, self.left_over);
        self.change_life(|life| life.handle_drain(code, reason, input));
    }

    /// Sends a Close because the input budget has no memory for the connection, and delivers nothing more.
    pub(crate) fn close_for_input(&mut self) {
        self.close(Cause::TooBig, CloseCode::TRY_AGAIN_LATER, "no memory for your messages");
        self.discard_input();
    }

    /// Sends a Close because the peer has broken the protocol or a limit on messages (§7.1.7). Returns the value for
    /// the handler's `handle_close`.
    #[cold]
    pub(crate) fn fail(&mut self, error: &ProtocolError) -> Closed {
        if tracing::enabled!(tracing::Level::DEBUG) {
            self.log(ClientEvent::Violation(error.to_string()));
        }
        self.turn.watcher.note_violation(self.index, error);
        self.write_corked(NO_MESSAGES, |connection, cork| connection.protocol.fail(error, cork));
        self.change_life(|life| life.handle_violation(error))
    }

    /// The protocol answers the peer's Close `frame` with only its code, at `start` of the turn's shared write buffer.
    /// For [`CloseStyle::Axum`], this replaces that answer by the whole frame.
    #[cold]
    pub(crate) fn repeat_close_reason(&mut self, start: usize, frame: &CloseFrame) {
        if self.life.close_style == CloseStyle::Axum && self.turn.cork.len() > start {
            self.turn.cork.truncate(start);
            let mut encoder = websocket::Connection::new(Role::Server, self.options.limits);
            encoder.close(Some(frame.clone()), &mut self.turn.cork);
        }
    }

    /// Gives the connection up, and discards its output. A callback may be using it, so the worker ends it afterwards.
    /// `cause` and `sent` count only if the connection was not ending yet.
    #[cold]
    pub(crate) fn give_up(&mut self, cause: Cause, sent: Option<CloseCode>) {
        self.life.give_up(cause, sent);
        self.end_after_callback();
    }

    /// As [`give_up`](Self::give_up), because the output budget needs the connection's memory.
    #[cold]
    pub(crate) fn give_up_for_output(&mut self) {
        self.change_life(|life| life.handle_no_output_memory());
        self.end_after_callback();
    }

    fn end_after_callback(&mut self) {
        self.discard_output();
        let id = self.id();
        self.turn.events.push_back(DeferredEvent::Lost(id));
    }

    /// Call this right before the last callback of a connection whose socket is dropped.
    pub(crate) fn lose(&mut self) {
        self.life.lose();
        self.settle_waiting(Err(SendError::Closed));
    }

    /// Stops receiving messages. The worker still writes the queued output, and then sends a FIN. Returns `false` if
    /// the connection was already in this phase.
    pub(crate) fn linger(&mut self) -> bool {
        if !self.change_life(|life| life.linger()) {
            return false;
        }
        self.discard_input();
        self.settle_waiting(Err(SendError::Closed));
        self.abort_message();
        self.touch();
        self.read_again();
        true
    }

    #[cold]
    pub(super) fn handle_write_error(&mut self, error: &io::Error) {
        if self.change_life(|life| life.handle_write_error(error.kind())) == Some(EndAction::Lose) {
            self.give_up(Cause::Lost, None);
        }
        self.discard_output();
    }

    pub(super) fn send_close(&mut self, frame: CloseFrame) {
        self.write_corked(NO_MESSAGES, |connection, cork| connection.protocol.close(Some(frame), cork));
        self.log(ClientEvent::Closing);
        self.abort_message();
        // Waiting senders get `Ok`: their messages are queued, and a task that loops over `recv` must return to it, to
        // get the input before the peer's Close.
        self.settle_waiting(Ok(()));
        self.read_again();
    }

    /// Discards the output, and reads the input that has arrived.
    pub(super) fn read_without_output(&mut self) {
        self.discard_output();
        self.abort_message();
        // Mark the protocol as closed, and throw its Close frame away. Otherwise it would go on answering Pings.
        self.protocol.close(None, &mut Vec::new());
        self.hung_up = true;
        self.readable = true;
        self.read_again();
    }
}
