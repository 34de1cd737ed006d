//! The [`WebSocket`] on which the application's loop receives and sends.
//!
//! An internal [`Handler`] passes the messages to the task through a queue of limited size. While the queue is full,
//! the server does not read from the peer, so a slow loop slows down only its own peer.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context as TaskContext, Poll, ready};

use futures_util::StreamExt;
use parking_lot::Mutex;
use tokio::task::{coop, yield_now};
use wingbeat_websocket::{CloseCode, Fragment, Message, MessageKind, OwnedMessage};

use crate::closed::{Cause, Closed};
use crate::connection::large_buffers;
use crate::context::Context;
use crate::handle::ConnectionHandle;
use crate::handler::{Handler, Info};
use crate::message_stream::MessageStream;
use crate::recv_loop::direct_send::{Sent, replace_buffer};
use crate::recv_loop::duplex::SinkState;
use crate::recv_loop::queue::{CheckQueue, Feeder, Incoming, LoopQueue, Supply};
use crate::recv_loop::task::{CallbackState, SocketUse, spawn_loop, watch_for_dormancy};
use crate::send_error::SendError;
use crate::worker::own_task::OwnTask;

/// The state of a [`WebSocket`]. An enum takes less memory than two fields, and suffices because no send is pending
/// once the connection has ended.
#[derive(Debug)]
pub(crate) enum WebSocketState {
    Open(SinkState),
    /// The connection has ended, and [`WebSocket::closed`] was called.
    Ended(Closed),
}

/// An open WebSocket connection with async methods for receiving and sending.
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
///
/// Dropping the socket closes the connection with 1000. If your callback or the task that holds the socket panics, the
/// code is 1011.
///
/// # Using it as a `Stream` and `Sink`
///
/// To close with a code after `split`, keep a clone of [`handle`](Self::handle). To read the client's close code,
/// `reunite` the halves and call [`closed`](Self::closed).
///
/// If you import `SinkExt`, its `send` and `close` methods can shadow the socket's methods. In that case, write
/// `WebSocket::send(&socket, message)`.
pub struct WebSocket {
    pub(crate) handle: ConnectionHandle,
    pub(crate) queue: Arc<Mutex<LoopQueue>>,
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
    /// Creates a handler that runs `serve` as a task once the connection is open.
    ///
    /// Use it with [`Server::handler`](crate::Server::handler) if the task needs data from the request.
    ///
    /// ```
    /// # use wingbeat_transport::*;
    /// let server = Server::default().handler("/greet/:name", SocketOptions::default(), |request| {
    ///     let greeting = format!("hello, {}", request.path_param("name").unwrap_or("stranger"));
    ///     Ok(WebSocket::handler(move |socket| async move {
    ///         let _ = socket.send(Message::Text(&greeting)).await;
    ///     }))
    /// });
    /// ```
    ///
    /// # Shutdown
    ///
    /// When the server shuts down, it waits for the task to finish, up to the shutdown timeout. It also waits for any
    /// other task that receives from the socket, until that task sees the connection end or drops the socket.
    ///
    /// The server doesn't wait for a task that can't notice the close. That is a task that still holds its socket, has
    /// never tried to receive from it or close it, and has had no send fail within a second of the connection ending.
    pub fn handler<F, Fut>(serve: F) -> impl Handler
    where
        F: FnOnce(WebSocket) -> Fut + Send + 'static,
        Fut: Future<Output = ()> + Send + 'static,
    {
        Accepted { serve: Some(serve), feeder: Feeder::default() }
    }

    /// Receives the next message, or returns `None` once the connection is closed.
    ///
    /// This method is cancel-safe: if you drop the future, no message is lost.
    ///
    /// # When the client closes
    ///
    /// You can still respond to the messages that came before the client's Close frame. The server answers the Close
    /// when this method reaches it, when you drop the socket, or when one of these timeouts expires:
    ///
    /// - You have 60 s to receive each queued message, and 5 minutes in total.
    /// - If you've been sending for 1 s and have never received, the server waits only 1 s.
    /// - After the last message, you have 1 s, plus twice the longest time you've spent on a message since the Close
    ///   arrived.
    ///
    /// A send that waits for the client to read can extend these times.
    pub async fn recv(&mut self) -> Option<OwnedMessage> {
        self.next().await
    }

    /// Like [`recv`](Self::recv), but also returns Pings, Pongs, fragments and unchecked text if the options enable
    /// them.
    ///
    /// This method is cancel-safe.
    pub async fn recv_any(&mut self) -> Option<Incoming> {
        poll_fn(|cx| self.poll_recv_any(cx)).await
    }

