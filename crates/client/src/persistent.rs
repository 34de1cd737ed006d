//! A WebSocket that reconnects. Like [`WebSocket`], it has no background task: the delay and the attempt to connect
//! are part of its state, so dropping the future of `recv` loses neither.

use std::error::Error;
use std::fmt;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, TryFutureExt as _};
use tokio::time::{Instant, sleep_until};
use wingbeat_base::grace::{deadline_after, timeout};
use wingbeat_websocket::{CloseCode, Message, OwnedMessage};

use crate::backoff::Backoff;
use crate::callback::{Next, Reason, Target};
use crate::error::{ClientSendError, ConnectError};
use crate::outages::Outages;
use crate::websocket::WebSocket;
use crate::websocket::end::EndCause;

/// A WebSocket that reconnects until you [close](Self::close) or drop it.
///
/// ```no_run
/// use wingbeat_client::{Message, PersistentWebSocket, WebSocketEvent};
///
/// # async fn fetch_token() -> std::io::Result<String> { Ok(String::new()) }
/// # async fn example() {
/// let mut feed = PersistentWebSocket::new(async || Ok(format!("wss://example.org/?token={}", fetch_token().await?)));
/// while let Some(event) = feed.recv().await {
///     match event {
///         WebSocketEvent::Connected => _ = feed.send(Message::Text("subscribe EUR")).await,
///         WebSocketEvent::Message(message) => println!("{message:?}"),
///         WebSocketEvent::Disconnected(reason) => eprintln!("{reason}"),
///     }
/// }
/// # }
/// ```
///
/// Before each connection attempt, the client calls your function for the URL and headers, so every connection can use
/// a fresh token. It retries after any failure and any close code, with the delays of [`Backoff`] and the server's
/// `Retry-After`. To give up, check the reason in [`WebSocketEvent::Disconnected`] and break out of your loop.
///
/// There is no background task, so the client connects only while you await [`recv`](Self::recv). There is no message
/// queue either: [`send`](Self::send) either writes a message or fails. The client never resends a message, because
/// only your application knows which ones are still valid.
///
/// The client logs a warning with the cause when an outage begins. Once a new connection has lasted 5 s, it logs the
/// end of the outage at the `info` level.
pub struct PersistentWebSocket {
    target: Box<dyn FnMut() -> TargetFuture + Send>,
    target_timeout: Duration,
    outages: Outages,
    state: PersistentState,
    /// Whether the application has called `close`.
    is_closed: bool,
}

/// An event returned by [`PersistentWebSocket::recv`].
#[derive(Clone, Debug)]
pub enum WebSocketEvent {
    /// A new connection is open. Subscribe again now, because the server knows nothing about earlier connections.
    Connected,
    /// A message from the server.
    Message(OwnedMessage),
    /// The connection has ended, or a connection attempt has failed.
    Disconnected(Reason),
}

type TargetFuture = BoxFuture<'static, Result<Target, Box<dyn Error + Send + Sync>>>;

