//! The client's side of the opening handshake (§4.1): checks the options, creates the request and checks the response.
//! `extended_connect` converts this request for HTTP/2: a header that only HTTP/1.1 has must also be removed there.

use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::header::{
    CONNECTION, CONTENT_LENGTH, HOST, ORIGIN, SEC_WEBSOCKET_EXTENSIONS, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL,
    SEC_WEBSOCKET_VERSION, TRANSFER_ENCODING, UPGRADE,
};
use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode};

use super::answer::{check_accept, check_extensions, check_upgrade, chosen_subprotocol};
use super::error::{InvalidRequest, ResponseError};
use super::head::{HeadError, HeadLimits, parse_response_head, write_headers};
#[cfg(feature = "deflate")]
use super::offers::offered_extensions;
use super::redact::{self, Redacted};
use super::uri::WebSocketUri;
use super::{VERSION, accept_key, as_token, extension};
#[cfg(feature = "deflate")]
use crate::deflate::{DEFLATE_EXTENSION, DeflateConfig, DeflateParams};

/// Options for a client's opening handshake. By default, the client offers no subprotocols or extensions and sends no
/// extra headers.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct ClientOptions {
    /// Subprotocols to offer, in order of preference. Each must be a unique token (§4.1, item 10).
    pub subprotocols: Vec<String>,
    pub(crate) requires_subprotocol: bool,
    pub(crate) extensions: Vec<String>,
    /// Offers permessage-deflate before the other extensions, and checks the server's answer (RFC 7692). Default: no
    /// compression.
    #[cfg(feature = "deflate")]
    pub deflate: Option<DeflateConfig>,
    pub(crate) origin: Option<HeaderValue>,
    /// Additional headers, such as Cookie and Authorization (§4.1, item 12).
    pub headers: HeaderMap,
    pub(crate) head_limits: HeadLimits,
}

impl ClientOptions {
    /// Offers `subprotocols`, in order of preference.
    #[must_use]
    pub fn with_subprotocols<S: Into<String>>(self, subprotocols: impl IntoIterator<Item = S>) -> Self {
        Self { subprotocols: subprotocols.into_iter().map(Into::into).collect(), ..self }
    }

    /// Sets whether the handshake fails if the server chooses no subprotocol. Default: `false`, as in §4.1.
    #[must_use]
    pub fn with_requires_subprotocol(self, requires_subprotocol: bool) -> Self {
        Self { requires_subprotocol, ..self }
    }

    /// Offers `extensions`, each in the syntax of the Sec-WebSocket-Extensions header.
    #[must_use]
    pub fn with_extensions<S: Into<String>>(self, extensions: impl IntoIterator<Item = S>) -> Self {
        Self { extensions: extensions.into_iter().map(Into::into).collect(), ..self }
    }

    /// Offers permessage-deflate.
    #[cfg(feature = "deflate")]
    #[must_use]
    pub fn with_deflate(self, deflate: DeflateConfig) -> Self {
        Self { deflate: Some(deflate), ..self }
    }

    /// Sends an Origin header. Browsers must send one, and other clients may (§4.1, item 8). It may be in
    /// [`headers`](Self::headers) instead.
    #[must_use]
    pub fn with_origin(self, origin: HeaderValue) -> Self {
        Self { origin: Some(origin), ..self }
    }

    /// Sends additional headers. They replace those of an earlier call.
    #[must_use]
    pub fn with_headers(self, headers: HeaderMap) -> Self {
        Self { headers, ..self }
    }

    /// Sets the limits on the head of the response. Default: [`HeadLimits::DEFAULT`].
    #[must_use]
    pub fn with_head_limits(self, head_limits: HeadLimits) -> Self {
        Self { head_limits, ..self }
    }
}

/// The client's side of an opening handshake: creates the request and checks the response.
///
/// Send nothing else until there is an [`Answer`] (§4.1).
///
/// ```
/// use wingbeat_websocket::handshake::{Answer, ClientHandshake, ClientOptions, WebSocketUri};
///
/// let uri = WebSocketUri::parse("ws://localhost/chat")?;
/// let key = *b"the sample nonce"; // In a program: 16 random bytes.
/// let handshake = ClientHandshake::new(&uri, key, ClientOptions::default())?;
/// assert!(handshake.request().starts_with(b"GET /chat HTTP/1.1\r\n"));
///
/// let response = b"HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
/// Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n";
/// let answer = handshake.handle_input(response)?;
/// assert!(matches!(answer, Some((Answer::Accepted(_), _))));
/// # Ok::<_, Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone)]
pub struct ClientHandshake {
    request: Vec<u8>,
    accept: String,
    subprotocols: Vec<String>,
    requires_subprotocol: bool,
    /// The names of the offered extensions.
    extensions: Vec<String>,
    #[cfg(feature = "deflate")]
    deflate: Option<DeflateConfig>,
    head_limits: HeadLimits,
}