    pub(crate) fn poll_recv_any(&mut self, cx: &mut TaskContext<'_>) -> Poll<Option<Incoming>> {
        let budget = ready!(coop::poll_proceed(cx));
        let mut queue = self.queue.lock();
        let incoming = queue.pop();
        let bytes = incoming.as_ref().map_or(0, Incoming::payload_bytes);
        let previous_bytes = std::mem::replace(&mut queue.taken_bytes, bytes as u32) as usize;
        // The loop has probably dropped its previous message by now. If that was large, let the worker reuse the
        // memory.
        if previous_bytes >= large_buffers::MIN_BYTES {
            replace_buffer(previous_bytes);
        }

        if queue.note_attempt(incoming.is_some()) {
            self.notify_handler();
        }
        if let WebSocketState::Open(sink) = &mut self.stage {
            sink.note_receive(!queue.messages.is_empty());
        }

        let is_at_end = incoming.is_none() && queue.supply == Supply::Ended;
        queue.note_use(if is_at_end { SocketUse::Aware } else { SocketUse::receiving(&self.queue) });
        if incoming.is_none() && !is_at_end {
            queue.wait(cx.waker());
            return Poll::Pending;
        }
        budget.made_progress();
        Poll::Ready(incoming)
    }

    /// Sends a message and waits until the output queue has space for another.
    ///
    /// If you drop the future after its first poll, the whole message is still sent. If the future was never polled,
    /// nothing is sent.
    ///
    /// Messages that you send back to back usually share one write. Sending is fastest from the connection's own task
    /// and from tasks that it spawns.
    ///
    /// # When a send suspends the task
    ///
    /// On the connection's worker thread, a send suspends its task in these cases:
    ///
    /// - More than 64 KiB is queued for the connection, or a [fragmented message](Self::stream) is unfinished.
    /// - The task has used up tokio's cooperative scheduling budget and sends to the same socket again.
    ///
    /// You can therefore send one message to any number of sockets without yielding.
    ///
    /// # Sending from another thread
    ///
    /// From any other thread, a send returns before the worker has written the message. Until it's written, the message
    /// counts toward the 64 KiB, with about 130 bytes of overhead. Sending a larger message therefore always waits for
    /// the worker. So does any send from another thread on Windows, or while the worker's inbox is half full.
    ///
    /// When `main` returns or you call `process::exit`, the process waits for the write, unless the worker is blocked
    /// for 5 s. It doesn't wait if it aborts.
    ///
    /// # Errors
    /// Returns [`SendError::Closed`] if the connection is closed, or [`SendError::Busy`] if the worker's inbox is full.
    pub async fn send(&self, message: Message<'_>) -> Result<(), SendError> {
        let is_refusable = true;
        let sent = self.handle.send_message(message, is_refusable);
        if self.must_yield() {
            yield_now().await;
            yield_now().await;
        }
        self.count_send(message.as_bytes().len());
        let sent = match sent {
            Ok(Some(space)) => space.await.unwrap_or(Err(SendError::Closed)),
            sent => sent.map(drop),
        };
        sent.map_err(|error| self.note_error(error))
    }

