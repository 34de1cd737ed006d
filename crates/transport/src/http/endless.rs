//! Ends the application's endless responses when the server shuts down.
//!
//! A drain completes all requests. A response that passes on broadcasts never completes, so it would hold up the drain,
//! and the tasks that wait for the last request. Its source cannot end instead, because tasks use the same kind of source
//! and need the last broadcasts. So the source reports that it was polled, and the body that has polled it ends.
//!
//! The body ends with an error, because it may be a finite one, which must not look complete to its client.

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
    static WAS_POLLED: Cell<bool> = const { Cell::new(false) };
}

/// For the crates of Wingbeat: a source that never ends has nothing now. If the body of a response has polled it, that body
/// is cut off once a drain or shutdown has [closed](crate::Workers::closed) the connections.
#[doc(hidden)]
pub fn note_endless_wait() {
    WAS_POLLED.set(true);
}

/// The body of a response of the application.
pub(super) struct MaybeEndless<B> {
    body: B,
    server: Arc<ServerState>,
    /// Set from the first wait for an endless source on. Later polls may not reach the source, because combinators such as
    /// `select_all` poll only the streams that were woken.
    closed: Option<Pin<Box<dyn Future<Output = ()> + Send>>>,
    /// Ready when hyper has written the newest data. It discards what it still holds when a body fails.
    written: Option<oneshot::Receiver<()>>,
}

/// Data whose sender is dropped with it.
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

    fn watch(&mut self, data: Bytes) -> Bytes {
        // hyper drops empty data at once, before it has written the earlier data.
        if data.is_empty() {
            return data;
        }
        let (sender, written) = oneshot::channel();
        self.written = Some(written);
        Bytes::from_owner(WatchedData { data, _sender: sender })
    }

    /// Ready when a body that has nothing now must fail.
    fn poll_cut(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let Some(closed) = &mut self.closed else { return Poll::Pending };
        ready!(closed.as_mut().poll(cx));
        self.written.as_mut().map_or(Poll::Ready(()), |written| Pin::new(written).poll(cx).map(drop))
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
            self.closed = Some(Box::pin(maybe_done(async move {
                workers.closed().await;
                // hyper writes the head of a late response meanwhile.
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
