//! The entries, the bounds and the limits of a broker's shared log.

use std::time::Duration;

use bytes::Bytes;

/// The offsets of the entries in a log. They start at 1 and have no gaps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogBounds {
    /// The offset of the oldest entry in the log. If the log is empty, the offset of the next entry.
    pub first: u64,
    /// The newest entry that was ever appended, or 0.
    pub last: u64,
}

/// An entry of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEntry {
    /// The position in the log.
    pub offset: u64,
    /// The bytes that were appended.
    pub entry: Bytes,
}

/// An entry that a node wants to [append](crate::pubsub::SharedLog::append_many).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NewEntry {
    /// The number by which the broker recognises a repeated append.
    pub id: u64,
    /// The bytes to append.
    pub entry: Bytes,
    /// Whether only this node uses the id, and only until the entry is confirmed. If the first attempt succeeds, the
    /// broker need not remember such an id.
    pub has_private_id: bool,
    /// Whether the entry is no broadcast, but one that nodes need to keep the log usable, such as the checkpoint before
    /// a [trim](crate::pubsub::SharedLog::trim). A full broker should accept such an entry if it can.
    pub frees_space: bool,
}

impl NewEntry {
    /// Creates an entry whose flags are `false`.
    #[must_use]
    pub const fn new(id: u64, entry: Bytes) -> Self {
        Self { id, entry, has_private_id: false, frees_space: false }
    }
}

/// How much a broker can store. `None` means that there is no limit, or that the adapter does not know it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogCapacity {
    /// The space that the log shares with the broker's other data, in bytes. By default, nodes use up to half of it.
    pub broker_bytes: Option<usize>,
    /// The size at which the broker drops the oldest entries even if nodes set higher [limits](LogLimits), in bytes.
    pub log_bytes: Option<usize>,
    /// The size of the largest entry that the broker stores, in bytes.
    pub entry_bytes: Option<usize>,
}

/// How much of a log a broker has to keep. The limits do not include the broker's own overhead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogLimits {
    /// For how long entries are kept.
    pub max_age: Duration,
    /// The size of all entries, in bytes. Beyond it the broker drops the oldest ones.
    pub max_bytes: usize,
    /// The entries from this offset on may hold the last copy of a revocation. If the broker can, it keeps them even
    /// beyond `max_bytes`. The offset changes often.
    pub keep_from: Option<u64>,
}

impl LogLimits {
    /// Creates limits, which only tests of adapters need to do. An endpoint computes the limits from its histories.
    #[must_use]
    pub const fn new(max_age: Duration, max_bytes: usize) -> Self {
        Self { max_age, max_bytes, keep_from: None }
    }
}

/// The bounds of the interval at which a node with nothing to send appends an empty entry, so that the log never
/// becomes empty.
const MIN_QUIET: Duration = Duration::from_secs(10);
const MAX_QUIET: Duration = Duration::from_secs(600);

/// The interval at which a node with nothing to send appends an empty entry, in a log that keeps its entries for
/// `max_age`.
pub(super) fn max_quiet(max_age: Duration) -> Duration {
    (max_age / 3).clamp(MIN_QUIET, MAX_QUIET)
}
