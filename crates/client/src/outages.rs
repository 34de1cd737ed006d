//! The outages of a reconnecting WebSocket: their cause, the delay before the next attempt, and their log. The callback
//! client and `PersistentWebSocket` share this code, so they behave the same.

use crate::attempts::ConnectAttempts;
use crate::backoff::Backoff;
use crate::callback::{Disconnected, Reason};
use crate::error::ClientSendError;
use crate::outage_log::{OutageLog, WEBSOCKET_CLIENT, shown};
use crate::uri::parse_uri;
use crate::websocket::end::{EndCause, WebSocketEnd};

pub(crate) struct Outages {
    pub(crate) backoff: Backoff,
    pub(crate) log: OutageLog,
    attempts: ConnectAttempts,
    /// The number for [`Disconnected::attempt`]. Unlike `attempts`, it starts again with every usable connection.
    attempt: u32,
    /// The latest failure since the last usable connection.
    cause: Option<Reason>,
}

impl Outages {
    pub(crate) fn new(backoff: Backoff, is_logged: bool) -> Self {
        let log = OutageLog::new(WEBSOCKET_CLIENT, is_logged, None);
        Self { backoff, log, attempts: ConnectAttempts::default(), attempt: 0, cause: None }
    }

    /// Call this when an attempt to connect to `url` begins.
    pub(crate) fn handle_attempt(&mut self, url: &str) {
        self.log.set_server(parse_uri(url).ok().map(|(uri, _)| uri).as_ref());
    }

    /// Call this when a connection is usable: it is open, and logged in if it needs a login.
    pub(crate) fn handle_open(&mut self) {
        self.attempts.handle_open();
        self.attempt = 0;
        self.cause = None;
        self.log.handle_open();
    }

    /// Call this when the connection has ended, or an attempt has failed.
    pub(crate) fn handle_end(&mut self, reason: Reason, is_close_requested: bool) -> Disconnected {
        self.log.handle_end();
        self.attempt = self.attempt.saturating_add(1);
        let delay = self.attempts.handle_end(self.backoff, reason.connect_error());
        tracing::debug!(reason = shown(&reason), attempt = self.attempt, "no connection");
        let disconnected = Disconnected { reason, attempt: self.attempt, delay, is_close_requested };
        if is_failure(&disconnected) {
            self.cause = Some(disconnected.reason.clone());
        }
        disconnected
    }

    /// The latest failure since the last usable connection.
    pub(crate) const fn cause(&self) -> Option<&Reason> {
        self.cause.as_ref()
    }

    /// The error for a message that cannot be sent, because there is no usable connection.
    pub(crate) fn send_error(&self) -> ClientSendError {
        match &self.cause {
            Some(cause) => ClientSendError::Disconnected(Box::new(cause.clone())),
            None => ClientSendError::Opening,
        }
    }

    /// Logs why there is no connection, unless the log already has that cause for this outage.
    pub(crate) fn log_failure(&mut self, disconnected: &Disconnected) {
        if is_failure(disconnected) {
            self.log.log_failure(&disconnected.reason, websocket_end(&disconnected.reason));
        }
    }

    pub(crate) fn log_giving_up(&mut self, reason: &Reason) {
        self.log.log_giving_up(reason, websocket_end(reason));
    }
}

/// Whether the application did not ask for this end.
fn is_failure(disconnected: &Disconnected) -> bool {
    let is_local = websocket_end(&disconnected.reason).is_some_and(|end| end.cause == EndCause::Local);
    !is_local && !disconnected.is_close_requested
}

const fn websocket_end(reason: &Reason) -> Option<&WebSocketEnd> {
    if let Reason::Closed(end) = reason { Some(end) } else { None }
}
