//! How a mount accepts a client without a WebSocket. The implementations for sockets with channels are in `mount`.

use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use http::Response;
use wingbeat_phoenix::Serializer;
use wingbeat_transport::mount::Request;
use wingbeat_transport::options::CheckOrigin;
use wingbeat_transport::{Context, Handler, SocketOptions};

use crate::params::Params;

/// Decides who may open a connection on a mount, and creates its handler.
pub(crate) trait Opener: Send + Sync + 'static {
    /// Lets the mount start its endpoint's `PubSub`. It is called for every request, before any check.
    fn note_request(&self, request: &Request) {
        let _ = request;
    }

    /// The mount's check for WebSockets.
    fn check_origin(&self) -> &CheckOrigin;

    /// Whether the request's origin may connect according to `check_origin`. With `None`, the mount's check for
    /// WebSockets applies.
    fn allows(&self, check_origin: Option<&CheckOrigin>, request: &Request) -> bool {
        check_origin.unwrap_or(self.check_origin()).allows(request)
    }

    /// Accepts a client, or returns the response with which its WebSocket would be refused.
    fn open<'a>(&'a self, request: &'a Request, params: Params) -> OpenFuture<'a>;
}

/// A future that returns the accepted client, or the response that refuses it.
pub(crate) type OpenFuture<'a> = Pin<Box<dyn Future<Output = Result<AcceptedHandler, Response<Bytes>>> + Send + 'a>>;

/// An accepted client: the handler for its connection, and the options for its transport, long polling or server-sent
/// events.
pub(crate) struct AcceptedHandler {
    pub(crate) handler: Box<dyn Handler>,
    pub(crate) options: Arc<SocketOptions>,
    /// The functions that a long-poll session calls on the handler. `None` for raw handlers and for server-sent events.
    pub(crate) hooks: Option<SocketHooks>,
    /// Decodes the client's messages, so that a long-poll session can recognize a repeated POST. `None` for raw
    /// handlers and for server-sent events.
    pub(crate) serializer: Option<Arc<dyn Serializer>>,
}

/// The functions with which a long-poll session calls the handler of a socket with channels.
#[derive(Clone, Copy)]
pub(crate) struct SocketHooks {
    /// Sends the client its positions in histories.
    pub(crate) send_positions: fn(&mut dyn Handler, &mut Context<'_>),
    /// Whether the socket has ended because the node had no memory for its first joins.
    pub(crate) is_sent_away: fn(&dyn Handler) -> bool,
    /// Whether the socket has ended. Right after a message, `true` means that the socket has not accepted the message.
    pub(crate) has_ended: fn(&dyn Handler) -> bool,
}
