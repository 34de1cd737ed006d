//! Connects the console with a channel: pushes the input as events and prints received events. The session continues if
//! the client reconnects.
//!
//! `run` joins the channel, and `run_joined` then handles input, events and replies. When the input has ended,
//! `catching_up` prints the rest of the topic's history, and `ending` leaves the channel and chooses the exit status.
//!
//! To *linger* is to stay in the channel after the end of the input. A *remark* is a status line on standard error.

mod catching_up;
mod ending;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::mpsc::Receiver;
use tokio::task::JoinSet;
use tokio::time::Instant;
use wingbeat::channels_client::{
    Channel, ChannelState, EventError, Events, Payload, Presence, Presences, PushError, RawEvent, Socket,
};
use wingbeat_base::escaped::Escaped;
use wingbeat_base::grace::Grace;

use super::flow::FlowControl;
use super::line::{HELP, InputLine};
use super::outcome::SessionFailures;
use super::status::{StatusChange, join_failure, subscribe};
use super::transcript::{EventFormatter, TranscriptEntry, text};
use super::{Join, presences};
use crate::console::{Console, ConsoleInput};
use crate::exit::Failure;

pub(super) struct JoinSession {
    console: Console,
    transcript: EventFormatter,
    /// How long to wait for events after the end of the input.
    linger: Duration,
    /// Timeout for a reply.
    timeout: Duration,
    /// The value of `--rejoin-timeout`.
    rejoin_timeout: Option<Duration>,
    /// When the current wait for a rejoin ends.
    rejoin_deadline: Option<Instant>,
    is_long_poll: bool,
    is_verbose: bool,
    /// Whether `--last` or `--since` asks for the topic's history.
    has_history: bool,
    /// Number of messages that the server has said it will send from the topic's history.
    missed: Arc<AtomicU64>,
    /// Number of events that were printed.
    shown: u64,
    /// The presences that were printed last.
    present: Arc<Presences>,
    /// Requests that wait for a reply.
    pending: JoinSet<RequestResult>,
    /// Pauses the input while the server is too far behind.
    flow: FlowControl,
    /// Number of input lines that were read, for error messages.
    lines: u64,
    /// Whether piped input has ended and there is no `--linger`. The leave is delayed until the channel is joined and
    /// has space for a push, so that the leave is sent after all buffered pushes.
    wants_to_leave: bool,
    /// The failures so far, which decide the exit status.
    outcome: SessionFailures,
}

/// The result of a request, and its round-trip time.
struct RequestResult {
    request: PendingKind,
    result: Result<Payload, PushError>,
    rtt: Duration,
}

/// A request that waits for a reply.
enum PendingKind {
    /// A push. `number` is its sequence number in `FlowControl`.
    Push { event: String, number: u64 },
    /// A heartbeat that the user has asked for with `/ping`.
    Ping,
    /// A heartbeat that shows whether the server has read all events.
    Read,
}

/// Whether to stay in the channel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum NextMove {
    Stay,
    /// Stay for the time of `--linger`, and then leave.
    Linger,
    Leave,
}

impl JoinSession {
    pub(super) fn new(console: Console, transcript: EventFormatter, join: &Join) -> Self {
        Self {
            console,
            transcript,
            linger: join.linger,
            timeout: join.timeout,
            rejoin_timeout: join.rejoin_timeout,
            rejoin_deadline: None,
            is_long_poll: join.long_poll,
            is_verbose: join.verbose,
            has_history: join.last.is_some() || join.since.is_some(),
            missed: Arc::default(),
            shown: 0,
            present: Arc::default(),
            pending: JoinSet::new(),
            flow: FlowControl::new(join.timeout),
            lines: 0,
            wants_to_leave: false,
            outcome: SessionFailures::default(),
        }
    }

