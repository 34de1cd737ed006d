//! The opening handshake, over HTTP/1.1 or HTTP/2. The origin is not checked here: each mount must do this itself.

use bytes::Bytes;
use http::StatusCode;
use http::request::Parts;
use wingbeat_websocket::handshake::{ConnectError, ConnectRequest, Extension, HandshakeError, UpgradeRequest};

use crate::mount::refusal::refuse;

/// A request that may be accepted as a WebSocket: an upgrade of HTTP/1.1 (RFC 6455 §4.2) or an extended CONNECT of
/// HTTP/2 (RFC 8441).
#[derive(Clone)]
pub struct Handshake(ParsedHandshake);

/// Shows no subprotocols, because browsers send tokens as subprotocols.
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
    /// Checks that a request is a valid opening handshake. The caller must check the origin, see
    /// [`CheckOrigin`](crate::options::CheckOrigin).
    ///
    /// # Errors
    /// The request is not a valid opening handshake. [`OpeningError::response`] is the response to send.
    pub fn parse(head: &Parts) -> Result<Self, OpeningError> {
        match protocol(head) {
            Some(protocol) => Ok(Self(ParsedHandshake::Connect(ConnectRequest::parse(head, protocol)?))),
            None => Ok(Self(ParsedHandshake::Upgrade(UpgradeRequest::parse(head)?))),
        }
    }

    /// The subprotocols that the client offers, in its order of preference (RFC 6455 §4.1, item 10).
    #[must_use]
    pub fn subprotocols(&self) -> Vec<&str> {
        match &self.0 {
            ParsedHandshake::Upgrade(request) => request.subprotocols().collect(),
            ParsedHandshake::Connect(request) => request.subprotocols().collect(),
        }
    }

    /// The extensions that the client offers, in its order of preference (RFC 6455 §9.1).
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
pub(crate) fn protocol(head: &Parts) -> Option<&str> {
    head.extensions.get::<hyper::ext::Protocol>().map(hyper::ext::Protocol::as_str)
}

/// The request is not a valid opening handshake, or the server chose a subprotocol or an extension that the client did
/// not offer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum OpeningError {
    /// The error of an upgrade over HTTP/1.1.
    #[error(transparent)]
    Upgrade(#[from] HandshakeError),
    /// The error of an extended CONNECT over HTTP/2.
    #[error(transparent)]
    Connect(#[from] ConnectError),
}

impl OpeningError {
    /// The complete response to the client, with its status and header fields.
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
