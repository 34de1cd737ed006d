//! The body of a request, which tells the intake how far it was read.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use hyper::body::Incoming;
use parking_lot::Mutex;

use super::StreamReader;
use crate::mount::http_mount::{BodyError, BoxError};

/// Fails with [`BodyError::Busy`] if the input budget refuses its stream.
pub(crate) struct TrackedBody {
    reader: StreamReader,
    slot: Arc<BodySlot>,
}

/// A refusal empties this slot, which frees the data inside `h2` even if the handler never reads again.
struct BodySlot(Mutex<Option<OpenBody>>);

struct OpenBody {
    incoming: Incoming,
    task: Waker,
}

impl TrackedBody {
    pub(crate) fn new(incoming: Incoming, reader: StreamReader) -> Self {
        let slot = Arc::new(BodySlot(Mutex::new(Some(OpenBody { incoming, task: Waker::noop().clone() }))));
        reader.wake_at_refusal(&slot.clone().into());
        Self { reader, slot }
    }
}

impl Wake for BodySlot {
    fn wake(self: Arc<Self>) {
        let body = self.0.lock().take();
        if let Some(body) = body {
            body.task.wake();
        }
    }
}

impl Body for TrackedBody {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        let busy = || Poll::Ready(Some(Err(BodyError::Busy.into())));
        let mut slot = self.slot.0.lock();
        let Some(body) = &mut *slot else { return busy() };
        body.task.clone_from(cx.waker());
        let polled = Pin::new(&mut body.incoming).poll_frame(cx);
        drop(slot);
        match &polled {
            Poll::Ready(Some(Ok(frame))) => self.reader.note_taken(frame.data_ref().map_or(0, Bytes::len)),
            // Trailers may end the body just before the slot is emptied, but some data is missing.
            Poll::Ready(None) if self.reader.is_refused() => return busy(),
            Poll::Ready(_) => {}
            Poll::Pending => self.reader.note_waiting(),
        }
        polled.map_err(Into::into)
    }

    fn is_end_stream(&self) -> bool {
        self.slot.0.lock().as_ref().is_some_and(|body| body.incoming.is_end_stream())
    }

    fn size_hint(&self) -> SizeHint {
        self.slot.0.lock().as_ref().map(|body| body.incoming.size_hint()).unwrap_or_default()
    }
}
