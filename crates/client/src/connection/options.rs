//! Options of connections: protocol, retries, limits and timeouts.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use super::cookies::{CookieKeeper, Cookies};
use super::event::ObserverEvent;
use crate::backoff::Backoff;
use crate::dial::{DialOptions, Proxy, TlsOptions};
use crate::error::ConnectError;
use crate::websocket::options::PingOptions;

/// A server answers the Pings of HTTP/2 even while its application is busy, so they need less time than a WebSocket's.
pub(super) const HTTP2_PINGS: PingOptions = PingOptions::new(Duration::from_secs(30), Duration::from_secs(60));

/// Options for [`Connection::open`](super::Connection::open).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ConnectionOptions {
    pub(crate) dial: DialOptions,
    pub(crate) protocols: Protocols,
    pub(crate) retry: Retry,
    pub(crate) keep_alive: Option<PingOptions>,
    /// How long a request may wait for the connection or for a free stream. Default: 30 s.
    pub wait_timeout: Duration,
    pub(crate) response_timeout: Duration,
    pub(crate) body_timeout: Duration,
    pub(crate) write_timeout: Duration,
    pub(crate) close_timeout: Duration,
    pub(crate) delivery_timeout: Option<Duration>,
    pub(crate) max_waiting_requests: usize,
    pub(crate) max_streams: u16,
    pub(crate) max_unread_bytes: u32,
    pub(crate) max_head_bytes: u32,
    pub(crate) max_body_bytes: usize,
    pub(crate) outage_log: bool,
    pub(crate) cookies: Option<CookieKeeper>,
    pub(crate) observer: Option<Observer>,
}

impl ConnectionOptions {
    /// Sets how to reach the server: its addresses, proxies, TLS and connection timeouts.
    #[must_use]
    pub fn with_dial(self, dial: DialOptions) -> Self {
        Self { dial, ..self }
    }

    /// Sets the trusted certificate authorities and the client certificate.
    #[must_use]
    pub fn with_tls(self, tls: TlsOptions) -> Self {
        Self { dial: self.dial.with_tls(tls), ..self }
    }

    /// Adds a proxy. If you add several, the connection passes through them in the order you added them.
    #[must_use]
    pub fn with_proxy(self, proxy: Proxy) -> Self {
        Self { dial: self.dial.with_proxy(proxy), ..self }
    }

    /// Sets whether to read the proxy from environment variables when no other proxy is set. Default: `false`.
    ///
    /// See [`Proxy::from_environment`] for the variables. If one is set but unusable, the connection attempt fails
    /// instead of falling back to a direct connection.
    #[must_use]
    pub fn with_proxy_from_environment(self, proxy_from_environment: bool) -> Self {
        Self { dial: self.dial.with_proxy_from_environment(proxy_from_environment), ..self }
    }

    /// Sets how long a request can wait for the connection or for a free stream. Default: 30 s.
    #[must_use]
    pub fn with_wait_timeout(self, wait_timeout: Duration) -> Self {
        Self { wait_timeout, ..self }
    }

    /// Sets how long to wait for a response's status and headers, including any interim responses. Default: 30 s.
    #[must_use]
    pub fn with_response_timeout(self, response_timeout: Duration) -> Self {
        Self { response_timeout, ..self }
    }

    /// Sets how long a running request can stay idle after you close the connection. Default: 15 s.
    ///
    /// A request that neither sends nor receives a byte for this long is canceled.
    #[must_use]
    pub fn with_close_timeout(self, close_timeout: Duration) -> Self {
        Self { close_timeout, ..self }
    }

    /// Sets how long running requests can continue after you close the connection, even if they are still transferring
    /// data. Default: 10 min. `None` means no limit.
    #[must_use]
    pub fn with_delivery_timeout(self, delivery_timeout: impl Into<Option<Duration>>) -> Self {
        Self { delivery_timeout: delivery_timeout.into(), ..self }
    }

    /// Sets the HTTP version. Default: HTTP/2 if the server selects it in the TLS handshake, otherwise HTTP/1.1.
    #[must_use]
    pub fn with_protocols(self, protocols: Protocols) -> Self {
        Self { protocols, ..self }
    }

    /// Sets whether and when to reconnect. Default: reconnect with growing delays for as long as the server is
    /// unreachable.
    #[must_use]
    pub fn with_retry(self, retry: Retry) -> Self {
        Self { retry, ..self }
    }

