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
/// Before each attempt it calls your function for the URL and the headers, so each connection can have a new token. It
/// tries again after every failure and every close code of the server, with the delays of [`Backoff`] and the server's
/// `Retry-After`. To give up, check the reason in [`WebSocketEvent::Disconnected`] and leave your loop.
///
/// It logs a warning with the cause when an outage begins. It logs the end of the outage at `info`, once a new
/// connection has lasted 5 s.
///
/// No task runs in the background: it connects only while you await [`recv`](Self::recv). It has no queue of messages:
/// [`send`](Self::send) either writes a message or fails. It never repeats one, because only the application knows
/// which messages are still valid.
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
pub struct PersistentWebSocket {
    target: Box<dyn FnMut() -> TargetFuture + Send>,
    target_timeout: Duration,
    outages: Outages,
    state: PersistentState,
    /// Whether the application has called `close`.
    is_closed: bool,
}

/// What [`PersistentWebSocket::recv`] returns.
#[derive(Clone, Debug)]
pub enum WebSocketEvent {
    /// A new connection is open; its messages follow. Subscribe now: the server knows nothing of earlier connections.
    Connected,
    /// A message of the server.
    Message(OwnedMessage),
    /// The connection has ended, or an attempt to connect has failed.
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
    /// A WebSocket that calls `target` before each attempt to connect. `target` returns a URL, or a [`Target`] with
    /// headers and other options. If it fails, the attempt fails with [`ConnectError::Target`].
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

    /// Sets the delays before reconnects. Default: [`Backoff::DEFAULT`].
    #[must_use]
    pub fn with_backoff(mut self, backoff: Backoff) -> Self {
        self.outages.backoff = backoff;
        self
    }

    /// Sets whether to log outages. Turn this off if you report each [`WebSocketEvent::Disconnected`] yourself.
    /// Default: yes.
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
    /// [`close`](Self::close). Cancel-safe: dropping the future loses no event, and the next call continues the same
    /// delay or attempt.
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

    /// Drops the connection of the latest [`WebSocketEvent::Connected`], for example because the server has missed a
    /// heartbeat of your protocol, or has asked for a reconnect. The next event is [`WebSocketEvent::Disconnected`],
    /// and the next attempt follows after the same delay as for any other lost connection.
    ///
    /// The client tries once to send a Close frame with `code` and `reason`, and does not wait for the answer. It
    /// discards the messages that you have not received yet. Messages that the server has not read yet can be lost,
    /// too, even if [`send`](Self::send) has returned `Ok`.
    ///
    /// The call does nothing between a `Disconnected` and the next `Connected`, or after [`close`](Self::close). So it
    /// never drops a connection that you have not seen. Restart your own timers at each `Connected`.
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
    pub fn reconnect(&mut self, code: CloseCode, reason: &str) {
        if let PersistentState::Open(socket) = &mut self.state
            && !self.is_closed
        {
            socket.abandon(code, reason);
        }
    }

    /// Starts the closing handshake, or cancels the attempt to connect. No other attempt follows. Then call
    /// [`recv`](Self::recv) until it returns `None`. [`WebSocket::close`] says how long that can take.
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
