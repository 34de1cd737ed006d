//! The parts of a POST that long poll needs, on all platforms.

use std::time::Duration;

pub(crate) struct HttpPost {
    pub(crate) content_type: &'static str,
    /// The value of the header field `Accept`.
    pub(crate) accept: String,
    pub(crate) body: String,
    /// The extra timeout for the head of the response, because the server must first receive the request's body.
    pub(crate) upload_time: Duration,
}
