//! The background task of a client: it connects, calls the callbacks, and reconnects. A panic in a callback ends the
//! client, and all callers that wait for it get an answer.
//!
//! A `Handle` sends two kinds of things to this task: commands, such as "send" or "close", and infos. An info is a
//! value of the application's own type, which the task passes to `Client::handle_info`.

use std::collections::VecDeque;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures_util::FutureExt as _;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::sleep;
use wingbeat_websocket::deflate::Compression;
use wingbeat_websocket::{CloseCode, Message, Received};

use super::Client;
use super::context::{ClientContext, RunningCallback};
use super::end::{Disconnected, End, Next, Reason};
use super::handle::{Handle, HandleCommand};
use super::options::{Options, Target};
use crate::attempts::ConnectAttempts;
use crate::error::{ClientSendError, ConnectError};
use crate::uri::parse_uri;
use crate::websocket::end::{EndCause, WebSocketEnd};
use crate::websocket::{ConnectEvent, Progress, WebSocket};

/// The capacity of the command queue. When the queue is full, callers wait until it has space.
const MAX_WAITING_COMMANDS: usize = 64;
/// The number of infos that are delivered before the socket is polled again.
const MAX_INFOS_AT_ONCE: usize = 64;
/// Infos stay in their queue while this much output waits, in bytes. So a slow server slows down their producer.
const MAX_OUTPUT_BYTES_FOR_INFOS: usize = 64 << 10;

struct CallbackDriver<C: Client> {
    id: u64,
    client: C,
    target: Target,
    options: Options,
    commands: mpsc::Receiver<HandleCommand>,
    infos: mpsc::Receiver<C::Info>,
    /// Notified when the first connection is open.
    connected: Option<oneshot::Sender<()>>,
    /// Whether the client may connect again after a failure. If this starts as false, it becomes true with the first
    /// open connection, so only a failure of the first attempt ends the client.
    may_retry: bool,
    /// Whether the application has stopped the client.
    is_stopped: bool,
}

/// The callers that wait until their messages are written. Each has the position in the output at which its last
/// message ends.
type PendingSends = VecDeque<(u64, oneshot::Sender<Result<(), ClientSendError>>)>;

/// Starts the task. The returned receiver is notified when the first connection is open.
pub(super) fn spawn<C: Client>(
    client: C,
    target: Target,
    options: Options,
    may_retry: bool,
) -> (Handle<C::Info>, oneshot::Receiver<()>) {
    static IDS: AtomicU64 = AtomicU64::new(0);
    let id = IDS.fetch_add(1, Ordering::Relaxed);
    let (command_sender, commands) = mpsc::channel(MAX_WAITING_COMMANDS);
    let (info_sender, infos) = mpsc::channel(options.max_waiting_infos.max(1));
    let (end_sender, end) = watch::channel(None);
    let (connected, is_connected) = oneshot::channel();
    let driver = CallbackDriver {
        id,
        client,
        target,
        options,
        commands,
        infos,
        connected: Some(connected),
        may_retry,
        is_stopped: false,
    };
    let runtime = tokio::runtime::Handle::current();
    runtime.spawn(driver.run(end_sender));
    (Handle { id, commands: command_sender, infos: info_sender, end, runtime }, is_connected)
}

impl<C: Client> CallbackDriver<C> {
    async fn run(mut self, ended: watch::Sender<Option<End>>) {
        let end = match AssertUnwindSafe(self.run_connections()).catch_unwind().await {
            Ok(reason) => End::Stopped(reason),
            Err(panic) => End::Panicked(panic_message(&*panic)),
        };
        let terminated = std::panic::catch_unwind(AssertUnwindSafe(|| self.client.terminate(&end)));
        if terminated.is_err() {
            tracing::error!(client = std::any::type_name::<C>(), "terminate panicked");
        }
        // Drop `self`, and with it the receivers of commands and infos, before sending `end` to the handles. A handle
        // that waits for the result of a command then gets an error, and can ask how the client ended.
        drop(self);
        ended.send_replace(Some(end));
    }

