//! The recent broadcasts of topics that have a history, so that a client gets what it missed.
//!
//! All topics with history share one order: a message has the same position everywhere, and each worker delivers the
//! messages of its topics in this order. In a cluster, this is the order of the shared log in the broker. A node
//! without an adapter numbers the entries itself, and this folder says "the log" in both cases.
//!
//! ```text
//! broadcast ─► Outbox ─► shared log ─► SharedLogReader ─► Feed ─► FeedQueue ─► WorkerProgress ─► members
//!     └─────────────── without an adapter ────────────────► │                        │
//!                                                     HistoryMemory ─────────────► Replay ─► a client that is behind
//! ```
//!
//! A node has one outbox, one reader and one feed; each worker has a queue and a [`WorkerProgress`]. A client keeps the
//! position of the newest message that it received. When the client joins again, it is a member at once. But the worker
//! sends it no new messages of the history until the replay has sent it all that the worker has delivered. So no
//! message is lost, duplicated or out of order, and the server needs no buffer for the client.
//!
//! Only a cluster needs the folder [`shared_log`], in which a [`LogNode`] appends, reads and trims the log. The log
//! also carries [revocations](shared_log::copies). A history derives the state of a streamed [`answer`] from its messages.
//!
//! A node without an adapter writes the checkpoints of its histories into its state file when it stops.
//!
//! These parts make all decisions, including when to retry and when to give up. They do no IO, and get the time as an
//! argument, so that a simulation can run them with thousands of random schedules. `worker/deliveries.rs` connects them
//! to the workers, `cluster/driver` to the broker, and `multiplexer/recovery.rs` to clients.

mod answer;
mod authors;
mod clock;
mod feed;
mod marks;
mod memory;
mod moment;
mod options;
mod owed_gaps;
mod progress;
mod queue;
mod replay;
mod replayed;
mod request;
mod shared_log;
#[cfg(test)]
mod simulation;
mod standings;
mod state;
mod summary;

pub(crate) use answer::AnswerReport;
#[cfg(feature = "__fuzzing")]
pub(crate) use answer::Piece;
pub(crate) use clock::now;
pub(crate) use feed::{Feed, FeedLoader, FeedSource, KeptBroadcast, SavedLog};
pub(crate) use moment::Moment;
pub use options::History;
pub(crate) use owed_gaps::ListedMember;
pub(crate) use progress::{Excluded, MemberSink, WorkerProgress};
pub(crate) use queue::{Serial, WaitingItems};
pub(crate) use replay::{HistoryAnswer, Replay, ReplayClient};
pub(crate) use request::{HistoryRequest, RecoveryState, gap, not_kept};
pub use shared_log::broker::{LogBounds, LogCapacity, LogEntry, LogLimits, NewEntry};
pub(crate) use shared_log::checkpoints::LogShare;
pub(crate) use shared_log::copies::{RevocationBroadcast, RevocationSource};
pub(crate) use shared_log::entry::LogMessage;
#[cfg(feature = "__fuzzing")]
pub(crate) use shared_log::fuzzed_node::read_control_messages;
pub(crate) use shared_log::node::{
    AppendAnswer, ClusterView, LogNode, ReadAnswer, Readiness, StopWarning, UpkeepAnswer,
};
pub(crate) use shared_log::outbox::{AppendStep, FLUSH_PATIENCE, FlushStep, Outbox, Priority};
pub(crate) use shared_log::reader::{Loss, ReadStep};
pub(crate) use shared_log::upkeep::UpkeepStep;
pub(crate) use state::{HistoryId, Patterns};
pub(crate) use summary::{HistorySummary, KeptMessages};
