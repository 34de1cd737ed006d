//! A connection as a loop in a task: `while let Some(message) = socket.recv().await`.
//!
//! An internal [`Handler`] passes the messages to the task through a queue of limited size. While the queue is full,
//! the server does not read from the peer, so a slow loop slows down only its own peer.

use std::future::poll_fn;
use std::task::{Context as TaskContext, Poll, ready};

use futures_util::{FutureExt as _, StreamExt};
use tokio::sync::{mpsc, oneshot};
use wingbeat_websocket::{CloseCode, Fragment, Message, MessageKind, OwnedMessage};

use crate::budget::Claim;
use crate::closed::Closed;
use crate::context::Context;
use crate::handle::ConnectionHandle;
use crate::handler::{Handler, Info};
use crate::message::EncodedMessage;
use crate::message_stream::MessageStream;
use crate::send_error::SendError;
use crate::worker::inbox::Command;
use crate::worker::task_guard::TaskGuard;

/// How many received messages may wait for the task of a [`WebSocket`]. The docs of [`WebSocket::waiting_messages`] and
/// `README.md` repeat this number.
const MAX_WAITING: usize = 16;

/// Once the large messages in the queue have this many bytes in total, the server stops reading until the task has
/// emptied the queue.
const MAX_WAITING_BYTES: usize = 4 << 20;

/// What [`WebSocket::recv_any`] returns: by default, only messages.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Incoming {
    /// A complete message.
    Message(OwnedMessage),
    /// A part of a message, instead of complete messages; see
    /// [`SocketOptions::has_fragments`](crate::SocketOptions::has_fragments).
    Fragment(Fragment<'static>),
    /// A text that was not checked to be UTF-8; see [`SocketOptions::checks_text`](crate::SocketOptions::checks_text).
    UncheckedText(Vec<u8>),
    /// A Ping, which the server has already answered; see
    /// [`SocketOptions::has_control_frames`](crate::SocketOptions::has_control_frames).
    Ping(Vec<u8>),
    /// A Pong.
    Pong(Vec<u8>),
}

/// The state of a [`WebSocket`]. An enum takes less memory than two fields, and suffices because no send is pending
/// once the connection has ended.
#[derive(Debug)]
pub(crate) enum WebSocketState {
    /// The connection is open. If the [sink](futures_util::Sink) has accepted a message, the channel returns the result
    /// of that send once there is space for the next message.
    Open(Option<oneshot::Receiver<Result<(), SendError>>>),
    /// The connection has ended, and [`WebSocket::closed`] was called.
    Ended(Closed),
}

/// An open connection with asynchronous methods to receive and send. Dropping it closes the connection with 1000, or
/// with 1011 if the task panics.
///
/// ```
/// # use wingbeat_transport::*;
/// async fn echo(mut socket: WebSocket) {
///     while let Some(message) = socket.recv().await {
///         if socket.send(message.as_message()).await.is_err() {
///             break;
///         }
///     }
/// }
///
/// let server = Server::new(Config::default()).socket("/echo", SocketOptions::default(), echo);
/// ```
pub struct WebSocket {
    pub(crate) handle: ConnectionHandle,
    messages: mpsc::Receiver<Incoming>,
    closed: oneshot::Receiver<Closed>,
    pub(crate) stage: WebSocketState,
    subprotocol: Option<Box<str>>,
}

/// Does not show the subprotocol, which may be a token.
impl std::fmt::Debug for WebSocket {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("WebSocket").field("handle", &self.handle).field("stage", &self.stage).finish_non_exhaustive()
    }
}

impl WebSocket {
    /// Creates a handler that runs `serve` as a task when the connection is open. Use it with
    /// [`Server::handler`](crate::Server::handler) if the task needs data from the request.
    ///
    /// When the server shuts down, the task can clean up until the shutdown deadline.
    pub fn handler<F, Fut>(serve: F) -> impl Handler
    where
        F: FnOnce(WebSocket) -> Fut + Send + 'static,
        Fut: Future<Output = ()> + Send + 'static,
    {
        Accepted { serve: Some(serve), messages: None, closed: None, queued: None }
    }

