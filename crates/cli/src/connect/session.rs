//! Runs `wingbeat connect`: sends the console's input as WebSocket messages, and prints received messages. With
//! `--reconnect`, one session uses several connections, one after the other.
//!
//! At a terminal, a typed line is sent at once or not at all. A message from a pipe must not get lost, so the session
//! keeps it in `unsent` until it is written to the server, and tries again if the connection does not accept it.
//!
//! To *linger* is to wait for answers after the end of the input. A *remark* is a status line on standard error.

use std::borrow::Cow;
use std::time::Duration;

use tokio::time::Instant;
use wingbeat::client::{
    ClientSendError, CloseCode, CloseFrame, EndCause, Message, Progress, Received, WebSocket, WebSocketEnd,
};
use wingbeat::websocket::hooks::redact;
use wingbeat_base::grace::Grace;

use super::escapes;
use super::transcript::MessageFormatter;
use super::typed::{HELP, TypedLine};
use crate::console::{Console, ConsoleInput, MessageDelimiter};
use crate::exit::{Failure, QUIT_TIMEOUT, check_end};
use crate::notation;
use crate::record::Direction;
use crate::seconds::until;

/// Maximum size of the output to the server, in bytes. Above it, no more input is read.
const MAX_WAITING_BYTES: usize = 1 << 20;

/// How the input of a pipe becomes messages.
#[derive(Clone, Copy, Debug)]
pub(super) struct PipeOptions {
    /// Sends binary messages instead of text.
    pub(super) is_binary: bool,
    /// Reads escapes such as `\n` in text messages, also in typed ones.
    pub(super) has_escapes: bool,
    /// Where a message ends.
    pub(super) framing: MessageDelimiter,
    /// Whether to read the next message from the pipe only after the previous one was written to the server. If the
    /// connection is lost, at most one message is then unsent, and the next connection sends it. Set by `--reconnect`.
    pub(super) sends_one_by_one: bool,
}

pub(super) struct ConnectSession {
    pub(super) console: Console,
    transcript: MessageFormatter,
    pipe: PipeOptions,
    /// How long to wait for answers after the end of the input.
    linger: Duration,
    pub(super) phase: SessionPhase,
    /// The latest Ping that the user has sent, until its Pong arrives.
    last_ping: Option<SentPing>,
    /// Number of messages read from the pipe.
    messages: u64,
    /// The last message from the pipe, until it is written to the server.
    unsent: Option<Vec<u8>>,
    /// Whether the message in `unsent` is already in the output of the current connection. If not, the message waits
    /// for space in the output, or for the next connection.
    is_unsent_in_output: bool,
    /// The close code that this program sent on the current connection.
    sent_code: Option<CloseCode>,
    /// Whether the server has sent a Close on the current connection.
    has_server_closed: bool,
}

struct SentPing {
    payload: Vec<u8>,
    sent_at: Instant,
}

/// Whether this program still sends input, or why it is ending the session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SessionPhase {
    Open,
    /// The input has ended. The session waits for answers until this time, or forever if it is `None`.
    Lingering(Option<Instant>),
    /// This program has closed the connection.
    Closed,
    /// The user has pressed Ctrl-C.
    Interrupted,
}

impl SessionPhase {
    /// The time when the lingering ends, if there is one.
    fn deadline(self) -> Option<Instant> {
        if let Self::Lingering(deadline) = self { deadline } else { None }
    }
}

impl ConnectSession {
    pub(super) fn new(console: Console, transcript: MessageFormatter, pipe: PipeOptions, linger: Duration) -> Self {
        Self {
            console,
            transcript,
            pipe,
            linger,
            phase: SessionPhase::Open,
            last_ping: None,
            messages: 0,
            unsent: None,
            is_unsent_in_output: false,
            sent_code: None,
            has_server_closed: false,
        }
    }

