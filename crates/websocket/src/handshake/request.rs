//! The server's side of the opening handshake over HTTP/1.1 (§4.2): checks the request and creates the 101 response.
//! The Origin header is not checked: the caller decides who may connect.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use base64::Engine;
use base64::engine::general_purpose::{GeneralPurpose, PAD};
use http::header::{
    CONNECTION, CONTENT_LENGTH, HOST, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_EXTENSIONS, SEC_WEBSOCKET_KEY,
    SEC_WEBSOCKET_PROTOCOL, SEC_WEBSOCKET_VERSION, TRANSFER_ENCODING, UPGRADE,
};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode, Version};

use super::error::{HandshakeError, quoted, quoted_subprotocol};
use super::extension::{self, Extension};
use super::uri::split_authority;
use super::{VERSION, accept_key, as_token, has_token, list_items, redact};

/// A valid opening handshake from a client (§4.2.1). Create one with [`parse`](Self::parse).
#[derive(Clone)]
pub struct UpgradeRequest {
    accept: String,
    subprotocols: Vec<Box<str>>,
    /// The lines of Sec-WebSocket-Extensions, with valid grammar.
    extensions: Vec<HeaderValue>,
}

impl UpgradeRequest {
    /// Checks a request against every MUST of §4.2.1.
    ///
    /// The caller must still decide who may connect: check the Origin header, cookies and tokens before
    /// [`accept`](Self::accept).
    ///
    /// # Errors
    ///
    /// Returns an error if the request is not a valid opening handshake. Send [`HandshakeError::response`].
    pub fn parse(request: &Parts) -> Result<Self, HandshakeError> {
        let headers = &request.headers;
        check_request_line(request)?;
        check_host(headers)?;
        if !has_token(headers, &UPGRADE, "websocket") {
            return Err(HandshakeError::NoUpgrade);
        }
        if !has_token(headers, &CONNECTION, "upgrade") {
            return Err(HandshakeError::NoConnectionUpgrade);
        }
        // A request with a body is refused: the body could be read as frames (RFC 9110 §7.8).
        let has_body = headers.contains_key(TRANSFER_ENCODING)
            || headers.get_all(CONTENT_LENGTH).iter().any(|length| length != "0");
        if has_body {
            return Err(HandshakeError::Body);
        }
        check_version(headers)?;
        let accept = accept_key(key(headers)?);
        let subprotocols = list_items(headers, &SEC_WEBSOCKET_PROTOCOL)
            .map(|item| {
                as_token(item).map(Box::from).ok_or_else(|| HandshakeError::Subprotocol(quoted_subprotocol(item)))
            })
            .collect::<Result<_, _>>()?;
        let extensions = headers.get_all(SEC_WEBSOCKET_EXTENSIONS);
        if extensions.iter().flat_map(|line| extension::parse_line(line.as_bytes())).any(|offer| offer.is_err()) {
            return Err(HandshakeError::Extensions);
        }
        Ok(Self { accept, subprotocols, extensions: extensions.iter().cloned().collect() })
    }

    /// Returns the subprotocols that the client offers, in its order of preference (§4.1, item 10).
    pub fn subprotocols(&self) -> impl ExactSizeIterator<Item = &str> {
        self.subprotocols.iter().map(AsRef::as_ref)
    }

