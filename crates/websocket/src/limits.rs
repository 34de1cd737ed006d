//! Limits on what one peer may send (§10.4), with defaults for a public server.

/// Limits on what one peer may send. `Default` is [`Limits::DEFAULT`], chosen for a public server.
///
/// A frame or message that is too large ends the connection with close code 1009, too many fragments with 1008. The
/// sizes are checked when the header arrives, before any payload is stored.
///
/// ```
/// use wingbeat_websocket::Limits;
///
/// let limits = Limits::DEFAULT.with_max_message_bytes(64 << 10);
/// assert_eq!(limits.max_message_bytes(), 64 << 10);
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Limits {
    pub(crate) max_frame_bytes: usize,
    pub(crate) max_message_bytes: usize,
    pub(crate) max_fragments: u32,
}

impl Limits {
    /// At most 8 MiB per message, in at most 16,384 frames.
    pub const DEFAULT: Self = Self { max_frame_bytes: usize::MAX, max_message_bytes: 8 << 20, max_fragments: 16_384 };

    /// Sets the largest payload of one data frame, in bytes. Default: `usize::MAX`, so that only the limit for messages
    /// applies: most peers send each message in one frame. Control frames have their own limit, 125 (§5.5).
    #[must_use]
    pub const fn with_max_frame_bytes(self, max_frame_bytes: usize) -> Self {
        Self { max_frame_bytes, ..self }
    }

    /// Sets the largest message, in bytes. It may arrive in one frame, unless you set a lower limit for frames.
    /// Default: 8 MiB.
    #[must_use]
    pub const fn with_max_message_bytes(self, max_message_bytes: usize) -> Self {
        Self { max_message_bytes, ..self }
    }

    /// Sets the maximum number of frames in one message, including empty ones. Default: 16,384, which allows 8 MiB in
    /// fragments of 512 bytes.
    #[must_use]
    pub const fn with_max_fragments(self, max_fragments: u32) -> Self {
        Self { max_fragments, ..self }
    }

    /// The largest payload of one data frame, in bytes.
    #[must_use]
    pub const fn max_frame_bytes(self) -> usize {
        self.max_frame_bytes
    }

    /// The largest message, in bytes.
    #[must_use]
    pub const fn max_message_bytes(self) -> usize {
        self.max_message_bytes
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self::DEFAULT
    }
}