    /// Sets when to send HTTP/2 Pings, or disables them with `None`. Default: every 30 s, with a timeout of 60 s.
    ///
    /// The client reconnects if the server sends nothing within the timeout after a Ping. HTTP/1.1 has no Pings.
    #[must_use]
    pub fn with_keep_alive(self, keep_alive: impl Into<Option<PingOptions>>) -> Self {
        Self { keep_alive: keep_alive.into(), ..self }
    }

    /// Stores cookies from responses in `cookies`, and sends them with requests. Several connections can share one
    /// store. By default, cookies are ignored.
    #[must_use]
    pub fn with_cookies(self, cookies: Arc<dyn Cookies>) -> Self {
        Self { cookies: Some(CookieKeeper(cookies)), ..self }
    }

    /// Sets whether the client logs its outages and its decision to give up. Default: `true`.
    ///
    /// With [`Retry::never`], the waiting requests receive the error instead.
    #[must_use]
    pub fn with_outage_log(self, outage_log: bool) -> Self {
        Self { outage_log, ..self }
    }

    /// Calls `observer` for each event of the connection and its requests. It runs on the connection's tasks, so it
    /// must not block.
    #[must_use]
    pub fn with_observer(self, observer: impl Fn(&ObserverEvent<'_>) + Send + Sync + 'static) -> Self {
        Self { observer: Some(Observer(Arc::new(observer))), ..self }
    }

    /// Sets how long to wait for each piece of a response body. Default: 30 s.
    #[must_use]
    pub fn with_body_timeout(self, body_timeout: Duration) -> Self {
        Self { body_timeout, ..self }
    }

    /// Sets how long the server can go without reading any of a request body. Default: 15 s.
    #[must_use]
    pub fn with_write_timeout(self, write_timeout: Duration) -> Self {
        Self { write_timeout, ..self }
    }

    /// Sets how many requests can wait for the connection or for a free stream. Default: 1,000.
    ///
    /// Above the limit, requests fail with [`RequestError::TooManyWaiting`](super::RequestError::TooManyWaiting).
    #[must_use]
    pub fn with_max_waiting_requests(self, max_waiting_requests: usize) -> Self {
        Self { max_waiting_requests, ..self }
    }

    /// Sets the maximum number of concurrent HTTP/2 streams. Default: 100.
    ///
    /// The server may allow fewer. Above the limit, requests wait for a free stream.
    #[must_use]
    pub fn with_max_streams(self, max_streams: u16) -> Self {
        Self { max_streams, ..self }
    }

    /// Sets how many bytes of unread data one HTTP/2 stream can buffer. Default: 1 MiB.
    ///
    /// At the limit, the server stops sending on that stream while other streams continue. A connection buffers at most
    /// `max_streams` times this amount.
    ///
    /// Each unread DATA frame also takes about 250 bytes of memory. The connection ends if this overhead reaches 1,024
    /// times the limit.
    #[must_use]
    pub fn with_max_unread_bytes(self, max_unread_bytes: u32) -> Self {
        Self { max_unread_bytes, ..self }
    }

    /// Sets the maximum size of a response's status and headers, in bytes. Default: 64 KiB. Above the limit, the
    /// request fails.
    #[must_use]
    pub fn with_max_head_bytes(self, max_head_bytes: u32) -> Self {
        Self { max_head_bytes, ..self }
    }

    /// Sets the maximum size of a body that [`Exchange::response`](super::Exchange::response) and
    /// [`Connection::get`](super::Connection::get) accept, in bytes. Default: 16 MiB. Above the limit, the request
    /// fails.
    #[must_use]
    pub fn with_max_body_bytes(self, max_body_bytes: usize) -> Self {
        Self { max_body_bytes, ..self }
    }
}

impl Default for ConnectionOptions {
    fn default() -> Self {
        Self {
            dial: DialOptions::default(),
            protocols: Protocols::Negotiated,
            retry: Retry::default(),
            keep_alive: Some(HTTP2_PINGS),
            wait_timeout: Duration::from_secs(30),
            response_timeout: Duration::from_secs(30),
            body_timeout: Duration::from_secs(30),
            write_timeout: Duration::from_secs(15),
            close_timeout: Duration::from_secs(15),
            delivery_timeout: Some(Duration::from_mins(10)),
            max_waiting_requests: 1000,
            max_streams: 100,
            max_unread_bytes: 1 << 20,
            max_head_bytes: 64 << 10,
            max_body_bytes: 16 << 20,
            outage_log: true,
            cookies: None,
            observer: None,
        }
    }
}

/// The HTTP version that a connection uses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Protocols {
    /// The version that the server selects in the TLS handshake (ALPN), HTTP/2 if it can. Without TLS, HTTP/1.1.
    #[default]
    Negotiated,
    /// Always HTTP/1.1.
    Http1,
    /// Always HTTP/2. Without TLS this only works if the server is known to support it (RFC 9113 §3.3).
    Http2,
}

