//! Rate limits: how often clients may connect, join and push, and how many connections may have the same id. Size
//! limits are in [`MountOptions`](crate::MountOptions).
//!
//! A token bucket takes eight bytes. Every connection has one bucket, for its joins, and gets further buckets only when
//! it needs them.

mod admission;
mod buckets;
mod connects;
mod ids;
pub(crate) mod rate;
mod rate_limits;

pub use admission::Limit;
pub(crate) use admission::MountLimits;
pub(crate) use buckets::{BucketKey, Buckets};
pub(crate) use ids::CountedConnection;
pub use rate::{Rate, RateError};
pub use rate_limits::RateLimits;
