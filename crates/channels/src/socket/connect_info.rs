//! Information about a client that wants to connect. It exposes only some header fields, because a page of another site
//! could abuse the other fields, such as cookies.

use std::any::{Any, TypeId};
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use http::header::{AUTHORIZATION, HOST, USER_AGENT};
use http::request::Parts;
use http::uri::{Authority, Scheme};
use wingbeat_transport::mount::PathParams;

use super::login_time::LoginTime;
use super::session::CookieSession;
use crate::handle::{EndpointHandle, EndpointState};
use crate::sse::IsSse;
use crate::token::Tokens;

/// Information about a client that wants to connect. Cookies are left out on purpose, because a page of another site
/// could abuse them. To find the logged-in user, use [`MountOptions::with_session`](crate::MountOptions::with_session).
///
/// ```
/// # use wingbeat_channels::*;
/// # fn example(cx: &ConnectInfo<()>) -> Result<(), Box<dyn std::error::Error>> {
/// // In `Socket::connect`, on a mount with `with_auth_token(true)`:
/// let user_id: u64 = cx.tokens().verify("user socket", cx.auth_token())?;
/// println!("user {user_id} connects from {:?}", cx.peer_addr());
/// # Ok(())
/// # }
/// ```
///
/// When a socket is [renewed](crate::Socket::expires_at), only the params and the auth token are new. Header fields,
/// the session, extensions and the query of the URI are absent then, so that old credentials renew nothing.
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
}

impl<A> ConnectInfo<A> {
    /// The application's state.
    pub fn state(&self) -> &A {
        &self.endpoint.state
    }

    /// Signs and verifies tokens with the endpoint's secret.
    pub fn tokens(&self) -> &Tokens {
        self.endpoint.handle.tokens()
    }

    /// The endpoint, for example to broadcast or to disconnect clients.
    pub fn endpoint(&self) -> &EndpointHandle {
        &self.endpoint.handle
    }

    /// The address of the client (Phoenix's `peer_data`): as a trusted proxy reports it, otherwise that of the TCP
    /// connection. `None` on a Unix socket.
    pub fn peer_addr(&self) -> Option<SocketAddr> {
        self.peer_addr
    }

    /// The requested URI, with the scheme and host that the client used. The scheme is `https` if the client used TLS
    /// to reach this server or a trusted proxy. The host comes from the client, so do not trust it. Without a host, the
    /// URI has only a path and a query.
    pub fn uri(&self) -> http::Uri {
        let field = || self.head.headers.get(HOST).and_then(|host| Authority::try_from(host.as_bytes()).ok());
        let mut parts = self.head.uri.clone().into_parts();
        parts.authority = parts.authority.or_else(field);
        parts.scheme = parts.authority.as_ref().map(|_| self.scheme.clone());
        http::Uri::from_parts(parts).unwrap_or_else(|_| self.head.uri.clone())
    }

    /// Whether the client asks for [server-sent events](crate::MountOptions::with_sse). Such a client cannot push,
    /// answer a question or renew its login.
    pub fn is_sse(&self) -> bool {
        self.head.extensions.get::<IsSse>().is_some()
    }

    /// The header field `user-agent`.
    pub fn user_agent(&self) -> Option<&str> {
        self.head.headers.get(USER_AGENT)?.to_str().ok()
    }

    /// The header field `authorization`, such as `Bearer abc`. It is not verified yet.
    ///
    /// A page cannot set it for a WebSocket, but a browser adds `Basic` credentials by itself, also for a page of
    /// another site. Only [the origin check](crate::MountOptions::with_check_origin) keeps such pages out, so do not
    /// accept these credentials on a mount that allows any origin.
    pub fn authorization(&self) -> Option<&str> {
        self.head.headers.get(AUTHORIZATION)?.to_str().ok()
    }

    /// The extensions of the request, in which axum or tower middleware can pass the user. Middleware runs only if your
    /// server listens, see [`Endpoint::into_service`](crate::Endpoint::into_service). With long polling, this is the
    /// request that opens the session. Middleware that checks a login should also pass a [`LoginTime`].
    ///
    /// If the middleware finds the user by a cookie, only [the origin check](crate::MountOptions::with_check_origin)
    /// keeps pages of other sites out.
    pub fn extensions(&self) -> &http::Extensions {
        &self.head.extensions
    }

    /// The header fields that begin with `x-`, with names in lower case. Values that are not UTF-8 are left out.
    pub fn x_headers(&self) -> impl Iterator<Item = (&str, &str)> {
        self.headers(|name| name.starts_with("x-"))
    }

    /// The header fields that begin with `sec-websocket-`: version, key, extensions, subprotocols. Never the auth
    /// token.
    pub fn sec_websocket_headers(&self) -> impl Iterator<Item = (&str, &str)> {
        self.headers(|name| name.starts_with("sec-websocket-"))
    }

    /// The header fields `traceparent` and `tracestate`, if the client takes part in a trace.
    pub fn trace_context_headers(&self) -> impl Iterator<Item = (&str, &str)> {
        self.headers(|name| matches!(name, "traceparent" | "tracestate"))
    }

    /// The header fields that proxies add: `forwarded`, `via`, `x-real-ip`, and those that begin with `x-forwarded-`.
    /// Any client can send them, so do not trust them. [`peer_addr`](Self::peer_addr) uses only those of trusted
    /// proxies.
    pub fn proxy_headers(&self) -> impl Iterator<Item = (&str, &str)> {
        self.headers(|name| matches!(name, "forwarded" | "via" | "x-real-ip") || name.starts_with("x-forwarded-"))
    }

    fn headers(&self, is_meant: impl Fn(&str) -> bool) -> impl Iterator<Item = (&str, &str)> {
        let headers = self.head.headers.iter().filter(move |(name, _)| is_meant(name.as_str()));
        headers.filter_map(|(name, value)| Some((name.as_str(), str::from_utf8(value.as_bytes()).ok()?)))
    }

    /// The token that the client has sent outside the URL, if [the mount](crate::MountOptions::with_auth_token) allows
    /// it. It is not verified yet.
    pub fn auth_token(&self) -> Option<&str> {
        self.auth_token.as_deref()
    }

    /// The session that the hook of [`MountOptions::with_session`](crate::MountOptions::with_session) has found. `None`
    /// if there is none, if the hook did not run because the CSRF token was missing, or if the session is not a `T`.
    pub fn session<T: 'static>(&self) -> Option<&T> {
        self.session.as_ref()?.downcast_ref()
    }

    /// The value of type `T` that [`MountOptions::with_value`](crate::MountOptions::with_value) gave to this mount.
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
