//! The parts of a POST that long poll needs, on all platforms.

use std::time::Duration;

pub(crate) struct HttpPost {
    pub(crate) content_type: &'static str,
    /// The value of the header field `Accept`.
    pub(crate) accept: String,
    pub(crate) body: String,
    /// How much later than usual the response may begin, because the body must arrive first.
    pub(crate) upload_time: Duration,
}
