//! The method, URI and headers of a request. The client completes them only when it sends the request, because their
//! final form depends on the connection's version of HTTP.

use h2::ext::Protocol as ProtocolName;
use http::header::{COOKIE, HOST};
use http::uri::Scheme;
use http::{HeaderValue, Method, Request, Uri, Version};
use wingbeat_websocket::handshake::{WEBSOCKET_PROTOCOL, WebSocketUri};

use super::error::RequestError;
use super::event::Protocol;
use super::framing::add_framing;
use super::inner::ConnectionInner;
use super::upload::Upload;
use crate::headers::add_default_headers;
use crate::uri::take_credentials;

pub(super) struct PendingHead {
    pub(super) request: Request<()>,
    pub(super) kind: RequestKind,
}

pub(super) enum RequestKind {
    Request,
    Tunnel,
    /// A WebSocket handshake. Holds the equivalent extended CONNECT request for HTTP/2 (RFC 8441), if the options allow
    /// such a request.
    WebSocket(Option<Box<Request<()>>>),
}

/// The authority in the URI of a request.
struct UriAuthority {
    /// The host, with its port if the URI has one.
    host: String,
    /// The `Authorization` header for the user and password in the URI.
    authorization: Option<HeaderValue>,
}

impl PendingHead {
    /// Builds the request that is sent. Adds cookies and default headers, and sets the host, the URI and the body's
    /// length as `protocol` requires.
    pub(super) fn complete(
        &self,
        inner: &ConnectionInner,
        protocol: Protocol,
        upload: &Upload,
    ) -> Result<Request<()>, RequestError> {
        let mut request = match (&self.kind, protocol) {
            (RequestKind::WebSocket(Some(connect)), Protocol::Http2) => {
                let mut request = (**connect).clone();
                request.extensions_mut().insert(ProtocolName::from_static(WEBSOCKET_PROTOCOL));
                request
            }
            (RequestKind::Tunnel, Protocol::Http2) if self.request.method() != Method::CONNECT => {
                return Err(RequestError::Invalid("HTTP/2 has no upgrades but CONNECT".to_owned()));
            }
            _ => self.request.clone(),
        };
        let (host, mut authorization) = match self.authority() {
            Some(UriAuthority { host, authorization }) => (Some(host), authorization),
            None => (None, None),
        };
        // Credentials in the request's URI take precedence over those of the connection.
        if authorization.is_none() && inner.authorization.is_some() && self.is_own(inner) {
            authorization = inner.authorization.clone();
        }
        add_default_headers(request.headers_mut(), authorization.as_ref());
        if let Some(store) = &inner.options.cookies
            && let Some(url) = self.cookie_url(inner)
            && let Some(cookies) = store.0.cookies(&url)
        {
            request.headers_mut().entry(COOKIE).or_insert(cookies);
        }
        self.set_target(&mut request, host, &inner.origin, protocol)
            .map_err(|error| RequestError::Invalid(error.to_string()))?;
        if matches!(self.kind, RequestKind::Request) {
            add_framing(&mut request, upload, protocol)?;
        }
        Ok(request)
    }

    /// Sets the version, the URI and the Host header of `request`. `host` is the host in the application's URI, if that
    /// URI has one.
    fn set_target(
        &self,
        request: &mut Request<()>,
        host: Option<String>,
        origin: &WebSocketUri,
        protocol: Protocol,
    ) -> Result<(), http::Error> {
        let is_http2 = protocol == Protocol::Http2;
        // Over HTTP/2 the host is a part of the URI (`:authority`), so a Host header moves there.
        let header = if is_http2 { request.headers_mut().remove(HOST) } else { None };
        let host_in_header = || Some(header?.to_str().ok()?.to_owned());
        // The host in the URI takes precedence over the header, and the header over the host of the connection.
        let host = host.or_else(host_in_header).unwrap_or_else(|| origin.host_header());
        if !is_http2 {
            request.headers_mut().entry(HOST).or_insert(HeaderValue::try_from(&host)?);
        }
        let uri = match self.kind {
            RequestKind::Tunnel if request.method() == Method::CONNECT => Uri::builder().authority(host),
            _ if is_http2 => Uri::builder().scheme(scheme(origin)).authority(host).path_and_query(self.path()),
            _ => Uri::builder().path_and_query(self.path()),
        };
        *request.uri_mut() = uri.build()?;
        *request.version_mut() = if is_http2 { Version::HTTP_2 } else { Version::HTTP_11 };
        Ok(())
    }

    fn path(&self) -> &str {
        self.request.uri().path_and_query().map_or("/", |path| path.as_str())
    }

    /// The host of the URI, if it has one. User and password become an `Authorization` header: they must not be sent as
    /// part of the URI (RFC 9112 §3.2, RFC 9113 §8.3.1).
    fn authority(&self) -> Option<UriAuthority> {
        // `take_credentials` needs a URL, so add a scheme and remove it afterwards.
        let url = format!("http://{}", self.request.uri().authority()?);
        let (url, authorization) = take_credentials(&url);
        Some(UriAuthority { host: url["http://".len()..].to_owned(), authorization })
    }

    /// Whether URI and Host header name no other authority than that of the connection. Only such a request gets the
    /// connection's credentials and cookies, and only its response may set cookies.
    fn is_own(&self, inner: &ConnectionInner) -> bool {
        let scheme = if inner.origin.is_secure() { "wss" } else { "ws" };
        let is_origin = |host: &str| WebSocketUri::parse(&format!("{scheme}://{host}")).as_ref() == Ok(&inner.origin);
        self.authority().is_none_or(|authority| is_origin(&authority.host))
            && self.request.headers().get_all(HOST).iter().all(|host| host.to_str().is_ok_and(is_origin))
    }

    /// The URL under which the cookies of this request are looked up and stored. `None` if there is no cookie store, or
    /// the request names another server.
    pub(super) fn cookie_url(&self, inner: &ConnectionInner) -> Option<Uri> {
        if inner.options.cookies.is_none() || !self.is_own(inner) {
            return None;
        }
        let origin = Uri::builder().scheme(scheme(&inner.origin)).authority(inner.origin.host_header());
        origin.path_and_query(self.path()).build().ok()
    }
}

const fn scheme(origin: &WebSocketUri) -> Scheme {
    if origin.is_secure() { Scheme::HTTPS } else { Scheme::HTTP }
}

/// The error for a path without a leading `/`. Such a path would be parsed as a host name, or as the end of one.
pub(super) fn relative_path() -> RequestError {
    RequestError::Invalid("expected a path that starts with `/`".to_owned())
}
