//! The fuzz targets that need private items of this crate. The package in the folder `fuzz` runs them.

mod intake;
mod proxies;

pub use self::intake::intake;
pub use self::proxies::proxies;
