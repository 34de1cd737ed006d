//! When to ask the kernel whether the link is lost. [`LinkWatch`] has the rule: output has waited for 30 s, the server's
//! window is open, and its system has answered nothing for 75 s. On a quiet connection, that output is a Ping.

use std::time::Duration;

use wingbeat_base::link::{DeliveryProgress, LinkWatch};

use crate::websocket::timer::Instant;

/// How long after the last input the checks begin. A server that answers Pings is never silent for this long, so it
/// costs no system call. The 30 s of waiting output count from the first check, and still end within the 75 s.
const FIRST_CHECK: Duration = Duration::from_secs(40);

/// The time between two checks that find no reason for doubt.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

pub(super) struct LinkChecks {
    watch: LinkWatch,
    /// The times of `watch` count from here.
    origin: Instant,
    pub(super) next_at: Instant,
}

impl LinkChecks {
    pub(super) fn new(now: Instant) -> Self {
        Self { watch: LinkWatch::default(), origin: now, next_at: now + FIRST_CHECK }
    }

    pub(super) fn handle_input(&mut self, now: Instant) {
        self.next_at = now + FIRST_CHECK;
    }

    /// Returns whether the link is lost, and plans the next check. `progress` is `None` if the kernel does not tell.
    pub(super) fn check(&mut self, progress: Option<DeliveryProgress>, now: Instant) -> bool {
        let is_lost = self.watch.is_lost(progress.unwrap_or_default(), now - self.origin);
        self.next_at = self.watch.next_check().map_or(now + CHECK_INTERVAL, |after| self.origin + after);
        is_lost
    }
}