/// Whether and when to reconnect.
#[derive(Clone)]
#[non_exhaustive]
pub struct Retry {
    pub(crate) backoff: Backoff,
    pub(crate) max_retries: u32,
    decide: Option<RetryDecision>,
}

type RetryDecision = Arc<dyn Fn(&Failure<'_>) -> Option<Duration> + Send + Sync>;

impl Retry {
    /// Creates a policy that reconnects up to `max_retries` times in a row, with the delays of `backoff`. The default
    /// policy uses [`Backoff::DEFAULT`] and `u32::MAX`, which means no limit.
    ///
    /// The count resets after a connection that lasted 5 s, carried a response, or ended with GOAWAY. It also resets if
    /// the server closes a connection after 1 s or more without a request. The client never retries after an error that
    /// isn't [transient](ConnectError::is_transient).
    #[must_use]
    pub const fn new(backoff: Backoff, max_retries: u32) -> Self {
        Self { backoff, max_retries, decide: None }
    }

    /// Creates a policy that never reconnects.
    #[must_use]
    pub const fn never() -> Self {
        Self::new(Backoff::DEFAULT, 0)
    }

    /// Calls `decide` after each failure. It returns the delay before the next attempt, or `None` to stop.
    /// [`Failure::delay`] has the recommended delay.
    #[must_use]
    pub fn with_decision(self, decide: impl Fn(&Failure<'_>) -> Option<Duration> + Send + Sync + 'static) -> Self {
        Self { decide: Some(Arc::new(decide)), ..self }
    }

    /// How long to wait before retry number `attempt`, which counts from 1, if the backoff recommends `delay`.
    pub(super) fn delay(&self, attempt: u32, error: Option<&ConnectError>, delay: Duration) -> Option<Duration> {
        let may_retry = attempt <= self.max_retries && error.is_none_or(ConnectError::is_transient);
        let delay = may_retry.then_some(delay);
        match &self.decide {
            Some(decide) => decide(&Failure { attempt, error, delay }),
            None => delay,
        }
    }
}

impl Default for Retry {
    fn default() -> Self {
        Self::new(Backoff::DEFAULT, u32::MAX)
    }
}

impl fmt::Debug for Retry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut retry = f.debug_struct("Retry");
        retry.field("backoff", &self.backoff).field("max_retries", &self.max_retries);
        retry.field("decides", &self.decide.is_some()).finish()
    }
}

/// A failure that is passed to the function of [`Retry::with_decision`].
#[derive(Debug)]
#[non_exhaustive]
pub struct Failure<'a> {
    /// The number of the next attempt since the last success, counted from 1.
    pub attempt: u32,
    /// The error of a failed attempt, or `None` if an open connection was lost.
    pub error: Option<&'a ConnectError>,
    /// The recommended delay, or `None` if no attempt is left.
    pub delay: Option<Duration>,
}

/// A function that is called for each event; see [`ConnectionOptions::with_observer`].
#[derive(Clone)]
pub(crate) struct Observer(Arc<dyn Fn(&ObserverEvent<'_>) + Send + Sync>);

impl Observer {
    pub(super) fn notify(&self, event: &ObserverEvent<'_>) {
        (self.0)(event);
    }
}

impl fmt::Debug for Observer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Observer")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cl_gn6_a_hook_has_the_last_word_on_retries() {
        let (second, minute) = (Duration::from_secs(1), Duration::from_secs(60));
        let retry = Retry::new(Backoff::DEFAULT, 2);
        assert_eq!([1, 2, 3].map(|attempt| retry.delay(attempt, None, second)), [Some(second), Some(second), None]);
        assert_eq!(Retry::never().delay(1, None, second), None);
        let stubborn = retry.with_decision(move |failure| failure.delay.or(Some(minute)));
        assert_eq!([2, 3].map(|attempt| stubborn.delay(attempt, None, second)), [Some(second), Some(minute)]);
    }
}