    /// Connects, and reconnects after each loss, until the client ends.
    async fn run_connections(&mut self) -> Reason {
        // `attempt` is the number for `handle_disconnect`, and starts again with every open connection. `attempts`
        // computes the delay, and starts again only after a connection that lasted 5 s.
        let mut attempt = 0;
        let mut attempts = ConnectAttempts::default();
        loop {
            let (reason, is_close_requested) = match self.connect().await {
                Ok(mut socket) => {
                    attempt = 0;
                    attempts.handle_open();
                    self.may_retry = true;
                    (Reason::Closed(self.run_connection(&mut socket).await), socket.state.is_close_requested())
                }
                Err(reason) => (reason, false),
            };
            if self.is_stopped || !self.may_retry {
                return reason;
            }
            attempt += 1;
            let delay = attempts.handle_end(self.options.backoff, reason.connect_error());
            let disconnected = Disconnected { reason, attempt, delay, is_close_requested };
            tracing::debug!(reason = %disconnected.reason, attempt, "no connection");
            let decision = self.client.handle_disconnect(&disconnected, &mut self.target);
            let next = tokio::select! {
                next = decision => next,
                stop = wait_for_stop(&mut self.commands) => {
                    self.is_stopped = stop.is_final;
                    Next::Stop
                }
            };
            let Next::Reconnect(delay) = next else { return disconnected.reason };
            tokio::select! {
                () = sleep(delay) => {}
                stop = wait_for_stop(&mut self.commands) => {
                    self.is_stopped = stop.is_final;
                    return Reason::Closed(stop.closed);
                }
            }
        }
    }

    async fn connect(&mut self) -> Result<WebSocket, Reason> {
        let Self { target, commands, .. } = self;
        let connecting = async {
            let (uri, authorization) = parse_uri(&target.url)?;
            let observer = |event: ConnectEvent<'_>| {
                // The request may contain secrets, so it is not logged.
                if let ConnectEvent::Step(step) = event {
                    tracing::debug!(host = uri.host(), port = uri.port(), ?step, "connecting");
                }
            };
            WebSocket::connect_to(&uri, authorization.as_ref(), &target.options, &observer).await
        };
        tokio::select! {
            connected = connecting => connected.map_err(|error: ConnectError| Reason::Failed(Arc::new(error))),
            stop = wait_for_stop(commands) => {
                self.is_stopped = stop.is_final;
                Err(Reason::Closed(stop.closed))
            }
        }
    }

    /// Delivers input and carries out commands until the connection has ended.
    async fn run_connection(&mut self, socket: &mut WebSocket) -> WebSocketEnd {
        let mut pending = PendingSends::new();
        self.call(socket, |client, socket| {
            client.handle_connect(&socket.response, &mut ClientContext { state: &mut socket.state });
        });
        if let Some(connected) = self.connected.take() {
            let _ = connected.send(());
        }
        loop {
            self.call(socket, deliver_input);
            // Wake up when the oldest pending send is written, or else when the output has space for infos again.
            let until = match pending.front() {
                Some((until, _)) => Some(*until),
                None if is_congested(socket) => Some(socket.state.fed_until()),
                None => None,
            };
            tokio::select! {
                progress = socket.progress_until(until) => match progress {
                    Progress::Received => {}
                    Progress::Written => answer_pending(&mut pending, socket),
                    Progress::Closed => break,
                },
                Some(command) = self.commands.recv() => self.handle_command(command, socket, &mut pending),
                Some(info) = self.infos.recv(), if takes_infos(socket) => self.deliver_infos(info, socket),
            }
        }
        answer_pending(&mut pending, socket);
        for (_, answer) in pending {
            let _ = answer.send(Err(ClientSendError::Lost));
        }
        socket.outcome().cloned().expect("it has ended")
    }

    /// Runs callbacks of the application, and records meanwhile that a callback of this client is running.
    fn call(&mut self, socket: &mut WebSocket, call: impl FnOnce(&mut C, &mut WebSocket)) {
        let _calling = RunningCallback::begin(self.id);
        call(&mut self.client, socket);
    }

    fn deliver_info(&mut self, info: C::Info, socket: &mut WebSocket) {
        self.call(socket, |client, socket| client.handle_info(info, &mut ClientContext { state: &mut socket.state }));
    }

    /// Passes `first` to `handle_info`, and then further infos from the queue while the output has space.
    fn deliver_infos(&mut self, first: C::Info, socket: &mut WebSocket) {
        self.deliver_info(first, socket);
        for _ in 0..MAX_INFOS_AT_ONCE {
            if !takes_infos(socket) {
                break;
            }
            let Ok(info) = self.infos.try_recv() else { break };
            self.deliver_info(info, socket);
        }
    }

    /// Starts the closing handshake, after delivering all infos that were sent before.
    fn close(&mut self, code: CloseCode, reason: &str, socket: &mut WebSocket) {
        // These infos were accepted, so their messages must not fail. The length of the queue limits them.
        socket.state.max_output_bytes = usize::MAX;
        for _ in 0..self.infos.len() {
            if socket.state.can_send()
                && let Ok(info) = self.infos.try_recv()
            {
                self.deliver_info(info, socket);
            }
        }
        socket.state.close(code, reason);
    }

    fn handle_command(&mut self, command: HandleCommand, socket: &mut WebSocket, pending: &mut PendingSends) {
        let state = &mut socket.state;
        let (sent, answer) = match command {
            HandleCommand::Send(messages, answer) => {
                let sent = messages.iter().try_for_each(|message| state.feed(message.as_message(), Compression::Auto));
                (sent, answer)
            }
            HandleCommand::Ping(payload, answer) => (state.feed_ping(&payload), answer),
            HandleCommand::Close(code, reason) => return self.close(code, &reason, socket),
            HandleCommand::Stop => {
                self.is_stopped = true;
                return self.close(CloseCode::GOING_AWAY, "", socket);
            }
        };
        match sent {
            Ok(()) => pending.push_back((socket.state.fed_until(), answer)),
            Err(error) => {
                let _ = answer.send(Err(error));
            }
        }
    }
}

