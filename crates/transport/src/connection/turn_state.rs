//! The state that all connections of a worker share. It is separate from the connections, so that code can borrow it
//! together with one connection. Its lists name connections by their index in the slab. By the time an index is used,
//! its connection may be gone, or a new connection may have the index.
//!
//! A *turn* is one round of the worker's event loop: it handles the input and commands that are ready, and then writes
//! the output that they have caused.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use crate::budget::{InputBudget, OutputBudget};
use crate::connection::deadlines::DeadlineQueue;
use crate::connection::deflate_pools::DeflatePools;
use crate::connection::large_buffers::LargeBuffers;
use crate::connection::pending_line::PendingLine;
use crate::connection::send_credit::SendCredits;
use crate::id::{ConnectionId, WorkerId};
use crate::observer::Observer;
use crate::observer::redaction::Redaction;
use crate::observer::stats::Stats;
use crate::observer::watch::FrameReporter;
use crate::output::answers::AnswerBuffer;
use crate::output::store::OutputStore;

pub(crate) struct TurnState {
    pub(crate) worker: WorkerId,
    /// The write buffer that all connections share. It holds everything that is sent in this turn, back to back. Each
    /// connection's output refers to ranges of it until the output is written.
    pub(crate) cork: Vec<u8>,
    /// The messages that the current callback has sent to its own connection.
    pub(crate) answers: AnswerBuffer,
    /// The output that sockets have not accepted yet. The next field limits its memory.
    pub(crate) store: OutputStore,
    pub(crate) output_budget: OutputBudget,
    pub(crate) input_budget: Arc<InputBudget>,
    /// What other threads may send to the connections of loops without waiting.
    pub(crate) credits: Arc<SendCredits>,
    /// Connections with output that this turn has not written yet.
    pub(crate) touched: VecDeque<u32>,
    /// Connections with a large write that waits for a later turn. Their output is in `store`, not in `cork`.
    pub(crate) postponed: VecDeque<u32>,
    /// Large writes are postponed once `stats.bytes_sent` has reached this value.
    postpones_from: u64,
    /// Connections that may have more input than the last read returned.
    pub(crate) unread: Vec<u32>,
    /// Events that are handled after the current callback.
    pub(crate) events: VecDeque<DeferredEvent>,
    pub(crate) deadlines: DeadlineQueue,
    pub(crate) is_shutting_down: bool,
    pub(crate) pools: DeflatePools,
    pub(crate) large_buffers: LargeBuffers,
    pub(crate) stats: Stats,
    /// Connections whose socket has refused data. The list may contain duplicates, and connections whose socket accepts
    /// data again.
    pub(crate) stalled: Vec<u32>,
    pub(crate) pending_lines: Vec<PendingLine>,
    /// The socket ids of the connections that outlast their handlers. Empty unless the log shows the level `debug`.
    pub(crate) lingering_ids: HashMap<ConnectionId, Box<str>>,
    pub(crate) watcher: FrameReporter,
    /// Masks secrets for the log and the observer.
    pub(crate) redaction: Redaction,
    /// Called with the number of messages whenever messages of a group are dropped.
    pub(crate) drop_listener: Option<Box<dyn Fn(u64)>>,
}

/// How many bytes a worker may write in a turn before it postpones large writes in favour of small ones. Without this
/// limit, small messages would wait for seconds behind large writes to thousands of connections.
const ALLOWANCE_BYTES: u64 = 4 << 20;

/// What the worker has to do for a connection after the current callback.
#[derive(Clone, Copy, Debug)]
pub(crate) enum DeferredEvent {
    /// Call `handle_drained`: the connection is no longer congested, or has dropped messages to report.
    Drained(ConnectionId),
    /// Call `handle_info` of a loop's handler: no more messages will come.
    InputEnds(ConnectionId),
    /// End the connection: its socket has failed, or the server has given it up.
    Lost(ConnectionId),
}

impl TurnState {
    pub(crate) fn new(
        worker: WorkerId,
        deadlines: DeadlineQueue,
        observer: Option<Arc<dyn Observer>>,
        redaction: Redaction,
        output_budget: OutputBudget,
        input_budget: Arc<InputBudget>,
        credits: Arc<SendCredits>,
    ) -> Self {
        Self {
            worker,
            cork: Vec::new(),
            answers: AnswerBuffer::default(),
            // The store needs a fixed size, which must also suit the budget of a server that is full of clients.
            store: OutputStore::new(output_budget.max_bytes().min(output_budget.min_bytes.saturating_mul(2))),
            output_budget,
            input_budget,
            credits,
            touched: VecDeque::new(),
            postponed: VecDeque::new(),
            postpones_from: ALLOWANCE_BYTES,
            unread: Vec::new(),
            events: VecDeque::new(),
            deadlines,
            is_shutting_down: false,
            pools: DeflatePools::default(),
            large_buffers: LargeBuffers::default(),
            stats: Stats::default(),
            stalled: Vec::new(),
            pending_lines: Vec::new(),
            lingering_ids: HashMap::new(),
            watcher: FrameReporter::new(observer),
            redaction,
            drop_listener: None,
        }
    }

    /// Lets the worker write [`ALLOWANCE_BYTES`] more before it postpones large writes.
    #[inline]
    pub(crate) fn renew_allowance(&mut self) {
        self.postpones_from = self.stats.bytes_sent + ALLOWANCE_BYTES;
    }

    /// Whether the worker postpones large writes now. It does not while more than half of its output budget is used:
    /// postponed output counts in that budget, and a worker that exceeds the budget drops slow peers.
    #[inline]
    pub(crate) fn postpones_writes(&self) -> bool {
        self.stats.bytes_sent >= self.postpones_from && self.store.used_bytes() <= self.output_budget.max_bytes() / 2
    }

    /// Whether so much of the output budget is used that no peer that is behind may ask for more. The answers to the
    /// requests that are already read must still fit.
    pub(crate) fn is_output_short(&self) -> bool {
        let used_bytes = self.store.used_bytes();
        used_bytes > self.output_budget.min_bytes / 4 && used_bytes > self.output_budget.max_bytes() / 4
    }

    /// Empties the shared write buffer. Call this only when no connection's output refers to that buffer.
    #[inline]
    pub(crate) fn clear_cork(&mut self) {
        self.cork.clear();
        self.store.forget_cork();
    }
}
