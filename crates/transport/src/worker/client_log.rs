//! Names the client in the log lines about a connection. Only the handler has the socket id, and the handler is
//! borrowed during its callbacks. So a line about a reached limit waits until the turn or the connection ends.

use std::net::{IpAddr, SocketAddr};
use std::panic::{AssertUnwindSafe, catch_unwind};

use tracing::{Level, Span};

use crate::id::ConnectionId;
use crate::observer::limits::{ReachedLimit, log_limit};
use crate::worker::turn::Turn;

/// The span for the log lines about a client. Its level is INFO if the subscriber shows that, else WARN. It is never
/// ERROR, because some subscribers write a line for each span, which must not look like an error.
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
    /// Writes the pending log lines about limits that clients have reached. Call this between callbacks.
    #[inline]
    pub(crate) fn log_limits(&mut self) {
        if !self.state.reached_limits.is_empty() {
            self.log_waiting_limits();
        }
    }

    #[cold]
    fn log_waiting_limits(&mut self) {
        for ReachedLimit { id, peer, limit, suppressed } in std::mem::take(&mut self.state.reached_limits) {
            self.client_span(id, peer).in_scope(|| log_limit(limit, None, suppressed));
        }
    }

    /// The span for the connection `id`.
    pub(crate) fn client_span(&self, id: ConnectionId, peer: Option<SocketAddr>) -> Span {
        client_span(peer.map(|peer| peer.ip()), self.socket_id(id))
    }

    /// The socket id of a connection; `None` if its handler has none, is gone, or is in a callback.
    pub(crate) fn socket_id(&self, id: ConnectionId) -> Option<&str> {
        let slot = self.slots.get(id.index as usize).filter(|slot| slot.connection.generation == id.generation);
        // `socket_id` may panic, because an earlier panic may have left the handler's state inconsistent.
        catch_unwind(AssertUnwindSafe(|| slot?.handler.as_ref()?.socket_id())).ok().flatten()
    }
}
