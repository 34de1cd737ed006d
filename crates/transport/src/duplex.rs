//! A [`WebSocket`] as a `Stream` of messages and a `Sink` for them, for the combinators of `futures`.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_util::{Sink, Stream};
use wingbeat_websocket::{CloseCode, OwnedMessage};

use crate::loop_queue::Incoming;
use crate::send_error::SendError;
use crate::websocket::{WebSocket, WebSocketState};

/// Like [`WebSocket::recv`]: returns complete messages, and ends when the connection is closed. There are no errors;
/// [`WebSocket::closed`] says how the connection ended. For `forward`, turn the messages into results with `map(Ok)`.
/// `forward` closes with 1000, however the stream has ended, so a gateway must pass the code on itself.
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

/// Like [`WebSocket::send`]: accepts the next message once the output queue has space for it. Closing the sink starts
/// the closing handshake with 1000, after all earlier messages.
impl Sink<OwnedMessage> for WebSocket {
    type Error = SendError;

    fn poll_ready(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), SendError>> {
        ready!(tokio::task::coop::poll_proceed(cx)).made_progress();
        self.poll_sent(cx)
    }

    fn start_send(self: Pin<&mut Self>, message: OwnedMessage) -> Result<(), SendError> {
        let this = self.get_mut();
        let WebSocketState::Open(sending) = &mut this.stage else { return Err(SendError::Closed) };
        *sending = this.handle.send_directly(message.as_message())?;
        Ok(())
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), SendError>> {
        self.poll_sent(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), SendError>> {
        ready!(self.poll_sent(cx))?;
        self.close(CloseCode::NORMAL, "");
        Poll::Ready(Ok(()))
    }
}

impl WebSocket {
    /// Waits until the last message is in the output queue, and the queue has space for another.
    fn poll_sent(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), SendError>> {
        let WebSocketState::Open(Some(sending)) = &mut self.stage else { return Poll::Ready(Ok(())) };
        let sent = ready!(Pin::new(sending).poll(cx)).unwrap_or(Err(SendError::Closed));
        self.stage = WebSocketState::Open(None);
        Poll::Ready(sent)
    }
}
