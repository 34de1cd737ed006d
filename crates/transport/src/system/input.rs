//! The result of a read, and the rule for when to read again.

/// What one read has taken from a stream.
///
/// Readiness is edge-triggered. So a stream may have more input, and must be read again without waiting, until a read
/// sets `is_drained` or fails with `WouldBlock`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReadOutcome {
    /// The number of bytes; 0 at the end of the stream.
    pub(crate) count: usize,
    /// This read has found the stream's source empty, and the stream has no buffered input. An earlier empty read does
    /// not count: input may have arrived since, and the kernel reports that only once.
    pub(crate) is_drained: bool,
}
