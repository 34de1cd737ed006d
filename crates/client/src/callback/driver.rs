//! The background task of a client: it connects, runs each connection, and reconnects. However the client ends, it
//! gives back what it has not sent, and all callers that wait for it get an answer.

use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures_util::FutureExt as _;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::sleep;
use wingbeat_websocket::CloseCode;

use super::Client;
use super::application::{Application, Commands};
use super::end::{Disconnected, End, Next, Reason};
use super::handle::{Handle, Status};
use super::link::{Link, LinkEnd};
use super::options::{Options, Target};
use crate::error::{ClientSendError, ConnectError};
use crate::outages::Outages;
use crate::uri::parse_uri;
use crate::websocket::end::{EndCause, WebSocketEnd};
use crate::websocket::{ConnectEvent, WebSocket};

/// The capacity of the command queue. When the queue is full, callers wait until it has space.
const MAX_WAITING_COMMANDS: usize = 64;

struct CallbackDriver<C: Client> {
    application: Application<C>,
    target: Target,
    outages: Outages,
    /// The open connection. It is a field so that its unwritten messages outlive a panic and the end of the runtime.
    link: Option<Link>,
    status: watch::Sender<Status>,
    /// Notified when the first connection is logged in.
    connected: Option<oneshot::Sender<()>>,
    /// Whether the client may connect again after a failure. If this starts as false, it becomes true with the first
    /// connection that is logged in, so only a failure of the first attempt ends the client.
    may_retry: bool,
}

/// Why the client makes no further attempt to connect.
enum Exit {
    /// The application has closed or stopped the client.
    Requested(Reason),
    /// The only attempt of `start` has failed. Its caller gets the error.
    NotStarted(Reason),
    /// `handle_disconnect` has returned `Next::Stop` after a failure.
    GaveUp(Reason),
}

/// Starts the task. The returned receiver is notified when the first connection is logged in.
pub(super) fn spawn<C: Client>(
    client: C,
    target: Target,
    options: Options,
    may_retry: bool,
) -> (Handle<C::Info>, oneshot::Receiver<()>) {
    static IDS: AtomicU64 = AtomicU64::new(0);
    let id = IDS.fetch_add(1, Ordering::Relaxed);
    let (command_sender, queue) = mpsc::channel(MAX_WAITING_COMMANDS);
    let (info_sender, infos) = mpsc::channel(options.max_waiting_infos.max(1));
    let (status_sender, status) = watch::channel(Status::new());
    let (connected, is_connected) = oneshot::channel();
    let driver = CallbackDriver {
        application: Application { id, client, commands: Commands { queue, is_stopped: false }, infos },
        target,
        outages: Outages::new(options.backoff, options.outage_log),
        link: None,
        status: status_sender,
        connected: Some(connected),
        may_retry,
    };
    let runtime = tokio::runtime::Handle::current();
    runtime.spawn(driver.run());
    (Handle { id, commands: command_sender, infos: info_sender, status, runtime }, is_connected)
}

impl<C: Client> CallbackDriver<C> {
    async fn run(mut self) {
        let exit = AssertUnwindSafe(self.run_connections()).catch_unwind().await;
        let is_failure = matches!(exit, Ok(Exit::GaveUp(_)) | Err(_));
        let end = match exit {
            Ok(Exit::Requested(reason) | Exit::NotStarted(reason)) => End::Stopped(reason),
            Ok(Exit::GaveUp(reason)) => {
                self.outages.log_giving_up(&reason);
                End::Stopped(reason)
            }
            Err(panic) => {
                let cause = panic_message(&*panic);
                let client = std::any::type_name::<C>();
                tracing::error!(client, cause, "a WebSocket client has ended because a callback panicked");
                End::Panicked(cause)
            }
        };
        // Publish the error before the queues close, so that no handle fails without it.
        if is_failure {
            self.status.send_modify(|status| status.final_error = ClientSendError::Ended(Box::new(end.clone())));
        }
        // Only a panic leaves a connection open here.
        self.give_back_all(CloseCode::INTERNAL_ERROR);
        self.application.call_at_end("terminate", |application| application.client.terminate(&end));
        // Drop `self`, and with it the receiver of commands, before sending `end` to the handles. A handle that waits
        // for the result of a command then gets an error, and can ask how the client ended.
        let status = self.status.clone();
        drop(self);
        status.send_modify(|status| status.end = Some(end));
    }

