//! Errors, by who caused them: the peer ([`ProtocolError`]) or the caller ([`SendError`]). The peer receives the text
//! of a `ProtocolError` as the reason of the Close, which is truncated to 123 bytes.

use crate::close::CloseCode;

/// The error returned when the peer violates the protocol or exceeds a limit.
///
/// The connection can't continue. Call [`Connection::fail`](crate::Connection::fail), send the output, and close the
/// TCP connection (§7.1.7).
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ProtocolError {
    /// A reserved bit is set that no negotiated extension uses in this frame. The value is the first byte of the frame.
    #[error("reserved bits are set in the first byte {0:#04x} that have no meaning there (RFC 6455 §5.2)")]
    ReservedBits(u8),
    /// The opcode is one of 3-7 or 11-15.
    #[error("opcode {0:#x} is reserved (RFC 6455 §5.2)")]
    ReservedOpcode(u8),
    /// A client's frame came without a mask.
    #[error("a client's frame is not masked (RFC 6455 §5.1)")]
    NotMasked,
    /// A server's frame came with a mask.
    #[error("a server's frame is masked (RFC 6455 §5.1)")]
    Masked,
    /// The length is not encoded in the fewest possible bytes.
    #[error("length {0} is not in its shortest form (RFC 6455 §5.2)")]
    LengthNotMinimal(u64),
    /// The top bit of the 64-bit length is set.
    #[error("length {0:#x} has its top bit set (RFC 6455 §5.2)")]
    LengthOverflow(u64),
    /// A control frame carries more than 125 bytes.
    #[error("a control frame carries more than 125 bytes (RFC 6455 §5.5)")]
    ControlTooLong,
    /// A control frame is a fragment: its FIN bit is not set.
    #[error("a control frame is fragmented (RFC 6455 §5.5)")]
    ControlFragmented,
    /// A continuation frame arrived, but no fragmented message is incomplete.
    #[error("a continuation frame without a message to continue (RFC 6455 §5.4)")]
    UnexpectedContinuation,
    /// A text or binary frame arrived before the previous message was complete.
    #[error("a new message before the last one ended (RFC 6455 §5.4)")]
    MessageNotFinished,
    /// The frame is larger than [`Limits::with_max_frame_bytes`](crate::Limits::with_max_frame_bytes).
    #[error("a frame of more than {limit} bytes (RFC 6455 §10.4)")]
    FrameTooBig {
        /// The limit, in bytes.
        limit: usize,
    },
    /// The message is larger than [`Limits::with_max_message_bytes`](crate::Limits::with_max_message_bytes).
    #[error("a message of more than {limit} bytes (RFC 6455 §10.4)")]
    MessageTooBig {
        /// The limit, in bytes.
        limit: usize,
    },
    /// The message has more frames than [`Limits::with_max_fragments`](crate::Limits::with_max_fragments).
    #[error("a message in more than {limit} fragments (RFC 6455 §10.4)")]
    TooManyFragments {
        /// The limit, in frames.
        limit: u32,
    },
    /// A text message is not UTF-8. Characters that are split between fragments are valid.
    #[error("a text message is not UTF-8 (RFC 6455 §8.1)")]
    InvalidUtf8,
    /// A compressed message is not a complete DEFLATE stream.
    #[error("a compressed message does not inflate (RFC 7692 §7.2.2)")]
    InvalidDeflate,
    /// A compressed message has far more final DEFLATE blocks than its size justifies. Each one is expensive to
    /// decompress.
    #[error("a compressed message has too many final blocks for its size")]
    TooManyFinalBlocks,
    /// A compressed message inflates by a larger factor than `DeflateConfig::with_max_ratio` allows.
    #[error("a compressed message is more than {limit} times as large as it came")]
    RatioTooHigh {
        /// The limit: inflated size divided by compressed size.
        limit: u32,
    },
    /// The payload of a Close has one byte; a code needs two.
    #[error("a Close carries one byte, neither nothing nor a code (RFC 6455 §5.5.1)")]
    CloseTooShort,
    /// A Close has a code that must not be sent.
    #[error("close code {0} must not be sent (RFC 6455 §7.4)")]
    InvalidCloseCode(u16),
    /// The reason of a Close is not UTF-8.
    #[error("the reason of a Close is not UTF-8 (RFC 6455 §5.5.1, §8.1)")]
    InvalidCloseReason,
}

impl ProtocolError {
    /// Returns the close code that tells the peer about this error (§7.4.1).
    pub const fn close_code(&self) -> CloseCode {
        match self {
            Self::ReservedBits(_)
            | Self::ReservedOpcode(_)
            | Self::NotMasked
            | Self::Masked
            | Self::LengthNotMinimal(_)
            | Self::LengthOverflow(_)
            | Self::ControlTooLong
            | Self::ControlFragmented
            | Self::UnexpectedContinuation
            | Self::MessageNotFinished
            | Self::CloseTooShort
            | Self::InvalidCloseCode(_) => CloseCode::PROTOCOL_ERROR,
            Self::FrameTooBig { .. } | Self::MessageTooBig { .. } | Self::RatioTooHigh { .. } => CloseCode::TOO_BIG,
            Self::TooManyFragments { .. } | Self::TooManyFinalBlocks => CloseCode::POLICY,
            Self::InvalidUtf8 | Self::InvalidCloseReason | Self::InvalidDeflate => CloseCode::INVALID_PAYLOAD,
        }
    }
}

/// The error returned when you try to send something that the protocol forbids. Nothing was appended to the output.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SendError {
    /// This side has sent its Close (§5.5.1), or the connection has failed (§7.1.7).
    #[error("the connection is closed for sending")]
    Closed,
    /// A message that was started with `send_fragment` is incomplete. Until it ends, only its fragments and control
    /// frames may be sent (§5.4).
    #[error("a fragmented message has not been finished")]
    MessageNotFinished,
    /// The payload of a Ping or Pong has more than 125 bytes (§5.5).
    #[error("a control frame carries at most 125 bytes")]
    ControlTooLong,
    /// The bytes given as text are not UTF-8 (§5.6).
    #[error("text must be UTF-8")]
    InvalidUtf8,
}
