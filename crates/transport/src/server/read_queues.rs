//! The connections whose input takes long to handle, and waits until their worker has time for it. A handshake can cost
//! as much as hundreds of messages, because of the signature of TLS. So can one read of an upload. A batch therefore serves
//! the connections with little input first, and limits its time for the others.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use crate::clock;
use crate::connection::{Connection, Phase, Volume};

/// The time for each queue in a batch that has little else to do.
const MIN_SHARE: Duration = Duration::from_millis(2);
/// The longest time for a queue of uploads in a batch. A batch that begins with empty queues also reads uploads at once for
/// this long, because a few clients with large messages get more throughput in that order.
const UPLOAD_TIME: Duration = Duration::from_millis(6);
/// With this many waiting handshakes, the worker accepts no more connections. They wait in the listener's backlog instead,
/// where their handshake timeout has not begun.
const MAX_HANDSHAKES: usize = 256;

/// The reason why the input of a connection waits. Each has its own queue, so that uploads delay neither
/// handshakes nor messages of medium size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Costly {
    Handshake,
    Medium,
    Bulk,
}

impl Costly {
    pub(crate) const ALL: [Self; 3] = [Self::Handshake, Self::Medium, Self::Bulk];

    /// Returns `None` if the worker reads `connection` at once.
    #[inline]
    pub(crate) fn of(connection: &Connection) -> Option<Self> {
        match (connection.phase, connection.volume) {
            (Phase::Preamble | Phase::Head, _) => Some(Self::Handshake),
            (_, Volume::Small) => None,
            (_, Volume::Medium) => Some(Self::Medium),
            (_, Volume::Bulk) => Some(Self::Bulk),
        }
    }
}

/// Indices of connections, oldest first. As in the lists of `TurnState`, a connection may be gone when its turn comes.
#[derive(Default)]
pub(crate) struct ReadQueues {
    queues: [VecDeque<u32>; Costly::ALL.len()],
    /// When the batch began, if the queues were empty then.
    prompt_since: Option<Instant>,
}

impl ReadQueues {
    /// The time for a queue in a batch that has `taken` this long for the other connections. A busy worker gives the queue
    /// as much, so that new clients still get in, and uploads still proceed.
    pub(crate) fn share(kind: Costly, taken: Duration) -> Duration {
        if kind == Costly::Handshake { taken.max(MIN_SHARE) } else { taken.clamp(MIN_SHARE, UPLOAD_TIME) }
    }

    #[inline]
    pub(crate) fn begin_batch(&mut self, begun: Instant) {
        self.prompt_since = self.is_empty().then_some(begun);
    }

    /// Queues the connection if its input is costly, unless it waits already. Returns `false` if the caller must read it.
    #[inline]
    pub(crate) fn defer(&mut self, index: u32, connection: &mut Connection) -> bool {
        let Some(kind) = Costly::of(connection) else { return false };
        if kind != Costly::Handshake && self.prompt_since.is_some_and(|begun| clock::now() < begun + UPLOAD_TIME) {
            return false;
        }
        if !std::mem::replace(&mut connection.is_queued, true) {
            self.queues[kind as usize].push_back(index);
        }
        true
    }

    /// The caller must clear the connection's `is_queued`.
    pub(crate) fn pop(&mut self, kind: Costly) -> Option<u32> {
        self.queues[kind as usize].pop_front()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.queues.iter().all(VecDeque::is_empty)
    }

    pub(crate) fn has_space_for_handshakes(&self) -> bool {
        self.queues[Costly::Handshake as usize].len() < MAX_HANDSHAKES
    }
}
