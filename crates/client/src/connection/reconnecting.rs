//! A WebSocket that reopens after it was lost. It never repeats a message, because only the application knows which are
//! still valid.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;

use tokio::time::sleep;
use wingbeat_websocket::hooks::redact;
use wingbeat_websocket::{CloseCode, Message, OwnedMessage};

use super::inner::ConnectionInner;
use crate::attempts::ConnectAttempts;
use crate::error::{ClientSendError, ConnectError};
use crate::outage_log::{OutageLog, WEBSOCKET_CLIENT};
use crate::websocket::WebSocket;
use crate::websocket::end::{EndCause, WebSocketEnd};
use crate::websocket::options::WebSocketOptions;

/// A WebSocket that reopens whenever it or its connection is lost. Create one with
/// [`Connection::keep_websocket`](super::Connection::keep_websocket).
///
/// It ends when you close it, or when the connection's [`Retry`](super::Retry) policy allows no more attempts. That
/// policy also sets the delays, which reset once a WebSocket has lasted 5 s. The count for `max_retries` also resets
/// whenever a message arrives.
///
/// Sending fails while the WebSocket is down, and messages are never resent, because only your application knows which
/// ones are still valid.
///
/// The client logs each outage. It also logs when the WebSocket ends for good, unless you closed it.
pub struct ReconnectingWebSocket {
    inner: Arc<ConnectionInner>,
    path: String,
    options: WebSocketOptions,
    resume: ResumeCallback,
    socket: WebSocket,
    reopening: Option<Reopening>,
    attempts: ConnectAttempts,
    /// The number of lost WebSockets and failed attempts to reopen since the last received message.
    /// `Retry::max_retries` limits this number.
    failures: u32,
    /// While the WebSocket reopens, `reopening` has the log.
    log: OutageLog,
    error: Option<ConnectError>,
    /// Whether the application has called `close`. The `WebSocketEnd` of the last WebSocket does not show this if that
    /// WebSocket had already ended before the call.
    is_closed: bool,
}

/// The application's function that gets each reopened WebSocket, and how the previous one ended.
pub(super) type ResumeCallback = Box<dyn FnMut(&mut WebSocket, &WebSocketEnd) + Send>;
/// The future that reopens the WebSocket.
type Reopening = Pin<Box<dyn Future<Output = ReopenOutcome> + Send>>;

/// The result of the attempts to reopen, and the new values for the fields of the same names in
/// `ReconnectingWebSocket`.
struct ReopenOutcome {
    reopened: Result<WebSocket, ConnectError>,
    attempts: ConnectAttempts,
    failures: u32,
    log: OutageLog,
}

impl ReconnectingWebSocket {
    pub(super) async fn open(
        inner: Arc<ConnectionInner>,
        path: String,
        options: WebSocketOptions,
        resume: ResumeCallback,
    ) -> Result<Self, ConnectError> {
        let socket = inner.websocket(&path, &options).await?;
        let mut attempts = ConnectAttempts::default();
        attempts.handle_open();
        let log = OutageLog::new(WEBSOCKET_CLIENT, inner.options.outage_log, Some(&inner.origin));
        Ok(Self {
            inner,
            path,
            options,
            resume,
            socket,
            reopening: None,
            attempts,
            failures: 0,
            log,
            error: None,
            is_closed: false,
        })
    }

    /// Waits for the next message, reopening the WebSocket if needed.
    ///
    /// Returns `None` once the WebSocket has ended for good. [`closed`](Self::closed) then tells you how the last
    /// WebSocket ended, and [`error`](Self::error) tells you why it wasn't reopened.
    ///
    /// This method is cancel-safe: dropping the future loses no message, and the next call continues any attempt in
    /// progress.
    pub async fn recv(&mut self) -> Option<OwnedMessage> {
        loop {
            if let Some(reopening) = &mut self.reopening {
                let ReopenOutcome { reopened, attempts, failures, log } = reopening.await;
                self.reopening = None;
                self.attempts = attempts;
                self.failures = failures;
                self.log = log;
                match reopened {
                    Ok(mut socket) => {
                        let lost = self.socket.outcome().expect("it has ended, or no other would be opened");
                        (self.resume)(&mut socket, lost);
                        self.socket = socket;
                        self.log.handle_open();
                    }
                    Err(error) => {
                        if !self.is_end_requested() {
                            self.log.log_giving_up(&error, None);
                        }
                        self.error = Some(error);
                        return None;
                    }
                }
            }
            let message = tokio::select! {
                biased;
                () = self.log.await_recovery() => continue,
                message = self.socket.recv() => message,
            };
            if message.is_some() {
                self.failures = 0;
                return message;
            }
            if !self.handle_end() {
                return None;
            }
            let log = std::mem::take(&mut self.log);
            let inner = self.inner.clone();
            let path = self.path.clone();
            let options = self.options.clone();
            self.reopening = Some(Box::pin(reopen(inner, path, options, self.attempts, self.failures, log)));
        }
    }

