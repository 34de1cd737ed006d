//! The options for the replication of presences between nodes. Combinations with which a healthy node would count as
//! down are refused. This file does no IO.

use std::time::Duration;

use crate::times::{PRESENCE_GONE_AFTER, PRESENCE_PERIOD, PRESENCE_SILENT_PERIODS};

/// How nodes exchange their presences, and when a silent node counts as down. All nodes should have the same options.
///
/// The presences of a node that crashes leave after the [down period](Self::with_down_period). A node that shuts down
/// notifies the other nodes. Only the heartbeats that nodes send each other show that a node is alive, so a short down
/// period needs more of them. It also causes false alarms if the network or a node pauses for that long: presences then
/// leave and join again. With [`fast`](Self::fast), a crashed node is detected within seconds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicationOptions {
    pub(crate) broadcast_period: Duration,
    pub(crate) max_silent_periods: u32,
    pub(crate) down_period: Duration,
    pub(crate) permdown_period: Duration,
    pub(crate) clock_sample_periods: u32,
    pub(crate) max_delta_size: usize,
    pub(crate) permdown_on_shutdown: bool,
}

impl Default for ReplicationOptions {
    fn default() -> Self {
        Self {
            broadcast_period: PRESENCE_PERIOD,
            max_silent_periods: PRESENCE_SILENT_PERIODS,
            down_period: PRESENCE_GONE_AFTER,
            permdown_period: Duration::from_secs(20 * 60),
            clock_sample_periods: 2,
            max_delta_size: 10_000,
            permdown_on_shutdown: true,
        }
    }
}

impl ReplicationOptions {
    /// The defaults.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Sends changes within half a second, and finds a crashed node after 3 s. An idle node then sends the other nodes
    /// two heartbeats a second for each shard, instead of one in 15 s by default. A node that pauses for 3 s counts as
    /// down.
    #[must_use]
    pub fn fast() -> Self {
        Self {
            broadcast_period: Duration::from_millis(500),
            max_silent_periods: 1,
            down_period: Duration::from_secs(3),
            ..Self::default()
        }
    }

    /// Sets how often a node sends its collected changes to the other nodes. Default: 1.5 s. A node first sends after a
    /// random delay of up to a quarter of this period, so that nodes that start together do not send together.
    ///
    /// After `max_silent_periods` without a change, the node sends a heartbeat to show that it is alive. Default: 10.
    #[must_use]
    pub fn with_broadcast_period(self, broadcast_period: Duration, max_silent_periods: u32) -> Self {
        Self { broadcast_period, max_silent_periods, ..self }
    }

    /// Sets how long a node may send nothing before it counts as down. Default: 30 s. Its presences then leave, and
    /// join again when it is back.
    ///
    /// After a silence of `permdown_period`, the other nodes discard all that they know about the node. Default: 20
    /// minutes.
    #[must_use]
    pub fn with_down_period(self, down_period: Duration, permdown_period: Duration) -> Self {
        Self { down_period, permdown_period, ..self }
    }

    /// Sets the number of broadcast periods between a node's requests for the changes that it has missed. Default: 2.
    #[must_use]
    pub fn with_clock_sample_periods(self, clock_sample_periods: u32) -> Self {
        Self { clock_sample_periods, ..self }
    }

    /// Sets how many of the latest leaves of its own presences a node remembers. Default: 10,000. Another node that has
    /// missed at most this many leaves gets only the changes that it has missed. A node that has missed more gets all
    /// presences. Phoenix instead keeps three generations of changes, of 100, 1,000 and 10,000.
    #[must_use]
    pub fn with_max_delta_size(self, max_delta_size: usize) -> Self {
        Self { max_delta_size, ..self }
    }

    /// Sets whether a node that shuts down notifies the other nodes, so that its presences leave immediately, or after
    /// their [linger time](crate::PresenceOptions::with_linger). Default: `true`.
    #[must_use]
    pub fn with_permdown_on_shutdown(self, permdown_on_shutdown: bool) -> Self {
        Self { permdown_on_shutdown, ..self }
    }

