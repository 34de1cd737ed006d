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

/// Replaces axum's `WebSocket`: it has the same methods, `Stream` and `Sink`, with axum's own `Message` and `Error`.
/// [`WebSocketUpgrade::on_upgrade_axum`](crate::WebSocketUpgrade::on_upgrade_axum) creates it.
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
/// If you drop the socket before either side has sent a Close, the server closes with 1011, so that the client does not
/// take the session for complete.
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

    /// Returns the next message. The client's Close or an error comes last, and `None` after it. Cancel-safe.
    ///
    /// The server answers Pings by itself. It keeps the newest 128 Pings and Pongs that you have not received.
    ///
    /// # Errors
    /// If the connection was lost, or the server has ended it because of a limit, a broken rule or a shutdown. The
    /// inner error is an [`io::Error`].
    pub async fn recv(&mut self) -> Option<Result<ws::Message, Error>> {
        self.next().await
    }

    /// Waits until the output queue has space, sends the message, and flushes. If the future is dropped during that
    /// first wait, nothing is sent. [`WebSocket::send`] says when a send suspends its task.
    ///
    /// A Close with a code that RFC 6455 §7.4 forbids is sent with 1011.
    ///
    /// # Errors
    /// If the connection is closed, or a Ping or Pong has more than 125 bytes. The inner error is a [`SendError`].
    pub async fn send(&mut self, message: ws::Message) -> Result<(), Error> {
        // Unlike `SinkExt::send`, this frees a large message only after the wait, so that `recv` can reuse its memory.
        poll_fn(|cx| self.socket.poll_space(cx)).await.map_err(Error::new)?;
        self.start(&message).map_err(Error::new)?;
        poll_fn(|cx| self.socket.poll_written(cx)).await.map_err(Error::new)
    }

    /// The negotiated subprotocol, if there is one.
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
