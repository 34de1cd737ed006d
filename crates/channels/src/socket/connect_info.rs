//! Information about a client that wants to connect. It exposes only some header fields, because a page of another site
//! could abuse the other fields, such as cookies.

use std::any::{Any, TypeId};
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use http::header::{AUTHORIZATION, HOST, USER_AGENT};
use http::request::Parts;
use http::uri::{Authority, Scheme};
use parking_lot::Mutex;
use wingbeat_transport::mount::PathParams;

use super::session::CookieSession;
use crate::access::LoginTime;
use crate::access::login::Login;
use crate::handle::{EndpointHandle, EndpointState};
use crate::sse::IsSse;
use crate::token::Tokens;

/// Information about a connecting client and its HTTP request.
///
/// ```
/// # use wingbeat_channels::*;
/// # fn example(cx: &ConnectInfo<()>) -> Result<(), Box<dyn std::error::Error>> {
/// // In `Socket::connect`:
/// let user_id: u64 = cx.tokens().verify("user socket", cx.auth_token())?;
/// println!("user {user_id} connects from {:?}", cx.peer_addr());
/// # Ok(())
/// # }
/// ```
///
/// Cookies are deliberately omitted, because a browser also sends them when a page on another site opens the
/// connection. To authenticate with a cookie, use [`MountOptions::with_session`](crate::MountOptions::with_session).
///
/// When a socket is [renewed](crate::Socket::expires_at), the client sends only new params and a new auth token. The
/// headers, session, extensions and URI query from the original handshake are omitted, so that old credentials can't
/// keep the socket alive.
pub struct ConnectInfo<A> {
    pub(crate) endpoint: Arc<EndpointState<A>>,
    pub(crate) head: Parts,
    pub(crate) peer_addr: Option<SocketAddr>,
    pub(crate) scheme: Scheme,
    pub(crate) path_params: PathParams,
    pub(crate) auth_token: Option<String>,
    pub(crate) session: Option<CookieSession>,
    pub(crate) values: MountValues,
    pub(crate) login_time: LoginTime,
    /// Behind a lock, because `connect` gets only a shared reference.
    pub(crate) login: Mutex<Login>,
}

impl<A> ConnectInfo<A> {
    /// Returns the application's state.
    pub fn state(&self) -> &A {
        &self.endpoint.state
    }

    /// Returns the [`Tokens`] that sign and verify tokens with the endpoint's secret.
    pub fn tokens(&self) -> &Tokens {
        self.endpoint.handle.tokens()
    }

    /// Returns a handle to the endpoint, which you can use to broadcast or to disconnect clients.
    pub fn endpoint(&self) -> &EndpointHandle {
        &self.endpoint.handle
    }

    /// Returns the client's address, or `None` on a Unix socket.
    ///
    /// This is the address that a trusted proxy reports, or otherwise the address of the TCP peer. It corresponds to
    /// `peer_data` in Phoenix.
    pub fn peer_addr(&self) -> Option<SocketAddr> {
        self.peer_addr
    }

    /// Returns the requested URI, with the scheme and host that the client used.
    ///
    /// The scheme is `https` if the client used TLS to reach this server or a trusted proxy. The client supplies the
    /// host, so don't trust it. If there is no host, the URI has only a path and a query.
    pub fn uri(&self) -> http::Uri {
        let field = || self.head.headers.get(HOST).and_then(|host| Authority::try_from(host.as_bytes()).ok());
        let mut parts = self.head.uri.clone().into_parts();
        parts.authority = parts.authority.or_else(field);
        parts.scheme = parts.authority.as_ref().map(|_| self.scheme.clone());
        http::Uri::from_parts(parts).unwrap_or_else(|_| self.head.uri.clone())
    }

    /// Returns whether the client is requesting [server-sent events](crate::MountOptions::with_sse).
    ///
    /// Such a client can't push, answer a question or renew its token.
    pub fn is_sse(&self) -> bool {
        self.head.extensions.get::<IsSse>().is_some()
    }

    /// Returns the `user-agent` header.
    pub fn user_agent(&self) -> Option<&str> {
        self.head.headers.get(USER_AGENT)?.to_str().ok()
    }

    /// Returns the `authorization` header, such as `Bearer abc`. You must verify it yourself.
    ///
    /// A web page can't set this header on a WebSocket, but browsers add `Basic` credentials automatically, even for a
    /// page on another site. Only [the origin check](crate::MountOptions::with_check_origin) keeps such pages out, so
    /// don't accept these credentials on a mount that allows any origin.
    pub fn authorization(&self) -> Option<&str> {
        self.head.headers.get(AUTHORIZATION)?.to_str().ok()
    }