    /// Call this with each error that a send returns to the application.
    #[cold]
    pub(crate) fn note_error(&self, error: SendError) -> SendError {
        if matches!(error, SendError::Closed | SendError::Full) {
            self.queue.lock().note_known_end();
        }
        error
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
    /// Returns the same errors as [`ConnectionHandle::ping`].
    pub fn ping(&self, payload: &[u8]) -> Result<(), SendError> {
        self.handle.ping(payload)
    }

    /// Returns the negotiated subprotocol, if any.
    #[must_use]
    pub fn subprotocol(&self) -> Option<&str> {
        self.subprotocol.as_deref()
    }

    /// Starts the closing handshake.
    ///
    /// [`recv`](Self::recv) keeps returning messages until the client answers or the [close
    /// timeout](crate::SocketOptions::with_close_timeout) expires. To find out how the connection ended, call
    /// [`closed`](Self::closed).
    pub fn close(&self, code: CloseCode, reason: &str) {
        self.queue.lock().note_known_end();
        self.handle.close_always(code, reason);
    }

    /// Sends a Close, and writes it. The worker replaces `code` with 1011 if the callback has panicked. It must decide
    /// that itself: another thread may call this while the panic is still unwinding, before it is recorded.
    pub(crate) fn send_close(&self, code: CloseCode, reason: &str) -> Sent {
        let queue = self.queue.clone();
        let reason = reason.to_owned();
        let sent = self.handle.send_control(move |connection| {
            let was_open = connection.check_open();
            let has_panicked = queue.lock().callback == CallbackState::Panicked;
            let code = if has_panicked { CloseCode::INTERNAL_ERROR } else { code };
            connection.close(Cause::Local, code, &reason);
            was_open
        });
        self.handle.inbox.credits().close(self.handle.id);
        sent
    }

    /// Waits until the connection has closed, and returns how it ended.
    ///
    /// Messages that arrive after this call are dropped. This method is cancel-safe.
    pub async fn closed(&mut self) -> &Closed {
        self.stop_receiving();
        if let WebSocketState::Open(_) = self.stage {
            self.stage = WebSocketState::Ended(poll_fn(|cx| self.poll_closed(cx)).await);
        }
        match &self.stage {
            WebSocketState::Ended(closed) => closed,
            WebSocketState::Open(_) => unreachable!("it was set above"),
        }
    }

    /// Returns how the connection has ended, but only once.
    pub(crate) fn poll_closed(&self, cx: &mut TaskContext<'_>) -> Poll<Closed> {
        let mut queue = self.queue.lock();
        let Some(closed) = queue.closed.take() else {
            queue.note_use(SocketUse::receiving(&self.queue));
            queue.wait(cx.waker());
            return Poll::Pending;
        };
        queue.note_use(SocketUse::Aware);
        Poll::Ready(closed)
    }

    /// Returns the number of incoming messages in the queue.
    ///
    /// The server stops reading from the client once 16 messages, or 4 MiB of large messages, are queued. While the
    /// input budget is running low, it stops at the first large message.
    #[must_use]
    pub fn waiting_messages(&self) -> usize {
        self.queue.lock().messages.len()
    }

    /// Returns a handle to the connection. Another task can send through a clone of it while this task receives.
    #[must_use]
    pub fn handle(&self) -> &ConnectionHandle {
        &self.handle
    }

    /// Tells the handler to drop all further messages. It then resumes reading if the queue was full, which is
    /// necessary because the peer's Close comes after the unread messages.
    fn stop_receiving(&self) {
        let previous = std::mem::replace(&mut self.queue.lock().supply, Supply::Ended);
        if previous != Supply::Ended {
            self.notify_handler();
        }
    }

    /// Makes the handler look at the queue.
    fn notify_handler(&self) {
        let _ = self.handle.info_always(CheckQueue);
    }
}

impl Drop for WebSocket {
    fn drop(&mut self) {
        let code = if std::thread::panicking() { CloseCode::INTERNAL_ERROR } else { CloseCode::NORMAL };
        // On another thread, leave the choice of the code to the worker; see `send_close`.
        if self.handle.inbox.is_between_turns() {
            self.close(code, "");
        } else {
            let _ = self.send_close(code, "");
        }
        self.stop_receiving();
        let mut queue = self.queue.lock();
        queue.clear();
        queue.note_use(SocketUse::Aware);
    }
}

/// The handler that passes messages to a [`WebSocket`]. The log and the metric `wingbeat_slow_turns_total` show the
/// name of this type, so it must not change.
struct Accepted<F> {
    serve: Option<F>,
    feeder: Feeder,
}

impl<F, Fut> Handler for Accepted<F>
where
    F: FnOnce(WebSocket) -> Fut + Send + 'static,
    Fut: Future<Output = ()> + Send + 'static,
{
    fn handle_open(&mut self, cx: &mut Context<'_>) {
        let Some(serve) = self.serve.take() else { return };
        let mut connection = cx.connection();
        connection.life.begin_loop();
        if connection.life.is_open() {
            connection.turn.credits.open(connection.id(), connection.space_bytes());
        }
        let queue = self.feeder.queue.clone();
        let subprotocol = cx.subprotocol().map(Box::from);
        let handle = cx.handle();
        queue.lock().handle = Some(handle.clone());
        let serving =
            serve(WebSocket { handle, queue, stage: WebSocketState::Open(SinkState::default()), subprotocol });
        cx.connection().life.close_style = self.feeder.queue.lock().close_style();
        spawn_loop(Box::pin(OwnTask::of_loop(serving)), self.feeder.queue.clone());
    }

    fn handle_message(&mut self, message: Message<'_>, cx: &mut Context<'_>) {
        self.feeder.hand_over(Incoming::Message(message.into()), cx);
    }

    fn handle_owned_message(&mut self, mut message: OwnedMessage, cx: &mut Context<'_>) {
        // Free spare capacity, because the limits of the queue count only the payload.
        match &mut message {
            OwnedMessage::Text(text) => text.shrink_to_fit(),
            OwnedMessage::Binary(bytes) => bytes.shrink_to_fit(),
        }
        self.feeder.hand_over(Incoming::Message(message), cx);
    }

    fn handle_fragment(&mut self, fragment: Fragment<'_>, cx: &mut Context<'_>) {
        self.feeder.hand_over(Incoming::Fragment(fragment.into_owned()), cx);
    }

    fn handle_unchecked_text(&mut self, text: &[u8], cx: &mut Context<'_>) {
        self.feeder.hand_over(Incoming::UncheckedText(text.to_owned()), cx);
    }

    fn handle_ping(&mut self, payload: &[u8], cx: &mut Context<'_>) {
        self.feeder.hand_over_control(Incoming::Ping, payload, cx);
    }

    fn handle_pong(&mut self, payload: &[u8], cx: &mut Context<'_>) {
        self.feeder.hand_over_control(Incoming::Pong, payload, cx);
    }

    fn handle_info(&mut self, _: Info, cx: &mut Context<'_>) {
        self.feeder.check_queue(cx);
    }

    fn handle_close(&mut self, closed: Closed, cx: &mut Context<'_>) {
        cx.turn.state.credits.close(cx.id());
        self.feeder.end(closed);
        watch_for_dormancy(&self.feeder.queue);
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
