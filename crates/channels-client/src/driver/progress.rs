//! Handles the events of the driver's connection: it opens, receives messages, and ends.

use std::mem;
use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use wingbeat_websocket::CloseCode;

use super::SocketDriver;
use crate::connection::{ConnectFuture, Connection};
use crate::credentials::ConnectCredentials;
use crate::error::SocketError;
use crate::outage::shown;
use crate::retry_after;
use crate::session::TokenCall;
use crate::state::{ConnectionEnd, SocketState};
use crate::system::{BoxFuture, Instant, now};

pub(super) enum DriverConnection {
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

pub(super) enum ConnectionProgress {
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

impl DriverConnection {
    /// Waits for the next event of the connection. Cancel-safe.
    pub(super) async fn progress(&mut self) -> ConnectionProgress {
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

impl SocketDriver {
    /// Leaves `progress` for the next poll of the connection, because a command has come during this one. Another thread
    /// may have sent that command first, and then caused the event.
    pub(super) fn postpone(&mut self, progress: ConnectionProgress) {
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

    pub(super) fn handle_progress(&mut self, progress: ConnectionProgress) {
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
    pub(super) fn report_connection(&mut self) {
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

    fn handle_end(&mut self, closed: ConnectionEnd, now: Instant) {
        tracing::debug!(code = closed.code.value(), reason = closed.reason, "closed");
        self.dispatcher.session.handle_closed(closed.code, now);
        self.publish_states(false);
        self.dispatcher.listeners.handle_close(&closed);
    }
}