    /// Tells a user at a terminal that the connection is open.
    pub(super) fn report_open(&self, socket: &WebSocket) {
        if self.console.is_terminal() {
            let subprotocol = socket
                .subprotocol()
                .map(redact::subprotocol)
                .map(|name| format!(" with subprotocol {name}"))
                .unwrap_or_default();
            self.remark(&format!("connected{subprotocol}; /help lists commands, Ctrl-D closes"));
        }
    }

    /// Checks that the connection ended normally and, in a pipe, that all input was sent.
    pub(super) async fn check_end(&mut self, closed: &WebSocketEnd) -> Result<(), Failure> {
        if closed.is_clean && self.is_unsent_in_output {
            self.unsent = None;
        }
        // If this program closed the connection, skip the remaining checks at a terminal, or when the reader of
        // standard output has exited. In both cases, nobody waits for the answers to unsent input.
        let is_piped = !self.console.is_terminal() && self.console.has_reader();
        if !is_piped && closed.cause == EndCause::Local {
            return Ok(());
        }
        check_end(closed, self.sent_code)?;
        if is_piped && (!closed.is_clean || self.unsent.is_some() || self.console.has_more().await) {
            return Err(Failure::lost(format!("{closed} before all of the input was sent")));
        }
        Ok(())
    }

    /// Tells the user if the connection ended normally. After an error, this prints nothing: the caller prints the
    /// error when it quits or reconnects.
    pub(super) fn report_end(&self, closed: &WebSocketEnd, outcome: &Result<(), Failure>, is_verbose: bool) {
        match outcome {
            Ok(()) if self.console.is_terminal() => self.remark(&closed.to_string()),
            Ok(()) if is_verbose => self.remark(&format!("* {closed}")),
            _ => {}
        }
    }

    /// Sends input and prints messages until the connection has ended, or for `QUIT_TIMEOUT` after Ctrl-C or after the
    /// reader of standard output has exited.
    pub(super) async fn run(&mut self, socket: &mut WebSocket) -> Result<(), Failure> {
        self.sent_code = None;
        self.has_server_closed = false;
        self.is_unsent_in_output = false;

        // With a limit of one byte, the next message is read only when the output is empty.
        let max_waiting_bytes = if self.pipe.sends_one_by_one { 1 } else { MAX_WAITING_BYTES };
        let mut linger = Grace::default();
        let mut quit_at = None;
        loop {
            self.print_received(socket)?;
            if self.phase == SessionPhase::Interrupted || !self.console.has_reader() {
                quit_at.get_or_insert_with(|| Instant::now() + QUIT_TIMEOUT);
            }
            self.retry_unsent(socket)?;

            let has_waiting_message = self.unsent.is_some() && !self.is_unsent_in_output;
            let has_space =
                !self.has_server_closed && !has_waiting_message && socket.waiting_bytes() < max_waiting_bytes;
            tokio::select! {
                progress = socket.progress() => match progress {
                    Progress::Closed => return Ok(()),
                    Progress::Written if self.is_unsent_in_output => self.unsent = None,
                    Progress::Written | Progress::Received => {}
                },
                input = self.console.next(has_space) => self.handle_input(input?, socket)?,
                () = until(quit_at) => return Ok(()),
                () = linger.until(self.phase.deadline()) => self.close_normally(socket)?,
            }
        }
    }

    /// Sends the message in `unsent` if this connection has not accepted it yet, and its output is empty.
    fn retry_unsent(&mut self, socket: &mut WebSocket) -> Result<(), Failure> {
        let can_send = !self.has_server_closed && socket.waiting_bytes() == 0;
        if can_send
            && !self.is_unsent_in_output
            && let Some(message) = self.unsent.take()
        {
            self.handle_piped(message, socket)?;
        }
        Ok(())
    }

