//! The fuzz targets that need private items of this crate. The package in the folder `fuzz` runs them.

mod api;
mod envelope;
mod event_id;
mod log_control;
mod piece;

pub use self::api::api;
pub use self::envelope::envelope;
pub use self::event_id::event_id;
pub use self::log_control::log_control;
pub use self::piece::piece;
pub use crate::hooks::{EXTENSION_EVENT, shard_presence};
pub use wingbeat_transport::hooks::set_read_buffer_bytes;
