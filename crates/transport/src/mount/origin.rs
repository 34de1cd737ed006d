//! Checks whether a request from a browser may open a connection, and logs why not. The rules are in
//! `options/origin.rs`.

use http::HeaderValue;
use http::header::ORIGIN;

use crate::mount::Request;
use crate::options::origin::{CheckOrigin, OriginPattern};

impl CheckOrigin {
    /// Returns whether the request's origin is allowed to open a connection.
    ///
    /// A request without an `Origin` header is allowed. A request with two is rejected, except by [`CheckOrigin::Any`].
    /// When a request is rejected, the log shows the host that its origin was compared with.
    #[must_use]
    pub fn allows(&self, request: &Request) -> bool {
        let headers = &request.head.headers;
        let host = request.host();
        let is_allowed = self.allows_headers(headers, request.scheme.as_str(), host.unwrap_or_default());
        if !is_allowed {
            let origin = headers.get(ORIGIN).cloned().unwrap_or(HeaderValue::from_static(""));
            let advice = if origin.to_str().is_ok_and(|text| text.parse::<OriginPattern>().is_ok()) {
                format!(
                    "To serve it: with_check_origin(CheckOrigin::List(vec![{origin:?}.parse()?])), or the option \
                     --origin of `wingbeat serve`. A proxy must pass on Host with its port"
                )
            } else {
                "It names no site, so no list can allow it. Serve the page over HTTP, or decide with \
                 CheckOrigin::Custom"
                    .to_owned()
            };
            tracing::warn!(host, check_origin = ?self, "refused a page of another origin, {origin:?}. {advice}");
        }
        is_allowed
    }
}
