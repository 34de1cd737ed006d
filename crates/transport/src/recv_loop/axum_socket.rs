//! A [`WebSocket`] with the methods and the messages of axum's.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::{fmt, io};

use axum::Error;
use axum::extract::ws::{self, CloseFrame};
use bytes::Bytes;
use futures_util::stream::FusedStream;
use futures_util::{Sink, Stream, StreamExt as _};
use http::HeaderValue;
use wingbeat_websocket::{CloseCode, Message, Opcode, OwnedMessage};

use crate::closed::{Cause, Closed};
use crate::connection::sending::MAX_CONTROL_BYTES;
use crate::recv_loop::queue::Incoming;
use crate::recv_loop::websocket::WebSocket;
use crate::send_error::SendError;

/// A replacement for axum's `WebSocket`, with the same methods and with axum's `Message` and `Error` types.
///
/// It implements `Stream` and `Sink`. To get one, call
/// [`WebSocketUpgrade::on_upgrade_axum`](crate::WebSocketUpgrade::on_upgrade_axum).
///
/// ```
/// use axum::{extract::ws::Message, response::Response};
/// use wingbeat_transport::{AxumSocket as WebSocket, WebSocketUpgrade};
///
/// async fn handler(upgrade: WebSocketUpgrade) -> Response {
///     upgrade.on_upgrade_axum(echo)
/// }
///
/// async fn echo(mut socket: WebSocket) {
///     while let Some(Ok(message)) = socket.recv().await {
///         if let Message::Text(_) = message {
///             let _ = socket.send(message).await;
///         }
///     }
/// }
/// ```
///
/// If you drop the socket before either side has sent a Close frame, the server closes the connection with 1011, so
/// that the client doesn't assume the session completed.
///
/// # Differences from axum
///
/// The guide's page "Coming from axum" covers the differences that most applications notice. These are the rest.
///
/// ## Opening a connection
///
/// | if | axum | Wingbeat |
/// |---|---|---|
/// | a GET has no upgrade headers | returns 400 | returns 426 |
/// | `Sec-WebSocket-Key` is not 16 bytes in base64 | accepts | returns 400, as RFC 6455 requires |
/// | an offered subprotocol contains `=`, `/` or a space | accepts | returns 400, as RFC 6455 requires |
/// | you select a subprotocol that wasn't offered | accepts, but browsers abort the connection | returns 500 and logs the reason |
///
/// ## Closing a connection
///
/// | if | axum | Wingbeat |
/// |---|---|---|
/// | the callback panics | the client sees 1006 once both halves are dropped | the client sees 1011 immediately |
/// | the client closes and you don't read to the end | the client gets no response and sees 1006 | the server answers the Close, with 1011 if you drop the socket first |
/// | you send after the client's Close without reading | the client receives your messages | the server answers the Close after 1 s, and later sends fail |
/// | you spend over a minute on a message that precedes the client's Close | waits forever | answers the Close, and later sends fail; `recv` still returns the remaining messages, then an error |
/// | you are slow to handle the last message before a Close or a drain | you can send until your next `recv` | sends fail after 1 s, or later if you were also slow to handle earlier messages; a drain closes the connection immediately if nothing has arrived for 1 s and nothing is queued |
/// | the server shuts down before your first `recv` | the callback is canceled | sends fail, but `recv` still returns the queued messages |
/// | the program exits without a drain | the client sees 1006, and the callback is dropped | the client sees 1012, and the callback is dropped |
/// | you close with a forbidden code, such as 1006 | the client receives an invalid frame | the client sees 1011 |
/// | you close with a reason longer than 123 bytes | the client receives an invalid frame | the server truncates the reason |
/// | a frame's length is not in its shortest form | accepts the frame | closes with 1002, because RFC 6455 requires that form |
/// | you downcast an `Error` | it contains a tungstenite error | it contains a `std::io::Error` from `recv` or a `SendError` from `send` |
///
/// [`WebSocket::recv`] has the exact timeouts for responding after the client's Close.
///
/// ## Limits
///
/// | if | axum | Wingbeat |
/// |---|---|---|
/// | a message has more than 16,384 fragments | accepts it | closes with 1008 |
/// | you don't call `recv` | doesn't answer Pings | answers Pings until 16 other messages or 4 MiB are queued, and buffers the newest 128 Pings and Pongs for `recv` |
/// | you answer a Ping yourself | your Pong replaces the automatic one | has already answered, so the client receives two Pongs |
/// | a client stops reading | a flush waits until the OS has accepted everything; over HTTP/2, hyper buffers a few messages | a flush returns as long as no more than 64 KiB is queued |
/// | that client still isn't reading after your Close | waits forever | waits as long as it would after an orderly close (up to 10 minutes), with any close code and even if you drop the socket |
///
/// ## Threads
///
/// | if | axum | Wingbeat |
/// |---|---|---|
/// | you set `thread_stack_size` or another runtime option | applies to the callback | doesn't apply; the stack size is 16 MiB or `RUST_MIN_STACK` bytes, whichever is larger |
/// | you answer a message while more are queued | writes each response | batches the responses; to write immediately, call `flush` a second time |
/// | you send from outside the connection's thread | writes on your thread | hands the message to the worker and waits only in the cases below |
/// | the process exits right after a send from another thread | has already written the message | writes it when `main` returns or on `process::exit`, but not if the process aborts or is killed |
/// | a test connects and then broadcasts | the callback has usually subscribed by then | the callback may not have started; subscribe before `on_upgrade_axum` |
/// | a test pauses tokio's clock | the callback follows that clock | the worker has its own clock |
///
/// ## Sending while you hold a lock
///
/// You can keep your sinks in a shared map and hold the map's lock while sending. This is safe with tokio's `Mutex`,
/// which never blocks a worker. A blocking lock, such as `DashMap`'s, is safe only if the task is never suspended while
/// holding it. You can send one small message to any number of sinks without suspending the task, but a send does
/// suspend it in these cases:
///
/// - More than 64 KiB is queued for that client. If you send from another thread, a single message over 64 KiB triggers
///   this.
/// - The task sends to the same sink again after using up tokio's cooperative scheduling budget, which covers 128 small
///   messages. For example, this happens if you send two messages to each of 100 sinks.
/// - You send from another thread, and either the worker's inbox is half full or the server runs on Windows.
///
/// While the sender is suspended, a single callback waiting for the lock can deadlock its worker. (By contrast, axum
/// keeps running as long as its runtime has a free thread.) If any of these cases apply, use tokio's `Mutex`, or give
/// each client a channel and a task that owns its sink.
pub struct AxumSocket {
    socket: WebSocket,
    protocol: Option<HeaderValue>,
    input: InputState,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum InputState {
    Open,
    /// The stream has returned the client's Close.
    Closed,
    /// The stream has returned an error or `None`.
    Terminated,
}

impl AxumSocket {
    /// Call this before the connection delivers its first frame.
    pub(crate) fn new(socket: WebSocket) -> Self {
        let protocol = socket.subprotocol().and_then(|name| name.parse().ok());
        socket.queue.lock().keep_control_frames();
        Self { socket, protocol, input: InputState::Open }
    }

