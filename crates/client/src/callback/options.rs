//! The target and the options of a client. The URL may contain secrets, so `Debug` masks it.

use std::fmt;

use http::{HeaderName, HeaderValue};
use wingbeat_websocket::hooks::redact;

use crate::backoff::Backoff;
use crate::websocket::options::ConnectOptions;

/// The URL of a server, and the options for connecting to it.
///
/// A string converts into a target with the default options. The `Debug` output omits credentials, query values and
/// secret headers.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct Target {
    /// The URL, such as `wss://example.org/chat`.
    pub url: String,
    /// Headers, subprotocols, compression, TLS, proxies, limits and timeouts.
    pub options: ConnectOptions,
}

impl Target {
    /// Creates a target for the server at `url`.
    #[must_use]
    pub fn new(url: impl Into<String>, options: ConnectOptions) -> Self {
        Self { url: url.into(), options }
    }

    /// Sets a header for all later connection attempts, replacing any values with the same name.
    pub fn set_header(&mut self, name: HeaderName, value: HeaderValue) {
        self.options.socket.request.headers.insert(name, value);
    }
}

/// Masks the parts of the URL and the headers that may be secrets.
impl fmt::Debug for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Target").field("url", &redact::url(&self.url)).field("options", &self.options).finish()
    }
}

impl<U: Into<String>> From<U> for Target {
    fn from(url: U) -> Self {
        Self::new(url, ConnectOptions::default())
    }
}

/// Options for a callback client. To configure its connections, use the [`Target`].
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Options {
    pub(crate) backoff: Backoff,
    pub(crate) max_waiting_infos: usize,
    pub(crate) outage_log: bool,
}

impl Options {
    /// Sets the reconnect delays that [`Disconnected::advice`](super::Disconnected::advice) uses. Default:
    /// [`Backoff::DEFAULT`].
    #[must_use]
    pub const fn with_backoff(self, backoff: Backoff) -> Self {
        Self { backoff, ..self }
    }

    /// Sets how many [info messages](super::Handle::info) can be queued, for example while the client connects and logs
    /// in. Default: 1,024.
    ///
    /// When the queue is full, `info` fails with [`ClientSendError::Full`](crate::ClientSendError::Full).
    #[must_use]
    pub const fn with_max_waiting_infos(self, max_waiting_infos: usize) -> Self {
        Self { max_waiting_infos, ..self }
    }

    /// Sets whether the client logs its outages and its decision to give up. Turn this off if your callbacks report
    /// both. Default: `true`.
    #[must_use]
    pub const fn with_outage_log(self, outage_log: bool) -> Self {
        Self { outage_log, ..self }
    }
}

impl Default for Options {
    fn default() -> Self {
        Self { backoff: Backoff::DEFAULT, max_waiting_infos: 1024, outage_log: true }
    }
}
