//! Lets a page of another origin poll with cookies, which a load balancer may need to find the session's node.
//!
//! The browser then sends all cookies of the server's site, so the page can act as the user whom they log in. It can do
//! the same over a WebSocket. So the mount's check for WebSockets decides, even if long polling admits more origins.

use http::header::{ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_ORIGIN, ORIGIN, VARY};
use http::{HeaderValue, Method};
use wingbeat_base::warn_throttled;
use wingbeat_phoenix::hooks::shorten;
use wingbeat_transport::mount::Request;
use wingbeat_transport::options::CheckOrigin;

use super::cors::Response;

/// The query parameter with which a client says that it sends credentials. A preflight has no other sign of that.
pub(crate) const CREDENTIALS: &str = "_wingbeat_credentials";

/// Whether the page may read the response to a request with credentials.
pub(crate) enum Credentials {
    /// The response stays as Phoenix gives it.
    NotAsked,
    /// The response allows any origin, which a browser does not accept for a request with credentials.
    Denied,
    AllowedFor(HeaderValue),
}

impl Credentials {
    pub(crate) fn of(request: &Request, check_origin: &CheckOrigin) -> Self {
        let mut pairs = request.head.uri.query().unwrap_or_default().split('&');
        if !pairs.any(|pair| pair.split('=').next() == Some(CREDENTIALS)) {
            return Self::NotAsked;
        }
        check_origin.listed_origin(&request.head.headers).cloned().map_or(Self::Denied, Self::AllowedFor)
    }

    /// Logs why the page will fail, because the browser tells it only that the network has failed.
    pub(crate) fn warn_if_denied(&self, request: &Request) {
        // A page of the server's own origin needs no permission. It sends `Origin` only with a POST.
        if matches!(self, Self::Denied)
            && request.head.method != Method::POST
            && let Some(origin) = request.header(ORIGIN.as_str())
        {
            warn_throttled!(
                origin = shorten(origin),
                "a page cannot poll with withCredentials: list its origin by name, with its scheme and without *, in \
                 --origin or MountOptions::with_check_origin"
            );
        }
    }

    pub(crate) fn add_to(self, mut response: Response) -> Response {
        let headers = response.headers_mut();
        if !matches!(self, Self::NotAsked) {
            headers.append(VARY, HeaderValue::from_static("origin"));
        }
        if let Self::AllowedFor(origin) = self {
            headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
            headers.insert(ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
        }
        response
    }
}