    /// Receives the next message.
    ///
    /// The last item is the client's Close or an error. After that, this method returns `None`. It's cancel-safe.
    ///
    /// The server answers Pings automatically, and buffers the newest 128 Pings and Pongs that you haven't received
    /// yet.
    ///
    /// # Errors
    /// Returns an error if the connection was lost, or if the server closed it because of a limit, a protocol violation
    /// or a shutdown. The inner error is an [`io::Error`].
    pub async fn recv(&mut self) -> Option<Result<ws::Message, Error>> {
        self.next().await
    }

    /// Waits until the output queue has space, then sends the message and flushes.
    ///
    /// If you drop the future while it's waiting for space, nothing is sent. See [`WebSocket::send`] for when a send
    /// suspends its task.
    ///
    /// If you send a Close with a code that RFC 6455 §7.4 forbids, the server sends 1011 instead.
    ///
    /// # Errors
    /// Returns an error if the connection is closed, or if a Ping or Pong is longer than 125 bytes. The inner error is
    /// a [`SendError`].
    pub async fn send(&mut self, message: ws::Message) -> Result<(), Error> {
        // Unlike `SinkExt::send`, this frees a large message only after the wait, so that `recv` can reuse its memory.
        poll_fn(|cx| self.socket.poll_space(cx)).await.map_err(Error::new)?;
        self.start(&message).map_err(Error::new)?;
        poll_fn(|cx| self.socket.poll_written(cx)).await.map_err(Error::new)
    }

    /// Returns the negotiated subprotocol, if any.
    #[must_use]
    pub fn protocol(&self) -> Option<&HeaderValue> {
        self.protocol.as_ref()
    }

