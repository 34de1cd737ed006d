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
    /// The WebSocket's request, limits and timeouts.
    pub socket: WebSocketOptions,
    /// How to reach the server: its addresses, proxies, TLS and connection timeouts.
    pub dial: DialOptions,
}

impl ConnectOptions {
    /// Sets the WebSocket's request, limits and timeouts.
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

    /// Sets the maximum size of the frames and messages that the server can send. See [`WebSocketOptions::with_limits`]
    /// for the defaults.
    #[must_use]
    pub fn with_limits(mut self, limits: Limits) -> Self {
        self.socket.limits = limits;
        self
    }

    /// Sets when to send Pings. Default: [`PingOptions::DEFAULT`].
    ///
    /// `None` disables Pings, so the client can't detect a silent server.
    #[must_use]
    pub fn with_keep_alive(mut self, keep_alive: impl Into<Option<PingOptions>>) -> Self {
        self.socket.keep_alive = keep_alive.into();
        self
    }

    /// Sets the trusted certificate authorities and the client certificate, for `wss://` URLs.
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

    /// Sets how to reach the server: its addresses, proxies, TLS and connection timeouts.
    #[must_use]
    pub fn with_dial(self, dial: DialOptions) -> Self {
        Self { dial, ..self }
    }
}

/// Options for a WebSocket's request, limits and timeouts.
///
/// # Timeouts
///
/// | option | default | the connection closes when |
/// |---|---|---|
/// | [`handshake_timeout`](Self::handshake_timeout) | 30 s | the server hasn't responded to the opening handshake |
/// | [`keep_alive`](Self::keep_alive) | 5 min | the server hasn't sent or read anything, even after the client sent a Ping or Close frame |
/// | [`write_timeout`](Self::write_timeout) | 10 min | the server hasn't read any of the pending output, even if it's still sending messages |
/// | [`delivery_timeout`](Self::delivery_timeout) | 10 min | the closing handshake hasn't finished |
/// | [`close_timeout`](Self::close_timeout) | 5 s | you closed with a code other than 1000 and the server hasn't answered, or the server keeps the TCP connection open after both Close frames |
/// | [`with_normal_close_timeout`](Self::with_normal_close_timeout) | none | you closed with 1000, and the server has neither read nor sent anything for this long |
///
/// If a timeout other than `handshake_timeout` closes the connection and messages may have been lost,
/// [`WebSocketEnd::timeout`](crate::WebSocketEnd::timeout) tells you which one expired.
///
/// To stop waiting for a slow server, close with a code other than 1000. This works even if the connection is already
/// closing. The connection then usually closes within 5 s, but it can take up to a minute if the server has been
/// reading slowly. With a callback client, call [`stop`](crate::callback::Handle::stop) or drop the guard returned by
/// [`linked`](crate::callback::Handle::linked).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct WebSocketOptions {
    /// Headers, subprotocols and compression. Default: no compression.
    pub request: ClientOptions,
    pub(crate) limits: Limits,
    /// When to send Pings, or `None` to send none. Default: [`PingOptions::DEFAULT`].
    pub keep_alive: Option<PingOptions>,
    /// The timeout of the opening handshake, from the request to the complete response. Default: 30 s.
    pub handshake_timeout: Duration,
    /// How long the server may take to answer a close with a code other than 1000, and to close the TCP connection
    /// after both Close frames. Default: 5 s.
    ///
    /// Each written byte restarts this timeout. After you close with a code other than 1000, input does not restart it,
    /// so a server that keeps sending cannot keep the client waiting. [`WebSocket::closed`](crate::WebSocket::closed)
    /// has a similar rule for the messages that it discards.
    ///
    /// This timeout does not limit the wait for the answer to a close with 1000, because a slow server may still be
    /// reading your messages; see [`with_normal_close_timeout`](Self::with_normal_close_timeout).
    pub close_timeout: Duration,
    /// How long the closing handshake can take in total, even if data is still being transferred. Default: 10 min.
    /// `None` means no limit.
    pub delivery_timeout: Option<Duration>,
    /// How long the server can go without reading any pending output, even if it keeps sending. Default: 10 min.
    ///
    /// After that, the connection ends with [`EndCause::Stalled`](crate::EndCause::Stalled).
    ///
    /// The connection ends sooner if the server also stays silent for as long as [`keep_alive`](Self::keep_alive)
    /// allows. The timeout is at most 15 s if you have closed with a code other than 1000, or if the server has
    /// violated the protocol.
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

    /// Sets the limits on the server's frames, messages and fragments. Default: 64 MiB and 16,384 fragments per
    /// message.
    ///
    /// Above a size limit, the client closes the connection with code 1009. If a message has too many fragments, it
    /// closes with 1008.
    #[must_use]
    pub fn with_limits(self, limits: Limits) -> Self {
        Self { limits, ..self }
    }

    /// Sets when to send Pings. Default: [`PingOptions::DEFAULT`].
    ///
    /// `None` disables Pings, so the client can't detect a silent server.
    #[must_use]
    pub fn with_keep_alive(self, keep_alive: impl Into<Option<PingOptions>>) -> Self {
        Self { keep_alive: keep_alive.into(), ..self }
    }

    /// Sets the timeout of the opening handshake. Default: 30 s.
    #[must_use]
    pub fn with_handshake_timeout(self, handshake_timeout: Duration) -> Self {
        Self { handshake_timeout, ..self }
    }

    /// Sets how long the server can take to answer a Close frame with a code other than 1000. Default: 5 s. See
    /// [`close_timeout`](Self::close_timeout) for details.
    #[must_use]
    pub fn with_close_timeout(self, close_timeout: Duration) -> Self {
        Self { close_timeout, ..self }
    }

    /// Sets how long the server can stay idle during a normal close. Default: `None`, which lets the server stay silent
    /// for as long as [`keep_alive`](Self::keep_alive) allows.
    ///
    /// The server is idle if it neither reads nor sends anything. The timeout applies while the client waits for the
    /// response to a Close frame with code 1000, and while it writes its remaining output after the server has closed.
    /// Blocked output always gets at least 15 s.
    ///
    /// A short timeout can lose messages that a slow server hasn't read yet.
    #[must_use]
    pub fn with_normal_close_timeout(self, normal_close_timeout: impl Into<Option<Duration>>) -> Self {
        Self { normal_close_timeout: normal_close_timeout.into(), ..self }
    }

    /// Sets how long the closing handshake can take in total. Default: 10 min. `None` means no limit.
    #[must_use]
    pub fn with_delivery_timeout(self, delivery_timeout: impl Into<Option<Duration>>) -> Self {
        Self { delivery_timeout: delivery_timeout.into(), ..self }
    }

    /// Sets how long the server can go without reading any pending output. Default: 10 min. See
    /// [`write_timeout`](Self::write_timeout) for details.
    #[must_use]
    pub fn with_write_timeout(self, write_timeout: Duration) -> Self {
        Self { write_timeout, ..self }
    }

    /// Sets the maximum size of the pending output, in bytes. Default: 16 MiB.
    ///
    /// Above the limit, sending fails with [`ClientSendError::Full`](crate::ClientSendError::Full). A single message
    /// can be larger than the limit.
    #[must_use]
    pub fn with_max_output_bytes(self, max_output_bytes: usize) -> Self {
        Self { max_output_bytes, ..self }
    }

    /// Returns the limits for frames, messages and fragments from the server.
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
            delivery_timeout: Some(Duration::from_mins(10)),
            write_timeout: Duration::from_mins(10),
            max_output_bytes: 16 << 20,
            normal_close_timeout: None,
        }
    }
}

