//! Opens connections without a handshake, over any stream, for example in memory. Nothing here checks the origin, or
//! whether the client may connect: the caller must do this before.

use std::net::IpAddr;
use std::sync::Arc;

use tokio::io::{AsyncRead, AsyncWrite};

use crate::connection::quota::{ConnectionPermit, QuotaExceeded};
use crate::event_loop::opening::Adoption;
use crate::handler::Handler;
use crate::id::WorkerId;
use crate::mount::Upgrade;
use crate::options::SocketOptions;
use crate::stream::{PolledIo, PolledStream, Stream};
use crate::worker::workers::Workers;

/// The error returned when a connection can't be opened. Its handler hasn't been called.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum OpenError {
    /// The server has reached [`Config::max_connections`](crate::Config::max_connections), or has no
    /// [memory](crate::Config::with_memory_bytes) for another client.
    #[error("the server cannot take another connection")]
    Full,
    /// The client's address has reached
    /// its [connection limit](crate::Config::with_max_connections_per_address).
    #[error("too many connections from this address")]
    TooMany,
    /// The worker has stopped.
    #[error("the worker has ended")]
    Closed,
}

impl Upgrade {
    /// Creates a connection that starts out open, with no subprotocol or extensions.
    ///
    /// Pass it to [`Workers::open`]. You're responsible for checking that the client is allowed to connect.
    #[must_use]
    pub fn without_handshake(handler: Box<dyn Handler>, options: Arc<SocketOptions>) -> Self {
        let response = http::Response::new(());
        Self { response, handler, options, deflate: None, request_head: None, client: (None, None) }
    }
}

impl Workers {
    /// Opens a connection over `stream` on the given worker.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use wingbeat_transport::{Context, Handler, Message, SocketOptions};
    /// use wingbeat_transport::mount::Upgrade;
    /// use wingbeat_transport::workers::{OpenError, Workers};
    /// # struct Echo;
    /// # impl Handler for Echo {
    /// #     fn handle_message(&mut self, _: Message<'_>, _: &mut Context<'_>) {}
    /// # }
    ///
    /// fn serve(workers: &Workers, stream: tokio::net::TcpStream) -> Result<(), OpenError> {
    ///     let upgrade = Upgrade::without_handshake(Box::new(Echo), Arc::new(SocketOptions::default()));
    ///     let worker = workers.ids().next().expect("a server has a worker");
    ///     workers.open(worker, upgrade, stream)
    /// }
    /// ```
    ///
    /// The other end must be a WebSocket client that sends frames right away, without a handshake. The usual limits and
    /// timeouts apply. Only the worker reads from and writes to the stream, and input stays in the stream until the
    /// worker is ready for it.
    ///
    /// # Errors
    /// Returns an error if a connection limit is reached or the worker has stopped.
    pub fn open(
        &self,
        worker: WorkerId,
        upgrade: Upgrade,
        stream: impl AsyncRead + AsyncWrite + Send + 'static,
    ) -> Result<(), OpenError> {
        self.open_polled(worker, upgrade, PolledIo::Other(Box::pin(stream)))
    }

    pub(crate) fn open_polled(&self, worker: WorkerId, upgrade: Upgrade, io: PolledIo) -> Result<(), OpenError> {
        let (peer_addr, counted_for) = upgrade.client;
        let permit = self.take_permit(counted_for)?;
        let stream = Stream::Polled(Box::new(PolledStream::new(io, peer_addr, None)));
        let adoption = Adoption { stream, early: Vec::new(), upgrade, peer_addr, permit };
        adoption.post(self, worker, ()).map_err(|_| OpenError::Closed)
    }

    pub(crate) fn take_permit(&self, counted_for: Option<IpAddr>) -> Result<ConnectionPermit, OpenError> {
        self.quota().take_for(counted_for).map_err(|exceeded| match exceeded {
            QuotaExceeded::Server => OpenError::Full,
            QuotaExceeded::Address => OpenError::TooMany,
        })
    }
}
