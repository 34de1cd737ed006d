//! Moves the bytes of a [`WebSocket`] while its owner awaits one of its methods: writes, reads, and acts on deadlines.
//!
//! Each call runs one loop, `poll_progress`, with a [`Goal`]. Between two calls nothing happens: the client sends no
//! Ping and no Pong, and notices no timeout. [`life`](super::life) has the states and the deadlines.
//!
//! | call            | goal                        | input that arrives meanwhile                          |
//! |-----------------|-----------------------------|-------------------------------------------------------|
//! | `recv`, `ready` | `Input`                     | goes to the application; `recv` skips control frames  |
//! | `progress`      | `Written`, if output waits  | goes to the application                               |
//! | `send`, `flush` | `Written`                   | moves to the queue `unread`, and the flush continues  |
//! | `closed`        | `End`                       | is discarded                                          |
//!
//! Each pass of the loop writes, returns if it has reached its goal or has input, reads, and then waits for the stream
//! or the next deadline. The Pong for a Ping is queued when the Ping is taken from the input buffer, so the next write
//! sends it.
//!
//! A flush whose output the stream accepts at once reads only in two cases:
//!
//! - A Ping, its answer or a link check is due. So a program that only sends notices a dead server.
//! - The application has not asked for input since the last flush; see [`Reader`](super::life::Reader). The flush then
//!   takes what has arrived, and writes the Pongs without waiting for the stream.
//!
//! A flush stops taking input in two cases. It still succeeds as soon as its output is written:
//!
//! - `unread` has 16 MiB. The server does not count as silent then, but the write timeout and the link checks go on.
//! - The server's Close frame is next, and the application has received something or has a message to receive. It may
//!   want to answer first, so it can still send. If it only sends for 1 s, a flush answers the Close frame, and later
//!   sends fail. Any other flush answers a Close frame at once.
//!
//! The link is the network path to the server. A link check asks the kernel whether the server's system still
//! acknowledges TCP segments.

use std::io::ErrorKind;
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};

use http::StatusCode;
use tokio::io::AsyncWrite as _;
use tokio::task::coop::has_budget_remaining;
use tokio::time::Instant;
use wingbeat_base::link;
use wingbeat_websocket::{CloseCode, CloseFrame, OwnedMessage, Received};

use super::life::{Backlog, Due, Ending, Goal, InputUse, OutputState, Timeout};
use super::protocol_state::ProtocolState;
use super::unread::UnreadMessages;
use super::{Progress, WebSocket};
use crate::error::ClientSendError;
use crate::websocket::end::EndCause;

/// The maximum size of the Pongs that may wait to be written, in bytes. Above this limit the client stops reading until
/// some of them are written.
const MAX_ANSWER_BYTES: usize = 64 << 10;

/// How often a flush may read, after it has written its output, to find and answer the server's Pings. Without a limit,
/// a server that sends without a pause could keep the flush from returning.
const MAX_READS_AHEAD: usize = 16;

/// The result of one attempt to read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ReadOutcome {
    /// Input has arrived, or has ended.
    Advanced,
    /// Nothing was read: no input waits, or too many Pongs must be written first.
    Waiting,
}

impl WebSocket {
    pub(super) fn poll_recv(&mut self, cx: &mut Context<'_>) -> Poll<Option<OwnedMessage>> {
        // Send a Ping if one is due. A slow application can take minutes to receive the messages of one read, and the
        // server may close a connection on which the client sends nothing for that long.
        let ProtocolState { deadlines, phase, .. } = &self.state;
        if deadlines.may_ping(phase) && deadlines.has_been_silent(phase, Instant::now()) {
            self.state.ping();
            let _ = self.poll_progress(cx, Goal::OneWrite);
        }
        loop {
            while let Some(received) = self.take_received() {
                match received {
                    Received::Text(text) => return Poll::Ready(Some(OwnedMessage::Text(text.into_owned()))),
                    Received::Binary(bytes) => return Poll::Ready(Some(OwnedMessage::Binary(bytes.into_owned()))),
                    Received::Ping(_) | Received::Pong(_) | Received::Close(_) => {}
                }
            }
            if ready!(self.poll_progress(cx, Goal::Input)) == Progress::Closed {
                return Poll::Ready(None);
            }
        }
    }

    /// Discards all input until the connection has ended.
    pub(super) fn poll_closed(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        loop {
            while self.take_received().is_some() {}
            if ready!(self.poll_progress(cx, Goal::End)) == Progress::Closed {
                return Poll::Ready(());
            }
        }
    }