    /// Joins the channel, and runs until the input has ended or the server closes the channel.
    pub(super) async fn run(&mut self, socket: &Socket, channel: &Channel) -> Result<(), Failure> {
        // Subscribe before joining, or the first events would be missed.
        let presence = Presence::new(channel);
        let mut events = channel.events::<RawEvent>();
        let mut status = subscribe(socket, channel, self.is_long_poll, self.has_history);
        let missed = self.missed.clone();
        channel.on_history(move |state| {
            missed.fetch_add(state.missed(), Ordering::Relaxed);
        });
        if !self.join(channel, &mut status).await? {
            return Ok(());
        }
        let ended = self.run_joined(socket, channel, &mut events, &presence, &mut status).await;
        if self.has_history {
            self.show_position(&events)?;
        }
        ended
    }

    /// Runs until the input has ended or the server closes the channel.
    async fn run_joined(
        &mut self,
        socket: &Socket,
        channel: &Channel,
        events: &mut Events,
        presence: &Presence,
        status: &mut Receiver<StatusChange>,
    ) -> Result<(), Failure> {
        let mut leaving_at = None;
        // Each `Grace` is the timer of one deadline in the `select!` below.
        let mut resume_input_timer = Grace::default();
        let mut linger_timer = Grace::default();
        let mut give_up_timer = Grace::default();
        loop {
            self.console.flush()?;
            let is_joined = channel.state() == ChannelState::Joined;
            // Read no input while the channel is not joined, because the pushes could time out before the rejoin.
            let has_space = self.flow.has_space(self.pending.len()) && is_joined;
            if (self.wants_to_leave && has_space) || !self.console.has_reader() {
                break;
            }

            let give_up_at = self.update_deadline(is_joined);
            let next = tokio::select! {
                event = events.recv() => match event {
                    Some(event) => self.handle_event(event, events, presence)?,
                    // The server has closed the channel.
                    None => NextMove::Leave,
                },
                Some(status) = status.recv() => self.handle_status(status, channel),
                Some(answered) = self.pending.join_next() => self.handle_answer(answered.ok())?,
                input = self.console.next_or_end(has_space) => match input? {
                    Some(input) => self.handle_input(input, socket, channel)?,
                    None => NextMove::Stay,
                },
                () = give_up_timer.until(give_up_at) => {
                    self.show_arrived(events, presence).await?;
                    return Err(self.give_up());
                }
                () = resume_input_timer.until(self.flow.silent_at()) => {
                    self.flow.handle_silence();
                    NextMove::Stay
                }
                () = linger_timer.until(leaving_at) => NextMove::Leave,
            };
            match next {
                NextMove::Stay => {}
                NextMove::Leave => break,
                NextMove::Linger => leaving_at = Instant::now().checked_add(self.linger),
            }
        }

        self.show_arrived(events, presence).await?;
        if self.has_history && !self.console.is_terminal() {
            self.catch_up(socket, events, presence).await?;
        }
        self.leave(channel, status).await?;
        self.check_end().await
    }

    /// Joins for the first time. Returns `false` if the input ended before the reply.
    async fn join(&mut self, channel: &Channel, status: &mut Receiver<StatusChange>) -> Result<bool, Failure> {
        // The round trip of the join counts from the moment when the connection opens.
        let mut since = Instant::now();
        let mut joining = channel.join_within(self.timeout);
        loop {
            let answer = tokio::select! {
                // Check the reply first, so that a close just after the reply does not count as a failed join.
                biased;
                answer = &mut joining => answer,
                Some(status) = status.recv() => {
                    match status {
                        StatusChange::ConnectFailed { failure, .. } => {
                            return Err(self.outcome.take_failure().unwrap_or(failure));
                        }
                        StatusChange::ErrorClose(failure) => return Err(failure),
                        StatusChange::Closed => {
                            return Err(Failure::refused("the server closed the connection during join"));
                        }
                        // Ignore this status change, because the future `joining` returns the same error.
                        StatusChange::JoinFailed { .. } => continue,
                        StatusChange::Open => since = Instant::now(),
                        StatusChange::Joined
                        | StatusChange::Lost(_)
                        | StatusChange::Crashed
                        | StatusChange::Remark(_) => {}
                    }
                    self.handle_status(status, channel);
                    continue;
                }
                input = self.console.next(false) => match input? {
                    ConsoleInput::Line(_) => {
                        self.remark("not sent: the channel is not joined yet");
                        continue;
                    }
                    ConsoleInput::End => return Ok(false),
                    ConsoleInput::Interrupted => return Err(Failure::interrupted()),
                },
            };
            let payload = answer.map_err(|error| join_failure(&error))?;
            self.show(TranscriptEntry::Reply("phx_join", "ok", &payload, since.elapsed()))?;
            return Ok(true);
        }
    }

