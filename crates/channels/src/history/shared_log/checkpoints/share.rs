//! The *share*: how many bytes the shared log may take in the broker.
//!
//! It has four *segments* of equal size: for the last checkpoints, the messages since then, the next checkpoints, and
//! the messages that are appended while these are written. So all that a node keeps must fit into one segment.

use std::time::Duration;

use crate::history::shared_log::broker::{LogCapacity, LogLimits};

pub(super) const SEGMENTS_IN_LOG: u64 = 4;

/// The smallest segment that nodes choose by themselves, outside tests. A single log entry can have 1 MiB.
const MIN_SEGMENT: u64 = 2 << 20;

/// All that determines the share, apart from the histories; see the [module](self).
#[derive(Clone, Copy, Debug)]
pub(crate) struct LogShare {
    /// The size that the operator has set.
    pub(in crate::history) setting: Option<usize>,
    /// The limits that the log needs for messages that no history keeps, such as logouts.
    pub(in crate::history) of_unkept: LogLimits,
    pub(in crate::history) capacity: LogCapacity,
    pub(in crate::history) min_segment: u64,
}

impl LogShare {
    pub(crate) fn new(setting: Option<usize>, of_unkept: LogLimits) -> Self {
        Self { setting, of_unkept, capacity: LogCapacity::default(), min_segment: MIN_SEGMENT }
    }

    /// A share that only the histories determine, however small they are.
    pub(in crate::history) fn without_minimum() -> Self {
        Self { min_segment: 0, ..Self::new(None, LogLimits::new(Duration::ZERO, 0)) }
    }

    /// The share of a log that has space for everything with `needed` bytes.
    pub(super) fn bytes(&self, needed: usize) -> usize {
        // A broker with a tiny limit counts as full. A share near zero would make it drop the whole log instead.
        let min_bytes = self.min_segment as usize / 2;
        let by_default = match self.capacity.broker_bytes {
            Some(broker_bytes) => needed.min(min_bytes.max(broker_bytes / 2)),
            None => needed,
        };
        self.granted(self.setting.unwrap_or(by_default))
    }

    /// How many of `bytes` the broker lets the log have.
    pub(super) fn granted(&self, bytes: usize) -> usize {
        bytes.min(self.capacity.log_bytes.unwrap_or(usize::MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_share_is_the_setting_or_up_to_half_of_the_broker() {
        for (setting, broker_bytes, log_bytes, expected) in [
            (None, None, None, 100),
            (None, Some(1), None, 10),
            (None, Some(50), None, 25),
            (None, Some(500), None, 100),
            (Some(40), Some(50), None, 40),
            (Some(400), None, None, 400),
            (Some(400), None, Some(30), 30),
        ] {
            let capacity = LogCapacity { broker_bytes, log_bytes, entry_bytes: None };
            assert_eq!(
                LogShare { setting, capacity, min_segment: 20, ..LogShare::without_minimum() }.bytes(100),
                expected
            );
        }
    }
}
