//! Records the beginning of the response body of a refused handshake while the body is forwarded. The record is made
//! when the body is dropped, so that it also exists if the client leaves early.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use hyper::body::Incoming;

/// A forwarded body whose first bytes are recorded. Calls `on_end` with these bytes when the body has ended or is
/// dropped.
pub(super) struct RecordedBody<T: FnOnce(Vec<u8>)> {
    body: Incoming,
    recorded: Vec<u8>,
    max_bytes: usize,
    on_end: Option<T>,
}

impl<T: FnOnce(Vec<u8>) + Unpin> RecordedBody<T> {
    pub(super) fn new(body: Incoming, max_bytes: usize, on_end: T) -> Self {
        Self { body, recorded: Vec::new(), max_bytes, on_end: Some(on_end) }
    }
}

impl<T: FnOnce(Vec<u8>) + Unpin> Body for RecordedBody<T> {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<hyper::Result<Frame<Bytes>>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(cx));
        if let Some(Ok(frame)) = &frame
            && let Some(data) = frame.data_ref()
        {
            let space = self.max_bytes - self.recorded.len();
            self.recorded.extend_from_slice(&data[..data.len().min(space)]);
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl<T: FnOnce(Vec<u8>)> Drop for RecordedBody<T> {
    fn drop(&mut self) {
        if let Some(on_end) = self.on_end.take() {
            on_end(std::mem::take(&mut self.recorded));
        }
    }
}