    fn handle_event(
        &mut self,
        event: Result<RawEvent, EventError>,
        events: &Events,
        presence: &Presence,
    ) -> Result<NextMove, Failure> {
        let position = if self.has_history { events.position() } else { None };
        match event {
            Ok(RawEvent { event, .. }) if event == "presence_state" || event == "presence_diff" => {
                self.print_presence_changes(presence.list())?;
            }
            Ok(RawEvent { event, payload }) => {
                self.shown += 1;
                self.show(TranscriptEntry::Event(&event, &payload, position.as_deref()))?;
            }
            Err(EventError::Gap) => self.show(TranscriptEntry::Gap(&position.unwrap_or_default()))?,
            Err(error) => self.remark(&error.to_string()),
        }
        Ok(NextMove::Stay)
    }

    /// Prints which presences have joined and left since the last call.
    fn print_presence_changes(&mut self, present: Arc<Presences>) -> Result<(), Failure> {
        let before = std::mem::replace(&mut self.present, present.clone());
        for key in before.keys().filter(|key| !present.contains_key(*key)) {
            self.show(TranscriptEntry::PresenceLeft(key))?;
        }
        for key in present.keys().filter(|key| !before.contains_key(*key)) {
            self.show(TranscriptEntry::PresenceJoined(key))?;
        }
        self.console.set_prompt(&presences::prompt(&present))
    }

    fn handle_status(&mut self, status: StatusChange, channel: &Channel) -> NextMove {
        self.outcome.handle_status(&status);
        match status {
            StatusChange::Open | StatusChange::Joined if !self.is_verbose => {}
            StatusChange::Open => self.remark("* connected"),
            StatusChange::Joined => self.remark("* joined"),
            // Print nothing here: the channel's `on_error` also sends a `StatusChange::Remark` about the crash, which
            // is printed.
            StatusChange::Crashed => {}
            StatusChange::Remark(remark) => self.remark(&remark),
            StatusChange::Lost(failure) | StatusChange::ErrorClose(failure) => {
                self.remark(&format!("{failure}; reconnecting"));
            }
            // The rejected join after a revocation is the last one.
            StatusChange::JoinFailed { failure, .. } if channel.state() == ChannelState::Closed => {
                // In a pipe, the command prints this failure when it exits.
                if self.console.is_terminal() {
                    self.remark(&failure.to_string());
                }
            }
            StatusChange::JoinFailed { failure, .. } | StatusChange::ConnectFailed { failure, .. } => {
                self.remark(&format!("{failure}; trying again"));
            }
            StatusChange::Closed => return NextMove::Leave,
        }
        NextMove::Stay
    }

    /// Handles the result of a request. `answered` is `None` if the task that waited for the result has failed.
    fn handle_answer(&mut self, answered: Option<RequestResult>) -> Result<NextMove, Failure> {
        let Some(RequestResult { request, result, rtt }) = answered else { return Ok(NextMove::Stay) };
        match request {
            PendingKind::Read => self.flow.handle_read(),
            PendingKind::Ping => match result {
                Ok(_) => self.remark(&format!("answered after {rtt:.1?}")),
                Err(error) => self.remark(&error.to_string()),
            },
            PendingKind::Push { event, number } => self.handle_push_result(&event, number, result, rtt)?,
        }
        Ok(NextMove::Stay)
    }

