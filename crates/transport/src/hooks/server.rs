//! The hidden methods that configure a server, or open a connection without a handshake.

use std::sync::Arc;
use std::time::Duration;

use crate::budget::{Newcomer, ServerMemory};
use crate::in_memory::MemoryStream;
use crate::mount::http_mount::HttpMount;
use crate::mount::{Accept, AnyMount, Request, Upgrade};
use crate::observer::Redaction;
use crate::options::CheckOrigin;
use crate::options::drain::Drainer;
use crate::server::last_task::LastTask;
use crate::workers::{OpenError, WorkerId};
use crate::{Error, Handler, Server, SocketOptions};

#[doc(hidden)]
impl Server {
    /// The memory of the server, in which other crates count their queues and what their clients keep.
    #[must_use]
    pub fn memory(&self) -> &ServerMemory {
        &self.memory
    }

    /// Sets the task that a drain or shutdown runs after the workers have ended. It gets at least `min_time`.
    pub fn set_last_task(&mut self, task: impl Future<Output = ()> + Send + 'static, min_time: Duration) {
        self.last_task = LastTask::new(Box::pin(task), min_time);
    }

    /// Binds the listeners ahead of [`start`](Self::start). Clients that connect in between wait.
    ///
    /// # Errors
    /// Returns an error if an address is in use, or can't be bound.
    pub fn bind(&mut self) -> Result<(), Error> {
        self.bound = Some(self.bind_all(&self.listeners())?);
        Ok(())
    }

    /// Answers requests for `path` with HTTP responses only, never with a WebSocket. `mount` can read the request
    /// bodies. `path` has the same form as in [`mount`](Self::mount).
    #[must_use]
    pub fn http(mut self, path: &str, mount: impl HttpMount) -> Self {
        self.mounts.push((path.to_owned(), AnyMount::Http(Arc::new(mount))));
        self
    }

    /// For the inspector: calls `hook` once the server has started, with the origin of its first TCP listener, such as
    /// `http://127.0.0.1:4000`.
    #[must_use]
    pub fn with_start_hook(mut self, hook: impl FnOnce(Option<String>) + Send + Sync + 'static) -> Self {
        self.start_hook = Some(Box::new(hook));
        self
    }
}

#[doc(hidden)]
impl SocketOptions {
    /// Channels have their own rules for the messages after the server's Close. And like Phoenix, they close a silent
    /// client without a reason.
    #[must_use]
    pub fn for_channels(mut self) -> Self {
        self.is_for_channels = true;
        self
    }

    /// For long polling: the server keeps reading from a peer that is catching up with a burst, because a POST cannot
    /// wait for the end of the burst.
    #[must_use]
    pub fn with_reading_during_bursts(mut self) -> Self {
        self.reads_during_bursts = true;
        self
    }

    /// For long polling: which origins may connect.
    #[must_use]
    pub fn check_origin(&self) -> &CheckOrigin {
        &self.check_origin
    }

    /// Sets what decides how these connections are closed when the server drains.
    #[must_use]
    pub fn with_drainer(mut self, drainer: Arc<dyn Drainer>) -> Self {
        self.drainer = Some(drainer);
        self
    }
}

#[doc(hidden)]
impl Redaction {
    /// Adds the secrets and the subprotocols of `other`. Only the inspector may use this method.
    #[must_use]
    pub fn with_all_of(mut self, other: &Self) -> Self {
        self.names.extend_from_slice(&other.names);
        self.subprotocols.extend_from_slice(&other.subprotocols);
        self
    }
}

#[doc(hidden)]
impl Request {
    /// For server-sent events: the worker whose thread writes the response of an `HttpMount`. `None` in another
    /// server.
    #[must_use]
    pub fn worker(&self) -> Option<WorkerId> {
        self.worker
    }

    /// Checks whether [`open_in_memory`](Self::open_in_memory) would accept a connection of this client now. Call this
    /// first, so that a client beyond a limit causes no other work.
    ///
    /// # Errors
    /// A connection limit is reached.
    pub fn check_limits(&self) -> Result<(), OpenError> {
        if !self.workers.quota().admits(Newcomer::Client) {
            return Err(OpenError::Full);
        }
        self.workers.take_permit(self.counted_for).map(drop)
    }

    /// Opens the connection behind this client's long-poll session or stream of server-sent events. It has the client's
    /// address, and counts towards the limit of that address.
    ///
    /// # Errors
    /// A connection limit is reached, or the worker has ended.
    pub fn open_in_memory(
        &self,
        worker: WorkerId,
        handler: Box<dyn Handler>,
        options: Arc<SocketOptions>,
        stream: MemoryStream,
    ) -> Result<(), OpenError> {
        let mut upgrade = Upgrade::without_handshake(handler, options);
        upgrade.client = (self.peer_addr, self.counted_for);
        self.workers.open_polled(worker, upgrade, stream.into_polled())
    }
}

#[doc(hidden)]
impl Accept {
    /// For long polling: the handler, and the connection's own options if there are any.
    #[must_use]
    pub fn into_parts(self) -> (Box<dyn Handler>, Option<Arc<SocketOptions>>) {
        (self.handler, self.options)
    }
}
