//! The time for the parts of this folder that do no IO.

use std::time::SystemTime;

use tokio::time::Instant;

use super::moment::Moment;

/// The time now. Tests can pause it.
pub(crate) fn now() -> Moment {
    Moment { instant: Instant::now().into_std(), wall: SystemTime::now() }
}
