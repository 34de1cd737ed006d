//! Options of WebSockets: request, limits and timeouts.

use std::time::Duration;

use http::{HeaderMap, HeaderName, HeaderValue};
use wingbeat_websocket::Limits;
use wingbeat_websocket::deflate::DeflateConfig;
use wingbeat_websocket::handshake::{ClientHandshake, ClientOptions, InvalidRequest, WebSocketUri};

use crate::dial::{DialOptions, Proxy, TlsOptions};
use crate::headers::add_default_headers;
use crate::random::random;

/// Options for [`WebSocket::connect`](crate::WebSocket::connect): the options of the WebSocket, and how to reach its
/// server.
///
/// ```
/// use wingbeat_client::{ConnectOptions, Limits};
///
/// let options = ConnectOptions::default()
///     .with_subprotocols(["chat.v2", "chat.v1"])
///     .with_limits(Limits::DEFAULT.with_max_message_bytes(64 << 10));
/// assert_eq!(options.socket.limits().max_message_bytes(), 64 << 10);
/// ```
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ConnectOptions {
    /// Request, limits and timeouts of the WebSocket.
    pub socket: WebSocketOptions,
    /// Addresses, proxies, TLS and the timeouts of connecting.
    pub dial: DialOptions,
}

impl ConnectOptions {
    /// Sets request, limits and timeouts of the WebSocket.
    #[must_use]
    pub fn with_socket(self, socket: WebSocketOptions) -> Self {
        Self { socket, ..self }
    }

    /// Adds a header to the request. `Host` replaces the host in the request, but the client still connects to the host
    /// of the URL, and expects that host in the certificate.
    #[must_use]
    pub fn with_header(mut self, name: HeaderName, value: HeaderValue) -> Self {
        self.socket.request.headers.append(name, value);
        self
    }

    /// Replaces all headers that were set before.
    #[must_use]
    pub fn with_headers(mut self, headers: HeaderMap) -> Self {
        self.socket.request.headers = headers;
        self
    }

    /// Offers `subprotocols`, in order of preference. [`WebSocket::subprotocol`](crate::WebSocket::subprotocol) returns
    /// the server's choice.
    #[must_use]
    pub fn with_subprotocols<S: Into<String>>(mut self, subprotocols: impl IntoIterator<Item = S>) -> Self {
        self.socket.request = self.socket.request.with_subprotocols(subprotocols);
        self
    }

    /// Offers compression with permessage-deflate (RFC 7692). Without this call messages are not compressed.
    ///
    /// Connections with equal settings share one compressor on each thread, which stays until the thread ends. With
    /// [context takeover](DeflateConfig::with_client_takeover), each connection has its own, of up to 400 KiB.
    #[must_use]
    pub fn with_deflate(mut self, deflate: DeflateConfig) -> Self {
        self.socket.request.deflate = Some(deflate);
        self
    }

    /// Sets the largest frames and messages that the server may send.
    #[must_use]
    pub fn with_limits(mut self, limits: Limits) -> Self {
        self.socket.limits = limits;
        self
    }

    /// Sets when to send Pings; `None` turns them off, and silent servers are not detected.
    #[must_use]
    pub fn with_keep_alive(mut self, keep_alive: impl Into<Option<PingOptions>>) -> Self {
        self.socket.keep_alive = keep_alive.into();
        self
    }

    /// Sets the trusted authorities and the client certificate, for `wss://` URLs.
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

    /// Sets addresses, proxies, TLS and the timeouts of connecting.
    #[must_use]
    pub fn with_dial(self, dial: DialOptions) -> Self {
        Self { dial, ..self }
    }
}

/// Request, limits and timeouts of a WebSocket.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct WebSocketOptions {
    /// Headers, subprotocols and compression. Default: no compression.
    pub request: ClientOptions,
    pub(crate) limits: Limits,
    /// When to send Pings; `None`: never. Default: [`PingOptions::DEFAULT`].
    pub keep_alive: Option<PingOptions>,
    /// The timeout of the opening handshake, from the request to the complete response. Default: 30 s.
    pub handshake_timeout: Duration,
    /// How long the server may take to answer a close with a code other than 1000, and to close the TCP connection
    /// after both Close frames. Default: 5 s.
    ///
    /// Each written byte restarts this timeout. After you close with a code other than 1000, input does not restart it,
    /// so a server that keeps sending cannot hold the client. [`WebSocket::closed`](crate::WebSocket::closed) has a
    /// similar rule for the messages that it discards.
    ///
    /// This timeout does not limit the wait for the answer to a close with 1000, because a slow server may still be
    /// reading your messages; see [`with_normal_close_timeout`](Self::with_normal_close_timeout).
    pub close_timeout: Duration,
    /// The longest total time of the closing handshake, even if data is still transferred; `None`: no limit. Default:
    /// 10 min.
    pub delivery_timeout: Option<Duration>,
    /// How long the server may read nothing while output waits, whatever it sends. Then the connection ends with
    /// [`EndCause::Stalled`](crate::EndCause::Stalled). Default: 10 min.
    ///
    /// The wait ends sooner if the server also sends nothing for as long as [`keep_alive`](Self::keep_alive) allows. It
    /// ends after at most 15 s if you have closed with a code other than 1000, or the server has broken the protocol.
    pub write_timeout: Duration,
    pub(crate) max_output_bytes: usize,
    pub(crate) normal_close_timeout: Option<Duration>,
}

impl WebSocketOptions {
    /// Sets headers, subprotocols and compression.
    #[must_use]
    pub fn with_request(self, request: ClientOptions) -> Self {
        Self { request, ..self }
    }

