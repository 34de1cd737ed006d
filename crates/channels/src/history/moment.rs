//! The time, as the parts of this folder take it: as an argument.

use std::time::{Instant, SystemTime};

/// The time, on both clocks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Moment {
    pub(crate) instant: Instant,
    pub(crate) wall: SystemTime,
}
