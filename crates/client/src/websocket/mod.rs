//! An open WebSocket without a background task: its owner drives it by awaiting its methods. The client also answers
//! Pings, sends its own Pings and checks its deadlines only during these calls.

pub(crate) mod buffer;
mod connecting;
mod deflate_pools;
mod duplex;
pub(crate) mod end;
mod life;
pub(crate) mod opening;
pub(crate) mod options;
mod polling;
pub(crate) mod protocol_state;
pub(crate) mod shared_connection;
mod timer;
mod unread;

use std::fmt;
use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use http::Response;
use wingbeat_websocket::deflate::{Compression, DeflateParams};
use wingbeat_websocket::handshake::Accepted;
use wingbeat_websocket::hooks::redact;
use wingbeat_websocket::{CloseCode, Connection, Message, OwnedMessage, Received, Role};

use self::buffer::{InputBuffer, OutputBuffer};
pub use self::connecting::ConnectEvent;
use self::end::WebSocketEnd;
use self::life::{CloseAnswer, Deadlines, Goal, Phase, Reader};
use self::options::WebSocketOptions;
use self::protocol_state::ProtocolState;
use self::shared_connection::SharedConnection;
use self::timer::{DeadlineTimer, Instant};
use self::unread::UnreadMessages;
use crate::dial::{Io, TcpAddresses};
use crate::error::ClientSendError;
use crate::random::random;

/// A single WebSocket connection that doesn't reconnect.
///
/// ```no_run
/// use wingbeat_client::{ConnectOptions, Message, OwnedMessage, WebSocket};
///
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// let mut socket = WebSocket::connect("wss://example.org/chat", &ConnectOptions::default()).await?;
/// socket.send(Message::Text("hello")).await?;
/// while let Some(message) = socket.recv().await {
///     if let OwnedMessage::Text(text) = message {
///         println!("{text}");
///     }
/// }
/// println!("{}", socket.closed().await);
/// # Ok(())
/// # }
/// ```
///
/// A `WebSocket` has no background task. It answers Pings, sends its own, and checks that the server is alive only
/// while you await one of its methods. This works even if your program only sends or only receives.
///
/// # Receive without copying
/// This loop borrows each message from the input buffer. You can also await `ready` in a `tokio::select!`.
///
/// ```no_run
/// # use wingbeat_client::{Received, WebSocket};
/// # async fn example(mut socket: WebSocket) {
/// while socket.ready().await {
///     while let Some(received) = socket.take_received() {
///         if let Received::Text(text) = received {
///             println!("{text}");
///         }
///     }
/// }
/// # }
/// ```
///
/// # Closing
/// To close the connection cleanly, call [`close`](Self::close) and await [`closed`](Self::closed). Dropping the socket
/// also closes the connection. The client then tries to send a Close frame with code 1001 (1011 during a panic), but
/// doesn't wait if the TCP socket is full.
///
/// If the server closes the connection, you still receive the messages that it sent before closing, and your loop can
/// respond to them.
///
/// If the connection has failed and you drop the socket without calling [`closed`](Self::closed) or
/// [`outcome`](Self::outcome), the client logs a warning with the cause.
///
/// # Memory
/// Messages larger than 64 KiB that you send within a second of each other share one buffer, which the client frees a
/// second after the last of them. If you aren't awaiting one of its methods at that time, it frees the buffer when it
/// next sends or waits for input.
pub struct WebSocket {
    stream: Box<dyn Io>,
    /// The TCP socket below `stream`, if the client has opened it and shares it with no other stream.
    tcp: Option<TcpAddresses>,
    pub(crate) input: InputBuffer,
    unread: UnreadMessages,
    reader: Reader,
    pub(crate) state: ProtocolState,
    timer: DeadlineTimer,
    subprotocol: Option<String>,
    pub(crate) response: Box<Response<()>>,
    /// The link to the `Connection` that opened this WebSocket. `None` if the WebSocket was opened without a
    /// `Connection`, or has ended.
    shared_connection: Option<Box<SharedConnection>>,
    /// `None` until the WebSocket is used as a stream or sink.
    split_waker: Option<duplex::SplitWaker>,
    /// Whether the owner has learned how the connection ended.
    is_outcome_taken: AtomicBool,
}

