//! The result of a read, with the one rule for when to read again.

/// What one read has taken from a stream.
///
/// Readiness is edge-triggered. So a stream may have more input, and must be read again without waiting, until a read
/// is drained or fails with `WouldBlock`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Input {
    /// The number of bytes; 0 at the end of the stream.
    pub(crate) count: usize,
    /// This very read has found the stream's source empty, and the stream holds nothing back. What an earlier read has
    /// found does not count: input may have arrived since, and its readiness is not reported twice.
    pub(crate) is_drained: bool,
}
