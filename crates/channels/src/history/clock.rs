//! Reads the clocks. The rest of this folder does no IO, and takes the time as an argument.

use tokio::time::Instant;
use wingbeat_base::wall_time;

use super::moment::Moment;

/// The time now. Tests can pause it.
pub(crate) fn now() -> Moment {
    Moment { instant: Instant::now().into_std(), wall: wall_time() }
}
