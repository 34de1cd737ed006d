//! Ends the application's endless responses when the server shuts down.
//!
//! A drain waits for all requests to complete. A response that streams broadcasts never completes, so it would delay
//! the drain, and also the tasks that wait for the last request. The source of the broadcasts cannot simply end,
//! because tasks use the same kind of source and need the last broadcasts. So the source reports that it was polled,
//! and the response body that has polled it ends.
//!
//! The body ends with an error, because it may be a finite body, which must not look complete to its client.

use std::cell::Cell;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_util::future::maybe_done;
use http_body::{Body, Frame, SizeHint};
use tokio::sync::oneshot;

use crate::http::application::BodyFailure;
use crate::server::state::ServerState;

thread_local! {
    /// Set by `note_endless_wait`. `poll_frame` clears it before it polls the inner body, and reads it afterwards.
    static WAS_POLLED: Cell<bool> = const { Cell::new(false) };
}

/// For the crates of Wingbeat: reports that a source of data that never ends was polled and had no data. If the body of
/// a response has polled the source, that body is cut off once a drain or shutdown has [closed](crate::workers::Workers::closed)
/// the connections.
pub fn note_endless_wait() {
    WAS_POLLED.set(true);
}

/// Wraps the body of a response of the application, so that a shutdown can cut it off if it waits for data that never
/// ends, such as broadcasts.
pub(super) struct MaybeEndless<B> {
    body: B,
    server: Arc<ServerState>,
    /// Waits until a shutdown has closed the connections. Set when the body first waits for an endless source, and then
    /// kept: later polls may not reach the source, because combinators such as `select_all` poll only the streams that
    /// were woken.
    closed: Option<Pin<Box<dyn Future<Output = ()> + Send>>>,
    /// Ready when hyper has written the newest data. The body must not fail earlier, because hyper then discards its
    /// unwritten data.
    written: Option<oneshot::Receiver<()>>,
}

/// Data of a response. When hyper drops the data after writing it, the dropped `_sender` notifies the body.
struct WatchedData {
    data: Bytes,
    _sender: oneshot::Sender<()>,
}

impl AsRef<[u8]> for WatchedData {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}

impl<B> MaybeEndless<B> {
    pub(super) fn new(body: B, server: Arc<ServerState>) -> Self {
        Self { body, server, closed: None, written: None }
    }

    /// Wraps `data`, so that `written` becomes ready when hyper drops it.
    fn watch(&mut self, data: Bytes) -> Bytes {
        // Empty data cannot signal that everything is written: hyper drops it at once, even before it has written the
        // earlier data.
        if data.is_empty() {
            return data;
        }
        let (sender, written) = oneshot::channel();
        self.written = Some(written);
        Bytes::from_owner(WatchedData { data, _sender: sender })
    }

    /// Ready when a body that waits for data must be cut off: the shutdown has closed the connections, and hyper has
    /// written all earlier data.
    fn poll_cut(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let Some(closed) = &mut self.closed else { return Poll::Pending };
        ready!(closed.as_mut().poll(cx));
        match &mut self.written {
            Some(written) => Pin::new(written).poll(cx).map(drop),
            None => Poll::Ready(()),
        }
    }
}

impl<B: Body<Data = Bytes, Error = BodyFailure> + Unpin> Body for MaybeEndless<B> {
    type Data = Bytes;
    type Error = BodyFailure;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, BodyFailure>>> {
        WAS_POLLED.set(false);
        let frame = Pin::new(&mut self.body).poll_frame(cx);
        if WAS_POLLED.get() && self.closed.is_none() {
            let workers = self.server.workers.clone();
            // `maybe_done` makes it safe to poll this future again after it has finished.
            self.closed = Some(Box::pin(maybe_done(async move {
                workers.closed().await;
                // Yield once, so that hyper can write the head of a response that began after the connections were
                // closed.
                tokio::task::yield_now().await;
            })));
        }
        match frame {
            Poll::Ready(Some(Ok(frame))) if !self.body.is_end_stream() => {
                Poll::Ready(Some(Ok(frame.map_data(|data| self.watch(data)))))
            }
            Poll::Ready(_) => frame,
            Poll::Pending => self.poll_cut(cx).map(|()| Some(Err(BodyFailure("the server is going down".into())))),
        }
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