/// Options for when to send Pings and when to give up on a silent server.
///
/// The client sends a Ping when either side has been silent. This checks that the server is alive, and keeps the server
/// from closing the connection as idle. Any incoming data counts as a response.
/// [`WebSocket::rtt`](crate::WebSocket::rtt) returns the round-trip time of the latest Ping.
///
/// The default timeout is long, because a Ping is queued behind your earlier messages, and many servers don't answer
/// Pings while their application is busy. If your server answers immediately, lower the timeout to detect a dead
/// connection sooner. In a program that only sends, the next `send` waits up to 5 s longer for an overdue Pong and then
/// fails.
///
/// # Faster detection on Linux
/// On Linux, a client with the default timeout detects a lost network sooner. It closes the connection once output has
/// been pending for 30 s, the server's TCP window is open, and the server's operating system has acknowledged nothing
/// for 75 s. The client reports this as if the timeout had expired.
///
/// This check doesn't apply with a custom `timeout`, over HTTP/2, on a stream that you opened yourself, or while
/// closing with a [normal close timeout](WebSocketOptions::with_normal_close_timeout). If you use a proxy, it covers
/// only the connection to the proxy.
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

    /// Returns how long either side may be silent before the client sends a Ping.
    #[must_use]
    pub const fn interval(self) -> Duration {
        self.interval
    }

    /// Returns how long after the Ping the server may still be silent.
    #[must_use]
    pub const fn timeout(self) -> Duration {
        self.timeout
    }
}
