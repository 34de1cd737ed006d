//! Decides when a slow peer skips updates. An *update* is a change to some state of the peer, such as a presence diff.
//! The handler can replace any number of updates with one *snapshot* of that state, once the peer has caught up.
//!
//! Only updates count as the reason for skipping. Otherwise a large snapshot would make the peer skip the updates that
//! follow it, and need another snapshot, forever.

use std::time::Duration;

use crate::connection::ConnectionMut;
use crate::connection::deadlines::ticks;

/// The size of the updates that may always wait for a peer. Other messages wait behind them, so it is small.
const MIN_UPDATE_BYTES: usize = 256 << 10;

/// How long a peer may take to read a burst of updates before it counts as slow.
const BURST_TIME: Duration = Duration::from_secs(1);

impl ConnectionMut<'_> {
    /// Returns whether the peer should get an update of `bytes`, and counts the update if so. Otherwise,
    /// `handle_drained` is called when the peer has caught up.
    #[inline]
    pub(crate) fn admit_update(&mut self, bytes: usize, snapshot_bytes: usize) -> bool {
        if !self.connection.output.is_blocked {
            return true;
        }
        if self.is_slow_for_updates(snapshot_bytes) || self.is_full_of_updates(bytes) {
            self.connection.congested = true;
            return false;
        }
        self.connection.output.count_update(bytes);
        true
    }

    /// Whether the peer should get a snapshot now. If not, `handle_drained` is called later. Messages that may be
    /// dropped do not count, because they may keep the queue full forever.
    pub(crate) fn admit_snapshot(&mut self) -> bool {
        let is_congested = self.is_congested();
        let connection = &mut *self.connection;
        // A queue that cannot grow is sure to take a large message only while it is empty.
        let max_bytes = if connection.options.burst_bytes() == 0 { 0 } else { connection.options.congested_bytes };
        let is_behind =
            (is_congested || connection.output.is_blocked) && connection.output.undroppable_bytes() > max_bytes;
        connection.congested |= is_behind;
        !is_behind
    }

    /// Whether the peer has been behind for longer than a burst takes, and its updates outweigh a snapshot.
    fn is_slow_for_updates(&self, snapshot_bytes: usize) -> bool {
        let output = &self.connection.output;
        let now = self.turn.deadlines.now;
        output.update_bytes() > snapshot_bytes.max(MIN_UPDATE_BYTES)
            && output.blocked_at().is_some_and(|at| now.saturating_sub(at) >= ticks(BURST_TIME))
    }

    /// Whether another update of `bytes` would take space that the messages which cannot be skipped may need.
    fn is_full_of_updates(&self, bytes: usize) -> bool {
        let output = &self.connection.output;
        let options = &self.connection.options;
        let limits = options.output_limits();
        if output.update_bytes() > limits.max_bytes.saturating_add(options.burst_bytes()) / 3 {
            return true;
        }
        options.burst_bytes() == 0 && (output.messages() > limits.max_messages / 2 || !output.fits(bytes, limits))
    }
}
