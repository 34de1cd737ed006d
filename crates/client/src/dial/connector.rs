//! Streams that the application opens itself.

use std::fmt;
use std::io;
use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;

use super::stream::Io;

/// A function of the application that opens the stream to the server; see
/// [`DialOptions::with_connector`](super::DialOptions::with_connector).
#[derive(Clone)]
pub(crate) struct Connector(Arc<dyn Fn() -> StreamFuture + Send + Sync>);

type StreamFuture = BoxFuture<'static, io::Result<Box<dyn Io>>>;

impl Connector {
    pub(super) fn new<S, F>(connect: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        S: Io,
        F: Future<Output = io::Result<S>> + Send + 'static,
    {
        Self(Arc::new(move || connect().map(|stream| stream.map(|stream| Box::new(stream) as Box<dyn Io>)).boxed()))
    }

    pub(super) async fn connect(&self) -> io::Result<Box<dyn Io>> {
        (self.0)().await
    }
}

impl fmt::Debug for Connector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Connector")
    }
}
