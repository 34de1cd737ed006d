//! The fuzz targets that need private items of this crate. The package in the folder `fuzz` runs them.

mod phoenix;
mod redis_replies;

pub use self::phoenix::phoenix;
pub use self::redis_replies::redis_replies;
