//! How much a peer may send.

/// How much a peer may send, and what happens beyond that; see
/// [`SocketOptions::with_rate_limit`](crate::SocketOptions::with_rate_limit).
///
/// `Default` suits a public server whose clients are browsers: 100 messages per second, with bursts of 1,000; 1 MiB per
/// second, with bursts of 16 MiB; [`RateLimitAction::Close`].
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

/// What happens to a peer that sends more than is allowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
#[non_exhaustive]
pub enum RateLimitAction {
    /// The server closes the connection with 1008 and [`Cause::Protocol`](crate::Cause::Protocol). It does not deliver
    /// the message that exceeds the limit.
    #[default]
    Close,
    /// The server stops reading until the peer may send again. TCP slows the peer down, and no message is lost. The
    /// answers to its Pings are delayed, too.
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
    /// Sets the limit for messages, including Pings and Pongs: `per_second` on average, and `burst` at once after a
    /// pause. 0 counts as 1.
    ///
    /// A message counts when it is complete. If the handler gets fragments as they arrive, each part counts.
    #[must_use]
    pub fn with_messages(self, per_second: u32, burst: u32) -> Self {
        Self { messages: Allowance { per_second, burst }, ..self }
    }

    /// Sets the limit for received bytes, including frame headers: `per_second` on average, and `burst` at once after a
    /// pause. 0 counts as 1.
    ///
    /// Compressed messages count with their compressed size. A message that has begun may exceed the limit; the peer
    /// must then wait longer before its next message.
    #[must_use]
    pub fn with_bytes(self, per_second: u32, burst: u32) -> Self {
        Self { bytes: Allowance { per_second, burst }, ..self }
    }

    /// Sets what happens beyond the limits. Default: [`RateLimitAction::Close`].
    #[must_use]
    pub fn with_action(self, action: RateLimitAction) -> Self {
        Self { action, ..self }
    }
}
