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
use crate::websocket::WebSocket;
use crate::websocket::end::{EndCause, WebSocketEnd};
use crate::websocket::options::WebSocketOptions;

/// A WebSocket that reopens after it was lost, alone or with its connection; see
/// [`Connection::keep_websocket`](super::Connection::keep_websocket).
///
/// It ends when the application closes it, or the server closes it with 1000. The delays are those of the connection's
/// [`Retry`](super::Retry), and start again after a WebSocket that lasted 5 s. The count for `max_retries` also starts
/// again after a received message. Messages are never repeated, and sending fails while there is no WebSocket: only the
/// application knows which messages are still valid.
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
        Ok(Self {
            inner,
            path,
            options,
            resume,
            socket,
            reopening: None,
            attempts,
            failures: 0,
            error: None,
            is_closed: false,
        })
    }

    /// Waits for the next message, and reopens the WebSocket if needed. `None` when it ended permanently:
    /// [`closed`](Self::closed) says how the last WebSocket ended, and [`error`](Self::error) why none followed.
    /// Cancel-safe: dropping the future loses no message, and the next call continues a started attempt.
    pub async fn recv(&mut self) -> Option<OwnedMessage> {
        loop {
            if let Some(reopening) = &mut self.reopening {
                let ReopenOutcome { reopened, attempts, failures } = reopening.await;
                self.reopening = None;
                self.attempts = attempts;
                self.failures = failures;
                match reopened {
                    Ok(mut socket) => {
                        let lost = self.socket.outcome().expect("it has ended, or no other would be opened");
                        (self.resume)(&mut socket, lost);
                        self.socket = socket;
                    }
                    Err(error) => {
                        self.error = Some(error);
                        return None;
                    }
                }
            }
            if let Some(message) = self.socket.recv().await {
                self.failures = 0;
                return Some(message);
            }
            if !self.should_reopen() {
                return None;
            }
            let inner = self.inner.clone();
            let path = self.path.clone();
            let options = self.options.clone();
            self.reopening = Some(Box::pin(reopen(inner, path, options, self.attempts, self.failures)));
        }
    }

    /// Whether another WebSocket follows the one that has just ended.
    fn should_reopen(&self) -> bool {
        let is_over = self.is_closed || self.error.is_some() || self.inner.closing.is_cancelled();
        !is_over && self.socket.outcome().is_some_and(is_lost)
    }

    /// Sends a message, and waits until it is written, like [`WebSocket::send`].
    ///
    /// # Errors
    /// The same as [`WebSocket::send`], and [`ClientSendError::Closed`] while there is no WebSocket.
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

    /// The current WebSocket, or the last one while there is none.
    pub const fn socket(&mut self) -> &mut WebSocket {
        &mut self.socket
    }

    /// How the current or last WebSocket ended; `None` while it is open.
    #[must_use]
    pub fn closed(&self) -> Option<&WebSocketEnd> {
        self.socket.outcome()
    }

    /// The error that ended the attempts to reopen the WebSocket. `None` if the last WebSocket was closed
    /// intentionally.
    #[must_use]
    pub const fn error(&self) -> Option<&ConnectError> {
        self.error.as_ref()
    }
}

/// Whether the WebSocket ended without the intention of either side.
fn is_lost(closed: &WebSocketEnd) -> bool {
    match closed.cause {
        EndCause::Local => false,
        EndCause::Peer => closed.code != CloseCode::NORMAL,
        EndCause::Protocol(_) | EndCause::Silent | EndCause::Stalled | EndCause::Lost | EndCause::Io(_) => true,
    }
}

/// Tries to open a new WebSocket, with a delay before each attempt, until one succeeds or no more are allowed.
async fn reopen(
    inner: Arc<ConnectionInner>,
    path: String,
    options: WebSocketOptions,
    mut attempts: ConnectAttempts,
    mut failures: u32,
) -> ReopenOutcome {
    let retry = &inner.options.retry;
    // The error of the latest attempt to reopen.
    let mut error = None;
    let reopened = loop {
        let mut backoff = retry.backoff;
        // The last attempt timed out while it waited for the HTTP connection, which has a backoff of its own. Use the
        // shortest delay here, so that the two backoffs do not add up.
        if matches!(error, Some(ConnectError::Stream(super::RequestError::NotUp(_)))) {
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
            Err(failed) => error = Some(failed),
        }
    };
    attempts.handle_open();
    ReopenOutcome { reopened, attempts, failures }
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
