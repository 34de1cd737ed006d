//! The entries, the bounds and the limits of a broker's shared log.

use std::time::Duration;

use bytes::Bytes;

/// The range of offsets in a log. Offsets start at 1 and have no gaps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogBounds {
    /// The offset of the oldest entry in the log. If the log is empty, the offset of the next entry.
    pub first: u64,
    /// The offset of the newest entry ever appended, or 0 if there has been none.
    pub last: u64,
}

/// An entry in a log.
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
    /// The ID that the broker uses to detect a duplicate append.
    pub id: u64,
    /// The bytes to append.
    pub entry: Bytes,
    /// Whether the ID is used only by this node, and only until the entry is confirmed. If the first attempt succeeds,
    /// the broker doesn't need to remember a private ID.
    pub has_private_id: bool,
    /// Whether nodes need this entry to keep the log usable. Such an entry isn't a broadcast: one example is the
    /// checkpoint before a [trim](crate::pubsub::SharedLog::trim). A full broker should still accept it if possible.
    pub frees_space: bool,
}

impl NewEntry {
    /// Creates an entry with both flags set to `false`.
    #[must_use]
    pub const fn new(id: u64, entry: Bytes) -> Self {
        Self { id, entry, has_private_id: false, frees_space: false }
    }
}

/// How much a broker can store. A field is `None` if there's no limit or the adapter doesn't know it.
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

/// How much of a log the broker must keep. The limits don't include the broker's own overhead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogLimits {
    /// How long to keep each entry.
    pub max_age: Duration,
    /// The maximum total size of the entries, in bytes. Above this limit, the broker drops the oldest ones.
    pub max_bytes: usize,
    /// The offset from which entries may hold the last copy of a revocation. If possible, the broker keeps these
    /// entries even when the log exceeds `max_bytes`. This offset changes often.
    pub keep_from: Option<u64>,
}

impl LogLimits {
    /// Creates limits for testing an adapter. Outside of tests, the endpoint calculates the limits from its histories.
    #[must_use]
    pub const fn new(max_age: Duration, max_bytes: usize) -> Self {
        Self { max_age, max_bytes, keep_from: None }
    }
}

/// The bounds of the interval at which a node with nothing to send appends an empty entry, so that the log never
/// becomes empty.
const MIN_QUIET: Duration = Duration::from_secs(10);
const MAX_QUIET: Duration = Duration::from_mins(10);

/// The interval at which a node with nothing to send appends an empty entry, in a log that keeps its entries for
/// `max_age`.
pub(super) fn max_quiet(max_age: Duration) -> Duration {
    (max_age / 3).clamp(MIN_QUIET, MAX_QUIET)
}
