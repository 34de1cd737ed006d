//! The interface for cookie stores (RFC 6265).

use std::fmt;
use std::sync::Arc;

use http::{HeaderMap, HeaderValue, Uri};

/// A cookie store for [`ConnectionOptions::with_cookies`](super::ConnectionOptions::with_cookies).
///
/// The `cookies` feature of `wingbeat-client` provides `CookieJar`, which stores cookies in memory.
pub trait Cookies: Send + Sync + 'static {
    /// Returns the `Cookie` header for a request to `url`, or `None` if there are no cookies for it. Also called for
    /// WebSockets, with an `http` or `https` URL.
    fn cookies(&self, url: &Uri) -> Option<HeaderValue>;

    /// Called for the headers of each response and interim response from `url`, with or without `Set-Cookie`.
    fn handle_response(&self, url: &Uri, headers: &HeaderMap);
}

/// A shared cookie store.
#[derive(Clone)]
pub(crate) struct CookieKeeper(pub(super) Arc<dyn Cookies>);

impl fmt::Debug for CookieKeeper {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CookieKeeper")
    }
}
