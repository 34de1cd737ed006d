//! Connects to a server: looks up the name, connects to an address, goes through proxies, and starts TLS. Each step has
//! a timeout. Nothing of HTTP is sent to the server yet.

mod address_lock;
mod addresses;
mod connector;
mod environment;
mod proxy;
mod stream;
mod system;
mod tls;
mod tls_failure;

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::net::TcpStream;
use wingbeat_base::grace::timeout;
use wingbeat_base::lookup;
use wingbeat_websocket::handshake::WebSocketUri;

pub(crate) use self::address_lock::AddressLock;
use self::connector::Connector;
pub use self::proxy::{InvalidProxy, Proxy};
pub use self::stream::Io;
pub use self::tls::{TlsOptions, TlsOptionsError};
pub(crate) use self::tls_failure::is_transient as is_tls_transient;
use crate::error::{ConnectError, Step};
use crate::uri::parse_uri;

/// The ALPN name of HTTP/2 (RFC 9113 §3.2).
pub(crate) const H2: &[u8] = b"h2";
/// The ALPN name of HTTP/1.1 (RFC 7301 §6).
pub(crate) const HTTP_11: &[u8] = b"http/1.1";

/// Long enough for the system's resolver to try all its nameservers. The resolver normally gives up sooner.
const LOOKUP_TIMEOUT: Duration = Duration::from_mins(2);
/// How long each proxy may take to connect to the next hop.
const PROXY_TIMEOUT: Duration = Duration::from_secs(10);

/// Options for reaching a server: its addresses, proxies, TLS, and the timeouts for connecting and for TLS.
///
/// A DNS lookup always times out after 2 minutes, and each proxy has 10 s to connect to the next hop.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct DialOptions {
    pub(crate) tls: TlsOptions,
    pub(crate) proxies: Vec<Proxy>,
    pub(crate) proxy_from_environment: bool,
    pub(crate) unix_socket: Option<PathBuf>,
    pub(crate) addresses: Vec<SocketAddr>,
    pub(crate) connector: Option<Connector>,
    pub(crate) connect_timeout: Duration,
    pub(crate) tls_timeout: Duration,
    pub(crate) takes_turns: bool,
}

impl DialOptions {
    /// Sets the trusted certificate authorities and the client certificate, for `wss://` and `https://` URLs and for
    /// `https://` proxies. Default: [`TlsOptions::system`].
    #[must_use]
    pub fn with_tls(self, tls: TlsOptions) -> Self {
        Self { tls, ..self }
    }

    /// Adds a proxy. If you add several, the connection passes through them in the order you added them.
    #[must_use]
    pub fn with_proxy(mut self, proxy: Proxy) -> Self {
        self.proxies.push(proxy);
        self
    }

    /// Sets whether to read the proxy from environment variables when no other proxy is set. Default: `false`.
    ///
    /// See [`Proxy::from_environment`] for the variables. If one is set but unusable, the connection attempt fails
    /// instead of falling back to a direct connection.
    #[must_use]
    pub fn with_proxy_from_environment(self, proxy_from_environment: bool) -> Self {
        Self { proxy_from_environment, ..self }
    }

    /// Connects to the Unix socket at `path`. The host and port of the URL then appear only in the request. With
    /// proxies, it is the socket of the first proxy.
    #[must_use]
    pub fn with_unix_socket(self, path: impl Into<PathBuf>) -> Self {
        Self { unix_socket: Some(path.into()), ..self }
    }

    /// Sets the addresses of the server, and skips the DNS lookup. If you use a proxy, the client still connects to the
    /// proxy, and asks it to connect to the first of these addresses.
    #[must_use]
    pub fn with_addresses(self, addresses: impl IntoIterator<Item = SocketAddr>) -> Self {
        Self { addresses: addresses.into_iter().collect(), ..self }
    }