    /// Waits for `work` while there is no connection, and handles input meanwhile. `None` if the user quits first, or
    /// if the time of `--linger` is over.
    pub(super) async fn wait_while_disconnected<T>(
        &mut self,
        work: impl Future<Output = T>,
    ) -> Result<Option<T>, Failure> {
        let mut work = std::pin::pin!(work);
        loop {
            let input = tokio::select! {
                done = &mut work => return Ok(Some(done)),
                input = self.console.next(false) => input?,
                () = until(self.phase.deadline()) => ConsoleInput::End,
            };
            match input {
                ConsoleInput::Line(_) => self.remark("not sent: there is no connection"),
                ConsoleInput::End => self.phase = SessionPhase::Closed,
                ConsoleInput::Interrupted => self.phase = SessionPhase::Interrupted,
            }
            if matches!(self.phase, SessionPhase::Closed | SessionPhase::Interrupted) {
                return Ok(None);
            }
        }
    }

    pub(super) fn remark(&self, remark: &str) {
        self.console.remarks().say(remark);
    }

    /// Prints all received messages. Closes the connection if standard output has no reader any more.
    fn print_received(&mut self, socket: &mut WebSocket) -> Result<(), Failure> {
        while let Some(received) = socket.take_received() {
            if let Some(line) = self.transcript.line(Direction::In, &received) {
                self.console.print(&line)?;
            }
            if let Received::Pong(payload) = &received
                && let Some(ping) = self.last_ping.take_if(|ping| ping.payload == **payload)
                && self.console.is_terminal()
            {
                self.remark(&format!("pong after {:.1?}", ping.sent_at.elapsed()));
            }
            if matches!(received, Received::Close(_)) {
                self.has_server_closed = true;
            }
        }
        self.console.flush()?;
        if !self.console.has_reader() {
            self.close_normally(socket)?;
        }
        Ok(())
    }

    fn handle_input(&mut self, input: ConsoleInput, socket: &mut WebSocket) -> Result<(), Failure> {
        match input {
            ConsoleInput::Line(line) if self.console.is_terminal() => self.handle_typed(&line, socket),
            ConsoleInput::Line(message) => {
                self.messages += 1;
                self.handle_piped(message, socket)
            }
            ConsoleInput::End if self.linger.is_zero() || self.console.is_terminal() => self.close_normally(socket),
            ConsoleInput::End => {
                self.phase = SessionPhase::Lingering(Instant::now().checked_add(self.linger));
                Ok(())
            }
            // A second Ctrl-C quits without waiting for the server.
            ConsoleInput::Interrupted if self.phase == SessionPhase::Interrupted => Err(Failure::interrupted()),
            ConsoleInput::Interrupted => self.close(socket, SessionPhase::Interrupted, CloseCode::NORMAL, ""),
        }
    }

    /// Sends a message from the pipe, and keeps it in `unsent`.
    fn handle_piped(&mut self, message: Vec<u8>, socket: &mut WebSocket) -> Result<(), Failure> {
        let PipeOptions { is_binary, framing, .. } = self.pipe;
        self.is_unsent_in_output = if is_binary {
            let bytes = notation::read(&message);
            let bytes = bytes.map_err(|error| Failure::input(format!("line {}: {error}", self.messages)))?;
            self.send(socket, Message::Binary(&bytes))?
        } else {
            let text = str::from_utf8(&message).map_err(|_| {
                let number = self.messages;
                Failure::input(format!("line {number} is not UTF-8, as text must be; --binary sends any bytes"))
            })?;
            let line = if framing == MessageDelimiter::Lines { text.strip_suffix('\r').unwrap_or(text) } else { text };
            let text = self.text_of(line);
            let text = text.map_err(|error| Failure::input(format!("line {}: {error}", self.messages)))?;
            self.send(socket, Message::Text(&text))?
        };
        self.unsent = Some(message);
        Ok(())
    }

