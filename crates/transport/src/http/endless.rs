//! Ends the application's endless responses when the server shuts down.
//!
//! A drain completes all requests. A response that passes on broadcasts never completes, so it would hold up the drain,
//! and the tasks that wait for the last request. Its source cannot end instead, because tasks use the same kind of source
//! and need the last broadcasts. So the source reports that it was polled, and the body that has polled it ends.

use std::cell::Cell;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use http_body::{Body, Frame, SizeHint};

use crate::server::state::ServerState;

thread_local! {
    static WAS_POLLED: Cell<bool> = const { Cell::new(false) };
}

/// For the crates of Wingbeat: a source that never ends has nothing now. If the body of a response has polled it, that body
/// ends once a drain or shutdown has [closed](crate::Workers::closed) the connections.
#[doc(hidden)]
pub fn note_endless_wait() {
    WAS_POLLED.set(true);
}

/// The body of a response of the application.
pub(super) struct MaybeEndless<B> {
    body: B,
    server: Arc<ServerState>,
    /// Only endless bodies have this.
    closed: Option<Pin<Box<dyn Future<Output = ()> + Send>>>,
}

impl<B> MaybeEndless<B> {
    pub(super) fn new(body: B, server: Arc<ServerState>) -> Self {
        Self { body, server, closed: None }
    }
}

impl<B: Body + Unpin> Body for MaybeEndless<B> {
    type Data = B::Data;
    type Error = B::Error;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<B::Data>, B::Error>>> {
        let Self { body, server, closed } = self.get_mut();
        WAS_POLLED.set(false);
        let frame = Pin::new(body).poll_frame(cx);
        if frame.is_ready() || !WAS_POLLED.get() {
            return frame;
        }
        let waiting = closed.get_or_insert_with(|| {
            let workers = server.workers.clone();
            Box::pin(async move { workers.closed().await })
        });
        waiting.as_mut().poll(cx).map(|()| {
            *closed = None;
            None
        })
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