    /// Calls `connect` for each attempt, instead of opening a socket. TLS and the opening handshake then run on its
    /// stream. The name, addresses and Unix socket are ignored. With proxies, the stream must lead to the first proxy.
    ///
    /// ```
    /// use wingbeat_client::{ConnectOptions, DialOptions};
    ///
    /// let dial = DialOptions::default().with_connector(|| async {
    ///     let (client, _server) = tokio::io::duplex(64 << 10);
    ///     Ok(client)
    /// });
    /// let options = ConnectOptions::default().with_dial(dial);
    /// ```
    #[must_use]
    pub fn with_connector<S, F>(self, connect: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        S: Io,
        F: Future<Output = io::Result<S>> + Send + 'static,
    {
        Self { connector: Some(Connector::new(connect)), ..self }
    }

    /// Sets the total timeout for connecting, shared by all of the server's addresses. Default: 10 s.
    #[must_use]
    pub fn with_connect_timeout(self, connect_timeout: Duration) -> Self {
        Self { connect_timeout, ..self }
    }

    /// Sets the timeout of each TLS handshake. Default: 10 s.
    #[must_use]
    pub fn with_tls_timeout(self, tls_timeout: Duration) -> Self {
        Self { tls_timeout, ..self }
    }

    /// Connects to the server at `url` so that you can speak a protocol other than WebSocket. `https` and `wss` URLs
    /// use TLS, with HTTP/1.1 as the ALPN protocol. Nothing is sent on the returned stream. This method is cancel-safe:
    /// dropping the future closes the connection.
    ///
    /// # Errors
    /// Returns an error if `url` is invalid, or a step failed or timed out.
    pub async fn connect(&self, url: &str) -> Result<Box<dyn Io>, ConnectError> {
        let options = self.clone().with_one_handshake_at_a_time(false);
        Ok(dial(&parse_uri(url)?.0, &options, &[HTTP_11], &|_| {}).await?.stream)
    }

    /// Sets whether this process opens only one WebSocket at a time to each address and port, as RFC 6455 §4.1
    /// requires. Default: `false`.
    ///
    /// If this is enabled, a connection attempt waits for the earlier handshakes. It fails if the server responds to
    /// none of them within the [connect timeout](Self::with_connect_timeout).
    ///
    /// The rule exists to protect servers from scripts in browsers. It is off by default because 200 handshakes of
    /// 100 ms each would take 20 s, and one that hangs would delay all the others.
    #[must_use]
    pub fn with_one_handshake_at_a_time(self, takes_turns: bool) -> Self {
        Self { takes_turns, ..self }
    }
}

impl Default for DialOptions {
    fn default() -> Self {
        Self {
            tls: TlsOptions::system(),
            proxies: Vec::new(),
            proxy_from_environment: false,
            unix_socket: None,
            addresses: Vec::new(),
            connector: None,
            connect_timeout: Duration::from_secs(10),
            tls_timeout: Duration::from_secs(10),
            takes_turns: false,
        }
    }
}

/// A new connection, before the first byte of HTTP.
pub(crate) struct Dialed {
    pub(crate) stream: Box<dyn Io>,
    /// `None` for a Unix socket or a [`Connector`].
    pub(crate) tcp: Option<TcpAddresses>,
    /// The protocol that ALPN selected.
    pub(crate) protocol: Option<Vec<u8>>,
    /// The lock that makes other handshakes with this address wait, if the option `takes_turns` is set. Release it when
    /// the opening handshake is over.
    pub(crate) address_lock: Option<AddressLock>,
}

/// The two ends of a TCP connection.
#[derive(Clone, Copy)]
pub(crate) struct TcpAddresses {
    pub(crate) local: SocketAddr,
    /// The address of the server, or of the first proxy.
    pub(crate) peer: SocketAddr,
}

impl TcpAddresses {
    fn of(stream: &TcpStream) -> Option<Self> {
        Some(Self { local: stream.local_addr().ok()?, peer: stream.peer_addr().ok()? })
    }
}

/// Connects to the server at `uri`, and offers `protocols` in the TLS handshake. Calls `on_step` at the beginning of
/// each step. Cancel-safe: dropping the future closes the connection.
///
/// The future is boxed, because each crate that awaits an `async fn` compiles it again.
pub(crate) fn dial<'a>(
    uri: &'a WebSocketUri,
    options: &'a DialOptions,
    protocols: &'a [&[u8]],
    on_step: &'a (dyn Fn(Step) + Send + Sync),
) -> BoxFuture<'a, Result<Dialed, ConnectError>> {
    Box::pin(run_steps(uri, options, protocols, on_step))
}

async fn run_steps(
    uri: &WebSocketUri,
    options: &DialOptions,
    protocols: &[&[u8]],
    on_step: &(dyn Fn(Step) + Send + Sync),
) -> Result<Dialed, ConnectError> {
    let from_environment = proxy_from_environment(uri, options)?;
    let proxies = from_environment.as_slice().iter().chain(&options.proxies).collect::<Vec<_>>();
    let FirstHop { mut stream, tcp, address_lock } = first_hop(uri, proxies.first().copied(), options, on_step).await?;
    for (index, proxy) in proxies.iter().enumerate() {
        if proxy.is_secure() {
            // The configured server name is for the server, not for the proxy (RFC 6066 §3).
            let tls = options.tls.clone().without_server_name();
            stream = Box::new(secure(stream, proxy.host(), &tls, options.tls_timeout, &[HTTP_11], on_step).await?);
        }
        let (host, port) = proxy_target(proxies.get(index + 1).copied(), uri, options);
        on_step(Step::Proxy);
        stream = within(Step::Proxy, PROXY_TIMEOUT, proxy.connect_to(stream, &host, port)).await?;
    }
    if !uri.is_secure() {
        return Ok(Dialed { stream, tcp, protocol: None, address_lock });
    }
    let stream = secure(stream, uri.host(), &options.tls, options.tls_timeout, protocols, on_step).await?;
    let protocol = stream.get_ref().1.alpn_protocol().map(<[u8]>::to_vec);
    Ok(Dialed { stream: Box::new(stream), tcp, protocol, address_lock })
}

