//! The socket's background task. It passes the application's commands and the received messages to `ProtocolSession`, a
//! state machine without IO, and carries out the actions that the state machine returns. It finishes the actions for
//! one command or message before it takes the next, so that the application sees everything in order. Waiting commands
//! come before any other event; see `inbox.rs`. All futures in [`SocketDriver::handle_next_event`] must be cancel-safe,
//! because `select!` drops those that are not ready.
//!
//! A renewal sends fresh credentials for the open socket, or for a joined channel, before the old ones expire. A
//! question is a request from the server that a handler of the application answers.

mod commands;
mod credentials;

use std::mem;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::OptionFuture;
use futures_util::stream::FuturesUnordered;
use tokio::sync::{oneshot, watch};
use wingbeat_base::grace_period::MIN_GRACE;
use wingbeat_phoenix::{Name, Payload, RefBuf};
use wingbeat_websocket::{CloseCode, Message};

use crate::address::SocketUrl;
use crate::connection::{ConnectFuture, Connection};
use crate::credential_source::CredentialSource;
use crate::credentials::ConnectCredentials;
use crate::dispatcher::{Dispatcher, MAX_KEPT_BYTES};
use crate::error::{PushError, SocketError};
use crate::inbox::{DriverCommand, Inbox};
use crate::options::{ClientSocketOptions, Transport};
use crate::outage::{Outage, shown};
use crate::param_source::ParamSource;
use crate::questions::HandlerAnswer;
use crate::retry_after;
use crate::session::{
    ChannelId, ChannelRenewal, Fallback, Hint, OutgoingMessage, ProtocolSession, SessionAction, SessionPolicy,
    TokenCall, USER_CHANGED,
};
use crate::state::{ChannelState, ConnectionEnd, SocketState};
use crate::system::{BoxFuture, Hints, Instant, Timer, now, random_seed, sleep};
use crate::visible_states::VisibleStates;

/// How many closing connections may still send their output in the background after a new connection has replaced them.
/// Further ones are dropped at once.
const MAX_RELEASED: usize = 4;
/// How many bytes may be added to the output after it is full. Pushes fail then, but the client still adds joins,
/// leaves, fresh credentials, heartbeats and errors for the server's questions. Above this limit the client drops the
/// connection, because the server makes the client send messages and does not read them.
const MAX_EXCESS_BYTES: usize = 16 << 20;
/// How often the driver checks whether the output has space again for answers to questions. The driver must poll for
/// this, because a browser has no event for it.
const SPACE_CHECK_INTERVAL: Duration = Duration::from_millis(10);
/// How often in a row the driver empties the inbox before it handles another event. Without a limit, a thread that
/// sends commands without a pause would keep it from writing and reading.
const MAX_COMMAND_ROUNDS: usize = 4;

pub(crate) struct SocketDriver {
    address: Arc<SocketUrl>,
    options: Arc<ClientSocketOptions>,
    credentials: Arc<CredentialSource>,
    inbox: Arc<Inbox>,
    /// An empty list, which the driver swaps with that of the inbox to reuse its memory.
    commands: Vec<DriverCommand>,
    /// Whether all handles are dropped, and their last commands are carried out.
    is_abandoned: bool,
    /// The socket's state that the handles have got last.
    published: SocketState,
    /// Gets the same state after the callbacks have run, and so wakes the calls of `Socket::opened`.
    announcements: watch::Sender<SocketState>,
    connection: DriverConnection,
    /// Set while the queue of an `Events` stream is full; resolves when the application has made space, or after a
    /// timeout. The task does not poll the connection meanwhile.
    pause: Option<BoxFuture<'static, ()>>,
    /// The total number of bytes that ever had to wait in the output. Subtracting the bytes that still wait gives the
    /// number that were sent.
    queued_bytes: u64,
    /// How many bytes were added to the output since it became full; see `MAX_EXCESS_BYTES`.
    excess_bytes: usize,
    dispatcher: Dispatcher,
    /// The running calls to the application's functions that provide the payload of a join.
    join_payloads: FuturesUnordered<BoxFuture<'static, Option<ResolvedJoinPayload>>>,
    /// The running calls that get fresh credentials from the application, to renew the current connection. They run
    /// concurrently, because the driver cannot tell a call that hangs from a call that is slow.
    renewing: FuturesUnordered<BoxFuture<'static, (TokenCall, Result<ConnectCredentials, SocketError>)>>,
    /// The same for the tokens of channels.
    renewing_channels: FuturesUnordered<BoxFuture<'static, (ChannelRenewal, Result<Payload, PushError>)>>,
    /// Connections that were closed and replaced but still send their remaining output.
    released: FuturesUnordered<BoxFuture<'static, ()>>,
    /// Calls to `disconnect` that wait until no connection is left.
    disconnect_waiters: Vec<oneshot::Sender<()>>,
    /// A reused buffer for encoding messages.
    output: Vec<u8>,
}

