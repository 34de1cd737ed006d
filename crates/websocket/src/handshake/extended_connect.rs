//! The opening handshake on a stream of HTTP/2 or HTTP/3 (RFC 8441, RFC 9220), for servers and clients.
//!
//! The client sends a CONNECT with the pseudo-header `:protocol` = `websocket`. After a 2xx response, the stream
//! carries WebSocket frames. There is no Upgrade, no key and no 101. The functions take `:protocol` as an argument,
//! because requests of the `http` crate do not contain it. [`ClientConnect`] converts the request and the response of
//! [`ClientHandshake`], so both handshakes follow the same rules.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::header::{
    CONNECTION, CONTENT_LENGTH, HOST, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_EXTENSIONS, SEC_WEBSOCKET_KEY,
    SEC_WEBSOCKET_PROTOCOL, SEC_WEBSOCKET_VERSION, TE, TRANSFER_ENCODING, UPGRADE,
};
use http::request::Parts;
use http::uri::{Authority, Scheme};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Response, StatusCode, Uri, Version};

use super::client_handshake::{Accepted, Answer, ClientHandshake, ClientOptions};
use super::error::{InvalidRequest, ResponseError, quoted, quoted_subprotocol, text_response};
use super::extension::{self, Extension};
use super::head::{HeadLimits, parse_head};
use super::redact::{self, Redacted};
use super::uri::WebSocketUri;
use super::{VERSION, accept_key, as_token, list_items};

/// The value of `:protocol` that opens a WebSocket.
pub const WEBSOCKET_PROTOCOL: &str = "websocket";
/// The maximum number of headers that the handshake adds to those of the caller.
const MAX_OWN_HEADERS: usize = 16;
/// Extended CONNECT sends no key (RFC 8441 §5), but the [`ClientHandshake`] inside [`ClientConnect`] needs one.
const NO_KEY: [u8; 16] = [0; 16];

/// The request is not a valid extended CONNECT for a WebSocket. Send [`response`](Self::response), or reset the stream
/// if it is `None`. Each variant names its status code.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConnectError {
    /// The request is malformed; the text says why. Reset the stream with PROTOCOL_ERROR or H3_MESSAGE_ERROR (RFC 9113
    /// §8.1.1, RFC 9114 §4.1.2).
    #[error("the extended CONNECT is malformed: {0}")]
    Malformed(&'static str),
    /// `:protocol` is not `websocket`. 501 (RFC 9220 §3).
    #[error(":protocol must be websocket, not {0}")]
    Protocol(String),
    /// The request has a Content-Length; a CONNECT has no body. 400.
    #[error("a request for a WebSocket has no body")]
    Body,
    /// There is not exactly one Sec-WebSocket-Version with the value 13. 400.
    #[error("the Sec-WebSocket-Version header must be {VERSION}")]
    Version,
    /// An item of Sec-WebSocket-Protocol is not a token. 400.
    #[error("Sec-WebSocket-Protocol must be a list of tokens, {0} is none")]
    Subprotocol(String),
    /// Sec-WebSocket-Extensions does not follow the grammar (§9.1). 400.
    #[error("Sec-WebSocket-Extensions must follow RFC 6455 §9.1")]
    Extensions,
    /// The caller of [`ConnectRequest::accept`] chose a subprotocol that the client did not offer. 500.
    #[error("the subprotocol that was chosen had not been offered")]
    SubprotocolNotOffered,
    /// The caller of [`ConnectRequest::accept`] chose an extension that the client did not offer, or one twice. 500.
    #[error("an extension that was chosen had not been offered")]
    ExtensionNotOffered,
}

impl ConnectError {
    /// Returns the response status, or `None` if the stream must be reset instead.
    pub const fn status(&self) -> Option<StatusCode> {
        match self {
            Self::Malformed(_) => None,
            Self::Protocol(_) => Some(StatusCode::NOT_IMPLEMENTED),
            Self::Body | Self::Version | Self::Subprotocol(_) | Self::Extensions => Some(StatusCode::BAD_REQUEST),
            Self::SubprotocolNotOffered | Self::ExtensionNotOffered => Some(StatusCode::INTERNAL_SERVER_ERROR),
        }
    }

    /// Returns the complete response, with a sentence for the developer as its body, or `None` if the stream must be
    /// reset instead.
    pub fn response(&self) -> Option<Response<String>> {
        let mut response = text_response(self.status()?, self);
        if *self == Self::Version {
            response.headers_mut().insert(SEC_WEBSOCKET_VERSION, HeaderValue::from_static(VERSION));
        }
        Some(response)
    }
}