enum PersistentState {
    /// No connection. The next attempt starts at this time, or at once.
    Waiting(Option<Instant>),
    /// The function of the application is running.
    Preparing(TargetFuture),
    Connecting(BoxFuture<'static, Result<WebSocket, ConnectError>>),
    Open(Box<WebSocket>),
    /// No attempt follows.
    Ended,
}

impl PersistentWebSocket {
    /// Creates a WebSocket that calls `target` before each connection attempt. `target` returns a URL, or a [`Target`]
    /// with headers and other options. If it fails, the attempt fails with [`ConnectError::Target`].
    #[must_use]
    pub fn new<F, T>(mut target: impl FnMut() -> F + Send + 'static) -> Self
    where
        F: Future<Output = Result<T, Box<dyn Error + Send + Sync>>> + Send + 'static,
        T: Into<Target> + 'static,
    {
        Self {
            target: Box::new(move || target().map_ok(Into::into).boxed()),
            target_timeout: Duration::from_secs(10),
            outages: Outages::new(Backoff::DEFAULT, true),
            state: PersistentState::Waiting(None),
            is_closed: false,
        }
    }

    /// Sets the reconnect delays. Default: [`Backoff::DEFAULT`].
    #[must_use]
    pub fn with_backoff(mut self, backoff: Backoff) -> Self {
        self.outages.backoff = backoff;
        self
    }

    /// Sets whether to log outages. Turn this off if you report each [`WebSocketEvent::Disconnected`] yourself.
    /// Default: `true`.
    #[must_use]
    pub fn with_outage_log(mut self, outage_log: bool) -> Self {
        self.outages.log.is_enabled = outage_log;
        self
    }

    /// Sets the timeout of the function that you passed to [`new`](Self::new). If it takes longer, the attempt fails.
    /// Default: 10 s.
    #[must_use]
    pub fn with_target_timeout(self, target_timeout: Duration) -> Self {
        Self { target_timeout, ..self }
    }

    /// Waits for the next event, and connects if there is no connection. Returns `None` only after
    /// [`close`](Self::close). This method is cancel-safe: dropping the future loses no event, and the next call
    /// continues the same delay or attempt.
    pub async fn recv(&mut self) -> Option<WebSocketEvent> {
        let reason = loop {
            match &mut self.state {
                PersistentState::Ended => return None,
                PersistentState::Waiting(until) => {
                    if let Some(until) = until {
                        sleep_until(*until).await;
                    }
                    self.state = PersistentState::Preparing(prepare((self.target)(), self.target_timeout).boxed());
                }
                PersistentState::Preparing(target) => match target.await {
                    Ok(Target { url, options }) => {
                        self.outages.handle_attempt(&url);
                        let connecting = async move { WebSocket::connect(&url, &options).await };
                        self.state = PersistentState::Connecting(connecting.boxed());
                    }
                    Err(error) => break Reason::Failed(ConnectError::Target(error).into()),
                },
                PersistentState::Connecting(connecting) => match connecting.await {
                    Ok(socket) => {
                        self.outages.handle_open();
                        self.state = PersistentState::Open(Box::new(socket));
                        return Some(WebSocketEvent::Connected);
                    }
                    Err(error) => break Reason::Failed(error.into()),
                },
                PersistentState::Open(socket) => tokio::select! {
                    biased;
                    () = self.outages.log.await_recovery() => {}
                    message = socket.recv() => match message {
                        Some(message) => return Some(WebSocketEvent::Message(message)),
                        None => break Reason::Closed(socket.closed().await.clone()),
                    },
                },
            }
        };
        let disconnected = self.outages.handle_end(reason, self.is_closed);
        self.outages.log_failure(&disconnected);
        self.state = match disconnected.advice() {
            Next::Reconnect(delay) => PersistentState::Waiting(Some(deadline_after(Instant::now(), delay))),
            Next::Stop => PersistentState::Ended,
        };
        Some(WebSocketEvent::Disconnected(disconnected.reason))
    }

    /// Sends a message on the connection of the latest [`WebSocketEvent::Connected`], like [`WebSocket::send`]. If that
    /// connection has ended, [`recv`](Self::recv) reports it and reconnects.
    ///
    /// # Errors
    /// Returns one of these errors:
    ///
    /// - [`ClientSendError::Opening`] while there is no open connection, or [`ClientSendError::Disconnected`] with the
    ///   cause if something has failed
    /// - [`ClientSendError::Closed`] after [`close`](Self::close)
    /// - the other errors of [`WebSocket::send`]
    pub async fn send(&mut self, message: Message<'_>) -> Result<(), ClientSendError> {
        match &mut self.state {
            PersistentState::Open(socket) if socket.state.can_send() => socket.send(message).await,
            _ if self.is_closed => Err(ClientSendError::Closed),
            // The connection is ending, and `recv` has not reported that yet.
            PersistentState::Open(socket) => Err(match socket.outcome() {
                Some(end) if end.cause != EndCause::Local => {
                    ClientSendError::Disconnected(Box::new(Reason::Closed(end.clone())))
                }
                _ => ClientSendError::Opening,
            }),
            _ => Err(self.outages.send_error()),
        }
    }

    /// Drops the current connection and reconnects.
    ///
    /// Call this if the server has missed one of your protocol's heartbeats, for example, or has asked the client to
    /// reconnect. The next event is [`WebSocketEvent::Disconnected`], and the client then waits for the same delay as
    /// after any lost connection.
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # use wingbeat_client::{CloseCode, PersistentWebSocket};
    /// # async fn example(mut feed: PersistentWebSocket) {
    /// loop {
    ///     match tokio::time::timeout(Duration::from_secs(10), feed.recv()).await {
    ///         Ok(Some(event)) => println!("{event:?}"),
    ///         Ok(None) => break,
    ///         Err(_) => feed.reconnect(CloseCode::GOING_AWAY, "no prices for 10 s"),
    ///     }
    /// }
    /// # }
    /// ```
    ///
    /// The client tries once to send a Close frame with `code` and `reason`, and doesn't wait for a response. Use the
    /// code that your server expects, because some servers won't let you resume a session after you close with 1000
    /// or 1001.
    ///
    /// Incoming messages that you haven't received yet are discarded. Outgoing messages that the server hasn't read can
    /// also be lost, even if [`send`](Self::send) returned `Ok`.
    ///
    /// This method affects only the connection of the latest [`WebSocketEvent::Connected`], so it never drops a
    /// connection that you haven't seen. It does nothing between a `Disconnected` and the next `Connected`, or after
    /// [`close`](Self::close). Restart your own timers on each `Connected`.
    pub fn reconnect(&mut self, code: CloseCode, reason: &str) {
        if let PersistentState::Open(socket) = &mut self.state
            && !self.is_closed
        {
            socket.abandon(code, reason);
        }
    }

    /// Starts the closing handshake or cancels the current connection attempt, and stops reconnecting.
    ///
    /// Afterward, call [`recv`](Self::recv) until it returns `None`. By default, a slow server has up to 10 min to read
    /// your messages if you close with code 1000. With any other code, closing takes 5 s if the server keeps sending
    /// but never reads. See [`WebSocket::close`] for the timeouts.
    pub fn close(&mut self, code: CloseCode, reason: &str) {
        self.is_closed = true;
        match &mut self.state {
            PersistentState::Open(socket) => socket.close(code, reason),
            state => *state = PersistentState::Ended,
        }
    }
}

async fn prepare(target: TargetFuture, limit: Duration) -> Result<Target, Box<dyn Error + Send + Sync>> {
    timeout(limit, target).await.unwrap_or_else(|_| Err(format!("it took longer than {limit:?}").into()))
}

impl fmt::Debug for PersistentWebSocket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let socket = if let PersistentState::Open(socket) = &self.state { Some(socket) } else { None };
        let mut persistent = f.debug_struct("PersistentWebSocket");
        persistent.field("socket", &socket).field("is_closed", &self.is_closed).finish_non_exhaustive()
    }
}