/// Whether so much output waits that infos must stay in their queue.
fn is_congested(socket: &WebSocket) -> bool {
    socket.waiting_bytes() > MAX_OUTPUT_BYTES_FOR_INFOS.min(socket.state.max_output_bytes / 2)
}

/// Whether `handle_info` may be called now. Once the connection is closing, infos wait for the next one.
fn takes_infos(socket: &WebSocket) -> bool {
    socket.state.can_send() && !is_congested(socket)
}

/// Delivers all received messages and control frames.
fn deliver_input<C: Client>(client: &mut C, socket: &mut WebSocket) {
    let WebSocket { input, state, .. } = socket;
    while let Some(received) = state.take(input) {
        let cx = &mut ClientContext { state };
        match received {
            Received::Text(text) => client.handle_message(Message::Text(&text), cx),
            Received::Binary(bytes) => client.handle_message(Message::Binary(&bytes), cx),
            Received::Ping(payload) => client.handle_ping(&payload, cx),
            Received::Pong(payload) => client.handle_pong(&payload, cx),
            Received::Close(_) => {}
        }
    }
}

/// Reports success to the callers whose messages are written.
fn answer_pending(pending: &mut PendingSends, socket: &WebSocket) {
    while pending.front().is_some_and(|(until, _)| socket.state.has_written(*until)) {
        if let Some((_, answer)) = pending.pop_front() {
            let _ = answer.send(Ok(()));
        }
    }
}

/// The application closed or stopped the client while there was no connection.
struct StopRequest {
    closed: WebSocketEnd,
    /// True for `HandleCommand::Stop`, which ends the client without a further call of `handle_disconnect`.
    is_final: bool,
}

/// Takes the handles' commands while there is no connection, and fails each `Send` and `Ping` with `Opening`. Returns
/// when the application closes or stops the client.
async fn wait_for_stop(commands: &mut mpsc::Receiver<HandleCommand>) -> StopRequest {
    let closed = || WebSocketEnd::new(EndCause::Local, None, CloseCode::ABNORMAL);
    while let Some(command) = commands.recv().await {
        match command {
            HandleCommand::Send(_, answer) | HandleCommand::Ping(_, answer) => {
                let _ = answer.send(Err(ClientSendError::Opening));
            }
            HandleCommand::Close(..) => return StopRequest { closed: closed(), is_final: false },
            HandleCommand::Stop => return StopRequest { closed: closed(), is_final: true },
        }
    }
    // All handles are dropped. The client keeps running, and no request to stop can arrive any more.
    std::future::pending().await
}

fn panic_message(panic: &(dyn std::any::Any + Send)) -> String {
    if let Some(text) = panic.downcast_ref::<&str>() {
        (*text).to_owned()
    } else if let Some(text) = panic.downcast_ref::<String>() {
        text.clone()
    } else {
        "something that is no text".to_owned()
    }
}
