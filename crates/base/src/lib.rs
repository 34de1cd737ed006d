//! Small utilities shared by Wingbeat's crates. This crate is internal, and its API may change in any release.
//! Applications should depend on `wingbeat` instead.
//!
//! Without the `runtime` feature, this crate is `no_std` and does no IO: the caller passes in times and random numbers.

#![no_std]
#![cfg_attr(docsrs, feature(doc_cfg))]

extern crate alloc;
#[cfg(feature = "runtime")]
extern crate std;

pub mod address;
#[cfg(feature = "runtime")]
pub mod alarms;
pub mod backoff;
pub mod bucket;
pub mod escaped;
#[cfg(feature = "runtime")]
mod expiry_time;
#[cfg(feature = "runtime")]
pub mod grace;
pub mod grace_period;
pub mod link;
#[cfg(feature = "runtime")]
mod log_throttle;
#[cfg(feature = "runtime")]
pub mod lookup;
pub mod outage_causes;
pub mod pem;
#[cfg(feature = "runtime")]
mod random;
mod seeded_random;
mod sentence;
#[cfg(feature = "runtime")]
pub mod setting;
#[cfg(feature = "runtime")]
pub mod text;
#[cfg(feature = "runtime")]
mod wall_clock;

#[cfg(feature = "runtime")]
pub use expiry_time::ExpiryTime;
#[cfg(feature = "runtime")]
pub use log_throttle::{LogThrottle, LogThrottles};
#[cfg(feature = "runtime")]
pub use random::{random_bytes, random_fraction, random_u64};
pub use seeded_random::SeededRandom;
pub use sentence::Sentence;
#[cfg(feature = "runtime")]
pub use wall_clock::{follow_tokio_clock, wall_time};

/// The causes of one outage, on the system's clock.
#[cfg(feature = "runtime")]
pub type OutageCauses = outage_causes::OutageCauses<std::time::Instant>;
