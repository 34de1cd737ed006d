//! Integration with HTTP, tower and axum.
//!
//! Wingbeat's built-in server passes other requests to your [`HttpService`], such as an `axum::Router`. To run Wingbeat
//! inside your own server instead, use the [`Mounted`] service.

#[cfg(feature = "http2")]
pub use crate::http::config::Http2Config;
#[cfg(feature = "axum")]
pub use crate::http::extractor::WebSocketUpgradeRejection;
pub use crate::http::mounted::Mounted;
pub use crate::http::{HttpService, NotFound};