/// The channel, the number of its attempt to join, and the payload that the application's function has returned.
type ResolvedJoinPayload = (ChannelId, u64, Result<Payload, PushError>);

enum DriverConnection {
    Down,
    /// The driver waits for the application's params.
    Asking {
        credentials: BoxFuture<'static, Result<ConnectCredentials, SocketError>>,
        call: TokenCall,
        by_long_poll: bool,
    },
    Opening(ConnectFuture),
    Open(Connection),
}

enum ConnectionProgress {
    /// The application has provided its params, so the driver can connect.
    Asked {
        credentials: ConnectCredentials,
        call: TokenCall,
        by_long_poll: bool,
    },
    Opened(Result<Connection, SocketError>),
    /// Messages have arrived, and wait in the connection.
    Received,
    Ended,
}

impl SocketDriver {
    pub(crate) fn new(
        address: SocketUrl,
        options: ClientSocketOptions,
        inbox: Arc<Inbox>,
        announcements: watch::Sender<SocketState>,
    ) -> Self {
        let policy = SessionPolicy {
            catches_up: options.catches_up,
            timeout: options.timeout,
            heartbeat_interval: options.heartbeat_interval,
            heartbeat_timeout: options.heartbeat_timeout,
            reconnect: options.reconnect.clone(),
            reconnects_after_normal_close: options.reconnects_after_normal_close,
            rejoin: options.rejoin.clone(),
            max_buffered_pushes: options.max_buffered_pushes,
            min_grace: MIN_GRACE,
            can_renew: options.params.is_function()
                || options.auth_token.as_ref().is_some_and(ParamSource::is_function),
        };
        let by_long_poll = options.transport == Transport::LongPoll;
        let fallback = match options.long_poll_fallback {
            Some(after) if !by_long_poll => Some(Fallback::new(after, options.fallback_memory.clone())),
            _ => None,
        };
        let seed = options.seed.unwrap_or_else(random_seed);
        let session = ProtocolSession::new(policy, seed, by_long_poll, fallback);
        let outage = Outage::new(address.public());
        let dispatcher = Dispatcher::new(options.serializer.clone(), session, inbox.clone(), outage);
        let options = Arc::new(options);
        Self {
            address: Arc::new(address),
            credentials: Arc::new(CredentialSource::new(options.clone())),
            options,
            inbox,
            commands: Vec::new(),
            is_abandoned: false,
            published: SocketState::Connecting,
            announcements,
            connection: DriverConnection::Down,
            pause: None,
            queued_bytes: 0,
            excess_bytes: 0,
            dispatcher,
            join_payloads: FuturesUnordered::new(),
            renewing: FuturesUnordered::new(),
            renewing_channels: FuturesUnordered::new(),
            released: FuturesUnordered::new(),
            disconnect_waiters: Vec::new(),
            output: Vec::new(),
        }
    }

    /// Runs until all handles are dropped and the connection is closed.
    pub(crate) async fn run(mut self) {
        self.dispatcher.session.connect(now());
        let mut timer = Timer::new();
        let hints = Hints::watch();
        let inbox = self.inbox.clone();
        loop {
            self.run_actions();
            self.run_commands();
            self.dispatcher.session.finish_disconnect(now());
            if self.excess_bytes > MAX_EXCESS_BYTES && matches!(self.connection, DriverConnection::Open(_)) {
                self.excess_bytes = 0;
                self.dispatcher.session.hang_up(CloseCode::NORMAL, "the server does not read", now());
            }
            if self.dispatcher.session.has_actions() {
                continue;
            }
            if self.is_abandoned && self.is_idle() {
                return;
            }
            let is_flooded = inbox.has_news();
            tokio::select! {
                biased;
                () = inbox.arrived(), if !is_flooded => {}
                () = self.handle_next_event(&mut timer, &hints, is_flooded) => {}
            }
        }
    }