/// A valid extended CONNECT request from a client (RFC 8441). Create one with [`parse`](Self::parse).
#[derive(Clone)]
pub struct ConnectRequest {
    subprotocols: Vec<Box<str>>,
    /// The lines of Sec-WebSocket-Extensions, with valid grammar.
    extensions: Vec<HeaderValue>,
}

impl ConnectRequest {
    /// Checks a request whose `:protocol` is `protocol`.
    ///
    /// The caller must still decide who may connect: check the Origin header, cookies and tokens before
    /// [`accept`](Self::accept). Sec-WebSocket-Key is ignored (RFC 8441 §5).
    ///
    /// # Errors
    ///
    /// Returns an error if the request is malformed or does not open a WebSocket. Send [`ConnectError::response`].
    pub fn parse(request: &Parts, protocol: &str) -> Result<Self, ConnectError> {
        check_pseudo_headers(request, protocol)?;
        let headers = &request.headers;
        check_connection_headers(headers)?;
        check_host(request)?;
        if !protocol.eq_ignore_ascii_case(WEBSOCKET_PROTOCOL) {
            return Err(ConnectError::Protocol(quoted(protocol.as_bytes())));
        }
        // Refuse a Content-Length: after the request the stream carries frames, whose length is not known in advance.
        if headers.contains_key(CONTENT_LENGTH) {
            return Err(ConnectError::Body);
        }
        let mut versions = headers.get_all(SEC_WEBSOCKET_VERSION).iter();
        if versions.next().is_none_or(|version| version != VERSION) || versions.next().is_some() {
            return Err(ConnectError::Version);
        }
        let subprotocols = list_items(headers, &SEC_WEBSOCKET_PROTOCOL)
            .map(|item| {
                as_token(item).map(Box::from).ok_or_else(|| ConnectError::Subprotocol(quoted_subprotocol(item)))
            })
            .collect::<Result<_, _>>()?;
        let extensions = headers.get_all(SEC_WEBSOCKET_EXTENSIONS);
        if extensions.iter().flat_map(|line| extension::parse_line(line.as_bytes())).any(|offer| offer.is_err()) {
            return Err(ConnectError::Extensions);
        }
        Ok(Self { subprotocols, extensions: extensions.iter().cloned().collect() })
    }

    /// Returns the subprotocols that the client offers, in its order of preference (§4.1, item 10).
    pub fn subprotocols(&self) -> impl ExactSizeIterator<Item = &str> {
        self.subprotocols.iter().map(AsRef::as_ref)
    }

    /// Returns the extensions that the client offers, in its order of preference (§9.1).
    pub fn extension_offers(&self) -> impl Iterator<Item = Extension<'_>> {
        self.extensions.iter().flat_map(|line| extension::parse_line(line.as_bytes())).filter_map(Result::ok)
    }

    /// Returns the 200 response (RFC 8441 §5), with the `subprotocol` and `extensions` that the server selected.
    ///
    /// Write each extension in the syntax of Sec-WebSocket-Extensions, and list them in the order they're applied.
    ///
    /// # Errors
    ///
    /// Returns [`ConnectError::SubprotocolNotOffered`] or [`ConnectError::ExtensionNotOffered`] if you select something
    /// that the client didn't offer, because the client would have to fail the connection (§4.1).
    pub fn accept(self, subprotocol: Option<&str>, extensions: &[String]) -> Result<Response<()>, ConnectError> {
        let mut response = Response::new(());
        let headers = response.headers_mut();
        if !extensions.is_empty() {
            let value = HeaderValue::try_from(extensions.join(", ")).ok().filter(|value| self.has_offered(value));
            headers.insert(SEC_WEBSOCKET_EXTENSIONS, value.ok_or(ConnectError::ExtensionNotOffered)?);
        }
        if let Some(subprotocol) = subprotocol {
            if !self.subprotocols.iter().any(|offered| **offered == *subprotocol) {
                return Err(ConnectError::SubprotocolNotOffered);
            }
            let value = HeaderValue::from_str(subprotocol).map_err(|_| ConnectError::SubprotocolNotOffered)?;
            headers.insert(SEC_WEBSOCKET_PROTOCOL, value);
        }
        Ok(response)
    }

    /// Whether each of the `extensions` was offered and is used once (RFC 7692 §5).
    fn has_offered(&self, extensions: &HeaderValue) -> bool {
        let mut seen: Vec<&str> = Vec::new();
        for extension in extension::parse_line(extensions.as_bytes()) {
            let Ok(Extension { name, .. }) = extension else { return false };
            if seen.contains(&name) || !self.extension_offers().any(|offer| offer.name == name) {
                return false;
            }
            seen.push(name);
        }
        true
    }
}

