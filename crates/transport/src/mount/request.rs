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
    /// Returns the first value of a header, or `None` if it's missing or isn't valid UTF-8.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        str::from_utf8(self.head.headers.get(name)?.as_bytes()).ok()
    }

    /// Returns the host that the client requested, including its port, if any. The origin is compared with this host.
    ///
    /// If the request target includes a host, as it does over HTTP/2 (RFC 9113 §8.3.1) and in absolute form (RFC 9112
    /// §3.2.2), that host is used. Otherwise, it comes from the `Host` header.
    #[must_use]
    pub fn host(&self) -> Option<&str> {
        let authority = self.head.uri.authority().map(http::uri::Authority::as_str);
        authority.or_else(|| self.header(http::header::HOST.as_str()))
    }

    /// Returns the query string after the `?`, without percent-decoding it.
    #[must_use]
    pub fn query(&self) -> Option<&str> {
        self.head.uri.query()
    }

    /// Returns the value of a path parameter, without percent-decoding it.
    #[must_use]
    pub fn path_param(&self, name: &str) -> Option<&str> {
        self.path_params.iter().find(|(given, _)| given == name).map(|(_, value)| value.as_str())
    }

    /// Returns the subprotocols that the client offers, in its order of preference (RFC 6455 §4.1, item 10).
    pub fn subprotocols(&self) -> impl Iterator<Item = &str> {
        offered_subprotocols(&self.head.headers)
    }

    /// Returns the first subprotocol in `ours` that the client offers.
    ///
    /// The server's order of preference therefore wins. If the result is `None`, either accept the request without a
    /// subprotocol or reject it. Names are case-sensitive (RFC 6455 §4.2.2, item 5.5).
    #[must_use]
    pub fn choose_subprotocol<'o>(&self, ours: &[&'o str]) -> Option<&'o str> {
        ours.iter().copied().find(|ours| self.subprotocols().any(|offered| offered == *ours))
    }

    /// Returns the WebSocket extensions that the client offers, in its order of preference (RFC 6455 §9.1).
    ///
    /// The server negotiates permessage-deflate itself if you set
    /// [`SocketOptions::with_deflate`](crate::SocketOptions::with_deflate). For values that a middleware layer has
    /// stored in the request, use `head.extensions` instead.
    pub fn extensions(&self) -> impl Iterator<Item = Extension<'_>> {
        offered_extensions(&self.head.headers)
    }
}
