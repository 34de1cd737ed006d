//! How a mount accepts long-poll clients: the trait, and its implementation for raw handlers. That for sockets with
//! channels is in `mount`.

use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use http::Response;
use wingbeat_phoenix::Serializer;
use wingbeat_transport::{Accept, CheckOrigin, Context, Handler, Request, SocketOptions};

use super::options::LongPollOptions;
use crate::params::Params;

/// Decides who may open a session on a mount, and creates its handler.
pub(crate) trait Opener: Send + Sync + 'static {
    /// Called for every request, before any check.
    fn note(&self, request: &Request) {
        let _ = request;
    }

    /// Whether the request's origin may poll, according to `check_origin`, or to the check for WebSockets if that is
    /// `None`.
    fn allows(&self, check_origin: Option<&CheckOrigin>, request: &Request) -> bool;

    /// Accepts a client, or returns the response with which its WebSocket would be refused.
    fn open<'a>(&'a self, request: &'a Request, params: Params) -> Opening<'a>;
}

/// The decision about a client.
pub(crate) type Opening<'a> = Pin<Box<dyn Future<Output = Result<Opened, Response<Bytes>>> + Send + 'a>>;

/// An accepted client. The options are those for sessions, see [`LongPollOptions::socket_options`].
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

/// Opens sessions of a raw handler, with the same function as its WebSockets.
pub(crate) struct RawOpener<M> {
    options: Arc<SocketOptions>,
    longpoll: LongPollOptions,
    open: M,
}

impl<M> RawOpener<M> {
    pub(crate) fn new(options: &SocketOptions, longpoll: LongPollOptions, open: M) -> Self {
        Self { options: Arc::new(longpoll.socket_options(options)), longpoll, open }
    }
}

impl<M> Opener for RawOpener<M>
where
    M: Fn(&Request) -> Result<Accept, Response<Bytes>> + Send + Sync + 'static,
{
    fn allows(&self, check_origin: Option<&CheckOrigin>, request: &Request) -> bool {
        check_origin.unwrap_or(&self.options.check_origin).allows(request)
    }

    fn open<'a>(&'a self, request: &'a Request, _: Params) -> Opening<'a> {
        Box::pin(async move {
            let (handler, options) = (self.open)(request)?.into_parts();
            let own = options.map(|options| Arc::new(self.longpoll.socket_options(&options)));
            Ok(Opened { handler, options: own.unwrap_or_else(|| self.options.clone()), hooks: None, serializer: None })
        })
    }
}