    /// Returns the extensions that the client offers, in its order of preference (§9.1). One extension may be offered
    /// several times with different parameters.
    pub fn extension_offers(&self) -> impl Iterator<Item = Extension<'_>> {
        self.extensions.iter().flat_map(|line| extension::parse_line(line.as_bytes())).filter_map(Result::ok)
    }

    /// Returns the 101 response, with the `subprotocol` that the server selected (§4.2.2).
    ///
    /// # Errors
    ///
    /// Returns [`HandshakeError::SubprotocolNotOffered`] if the client didn't offer `subprotocol`, because the client
    /// would have to fail the connection (§4.1).
    pub fn accept(self, subprotocol: Option<&str>) -> Result<Response<()>, HandshakeError> {
        self.accept_with(subprotocol, &[])
    }

    /// Like [`accept`](Self::accept), but also confirms the `extensions` that the server selected.
    ///
    /// Write each extension in the syntax of Sec-WebSocket-Extensions, and list them in the order they're applied
    /// (§9.1).
    ///
    /// # Errors
    ///
    /// Returns [`HandshakeError::SubprotocolNotOffered`] or [`HandshakeError::ExtensionNotOffered`] if you select
    /// something that the client didn't offer, because the client would have to fail the connection (§4.1).
    pub fn accept_with(self, subprotocol: Option<&str>, extensions: &[String]) -> Result<Response<()>, HandshakeError> {
        let mut response = Response::new(());
        *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
        let headers = response.headers_mut();
        headers.insert(UPGRADE, HeaderValue::from_static("websocket"));
        headers.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
        if !extensions.is_empty() {
            self.check_extensions(extensions)?;
            let value = HeaderValue::try_from(extensions.join(", "));
            let value = value.map_err(|_| HandshakeError::ExtensionNotOffered)?;
            headers.insert(SEC_WEBSOCKET_EXTENSIONS, value);
        }
        let accept = HeaderValue::try_from(self.accept).expect("base64 is a header value");
        headers.insert(SEC_WEBSOCKET_ACCEPT, accept);
        if let Some(subprotocol) = subprotocol {
            if !self.subprotocols.iter().any(|offered| **offered == *subprotocol) {
                return Err(HandshakeError::SubprotocolNotOffered);
            }
            let value = HeaderValue::from_str(subprotocol).map_err(|_| HandshakeError::SubprotocolNotOffered)?;
            headers.insert(SEC_WEBSOCKET_PROTOCOL, value);
        }
        Ok(response)
    }

    /// Checks that each of the `extensions` was offered and is used once (§4.2.2, item 5.6; RFC 7692 §5).
    fn check_extensions(&self, extensions: &[String]) -> Result<(), HandshakeError> {
        let mut seen: Vec<&str> = Vec::new();
        for extension in extensions {
            let mut parsed = extension::parse_line(extension.as_bytes());
            let Some(Ok(Extension { name, .. })) = parsed.next() else {
                return Err(HandshakeError::ExtensionNotOffered);
            };
            // Each string must be exactly one extension.
            if parsed.next().is_some() {
                return Err(HandshakeError::ExtensionNotOffered);
            }
            if seen.contains(&name) || !self.extension_offers().any(|offer| offer.name == name) {
                return Err(HandshakeError::ExtensionNotOffered);
            }
            seen.push(name);
        }
        Ok(())
    }
}

/// Checks for GET over HTTP/1.1 (§4.2.1, item 1). HTTP/1.0 has no Upgrade, and HTTP/2 opens WebSockets in another way
/// (RFC 9110 §7.8, RFC 8441).
fn check_request_line(request: &Parts) -> Result<(), HandshakeError> {
    match request.version {
        Version::HTTP_11 => {}
        Version::HTTP_09 | Version::HTTP_10 => return Err(HandshakeError::OldVersion(request.version)),
        version => return Err(HandshakeError::NewVersion(version)),
    }
    if request.method != Method::GET {
        return Err(HandshakeError::Method(quoted(request.method.as_str().as_bytes())));
    }
    Ok(())
}

/// Checks that there is exactly one valid Host header (§4.2.1, item 2; RFC 9112 §3.2).
fn check_host(headers: &HeaderMap) -> Result<(), HandshakeError> {
    let host = only(headers, &HOST).map_err(|_| HandshakeError::Host)?;
    let host = host.to_str().map_err(|_| HandshakeError::Host)?;
    split_authority(host).map(|_| ()).map_err(|_| HandshakeError::Host)
}

/// Checks for version 13 (§4.2.1, item 6).
fn check_version(headers: &HeaderMap) -> Result<(), HandshakeError> {
    match only(headers, &SEC_WEBSOCKET_VERSION) {
        Ok(version) if version == VERSION => Ok(()),
        Ok(version) => Err(HandshakeError::UnsupportedVersion(quoted(version.as_bytes()))),
        Err(0) => Err(HandshakeError::NoVersion),
        Err(count) => Err(HandshakeError::UnsupportedVersion(alloc::format!("{count} of them"))),
    }
}

/// The text of the only Sec-WebSocket-Key, which must be 16 bytes in base64 (§4.2.1, item 5).
fn key(headers: &HeaderMap) -> Result<&[u8], HandshakeError> {
    // The example in §4.1 has bits set after its last byte (erratum 3150), and a client may have copied it.
    const BASE64: GeneralPurpose =
        GeneralPurpose::new(&base64::alphabet::STANDARD, PAD.with_decode_allow_trailing_bits(true));
    let key = only(headers, &SEC_WEBSOCKET_KEY).map_err(HandshakeError::KeyCount)?.as_bytes();
    let mut nonce = [0; 18];
    match BASE64.decode_slice(key, &mut nonce) {
        Ok(16) => Ok(key),
        _ => Err(HandshakeError::Key(quoted(key))),
    }
}

/// The value of a header. Fails with the number of values if there is not exactly one.
fn only<'h>(headers: &'h HeaderMap, name: &http::HeaderName) -> Result<&'h HeaderValue, usize> {
    let mut values = headers.get_all(name).iter();
    match (values.next(), values.count()) {
        (Some(value), 0) => Ok(value),
        (None, _) => Err(0),
        (Some(_), more) => Err(1 + more),
    }
}

/// Hides subprotocols that may be access tokens.
impl fmt::Debug for UpgradeRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut request = f.debug_struct("UpgradeRequest");
        request.field("subprotocols", &redact::subprotocols(&self.subprotocols));
        request.field("extensions", &self.extensions).finish_non_exhaustive()
    }
}