    fn start(&mut self, message: &ws::Message) -> Result<(), SendError> {
        match message {
            ws::Message::Text(text) => self.socket.start_message(Message::Text(text)),
            ws::Message::Binary(bytes) => self.socket.start_message(Message::Binary(bytes)),
            ws::Message::Ping(payload) => self.start_control(Opcode::Ping, payload.clone()),
            ws::Message::Pong(payload) => self.start_control(Opcode::Pong, payload.clone()),
            ws::Message::Close(None) => self.socket.start_close(CloseCode::NO_STATUS, ""),
            ws::Message::Close(Some(CloseFrame { code, reason })) => {
                self.socket.start_close(CloseCode::new(*code).unwrap_or(CloseCode::INTERNAL_ERROR), reason)
            }
        }
    }

    fn start_control(&mut self, opcode: Opcode, payload: Bytes) -> Result<(), SendError> {
        let bytes = payload.len();
        if bytes > MAX_CONTROL_BYTES {
            return Err(SendError::ControlTooLong);
        }
        let sent = self.socket.handle.send_control(move |connection| connection.send_control(opcode, &payload));
        self.socket.note_sent(sent, bytes)
    }

    /// Returns the item after the last message: the client's Close or an error, and from then on `None`.
    #[cold]
    fn poll_end(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<ws::Message, Error>>> {
        let item = match self.input {
            InputState::Open => Some(last_item(&ready!(self.socket.poll_closed(cx))).map_err(Error::new)),
            InputState::Closed | InputState::Terminated => None,
        };
        self.input = if let Some(Ok(_)) = item { InputState::Closed } else { InputState::Terminated };
        Poll::Ready(item)
    }
}

/// Applications take a Close for proof that they have all of the client's messages. So if the server has ended the
/// connection for a reason of its own, the result is an error even if the client has answered.
fn last_item(closed: &Closed) -> io::Result<ws::Message> {
    let aborted = |why: &str| io::Error::new(io::ErrorKind::ConnectionAborted, why);
    if let Some(limit) = closed.limit() {
        return Err(aborted(&format!("the server has ended the connection because of the limit {limit}")));
    }
    match (closed.cause, closed.code) {
        (Cause::Lost, _) | (Cause::Local, CloseCode::ABNORMAL) => {
            Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the connection has ended without the client's Close"))
        }
        (Cause::Peer | Cause::Local, CloseCode::NO_STATUS) => Ok(ws::Message::Close(None)),
        (Cause::Peer | Cause::Local, code) => {
            Ok(ws::Message::Close(Some(CloseFrame { code: code.value(), reason: closed.reason.as_str().into() })))
        }
        (Cause::Io(kind), _) => Err(kind.into()),
        (Cause::Shutdown, _) => Err(aborted("the server shuts down")),
        (_, code) => Err(aborted(&format!("the server has failed the connection with {code}: {:?}", closed.reason))),
    }
}

impl Stream for AxumSocket {
    type Item = Result<ws::Message, Error>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        // The buffers have no spare capacity, so `Bytes` takes them without a copy or an allocation.
        let message = match ready!(self.socket.poll_recv_any(cx)) {
            Some(Incoming::Message(OwnedMessage::Text(text))) => ws::Message::Text(text.into()),
            Some(Incoming::Message(OwnedMessage::Binary(bytes))) => ws::Message::Binary(bytes.into()),
            Some(Incoming::Ping(payload)) => ws::Message::Ping(payload.into()),
            Some(Incoming::Pong(payload)) => ws::Message::Pong(payload.into()),
            Some(Incoming::Fragment(_) | Incoming::UncheckedText(_)) => unreachable!("the extractor turns them off"),
            None => return self.poll_end(cx),
        };
        Poll::Ready(Some(Ok(message)))
    }
}

impl FusedStream for AxumSocket {
    fn is_terminated(&self) -> bool {
        self.input == InputState::Terminated
    }
}

/// Flushes as the sink of [`WebSocket`] does. Closing this sink sends a Close without a code, as with axum.
impl Sink<ws::Message> for AxumSocket {
    type Error = Error;

    fn poll_ready(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), Error>> {
        self.socket.poll_space(cx).map_err(Error::new)
    }

    fn start_send(mut self: Pin<&mut Self>, message: ws::Message) -> Result<(), Error> {
        self.start(&message).map_err(Error::new)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), Error>> {
        self.socket.poll_written(cx).map_err(Error::new)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), Error>> {
        self.socket.poll_close_with(CloseCode::NO_STATUS, cx).map_err(Error::new)
    }
}

/// Does not show the subprotocol, which may be a token.
impl fmt::Debug for AxumSocket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AxumSocket").field("socket", &self.socket).finish_non_exhaustive()
    }
}

impl Drop for AxumSocket {
    fn drop(&mut self) {
        // Only the first close of a connection has an effect.
        self.socket.close(CloseCode::INTERNAL_ERROR, "");
    }
}
