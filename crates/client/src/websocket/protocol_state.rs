//! Everything of a WebSocket except its input buffer and stream: the protocol state, the output, the deadlines and the
//! phase.
//!
//! It is separate from the input buffer because a received message borrows that buffer, and a callback must be able to
//! answer while it holds the message.

use std::io::ErrorKind;
use std::time::Duration;

use wingbeat_websocket::deflate::{Compression, DeflateConfig};
use wingbeat_websocket::hooks::DirectInput as _;
use wingbeat_websocket::{CloseCode, CloseFrame, Connection, Message, Received};

use super::buffer::{InputBuffer, OutputBuffer};
use super::deflate_pools::with_pool;
use super::life::{Backlog, Deadlines, Phase};
use super::timer::Instant;
use crate::error::ClientSendError;

pub(crate) struct ProtocolState {
    pub(super) protocol: Connection,
    /// `None` if compression was not negotiated.
    pub(super) deflate: Option<DeflateConfig>,
    pub(super) output: OutputBuffer,
    pub(super) deadlines: Deadlines,
    pub(super) phase: Phase,
    pub(super) is_close_requested: bool,
    pub(crate) max_output_bytes: usize,
}

impl ProtocolState {
    /// Parses the next received message or control frame, which borrows from the input buffer. Also queues the answer
    /// to a Ping or a Close frame, and starts to close after a Close frame or a protocol error.
    #[inline]
    pub(crate) fn take<'a>(&mut self, input: &'a mut InputBuffer) -> Option<Received<'a>> {
        // Borrow the fields separately: the return value keeps borrowing `bytes` while the other fields change.
        let InputBuffer { bytes, processed, filled, backlog } = input;
        if *backlog == Backlog::Empty {
            return None;
        }
        let unread = &mut bytes[*processed..*filled];
        let output = &mut self.output.bytes;
        let before = output.len();
        let taken = match &self.deflate {
            Some(config) => with_pool(config, |pool| self.protocol.handle_input_with(pool, unread, output)),
            None => self.protocol.handle_input(unread, output),
        };
        self.output.answer_bytes += output.len() - before;
        match taken {
            Ok((count, received)) => {
                *processed += count;
                if let Some(received) = &received {
                    tracing::trace!(kind = received.name(), "received");
                }
                match &received {
                    None => *backlog = Backlog::Empty,
                    Some(Received::Pong(payload)) => self.deadlines.handle_pong(payload),
                    Some(Received::Close(frame)) => {
                        let is_clean = !self.output.has_waiting_messages();
                        self.phase.handle_close_frame(frame.clone(), is_clean, Instant::now());
                    }
                    Some(Received::Text(_) | Received::Binary(_) | Received::Ping(_)) => {}
                }
                received
            }
            Err(error) => {
                self.protocol.fail(&error, output);
                self.phase.handle_protocol_error(error, Instant::now());
                // Bytes after a protocol error are ignored (§7.1.7).
                *processed = *filled;
                *backlog = Backlog::Empty;
                None
            }
        }
    }

    /// Appends a message to the output, without writing it. An empty output accepts a message of any size.
    pub(crate) fn feed(&mut self, message: Message<'_>, compression: Compression) -> Result<(), ClientSendError> {
        if !self.can_send() {
            return Err(ClientSendError::Closed);
        }
        let waiting = self.output.waiting_bytes();
        if waiting > 0 && waiting + message.as_bytes().len() > self.max_output_bytes {
            return Err(ClientSendError::Full);
        }
        self.feed_unlimited(message, compression)
    }

    /// The same as [`feed`](Self::feed), without the limit on waiting output.
    pub(super) fn feed_unlimited(
        &mut self,
        message: Message<'_>,
        compression: Compression,
    ) -> Result<(), ClientSendError> {
        if !self.can_send() {
            return Err(ClientSendError::Closed);
        }
        tracing::trace!(kind = ?message.kind(), bytes = message.as_bytes().len(), "sent");
        let output = &mut self.output.bytes;
        match (message, &self.deflate) {
            (Message::Text(text), None) => self.protocol.send_text(text, output)?,
            (Message::Binary(bytes), None) => self.protocol.send_binary(bytes, output)?,
            (_, Some(config)) => with_pool(config, |pool| match message {
                Message::Text(text) => self.protocol.send_text_with(text, compression, pool, output),
                Message::Binary(bytes) => self.protocol.send_binary_with(bytes, compression, pool, output),
            })?,
        }
        self.output.messages_until = self.fed_until();
        self.deadlines.handle_message();
        Ok(())
    }

    pub(crate) fn feed_ping(&mut self, payload: &[u8]) -> Result<(), ClientSendError> {
        self.check_space()?;
        Ok(self.protocol.send_ping(payload, &mut self.output.bytes)?)
    }

    pub(crate) fn feed_pong(&mut self, payload: &[u8]) -> Result<(), ClientSendError> {
        self.check_space()?;
        Ok(self.protocol.send_pong(payload, &mut self.output.bytes)?)
    }

    fn check_space(&self) -> Result<(), ClientSendError> {
        if !self.can_send() {
            return Err(ClientSendError::Closed);
        }
        if self.output.waiting_bytes() > self.max_output_bytes {
            return Err(ClientSendError::Full);
        }
        Ok(())
    }

    pub(crate) fn close(&mut self, code: CloseCode, reason: &str) {
        self.is_close_requested = true;
        if self.phase.close(code, Instant::now()) {
            self.protocol.close(Some(CloseFrame::new(code, reason)), &mut self.output.bytes);
        }
    }

    /// Whether the application has called [`close`](Self::close). The `EndCause` does not always show this, because it
    /// records only the first cause.
    pub(crate) const fn is_close_requested(&self) -> bool {
        self.is_close_requested
    }

    /// Whether [`take`](Self::take) would now answer the server's Close frame, after which nothing can be sent.
    pub(super) fn is_close_next(&self, input: &InputBuffer) -> bool {
        self.protocol.is_close_next(&input.bytes[input.processed..input.filled]) && self.can_send()
    }

    /// Whether messages can still be sent.
    pub(crate) fn can_send(&self) -> bool {
        self.phase.is_open()
    }

    /// Call this when writing has failed. The client still reads what the server has sent: it may contain a Close
    /// frame.
    pub(super) fn handle_write_error(&mut self, kind: ErrorKind) {
        self.output.handle_write_error(kind);
        self.deadlines.handle_write_error(&mut self.phase, Instant::now());
    }

    /// The round-trip time of the latest answered Ping.
    pub(crate) fn rtt(&self) -> Option<Duration> {
        self.deadlines.rtt()
    }

    /// The end of the output so far, counted from the first byte ever written.
    pub(crate) fn fed_until(&self) -> u64 {
        self.output.written_before + self.output.bytes.len() as u64
    }

    /// Whether all output up to this [position](Self::fed_until) is written.
    pub(crate) fn has_written(&self, until: u64) -> bool {
        self.output.has_written(until)
    }

    /// The [position](Self::fed_until) up to which the operating system has the output.
    pub(crate) fn written_until(&self) -> u64 {
        self.output.written_until()
    }

    /// Queues an automatic Ping.
    pub(super) fn ping(&mut self) {
        let payload = self.deadlines.ping(Instant::now());
        // This cannot fail: the payload is short, and no Ping is due after a Close.
        let _ = self.protocol.send_ping(&payload, &mut self.output.bytes);
    }
}