    /// Connects, and reconnects after each loss, until the client ends.
    async fn run_connections(&mut self) -> Exit {
        loop {
            let LinkEnd { reason, is_close_requested, unwritten } = match self.connect().await {
                Some(Ok(socket)) => self.run_connection(socket).await,
                Some(Err(error)) => without_link(Reason::Failed(Arc::new(error)), false),
                None => without_link(self.reason_of_cancel(), true),
            };
            self.application.give_back(unwritten, Vec::new());
            if self.application.commands.is_stopped {
                return Exit::Requested(reason);
            }
            if !self.may_retry {
                return Exit::NotStarted(reason);
            }
            let disconnected = self.outages.handle_end(reason, is_close_requested);
            self.publish_outage();
            match self.decide(&disconnected).await {
                Some(Next::Reconnect(delay)) => tokio::select! {
                    () = sleep(delay) => {}
                    () = self.application.commands.await_close(self.outages.send_error()) => {
                        return Exit::Requested(self.reason_of_cancel());
                    }
                },
                Some(Next::Stop) if !is_close_requested => return Exit::GaveUp(disconnected.reason),
                Some(Next::Stop) | None => return Exit::Requested(disconnected.reason),
            }
        }
    }

    /// Makes one attempt to connect. Returns `None` if the application closes or stops the client meanwhile.
    async fn connect(&mut self) -> Option<Result<WebSocket, ConnectError>> {
        let target = &self.target;
        self.outages.handle_attempt(&target.url);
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
            connected = connecting => Some(connected),
            () = self.application.commands.await_close(self.outages.send_error()) => None,
        }
    }

    async fn run_connection(&mut self, socket: WebSocket) -> LinkEnd {
        self.link.insert(Link::new(socket)).open(&mut self.application);
        let mut has_logged_in = false;
        while let Some(link) = &mut self.link {
            if !has_logged_in && link.is_logged_in() {
                has_logged_in = true;
                self.handle_login();
            } else if !link.step(&mut self.application, &mut self.outages).await {
                break;
            }
        }
        // Only a failed login leaves the connection open here.
        self.link.take().expect("the loop keeps the link").finish(CloseCode::GOING_AWAY)
    }

    fn handle_login(&mut self) {
        self.may_retry = true;
        self.outages.handle_open();
        self.publish_outage();
        if let Some(connected) = self.connected.take() {
            let _ = connected.send(());
        }
    }

    /// Asks the application whether to reconnect. Returns `None` if it closes or stops the client meanwhile.
    async fn decide(&mut self, disconnected: &Disconnected) -> Option<Next> {
        let Application { client, commands, .. } = &mut self.application;
        let mut decision = pin!(client.handle_disconnect(disconnected, &mut self.target));
        // A client that gives up at once logs only that. But a slow decision must not delay the line about the outage.
        let next = decision.as_mut().now_or_never();
        if next != Some(Next::Stop) {
            self.outages.log_failure(disconnected);
        }
        if next.is_some() {
            return next;
        }
        tokio::select! {
            next = decision => Some(next),
            () = commands.await_close(self.outages.send_error()) => None,
        }
    }

    /// The reason for the end of a client that is closed while it has no connection: the cause of the outage, if any.
    fn reason_of_cancel(&self) -> Reason {
        let cause = self.outages.cause().cloned();
        cause.unwrap_or_else(|| Reason::Closed(WebSocketEnd::new(EndCause::Local, None, CloseCode::ABNORMAL)))
    }

    fn publish_outage(&self) {
        self.status.send_modify(|status| status.outage = self.outages.cause().cloned());
    }

    /// Ends an open connection with `code`, accepts no further infos, and calls `handle_unsent` if any work is left.
    fn give_back_all(&mut self, code: CloseCode) {
        let messages = self.link.take().map(|link| link.finish(code).unwritten).unwrap_or_default();
        let infos = self.application.take_infos();
        self.application.call_at_end("handle_unsent", |application| application.give_back(messages, infos));
    }
}

/// A runtime that shuts down drops its tasks, so `run` does not reach its end.
impl<C: Client> Drop for CallbackDriver<C> {
    fn drop(&mut self) {
        self.give_back_all(CloseCode::GOING_AWAY);
    }
}

fn without_link(reason: Reason, is_close_requested: bool) -> LinkEnd {
    LinkEnd { reason, is_close_requested, unwritten: Vec::new() }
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
