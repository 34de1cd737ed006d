//! Errors of the opening handshake: in the client's request, in the caller's options, or in the server's response. The
//! client receives the text of a `HandshakeError`, so values from its request are escaped and truncated.

use alloc::format;
use alloc::string::{String, ToString};
use core::fmt;

use http::header::{ALLOW, CONNECTION, CONTENT_LENGTH, CONTENT_TYPE, SEC_WEBSOCKET_VERSION, UPGRADE};
use http::{HeaderValue, Response, StatusCode, Version};

use super::{VERSION, redact};

/// The error returned when a request isn't a valid opening handshake (§4.2.1).
///
/// Send [`response`](Self::response) to the client. Each variant names its status code.
///
/// Values from the request are escaped and truncated to 64 bytes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum HandshakeError {
    /// HTTP/1.0 or older, which has no Upgrade. 505.
    #[error("HTTP/1.1 is needed to open a WebSocket, this is {0:?}")]
    OldVersion(Version),
    /// HTTP/2 or HTTP/3, which open a WebSocket by extended CONNECT only (RFC 8441, RFC 9220). 501.
    #[error("a WebSocket over {0:?} is opened by an extended CONNECT")]
    NewVersion(Version),
    /// The method is not GET. 405.
    #[error("the method must be GET, not {0}")]
    Method(String),
    /// There is not exactly one valid Host. 400.
    #[error("exactly one valid Host header is needed")]
    Host,
    /// Upgrade does not name `websocket`. 426.
    #[error("this is a WebSocket: the Upgrade header must name websocket")]
    NoUpgrade,
    /// Connection does not name `Upgrade`. 426.
    #[error("this is a WebSocket: the Connection header must name Upgrade")]
    NoConnectionUpgrade,
    /// The request has a body. 400.
    #[error("a request for a WebSocket has no body")]
    Body,
    /// There is no Sec-WebSocket-Version. 400.
    #[error("the Sec-WebSocket-Version header is missing, it must be {VERSION}")]
    NoVersion,
    /// Sec-WebSocket-Version is not 13. 426.
    #[error("Sec-WebSocket-Version must be {VERSION}, not {0}")]
    UnsupportedVersion(String),
    /// There is not exactly one Sec-WebSocket-Key. 400.
    #[error("exactly one Sec-WebSocket-Key header is needed, there are {0}")]
    KeyCount(usize),
    /// Sec-WebSocket-Key is not 16 bytes in base64. 400.
    #[error("Sec-WebSocket-Key must be 16 bytes in base64, not {0}")]
    Key(String),
    /// An item of Sec-WebSocket-Protocol is not a token. 400.
    #[error("Sec-WebSocket-Protocol must be a list of tokens, {0} is none")]
    Subprotocol(String),
    /// Sec-WebSocket-Extensions does not follow the grammar (§9.1). 400.
    #[error("Sec-WebSocket-Extensions must follow RFC 6455 §9.1")]
    Extensions,
    /// The caller of [`UpgradeRequest::accept`](super::UpgradeRequest::accept) chose a subprotocol that the client did
    /// not offer. 500.
    #[error("the subprotocol that was chosen had not been offered")]
    SubprotocolNotOffered,
    /// The caller of [`UpgradeRequest::accept_with`](super::UpgradeRequest::accept_with) chose an extension that the
    /// client did not offer, or one twice. 500.
    #[error("an extension that was chosen had not been offered")]
    ExtensionNotOffered,
}

impl HandshakeError {
    /// Returns the response status (§4.2.2, §4.4, RFC 9110 §15).
    pub const fn status(&self) -> StatusCode {
        match self {
            Self::OldVersion(_) => StatusCode::HTTP_VERSION_NOT_SUPPORTED,
            Self::NewVersion(_) => StatusCode::NOT_IMPLEMENTED,
            Self::Method(_) => StatusCode::METHOD_NOT_ALLOWED,
            Self::NoUpgrade | Self::NoConnectionUpgrade | Self::UnsupportedVersion(_) => StatusCode::UPGRADE_REQUIRED,
            Self::Host
            | Self::Body
            | Self::NoVersion
            | Self::KeyCount(_)
            | Self::Key(_)
            | Self::Subprotocol(_)
            | Self::Extensions => StatusCode::BAD_REQUEST,
            Self::SubprotocolNotOffered | Self::ExtensionNotOffered => StatusCode::INTERNAL_SERVER_ERROR,
        }
    }

    /// Returns the complete HTTP response, whose body explains the error to a developer.
    ///
    /// A 426 includes the Upgrade and Connection headers (RFC 9110 §15.5.22). Like every response to a version error,
    /// it also includes Sec-WebSocket-Version (§4.4). A 405 includes Allow.
    pub fn response(&self) -> Response<String> {
        let mut response = text_response(self.status(), self);
        let headers = response.headers_mut();
        if self.status() == StatusCode::UPGRADE_REQUIRED {
            headers.insert(UPGRADE, HeaderValue::from_static("websocket"));
            headers.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
        }
        match self {
            Self::UnsupportedVersion(_) | Self::NoVersion => {
                headers.insert(SEC_WEBSOCKET_VERSION, HeaderValue::from_static(VERSION));
            }
            Self::Method(_) => {
                headers.insert(ALLOW, HeaderValue::from_static("GET"));
            }
            _ => {}
        }
        response
    }
}

/// A response whose body is `error`, as one line.
pub(super) fn text_response(status: StatusCode, error: &dyn fmt::Display) -> Response<String> {
    let body = format!("{error}\n");
    let length = HeaderValue::from(body.len());
    let mut response = Response::new(body);
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    headers.insert(CONTENT_LENGTH, length);
    response
}

