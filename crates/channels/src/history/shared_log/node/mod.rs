//! The state machine of a node in the shared log. It decides whether the node is ready, what it may write, and whether
//! it may stop. This folder does no IO.
//!
//! A caller runs three loops. Each asks the [`LogNode`] for a step, makes the call to the broker that the step names,
//! and reports the answer. So up to three calls are under way at once. `cluster/driver` runs these loops with a real
//! broker, and `history/simulation` with a simulated one.
//!
//! | loop                      | asks          | reports         | file             |
//! |---------------------------|---------------|-----------------|------------------|
//! | appends entries           | `poll_append` | `handle_append` | `appending.rs`   |
//! | reads entries             | `poll_read`   | `handle_read`   | `reading.rs`     |
//! | keeps the log in its size | `poll_upkeep` | `handle_upkeep` | `maintaining.rs` |
//!
//! The node has two states, which change independently: its [`Readiness`] and its [`Shutdown`]. `tests.rs` has a table
//! of what happens in each state.
//!
//! The reader is *in step* with the broker once it has read the old entries. After a failed read, it is in step again
//! only when it has made sure that the broker still has the same log.

mod appending;
mod maintaining;
mod readiness;
mod reading;
mod shutdown;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use wingbeat_base::SeededRandom;

pub(crate) use self::appending::AppendAnswer;
pub(crate) use self::maintaining::UpkeepAnswer;
pub(crate) use self::readiness::Readiness;
pub(crate) use self::reading::ReadAnswer;
use self::shutdown::Shutdown;
pub(crate) use self::shutdown::StopWarning;
use super::broker::LogLimits;
use super::outbox::Outbox;
use super::reader::SharedLogReader;
use super::upkeep::LogUpkeep;
use crate::history::feed::Feed;
use crate::history::summary::HistorySummary;

/// A node's part in the shared log; see the [module](self). A `C` reports the result to the sender of a message.
pub(crate) struct LogNode<C> {
    readiness: Readiness,
    shutdown: Shutdown,
    /// The histories and revocations that the node has read.
    feed: Arc<Feed>,
    /// The outbox has a lock of its own, so that workers never wait while the node encodes a checkpoint.
    outbox: Arc<Mutex<Outbox<C>>>,
    reader: SharedLogReader,
    upkeep: LogUpkeep,
    /// The limits of the latest plan for an append.
    limits: Option<LogLimits>,
    /// The ids of entries must be unique, but they are no secret. So they need no system call.
    entry_ids: SeededRandom,
}

/// The facts that a node learns outside the log: from its adapter, and from the announcements of the other nodes.
pub(crate) trait ClusterView {
    /// Whether the other nodes have had time to announce themselves. It never becomes `false` again.
    fn have_nodes_answered(&self) -> bool;

    /// The number of running nodes, including this one.
    fn node_count(&self) -> usize;

    /// The largest share of the broker that another running node relies on, or 0.
    fn others_share_bytes(&self) -> usize;

    /// The histories of the other running nodes.
    fn others_histories(&self) -> Vec<HistorySummary>;

    /// The size of the largest message that the broker takes.
    fn max_envelope_bytes(&self) -> usize;

    /// Whether the adapter is connected to the broker.
    fn is_connected(&self) -> bool;

    /// The size of the largest entry that the broker and the log's share allow.
    fn max_entry_bytes(&self, feed: &Feed) -> usize {
        self.max_envelope_bytes().min(feed.max_entry_bytes())
    }
}

impl<C> LogNode<C> {
    /// A node that has read nothing yet. The log keeps its entries at least for `min_age`, whatever the histories.
    pub(crate) fn new(feed: Arc<Feed>, min_age: Duration, seed: u64, now: Instant) -> Self {
        let max_age = feed.patterns().max_age().max(min_age);
        let outbox = Outbox::new(max_age, feed.context().memory.queue(), now);
        Self {
            readiness: Readiness::ReadingOld,
            shutdown: Shutdown::Running,
            feed,
            reader: SharedLogReader::new(&outbox, now),
            outbox: Arc::new(Mutex::new(outbox)),
            upkeep: LogUpkeep::new(now),
            limits: None,
            entry_ids: SeededRandom::new(seed),
        }
    }

    pub(crate) fn readiness(&self) -> Readiness {
        self.readiness
    }

    /// The queue into which senders put their messages.
    pub(crate) fn outbox(&self) -> &Arc<Mutex<Outbox<C>>> {
        &self.outbox
    }

    /// Both the loop that reads and the loop that appends call this, because either may wait long for the broker.
    fn update_readiness(&mut self, cluster: &impl ClusterView, now: Instant) {
        let awaits_checkpoint = |since| self.feed.state().checkpoints.awaits_checkpoint(since, now);
        self.readiness = if self.reader.has_read_old() {
            self.readiness.after_old_entries(cluster.have_nodes_answered(), awaits_checkpoint, now)
        } else {
            self.readiness.during_old_entries()
        };
    }
}
