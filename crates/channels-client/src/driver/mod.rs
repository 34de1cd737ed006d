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
mod output;
mod progress;

use std::mem;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::OptionFuture;
use futures_util::stream::FuturesUnordered;
use tokio::sync::{oneshot, watch};
use wingbeat_base::grace_period::MIN_GRACE;
use wingbeat_phoenix::Payload;
use wingbeat_websocket::CloseCode;

use self::progress::DriverConnection;
use crate::address::SocketUrl;
use crate::credential_source::CredentialSource;
use crate::credentials::ConnectCredentials;
use crate::dispatcher::Dispatcher;
use crate::error::{PushError, SocketError};
use crate::inbox::{DriverCommand, Inbox};
use crate::options::{ClientSocketOptions, Transport};
use crate::outage::Outage;
use crate::param_source::ParamSource;
use crate::session::{
    ChannelId, ChannelRenewal, Fallback, Hint, ProtocolSession, SessionAction, SessionPolicy, TokenCall, USER_CHANGED,
};
use crate::state::{ChannelState, ConnectionEnd, SocketState};
use crate::system::{BoxFuture, Hints, Timer, now, random_seed, sleep};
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
            rejoin: options.rejoin.clone(),
            max_buffered_pushes: options.max_buffered_pushes,
            min_grace: MIN_GRACE,
            can_renew: options.params.is_function()
                || options.auth_token.as_ref().is_some_and(ParamSource::is_function),
        };
        let by_long_poll = options.transport == Transport::LongPoll;
        let fallback = match options.long_poll_fallback {
            Some(after) if !by_long_poll => Some(Fallback::new(after)),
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