/// The host and port that a proxy is asked to connect to: those of the next proxy, or else of the server.
fn proxy_target(next_proxy: Option<&Proxy>, uri: &WebSocketUri, options: &DialOptions) -> (String, u16) {
    if let Some(next) = next_proxy {
        return (next.host().to_owned(), next.port());
    }
    match options.addresses.first() {
        // With a connector, the configured addresses are ignored.
        Some(address) if options.connector.is_none() => (address.ip().to_string(), address.port()),
        _ => (uri.host().to_owned(), uri.port()),
    }
}

/// The proxy in environment variables, if the options enable it and set no other route.
fn proxy_from_environment(uri: &WebSocketUri, options: &DialOptions) -> Result<Option<Proxy>, ConnectError> {
    let has_other_way = !options.proxies.is_empty() || options.connector.is_some() || options.unix_socket.is_some();
    if !options.proxy_from_environment || has_other_way {
        return Ok(None);
    }
    let invalid = |error| io::Error::new(io::ErrorKind::InvalidInput, error);
    Proxy::for_server(uri).map_err(|error| ConnectError::Io { step: Step::Proxy, source: invalid(error) })
}

/// The connection to the first proxy, or to the server, before any TLS. The fields are those of `Dialed`.
struct FirstHop {
    stream: Box<dyn Io>,
    tcp: Option<TcpAddresses>,
    address_lock: Option<AddressLock>,
}

/// Connects to the first proxy, or to the server if there is none.
async fn first_hop(
    uri: &WebSocketUri,
    proxy: Option<&Proxy>,
    options: &DialOptions,
    on_step: &(dyn Fn(Step) + Send + Sync),
) -> Result<FirstHop, ConnectError> {
    if let Some(connector) = &options.connector {
        on_step(Step::Connect);
        let connect = io_step(Step::Connect, connector.connect());
        let stream = within(Step::Connect, options.connect_timeout, connect).await?;
        return Ok(FirstHop { stream, tcp: None, address_lock: None });
    }
    if let Some(path) = &options.unix_socket {
        on_step(Step::Connect);
        let stream = within(Step::Connect, options.connect_timeout, io_step(Step::Connect, system::unix(path))).await?;
        return Ok(FirstHop { stream: Box::new(stream), tcp: None, address_lock: None });
    }
    let (host, port) = proxy.map_or((uri.host(), uri.port()), |proxy| (proxy.host(), proxy.port()));
    let addresses = if proxy.is_some() || options.addresses.is_empty() {
        on_step(Step::Lookup);
        let lookup = io_step(Step::Lookup, lookup::FOR_CLIENTS.lookup(host, port));
        within(Step::Lookup, LOOKUP_TIMEOUT, lookup).await?
    } else {
        options.addresses.clone()
    };
    let address_lock = match addresses.first() {
        // Take no lock when a proxy is used: the client then does not know the address of the server.
        Some(address) if options.takes_turns && proxy.is_none() => {
            let limit = options.connect_timeout;
            let lock = AddressLock::acquire(*address, limit).await;
            Some(lock.map_err(|_| ConnectError::TimedOut { step: Step::Connect, limit })?)
        }
        _ => None,
    };
    on_step(Step::Connect);
    let connect = io_step(Step::Connect, addresses::connect(addresses));
    let stream: TcpStream = within(Step::Connect, options.connect_timeout, connect).await?;
    let tcp = TcpAddresses::of(&stream);
    Ok(FirstHop { stream: Box::new(stream), tcp, address_lock })
}

async fn secure(
    stream: Box<dyn Io>,
    host: &str,
    tls: &TlsOptions,
    timeout: Duration,
    protocols: &[&[u8]],
    on_step: &(dyn Fn(Step) + Send + Sync),
) -> Result<tokio_rustls::client::TlsStream<Box<dyn Io>>, ConnectError> {
    on_step(Step::Tls);
    let handshake = io_step(Step::Tls, tls.connect(stream, host, protocols));
    within(Step::Tls, timeout, handshake).await
}

async fn io_step<T>(step: Step, work: impl Future<Output = io::Result<T>>) -> Result<T, ConnectError> {
    work.await.map_err(|source| ConnectError::Io { step, source })
}

/// Runs `work`, and fails with `TimedOut` after `limit`.
pub(crate) async fn within<T>(
    step: Step,
    limit: Duration,
    work: impl Future<Output = Result<T, ConnectError>>,
) -> Result<T, ConnectError> {
    timeout(limit, work).await.unwrap_or(Err(ConnectError::TimedOut { step, limit }))
}
