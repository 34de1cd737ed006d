//! Options of a proxy, and what it reports about refused requests.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use http::HeaderMap;
use wingbeat_client::DialOptions;
use wingbeat_transport::listen::TlsConfig;

use crate::faults::Faults;

/// A request that the proxy refused instead of forwarding it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Refused<'a> {
    /// The request has this `Host`, which is not an allowed name for the proxy: see [`ProxyOptions::names`].
    Name(&'a str),
    /// The request came from a page with this foreign origin, so it must not get the [`ProxyOptions::headers`].
    Origin(&'a str),
}

type RefusalFn = dyn Fn(Refused<'_>) + Send + Sync;

/// A function that is called for each refused request.
#[derive(Clone, Default)]
pub(crate) struct RefusalCallback(Option<Arc<RefusalFn>>);

impl RefusalCallback {
    pub(super) fn call(&self, refused: Refused<'_>) {
        if let Some(callback) = &self.0 {
            callback(refused);
        }
    }
}

impl fmt::Debug for RefusalCallback {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_some() { "somebody" } else { "nobody" })
    }
}

/// Options of a [`Proxy`](super::Proxy).
#[derive(Clone)]
#[non_exhaustive]
pub struct ProxyOptions {
    /// How to connect to the target: TLS, further proxies and timeouts.
    pub dial: DialOptions,
    /// The certificate for TLS with clients. Default: none, clients use plain HTTP, even if the target uses TLS.
    pub tls: Option<TlsConfig>,
    /// Names that clients may use for the proxy, in addition to `localhost`, IP addresses and the target's name.
    /// Requests with other names get 421. This protects against DNS rebinding, where the name of a foreign page points
    /// to the proxy and the page could read the target's responses. Default: none.
    pub names: Vec<String>,
    /// Headers for each request, which replace those of the client. They may identify a user, so with such headers the
    /// proxy answers foreign pages with 403. Pages of this machine, of the target and of [`names`](Self::names) are
    /// allowed. Default: none.
    pub headers: HeaderMap,
    /// Rules that delay, change or drop messages. Default: none.
    pub faults: Faults,
    /// The maximum number of clients at the same time. At the limit, further clients wait to be accepted. Default:
    /// 10,000.
    pub max_connections: usize,
    /// The timeout for the TLS handshake of a client, and for the head of a request. Default: 30 s.
    pub head_timeout: Duration,
    /// How long one side may be silent after the other has closed its connection, or after both were told to close.
    /// Then its connection is closed. Default: 10 min, because a slow side may still be reading from the kernel's
    /// buffers, which the proxy cannot see. After both were told to close, the timeout is at most 5 s.
    pub close_timeout: Duration,
    /// How much of the body of a refused handshake is recorded, in bytes. The client receives all of it. Default: 64
    /// KiB.
    pub max_refusal_bytes: usize,
    pub(crate) refused: RefusalCallback,
}

/// Shows only the names of the headers, because their values identify a user.
impl fmt::Debug for ProxyOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ProxyOptions")
            .field("dial", &self.dial)
            .field("tls", &self.tls)
            .field("names", &self.names)
            .field("headers", &self.headers.keys().collect::<Vec<_>>())
            .field("faults", &self.faults)
            .field("max_connections", &self.max_connections)
            .field("head_timeout", &self.head_timeout)
            .field("close_timeout", &self.close_timeout)
            .field("max_refusal_bytes", &self.max_refusal_bytes)
            .field("refused", &self.refused)
            .finish()
    }
}

impl ProxyOptions {
    /// Sets how to connect to the target.
    #[must_use]
    pub fn with_dial(self, dial: DialOptions) -> Self {
        Self { dial, ..self }
    }

    /// Sets headers for each request.
    #[must_use]
    pub fn with_headers(self, headers: HeaderMap) -> Self {
        Self { headers, ..self }
    }

    /// Sets rules that delay, change or drop messages.
    #[must_use]
    pub fn with_faults(self, faults: Faults) -> Self {
        Self { faults, ..self }
    }

    /// Calls `tell` for each request that the proxy refuses. Browsers do not show these responses to users.
    #[must_use]
    pub fn on_refused(self, tell: impl Fn(Refused<'_>) + Send + Sync + 'static) -> Self {
        Self { refused: RefusalCallback(Some(Arc::new(tell))), ..self }
    }
}

impl Default for ProxyOptions {
    fn default() -> Self {
        Self {
            dial: DialOptions::default(),
            tls: None,
            names: Vec::new(),
            headers: HeaderMap::new(),
            faults: Faults::default(),
            max_connections: 10_000,
            head_timeout: Duration::from_secs(30),
            close_timeout: Duration::from_mins(10),
            max_refusal_bytes: 64 << 10,
            refused: RefusalCallback::default(),
        }
    }
}