/// The result of [`WebSocket::progress`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// Input arrived: call [`WebSocket::take_received`].
    Received,
    /// All messages are written.
    Written,
    /// The connection has ended.
    Closed,
}

impl WebSocket {
    /// A WebSocket after its opening handshake. `early` are the bytes that followed the response.
    pub(crate) fn new(stream: Box<dyn Io>, accepted: Accepted, early: &[u8], options: &WebSocketOptions) -> Self {
        let mut protocol = Connection::new(Role::Client { mask_key: random }, options.limits);
        if let Some(params) = accepted.deflate {
            protocol.set_deflate(params, None);
        }
        let state = ProtocolState {
            protocol,
            deflate: accepted.deflate.map(|_| options.request.deflate.unwrap_or_default()),
            output: OutputBuffer::default(),
            deadlines: Deadlines::new(options, Instant::now()),
            phase: Phase::Open(CloseAnswer::ByFlush),
            is_close_requested: false,
            max_output_bytes: options.max_output_bytes,
        };
        Self {
            stream,
            tcp: None,
            input: InputBuffer::new(early),
            unread: UnreadMessages::default(),
            reader: Reader::Flush,
            state,
            timer: DeadlineTimer::default(),
            subprotocol: accepted.subprotocol,
            response: Box::new(accepted.response),
            shared_connection: None,
            split_waker: None,
            is_outcome_taken: AtomicBool::new(false),
        }
    }

    /// Names the WebSocket's own TCP socket, so that it can ask the kernel whether the link is lost.
    pub(crate) fn with_tcp(mut self, tcp: Option<TcpAddresses>) -> Self {
        self.tcp = tcp;
        if tcp.is_some() {
            self.state.deadlines.watch_link(Instant::now());
        }
        self
    }

    /// Ties the WebSocket to a connection that it shares with other requests.
    pub(crate) fn with_shared_connection(self, shared_connection: Box<SharedConnection>) -> Self {
        let mut socket = self;
        socket.shared_connection = Some(shared_connection);
        socket
    }

    /// Returns the subprotocol that the server selected, if it selected one.
    #[must_use]
    pub fn subprotocol(&self) -> Option<&str> {
        self.subprotocol.as_deref()
    }

    /// Returns the response to the opening handshake, with its headers.
    #[must_use]
    pub fn response(&self) -> &Response<()> {
        &self.response
    }

    /// Returns the negotiated compression parameters, or `None` if messages are not compressed.
    #[must_use]
    pub const fn deflate(&self) -> Option<DeflateParams> {
        self.state.protocol.deflate()
    }

    /// Returns the round-trip time of the latest automatic Ping that the server answered. Returns `None` until the
    /// first Pong arrives.
    ///
    /// The time is measured until the client reads the Pong. A program that only sends reads the Pong when it sends its
    /// next message, so the time can be longer than the network's.
    #[must_use]
    pub fn rtt(&self) -> Option<Duration> {
        self.state.rtt()
    }

    /// Waits for the next message. Returns `None` when the connection has ended; [`closed`](Self::closed) tells you
    /// why. This method is cancel-safe: dropping the future loses no message.
    pub async fn recv(&mut self) -> Option<OwnedMessage> {
        poll_fn(|cx| self.poll_recv(cx)).await
    }

    /// Waits until input has arrived, and writes any pending output in the meantime. Returns `false` when the
    /// connection has ended. Call [`take_received`](Self::take_received) afterwards. This method is cancel-safe.
    pub async fn ready(&mut self) -> bool {
        self.progress_until(None).await != Progress::Closed
    }