    /// Prints the reply to a push, or the reason why there is none.
    fn handle_push_result(
        &mut self,
        event: &str,
        number: u64,
        result: Result<Payload, PushError>,
        rtt: Duration,
    ) -> Result<(), Failure> {
        match result {
            Ok(payload) => {
                self.flow.handle_answer(number);
                self.show(TranscriptEntry::Reply(event, "ok", &payload, rtt))?;
            }
            Err(PushError::Refused { status, response }) => {
                self.flow.handle_answer(number);
                self.show(TranscriptEntry::Reply(event, &status, &response, rtt))?;
                let why = format!("the server answered {event} with {}: {}", Escaped(&status), text(&response));
                self.outcome.handle_error_reply(Failure::refused(why));
            }
            // Many events have no reply by design, so a missing reply is only reported with `--verbose`.
            Err(error @ (PushError::Timeout | PushError::Closed)) => {
                if self.is_verbose {
                    self.remark(&format!("{event}: {error}"));
                }
            }
            Err(error) => {
                let why = format!("{event}: {error}");
                self.remark(&why);
                self.outcome.handle_lost_push(&why);
            }
        }
        Ok(())
    }

    fn handle_input(&mut self, input: ConsoleInput, socket: &Socket, channel: &Channel) -> Result<NextMove, Failure> {
        let line = match input {
            ConsoleInput::Line(line) => line,
            ConsoleInput::Interrupted => return Err(Failure::interrupted()),
            ConsoleInput::End if self.console.is_terminal() => return Ok(NextMove::Leave),
            ConsoleInput::End if self.linger.is_zero() => {
                self.wants_to_leave = true;
                return Ok(NextMove::Stay);
            }
            ConsoleInput::End => return Ok(NextMove::Linger),
        };

        self.lines += 1;
        let line = String::from_utf8(line)
            .map_err(|_| Failure::input(format!("line {} is not UTF-8, as events and JSON must be", self.lines)))?;
        let is_terminal = self.console.is_terminal();
        let parsed = if is_terminal { InputLine::typed(&line) } else { InputLine::piped(&line) };
        match parsed {
            Ok(InputLine::Blank) => {}
            Ok(InputLine::Push(event, payload)) => self.push(socket, channel, event, payload)?,
            Ok(InputLine::Who) => {
                for line in &presences::list(&self.present) {
                    self.remark(line);
                }
            }
            Ok(InputLine::Ping) => self.send_heartbeat(socket, PendingKind::Ping),
            Ok(InputLine::Help) => self.remark(HELP),
            Err(error) if is_terminal => self.remark(&error),
            Err(error) => return Err(Failure::input(format!("line {}: {error}", self.lines))),
        }
        Ok(NextMove::Stay)
    }

    fn push(&mut self, socket: &Socket, channel: &Channel, event: &str, payload: Payload) -> Result<(), Failure> {
        self.show(TranscriptEntry::Push(event, &payload))?;
        let since = Instant::now();
        let bytes = event.len() + payload.borrow().len();
        let (number, timeout) = self.flow.push(bytes, self.pending.len());
        let push = channel.push_within(event, payload, timeout);
        let request = PendingKind::Push { event: event.to_owned(), number };
        self.pending.spawn(async move {
            let result = push.await;
            RequestResult { request, result, rtt: since.elapsed() }
        });
        if self.flow.take_heartbeat_request() {
            self.send_heartbeat(socket, PendingKind::Read);
        }
        Ok(())
    }

    /// Sends a heartbeat. The server answers it after everything that was pushed before.
    fn send_heartbeat(&mut self, socket: &Socket, request: PendingKind) {
        let socket = socket.clone();
        self.pending.spawn(async move {
            match socket.ping().await {
                Ok(rtt) => RequestResult { request, result: Ok(Payload::empty()), rtt },
                Err(error) => RequestResult { request, result: Err(error), rtt: Duration::ZERO },
            }
        });
    }

    fn show(&mut self, entry: TranscriptEntry<'_>) -> Result<(), Failure> {
        match self.transcript.line(entry) {
            Some(line) => self.console.print(&line),
            None => Ok(()),
        }
    }

    fn remark(&self, remark: &str) {
        self.console.remarks().say(remark);
    }
}