    /// Logs the end of the current WebSocket, and returns whether another one follows.
    fn handle_end(&mut self) -> bool {
        let Some(end) = self.socket.outcome() else { return false };
        if self.is_end_requested() || self.error.is_some() || end.cause == EndCause::Local {
            return false;
        }
        self.log.handle_end();
        self.log.log_failure(end, Some(end));
        true
    }

    fn is_end_requested(&self) -> bool {
        self.is_closed || self.inner.closing.is_cancelled()
    }

    /// Sends a message, and waits until it is written, like [`WebSocket::send`].
    ///
    /// # Errors
    /// Returns the same errors as [`WebSocket::send`], and [`ClientSendError::Closed`] while there is no WebSocket.
    pub async fn send(&mut self, message: Message<'_>) -> Result<(), ClientSendError> {
        self.socket.send(message).await
    }

    /// Closes the WebSocket permanently. Then call [`recv`](Self::recv) until it returns `None`.
    pub fn close(&mut self, code: CloseCode, reason: &str) {
        self.is_closed = true;
        self.socket.close(code, reason);
        if self.reopening.take().is_some() {
            self.error = Some(ConnectError::Stream(super::RequestError::Over(None)));
        }
    }

    /// Returns the current WebSocket, or the last one while there is none.
    pub const fn socket(&mut self) -> &mut WebSocket {
        &mut self.socket
    }

    /// Returns how the current or last WebSocket ended, or `None` while it is open.
    #[must_use]
    pub fn closed(&self) -> Option<&WebSocketEnd> {
        self.socket.outcome()
    }

    /// Returns the error that ended the attempts to reopen the WebSocket. Returns `None` if the last WebSocket was
    /// closed intentionally.
    #[must_use]
    pub const fn error(&self) -> Option<&ConnectError> {
        self.error.as_ref()
    }
}

/// Tries to open a new WebSocket, with a delay before each attempt, until one succeeds or no more are allowed.
async fn reopen(
    inner: Arc<ConnectionInner>,
    path: String,
    options: WebSocketOptions,
    mut attempts: ConnectAttempts,
    mut failures: u32,
    mut log: OutageLog,
) -> ReopenOutcome {
    let retry = &inner.options.retry;
    // The error of the latest attempt to reopen.
    let mut error = None;
    let reopened = loop {
        let mut backoff = retry.backoff;
        // The last attempt timed out while it waited for the HTTP connection, which has a backoff of its own. Use the
        // shortest delay here, so that the two backoffs do not add up.
        if matches!(error, Some(ConnectError::Stream(super::RequestError::NotUp(..)))) {
            backoff.max = backoff.max.min(backoff.first);
        }
        let delay = attempts.handle_end(backoff, error.as_ref());
        failures = failures.saturating_add(1);
        // `attempts` starts to count again after a WebSocket that lasted 5 s. Make `failures` start again then, too.
        if failures > attempts.count() {
            failures = attempts.count();
        }
        match retry.delay(failures, error.as_ref(), delay) {
            // Stop waiting if the application closes the HTTP connection. The attempt below then fails at once.
            Some(delay) => {
                inner.closing.run_until_cancelled(sleep(delay)).await;
            }
            None => break Err(error.unwrap_or_else(|| super::RequestError::Over(None).into())),
        }
        match inner.websocket(&path, &options).await {
            Ok(socket) => break Ok(socket),
            Err(failed) if !failed.is_transient() => break Err(failed),
            Err(failed) => {
                log.log_failure(&failed, None);
                error = Some(failed);
            }
        }
    };
    attempts.handle_open();
    ReopenOutcome { reopened, attempts, failures, log }
}

impl fmt::Debug for ReconnectingWebSocket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut kept = f.debug_struct("ReconnectingWebSocket");
        kept.field("path", &redact::url(&self.path))
            .field("socket", &self.socket)
            .field("is_away", &self.reopening.is_some());
        kept.finish_non_exhaustive()
    }
}
