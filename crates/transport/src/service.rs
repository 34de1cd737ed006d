//! How a server works with HTTP, tower and axum.
//!
//! If Wingbeat listens, it passes other requests to your [`HttpService`], such as an `axum::Router`. If another server
//! listens, Wingbeat is a service in that server: [`Mounted`].

pub use crate::http::config::Http2Config;
#[cfg(feature = "axum")]
pub use crate::http::extractor::WebSocketUpgradeRejection;
pub use crate::http::mounted::Mounted;
pub use crate::http::{HttpService, NotFound};
