//! The way to the server, for WebSockets and for HTTP requests.

use std::pin::Pin;
use std::sync::Arc;
use std::{fmt, io};

use wingbeat_client::{ConnectOptions, Io};

use crate::callback::call_async;
use crate::error::BoxError;

/// The options of a socket that concern its connections.
pub(crate) struct Network {
    pub(super) connect: ConnectOptions,
    pub(super) dialer: Option<Dialer>,
}

type Dialing = Pin<Box<dyn Future<Output = io::Result<Box<dyn Io>>> + Send>>;

/// The application's function that opens the streams to the server, instead of a network connection.
#[derive(Clone)]
pub(crate) struct Dialer(pub(super) Arc<dyn Fn() -> Dialing + Send + Sync>);

impl Dialer {
    pub(super) async fn dial(&self) -> Result<Box<dyn Io>, BoxError> {
        call_async(|| (self.0)()).await
    }
}

impl fmt::Debug for Dialer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a function")
    }
}
