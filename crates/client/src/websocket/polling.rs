//! Moves the bytes of a [`WebSocket`] while its owner awaits one of its methods: writes, reads, and acts on deadlines.

use std::io::ErrorKind;
use std::task::{Context, Poll};

use wingbeat_websocket::CloseCode;

use super::deadlines::Due;
use super::protocol_state::ProtocolState;
use super::{Progress, WebSocket};
use crate::error::{ClientSendError, EndCause};

/// The maximum size of the Pongs that may wait to be written, in bytes. Above this limit the client stops reading until
/// some of them are written.
const MAX_ANSWER_BYTES: usize = 64 << 10;

impl WebSocket {
    pub(super) fn poll_progress(&mut self, cx: &mut Context<'_>, until: Option<u64>) -> Poll<Progress> {
        loop {
            if self.closed.is_some() {
                return Poll::Ready(Progress::Closed);
            }
            self.write(cx);
            if until.is_some_and(|until| self.state.output.has_written(until)) {
                return Poll::Ready(Progress::Written);
            }
            if !self.input.needs_more {
                return Poll::Ready(Progress::Received);
            }
            if self.state.output.answer_bytes <= MAX_ANSWER_BYTES
                && let Poll::Ready(read) = self.input.poll_read(&mut self.stream, cx)
            {
                match read {
                    Ok(0) => self.end(EndCause::Lost),
                    // If the server sends without a pause, the timer is never polled. So check the deadlines here, too.
                    Ok(_) => {
                        if let Some(due) = self.state.deadlines.handle_input() {
                            self.handle_due(due);
                        }
                    }
                    // Some servers close the TCP connection without a TLS close_notify. Handle this like an ordinary
                    // end of the stream.
                    Err(error) if error.kind() == ErrorKind::UnexpectedEof => self.end(EndCause::Lost),
                    Err(error) => self.end(EndCause::Io(error.kind())),
                }
                continue;
            }
            if let Some(shared_connection) = &mut self.shared_connection
                && shared_connection.poll_closing(cx).is_ready()
            {
                self.close(CloseCode::GOING_AWAY, "");
                continue;
            }
            std::task::ready!(self.poll_deadlines(cx));
        }
    }

    /// The same as [`poll_progress`](Self::poll_progress), but leaves the input in its buffer.
    pub(super) fn poll_flush(&mut self, cx: &mut Context<'_>, until: u64) -> Poll<Result<(), ClientSendError>> {
        loop {
            let progress = self.poll_progress(cx, Some(until));
            if self.state.output.write_error().is_some() {
                return Poll::Ready(Err(ClientSendError::Lost));
            }
            match std::task::ready!(progress) {
                Progress::Written => return Poll::Ready(Ok(())),
                Progress::Closed => return Poll::Ready(Err(ClientSendError::Lost)),
                // Reading one buffer can unblock a server that waits until its own output is read. More is not read, so
                // memory stays limited.
                Progress::Received => std::task::ready!(self.poll_deadlines(cx)),
            }
        }
    }

    fn poll_deadlines(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let due = std::task::ready!(self.state.deadlines.poll(cx));
        self.handle_due(due);
        Poll::Ready(())
    }

    fn handle_due(&mut self, due: Due) {
        if let Some(cause) = self.state.handle_due(due) {
            self.end(cause);
        }
    }

    /// Writes as much output as the socket accepts.
    fn write(&mut self, cx: &mut Context<'_>) {
        let ProtocolState { output, deadlines, .. } = &mut self.state;
        let before = output.waiting_bytes();
        match output.poll_write(&mut self.stream, cx) {
            Ok(is_written) => {
                if output.waiting_bytes() < before {
                    deadlines.handle_progress();
                }
                if is_written {
                    deadlines.handle_written();
                } else {
                    deadlines.handle_blocked();
                }
            }
            Err(error) => self.state.handle_write_error(error.kind()),
        }
    }

    /// Ends the connection: records how, and drops the stream.
    fn end(&mut self, cause: EndCause) {
        let closed = self.state.end(cause);
        tracing::debug!(code = closed.code.value(), cause = ?closed.cause, "a WebSocket has ended");
        self.input.needs_more = true;
        self.stream = Box::new(tokio::io::empty());
        if let Some(shared_connection) = self.shared_connection.take() {
            shared_connection.handle_end(&closed);
        }
        self.closed = Some(closed);
    }
}