    /// Waits for one event other than a command, and handles it. If `is_flooded`, commands are left over, and compete
    /// with the events that are ready. Cancel-safe.
    async fn handle_next_event(&mut self, timer: &mut Timer, hints: &Hints, is_flooded: bool) {
        let due = self.dispatcher.session.next_deadline().map(|deadline| timer.until(deadline));
        let answers_wait = self.must_answers_wait();
        tokio::select! {
            progress = self.connection.progress(), if self.pause.is_none() => {
                if !is_flooded && self.inbox.has_news() {
                    self.postpone(progress);
                } else {
                    self.handle_progress(progress);
                }
            }
            Some(()) = OptionFuture::from(self.pause.as_mut()) => self.pause = None,
            () = std::future::ready(()), if is_flooded => {}
            Some(resolved) = self.join_payloads.next() => if let Some((channel, join, payload)) = resolved {
                self.dispatcher.session.handle_join_payload(channel, join, payload, now());
            },
            Some((call, credentials)) = self.renewing.next() => self.handle_renewal(call, credentials),
            Some((renewal, payload)) = self.renewing_channels.next() => {
                self.dispatcher.session.reauth_channel(renewal, payload, now());
            }
            Some(answer) = self.dispatcher.handlers.next(), if !answers_wait => self.handle_answer(answer),
            Some(()) = OptionFuture::from(answers_wait.then(|| sleep(SPACE_CHECK_INTERVAL))) => {}
            Some(()) = self.released.next() => {}
            is_online = hints.next() => {
                self.report_connection();
                self.dispatcher.session.probe(if is_online { Hint::NewNetwork } else { Hint::Doubt }, now());
            }
            Some(()) = OptionFuture::from(due) => {
                self.report_connection();
                self.dispatcher.session.handle_due(now());
            }
        }
    }

    /// Carries out the waiting commands, and those that their callbacks send.
    fn run_commands(&mut self) {
        for _ in 0..MAX_COMMAND_ROUNDS {
            if !self.inbox.has_news() {
                return;
            }
            self.dispatcher.forget_recent();
            let mut commands = mem::take(&mut self.commands);
            self.is_abandoned = self.inbox.take(&mut commands);
            for command in commands.drain(..) {
                self.handle_command(command, now());
            }
            self.commands = commands;
            if self.is_abandoned {
                self.dispatcher.session.disconnect(CloseCode::NORMAL, String::new(), now());
                self.run_actions();
            }
        }
    }

    /// Shows the handles the session's states. Call this before the application learns of a change in another way, by
    /// a callback or a reply. `ends_call` says that the change is that of a [state call](DriverCommand::is_state_call).
    fn publish_states(&mut self, ends_call: bool) {
        let socket = self.dispatcher.session.state();
        let changes = self.dispatcher.session.take_state_changes();
        if !ends_call && socket == self.published && changes.is_empty() {
            return;
        }
        self.published = socket;
        self.inbox.with_states(|states| {
            if ends_call {
                states.finish_call();
            }
            states.publish(socket, &changes);
        });
        for (channel, state) in changes {
            if state != ChannelState::Joined {
                self.dispatcher.handlers.cancel(channel);
            }
        }
    }

    /// Leaves `progress` for the next poll of the connection, because a command has come during this one. Another thread
    /// may have sent that command first, and then caused the event.
    fn postpone(&mut self, progress: ConnectionProgress) {
        match progress {
            ConnectionProgress::Opened(result) => {
                self.connection = DriverConnection::Opening(Box::pin(std::future::ready(result)));
            }
            // The connection reports its end again.
            ConnectionProgress::Ended => {}
            // The first calls no callback, and the second begins with the waiting commands.
            ConnectionProgress::Asked { .. } | ConnectionProgress::Received => self.handle_progress(progress),
        }
    }

