//! A burst: more output than the limits of a connection allow, for as long as its peer is catching up.

use std::time::Duration;

use crate::output::policy::OutputLimits;

/// How much a burst may add to the queue: 16 MiB of payloads, their envelopes, and other messages meanwhile.
const MAX_BURST_BYTES: usize = 24 << 20;

/// The time between two checks. The peer must have read something in it.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// From one such number of checks to the next, the queue must become shorter. It may grow before the first, because the
/// burst may still be arriving.
const CHECKS_TO_GAIN: u32 = 3;

#[derive(Debug)]
pub(crate) struct Burst {
    /// The limits of the queue during the burst.
    pub(crate) limits: OutputLimits,
    /// The tick of the next check.
    pub(crate) check_at: u32,
    /// The socket has accepted some output since the last check.
    pub(crate) has_read: bool,
    checks: u32,
    /// The size of the queue when it was last compared, in bytes.
    compared_bytes: usize,
}

impl Burst {
    /// Begins a burst on top of `queued_bytes`, which may be one message of any size.
    pub(crate) fn new(queued_bytes: usize, check_at: u32) -> Self {
        let limits = OutputLimits { max_bytes: queued_bytes + MAX_BURST_BYTES, max_messages: usize::MAX };
        Self { limits, check_at, has_read: false, checks: 0, compared_bytes: usize::MAX }
    }

    /// Makes a check. Returns whether the peer is catching up.
    pub(crate) fn check(&mut self, queued_bytes: usize) -> bool {
        self.checks += 1;
        let has_gained = !self.checks.is_multiple_of(CHECKS_TO_GAIN)
            || queued_bytes < std::mem::replace(&mut self.compared_bytes, queued_bytes);
        std::mem::take(&mut self.has_read) && has_gained
    }
}
