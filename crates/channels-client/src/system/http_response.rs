//! The parts of an HTTP response that long poll needs, on all platforms.

use std::time::Duration;

pub(crate) struct HttpResponse {
    pub(crate) status: u16,
    pub(crate) retry_after: Option<Duration>,
    pub(crate) body: Vec<u8>,
}
