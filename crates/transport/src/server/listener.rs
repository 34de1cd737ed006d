//! Where a server listens, and which proxies it trusts there.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use super::running::ListenAddress;
use crate::mount::forwarded::{ForwardedFields, TrustedProxies};
use crate::mount::network::{Network, any_contains};
#[cfg(feature = "tls")]
use crate::server::tls::TlsConfig;
#[cfg(not(feature = "tls"))]
use crate::stream::without_tls::TlsConfig;

/// An address to listen on, with its own settings.
///
/// ```no_run
/// use wingbeat_transport::Config;
/// use wingbeat_transport::listen::{Listener, Network, TlsConfig};
///
/// let tls = TlsConfig::from_pem_files("chain.pem", "key.pem")?;
/// let config = Config::default()
///     .with_listener(Listener::tcp(([0, 0, 0, 0], 443).into()).with_tls(tls))
///     .with_listener(Listener::unix("/run/wingbeat/http.sock").with_mode(0o660).with_trusted_proxies([]));
/// # Ok::<(), wingbeat_transport::listen::TlsError>(())
/// ```
#[derive(Clone, Debug)]
pub struct Listener {
    pub(crate) place: BindTarget,
    pub(crate) tls: Option<TlsConfig>,
    pub(crate) http2: bool,
    /// The proxies that may connect. If this is set, every connection must begin with a PROXY header.
    pub(crate) proxies: Option<Vec<Network>>,
    /// The proxies whose header fields are trusted.
    pub(crate) trust: Option<TrustedProxies>,
    /// Only this listener and those with the same option serve the mounts at and below this path. The path has no slash
    /// at its end.
    exclusive_path: Option<String>,
}

#[derive(Clone, Debug)]
pub(crate) enum BindTarget {
    Tcp(SocketAddr),
    Unix { path: PathBuf, mode: Option<u32> },
}

impl Listener {
    /// Creates a listener on a TCP address.
    ///
    /// If the port is 0, the operating system chooses one. Connections are distributed across all workers.
    #[must_use]
    pub fn tcp(address: SocketAddr) -> Self {
        Self::new(BindTarget::Tcp(address))
    }

    /// Creates a listener on a Unix socket.
    ///
    /// The server replaces a socket file that no process is listening on, and removes its own file when it stops.
    /// Clients have no address unless a trusted proxy reports one. On Windows, a server with this listener fails to
    /// start.
    #[must_use]
    pub fn unix(path: impl Into<PathBuf>) -> Self {
        Self::new(BindTarget::Unix { path: path.into(), mode: None })
    }

    fn new(place: BindTarget) -> Self {
        Self { place, tls: None, http2: true, proxies: None, trust: None, exclusive_path: None }
    }

    /// Sets the permissions of a Unix socket's file, such as `0o660`, before clients can connect.
    ///
    /// By default, the process's umask determines them. A TCP listener ignores this option.
    #[must_use]
    pub fn with_mode(mut self, bits: u32) -> Self {
        if let BindTarget::Unix { mode, .. } = &mut self.place {
            *mode = Some(bits);
        }
        self
    }

    /// Serves TLS with this certificate and key.
    #[cfg(feature = "tls")]
    #[must_use]
    pub fn with_tls(self, tls: TlsConfig) -> Self {
        Self { tls: Some(tls), ..self }
    }

    /// Sets whether the listener accepts HTTP/2 in addition to HTTP/1.1.
    ///
    /// Default: `true`. HTTP/2 also needs the `http2` feature, and must be enabled in
    /// [`Config::http2`](crate::Config::http2).
    #[must_use]
    pub fn with_http2(self, http2: bool) -> Self {
        Self { http2, ..self }
    }

    /// Requires a PROXY protocol header (version 1 or 2) at the start of every connection, before TLS.
    ///
    /// Only `proxies` can connect, because any other client could claim any address. On a Unix socket, the file's
    /// permissions control who can connect. After a `LOCAL` or `UNKNOWN` header, the server uses the proxy's address as
    /// the client's.
    #[must_use]
    pub fn with_proxy_protocol(self, proxies: impl IntoIterator<Item = Network>) -> Self {
        Self { proxies: Some(proxies.into_iter().collect()), ..self }
    }

    /// Trusts the `X-Forwarded-For`, `-Proto` and `-Host` headers in requests from `proxies`.
    ///
    /// The server ignores these headers in all other requests. Your proxies must set or remove all three. The headers
    /// replace [`Request::peer_addr`](crate::mount::Request::peer_addr),
    /// [`Request::scheme`](crate::mount::Request::scheme) and the `Host` that the origin is compared with.
    ///
    /// On a Unix socket, every connection is trusted, and `proxies` lists the hops that come before it.
    #[must_use]
    pub fn with_trusted_proxies(mut self, proxies: impl IntoIterator<Item = Network>) -> Self {
        self.trust.get_or_insert_default().networks = proxies.into_iter().collect();
        self
    }

    /// Sets which headers the trusted proxies write. Default: [`ForwardedFields::XForwarded`].
    #[must_use]
    pub fn with_forwarded_fields(mut self, fields: ForwardedFields) -> Self {
        self.trust.get_or_insert_default().fields = fields;
        self
    }

    /// Reserves `path`, such as `/api`, and everything below it for the listeners that have this option.
    ///
    /// On other listeners, these requests go to your HTTP service, like requests for any path without a mount.
    #[must_use]
    pub fn with_exclusive_path(self, path: &str) -> Self {
        let path = format!("/{}", path.trim_start_matches('/'));
        Self { exclusive_path: Some(path.trim_end_matches('/').into()), ..self }
    }

    /// Whether `path` is at or below this listener's [exclusive path](Self::with_exclusive_path).
    pub(crate) fn owns(&self, path: &str) -> bool {
        let rest = self.exclusive_path.as_deref().and_then(|own| path.strip_prefix(own));
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }

    /// Returns the path of the Unix socket, or `None` for a TCP address.
    #[must_use]
    pub fn unix_path(&self) -> Option<&Path> {
        match &self.place {
            BindTarget::Tcp(_) => None,
            BindTarget::Unix { path, .. } => Some(path),
        }
    }

    /// Returns the configured address, whose port may be 0.
    #[must_use]
    pub fn address(&self) -> ListenAddress {
        match &self.place {
            BindTarget::Tcp(address) => ListenAddress::Tcp(*address),
            BindTarget::Unix { path, .. } => ListenAddress::Unix(path.clone()),
        }
    }

    /// Returns whether the listener serves TLS.
    #[must_use]
    pub fn has_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// Whether `peer` is a proxy that sends the addresses of its clients, so its own address does not identify the
    /// client.
    pub(crate) fn is_forwarding_proxy(&self, peer: SocketAddr) -> bool {
        let is_proxy = self.proxies.as_ref().is_some_and(|proxies| any_contains(proxies, peer.ip()));
        is_proxy || self.trust.as_ref().is_some_and(|trust| trust.includes(Some(peer)))
    }
}

impl From<SocketAddr> for Listener {
    fn from(address: SocketAddr) -> Self {
        Self::tcp(address)
    }
}