    /// Writes, reads and handles deadlines until `goal` is reached, there is input to take, or the connection has
    /// ended.
    pub(super) fn poll_progress(&mut self, cx: &mut Context<'_>, goal: Goal) -> Poll<Progress> {
        loop {
            if self.state.phase.has_ended() {
                return Poll::Ready(match self.input.backlog {
                    Backlog::Empty => Progress::Closed,
                    Backlog::Unparsed => Progress::Received,
                });
            }
            self.write(cx);
            self.shrink_unused_output(cx);
            if let Some(progress) = self.progress_towards(goal) {
                // The application may not call again for a long time, and the client cannot notice meanwhile that the
                // stream has finished its flush. So Pings and Pongs alone must not keep the write timeout running.
                if self.state.output.has_written_messages() {
                    self.state.deadlines.forget_flush(&self.state.phase);
                }
                return Poll::Ready(progress);
            }
            if self.is_shutdown_due() && self.poll_shutdown(cx).is_ready() && self.state.phase.has_input_ended() {
                self.end(Ending::EndOfStream);
                continue;
            }
            if !self.state.phase.has_input_ended() && self.read(cx, goal.input_use()) == ReadOutcome::Advanced {
                continue;
            }
            if self.poll_connection_closing(cx).is_ready() {
                self.close(CloseCode::GOING_AWAY, "");
                continue;
            }
            ready!(self.poll_deadlines(cx));
        }
    }

    /// The result of the call after a write, or `None` if it must still read and wait.
    #[inline]
    fn progress_towards(&self, goal: Goal) -> Option<Progress> {
        match goal {
            Goal::OneWrite => Some(Progress::Written),
            Goal::Written { until } if self.state.output.has_written(until) && !self.must_check_server() => {
                Some(Progress::Written)
            }
            _ if self.input.backlog == Backlog::Unparsed => Some(Progress::Received),
            _ => None,
        }
    }

    /// Ready if this WebSocket must start its closing handshake, because it runs on a `Connection` that is closing. A
    /// handshake that has already begun keeps its deadlines; the `Connection` limits it with timeouts of its own.
    #[inline]
    fn poll_connection_closing(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        match &mut self.shared_connection {
            Some(shared_connection) if self.state.phase.is_open() => shared_connection.poll_closing(cx),
            _ => Poll::Pending,
        }
    }

    /// Whether a Ping, its answer or a check of the link is due, so that a call must go on to read and to handle that
    /// deadline although its output is written.
    ///
    /// A TCP socket accepts output long after the server has died. Without this check, a program that only sends would
    /// not detect a dead server. Returns false while the input buffer holds messages for the application: the client
    /// cannot read the answer to a Ping then, and so cannot tell whether the server is silent.
    fn must_check_server(&self) -> bool {
        let ProtocolState { deadlines, phase, .. } = &self.state;
        self.input.backlog == Backlog::Empty
            && deadlines.may_ping(phase)
            && deadlines.next(phase).is_some_and(|deadline| deadline.at <= Instant::now())
    }

    /// Waits like [`poll_progress`](Self::poll_progress) until the output up to `until` is written. Messages that
    /// arrive meanwhile are stored in `unread` for the application.
    pub(super) fn poll_flush(&mut self, cx: &mut Context<'_>, until: u64) -> Poll<Result<(), ClientSendError>> {
        // While `unread` is full, the client reads no answers to Pings. The kernel still knows whether the link is
        // lost.
        if self.unread.is_full()
            && let Some(check) = self.state.deadlines.link_deadline(&self.state.phase)
            && check.at <= Instant::now()
        {
            self.check_link();
        }
        loop {
            let progress = self.poll_progress(cx, Goal::Written { until });
            if self.state.output.write_error().is_some() || self.state.phase.has_ended() {
                return Poll::Ready(Err(ClientSendError::Lost));
            }
            match ready!(progress) {
                Progress::Written => {
                    if self.reader.handle_flushed() {
                        self.read_ahead(cx);
                    }
                    return Poll::Ready(Ok(()));
                }
                Progress::Closed => return Poll::Ready(Err(ClientSendError::Lost)),
                // In the next two cases the flush cannot take more input, so it waits for the socket or a deadline.
                Progress::Received if self.holds_close() => ready!(self.poll_deadlines(cx)),
                Progress::Received if self.unread.is_full() => {
                    self.state.deadlines.handle_paused_input(Instant::now());
                    ready!(self.poll_deadlines(cx));
                }
                // Keep reading during the flush, because a server may stop reading until the client has read the
                // server's output.
                Progress::Received => self.keep_input(),
            }
        }
    }

