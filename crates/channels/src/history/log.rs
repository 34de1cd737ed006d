//! The entries and the bounds of a broker's shared log.

use bytes::Bytes;

/// The offsets of the entries in a log. They start at 1 and have no gaps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogBounds {
    /// The oldest entry in the log. If it is empty, the offset of the next entry.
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