    /// Returns the next message, or `None` once the connection is closed. Cancel-safe: no message is lost if the future
    /// is dropped.
    pub async fn recv(&mut self) -> Option<OwnedMessage> {
        self.next().await
    }

    /// As [`recv`](Self::recv), but also returns Pings, Pongs, fragments and unchecked text, if the options ask for
    /// them. Cancel-safe.
    pub async fn recv_any(&mut self) -> Option<Incoming> {
        poll_fn(|cx| self.poll_recv_any(cx)).await
    }

    pub(crate) fn poll_recv_any(&mut self, cx: &mut TaskContext<'_>) -> Poll<Option<Incoming>> {
        let incoming = ready!(self.messages.poll_recv(cx));
        if self.messages.is_empty() {
            self.ask_for_more();
        }
        Poll::Ready(incoming)
    }

    /// Sends a message, and waits until the output queue has space for another. If the future is dropped after its
    /// first poll, the whole message is still sent. If it was never polled, nothing is sent.
    ///
    /// # Errors
    /// [`SendError::Closed`] when the connection is closed, [`SendError::Busy`] when the worker's inbox is full.
    pub async fn send(&self, message: Message<'_>) -> Result<(), SendError> {
        self.handle.send_and_wait(EncodedMessage::new(message)).await
    }

    /// Starts a message that is sent in fragments, as they become available.
    #[must_use]
    pub fn stream(&self, kind: MessageKind) -> MessageStream {
        self.handle.stream(kind)
    }

    /// Sends a Ping. [`recv_any`](Self::recv_any) returns the Pong if
    /// [`SocketOptions::has_control_frames`](crate::SocketOptions::has_control_frames) is set.
    ///
    /// # Errors
    /// As [`ConnectionHandle::ping`].
    pub fn ping(&self, payload: &[u8]) -> Result<(), SendError> {
        self.handle.ping(payload)
    }

    /// The negotiated subprotocol, if there is one.
    #[must_use]
    pub fn subprotocol(&self) -> Option<&str> {
        self.subprotocol.as_deref()
    }

    /// Starts the closing handshake. [`closed`](Self::closed) returns how the connection ended.
    pub fn close(&self, code: CloseCode, reason: &str) {
        let _ =
            self.handle.inbox.post_even_if_full(Command::Close { to: self.handle.id(), code, reason: reason.into() });
    }

    /// Waits until the connection has ended, and returns how. Messages that arrive after this call are dropped.
    /// Cancel-safe.
    pub async fn closed(&mut self) -> &Closed {
        self.messages.close();
        if let WebSocketState::Open(_) = self.stage {
            // Reading may be paused because the queue was full. It must continue, because the peer's Close comes after
            // these messages.
            self.ask_for_more();
            let lost = |_| Closed::unanswered(crate::Cause::Lost, None);
            self.stage = WebSocketState::Ended((&mut self.closed).await.unwrap_or_else(lost));
        }
        match &self.stage {
            WebSocketState::Ended(closed) => closed,
            WebSocketState::Open(_) => unreachable!("it was set above"),
        }
    }

    /// The number of received messages in the queue. At 16 messages, or at 4 MiB of large messages, the server stops
    /// reading from the peer.
    #[must_use]
    pub fn waiting_messages(&self) -> usize {
        self.messages.len()
    }

    /// A handle to the connection. Another task can send through a clone of it while this task receives.
    #[must_use]
    pub fn handle(&self) -> &ConnectionHandle {
        &self.handle
    }

    fn ask_for_more(&self) {
        let _ =
            self.handle.inbox.post_even_if_full(Command::Info { to: self.handle.id(), info: Box::new(ResumeReading) });
    }
}

impl Drop for WebSocket {
    fn drop(&mut self) {
        let code = if std::thread::panicking() { CloseCode::INTERNAL_ERROR } else { CloseCode::NORMAL };
        self.close(code, "");
    }
}

/// The info that the task sends to the handler when it has taken all queued messages, or wants no more.
struct ResumeReading;

/// The handler that passes messages to a [`WebSocket`]. The log and the metric `wingbeat_slow_turns_total` show the
/// name of this type, so it must not change.
struct Accepted<F> {
    serve: Option<F>,
    messages: Option<mpsc::Sender<Incoming>>,
    closed: Option<oneshot::Sender<Closed>>,
    /// Counts in the input budget the large messages that were queued since the queue was last empty.
    queued: Option<Box<Claim>>,
}

