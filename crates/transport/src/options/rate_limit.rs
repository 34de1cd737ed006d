//! How much a peer may send.

/// A limit on how fast a client can send, for use with
/// [`SocketOptions::with_rate_limit`](crate::SocketOptions::with_rate_limit).
///
/// The default is suitable for a public server whose clients are browsers. It allows 100 messages per second with
/// bursts of 1,000, and 1 MiB per second with bursts of 16 MiB. Above the limit, the server [closes the
/// connection](RateLimitAction::Close).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RateLimit {
    pub(crate) messages: Allowance,
    pub(crate) bytes: Allowance,
    pub(crate) action: RateLimitAction,
}

/// An allowed rate, with bursts (a token bucket).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Allowance {
    /// The average number of messages or bytes per second. 0 counts as 1.
    pub(crate) per_second: u32,
    /// How many messages or bytes may arrive at once after a pause. 0 counts as 1.
    pub(crate) burst: u32,
}

/// What the server does when a client exceeds its rate limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
#[non_exhaustive]
pub enum RateLimitAction {
    /// The server closes the connection with 1008 and [`Cause::Protocol`](crate::Cause::Protocol). It does not deliver
    /// the message that exceeds the limit.
    #[default]
    Close,
    /// The server stops reading until the client is allowed to send again. TCP flow control slows the client down, and
    /// no messages are lost. Responses to the client's Pings are delayed too.
    Pause,
}

impl Default for RateLimit {
    fn default() -> Self {
        Self {
            messages: Allowance { per_second: 100, burst: 1000 },
            bytes: Allowance { per_second: 1 << 20, burst: 16 << 20 },
            action: RateLimitAction::Close,
        }
    }
}

impl RateLimit {
    /// Limits messages, including Pings and Pongs, to an average of `per_second`, with up to `burst` back to back after
    /// a pause.
    ///
    /// A value of 0 is treated as 1. A message counts once it's complete. If your handler receives messages in parts,
    /// each part counts.
    #[must_use]
    pub fn with_messages(self, per_second: u32, burst: u32) -> Self {
        Self { messages: Allowance { per_second, burst }, ..self }
    }

    /// Limits incoming bytes, including frame headers, to an average of `per_second`, with up to `burst` back to back
    /// after a pause.
    ///
    /// A value of 0 is treated as 1. A compressed message counts at its compressed size. A message that has started to
    /// arrive can exceed the limit, but the client then has to wait longer before its next one.
    #[must_use]
    pub fn with_bytes(self, per_second: u32, burst: u32) -> Self {
        Self { bytes: Allowance { per_second, burst }, ..self }
    }

    /// Sets what happens when a client exceeds the limit. Default: [`RateLimitAction::Close`].
    #[must_use]
    pub fn with_action(self, action: RateLimitAction) -> Self {
        Self { action, ..self }
    }
}