    /// Returns the request's extensions, which axum or tower middleware can use to pass in the user.
    ///
    /// Middleware runs only if your own server accepts the connections; see
    /// [`Endpoint::into_service`](crate::Endpoint::into_service). With long polling, the extensions come from the
    /// request that opened the session.
    ///
    /// Middleware that authenticates users should also pass a [`LoginTime`]. If it authenticates with a cookie, only
    /// [the origin check](crate::MountOptions::with_check_origin) keeps out pages on other sites.
    pub fn extensions(&self) -> &http::Extensions {
        &self.head.extensions
    }

    /// Returns the headers that start with `x-`. Names are lowercase, and values that aren't UTF-8 are skipped.
    pub fn x_headers(&self) -> impl Iterator<Item = (&str, &str)> {
        self.headers(|name| name.starts_with("x-"))
    }

    /// Returns the headers that start with `sec-websocket-`: the version, key, extensions and subprotocols.
    ///
    /// The auth token is never included.
    pub fn sec_websocket_headers(&self) -> impl Iterator<Item = (&str, &str)> {
        self.headers(|name| name.starts_with("sec-websocket-"))
    }

    /// Returns the `traceparent` and `tracestate` headers, if the client sent them.
    pub fn trace_context_headers(&self) -> impl Iterator<Item = (&str, &str)> {
        self.headers(|name| matches!(name, "traceparent" | "tracestate"))
    }

    /// Returns the headers that proxies add: `forwarded`, `via`, `x-real-ip`, and those that start with `x-forwarded-`.
    ///
    /// Any client can send these headers, so don't trust them. [`peer_addr`](Self::peer_addr) uses them only if they
    /// come from a trusted proxy.
    pub fn proxy_headers(&self) -> impl Iterator<Item = (&str, &str)> {
        self.headers(|name| matches!(name, "forwarded" | "via" | "x-real-ip") || name.starts_with("x-forwarded-"))
    }

    fn headers(&self, is_meant: impl Fn(&str) -> bool) -> impl Iterator<Item = (&str, &str)> {
        let headers = self.head.headers.iter().filter(move |(name, _)| is_meant(name.as_str()));
        headers.filter_map(|(name, value)| Some((name.as_str(), str::from_utf8(value.as_bytes()).ok()?)))
    }

    /// Returns the token that the client sent outside the URL. You must verify it yourself.
    ///
    /// If the mount has its own subprotocols, this requires
    /// [`MountOptions::with_auth_token`](crate::MountOptions::with_auth_token).
    pub fn auth_token(&self) -> Option<&str> {
        self.auth_token.as_deref()
    }

    /// Returns the session that your [`MountOptions::with_session`](crate::MountOptions::with_session) function found.
    ///
    /// Returns `None` if there is no session, if the session isn't a `T`, or if the function didn't run because the
    /// CSRF token was missing.
    pub fn session<T: 'static>(&self) -> Option<&T> {
        self.session.as_ref()?.downcast_ref()
    }

    /// Returns the value of type `T` that you passed to [`MountOptions::with_value`](crate::MountOptions::with_value).
    pub fn value<T: 'static>(&self) -> Option<&T> {
        self.values.find()
    }
}

/// Shows nothing that could be a secret.
impl<A> fmt::Debug for ConnectInfo<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConnectInfo").field("peer_addr", &self.peer_addr).finish_non_exhaustive()
    }
}

/// A map that holds at most one value of each type. Cloning is cheap.
#[derive(Clone, Default)]
pub(crate) struct MountValues(Arc<Vec<(TypeId, Arc<dyn Any + Send + Sync>)>>);

impl MountValues {
    pub(crate) fn insert<T: Send + Sync + 'static>(&mut self, value: T) {
        let values = Arc::make_mut(&mut self.0);
        values.retain(|(of, _)| *of != TypeId::of::<T>());
        values.push((TypeId::of::<T>(), Arc::new(value)));
    }

    fn find<T: 'static>(&self) -> Option<&T> {
        let (_, value) = self.0.iter().find(|(of, _)| *of == TypeId::of::<T>())?;
        value.downcast_ref()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ch_c31_one_value_of_each_type() {
        let mut values = MountValues::default();
        assert_eq!(values.find::<u8>(), None);
        values.insert(1_u8);
        let before = values.clone();
        values.insert("foo");
        values.insert(2_u8);
        assert_eq!((values.find::<u8>(), values.find::<&str>(), values.find::<u16>()), (Some(&2), Some(&"foo"), None));
        assert_eq!((before.find::<u8>(), before.find::<&str>()), (Some(&1), None), "options are cloned, then changed");
    }
}
