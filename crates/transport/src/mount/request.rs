//! Where a request came from, and methods to read what an application needs to decide about it.

use std::net::SocketAddr;

use http::uri::Scheme;
use wingbeat_websocket::handshake::Extension;
use wingbeat_websocket::hooks::{offered_extensions, offered_subprotocols};

use crate::connection::quota::QuotaExceeded;
use crate::id::WorkerId;
use crate::mount::Request;

/// Where a request came from, before the header fields of trusted proxies are applied.
#[derive(Clone, Debug)]
pub(crate) struct RequestSource {
    pub(crate) peer_addr: Option<SocketAddr>,
    pub(crate) scheme: Scheme,
    /// The index of the server's listener. `None` if a host server has received the request: the application's own
    /// hyper or axum server in this process.
    pub(crate) listener: Option<u8>,
    /// `Some` if the connection exceeds this limit, and was accepted only from a reserve (see `server/reserve.rs`).
    /// Such a connection ends after one short request.
    pub(crate) reserve_cause: Option<QuotaExceeded>,
    /// The worker on whose thread hyper serves the connection; `None` if a host server has received the request.
    pub(crate) worker: Option<WorkerId>,
}

impl Request {
    /// The first value of a header field, if it is text in UTF-8.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        str::from_utf8(self.head.headers.get(name)?.as_bytes()).ok()
    }

    /// The host that the client requested, with its port if there is one. The origin is compared with it.
    ///
    /// The host comes from the request target if there is one in it, as over HTTP/2 (RFC 9113 §8.3.1) and in absolute
    /// form (RFC 9112 §3.2.2). Otherwise it comes from the `Host` field.
    #[must_use]
    pub fn host(&self) -> Option<&str> {
        let authority = self.head.uri.authority().map(http::uri::Authority::as_str);
        authority.or_else(|| self.header(http::header::HOST.as_str()))
    }

    /// The query after the `?`, not decoded.
    #[must_use]
    pub fn query(&self) -> Option<&str> {
        self.head.uri.query()
    }

    /// The value of a variable of the mount's path, not decoded.
    #[must_use]
    pub fn path_param(&self, name: &str) -> Option<&str> {
        self.path_params.iter().find(|(given, _)| given == name).map(|(_, value)| value.as_str())
    }

    /// The subprotocols that the client offers, in its order of preference (RFC 6455 §4.1, item 10).
    pub fn subprotocols(&self) -> impl Iterator<Item = &str> {
        offered_subprotocols(&self.head.headers)
    }

    /// The first of `ours` that the client offers, so the server's order of preference decides. If the result is
    /// `None`, accept the request without a subprotocol, or refuse it.
    ///
    /// Names are case-sensitive (RFC 6455 §4.2.2, item 5.5).
    #[must_use]
    pub fn choose_subprotocol<'o>(&self, ours: &[&'o str]) -> Option<&'o str> {
        ours.iter().copied().find(|ours| self.subprotocols().any(|offered| offered == *ours))
    }

    /// The extensions that the client offers, in its order of preference (RFC 6455 §9.1). The server handles
    /// permessage-deflate itself, see [`SocketOptions::with_deflate`](crate::SocketOptions::with_deflate).
    pub fn extensions(&self) -> impl Iterator<Item = Extension<'_>> {
        offered_extensions(&self.head.headers)
    }
}