/// Checks for CONNECT over HTTP/2 or HTTP/3 with scheme and path. An ordinary CONNECT has neither (RFC 8441 §4).
fn check_pseudo_headers(request: &Parts, protocol: &str) -> Result<(), ConnectError> {
    let malformed = |what| Err(ConnectError::Malformed(what));
    if request.method != Method::CONNECT {
        return malformed(":protocol without CONNECT");
    }
    if request.version != Version::HTTP_2 && request.version != Version::HTTP_3 {
        return malformed(":protocol before HTTP/2");
    }
    if as_token(protocol.as_bytes()).is_none() {
        return malformed(":protocol is not a token");
    }
    // A `Uri` without an authority cannot hold a scheme, so then only the HTTP library can check it.
    let is_http = request.uri.scheme().is_some_and(|scheme| *scheme == Scheme::HTTP || *scheme == Scheme::HTTPS);
    if request.uri.authority().is_some() && !is_http {
        return malformed(":scheme is missing, or neither http nor https");
    }
    if !request.uri.path().starts_with('/') {
        return malformed(":path is missing");
    }
    Ok(())
}

/// Refuses headers about the connection, which only HTTP/1.1 allows (RFC 9113 §8.2.2).
fn check_connection_headers(headers: &HeaderMap) -> Result<(), ConnectError> {
    if headers.keys().any(is_connection_header) {
        return Err(ConnectError::Malformed("a header of HTTP/1.1's connection"));
    }
    if headers.get_all(TE).iter().any(|value| value != "trailers") {
        return Err(ConnectError::Malformed("TE is not trailers"));
    }
    Ok(())
}

/// Whether HTTP/2 forbids this header of HTTP/1.1. `TE` is not in the list: HTTP/2 allows it with the value `trailers`.
fn is_connection_header(name: &HeaderName) -> bool {
    [CONNECTION, UPGRADE, TRANSFER_ENCODING].contains(name)
        || ["keep-alive", "proxy-connection"].contains(&name.as_str())
}

/// A Host header, if there is one, must name the same host and port as `:authority` (RFC 9113 §8.3.1). Case does not
/// matter, and the default port may be omitted (RFC 9110 §4.2.3).
fn check_host(request: &Parts) -> Result<(), ConnectError> {
    let Some(asked) = request.uri.authority() else { return check_host_alone(&request.headers) };
    let default_port = if request.uri.scheme() == Some(&Scheme::HTTPS) { 443 } else { 80 };
    let port = |authority: &Authority| authority.port_u16().unwrap_or(default_port);
    let is_same = |host: &HeaderValue| {
        let Ok(host) = Authority::try_from(host.as_bytes()) else { return false };
        host.host().eq_ignore_ascii_case(asked.host()) && port(&host) == port(asked)
    };
    if request.headers.get_all(HOST).iter().all(is_same) {
        Ok(())
    } else {
        Err(ConnectError::Malformed("Host is not :authority"))
    }
}

/// A proxy that translates from HTTP/1.1 may send Host instead of `:authority` (RFC 8441 §4, RFC 7540 §8.1.2.3).
fn check_host_alone(headers: &HeaderMap) -> Result<(), ConnectError> {
    let is_valid =
        |host: &HeaderValue| Authority::try_from(host.as_bytes()).is_ok_and(|host| !host.as_str().contains('@'));
    let mut hosts = headers.get_all(HOST).iter();
    if hosts.next().is_some_and(is_valid) && hosts.next().is_none() {
        Ok(())
    } else {
        Err(ConnectError::Malformed("there is neither :authority nor one valid Host"))
    }
}

/// The client's side of an extended CONNECT: creates the request and checks the response.
///
/// Send nothing else on the stream until there is an [`Answer`] (§4.1).
#[derive(Clone)]
pub struct ClientConnect {
    request: Request<()>,
    /// The equivalent handshake of HTTP/1.1, which checks the responses for this one.
    offer: ClientHandshake,
}

