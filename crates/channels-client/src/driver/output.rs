//! Adds messages to the connection's output within its limit. The answers to the server's questions wait for space.

use wingbeat_phoenix::{Name, RefBuf};
use wingbeat_websocket::Message;

use super::{DriverConnection, SocketDriver};
use crate::dispatcher::MAX_KEPT_BYTES;
use crate::error::PushError;
use crate::questions::HandlerAnswer;
use crate::session::{ChannelId, OutgoingMessage};
use crate::system::now;

impl SocketDriver {
    pub(super) fn send(&mut self, outgoing: &OutgoingMessage) -> Result<(), PushError> {
        let DriverConnection::Open(connection) = &mut self.connection else { return Err(PushError::Disconnected) };
        let join_ref = outgoing.join_ref.map_or_else(RefBuf::default, RefBuf::from_number);
        let message_ref = RefBuf::from_number(outgoing.message_ref);
        let message = wingbeat_phoenix::Message {
            join_ref: join_ref.as_ref(),
            message_ref: message_ref.as_ref(),
            topic: Name::from(outgoing.topic.as_str()),
            event: Name::from(&*outgoing.event),
            payload: outgoing.payload.borrow(),
        };
        self.output.clear();
        self.output.shrink_to(MAX_KEPT_BYTES);
        self.dispatcher.serializer.write(&message, &mut self.output)?;
        let frame = match std::str::from_utf8(&self.output) {
            Ok(text) if !self.dispatcher.serializer.writes_binary(&message) => Message::Text(text),
            _ => Message::Binary(&self.output),
        };
        let before = connection.waiting_bytes();
        let bytes = self.output.len();
        let session = &mut self.dispatcher.session;
        // An empty output accepts a message of any size. A full one refuses only pushes; see `MAX_EXCESS_BYTES`.
        if before == 0 || before.saturating_add(bytes) <= self.options.max_buffered_bytes {
            self.excess_bytes = 0;
        } else if session.is_push(outgoing.message_ref) {
            return Err(PushError::BufferFull);
        } else {
            self.excess_bytes = self.excess_bytes.saturating_add(bytes);
        }
        connection.feed(frame)?;
        session.note_output(outgoing.message_ref, bytes, now());
        self.queued_bytes += connection.waiting_bytes().saturating_sub(before) as u64;
        Ok(())
    }

    /// Whether the handlers that answer the server's questions must pause until the server has read more output.
    ///
    /// They pause when the output is half full, which leaves space for pushes: a push cannot wait, and its failure
    /// makes the channel join again. They do not pause while the task waits for the application to read a full `Events`
    /// stream, because the code that reads the stream may itself wait for a handler.
    pub(super) fn must_answers_wait(&self) -> bool {
        if self.pause.is_some() {
            return false;
        }
        let DriverConnection::Open(connection) = &self.connection else { return false };
        !self.dispatcher.handlers.is_empty() && connection.waiting_bytes() > self.options.max_buffered_bytes / 2
    }

    pub(super) fn handle_answer(&mut self, answer: HandlerAnswer) {
        self.dispatcher.send_answer(answer);
        self.run_actions();
        // Do not count the answer to a question against `MAX_EXCESS_BYTES`, however large it is: its handler has
        // already waited for space in the output.
        self.excess_bytes = 0;
    }

    /// Call this before a leave or a disconnect. The application may have answered a question just before, and the
    /// task has not polled that handler since.
    pub(super) fn send_ready_answers(&mut self, channel: Option<ChannelId>) {
        for answer in self.dispatcher.handlers.take_ready(channel) {
            self.handle_answer(answer);
        }
    }
}
