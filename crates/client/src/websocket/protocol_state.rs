//! Everything of a WebSocket except its input buffer and stream: the protocol state, the output, the deadlines and how
//! the connection ends.
//!
//! It is separate from the input buffer because a received message borrows that buffer, and a callback must be able to
//! answer while it holds the message.

use std::io::ErrorKind;
use std::time::Duration;

use wingbeat_websocket::deflate::{Compression, DeflateConfig};
use wingbeat_websocket::{CloseCode, CloseFrame, Connection, Message, Received};

use super::buffer::{InputBuffer, OutputBuffer};
use super::deadlines::{CloseKind, Deadlines, DueDeadline};
use super::deflate_pools::with_pool;
use crate::error::ClientSendError;
use crate::websocket::end::{EndCause, WebSocketEnd};

pub(crate) struct ProtocolState {
    pub(super) protocol: Connection,
    /// `None` if compression was not negotiated.
    pub(super) deflate: Option<DeflateConfig>,
    pub(super) output: OutputBuffer,
    pub(super) deadlines: Deadlines,
    pub(super) close_state: CloseState,
    pub(crate) max_output_bytes: usize,
}

/// What is already known about how the connection will end.
#[derive(Default)]
pub(super) struct CloseState {
    cause: Option<EndCause>,
    /// The first Close frame received; `Some(None)` if it had no code.
    received: Option<Option<CloseFrame>>,
    /// The code in the Close frame that this side sent first.
    sent: Option<CloseCode>,
    /// Whether the stream had accepted all messages when the server's Close frame arrived.
    is_clean: bool,
    /// The option whose timeout has cut off input or output.
    timeout: Option<&'static str>,
    /// Whether the application has called `close`, even if the connection was already ending.
    is_requested: bool,
    has_ended: bool,
}

