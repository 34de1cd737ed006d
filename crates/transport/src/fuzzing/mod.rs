//! The fuzz targets that need private items of this crate. The package in the folder `fuzz` runs them.

mod intake;
mod proxies;

pub use wingbeat_websocket::hooks::compress_from;

pub use self::intake::intake;
pub use self::proxies::proxies;