/// Quotes a value from the peer for an error message: escaped, and truncated to 64 bytes.
pub(super) fn quoted(bytes: &[u8]) -> String {
    const MAX_BYTES: usize = 64;
    let mut text = bytes[..bytes.len().min(MAX_BYTES)].escape_ascii().to_string();
    if bytes.len() > MAX_BYTES {
        text.push_str("...");
    }
    format!("\"{text}\"")
}

/// The same as [`quoted`], but returns `***` if the subprotocol may be an access token.
pub(super) fn quoted_subprotocol(bytes: &[u8]) -> String {
    redact::subprotocol(&quoted(bytes)).into()
}

/// The error returned when a client's options don't form a valid opening handshake (§4.1). Nothing was sent.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidRequest {
    /// A subprotocol is not a token.
    #[error("subprotocol {} is not a token", redact::subprotocol(.0))]
    Subprotocol(String),
    /// A subprotocol is offered twice.
    #[error("subprotocol {} is offered twice", redact::subprotocol(.0))]
    RepeatedSubprotocol(String),
    /// An extension offer does not follow the grammar (§9.1).
    #[error("extension offer {0} does not follow RFC 6455 §9.1")]
    Extension(String),
    /// The caller may not set this header: the handshake sets it, or [`ClientOptions`](super::ClientOptions) has a
    /// field for it.
    #[error("header {0} is set by the handshake itself")]
    ReservedHeader(String),
    /// The server has not enabled extended CONNECT (RFC 8441 §3).
    #[error("the server has not enabled extended CONNECT (RFC 8441 §3)")]
    NoExtendedConnect,
    /// The URI is longer than 65,534 bytes, the most that the `http` crate supports.
    #[error("the URI is longer than 65,534 bytes")]
    UriTooLong,
}

/// Prints the error message, which hides a subprotocol that may be an access token.
impl fmt::Debug for InvalidRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The error returned when a WebSocket URI can't be parsed (§3).
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidUri {
    /// The scheme is missing, or neither `ws` nor `wss`.
    #[error("a WebSocket URI begins with ws:// or wss://")]
    Scheme,
    /// There is a fragment. To use a `#` in a path, write `%23`.
    #[error("a WebSocket URI has no fragment (RFC 6455 §3)")]
    Fragment,
    /// There is a user name or password. Send credentials in an Authorization header.
    #[error("a WebSocket URI has no user information (RFC 6455 §3)")]
    UserInformation,
    /// The host is missing or invalid. Write international names in ASCII (`xn--`).
    #[error("the host is not a name or an address")]
    Host,
    /// The port is not a number from 1 to 65535.
    #[error("the port is not a number from 1 to 65535")]
    Port,
    /// The path or the query has a character that must be percent-encoded (RFC 3986).
    #[error("the path or the query has a character that must be percent-encoded")]
    Resource,
}

/// The error returned when the server's handshake response is invalid (§4.1). Close the TCP connection.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ResponseError {
    /// The response is not HTTP/1.
    #[error("the response is not HTTP/1.1")]
    Malformed,
    /// The head is larger than the limits allow.
    #[error("the head of the response is too large")]
    TooLarge,
    /// The server answered 101 over HTTP/1.0, which has no Upgrade.
    #[error("the server answered 101 over HTTP/1.0")]
    OldVersion,
    /// The server answered 101 over HTTP/2 or HTTP/3, which do not have this status.
    #[error("the server answered 101 to an extended CONNECT (RFC 9113 §8.6)")]
    SwitchingProtocols,
    /// The server answered 101, but the Upgrade header is not `websocket`.
    #[error("the server answered 101 without an Upgrade header that names websocket (RFC 6455 §4.1)")]
    NoUpgrade,
    /// The server answered 101, but the Connection header does not contain `Upgrade`.
    #[error("the server answered 101 without a Connection header that names Upgrade (RFC 6455 §4.1)")]
    NoConnectionUpgrade,
    /// Sec-WebSocket-Accept is missing or does not match the key of the request.
    #[error("Sec-WebSocket-Accept does not belong to the key (RFC 6455 §4.1)")]
    Accept,
    /// The server uses an extension that was not offered, uses one twice, or the header is malformed.
    #[error("the server uses an extension that was not offered, or one twice (RFC 6455 §4.1)")]
    Extension,
    /// The server uses permessage-deflate with parameters that are invalid or do not fit the offer.
    #[error("the server's parameters of permessage-deflate do not follow from the offer (RFC 7692 §7.1)")]
    Deflate,
    /// The server chose a subprotocol that was not offered, or more than one.
    #[error("the server chose a subprotocol that was not offered (RFC 6455 §4.1)")]
    Subprotocol,
    /// The server chose no subprotocol, but
    /// the client [requires one](super::ClientOptions::with_requires_subprotocol).
    #[error("the server chose none of the subprotocols")]
    NoSubprotocol,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invalid_subprotocol_is_quoted_unless_it_may_be_a_token() {
        assert_eq!([&b"a b"[..], b"bearer.a/b"].map(quoted_subprotocol), [r#""a b""#, "***"]);
    }

    #[test]
    fn quoted_values_are_escaped_and_truncated() {
        assert_eq!(quoted(b"<\xFF\r\n\">"), r#""<\xff\r\n\">""#);
        assert_eq!(quoted(&[b'a'; 64]), format!("\"{}\"", "a".repeat(64)));
        assert_eq!(quoted(&[b'a'; 65]), format!("\"{}...\"", "a".repeat(64)));
    }
}
