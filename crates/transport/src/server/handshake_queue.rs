//! The new connections that have input, and wait until their worker has time for it. A handshake can cost as much as
//! hundreds of messages, because of the signature of TLS. So a batch serves the open connections first, and limits its
//! time for new ones.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use crate::connection::{Connection, Phase};

/// The time for new connections in a batch that has little else to do.
const MIN_SHARE: Duration = Duration::from_millis(2);
/// With this many waiting connections, the worker accepts no more. They wait in the listener's backlog instead, where
/// their handshake timeout has not begun.
const FULL: usize = 256;

/// Indices of connections, oldest first. As in the lists of `TurnState`, a connection may be gone when its turn comes.
#[derive(Default)]
pub(crate) struct HandshakeQueue(VecDeque<u32>);

impl HandshakeQueue {
    /// Whether the input of `connection` belongs into this queue.
    pub(crate) fn is_for(connection: &Connection) -> bool {
        matches!(connection.phase, Phase::Preamble | Phase::Head)
    }

    /// The time until which a batch may serve the queue. A busy worker gives it as long as the batch has taken so far,
    /// so that new clients still get in.
    pub(crate) fn serve_until(begun: Instant, now: Instant) -> Instant {
        now + now.saturating_duration_since(begun).max(MIN_SHARE)
    }

    pub(crate) fn push(&mut self, index: u32) {
        self.0.push_back(index);
    }

    pub(crate) fn pop(&mut self) -> Option<u32> {
        self.0.pop_front()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.0.len() >= FULL
    }
}