    /// Refuses options that cannot work together.
    pub(crate) fn check(&self) -> Result<(), ReplicationOptionsError> {
        let Self { broadcast_period, max_silent_periods, down_period, permdown_period, .. } = *self;
        let zeros = [
            ("broadcast_period", broadcast_period.is_zero()),
            ("max_silent_periods", max_silent_periods == 0),
            ("clock_sample_periods", self.clock_sample_periods == 0),
            ("max_delta_size", self.max_delta_size == 0),
        ];
        if let Some((name, _)) = zeros.into_iter().find(|(_, is_zero)| *is_zero) {
            return Err(ReplicationOptionsError::Zero(name));
        }
        let twice = broadcast_period.saturating_mul(2);
        if down_period < twice {
            return Err(ReplicationOptionsError::DownTooShort { down_period, least: twice });
        }
        let silence = broadcast_period.saturating_mul(max_silent_periods);
        if down_period <= silence {
            return Err(ReplicationOptionsError::DownInSilence { down_period, silence });
        }
        if permdown_period <= down_period {
            return Err(ReplicationOptionsError::PermdownTooShort { permdown_period, down_period });
        }
        Ok(())
    }
}

/// The [`ReplicationOptions`] are invalid.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ReplicationOptionsError {
    /// The named option is 0, which is not allowed.
    #[error("{0} is 0, expected more")]
    Zero(&'static str),
    /// `down_period` is too short: a node would count as down after one lost message.
    #[error("down_period is {down_period:?}, expected at least twice the broadcast_period, {least:?}")]
    DownTooShort {
        /// The configured value.
        down_period: Duration,
        /// The lowest valid value.
        least: Duration,
    },
    /// A node without changes would count as down between its heartbeats.
    #[error(
        "down_period is {down_period:?}, expected more than broadcast_period x max_silent_periods, {silence:?}: \
         idle nodes say nothing for that long"
    )]
    DownInSilence {
        /// The configured value.
        down_period: Duration,
        /// For how long an idle node is silent.
        silence: Duration,
    },
    /// `permdown_period` is too short: a silent node would be forgotten before it counts as down.
    #[error("permdown_period is {permdown_period:?}, expected more than down_period, {down_period:?}")]
    PermdownTooShort {
        /// The configured value.
        permdown_period: Duration,
        /// The configured `down_period`. `permdown_period` must be longer.
        down_period: Duration,
    },
}

wingbeat_base::debug_as_sentence!(ReplicationOptionsError);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ch_t32_options_that_cannot_work_are_refused() {
        let good = ReplicationOptions::new;
        assert_eq!(good().check(), Ok(()));
        assert_eq!(ReplicationOptions::fast().check(), Ok(()));
        let (second, hour) = (Duration::from_secs(1), Duration::from_secs(3_600));
        for (options, expected) in [
            (good().with_broadcast_period(Duration::ZERO, 10), "broadcast_period is 0, expected more"),
            (good().with_broadcast_period(second, 0), "max_silent_periods is 0, expected more"),
            (good().with_clock_sample_periods(0), "clock_sample_periods is 0, expected more"),
            (good().with_max_delta_size(0), "max_delta_size is 0, expected more"),
            (
                good().with_broadcast_period(second, 1).with_down_period(second, hour),
                "down_period is 1s, expected at least twice the broadcast_period, 2s",
            ),
            (
                good().with_down_period(15 * second, hour),
                "down_period is 15s, expected more than broadcast_period x max_silent_periods, 15s: \
                 idle nodes say nothing for that long",
            ),
            (
                good().with_down_period(30 * second, 30 * second),
                "permdown_period is 30s, expected more than down_period, 30s",
            ),
        ] {
            assert_eq!(options.check().unwrap_err().to_string(), expected);
        }
        assert_eq!(good().with_broadcast_period(second, 1).with_down_period(2 * second, hour).check(), Ok(()));
    }
}
