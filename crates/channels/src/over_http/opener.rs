//! How a mount accepts a client without a WebSocket. The implementations for sockets with channels are in `mount`.

use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use http::Response;
use wingbeat_phoenix::Serializer;
use wingbeat_transport::{CheckOrigin, Context, Handler, Request, SocketOptions};

use crate::params::Params;

/// Decides who may open a connection on a mount, and creates its handler.
pub(crate) trait Opener: Send + Sync + 'static {
    /// Called for every request, before any check.
    fn note(&self, request: &Request) {
        let _ = request;
    }

    /// Whether the request's origin may connect, according to `check_origin`, or to the check for WebSockets if that is
    /// `None`.
    fn allows(&self, check_origin: Option<&CheckOrigin>, request: &Request) -> bool;

    /// Accepts a client, or returns the response with which its WebSocket would be refused.
    fn open<'a>(&'a self, request: &'a Request, params: Params) -> Opening<'a>;
}

/// The decision about a client.
pub(crate) type Opening<'a> = Pin<Box<dyn Future<Output = Result<Opened, Response<Bytes>>> + Send + 'a>>;

/// An accepted client. The options are those for its transport.
pub(crate) struct Opened {
    pub(crate) handler: Box<dyn Handler>,
    pub(crate) options: Arc<SocketOptions>,
    /// `None` for raw handlers.
    pub(crate) hooks: Option<SocketHooks>,
    /// Decodes the client's messages. `None` for raw handlers.
    pub(crate) serializer: Option<Arc<dyn Serializer>>,
}

/// The functions with which a session calls the handler of a socket with channels.
#[derive(Clone, Copy)]
pub(crate) struct SocketHooks {
    /// Tells the client its positions in histories.
    pub(crate) send_positions: fn(&mut dyn Handler, &mut Context<'_>),
    /// Whether the socket has ended. Right after a message, this means that it has not accepted the message.
    pub(crate) has_ended: fn(&dyn Handler) -> bool,
}
