//! A burst: more output than the limits of a connection allow, for as long as its peer is catching up.

use std::time::Duration;

use crate::output::policy::OutputLimits;

/// How much a burst may add to the queue: 16 MiB of payloads, plus space for their envelopes and for other messages
/// that are sent meanwhile.
const MAX_BURST_BYTES: usize = 24 << 20;

/// The time between two checks that the peer is catching up. It is long because a proxy in front of a slow client reads
/// in large steps, which can be over 10 s apart.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(crate) struct Burst {
    /// The limits of the queue during the burst.
    pub(crate) limits: OutputLimits,
    /// The tick of the next check.
    pub(crate) check_at: u32,
    /// The socket has accepted some output since the last check.
    pub(crate) has_read: bool,
    /// The size of the queue at the last check, in bytes.
    checked_bytes: usize,
}

impl Burst {
    /// Begins a burst. Its limit is added to `queued_bytes`, because the queue may already hold one message of any
    /// size.
    pub(crate) fn new(queued_bytes: usize, check_at: u32) -> Self {
        let limits = OutputLimits { max_bytes: queued_bytes + MAX_BURST_BYTES, max_messages: usize::MAX };
        Self { limits, check_at, has_read: false, checked_bytes: usize::MAX }
    }

    /// Makes a check. Returns whether the peer is catching up: it has read something, and the queue has become shorter.
    /// Before the first check the queue may grow, because the burst may still be arriving.
    pub(crate) fn check(&mut self, queued_bytes: usize) -> bool {
        let has_gained = queued_bytes < std::mem::replace(&mut self.checked_bytes, queued_bytes);
        std::mem::take(&mut self.has_read) && has_gained
    }
}
