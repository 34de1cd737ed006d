//! Reads the clocks. The rest of this folder does no IO, and takes the time as an argument.

use std::time::SystemTime;

use tokio::time::Instant;

use super::moment::Moment;

/// The time now. Tests can pause it.
pub(crate) fn now() -> Moment {
    Moment { instant: Instant::now().into_std(), wall: SystemTime::now() }
}