    /// Sends a typed message or runs a typed command. A mistake in the line only causes a remark.
    fn handle_typed(&mut self, line: &[u8], socket: &mut WebSocket) -> Result<(), Failure> {
        let line = String::from_utf8_lossy(line);
        match TypedLine::parse(&line) {
            Ok(TypedLine::Text("")) => {}
            Ok(TypedLine::Text(text)) if self.pipe.is_binary => match notation::read(text.as_bytes()) {
                Ok(bytes) => {
                    self.send(socket, Message::Binary(&bytes))?;
                }
                Err(error) => self.remark(&error),
            },
            Ok(TypedLine::Text(text)) => match self.text_of(text) {
                Ok(text) => {
                    self.send(socket, Message::Text(&text))?;
                }
                Err(error) => self.remark(&error),
            },
            Ok(TypedLine::Binary(bytes)) => {
                self.send(socket, Message::Binary(&bytes))?;
            }
            Ok(TypedLine::Ping(text)) => self.ping(socket, text.as_bytes())?,
            Ok(TypedLine::Close(code, reason)) => self.close(socket, SessionPhase::Closed, code, reason)?,
            Ok(TypedLine::Help) => self.remark(HELP),
            Err(error) => self.remark(&error),
        }
        Ok(())
    }

    /// The text message that a line of the input stands for.
    fn text_of<'a>(&self, line: &'a str) -> Result<Cow<'a, str>, String> {
        if self.pipe.has_escapes { escapes::read(line).map(Cow::Owned) } else { Ok(Cow::Borrowed(line)) }
    }

    /// Returns whether the connection has accepted the message.
    fn send(&mut self, socket: &mut WebSocket, message: Message<'_>) -> Result<bool, Failure> {
        let sent = socket.feed(message);
        let printable = match message {
            Message::Text(text) => Received::Text(text.into()),
            Message::Binary(bytes) => Received::Binary(bytes.into()),
        };
        self.print_sent(sent, &printable)
    }

    fn ping(&mut self, socket: &mut WebSocket, payload: &[u8]) -> Result<(), Failure> {
        let sent = socket.feed_ping(payload);
        self.last_ping = Some(SentPing { payload: payload.to_vec(), sent_at: Instant::now() });
        self.print_sent(sent, &Received::Ping(payload.into()))?;
        Ok(())
    }

    fn close_normally(&mut self, socket: &mut WebSocket) -> Result<(), Failure> {
        self.close(socket, SessionPhase::Closed, CloseCode::NORMAL, "")
    }

    /// Enters `phase`, and sends a Close unless the session was already ending.
    fn close(
        &mut self,
        socket: &mut WebSocket,
        phase: SessionPhase,
        code: CloseCode,
        reason: &str,
    ) -> Result<(), Failure> {
        let was_closed = matches!(self.phase, SessionPhase::Closed | SessionPhase::Interrupted);
        self.phase = phase;
        if was_closed {
            return Ok(());
        }
        socket.close(code, reason);
        self.sent_code = Some(code);
        self.print_sent(Ok(()), &Received::Close(Some(CloseFrame::new(code, reason))))?;
        Ok(())
    }

    /// Prints a message or control frame that this program has tried to send, or why it was not sent. Returns whether
    /// the connection has accepted it. The formatter takes a `Received` for both directions.
    fn print_sent(&mut self, sent: Result<(), ClientSendError>, printable: &Received<'_>) -> Result<bool, Failure> {
        match sent {
            Ok(()) => {
                if let Some(line) = self.transcript.line(Direction::Out, printable) {
                    self.console.print(&line)?;
                }
                Ok(true)
            }
            // Piped input is sent again later: the caller keeps the message in `unsent` until the output has space or
            // there is a new connection. A closed connection needs no error message here, because `check_end` reports
            // it.
            Err(ClientSendError::Closed | ClientSendError::Full) if !self.console.is_terminal() => Ok(false),
            Err(error) => {
                self.remark(&format!("not sent: {error}"));
                Ok(false)
            }
        }
    }
}