    /// Like [`ready`](Self::ready), but also returns when all output is written. Use it to read a source only as fast
    /// as the server accepts its data. This method is cancel-safe.
    pub async fn progress(&mut self) -> Progress {
        let until = (self.waiting_bytes() > 0).then(|| self.state.fed_until());
        self.progress_until(until).await
    }

    /// Returns the next received message or control frame, borrowed from the input buffer. `None` means that the buffer
    /// is empty: await [`ready`](Self::ready) for more.
    ///
    /// When this returns a Ping or a Close frame, the answer to that frame is already queued.
    #[inline]
    pub fn take_received(&mut self) -> Option<Received<'_>> {
        self.reader = Reader::Application;
        let received = self.unread.pop().or_else(|| self.state.take(&mut self.input))?;
        self.state.phase.handle_received();
        Some(received)
    }

    /// Sends a message, and waits until it is written to the socket, like [`flush`](Self::flush). If you send and
    /// receive a lot of data at the same time, use [`feed`](Self::feed) and [`ready`](Self::ready) instead. This method
    /// is cancel-safe: the server receives the whole message, or nothing if the future was never polled.
    ///
    /// # Errors
    /// Returns the same errors as [`feed`](Self::feed), and [`ClientSendError::Lost`] if the connection ends before the
    /// message is written, or because the server did not answer a Ping.
    pub async fn send(&mut self, message: Message<'_>) -> Result<(), ClientSendError> {
        self.feed(message)?;
        self.flush().await
    }

    /// Appends a message to the output without waiting. It is written while you await [`ready`](Self::ready),
    /// [`recv`](Self::recv) or [`flush`](Self::flush), together with other waiting messages.
    ///
    /// # Errors
    /// Returns [`ClientSendError::Closed`] if the connection is closing or closed, and [`ClientSendError::Full`] if the
    /// waiting output would exceed [`max_output_bytes`](WebSocketOptions::with_max_output_bytes).
    pub fn feed(&mut self, message: Message<'_>) -> Result<(), ClientSendError> {
        self.feed_with(message, Compression::Auto)
    }

    /// Like [`feed`](Self::feed), but lets you choose whether to compress the message. The choice has no effect unless
    /// compression was negotiated.
    ///
    /// # Errors
    /// Returns the same errors as [`feed`](Self::feed).
    pub fn feed_with(&mut self, message: Message<'_>, compression: Compression) -> Result<(), ClientSendError> {
        self.state.feed(message, compression)
    }

    /// Appends a Ping to the output. Automatic Pings do not need this; see [`PingOptions`](crate::PingOptions).
    ///
    /// # Errors
    /// Returns the same errors as [`feed`](Self::feed), and [`ClientSendError::ControlTooLong`] if the payload has more
    /// than 125 bytes.
    pub fn feed_ping(&mut self, payload: &[u8]) -> Result<(), ClientSendError> {
        self.state.feed_ping(payload)
    }

    /// Appends an unsolicited Pong to the output (RFC 6455 §5.5.3). Pings are answered without this.
    ///
    /// # Errors
    /// Returns the same errors as [`feed_ping`](Self::feed_ping).
    pub fn feed_pong(&mut self, payload: &[u8]) -> Result<(), ClientSendError> {
        self.state.feed_pong(payload)
    }

    /// Returns the size of the output that is not written yet, in bytes.
    #[must_use]
    pub fn waiting_bytes(&self) -> usize {
        self.state.output.waiting_bytes()
    }

    /// Waits until all output has been written to the socket.
    ///
    /// Once this returns `Ok`, the operating system has accepted the output, even over TLS and HTTP/2. Only a response
    /// proves that the server has read it. This method is cancel-safe.
    ///
    /// While it waits, the client answers Pings and queues incoming messages for [`recv`](Self::recv). It also sends
    /// its own [Pings](crate::PingOptions). If a Pong is overdue, the client waits a little longer and then closes the
    /// connection.
    ///
    /// Once the queued messages reach 16 MiB, the client stops reading, and neither answers nor sends Pings. If the
    /// server keeps sending messages, call `recv` regularly.
    ///
    /// # Errors
    /// Returns [`ClientSendError::Closed`] if the connection had already ended, and [`ClientSendError::Lost`] if it
    /// ended before all output was written, or because the server did not answer a Ping.
    pub async fn flush(&mut self) -> Result<(), ClientSendError> {
        if self.state.phase.has_ended() {
            return Err(ClientSendError::Closed);
        }
        let until = self.state.fed_until();
        poll_fn(|cx| self.poll_flush(cx, until)).await
    }

    /// Starts the closing handshake, once the pending output has been sent.
    ///
    /// Afterward, await [`closed`](Self::closed), or call [`recv`](Self::recv) if you need the server's remaining
    /// messages. If you drop the socket sooner, your last messages may be lost. Some servers stop responding as soon as
    /// they see a Close frame, so wait for any responses you need before you close.
    ///
    /// With code 1000, a slow server has up to [`delivery_timeout`](WebSocketOptions::delivery_timeout) to read your
    /// messages. With any other code, [`close_timeout`](WebSocketOptions::close_timeout) applies, even if the
    /// connection was already closing. You can therefore call this method again to stop waiting for a slow server. The
    /// second call doesn't send another Close frame.
    pub fn close(&mut self, code: CloseCode, reason: &str) {
        self.state.close(code, reason);
    }

    /// Waits until the connection has ended, and returns how it ended. Discards messages that arrive meanwhile. Does
    /// not start the closing handshake: call [`close`](Self::close) for that. This method is cancel-safe.
    ///
    /// After a close with 1000, incoming data extends the wait as long as the server may still be reading your
    /// messages. If you have sent none, or the server has answered an automatic Ping that followed the last one, the
    /// client waits only for the [`close_timeout`](WebSocketOptions::close_timeout) after the first input.
    pub async fn closed(&mut self) -> &WebSocketEnd {
        poll_fn(|cx| self.poll_closed(cx)).await;
        self.outcome().expect("what is not ready any more has ended")
    }

    /// Returns how the connection ended, or `None` while it is open or closing. Messages that arrived while you were
    /// sending can still be received after the end.
    #[must_use]
    pub fn outcome(&self) -> Option<&WebSocketEnd> {
        let outcome = self.state.phase.outcome()?;
        self.is_outcome_taken.store(true, Ordering::Relaxed);
        Some(outcome)
    }

    /// Waits until input has arrived or, if `until` is given, until all output up to this
    /// [position](ProtocolState::fed_until) is written. Cancel-safe.
    pub(crate) async fn progress_until(&mut self, until: Option<u64>) -> Progress {
        if !self.unread.is_empty() {
            return Progress::Received;
        }
        let goal = until.map_or(Goal::Input, |until| Goal::Written { until });
        poll_fn(|cx| self.poll_progress(cx, goal)).await
    }
}

impl Drop for WebSocket {
    /// `drop` cannot wait, but it can try once to write the Close frame.
    fn drop(&mut self) {
        let Some(end) = self.state.phase.outcome() else {
            let code = if std::thread::panicking() { CloseCode::INTERNAL_ERROR } else { CloseCode::GOING_AWAY };
            return self.close_without_waiting(code, "");
        };
        if end.is_failure() && !*self.is_outcome_taken.get_mut() {
            tracing::warn!(
                peer = self.tcp.map(|tcp| tcp.peer.to_string()),
                cause = end.to_string(),
                close_reason = end.given_reason(),
                "a WebSocket has ended unexpectedly"
            );
        }
    }
}

impl fmt::Debug for WebSocket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut socket = f.debug_struct("WebSocket");
        socket.field("subprotocol", &self.subprotocol().map(redact::subprotocol));
        socket.field("closed", &self.state.phase.outcome());
        socket.field("waiting_bytes", &self.waiting_bytes()).finish_non_exhaustive()
    }
}
