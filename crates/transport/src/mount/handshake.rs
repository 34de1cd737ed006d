//! The opening handshake, over HTTP/1.1 or HTTP/2. The origin is not checked here: each mount must do this itself.

use bytes::Bytes;
use http::StatusCode;
use http::request::Parts;
use wingbeat_websocket::handshake::{ConnectError, ConnectRequest, Extension, HandshakeError, UpgradeRequest};

use crate::mount::refusal::refuse;

/// A valid request to open a WebSocket: an HTTP/1.1 upgrade (RFC 6455 §4.2) or an HTTP/2 extended CONNECT (RFC 8441).
#[derive(Clone)]
pub struct Handshake(ParsedHandshake);

/// Omits subprotocols, because browsers use them to send tokens.
impl std::fmt::Debug for Handshake {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Handshake")
            .field("is_http2", &matches!(self.0, ParsedHandshake::Connect(_)))
            .finish_non_exhaustive()
    }
}

#[derive(Clone)]
enum ParsedHandshake {
    Upgrade(UpgradeRequest),
    Connect(ConnectRequest),
}

impl Handshake {
    /// Checks that a request is a valid opening handshake.
    ///
    /// This doesn't check the origin. Do that yourself with [`CheckOrigin`](crate::options::CheckOrigin).
    ///
    /// # Errors
    /// Returns an error if the handshake is invalid. Send [`OpeningError::response`] to the client.
    pub fn parse(head: &Parts) -> Result<Self, OpeningError> {
        match protocol(head) {
            Some(protocol) => Ok(Self(ParsedHandshake::Connect(ConnectRequest::parse(head, protocol)?))),
            None => Ok(Self(ParsedHandshake::Upgrade(UpgradeRequest::parse(head)?))),
        }
    }

    /// Returns the subprotocols that the client offers, in its order of preference (RFC 6455 §4.1, item 10).
    #[must_use]
    pub fn subprotocols(&self) -> Vec<&str> {
        match &self.0 {
            ParsedHandshake::Upgrade(request) => request.subprotocols().collect(),
            ParsedHandshake::Connect(request) => request.subprotocols().collect(),
        }
    }

    /// Returns the extensions that the client offers, in its order of preference (RFC 6455 §9.1).
    #[must_use]
    pub fn extension_offers(&self) -> Vec<Extension<'_>> {
        match &self.0 {
            ParsedHandshake::Upgrade(request) => request.extension_offers().collect(),
            ParsedHandshake::Connect(request) => request.extension_offers().collect(),
        }
    }

    /// The response that accepts the request: 101, or 200 over HTTP/2.
    pub(crate) fn accept(
        self,
        subprotocol: Option<&str>,
        extensions: &[String],
    ) -> Result<http::Response<()>, OpeningError> {
        match self.0 {
            ParsedHandshake::Upgrade(request) => Ok(request.accept_with(subprotocol, extensions)?),
            ParsedHandshake::Connect(request) => Ok(request.accept(subprotocol, extensions)?),
        }
    }
}

impl From<UpgradeRequest> for Handshake {
    fn from(request: UpgradeRequest) -> Self {
        Self(ParsedHandshake::Upgrade(request))
    }
}

impl From<ConnectRequest> for Handshake {
    fn from(request: ConnectRequest) -> Self {
        Self(ParsedHandshake::Connect(request))
    }
}

/// The value of `:protocol` (RFC 8441 §4); `None` if the request is not an extended CONNECT.
#[cfg(feature = "http2")]
pub(crate) fn protocol(head: &Parts) -> Option<&str> {
    head.extensions.get::<hyper::ext::Protocol>().map(hyper::ext::Protocol::as_str)
}

/// hyper has the type of `:protocol` only with HTTP/2.
#[cfg(not(feature = "http2"))]
pub(crate) fn protocol(_: &Parts) -> Option<&str> {
    None
}

/// The error returned when a handshake is invalid, or when the server selects a subprotocol or extension that the
/// client didn't offer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum OpeningError {
    /// An HTTP/1.1 upgrade failed.
    #[error(transparent)]
    Upgrade(#[from] HandshakeError),
    /// An HTTP/2 extended CONNECT failed.
    #[error(transparent)]
    Connect(#[from] ConnectError),
}

impl OpeningError {
    /// Returns the complete response to the client, with its status and headers.
    #[must_use]
    pub fn response(&self) -> http::Response<Bytes> {
        let response = match self {
            Self::Upgrade(error) => Some(error.response()),
            Self::Connect(error) => error.response(),
        };
        match response {
            Some(response) => response.map(Bytes::from),
            // Only requests that the application's own HTTP server has passed on get here.
            // Wingbeat's own listeners reset the stream of a malformed
            // CONNECT before a mount is called.
            None => refuse(StatusCode::BAD_REQUEST, "the extended CONNECT is malformed"),
        }
    }
}
