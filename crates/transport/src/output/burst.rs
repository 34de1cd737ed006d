//! A burst: more output than the limits of a connection allow, for as long as its peer is catching up.

use std::time::Duration;

use crate::output::policy::OutputLimits;

/// How many bytes a burst may add to a full output queue: 16 MiB of payloads, plus space for the topic, event and frame
/// header around each, and for other messages that are sent meanwhile.
const MAX_BURST_BYTES: usize = 24 << 20;

/// The time between two checks that the peer is catching up. It is long because a proxy in front of a slow client reads
/// in large steps, which can be over 10 s apart.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(crate) struct Burst {
    /// The limits of the queue during the burst.
    pub(crate) limits: OutputLimits,
    /// The tick in which the worker next checks that the peer is catching up.
    pub(crate) check_at: u32,
    /// The socket has accepted some output since the last check.
    pub(crate) has_read: bool,
    /// The size of the queue at the last check, in bytes.
    checked_bytes: usize,
}

impl Burst {
    /// Begins a burst, during which the queue may hold [`MAX_BURST_BYTES`] more than `queued_bytes`. The limit is
    /// relative, because the queue may already hold one message of any size.
    pub(crate) fn new(queued_bytes: usize, check_at: u32) -> Self {
        let limits = OutputLimits { max_bytes: queued_bytes + MAX_BURST_BYTES, max_messages: usize::MAX };
        Self { limits, check_at, has_read: false, checked_bytes: usize::MAX }
    }

    /// Returns whether the peer is catching up: since the last call, it has read something and the queue has become
    /// shorter. Before the first call the queue may grow, because the burst may still be arriving.
    pub(crate) fn check(&mut self, queued_bytes: usize) -> bool {
        let has_gained = queued_bytes < std::mem::replace(&mut self.checked_bytes, queued_bytes);
        std::mem::take(&mut self.has_read) && has_gained
    }
}