    fn handle_progress(&mut self, progress: ConnectionProgress) {
        let now = now();
        match progress {
            ConnectionProgress::Received => self.handle_input(now),
            ConnectionProgress::Asked { mut credentials, call, by_long_poll } => {
                let session = &mut self.dispatcher.session;
                session.handle_login_fetched(call);
                let login = &mut session.login;
                login.has_token = credentials.has_token();
                let may_get_token = session.policy.can_renew && credentials.has_place_for_token();
                credentials.asks_for_refusal = (login.has_token || may_get_token) && login.asks_for_refusal;
                let connecting =
                    Connection::open(self.address.clone(), self.options.clone(), credentials, by_long_poll);
                self.connection = DriverConnection::Opening(connecting);
                self.dispatcher.session.handle_dialing(now);
            }
            ConnectionProgress::Opened(Ok(connection)) => {
                if self.dispatcher.session.retry_websocket(now) {
                    self.connection = DriverConnection::Down;
                    return;
                }
                tracing::debug!("connected");
                let needs_heartbeat = connection.needs_heartbeat();
                self.connection = DriverConnection::Open(connection);
                self.dispatcher.session.handle_open(needs_heartbeat, now);
                self.publish_states(false);
                self.dispatcher.listeners.handle_open();
            }
            ConnectionProgress::Opened(Err(error)) => {
                self.connection = DriverConnection::Down;
                tracing::debug!(error = shown(&error).as_str(), "no connection");
                self.dispatcher.report(&error);
                self.dispatcher.session.note_retry_after(retry_after::of_error(&error));
                self.dispatcher.session.login.status = error.status();
                self.dispatcher.session.failure = Some(Arc::new(error));
                self.handle_end(ConnectionEnd { code: CloseCode::ABNORMAL, reason: String::new() }, now);
            }
            ConnectionProgress::Ended => {
                let DriverConnection::Open(connection) = mem::replace(&mut self.connection, DriverConnection::Down)
                else {
                    return;
                };
                self.dispatcher.session.note_retry_after(connection.retry_after());
                let end = connection.outcome();
                let was_wanted = self.dispatcher.session.state() != SocketState::Disconnected;
                self.handle_end(end.clone(), now);
                if was_wanted {
                    self.dispatcher.handle_loss(end);
                }
            }
        }
    }

    /// Dispatches the received messages, until one of them fills a queue of events.
    fn handle_input(&mut self, now: Instant) {
        self.dispatcher.session.note_heard(now);
        self.run_commands();
        while let DriverConnection::Open(connection) = &mut self.connection
            && self.pause.is_none()
            && let Some(received) = connection.take_received()
        {
            self.dispatcher.handle_received(&received, now);
            // Actions run before the next message, so the application sees everything in order.
            if self.dispatcher.session.has_actions() {
                self.run_actions();
            }
            if !self.dispatcher.full_queues.is_empty() {
                self.pause_for_full_queues();
            }
            if self.inbox.has_news() {
                self.run_commands();
            }
        }
        self.dispatcher.forget_recent();
    }

    /// Sets `pause`, so that the task reads no more messages until the full queues of events have space. Does not
    /// block.
    fn pause_for_full_queues(&mut self) {
        let queues = mem::take(&mut self.dispatcher.full_queues);
        if matches!(&self.connection, DriverConnection::Open(connection) if connection.can_pause()) {
            self.pause = Some(Box::pin(async move {
                // Wait for all queues at the same time. `count` only drives the futures to their end.
                queues.iter().map(|queue| queue.space()).collect::<FuturesUnordered<_>>().count().await;
            }));
        }
    }

    /// Tells `ProtocolSession` about the signs of a live server other than complete messages: how much output the
    /// server has read, and when a part of a long-poll response last arrived.
    fn report_connection(&mut self) {
        let session = &mut self.dispatcher.session;
        // While the client has paused reading, it cannot receive anything. Count the pause as input, so that the server
        // is not taken for dead.
        if self.pause.is_some() {
            session.note_heard(now());
        }
        if let DriverConnection::Open(connection) = &self.connection {
            let waiting = connection.waiting_bytes();
            session.note_backlog(self.queued_bytes.saturating_sub(waiting as u64), waiting);
            session.note_progress(connection.progress_at());
        }
    }

    /// Whether the handlers that answer the server's questions must pause until the server has read more output.
    ///
    /// They pause when the output is half full, which leaves space for pushes: a push cannot wait, and its failure
    /// makes the channel join again. They do not pause while the task waits for the application to read a full `Events`
    /// stream, because the code that reads the stream may itself wait for a handler.
    fn must_answers_wait(&self) -> bool {
        if self.pause.is_some() {
            return false;
        }
        let DriverConnection::Open(connection) = &self.connection else { return false };
        !self.dispatcher.handlers.is_empty() && connection.waiting_bytes() > self.options.max_buffered_bytes / 2
    }

    fn handle_answer(&mut self, answer: HandlerAnswer) {
        self.dispatcher.send_answer(answer);
        self.run_actions();
        // Do not count the answer to a question against `MAX_EXCESS_BYTES`, however large it is: its handler has
        // already waited for space in the output.
        self.excess_bytes = 0;
    }

    /// Call this before a leave or a disconnect. The application may have answered a question just before, and the
    /// task has not polled that handler since.
    fn send_ready_answers(&mut self, channel: Option<ChannelId>) {
        for answer in self.dispatcher.handlers.take_ready(channel) {
            self.handle_answer(answer);
        }
    }

