//! Short HTTP responses that refuse a request.

use bytes::Bytes;
use http::{StatusCode, header};

use crate::budget::ServerMemory;
use crate::connection::quota::QuotaExceeded;

/// The response body for a client that the server has no space for.
pub(crate) const FULL: &str = "the server cannot take another connection";

/// The response body for a client with too many connections.
pub(crate) const TOO_MANY: &str = "too many connections from this address";

/// The response body for a client that arrives after the server has stopped.
pub(crate) const GOING_DOWN: &str = "the server is going down";

/// Creates an HTTP response that rejects a request, with `why` as its body.
#[must_use]
pub fn refuse(status: StatusCode, why: &str) -> http::Response<Bytes> {
    let mut response = http::Response::new(Bytes::copy_from_slice(why.as_bytes()));
    *response.status_mut() = status;
    response
}

/// For the crates of Wingbeat: the 503 response of a full server, which says when to try again.
#[must_use]
pub fn refuse_for_now(why: &str) -> http::Response<Bytes> {
    let mut response = refuse(StatusCode::SERVICE_UNAVAILABLE, why);
    response.headers_mut().insert(header::RETRY_AFTER, ServerMemory::RETRY_AFTER.as_secs().into());
    response
}

impl QuotaExceeded {
    /// The response that refuses a request because of this limit.
    pub(crate) fn refusal(self) -> http::Response<Bytes> {
        match self {
            Self::Server => refuse_for_now(FULL),
            Self::Address => refuse(StatusCode::TOO_MANY_REQUESTS, TOO_MANY),
        }
    }
}
