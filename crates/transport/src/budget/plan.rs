//! The table that derives every large limit from the memory of a server.
//!
//! Connections, joins and presences may keep half of the memory. A server without them has four quarters:
//!
//! | quarter | holds |
//! |---|---|
//! | input | the messages of clients, from their first byte until they are handled |
//! | output | the messages that clients have not read yet |
//! | queues | the workers' inboxes, and the queues of brokers, histories and rooms |
//! | the rest | histories and their replays, compressors, the backend's requests, the program, and what the allocator wastes |
//!
//! As clients come, the first three shrink to a sixteenth each. The last one must not shrink, because an allocator wastes
//! the most when large messages come and go between the small blocks of many clients.
//!
//! A server without a stated limit plans its quarters with 1 GiB. Its clients first fill the rest of the machine.

use std::sync::Arc;
use std::sync::atomic::{AtomicIsize, AtomicUsize, Ordering};
use std::time::Duration;

use crate::budget::QueueAccount;

/// The memory of an idle connection. Most of it is in the kernel, which a cgroup counts, too.
pub(crate) const CONNECTION_BYTES: usize = 4 << 10;

/// The additional memory of a connection with TLS.
pub(crate) const TLS_BYTES: usize = 4 << 10;

/// The additional memory of a connection that hyper serves.
pub(crate) const HTTP_CONNECTION_BYTES: usize = 24 << 10;

/// The workers divide the quarter for output among them, but into no more parts than this. A smaller part could not
/// hold the 24 MiB that one connection may queue in a burst.
const MAX_OUTPUT_PARTS: usize = 8;

/// For the crates of Wingbeat: how much memory a server has, and how much of it clients and queues take. Cloning is
/// cheap.
#[derive(Clone, Debug)]
pub struct ServerMemory(Arc<MemoryCounts>);

#[derive(Debug)]
struct MemoryCounts {
    /// The memory from which the quarters follow.
    assumed_bytes: usize,
    /// The stated limit, or else the memory of the machine.
    total_bytes: usize,
    connections: Arc<AtomicUsize>,
    /// The memory that clients keep besides [`CONNECTION_BYTES`] for each connection.
    kept_bytes: AtomicUsize,
    /// The bytes that the input budget holds beyond its smallest size.
    extra_input_bytes: AtomicUsize,
    /// Signed, because a thread may subtract bytes before another thread has added them.
    queued_bytes: AtomicIsize,
}

/// For the crates of Wingbeat: something new that would keep memory. A server that fills up refuses them in this order,
/// so that it can still serve the clients that it has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Newcomer {
    /// A WebSocket, a long-poll session or a stream of server-sent events.
    Client,
    /// A join of a connected client.
    Join,
    /// A presence of a client that has joined.
    Presence,
    /// A TCP connection, which may carry the next poll of a session.
    Connection,
}

/// For the crates of Wingbeat: memory that counts as kept by clients until this value is dropped.
#[derive(Debug)]
pub struct ClientCharge {
    memory: ServerMemory,
    bytes: usize,
}

/// The budget for the output of one worker.
#[derive(Debug)]
pub(crate) struct OutputBudget {
    /// The budget is never smaller than this, however many clients come.
    pub(crate) min_bytes: usize,
    /// `None` if the application has set the budget.
    memory: Option<ServerMemory>,
    parts: usize,
}

impl OutputBudget {
    /// `set_bytes` is the budget that the application has set.
    pub(crate) fn new(memory: &ServerMemory, threads: usize, set_bytes: Option<usize>) -> Self {
        let parts = threads.clamp(1, MAX_OUTPUT_PARTS);
        let min_bytes = set_bytes.unwrap_or(memory.assumed_bytes() / 16 / parts);
        Self { min_bytes, memory: set_bytes.is_none().then(|| memory.clone()), parts }
    }

