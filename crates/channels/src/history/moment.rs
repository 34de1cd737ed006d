//! The current time as a value, because the code in this folder takes the time as an argument. This file does no IO.

use std::time::{Instant, SystemTime};

/// One point in time, on the monotonic clock and on the wall clock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Moment {
    pub(crate) instant: Instant,
    pub(crate) wall: SystemTime,
}