    /// Reads the input that has already arrived, without waiting, and writes the Pongs for any Pings in that input.
    fn read_ahead(&mut self, cx: &mut Context<'_>) {
        self.keep_input();
        for _ in 0..MAX_READS_AHEAD {
            // Stop reading once the closing handshake has begun. A later call, such as `recv`, then finds the end of
            // the stream and reports it.
            let may_read = self.input.backlog == Backlog::Empty && self.state.can_send();
            if !may_read || self.read(cx, InputUse::Received) == ReadOutcome::Waiting {
                break;
            }
            self.keep_input();
        }
        if self.holds_close() {
            self.state.phase.handle_held_close(Instant::now());
            // If the frame has now waited for long enough, this takes and answers it.
            self.keep_input();
        }
        if self.waiting_bytes() > 0 {
            let _ = self.poll_progress(cx, Goal::OneWrite);
        }
    }

    /// Whether the next input is a Close frame that a flush must leave to the application.
    fn holds_close(&self) -> bool {
        self.state.phase.holds_close() && self.state.is_close_next(&self.input)
    }

    /// Moves received messages from the input buffer to the queue `unread`, until that queue is full.
    fn keep_input(&mut self) {
        while !self.unread.is_full()
            && !self.holds_close()
            && let Some(received) = self.state.take(&mut self.input)
        {
            if matches!(received, Received::Text(_) | Received::Binary(_)) {
                self.state.phase.handle_received();
            }
            self.unread.push(received);
        }
    }

    /// Reads once, and handles the input or its end.
    fn read(&mut self, cx: &mut Context<'_>, usage: InputUse) -> ReadOutcome {
        if self.state.output.answer_bytes > MAX_ANSWER_BYTES {
            return ReadOutcome::Waiting;
        }
        let Poll::Ready(read) = self.input.poll_read(&mut self.stream, cx) else { return ReadOutcome::Waiting };
        match read {
            Ok(0) => self.handle_end_of_input(),
            Ok(_) => self.handle_input(usage),
            // Some servers close the TCP connection without a TLS close_notify. Handle this like an ordinary end of the
            // stream.
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => self.handle_end_of_input(),
            Err(error) => self.end(Ending::ReadError(error.kind())),
        }
        ReadOutcome::Advanced
    }

    fn handle_input(&mut self, usage: InputUse) {
        let now = Instant::now();
        let ProtocolState { deadlines, phase, .. } = &mut self.state;
        deadlines.handle_input(phase, usage, now);
        // If the server sends without a pause, the timer is never polled. So check the deadlines here, too.
        if let Some(deadline) = deadlines.write_or_close_deadline(phase)
            && self.timer.has_passed(deadline, now)
        {
            self.handle_due(deadline.due);
        } else if deadlines.has_been_silent(phase, now) {
            self.state.ping();
        }
    }

    fn handle_end_of_input(&mut self) {
        if let Some(ending) = self.state.phase.handle_end_of_input() {
            self.end(ending);
        }
    }

    /// Whether the client must now shut down its side of the stream: with a close_notify over TLS, with END_STREAM over
    /// HTTP/2 (RFC 8441 §5). The shutdown follows the closing handshake. Over HTTP/1.1 it also waits until the server
    /// has closed its side (RFC 6455 §7.1.1); over HTTP/2 it need not wait.
    fn is_shutdown_due(&self) -> bool {
        self.state.phase.has_received_close()
            && (self.state.phase.has_input_ended() || self.response.status() != StatusCode::SWITCHING_PROTOCOLS)
    }

    /// Shuts the stream down once it has accepted all output. Ignores an error, which means that the server has already
    /// closed the connection.
    pub(super) fn poll_shutdown(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if self.state.phase.is_shut_down() || self.state.output.write_error().is_some() {
            return Poll::Ready(());
        }
        if self.waiting_bytes() > 0 {
            return Poll::Pending;
        }
        // A shutdown includes a flush.
        if ready!(Pin::new(&mut self.stream).poll_shutdown(cx)).is_ok() {
            self.state.output.handle_flushed();
        }
        self.state.phase.handle_shutdown();
        Poll::Ready(())
    }

    fn poll_deadlines(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let Some(deadline) = self.state.deadlines.next(&self.state.phase) else { return Poll::Pending };
        ready!(self.timer.poll(deadline, cx));
        self.handle_due(deadline.due);
        Poll::Ready(())
    }