    pub(crate) fn max_bytes(&self) -> usize {
        self.memory.as_ref().map_or(self.min_bytes, |memory| memory.quarter_bytes() / self.parts)
    }
}

/// The limits.
impl ServerMemory {
    /// When a client that the server has no space for should try again.
    pub const RETRY_AFTER: Duration = Duration::from_secs(5);

    pub(crate) const DEFAULT_BYTES: usize = 1 << 30;

    /// A server that may use `bytes`.
    #[must_use]
    pub fn new(bytes: usize) -> Self {
        Self::on_machine(bytes, bytes)
    }

    pub(crate) fn on_machine(assumed_bytes: usize, total_bytes: usize) -> Self {
        Self(Arc::new(MemoryCounts {
            assumed_bytes,
            total_bytes: total_bytes.max(assumed_bytes),
            connections: Arc::default(),
            kept_bytes: AtomicUsize::new(0),
            extra_input_bytes: AtomicUsize::new(0),
            queued_bytes: AtomicIsize::new(0),
        }))
    }

    /// The stated limit. Without one: 1 GiB, or the memory of a smaller machine.
    #[must_use]
    pub fn assumed_bytes(&self) -> usize {
        self.0.assumed_bytes
    }

    /// The memory of clients from which the server refuses `newcomer`.
    #[must_use]
    pub fn max_client_bytes(&self, newcomer: Newcomer) -> usize {
        let spared_bytes = match newcomer {
            Newcomer::Client => self.assumed_bytes() / 16,
            Newcomer::Join => self.assumed_bytes() / 32,
            Newcomer::Presence => self.assumed_bytes() / 64,
            Newcomer::Connection => 0,
        };
        self.0.total_bytes - self.assumed_bytes() / 2 - spared_bytes
    }

    /// The present size of each of the first three quarters. It shrinks to a sixteenth of the memory as clients come.
    #[must_use]
    pub fn quarter_bytes(&self) -> usize {
        let left_bytes = self.0.total_bytes.saturating_sub(self.client_bytes());
        let taken_bytes = self.assumed_bytes().saturating_sub(left_bytes).min(self.assumed_bytes() / 2);
        // When clients have taken half of the memory, this subtracts three sixteenths, and leaves one.
        self.assumed_bytes() / 4 - taken_bytes / 8 * 3
    }

    /// The budget for the bodies of the backend's requests.
    pub(crate) fn backend_bytes(&self) -> usize {
        self.assumed_bytes() / 8
    }

    /// The default memory for the compressors of connections with context takeover.
    pub(crate) fn compression_bytes(&self) -> usize {
        (self.0.total_bytes / 16).max(16 << 20)
    }

    /// The memory for a history whose size the application has not set.
    #[must_use]
    pub fn history_bytes(&self) -> usize {
        self.assumed_bytes() / 16
    }

    /// The memory for the messages of histories that stay encoded for returning clients. It shrinks with the quarters.
    #[must_use]
    pub fn replay_bytes(&self) -> usize {
        self.quarter_bytes() / 2
    }

    /// Warns if `limit`, which a user has set, allows `bytes` while the server has only `max_bytes` for it.
    pub fn warn_unless_fits(limit: &str, bytes: usize, max_bytes: usize) {
        if bytes > max_bytes {
            tracing::warn!(
                limit,
                needs_mib = bytes.div_ceil(1 << 20),
                has_mib = max_bytes >> 20,
                "a limit does not fit into the server's memory; lower it, or give the server more and set WINGBEAT_MEMORY"
            );
        }
    }
}

/// The counts.
impl ServerMemory {
    /// The memory that connections, joins and presences keep. This is an estimate.
    #[must_use]
    pub fn client_bytes(&self) -> usize {
        let connection_bytes = self.0.connections.load(Ordering::Relaxed).saturating_mul(CONNECTION_BYTES);
        connection_bytes.saturating_add(self.0.kept_bytes.load(Ordering::Relaxed))
    }

