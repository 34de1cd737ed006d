//! The options for the replication of presences between nodes. Combinations with which a healthy node would count as
//! down are refused. This file does no IO.

use std::time::Duration;

use crate::times::{PRESENCE_GONE_AFTER, PRESENCE_PERIOD, PRESENCE_SILENT_PERIODS};

/// How often a node requests the changes that it has missed, as a number of broadcast periods.
pub(super) const CLOCK_SAMPLE_PERIODS: u32 = 2;

/// How many of its own most recent leaves a node remembers. Another node that has missed no more than these receives
/// only the changes, and otherwise all presences. Phoenix keeps three generations of 100, 1,000 and 10,000 changes.
const MAX_DELTA_SIZE: usize = 10_000;

/// Options for sharing presence between nodes, and for detecting a node that has crashed.
///
/// Use the same options on all nodes.
///
/// A node that shuts down notifies the others. If a node crashes, its presences are removed after the [down
/// period](Self::with_down_period). Nodes rely on heartbeats to tell that another node is alive, so a shorter down
/// period requires more heartbeats. It also causes false alarms if the network or a node stalls for that long, in which
/// case presences leave the list and then reappear. To detect a crash within seconds, use [`fast`](Self::fast).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicationOptions {
    pub(crate) broadcast_period: Duration,
    pub(crate) max_silent_periods: u32,
    pub(crate) down_period: Duration,
    pub(crate) permdown_period: Duration,
    pub(crate) max_delta_size: usize,
}

impl Default for ReplicationOptions {
    fn default() -> Self {
        Self {
            broadcast_period: PRESENCE_PERIOD,
            max_silent_periods: PRESENCE_SILENT_PERIODS,
            down_period: PRESENCE_GONE_AFTER,
            permdown_period: Duration::from_mins(20),
            max_delta_size: MAX_DELTA_SIZE,
        }
    }
}

impl ReplicationOptions {
    /// Creates the default options.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates options that send changes within 0.5 s and detect a crashed node after 3 s.
    ///
    /// With these options, an idle node sends two heartbeats per second for each shard, instead of one every 15 s. A
    /// node that stalls for 3 s is treated as down.
    #[must_use]
    pub fn fast() -> Self {
        Self {
            broadcast_period: Duration::from_millis(500),
            max_silent_periods: 1,
            down_period: Duration::from_secs(3),
            ..Self::default()
        }
    }

    /// Sets how often a node sends its batched changes to the other nodes, and how often an idle node sends a
    /// heartbeat.
    ///
    /// Default: every 1.5 s, with a heartbeat after 10 periods without a change (`max_silent_periods`).
    ///
    /// A node waits a random delay of up to a quarter of the period before its first message, so that nodes that start
    /// together don't all send at the same time.
    #[must_use]
    pub fn with_broadcast_period(self, broadcast_period: Duration, max_silent_periods: u32) -> Self {
        Self { broadcast_period, max_silent_periods, ..self }
    }

    /// Sets how long a node can stay silent before it's treated as down, and before it's forgotten.
    ///
    /// After `down_period`, which defaults to 30 s, the node's presences leave the list. They reappear if the node
    /// comes back. After `permdown_period`, which defaults to 20 minutes, the other nodes discard everything they know
    /// about it.
    #[must_use]
    pub fn with_down_period(self, down_period: Duration, permdown_period: Duration) -> Self {
        Self { down_period, permdown_period, ..self }
    }

    /// Refuses options that cannot work together.
    pub(crate) fn check(&self) -> Result<(), ReplicationOptionsError> {
        let Self { broadcast_period, max_silent_periods, down_period, permdown_period, .. } = *self;
        let zeros = [("broadcast_period", broadcast_period.is_zero()), ("max_silent_periods", max_silent_periods == 0)];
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

/// The error returned when [`ReplicationOptions`] are invalid.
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
    /// `down_period` is too short: an idle node would be treated as down between its heartbeats.
    #[error(
        "down_period is {down_period:?}, expected more than broadcast_period x max_silent_periods, {silence:?}: \
         idle nodes say nothing for that long"
    )]
    DownInSilence {
        /// The configured value.
        down_period: Duration,
        /// The interval between an idle node's heartbeats.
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
        let (second, hour) = (Duration::from_secs(1), Duration::from_hours(1));
        for (options, expected) in [
            (good().with_broadcast_period(Duration::ZERO, 10), "broadcast_period is 0, expected more"),
            (good().with_broadcast_period(second, 0), "max_silent_periods is 0, expected more"),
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