    fn handle_due(&mut self, due: Due) {
        match due {
            Due::Ping => self.state.ping(),
            Due::LinkCheck => self.check_link(),
            Due::Timeout(timeout) => self.handle_timeout(timeout),
        }
    }

    fn check_link(&mut self) {
        let progress = self.tcp.and_then(|tcp| link::delivery(tcp.local, tcp.peer));
        if let Some(timeout) = self.state.deadlines.check_link(progress, Instant::now()) {
            tracing::debug!("the link is lost: the server's system acknowledges nothing");
            self.handle_timeout(timeout);
        }
    }

    fn handle_timeout(&mut self, timeout: Timeout) {
        if timeout == Timeout::Silent {
            // Try once to write a Close frame that names the timeout.
            let frame = CloseFrame::new(CloseCode::GOING_AWAY, "keep_alive: no answer to a Ping");
            self.state.protocol.close(Some(frame), &mut self.state.output.bytes);
            self.write(&mut Context::from_waker(Waker::noop()));
        }
        self.end(Ending::Timeout(timeout));
    }

    /// Writes as much output as the socket accepts.
    fn write(&mut self, cx: &mut Context<'_>) {
        let ProtocolState { output, deadlines, phase, .. } = &mut self.state;
        let before = output.waiting_bytes();
        let had_messages = output.has_waiting_messages();
        match output.poll_write(&mut self.stream, cx) {
            Ok(is_written) => {
                // A blocked TLS stream still takes each Pong into its own buffer, which is no progress.
                let has_accepted = output.waiting_bytes() < before && (had_messages || !deadlines.is_blocked());
                // Such a stream may also have been blocked only while flushing, and then accepts no new bytes.
                let is_unblocked = is_written && deadlines.is_blocked();
                if has_accepted || is_unblocked {
                    deadlines.handle_progress(phase, Instant::now());
                }
                if is_written {
                    deadlines.handle_written();
                } else if has_budget_remaining() {
                    // Count the socket as blocked only if the task has cooperative budget left. Without budget, tokio
                    // returns `Pending` just to make the task yield, and the next successful write would wrongly count
                    // as a sign that the server reads.
                    deadlines.handle_blocked(output.waiting_bytes() == 0, Instant::now());
                }
            }
            Err(error) => self.state.handle_write_error(error.kind()),
        }
    }

    /// Shrinks the output buffer if large messages no longer need it, or sets the timer for that. A flush also sets the
    /// timer, although it does not wait for it: after `split`, the timer then wakes the receiving half.
    fn shrink_unused_output(&mut self, cx: &mut Context<'_>) {
        if let Some(at) = self.state.output.shrink_at()
            && self.timer.poll_until(at, cx).is_ready()
        {
            self.state.output.shrink();
        }
    }

    /// Tries once to write a Close frame, and ends the connection without waiting for the server. Discards the messages
    /// that the application has not received yet.
    pub(crate) fn abandon(&mut self, code: CloseCode, reason: &str) {
        self.unread = UnreadMessages::default();
        self.input.backlog = Backlog::Empty;
        if !self.state.phase.has_ended() {
            self.close_without_waiting(code, reason);
            self.end(Ending::Abandoned);
        }
    }

    pub(super) fn close_without_waiting(&mut self, code: CloseCode, reason: &str) {
        self.close(code, reason);
        let cx = &mut Context::from_waker(Waker::noop());
        if self.state.output.poll_write(&mut self.stream, cx).is_ok() {
            let _ = self.poll_shutdown(cx);
        }
    }

    /// Ends the connection: records how, and drops the stream.
    fn end(&mut self, ending: Ending) {
        // After a closing handshake, try once to shut down the client's side of the stream. The shutdown is still
        // missing if the server kept its side open until the close timeout.
        if self.state.phase.has_received_close() {
            let _ = self.poll_shutdown(&mut Context::from_waker(Waker::noop()));
        }
        let ProtocolState { output, phase, .. } = &mut self.state;
        output.shrink();
        let output =
            OutputState { has_written_messages: output.has_written_messages(), write_error: output.write_error() };
        phase.end(ending, output);
        let closed = phase.outcome().expect("the connection has just ended");
        tracing::debug!(code = closed.code.value(), cause = ?closed.cause, "a WebSocket has ended");
        if let Some(option) = closed.timeout
            && matches!(closed.cause, EndCause::Local | EndCause::Peer)
        {
            tracing::warn!(option, "a WebSocket timed out while closing; its last messages may be missing");
        }
        self.stream = Box::new(tokio::io::empty());
        if let Some(shared_connection) = self.shared_connection.take() {
            shared_connection.handle_end(closed);
        }
    }
}