    /// Sets the limits for frames, messages and fragments from the server. Beyond them the client closes the connection
    /// with 1009, or with 1008 if a message has too many fragments. Default: messages of 64 MiB, in 16,384 fragments.
    #[must_use]
    pub fn with_limits(self, limits: Limits) -> Self {
        Self { limits, ..self }
    }

    /// Sets when to send Pings; `None` turns them off, and silent servers are not detected.
    #[must_use]
    pub fn with_keep_alive(self, keep_alive: impl Into<Option<PingOptions>>) -> Self {
        Self { keep_alive: keep_alive.into(), ..self }
    }

    /// Sets the timeout of the opening handshake.
    #[must_use]
    pub fn with_handshake_timeout(self, handshake_timeout: Duration) -> Self {
        Self { handshake_timeout, ..self }
    }

    /// Sets the [`close_timeout`](Self::close_timeout).
    #[must_use]
    pub fn with_close_timeout(self, close_timeout: Duration) -> Self {
        Self { close_timeout, ..self }
    }

    /// Sets how long the server may neither read nor send while the client waits for the answer to a close with 1000,
    /// or writes its remaining output after the server has closed. Blocked output gets at least 15 s.
    ///
    /// Default: `None`, which lets the server be silent for as long as [`keep_alive`](Self::keep_alive) allows. A short
    /// timeout can lose messages that a slow server has not read yet.
    #[must_use]
    pub fn with_normal_close_timeout(self, normal_close_timeout: impl Into<Option<Duration>>) -> Self {
        Self { normal_close_timeout: normal_close_timeout.into(), ..self }
    }

    /// Sets the longest total time of the closing handshake; `None`: no limit.
    #[must_use]
    pub fn with_delivery_timeout(self, delivery_timeout: impl Into<Option<Duration>>) -> Self {
        Self { delivery_timeout: delivery_timeout.into(), ..self }
    }

    /// Sets how long the server may read nothing while output waits.
    #[must_use]
    pub fn with_write_timeout(self, write_timeout: Duration) -> Self {
        Self { write_timeout, ..self }
    }

    /// Sets the maximum size of the output that may wait, in bytes. Sending more fails with
    /// [`ClientSendError::Full`](crate::ClientSendError::Full), but a single message may be larger. Default: 16 MiB.
    #[must_use]
    pub fn with_max_output_bytes(self, max_output_bytes: usize) -> Self {
        Self { max_output_bytes, ..self }
    }

    /// The limits for frames, messages and fragments from the server.
    #[must_use]
    pub const fn limits(&self) -> Limits {
        self.limits
    }

    /// The opening handshake for `uri`. Fails if the options contain something that must not be sent.
    pub(crate) fn handshake(
        &self,
        uri: &WebSocketUri,
        authorization: Option<&HeaderValue>,
    ) -> Result<ClientHandshake, InvalidRequest> {
        let mut request = self.request.clone();
        add_default_headers(&mut request.headers, authorization);
        ClientHandshake::new(uri, random(), request)
    }
}

impl Default for WebSocketOptions {
    fn default() -> Self {
        Self {
            request: ClientOptions::default(),
            limits: Limits::DEFAULT.with_max_message_bytes(64 << 20),
            keep_alive: Some(PingOptions::DEFAULT),
            handshake_timeout: Duration::from_secs(30),
            close_timeout: Duration::from_secs(5),
            delivery_timeout: Some(Duration::from_secs(10 * 60)),
            write_timeout: Duration::from_secs(10 * 60),
            max_output_bytes: 16 << 20,
            normal_close_timeout: None,
        }
    }
}

/// When to send Pings, and when to end the connection.
///
/// The client sends a Ping when either side has been silent: to learn whether the server is alive, and because servers
/// close connections on which they receive nothing.
///
/// The default timeout is long, because a Ping waits behind your earlier messages, and many servers answer no Pings
/// while their application is busy. If your server answers at once, lower the timeout to notice a dead network sooner.
/// In a program that only sends, the next `send` waits up to 5 s more for an overdue answer, and then fails.
///
/// On Linux, the default timeout does not hold up a client whose network is gone. The client ends the connection once
/// output has waited for 30 s, the server's TCP window is open, and the server's system has acknowledged nothing for 75
/// s. It reports that end as if the timeout had expired. This does not apply with another `timeout`, over HTTP/2, on a
/// stream that you have opened, or during a close with a [normal close
/// timeout](WebSocketOptions::with_normal_close_timeout). Behind a proxy, it covers only the way to the proxy.
///
/// Any input counts as an answer. [`WebSocket::rtt`](crate::WebSocket::rtt) returns the round-trip time of the latest
/// Ping.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PingOptions {
    pub(crate) interval: Duration,
    pub(crate) timeout: Duration,
}

impl PingOptions {
    /// Sends a Ping after 30 s of silence, and ends the connection after 5 min of silence.
    pub const DEFAULT: Self = Self::new(Duration::from_secs(30), Duration::from_secs(270));

    /// Sends a Ping after the server or the client has been silent for `interval`. If the server then sends nothing for
    /// `timeout`, the connection ends with [`EndCause::Silent`](crate::EndCause::Silent). If the server has been
    /// reading slowly, the client waits longer.
    #[must_use]
    pub const fn new(interval: Duration, timeout: Duration) -> Self {
        Self { interval, timeout }
    }

    /// How long either side may be silent before the client sends a Ping.
    #[must_use]
    pub const fn interval(self) -> Duration {
        self.interval
    }

    /// How long after the Ping the server may still be silent.
    #[must_use]
    pub const fn timeout(self) -> Duration {
        self.timeout
    }
}