impl ProtocolState {
    /// The next received message or control frame, borrowed from the input buffer.
    #[inline]
    pub(crate) fn take<'a>(&mut self, input: &'a mut InputBuffer) -> Option<Received<'a>> {
        // Borrow the fields separately: the return value keeps borrowing `bytes` while the other fields change.
        let InputBuffer { bytes, processed, filled, needs_more } = input;
        if *needs_more {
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
                    None => *needs_more = true,
                    Some(Received::Pong(payload)) => self.deadlines.handle_pong(payload),
                    Some(Received::Close(frame)) => {
                        self.close_state.cause.get_or_insert(EndCause::Peer);
                        if self.close_state.received.is_none() {
                            self.close_state.received = Some(frame.clone());
                            self.close_state.is_clean = !self.output.has_waiting_messages();
                        }
                        self.deadlines.handle_final_input(CloseKind::Orderly);
                    }
                    Some(Received::Text(_) | Received::Binary(_)) if self.deadlines.is_input_late() => {
                        self.close_state.timeout = Some("close_timeout");
                        return None;
                    }
                    Some(Received::Text(_) | Received::Binary(_) | Received::Ping(_)) => {}
                }
                received
            }
            Err(error) => {
                self.protocol.fail(&error, output);
                self.close_state.cause.get_or_insert(EndCause::Protocol(error));
                self.close_state.sent.get_or_insert(error.close_code());
                self.deadlines.handle_final_input(CloseKind::Failure);
                // Bytes after a protocol error are ignored (§7.1.7).
                (*processed, *needs_more) = (*filled, true);
                None
            }
        }
    }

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
        match self.output.waiting_bytes() > self.max_output_bytes {
            _ if !self.can_send() => Err(ClientSendError::Closed),
            true => Err(ClientSendError::Full),
            false => Ok(()),
        }
    }

    pub(crate) fn close(&mut self, code: CloseCode, reason: &str) {
        self.close_state.is_requested = true;
        if self.protocol.can_send() && !self.close_state.has_ended {
            self.protocol.close(Some(CloseFrame::new(code, reason)), &mut self.output.bytes);
            self.close_state.cause.get_or_insert(EndCause::Local);
            self.close_state.sent = Some(code);
            let kind = if code == CloseCode::NORMAL { CloseKind::Orderly } else { CloseKind::Dismissal };
            self.deadlines.handle_closing(kind);
        }
    }

    /// Whether the application has called [`close`](Self::close). The `EndCause` does not always show this, because it
    /// records only the first cause.
    pub(crate) const fn is_close_requested(&self) -> bool {
        self.close_state.is_requested
    }

    pub(super) const fn has_received_close(&self) -> bool {
        self.close_state.received.is_some()
    }

    /// Whether [`take`](Self::take) would now answer the server's Close frame, after which nothing can be sent.
    pub(super) fn is_close_next(&self, input: &InputBuffer) -> bool {
        self.protocol.is_close_next(&input.bytes[input.processed..input.filled]) && self.can_send()
    }

    /// Whether messages can still be sent.
    pub(crate) fn can_send(&self) -> bool {
        self.protocol.can_send() && self.output.write_error().is_none() && !self.close_state.has_ended
    }

    /// Call this when writing has failed. The client still reads what the server has sent: it may contain a Close
    /// frame.
    pub(super) fn handle_write_error(&mut self, kind: ErrorKind) {
        self.output.handle_write_error(kind);
        self.deadlines.handle_write_error();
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

    /// Handles a deadline that has passed. Returns the cause if it ends the connection.
    pub(super) fn handle_due(&mut self, due: DueDeadline) -> Option<EndCause> {
        let (cause, option) = match due {
            DueDeadline::Ping => {
                let payload = self.deadlines.ping();
                // This cannot fail: the payload is short, and no Ping is due after a Close.
                let _ = self.protocol.send_ping(&payload, &mut self.output.bytes);
                return None;
            }
            DueDeadline::Silent => {
                let frame = CloseFrame::new(CloseCode::GOING_AWAY, "keep_alive: no answer to a Ping");
                self.protocol.close(Some(frame), &mut self.output.bytes);
                (EndCause::Silent, "keep_alive")
            }
            DueDeadline::SilentAndStalled => (EndCause::Stalled, "keep_alive"),
            DueDeadline::Stalled => (EndCause::Stalled, "write_timeout"),
            DueDeadline::Close => (EndCause::Lost, "close_timeout"),
            DueDeadline::Delivery => (EndCause::Lost, "delivery_timeout"),
        };
        // A timeout cuts nothing off if the client only waits for the end of the stream.
        if !(self.protocol.is_done() && self.output.has_written_messages()) {
            self.close_state.timeout = Some(option);
        }
        Some(cause)
    }

    /// How the connection ended. `cause` is why the stream ended; an earlier cause takes precedence.
    pub(super) fn end(&mut self, cause: EndCause) -> WebSocketEnd {
        self.close_state.has_ended = true;
        let CloseState { cause: first, sent, is_clean, timeout, .. } = self.close_state;
        let received = self.close_state.received.take();
        let is_clean = is_clean && self.output.has_written_messages();
        let code = match (&received, first) {
            (Some(_), _) => CloseCode::NO_STATUS,
            // The server broke the protocol and sent no Close frame. Report the code that the client sent for this
            // error.
            (None, Some(EndCause::Protocol(_))) => sent.unwrap_or(CloseCode::ABNORMAL),
            (None, _) => CloseCode::ABNORMAL,
        };
        // After a write error, reading reports a normal end of the stream. Report the write error instead, which is
        // more specific.
        let cause = match (cause, self.output.write_error()) {
            (EndCause::Lost, Some(kind)) if kind != ErrorKind::BrokenPipe => EndCause::Io(kind),
            _ => cause,
        };
        WebSocketEnd {
            sent,
            is_clean,
            timeout,
            ..WebSocketEnd::new(first.unwrap_or(cause), received.flatten().as_ref(), code)
        }
    }
}
