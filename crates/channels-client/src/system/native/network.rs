//! The options and the dialer with which WebSockets and HTTP requests connect to the server.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use wingbeat_client::{ConnectOptions, Io};

use super::time::timeout;
use crate::callback::call_async;
use crate::error::BoxError;

/// The options of a socket that concern its connections.
pub(crate) struct NetworkOptions {
    pub(super) connect: ConnectOptions,
    pub(super) dialer: Option<Dialer>,
    pub(super) dialer_timeout: Duration,
}

type Dialing = Pin<Box<dyn Future<Output = io::Result<Box<dyn Io>>> + Send>>;

/// The application's function that opens the streams to the server, instead of a network connection.
#[derive(Clone)]
pub(crate) struct Dialer(pub(super) Arc<dyn Fn() -> Dialing + Send + Sync>);

impl Dialer {
    pub(super) async fn dial(&self, limit: Duration) -> Result<Box<dyn Io>, BoxError> {
        let dialed = timeout(limit, call_async(|| (self.0)())).await;
        dialed.map_err(|_| format!("the dialer did not return within {limit:?}"))?
    }
}

impl fmt::Debug for Dialer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a function")
    }
}
