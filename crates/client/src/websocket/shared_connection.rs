//! Links a WebSocket to the HTTP `Connection` that opened it. The WebSocket learns when the application closes that
//! connection, and reports its own end to the connection.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

use crate::websocket::end::WebSocketEnd;

pub(crate) struct SharedConnection {
    /// Resolves when the application closes the HTTP connection. `None` after it has resolved.
    closing: Option<Pin<Box<WaitForCancellationFutureOwned>>>,
    handle_end: Box<dyn FnOnce(&WebSocketEnd) + Send>,
}

impl SharedConnection {
    /// The WebSocket sends Close 1001 when `closing` is cancelled, and calls `handle_end` when it has ended. If the
    /// WebSocket is dropped before, `handle_end` is dropped without a call.
    pub(crate) fn new(
        closing: CancellationToken,
        handle_end: impl FnOnce(&WebSocketEnd) + Send + 'static,
    ) -> Box<Self> {
        let closing = Some(Box::pin(closing.cancelled_owned()));
        Box::new(Self { closing, handle_end: Box::new(handle_end) })
    }

    /// Returns `Ready` once, when the application closes the HTTP connection, and `Pending` at all other times.
    pub(super) fn poll_closing(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let Some(closing) = &mut self.closing else { return Poll::Pending };
        std::task::ready!(closing.as_mut().poll(cx));
        self.closing = None;
        Poll::Ready(())
    }

    pub(super) fn handle_end(self, closed: &WebSocketEnd) {
        (self.handle_end)(closed);
    }
}

impl fmt::Debug for SharedConnection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SharedConnection")
    }
}
