//! How a raw handler accepts long-poll clients.

use std::sync::Arc;

use bytes::Bytes;
use http::Response;
use wingbeat_transport::SocketOptions;
use wingbeat_transport::mount::{Accept, Request};
use wingbeat_transport::options::CheckOrigin;

use super::options::LongPollOptions;
use crate::over_http::{AcceptedHandler, OpenFuture, Opener};
use crate::params::Params;

/// Accepts long-poll clients for a raw handler. It calls the same function `open` that accepts the handler's
/// WebSockets.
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
    fn check_origin(&self) -> &CheckOrigin {
        self.options.check_origin()
    }

    fn open<'a>(&'a self, request: &'a Request, _: Params) -> OpenFuture<'a> {
        Box::pin(async move {
            let (handler, options) = (self.open)(request)?.into_parts();
            let options = match options {
                Some(options) => Arc::new(self.longpoll.socket_options(&options)),
                None => self.options.clone(),
            };
            Ok(AcceptedHandler { handler, options, hooks: None, serializer: None })
        })
    }
}