impl ClientConnect {
    /// Creates an extended CONNECT request to `uri`.
    ///
    /// `is_enabled` says whether the server has sent SETTINGS_ENABLE_CONNECT_PROTOCOL = 1. Until it has, a client must
    /// not send this request (RFC 8441 §3).
    ///
    /// # Errors
    ///
    /// Returns [`InvalidRequest::NoExtendedConnect`] if `is_enabled` is `false`, and otherwise the same errors as
    /// [`ClientHandshake::new`]. Headers that only HTTP/1.1 allows also cause an error.
    pub fn new(uri: &WebSocketUri, options: ClientOptions, is_enabled: bool) -> Result<Self, InvalidRequest> {
        if !is_enabled {
            return Err(InvalidRequest::NoExtendedConnect);
        }
        if let Some(name) = options.headers.keys().find(|name| is_connection_header(name) || **name == TE) {
            return Err(InvalidRequest::ReservedHeader(name.as_str().into()));
        }
        let limits = HeadLimits {
            max_bytes: usize::MAX,
            max_headers: MAX_OWN_HEADERS + options.headers.len(),
            max_target_bytes: usize::MAX,
        };
        // Creates the request for HTTP/1.1, then removes the headers that only HTTP/1.1 has.
        let offer = ClientHandshake::new(uri, NO_KEY, options)?;
        let Ok(Some((mut request, _))) = parse_head(offer.request(), limits) else {
            return Err(InvalidRequest::UriTooLong);
        };
        for name in [HOST, UPGRADE, CONNECTION, SEC_WEBSOCKET_KEY] {
            request.headers_mut().remove(name);
        }
        let scheme = if uri.is_secure() { Scheme::HTTPS } else { Scheme::HTTP };
        let target = Uri::builder().scheme(scheme).authority(uri.host_header()).path_and_query(uri.resource());
        *request.uri_mut() = target.build().map_err(|_| InvalidRequest::UriTooLong)?;
        *request.method_mut() = Method::CONNECT;
        *request.version_mut() = Version::HTTP_2;
        Ok(Self { request, offer })
    }

    /// Returns the request. Send it with [`WEBSOCKET_PROTOCOL`] as its `:protocol`.
    pub const fn request(&self) -> &Request<()> {
        &self.request
    }

    /// Checks a response. Returns `None` for an interim (1xx) response, in which case you pass in the next one. Any 2xx
    /// opens the WebSocket (RFC 8441 §5).
    ///
    /// # Errors
    ///
    /// Returns an error if the response is a 2xx that breaks §4.1, or a 101, which HTTP/2 does not have (RFC 9113
    /// §8.6). Reset the stream.
    pub fn handle_response(&self, response: Response<()>) -> Result<Option<Answer>, ResponseError> {
        match response.status() {
            StatusCode::SWITCHING_PROTOCOLS => Err(ResponseError::SwitchingProtocols),
            status if status.is_informational() => Ok(None),
            status if status.is_success() => self.accept(response).map(Some),
            _ => Ok(Some(Answer::Refused(response))),
        }
    }

    /// Checks subprotocol and extensions. It rewrites the response as the 101 of HTTP/1.1, so that [`ClientHandshake`]
    /// can check it.
    fn accept(&self, response: Response<()>) -> Result<Answer, ResponseError> {
        let mut switching = response.clone();
        *switching.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
        *switching.version_mut() = Version::HTTP_11;
        let headers = switching.headers_mut();
        headers.insert(UPGRADE, HeaderValue::from_static(WEBSOCKET_PROTOCOL));
        headers.insert(CONNECTION, HeaderValue::from_static("upgrade"));
        let accept = accept_key(STANDARD.encode(NO_KEY).as_bytes());
        headers.insert(SEC_WEBSOCKET_ACCEPT, HeaderValue::try_from(accept).expect("base64 is a header value"));
        match self.offer.handle_response(switching)? {
            Some(Answer::Accepted(accepted)) => Ok(Answer::Accepted(Accepted { response, ..accepted })),
            _ => Err(ResponseError::Malformed),
        }
    }
}

/// Hides subprotocols that may be access tokens.
impl fmt::Debug for ConnectRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut request = f.debug_struct("ConnectRequest");
        request.field("subprotocols", &redact::subprotocols(&self.subprotocols));
        request.field("extensions", &self.extensions).finish()
    }
}

/// Hides the parts of the request that may contain secrets.
impl fmt::Debug for ClientConnect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientConnect").field("request", &Redacted::Request(&self.request)).finish_non_exhaustive()
    }
}