/// The server's answer.
pub enum Answer {
    /// The WebSocket is open (§4.1).
    Accepted(Accepted),
    /// The server returned a status other than 101. The body, if any, follows in the input. After a redirect or a 401,
    /// the client can try again on a new connection.
    Refused(Response<()>),
}

/// The result of a successful handshake.
#[non_exhaustive]
pub struct Accepted {
    /// The subprotocol that the server chose, or `None` if it chose none.
    pub subprotocol: Option<String>,
    /// The negotiated parameters of permessage-deflate, if [`ClientOptions::deflate`] offered it and the server
    /// accepted. Pass them to [`Connection::set_deflate`](crate::Connection::set_deflate).
    #[cfg(feature = "deflate")]
    pub deflate: Option<DeflateParams>,
    /// The response, with its other headers, such as Set-Cookie. Its Sec-WebSocket-Extensions contains only extensions
    /// that were offered.
    pub response: Response<()>,
}

impl ClientHandshake {
    /// Creates a handshake with the server at `uri`.
    ///
    /// Generate a new `key` for each connection with the operating system's random number generator (§4.1, item 7).
    ///
    /// # Errors
    ///
    /// Returns an error if an option isn't valid in a handshake. [`InvalidRequest`] says which one.
    #[cfg_attr(not(feature = "deflate"), allow(unused_mut))]
    pub fn new(uri: &WebSocketUri, key: [u8; 16], mut options: ClientOptions) -> Result<Self, InvalidRequest> {
        check_subprotocols(&options.subprotocols)?;
        check_headers(&options)?;
        #[cfg(feature = "deflate")]
        if let Some(deflate) = &options.deflate {
            options.extensions.insert(0, deflate.offer());
        }
        let extensions = extension_names(&options.extensions)?;
        let key = STANDARD.encode(key);

        let mut headers = HeaderMap::new();
        let value =
            |text: String| HeaderValue::try_from(text).expect("what has been checked holds no control character");
        headers.insert(HOST, value(uri.host_header()));
        headers.insert(UPGRADE, HeaderValue::from_static("websocket"));
        headers.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
        headers.insert(SEC_WEBSOCKET_KEY, value(key.clone()));
        headers.insert(SEC_WEBSOCKET_VERSION, HeaderValue::from_static(VERSION));
        if let Some(origin) = options.origin {
            headers.insert(ORIGIN, origin);
        }
        // Without subprotocols the header is omitted: strict servers refuse an empty one.
        if !options.subprotocols.is_empty() {
            headers.insert(SEC_WEBSOCKET_PROTOCOL, value(options.subprotocols.join(", ")));
        }
        if !options.extensions.is_empty() {
            headers.insert(SEC_WEBSOCKET_EXTENSIONS, value(options.extensions.join(", ")));
        }
        let mut request = [b"GET ", uri.resource().as_bytes(), b" HTTP/1.1\r\n"].concat();
        write_headers(&headers, &mut request);
        write_headers(&options.headers, &mut request);
        request.extend_from_slice(b"\r\n");
        Ok(Self {
            request,
            accept: accept_key(key.as_bytes()),
            subprotocols: options.subprotocols,
            requires_subprotocol: options.requires_subprotocol,
            extensions,
            #[cfg(feature = "deflate")]
            deflate: options.deflate,
            head_limits: options.head_limits,
        })
    }

    /// Returns the request, as bytes to send.
    pub fn request(&self) -> &[u8] {
        &self.request
    }

    /// Checks the server's response, given all the bytes received so far.
    ///
    /// Returns the answer and the size of the response head in bytes, or `None` if the response is incomplete. The
    /// first frames, or a body, follow the head in `input`.
    ///
    /// Interim (1xx) responses are skipped, but count toward the head's size limit.
    ///
    /// # Errors
    ///
    /// Returns an error if the response is malformed, is too large, or is a 101 that violates §4.1. Close the TCP
    /// connection.
    pub fn handle_input(&self, input: &[u8]) -> Result<Option<(Answer, usize)>, ResponseError> {
        let mut skipped = 0;
        loop {
            let limits = self.head_limits.with_max_bytes(self.head_limits.max_bytes.saturating_sub(skipped));
            let head = parse_response_head(&input[skipped..], limits).map_err(|error| match error {
                HeadError::TooLarge | HeadError::TargetTooLong => ResponseError::TooLarge,
                HeadError::Malformed | HeadError::Version => ResponseError::Malformed,
            })?;
            let Some((response, used)) = head else { return Ok(None) };
            skipped += used;
            if let Some(answer) = self.handle_response(response)? {
                return Ok(Some((answer, skipped)));
            }
        }
    }

    /// Like [`handle_input`](Self::handle_input), but for a response that an HTTP library has parsed.
    ///
    /// Returns `None` for an interim (1xx) response. Call this method again with the next response.
    ///
    /// # Errors
    ///
    /// Returns an error if the response is a 101 that violates §4.1. Close the TCP connection.
    pub fn handle_response(&self, response: Response<()>) -> Result<Option<Answer>, ResponseError> {
        Ok(match response.status() {
            StatusCode::SWITCHING_PROTOCOLS => Some(Answer::Accepted(self.accept(response)?)),
            status if status.is_informational() => None,
            _ => Some(Answer::Refused(response)),
        })
    }

