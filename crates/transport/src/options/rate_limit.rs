//! How much a peer may send.

/// How much a peer may send, and what happens beyond that; see
/// [`SocketOptions::rate_limit`](crate::SocketOptions::rate_limit).
///
/// `Default` suits a public server whose clients are browsers: 100 messages per second, with bursts of 1,000; 1 MiB per
/// second, with bursts of 16 MiB; [`RateLimitAction::Close`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RateLimit {
    /// The limit for messages, including Pings and Pongs. A message counts when it is complete. If the handler gets
    /// fragments as they arrive, each part counts.
    pub messages: Allowance,
    /// The limit for received bytes, including frame headers. Compressed messages count with their compressed size. A
    /// message that has begun may exceed the limit; the peer must then wait longer before its next message.
    pub bytes: Allowance,
    /// What happens beyond the limits. Default: [`RateLimitAction::Close`].
    pub action: RateLimitAction,
}

/// An allowed rate, with bursts (a token bucket).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Allowance {
    /// The average number of messages or bytes per second. 0 counts as 1.
    pub per_second: u32,
    /// How many messages or bytes may arrive at once after a pause. 0 counts as 1.
    pub burst: u32,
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
    /// Sets the limit for messages: `per_second` on average, `burst` at once.
    #[must_use]
    pub fn with_messages(self, per_second: u32, burst: u32) -> Self {
        Self { messages: Allowance { per_second, burst }, ..self }
    }

    /// Sets the limit for bytes: `per_second` on average, `burst` at once.
    #[must_use]
    pub fn with_bytes(self, per_second: u32, burst: u32) -> Self {
        Self { bytes: Allowance { per_second, burst }, ..self }
    }

    /// Sets what happens beyond the limits.
    #[must_use]
    pub fn with_action(self, action: RateLimitAction) -> Self {
        Self { action, ..self }
    }
}
