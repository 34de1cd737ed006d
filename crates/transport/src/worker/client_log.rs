//! Names the client in the log lines about a connection. Only the handler has the socket id, and the handler is
//! borrowed during its callbacks. So such a line waits until the turn or the connection ends.

use std::net::{IpAddr, SocketAddr};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use tracing::{Level, Span};

use crate::connection::pending_line::{ClientEvent, PendingLine};
use crate::handler::Handler;
use crate::id::ConnectionId;
use crate::observer::limits::log_limit;
use crate::worker::turn::Turn;

/// An extension of a mount's HTTP response: the socket id of its client, for the log lines about the response.
#[derive(Clone, Debug)]
pub struct ResponseSocketId(pub Arc<String>);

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
    /// Writes the pending log lines. Call this between callbacks.
    #[inline]
    pub(crate) fn log_pending(&mut self) {
        if !self.state.pending_lines.is_empty() {
            self.write_pending_lines();
        }
    }

    #[cold]
    fn write_pending_lines(&mut self) {
        // The lines are about connections, and `RUST_LOG` selects them under that name.
        const TARGET: &str = "wingbeat_transport::connection";
        for PendingLine { id, peer, event } in std::mem::take(&mut self.state.pending_lines) {
            let socket_id = self.socket_id(id);
            match event {
                ClientEvent::Limit { limit, suppressed } => {
                    self.client_span(id, peer).in_scope(|| log_limit(limit, None, suppressed));
                }
                ClientEvent::FullOutput { messages } => {
                    tracing::trace!(target: TARGET, connection = %id, messages, socket_id, "the output is full");
                }
                ClientEvent::Timeout(timer) => {
                    tracing::debug!(target: TARGET, connection = %id, ?timer, socket_id, "the server stops waiting for the peer");
                }
                ClientEvent::Closing => self.tell_closing(id),
                ClientEvent::Violation(error) => {
                    tracing::debug!(target: TARGET, connection = %id, %error, socket_id, "the peer broke the protocol");
                }
            }
        }
    }

    fn tell_closing(&mut self, id: ConnectionId) {
        if let Some(slot) = self.slots.get_mut(id.index as usize)
            && slot.connection.generation == id.generation
            && let Some(handler) = &mut slot.handler
        {
            handler.note_closing(&slot.connection.life.unanswered());
        }
    }

    /// The span for the connection `id`.
    pub(crate) fn client_span(&self, id: ConnectionId, peer: Option<SocketAddr>) -> Span {
        client_span(peer.map(|peer| peer.ip()), self.socket_id(id))
    }

    /// The socket id of a connection; `None` if its handler has none, or is in a callback.
    pub(crate) fn socket_id(&self, id: ConnectionId) -> Option<&str> {
        if let Some(socket_id) = self.state.lingering_ids.get(&id) {
            return Some(socket_id);
        }
        let slot = self.slots.get(id.index as usize).filter(|slot| slot.connection.generation == id.generation);
        socket_id_of(slot?.handler.as_deref()?)
    }
}

/// `Handler::socket_id` may panic, for example because an earlier panic has left the handler's state inconsistent.
pub(crate) fn socket_id_of(handler: &dyn Handler) -> Option<&str> {
    catch_unwind(AssertUnwindSafe(|| handler.socket_id())).ok().flatten()
}