    fn handle_end(&mut self, closed: ConnectionEnd, now: Instant) {
        tracing::debug!(code = closed.code.value(), reason = closed.reason, "closed");
        self.dispatcher.session.handle_closed(closed.code, now);
        self.publish_states(false);
        self.dispatcher.listeners.handle_close(&closed);
    }

    /// Carries out all actions that `ProtocolSession` has queued, such as sending a message or calling a callback.
    fn run_actions(&mut self) {
        loop {
            self.publish_states(false);
            let Some(action) = self.dispatcher.session.take_action() else { break };
            match action {
                SessionAction::Connect { by_long_poll } => {
                    let source = self.credentials.clone();
                    let call = self.dispatcher.session.begin_token_call(now());
                    let credentials = Box::pin(async move { source.ask(call.skip_cache).await });
                    self.connection = DriverConnection::Asking { credentials, call, by_long_poll };
                    self.renewing.clear();
                    self.renewing_channels.clear();
                }
                SessionAction::Close(code, reason) => {
                    if let DriverConnection::Open(connection) = &mut self.connection {
                        connection.close(code, &reason);
                    }
                }
                SessionAction::HangUp(code, reason) => {
                    if let DriverConnection::Open(connection) = &mut self.connection {
                        connection.close(code, reason);
                    }
                    self.connection = DriverConnection::Down;
                    let end = ConnectionEnd { code: CloseCode::ABNORMAL, reason: reason.to_owned() };
                    self.dispatcher.listeners.handle_close(&end);
                    // The client gives no reason if it only drops an attempt or changes its transport.
                    let is_failure = !reason.is_empty() && reason != USER_CHANGED;
                    if is_failure && self.dispatcher.session.state() != SocketState::Disconnected {
                        self.dispatcher.handle_loss(end);
                    }
                }
                SessionAction::Release => {
                    if let DriverConnection::Open(connection) =
                        mem::replace(&mut self.connection, DriverConnection::Down)
                        && self.released.len() < MAX_RELEASED
                    {
                        self.released.push(Box::pin(connection.end()));
                    }
                    self.dispatcher
                        .listeners
                        .handle_close(&ConnectionEnd { code: CloseCode::ABNORMAL, reason: String::new() });
                }
                SessionAction::Send(outgoing) => {
                    if let Err(error) = self.send(&outgoing) {
                        self.dispatcher.session.handle_unsent(outgoing.message_ref, error, now());
                    }
                }
                SessionAction::RequestPayload { channel, join } => self.request_payload(channel, join),
                SessionAction::CancelCredentials => self.renewing.clear(),
                SessionAction::RequestCredentials(call) => self.request_credentials(call),
                SessionAction::RequestRenewal(renewal) => self.request_renewal(renewal),
                action => self.dispatcher.notify(action),
            }
        }
        self.announcements.send_if_modified(|known| mem::replace(known, self.published) != self.published);
        if self.is_idle() {
            for done in self.disconnect_waiters.drain(..) {
                let _ = done.send(());
            }
        }
    }

    /// Whether the socket has no connection, does not want to reconnect, and no replaced connection still sends its
    /// output.
    fn is_idle(&self) -> bool {
        self.dispatcher.session.is_idle() && self.released.is_empty()
    }

    fn send(&mut self, outgoing: &OutgoingMessage) -> Result<(), PushError> {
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
}

/// Ends all waiting calls of the application, and makes later calls fail. This matters if the task ends early: because
/// the runtime ends, or because a function of the application panics and the panic is not caught, as in
/// `Delays::from_fn`.
impl Drop for SocketDriver {
    fn drop(&mut self) {
        self.inbox.close();
        self.inbox.with_states(|states| *states = VisibleStates::new(SocketState::Disconnected));
        self.inbox.take(&mut Vec::new());
    }
}

impl DriverConnection {
    /// Waits for the next event of the connection. Cancel-safe.
    async fn progress(&mut self) -> ConnectionProgress {
        match self {
            Self::Down => std::future::pending().await,
            Self::Asking { credentials, call, by_long_poll } => match credentials.await {
                Ok(credentials) => ConnectionProgress::Asked { credentials, call: *call, by_long_poll: *by_long_poll },
                Err(error) => ConnectionProgress::Opened(Err(error)),
            },
            Self::Opening(connecting) => ConnectionProgress::Opened(connecting.await),
            Self::Open(connection) => {
                if connection.ready().await {
                    ConnectionProgress::Received
                } else {
                    ConnectionProgress::Ended
                }
            }
        }
    }
}