    /// Checks a 101 (§4.1, the second list).
    fn accept(&self, response: Response<()>) -> Result<Accepted, ResponseError> {
        let headers = response.headers();
        check_upgrade(&response)?;
        check_accept(headers, &self.accept)?;
        check_extensions(headers, &self.extensions)?;
        let subprotocol = chosen_subprotocol(headers, &self.subprotocols)?;
        if self.requires_subprotocol && subprotocol.is_none() {
            return Err(ResponseError::NoSubprotocol);
        }
        #[cfg(feature = "deflate")]
        let deflate = self.deflate(headers)?;
        Ok(Accepted {
            subprotocol,
            #[cfg(feature = "deflate")]
            deflate,
            response,
        })
    }

    /// The parameters of permessage-deflate, if [`ClientOptions::deflate`] offered it and the server accepted.
    #[cfg(feature = "deflate")]
    fn deflate(&self, headers: &HeaderMap) -> Result<Option<DeflateParams>, ResponseError> {
        let Some(config) = &self.deflate else { return Ok(None) };
        let answer = offered_extensions(headers).find(|answer| answer.name == DEFLATE_EXTENSION);
        answer.map(|answer| config.check_answer(&answer)).transpose()
    }
}

fn check_subprotocols(subprotocols: &[String]) -> Result<(), InvalidRequest> {
    for (index, subprotocol) in subprotocols.iter().enumerate() {
        if as_token(subprotocol.as_bytes()).is_none() {
            return Err(InvalidRequest::Subprotocol(subprotocol.clone()));
        }
        if subprotocols[..index].contains(subprotocol) {
            return Err(InvalidRequest::RepeatedSubprotocol(subprotocol.clone()));
        }
    }
    Ok(())
}

/// Checks that the caller's headers do not replace those of the handshake and do not announce a body. There may be one
/// Origin (§4.1, item 8).
fn check_headers(options: &ClientOptions) -> Result<(), InvalidRequest> {
    let headers = &options.headers;
    let reserved = [&HOST, &UPGRADE, &CONNECTION, &CONTENT_LENGTH, &TRANSFER_ENCODING];
    let is_reserved = |name: &&HeaderName| reserved.contains(name) || name.as_str().starts_with("sec-websocket-");
    if let Some(name) = headers.keys().find(is_reserved) {
        return Err(InvalidRequest::ReservedHeader(name.to_string()));
    }
    let max_origin_headers = if options.origin.is_some() { 0 } else { 1 };
    if headers.get_all(ORIGIN).iter().count() > max_origin_headers {
        return Err(InvalidRequest::ReservedHeader(ORIGIN.to_string()));
    }
    Ok(())
}

fn extension_names(offers: &[String]) -> Result<Vec<String>, InvalidRequest> {
    let mut names = Vec::new();
    for offer in offers {
        let before = names.len();
        for extension in extension::parse_line(offer.as_bytes()) {
            let extension = extension.map_err(|_| InvalidRequest::Extension(offer.clone()))?;
            names.push(extension.name.to_string());
        }
        if names.len() == before {
            return Err(InvalidRequest::Extension(offer.clone()));
        }
    }
    Ok(names)
}

/// Hides the headers and subprotocols that may contain secrets.
impl fmt::Debug for ClientOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut options = f.debug_struct("ClientOptions");
        options.field("subprotocols", &redact::subprotocols(&self.subprotocols));
        options.field("requires_subprotocol", &self.requires_subprotocol).field("extensions", &self.extensions);
        #[cfg(feature = "deflate")]
        options.field("deflate", &self.deflate);
        options.field("origin", &self.origin).field("headers", &Redacted::RequestHeaders(&self.headers));
        options.field("head_limits", &self.head_limits).finish()
    }
}

/// Hides the parts of the request that may contain secrets.
impl fmt::Debug for ClientHandshake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientHandshake")
            .field("request", &redact::request_lines(&self.request))
            .finish_non_exhaustive()
    }
}

/// Hides the headers and subprotocols that may contain secrets.
impl fmt::Debug for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Accepted(accepted) => f.debug_tuple("Accepted").field(accepted).finish(),
            Self::Refused(response) => f.debug_tuple("Refused").field(&Redacted::Response(response)).finish(),
        }
    }
}

/// Hides the headers and subprotocols that may contain secrets.
impl fmt::Debug for Accepted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut accepted = f.debug_struct("Accepted");
        accepted.field("subprotocol", &self.subprotocol.as_deref().map(redact::subprotocol));
        #[cfg(feature = "deflate")]
        accepted.field("deflate", &self.deflate);
        accepted.field("response", &Redacted::Response(&self.response)).finish()
    }
}