impl<F, Fut> Handler for Accepted<F>
where
    F: FnOnce(WebSocket) -> Fut + Send + 'static,
    Fut: Future<Output = ()> + Send + 'static,
{
    fn handle_open(&mut self, cx: &mut Context<'_>) {
        let Some(serve) = self.serve.take() else { return };
        let (sender, messages) = mpsc::channel(MAX_WAITING);
        let (closed_sender, closed) = oneshot::channel();
        (self.messages, self.closed) = (Some(sender), Some(closed_sender));
        let subprotocol = cx.subprotocol().map(Box::from);
        let handle = cx.handle();
        let guard = TaskGuard::new(handle.inbox.tasks());
        let serving = serve(WebSocket { handle, messages, closed, stage: WebSocketState::Open(None), subprotocol });
        // Use `map`, because an `async` block would store the application's future twice: as a capture, and while it is
        // awaited.
        tokio::spawn(serving.map(|()| drop(guard)));
    }

    fn handle_message(&mut self, message: Message<'_>, cx: &mut Context<'_>) {
        self.hand_over(Incoming::Message(message.into()), cx);
    }

    fn handle_fragment(&mut self, fragment: Fragment<'_>, cx: &mut Context<'_>) {
        self.hand_over(Incoming::Fragment(fragment.into_owned()), cx);
    }

    fn handle_unchecked_text(&mut self, text: &[u8], cx: &mut Context<'_>) {
        self.hand_over(Incoming::UncheckedText(text.to_owned()), cx);
    }

    fn handle_ping(&mut self, payload: &[u8], cx: &mut Context<'_>) {
        if cx.connection_ref().options.has_control_frames {
            self.hand_over(Incoming::Ping(payload.to_owned()), cx);
        }
    }

    fn handle_pong(&mut self, payload: &[u8], cx: &mut Context<'_>) {
        if cx.connection_ref().options.has_control_frames {
            self.hand_over(Incoming::Pong(payload.to_owned()), cx);
        }
    }

    /// Resumes reading if the queue has space. The queue may have filled up again since the task sent
    /// [`ResumeReading`].
    fn handle_info(&mut self, _: Info, cx: &mut Context<'_>) {
        let Some(messages) = &self.messages else { return };
        if messages.capacity() == MAX_WAITING || messages.is_closed() {
            self.queued = None;
        }
        if !self.is_full() {
            cx.resume();
        }
    }

    fn handle_close(&mut self, closed: Closed, _: &mut Context<'_>) {
        self.messages = None;
        if let Some(closed_sender) = self.closed.take() {
            let _ = closed_sender.send(closed);
        }
    }
}

impl<F> Accepted<F> {
    fn is_full(&self) -> bool {
        let has_large = self.queued.as_ref().is_some_and(|claim| claim.bytes() >= MAX_WAITING_BYTES);
        self.messages.as_ref().is_some_and(|messages| (messages.capacity() == 0 || has_large) && !messages.is_closed())
    }

    fn hand_over(&mut self, incoming: Incoming, cx: &mut Context<'_>) {
        let Some(messages) = &self.messages else { return };
        let bytes = match &incoming {
            Incoming::Message(message) => message.as_message().as_bytes().len(),
            Incoming::Fragment(fragment) => fragment.bytes().len(),
            Incoming::UncheckedText(bytes) | Incoming::Ping(bytes) | Incoming::Pong(bytes) => bytes.len(),
        };
        // `try_send` can fail without harm. While the connection is open, the queue has space, because reading pauses
        // when it is full. And if the task has dropped the queue, nobody needs the message.
        if messages.try_send(incoming).is_ok() && bytes > Claim::UNCOUNTED_BYTES {
            let claim = self.queued.get_or_insert_with(|| Box::new(cx.claim_input()));
            claim.set(claim.bytes() + bytes);
        }
        if self.is_full() {
            cx.pause();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_sink_waits_for_takes_no_space_of_its_own() {
        assert_eq!(size_of::<WebSocketState>(), size_of::<Option<Closed>>());
    }
}
