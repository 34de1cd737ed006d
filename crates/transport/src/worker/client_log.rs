//! Names the client in the log lines about a connection. Only the handler knows the socket id, and it is out of reach
//! during its callbacks. So the line about a limit waits until the batch or the connection ends.

use std::net::{IpAddr, SocketAddr};
use std::panic::{AssertUnwindSafe, catch_unwind};

use tracing::Span;

use crate::connection::ConnectionMut;
use crate::id::ConnectionId;
use crate::observer::limits::{count_limit, log_limit};
use crate::worker::turn::Turn;

/// A log line that waits. The throttle admits one a second for each limit.
pub(crate) struct ReachedLimit {
    id: ConnectionId,
    peer: Option<SocketAddr>,
    limit: &'static str,
    unsaid: u64,
}

/// The span of the lines about a client. It has the highest level, so that it shows wherever a line does.
pub(crate) fn client_span(peer: Option<IpAddr>, socket_id: Option<&str>) -> Span {
    tracing::error_span!("client", peer = peer.map(|peer| tracing::field::display(peer.to_canonical())), socket_id)
}

impl ConnectionMut<'_> {
    /// Counts that the peer has reached `limit`, and logs it at most once a second.
    #[cold]
    pub(crate) fn note_limit(&mut self, limit: &'static str) {
        if let Some(unsaid) = count_limit(limit) {
            let (id, peer) = (self.id(), self.peer_addr());
            self.turn.reached_limits.push(ReachedLimit { id, peer, limit, unsaid });
        }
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

    /// The span for the connection `id`, with the socket id if its handler is there.
    pub(crate) fn client_span(&self, id: ConnectionId, peer: Option<SocketAddr>) -> Span {
        let slot = self.slots.get(id.index as usize).filter(|slot| slot.connection.generation == id.generation);
        // The handler may have panicked before, and left its state incomplete.
        let socket_id = catch_unwind(AssertUnwindSafe(|| slot?.handler.as_ref()?.socket_id())).ok().flatten();
        client_span(peer.map(|peer| peer.ip()), socket_id)
    }
}
