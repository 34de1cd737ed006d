//! Queues for connections whose input takes long to handle, and so waits until the worker has time. A handshake can
//! cost as much as hundreds of messages, because TLS computes a signature. One read of an upload can cost as much, and
//! so can a client's first messages, with which it joins its topics and asks for what it has missed. A turn therefore
//! first serves the other connections, and limits its time for the queued ones.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use crate::clock;
use crate::connection::{Connection, InputVolume};

/// The minimum time that a turn may spend reading the connections of each queue, even if the turn has little other
/// work.
const MIN_SHARE: Duration = Duration::from_millis(2);
/// The longest time that a turn spends on one queue of connections that send much. If the queues are empty when a turn
/// begins, the worker also reads such connections at once during the first `UPLOAD_TIME` of the turn. This gives more
/// throughput to a few clients with large messages.
const UPLOAD_TIME: Duration = Duration::from_millis(6);
/// With this many waiting handshakes, the worker accepts no more connections. They wait in the listener's backlog
/// instead, where their handshake timeout has not begun.
const MAX_HANDSHAKES: usize = 256;

/// The kind of input that takes long to handle. Each kind has its own queue, so that uploads delay neither handshakes
/// nor messages of medium size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CostlyInput {
    Handshake,
    /// The first input after the handshake.
    First,
    /// The peer has closed its side. All clients of a proxy that fails do so at once.
    Last,
    /// The connection's `volume` is `InputVolume::Medium`.
    Medium,
    /// The connection's `volume` is `InputVolume::Bulk`, as in an upload.
    Bulk,
}

impl CostlyInput {
    pub(crate) const ALL: [Self; 5] = [Self::Last, Self::Handshake, Self::First, Self::Medium, Self::Bulk];

    /// The kind of input that `connection` has; `None` if the input is small, so that the worker reads it at once.
    #[inline]
    pub(crate) fn of(connection: &Connection) -> Option<Self> {
        match connection.volume {
            _ if connection.life.awaits_request() => Some(Self::Handshake),
            _ if connection.hung_up => Some(Self::Last),
            InputVolume::Unknown => Some(Self::First),
            InputVolume::Small => None,
            InputVolume::Medium => Some(Self::Medium),
            InputVolume::Bulk => Some(Self::Bulk),
        }
    }
}

/// The indices of the connections that wait to be read, oldest first. As in the lists of `TurnState`, a connection may
/// be gone by the time its index is taken out.
#[derive(Default)]
pub(crate) struct ReadQueues {
    queues: [VecDeque<u32>; CostlyInput::ALL.len()],
    /// When the current turn began, if all queues were empty then. For [`UPLOAD_TIME`] from then on, the worker reads
    /// open connections at once instead of queueing them.
    prompt_since: Option<Instant>,
}

impl ReadQueues {
    /// How long a turn may read from the queue for `kind`, after it has spent `taken` on other work. The queue gets as
    /// much time as that work, within limits, so that a busy worker still serves new clients and uploads.
    pub(crate) fn share(kind: CostlyInput, taken: Duration) -> Duration {
        match kind {
            CostlyInput::Handshake | CostlyInput::First | CostlyInput::Last => taken.max(MIN_SHARE),
            CostlyInput::Medium | CostlyInput::Bulk => taken.clamp(MIN_SHARE, UPLOAD_TIME),
        }
    }

    #[inline]
    pub(crate) fn begin_turn(&mut self, begun: Instant) {
        self.prompt_since = self.is_empty().then_some(begun);
    }

    /// Queues the connection if its input is costly, unless it is queued already. Returns `false` if the caller must
    /// read the connection now.
    #[inline]
    pub(crate) fn defer(&mut self, index: u32, connection: &mut Connection) -> bool {
        let Some(kind) = CostlyInput::of(connection) else { return false };
        if kind != CostlyInput::Handshake && self.prompt_since.is_some_and(|begun| clock::now() < begun + UPLOAD_TIME) {
            return false;
        }
        if !std::mem::replace(&mut connection.is_queued, true) {
            self.queues[kind as usize].push_back(index);
        }
        true
    }

    /// Removes the oldest connection from the queue for `kind`. The caller must clear the connection's `is_queued`.
    pub(crate) fn pop(&mut self, kind: CostlyInput) -> Option<u32> {
        self.queues[kind as usize].pop_front()
    }

    pub(crate) fn len(&self) -> usize {
        self.queues.iter().map(VecDeque::len).sum()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.queues.iter().all(VecDeque::is_empty)
    }

    pub(crate) fn has_space_for_handshakes(&self) -> bool {
        self.queues[CostlyInput::Handshake as usize].len() < MAX_HANDSHAKES
    }
}