    /// Whether the server has the memory to admit `newcomer`.
    #[must_use]
    pub fn has_space_for(&self, newcomer: Newcomer) -> bool {
        // Admitted messages keep their memory when their quarter shrinks, so the last clients must wait for them.
        let extra_bytes =
            if newcomer == Newcomer::Connection { 0 } else { self.0.extra_input_bytes.load(Ordering::Relaxed) };
        self.client_bytes().saturating_add(extra_bytes) < self.max_client_bytes(newcomer)
    }

    /// Records how much the input budget holds.
    pub(super) fn note_input(&self, bytes: usize) {
        let sixteenth = self.assumed_bytes() / 16;
        self.0.extra_input_bytes.store(bytes.saturating_sub(sixteenth).min(3 * sixteenth), Ordering::Relaxed);
    }

    /// Counts `bytes` as kept by clients, until they are [released](Self::release).
    pub fn keep(&self, bytes: usize) {
        self.0.kept_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Undoes [`keep`](Self::keep).
    pub fn release(&self, bytes: usize) {
        let before = self.0.kept_bytes.fetch_sub(bytes, Ordering::Relaxed);
        debug_assert!(before >= bytes, "{bytes} bytes are released, but only {before} were kept");
    }

    /// As [`keep`](Self::keep), until the result is dropped.
    #[must_use]
    pub fn charge(&self, bytes: usize) -> ClientCharge {
        self.keep(bytes);
        ClientCharge { memory: self.clone(), bytes }
    }

    /// The account for a new queue.
    #[must_use]
    pub fn queue(&self) -> QueueAccount {
        QueueAccount::new(self.clone())
    }

    /// The size of all queues.
    #[must_use]
    pub fn queued_bytes(&self) -> usize {
        self.0.queued_bytes.load(Ordering::Relaxed).try_into().unwrap_or(0)
    }

    pub(super) fn change_queued(&self, bytes: isize) {
        self.0.queued_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// The number of connections, which `ConnectionQuota` counts.
    pub(crate) fn connections(&self) -> Arc<AtomicUsize> {
        self.0.connections.clone()
    }
}

/// A server with a limit of 1 GiB.
impl Default for ServerMemory {
    fn default() -> Self {
        Self::new(Self::DEFAULT_BYTES)
    }
}

impl Drop for ClientCharge {
    fn drop(&mut self) {
        self.memory.release(self.bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    #[test]
    fn clients_input_output_and_queues_always_leave_a_quarter_of_the_memory() {
        let memory = ServerMemory::new(256 * MIB);
        while memory.has_space_for(Newcomer::Connection) {
            assert!(memory.client_bytes() + 3 * memory.quarter_bytes() <= 192 * MIB);
            memory.keep(MIB);
        }
        assert_eq!((memory.client_bytes(), memory.quarter_bytes()), (128 * MIB, 16 * MIB));
    }

    #[test]
    fn without_a_limit_clients_fill_the_machine_and_the_quarters_stay() {
        let memory = ServerMemory::on_machine(1024 * MIB, 3072 * MIB);
        memory.keep(2048 * MIB);
        assert!(memory.has_space_for(Newcomer::Client));
        assert_eq!(memory.quarter_bytes(), 256 * MIB);
        memory.keep(448 * MIB);
        assert!(!memory.has_space_for(Newcomer::Client) && memory.has_space_for(Newcomer::Join));
    }

    #[test]
    fn the_output_budget_follows_the_memory_unless_it_is_set() {
        for (memory_mib, threads, mib) in [(1024, 1, 256), (1024, 64, 32), (512, 2, 64), (512, 64, 16)] {
            let memory = ServerMemory::new(memory_mib * MIB);
            assert_eq!(OutputBudget::new(&memory, threads, None).max_bytes(), mib * MIB);
            assert_eq!(OutputBudget::new(&memory, threads, Some(7)).max_bytes(), 7);
        }
    }
}
