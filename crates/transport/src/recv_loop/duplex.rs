//! A [`WebSocket`] as a `Stream` of messages and a `Sink` for them, for the combinators of `futures`.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_util::{Sink, Stream};
use wingbeat_websocket::{CloseCode, Message, OwnedMessage};

use crate::recv_loop::direct_send::{SendOutcome, Sent};
use crate::recv_loop::queue::Incoming;
use crate::recv_loop::websocket::{WebSocket, WebSocketState};
use crate::send_error::SendError;

/// Yields complete messages like [`WebSocket::recv`], and ends when the connection closes.
///
/// The stream yields no errors. To find out how the connection ended, call [`WebSocket::closed`]. To use `forward`,
/// wrap the messages with `map(Ok)`. `forward` always closes with 1000, even after a failure, so a gateway has to
/// forward the close code itself.
///
/// ```
/// use futures_util::StreamExt;
/// use wingbeat_transport::{OwnedMessage, SendError, WebSocket};
///
/// /// Answers each text in capital letters.
/// async fn shout(socket: WebSocket) -> Result<(), SendError> {
///     let (sink, stream) = socket.split();
///     let loud = stream.filter_map(async |message| message.as_text().map(str::to_uppercase));
///     loud.map(|text| Ok(OwnedMessage::from(text))).forward(sink).await
/// }
/// ```
impl Stream for WebSocket {
    type Item = OwnedMessage;

    #[inline]
    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<OwnedMessage>> {
        loop {
            match ready!(self.poll_recv_any(cx)) {
                Some(Incoming::Message(message)) => return Poll::Ready(Some(message)),
                Some(_) => {}
                None => return Poll::Ready(None),
            }
        }
    }
}

/// Sends messages like [`WebSocket::send`], accepting each one when the output queue has space.
///
/// Closing the sink sends all earlier messages and then starts the closing handshake with 1000.
///
/// Flushing or closing the sink passes the output to the operating system, with these exceptions:
///
/// - If more incoming messages are queued, the first flush after a `recv` may defer the write until a later flush or
///   until the task yields. This lets the responses to a batch of messages share one write.
/// - Over HTTP/2, a flush only passes the output to the task that runs the shared connection.
/// - If you flush from another thread, or if the worker has other work to do first, the worker writes the output later.
///
/// See [`WebSocket::send`] for when the task is suspended and what happens when the process exits.
impl Sink<OwnedMessage> for WebSocket {
    type Error = SendError;

    fn poll_ready(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), SendError>> {
        self.poll_space(cx)
    }

    fn start_send(mut self: Pin<&mut Self>, message: OwnedMessage) -> Result<(), SendError> {
        self.start_message(message.as_message())
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), SendError>> {
        self.poll_written(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), SendError>> {
        self.poll_close_with(CloseCode::NORMAL, cx)
    }
}

#[derive(Debug, Default)]
pub(crate) struct SinkState {
    /// The send for which the sink waits before it takes the next message.
    pending: Option<SendOutcome>,
    /// Whether the sink has sent its Close.
    is_closing: bool,
    /// Whether the sink has done the first of two yields; see `WebSocket::must_yield`.
    has_yielded: bool,
    /// Whether the next flush may leave the write to a later answer.
    has_more_to_answer: bool,
}

impl SinkState {
    #[inline]
    pub(crate) fn note_receive(&mut self, has_more: bool) {
        self.has_more_to_answer = has_more;
    }
}

/// The steps of a sink, for any type of message.
impl WebSocket {
    #[inline]
    pub(crate) fn poll_space(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), SendError>> {
        let must_yield = self.must_yield();
        if let WebSocketState::Open(sink) = &mut self.stage {
            if std::mem::take(&mut sink.has_yielded) {
                cx.waker().wake_by_ref();
                return Poll::Pending;
            }
            sink.has_yielded = must_yield;
        }
        if must_yield {
            // The budget is empty, so this yields.
            ready!(tokio::task::coop::poll_proceed(cx)).made_progress();
        }
        self.poll_sent(cx)
    }

    pub(crate) fn start_message(&mut self, message: Message<'_>) -> Result<(), SendError> {
        let is_refusable = false;
        let sent = self.handle.send_message(message, is_refusable);
        self.note_sent(sent, message.as_bytes().len())
    }

    pub(crate) fn start_close(&mut self, code: CloseCode, reason: &str) -> Result<(), SendError> {
        self.queue.lock().note_known_end();
        if let WebSocketState::Open(sink) = &mut self.stage {
            sink.is_closing = true;
        }
        let sent = self.send_close(code, reason);
        self.note_sent(sent, reason.len())
    }

    /// Records a send of `bytes` for the next `poll_sent`, or returns its error. This does not wait itself.
    #[inline]
    pub(crate) fn note_sent(&mut self, sent: Sent, bytes: usize) -> Result<(), SendError> {
        self.count_send(bytes);
        let outcome = sent.map_err(|error| self.note_error(error))?;
        if let WebSocketState::Open(sink) = &mut self.stage
            && outcome.is_some()
        {
            sink.pending = outcome;
        }
        Ok(())
    }

    /// Flushes: waits for the pending send, and writes the output, unless more received messages wait for an answer.
    #[inline]
    pub(crate) fn poll_written(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), SendError>> {
        ready!(self.poll_sent(cx))?;
        if let WebSocketState::Open(sink) = &mut self.stage
            && !std::mem::take(&mut sink.has_more_to_answer)
        {
            self.handle.write_directly().map_err(|error| self.note_error(error))?;
        }
        Poll::Ready(Ok(()))
    }

    /// Closing a connection that is closed already is no error.
    pub(crate) fn poll_close_with(&mut self, code: CloseCode, cx: &mut Context<'_>) -> Poll<Result<(), SendError>> {
        if !matches!(self.stage, WebSocketState::Open(SinkState { is_closing: true, .. })) {
            ready!(self.poll_sent(cx))?;
            let _ = self.start_close(code, "");
        }
        self.poll_sent(cx).map(|_| Ok(()))
    }

    /// Waits until the last message is in the output queue, and the queue has space for another.
    #[inline]
    fn poll_sent(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), SendError>> {
        let WebSocketState::Open(sink) = &mut self.stage else { return Poll::Ready(Ok(())) };
        let Some(outcome) = &mut sink.pending else { return Poll::Ready(Ok(())) };
        let sent = ready!(Pin::new(outcome).poll(cx)).unwrap_or(Err(SendError::Closed));
        sink.pending = None;
        Poll::Ready(sent.map_err(|error| self.note_error(error)))
    }
}
