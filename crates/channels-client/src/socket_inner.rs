//! Keeps a socket's task running. The task ends when the last [`SocketInner`] is dropped. Each handle of the
//! socket and each channel holds one; the task itself must not, or it would never end.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::watch;

use crate::inbox::Inbox;
use crate::state::SocketState;

/// The shared state of a socket's handles and channels. Dropping the last handle ends the socket.
pub(crate) struct SocketInner {
    pub(crate) inbox: Arc<Inbox>,
    pub(crate) timeout: Duration,
    ids: AtomicU64,
    /// The socket's state as of the last change whose callbacks have all run.
    pub(crate) announced: watch::Receiver<SocketState>,
}

impl SocketInner {
    pub(crate) const fn new(inbox: Arc<Inbox>, timeout: Duration, announced: watch::Receiver<SocketState>) -> Self {
        Self { inbox, timeout, ids: AtomicU64::new(1), announced }
    }

    /// Returns a new id for a channel or a callback.
    pub(crate) fn next_id(&self) -> u64 {
        self.ids.fetch_add(1, Ordering::Relaxed)
    }
}

impl Drop for SocketInner {
    fn drop(&mut self) {
        self.inbox.close();
    }
}
