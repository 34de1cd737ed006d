//! The body of a request, which tells the intake how far it was read.
//!
//! The `Intake` holds back the data of an HTTP/2 stream until its reader asks for more, so `TrackedBody` reports each
//! read to it. hyper's body lies in a `BodySlot` that both share. Through the slot, the intake can drop the body, or
//! move its data out of `h2`, while the handler is not reading.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use hyper::body::Incoming;
use parking_lot::Mutex;

use super::StreamReader;
use super::entry::ReaderLink;
use crate::mount::http_mount::{BodyError, BoxError};

/// Fails with [`BodyError::Busy`] if the input budget refuses its stream.
pub(crate) struct TrackedBody {
    reader: StreamReader,
    slot: Arc<BodySlot>,
    /// How much was read from the backlog after the stream had failed in hyper.
    rest_bytes: u64,
}

/// A refusal empties this slot, which frees the data inside `h2` even if the handler never reads again.
#[derive(Debug)]
pub(super) struct BodySlot(Mutex<Option<OpenBody>>);

#[derive(Debug)]
struct OpenBody {
    /// The frames that were taken out of `incoming` before the handler asked for them. They still count in the budget.
    ahead: VecDeque<Frame<Bytes>>,
    incoming: Incoming,
    task: Waker,
}

impl TrackedBody {
    pub(crate) fn new(incoming: Incoming, reader: StreamReader) -> Self {
        let body = OpenBody { ahead: VecDeque::new(), incoming, task: Waker::noop().clone() };
        let slot = Arc::new(BodySlot(Mutex::new(Some(body))));
        reader.set_link(ReaderLink::Body(slot.clone()));
        Self { reader, slot, rest_bytes: 0 }
    }

    /// Takes data that came before a reset or the end of the connection, but nothing beyond the `Content-Length`.
    fn take_rest(&mut self) -> Option<Bytes> {
        let max_bytes = self.size_hint().exact().and_then(|bytes| usize::try_from(bytes).ok());
        let piece = self.reader.take_rest(max_bytes.unwrap_or(usize::MAX))?;
        self.rest_bytes += piece.len() as u64;
        Some(piece.into())
    }
}

impl Drop for TrackedBody {
    /// The stream's entry shares the slot, and may live longer. hyper's body must go now, before the reader does.
    fn drop(&mut self) {
        *self.slot.0.lock() = None;
    }
}

impl BodySlot {
    /// Moves all available frames out of `h2` into `ahead`. Returns `Ready` if the stream has ended or failed in `h2`. An
    /// error is not kept, because hyper reports it again at the next read.
    pub(super) fn read_ahead(&self) -> Poll<()> {
        let Some(body) = &mut *self.0.lock() else { return Poll::Pending };
        let mut cx = Context::from_waker(&body.task);
        while let Some(Ok(frame)) = ready!(Pin::new(&mut body.incoming).poll_frame(&mut cx)) {
            body.ahead.push_back(frame);
        }
        Poll::Ready(())
    }

    /// Drops the body, and wakes its handler, whose next read fails with `BodyError::Busy`.
    pub(super) fn clear(&self) {
        let body = self.0.lock().take();
        if let Some(body) = body {
            body.task.wake();
        }
    }
}

impl Body for TrackedBody {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        let busy = || Poll::Ready(Some(Err(BodyError::Busy.into())));
        let mut slot = self.slot.0.lock();
        let Some(body) = &mut *slot else { return busy() };
        body.task.clone_from(cx.waker());
        let polled = match body.ahead.pop_front() {
            Some(frame) => Poll::Ready(Some(Ok(frame))),
            None => Pin::new(&mut body.incoming).poll_frame(cx),
        };
        drop(slot);
        match &polled {
            Poll::Ready(Some(Ok(frame))) => self.reader.note_taken(frame.data_ref().map_or(0, Bytes::len)),
            // The slot was emptied just after this read, and the rest of the data may be lost.
            Poll::Ready(None) if self.reader.is_refused() => return busy(),
            Poll::Ready(_) => {
                if let Some(data) = self.take_rest() {
                    return Poll::Ready(Some(Ok(Frame::data(data))));
                }
            }
            Poll::Pending => self.reader.note_waiting(),
        }
        polled.map_err(Into::into)
    }

    fn is_end_stream(&self) -> bool {
        self.slot.0.lock().as_ref().is_some_and(|body| body.ahead.is_empty() && body.incoming.is_end_stream())
    }

    fn size_hint(&self) -> SizeHint {
        let slot = self.slot.0.lock();
        let Some(body) = &*slot else { return SizeHint::default() };
        let Some(unread_bytes) = body.incoming.size_hint().exact() else { return SizeHint::default() };
        let ahead_bytes: usize = body.ahead.iter().filter_map(Frame::data_ref).map(Bytes::len).sum();
        SizeHint::with_exact(unread_bytes + ahead_bytes as u64 - self.rest_bytes)
    }
}
