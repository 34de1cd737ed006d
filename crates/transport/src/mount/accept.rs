//! How an application accepts a request: with a handler, and optionally a subprotocol, header fields and options.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, header};
use wingbeat_base::warn_throttled;

use crate::handler::Handler;
use crate::observer::redaction::Redaction;
use crate::options::SocketOptions;

/// Header fields that only the handshake may set. The server ignores the application's values for them.
const HANDSHAKE_HEADERS: [HeaderName; 7] = [
    header::CONNECTION,
    header::UPGRADE,
    header::CONTENT_LENGTH,
    header::TRANSFER_ENCODING,
    header::SEC_WEBSOCKET_ACCEPT,
    header::SEC_WEBSOCKET_EXTENSIONS,
    header::SEC_WEBSOCKET_PROTOCOL,
];

/// Accepts a request with a handler and, optionally, a subprotocol, response headers or options.
///
/// ```
/// use wingbeat_transport::mount::{Accept, Request, StatusCode, refuse};
/// use wingbeat_transport::{Context, Handler, Message};
///
/// struct Chat {
///     group: String,
/// }
///
/// impl Handler for Chat {
///     fn handle_message(&mut self, message: Message<'_>, cx: &mut Context<'_>) {
///         let _ = cx.send(message);
///     }
/// }
///
/// /// Pass this function to `Server::handler`.
/// fn open(request: &Request) -> Result<Accept, http::Response<bytes::Bytes>> {
///     let group = request.path_param("group").unwrap_or("lobby").to_owned();
///     if request.header("authorization").is_none() {
///         return Err(refuse(StatusCode::UNAUTHORIZED, "who are you?"));
///     }
///     let subprotocol = request.choose_subprotocol(&["chat.v2", "chat.v1"]);
///     Ok(Accept::new(Chat { group }).with_subprotocol(subprotocol))
/// }
/// ```
///
/// If you need only a handler, you can return the handler itself instead.
pub struct Accept {
    pub(crate) handler: Box<dyn Handler>,
    pub(crate) subprotocol: Option<String>,
    pub(crate) headers: HeaderMap,
    pub(crate) options: Option<Arc<SocketOptions>>,
}

impl Accept {
    /// Accepts the request with this handler.
    #[must_use]
    pub fn new(handler: impl Handler) -> Self {
        Self { handler: Box::new(handler), subprotocol: None, headers: HeaderMap::new(), options: None }
    }

    /// Sets the subprotocol, which you can pick with
    /// [`Request::choose_subprotocol`](crate::mount::Request::choose_subprotocol).
    ///
    /// If the client didn't offer it, the server returns 500. `None` accepts the connection without a subprotocol,
    /// which some clients reject.
    #[must_use]
    pub fn with_subprotocol(self, subprotocol: Option<&str>) -> Self {
        Self { subprotocol: subprotocol.map(str::to_owned), ..self }
    }

    /// Adds a header, such as a cookie, to the response.
    ///
    /// If the handshake itself sets this header, the server ignores yours and logs a warning.
    #[must_use]
    pub fn with_header(mut self, name: HeaderName, value: HeaderValue) -> Self {
        if HANDSHAKE_HEADERS.contains(&name) {
            warn_throttled!(%name, "ignoring a header of the application: only the handshake can set it");
        } else {
            self.headers.append(name, value);
        }
        self
    }

    /// Overrides the mount's options for this connection.
    ///
    /// The origin has already been checked against the mount's options at this point.
    #[must_use]
    pub fn with_options(self, options: Arc<SocketOptions>) -> Self {
        Self { options: Some(options), ..self }
    }
}

impl<H: Handler> From<H> for Accept {
    fn from(handler: H) -> Self {
        Self::new(handler)
    }
}

impl fmt::Debug for Accept {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let redaction = Redaction::default();
        f.debug_struct("Accept")
            .field("subprotocol", &self.subprotocol.as_deref().map(|name| redaction.agreed(name)))
            .field("headers", &redaction.headers(&self.headers, None))
            .finish_non_exhaustive()
    }
}

/// The application's decision: it accepts the request, or refuses it with an HTTP response.
pub(crate) type AcceptDecision = Result<Accept, http::Response<Bytes>>;

/// The application's answer to a request, now or later.
pub(crate) enum OpenAnswer {
    Now(AcceptDecision),
    Later(Pin<Box<dyn Future<Output = AcceptDecision> + Send>>),
}
