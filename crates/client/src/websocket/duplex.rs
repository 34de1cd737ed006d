//! `Stream` and `Sink` for [`WebSocket`], for the combinators of `futures`. After `split`, each half reads and writes
//! the same socket, so every event wakes the tasks of both.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker, ready};

use futures_util::task::AtomicWaker;
use futures_util::{Sink, Stream};
use wingbeat_websocket::deflate::Compression;
use wingbeat_websocket::{CloseCode, OwnedMessage};

use super::WebSocket;
use crate::error::ClientSendError;

/// The sink accepts more messages while fewer bytes than this wait to be written. Otherwise it first writes all of
/// them.
const MAX_WAITING_BYTES: usize = 64 << 10;

/// The tasks that hold the two halves after `split`. Each half both reads and writes the socket, so every event wakes
/// both.
#[derive(Default)]
struct HalfTasks {
    receiving: AtomicWaker,
    sending: AtomicWaker,
}

impl Wake for HalfTasks {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.receiving.wake();
        self.sending.wake();
    }
}

/// A waker that wakes the tasks of both halves of a `split` WebSocket, the receiving and the sending half. Created on
/// first use.
pub(super) struct SplitWaker {
    tasks: Arc<HalfTasks>,
    waker: Waker,
}

impl Default for SplitWaker {
    fn default() -> Self {
        let tasks = Arc::new(HalfTasks::default());
        Self { waker: Waker::from(tasks.clone()), tasks }
    }
}

impl WebSocket {
    /// Lets `register` store the current task as one of the halves, and returns a waker that wakes both halves.
    fn waker_for_both_halves(&mut self, register: impl FnOnce(&HalfTasks)) -> Waker {
        let split_waker = self.split_waker.get_or_insert_default();
        register(&split_waker.tasks);
        split_waker.waker.clone()
    }
}

/// Returns complete messages like [`WebSocket::recv`], and ends when the connection is closed. There are no errors:
/// [`WebSocket::closed`] says how the connection ended. For `forward`, turn the messages into results with `map(Ok)`.
/// `forward` always closes its sink with code 1000, no matter how this connection ended, so a proxy must forward the
/// close code itself.
///
/// ```no_run
/// use futures_util::{SinkExt, StreamExt};
/// use wingbeat_client::OwnedMessage;
///
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// let (mut sink, mut stream) = wingbeat_client::connect("wss://example.org/chat").await?.split();
/// tokio::spawn(async move {
///     while let Some(message) = stream.next().await {
///         println!("{message:?}");
///     }
/// });
/// sink.send(OwnedMessage::Text("hello".to_owned())).await?;
/// # Ok(())
/// # }
/// ```
impl Stream for WebSocket {
    type Item = OwnedMessage;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<OwnedMessage>> {
        let this = self.get_mut();
        let waker = this.waker_for_both_halves(|tasks| tasks.receiving.register(cx.waker()));
        this.poll_recv(&mut Context::from_waker(&waker))
    }
}

/// Sends messages like [`WebSocket::feed`] and [`WebSocket::flush`], but once 64 KiB of output is pending, the sink
/// writes all of it before it accepts another message. Closing the sink starts the closing handshake with code 1000,
/// after all earlier messages, and waits until everything is written. The stream continues until the connection ends.
///
/// Flushing and closing fail with [`ClientSendError::Lost`] if the connection has ended before a message was written.
impl Sink<OwnedMessage> for WebSocket {
    type Error = ClientSendError;

    fn poll_ready(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), ClientSendError>> {
        if !self.state.can_send() {
            return Poll::Ready(Err(ClientSendError::Closed));
        }
        if self.waiting_bytes() < MAX_WAITING_BYTES { Poll::Ready(Ok(())) } else { self.poll_written(cx) }
    }

    fn start_send(self: Pin<&mut Self>, message: OwnedMessage) -> Result<(), ClientSendError> {
        self.get_mut().state.feed_unlimited(message.as_message(), Compression::Auto)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), ClientSendError>> {
        // The connection has ended. The flush still succeeds if all messages were written before, for example by the
        // receiving half of a `split`.
        if self.state.phase.has_ended() && self.state.output.has_written_messages() {
            return Poll::Ready(Ok(()));
        }
        self.poll_written(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), ClientSendError>> {
        if !self.state.is_close_requested() {
            self.close(CloseCode::NORMAL, "");
            // Wake the receiving half of a `split`. It sleeps until a deadline that was computed before the Close, and
            // must now wait for the close timeout instead.
            self.split_waker.get_or_insert_default().tasks.receiving.wake();
        }
        let written = ready!(self.as_mut().poll_written(cx));
        // The server may already have answered the Close frame and closed the connection. After such a clean end,
        // closing succeeds even if the flush has failed.
        let is_clean = self.state.phase.outcome().is_some_and(|closed| closed.is_clean);
        Poll::Ready(if is_clean { Ok(()) } else { written })
    }
}

impl WebSocket {
    fn poll_written(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), ClientSendError>> {
        let this = self.get_mut();
        let until = this.state.fed_until();
        if this.state.phase.has_ended() && this.state.has_written(until) {
            return Poll::Ready(Ok(()));
        }
        let waker = this.waker_for_both_halves(|tasks| tasks.sending.register(cx.waker()));
        this.poll_flush(&mut Context::from_waker(&waker), until)
    }
}
