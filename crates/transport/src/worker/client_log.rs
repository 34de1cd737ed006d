//! Names the client in the log lines about a connection. Only the handler knows the socket id, and it is out of reach
//! during its callbacks. So the line about a limit waits until the batch or the connection ends.

use std::net::{IpAddr, SocketAddr};
use std::panic::{AssertUnwindSafe, catch_unwind};

use tracing::{Level, Span};

use crate::id::ConnectionId;
use crate::observer::limits::{ReachedLimit, log_limit};
use crate::worker::turn::Turn;

/// The span of the lines about a client. It has the lowest usual level that the subscriber shows: some subscribers write
/// a line for each span, which must not look like an error.
pub(crate) fn client_span(peer: Option<IpAddr>, socket_id: Option<&str>) -> Span {
    let peer = peer.map(|peer| tracing::field::display(peer.to_canonical()));
    if tracing::enabled!(Level::INFO) {
        tracing::info_span!("client", peer, socket_id)
    } else if tracing::enabled!(Level::WARN) {
        tracing::warn_span!("client", peer, socket_id)
    } else {
        Span::none()
    }
}

impl Turn {
    /// Writes the lines that wait. Call this between callbacks.
    #[inline]
    pub(crate) fn log_limits(&mut self) {
        if !self.state.reached_limits.is_empty() {
            self.log_waiting_limits();
        }
    }

    #[cold]
    fn log_waiting_limits(&mut self) {
        for ReachedLimit { id, peer, limit, unsaid } in std::mem::take(&mut self.state.reached_limits) {
            self.client_span(id, peer).in_scope(|| log_limit(limit, None, unsaid));
        }
    }

    /// The span for the connection `id`.
    pub(crate) fn client_span(&self, id: ConnectionId, peer: Option<SocketAddr>) -> Span {
        client_span(peer.map(|peer| peer.ip()), self.socket_id(id))
    }

    /// The socket id of a connection, if its handler is there.
    pub(crate) fn socket_id(&self, id: ConnectionId) -> Option<&str> {
        let slot = self.slots.get(id.index as usize).filter(|slot| slot.connection.generation == id.generation);
        // The handler may have panicked before, and left its state incomplete.
        catch_unwind(AssertUnwindSafe(|| slot?.handler.as_ref()?.socket_id())).ok().flatten()
    }
}
