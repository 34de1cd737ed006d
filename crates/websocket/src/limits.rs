//! Limits on what one peer may send (§10.4), with defaults for a public server.

/// Limits on the size of the frames and messages that a peer can send.
///
/// ```
/// use wingbeat_websocket::Limits;
///
/// let limits = Limits::DEFAULT.with_max_message_bytes(64 << 10);
/// assert_eq!(limits.max_message_bytes(), 64 << 10);
/// ```
///
/// `Default` returns [`Limits::DEFAULT`], which is suitable for a public server. An oversized frame or message closes
/// the connection with 1009, and a message with too many fragments closes it with 1008. Sizes are checked when the
/// frame header arrives, before any payload is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Limits {
    pub(crate) max_frame_bytes: usize,
    pub(crate) max_message_bytes: usize,
    pub(crate) max_fragments: u32,
}

impl Limits {
    /// The default limits: at most 8 MiB and 16,384 frames per message.
    pub const DEFAULT: Self = Self { max_frame_bytes: usize::MAX, max_message_bytes: 8 << 20, max_fragments: 16_384 };

    /// Sets the maximum payload size of a data frame, in bytes.
    ///
    /// Default: `usize::MAX`, so only the message limit applies, because most peers send each message as one frame.
    /// Control frames are always limited to 125 bytes (RFC 6455 §5.5).
    #[must_use]
    pub const fn with_max_frame_bytes(self, max_frame_bytes: usize) -> Self {
        Self { max_frame_bytes, ..self }
    }

    /// Sets the maximum size of a message, in bytes.
    ///
    /// Default: 8 MiB. The whole message can arrive in one frame, unless you set a lower limit for frames.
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

    /// Returns the largest payload of one data frame, in bytes.
    #[must_use]
    pub const fn max_frame_bytes(self) -> usize {
        self.max_frame_bytes
    }

    /// Returns the largest message, in bytes.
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
