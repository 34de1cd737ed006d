//! Wraps the stream of a WebSocket to report its frames to an observer, without a change to the bytes.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use wingbeat_websocket::Direction;
use wingbeat_websocket::hooks::FrameFinder;

use super::event::{ObserverEvent, StreamId};
use super::options::Observer;
use crate::dial::Io;

pub(super) struct ObservedStream {
    stream: Box<dyn Io>,
    id: StreamId,
    observer: Observer,
    received: FrameFinder,
    sent: FrameFinder,
}

impl ObservedStream {
    /// `early` are the bytes that followed the response to the handshake.
    pub(super) fn new(stream: Box<dyn Io>, id: StreamId, observer: Observer, early: &[u8]) -> Self {
        let received = FrameFinder::default();
        let sent = FrameFinder::default();
        let mut observed = Self { stream, id, observer, received, sent };
        observed.handle_input(early);
        observed
    }

    fn handle_input(&mut self, bytes: &[u8]) {
        let Self { id, observer, received, .. } = self;
        received.find_all(bytes, |frame| observer.notify(&ObserverEvent::Frame(*id, Direction::Received, &frame)));
    }
}

impl AsyncRead for ObservedStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(cx, buffer))?;
        self.handle_input(&buffer.filled()[before..]);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for ObservedStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let count = ready!(Pin::new(&mut self.stream).poll_write(cx, bytes))?;
        let Self { id, observer, sent, .. } = &mut *self;
        sent.find_all(&bytes[..count], |frame| observer.notify(&ObserverEvent::Frame(*id, Direction::Sent, &frame)));
        Poll::Ready(Ok(count))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
