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
    /// Sets addresses, proxies, TLS and the timeouts of connecting.
    #[must_use]
    pub fn with_dial(self, dial: DialOptions) -> Self {
        Self { dial, ..self }
    }

    /// Sets the trusted authorities and the client certificate.
    #[must_use]
    pub fn with_tls(self, tls: TlsOptions) -> Self {
        Self { dial: self.dial.with_tls(tls), ..self }
    }

    /// Adds a proxy. The connection goes through the proxies in the order of the calls.
    #[must_use]
    pub fn with_proxy(self, proxy: Proxy) -> Self {
        Self { dial: self.dial.with_proxy(proxy), ..self }
    }

    /// Sets whether to use the proxy in environment variables if no other is set; see [`Proxy::from_environment`].
    #[must_use]
    pub fn with_proxy_from_environment(self, proxy_from_environment: bool) -> Self {
        Self { dial: self.dial.with_proxy_from_environment(proxy_from_environment), ..self }
    }

    /// Sets how long a request may wait for the connection or for a free stream.
    #[must_use]
    pub fn with_wait_timeout(self, wait_timeout: Duration) -> Self {
        Self { wait_timeout, ..self }
    }

    /// Sets how long the head of a response may take, including interim responses. Default: 30 s.
    #[must_use]
    pub fn with_response_timeout(self, response_timeout: Duration) -> Self {
        Self { response_timeout, ..self }
    }

    /// Sets how long running requests may go without sending or receiving a byte after the application has closed the
    /// connection. Then they are canceled. Default: 15 s.
    #[must_use]
    pub fn with_close_timeout(self, close_timeout: Duration) -> Self {
        Self { close_timeout, ..self }
    }

    /// Sets the longest total time for running requests after the connection was closed, even if data is still
    /// transferred; `None`: no limit. Default: 10 min.
    #[must_use]
    pub fn with_delivery_timeout(self, delivery_timeout: impl Into<Option<Duration>>) -> Self {
        Self { delivery_timeout: delivery_timeout.into(), ..self }
    }

    /// Sets the version of HTTP. Default: HTTP/2 if the server selects it in the TLS handshake, otherwise HTTP/1.1.
    #[must_use]
    pub fn with_protocols(self, protocols: Protocols) -> Self {
        Self { protocols, ..self }
    }

    /// Sets whether and when to reconnect. Default: with growing delays, for as long as the server is away.
    #[must_use]
    pub fn with_retry(self, retry: Retry) -> Self {
        Self { retry, ..self }
    }

    /// Sets when to send Pings of HTTP/2; `None`: never. HTTP/1.1 has no Ping. Default: every 30 s, with a timeout of
    /// 60 s.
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

    /// Sets whether to log outages, and the end of the attempts to reconnect. With [`Retry::never`], the waiting
    /// requests get the error instead. Default: yes.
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

    /// Sets how long the next piece of a response body may take. Default: 30 s.
    #[must_use]
    pub fn with_body_timeout(self, body_timeout: Duration) -> Self {
        Self { body_timeout, ..self }
    }

    /// Sets how long the server may read nothing of a request body. Default: 15 s.
    #[must_use]
    pub fn with_write_timeout(self, write_timeout: Duration) -> Self {
        Self { write_timeout, ..self }
    }

    /// Sets how many requests may wait for the connection or for a free stream. More fail with
    /// [`RequestError::TooManyWaiting`](super::RequestError::TooManyWaiting). Default: 1000.
    #[must_use]
    pub fn with_max_waiting_requests(self, max_waiting_requests: usize) -> Self {
        Self { max_waiting_requests, ..self }
    }

    /// Sets the largest number of parallel streams over HTTP/2. The server may allow fewer. More requests wait.
    /// Default: 100.
    #[must_use]
    pub fn with_max_streams(self, max_streams: u16) -> Self {
        Self { max_streams, ..self }
    }

    /// Sets how much unread data one HTTP/2 stream may buffer, in bytes. At the limit the server stops sending on this
    /// stream, and others continue. A connection buffers at most `max_streams` times as much. Each unread DATA frame
    /// also takes about 250 bytes of memory; the connection ends if that adds up to 1,024 times this limit. Default: 1
    /// MiB.
    #[must_use]
    pub fn with_max_unread_bytes(self, max_unread_bytes: u32) -> Self {
        Self { max_unread_bytes, ..self }
    }

    /// Sets the largest head of a response, in bytes. A larger one is an error. Default: 64 KiB.
    #[must_use]
    pub fn with_max_head_bytes(self, max_head_bytes: u32) -> Self {
        Self { max_head_bytes, ..self }
    }

    /// Sets the largest body that [`Exchange::response`](super::Exchange::response) and
    /// [`Connection::get`](super::Connection::get) accept, in bytes. A larger one is an error. Default: 16 MiB.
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
            delivery_timeout: Some(Duration::from_secs(10 * 60)),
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

/// The version of HTTP that a connection uses.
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
    /// Tries to reconnect up to `max_retries` times in a row, with the delays of `backoff`. The default is
    /// [`Backoff::DEFAULT`] and `u32::MAX`, which means no limit.
    ///
    /// The count restarts after a connection that lasted 5 s, carried a response, ended with GOAWAY, or was closed by
    /// the server after 1 s or more without a request. After an error that is not
    /// [transient](ConnectError::is_transient) there is no further attempt.
    #[must_use]
    pub const fn new(backoff: Backoff, max_retries: u32) -> Self {
        Self { backoff, max_retries, decide: None }
    }

    /// Never reconnects.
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

/// A failure, as the argument of [`Retry::with_decision`].
#[derive(Debug)]
#[non_exhaustive]
pub struct Failure<'a> {
    /// The number of the next attempt since the last success, counted from 1.
    pub attempt: u32,
    /// The error of a failed attempt; `None` if an open connection was lost.
    pub error: Option<&'a ConnectError>,
    /// The recommended delay; `None` if no attempt is left.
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
