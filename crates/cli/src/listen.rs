//! The options of `serve` for addresses, TLS and proxies, and the listeners that follow from them.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;
use wingbeat::transport::{Listener, Network, TlsConfig};
use wingbeat::{Config, Running};

use crate::exit::BoxError;

/// Options for listeners and trusted proxies.
#[derive(Args, Debug)]
pub(crate) struct Listen {
    /// Listens on this address and port [default: 127.0.0.1:4000, or none if --unix is given]
    // A string and not a `SocketAddr`, so that `apply` parses it and reports an error in a single line.
    #[arg(long, value_name = "ADDR")]
    listen: Option<String>,
    /// Lets a second server listen on all the same addresses (SO_REUSEPORT), for a restart without downtime
    #[arg(long)]
    shared_port: bool,
    /// Also listens on a Unix socket; the server creates this file, and removes it when it stops
    #[arg(long, value_name = "PATH")]
    unix: Option<PathBuf>,
    /// Enables TLS with the certificate chain in this PEM file; the server reads it again on SIGHUP
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    tls_cert: Option<PathBuf>,
    /// PEM file with the certificate's private key; may be the file of --tls-cert
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_key: Option<PathBuf>,
    /// Enables TLS with a new self-signed certificate for localhost, 127.0.0.1 and ::1
    #[arg(long, conflicts_with = "tls_cert")]
    dev_cert: bool,
    /// Offers no WebSockets over HTTP/2 (RFC 8441), so browsers open a TCP connection for each; other requests still
    /// use HTTP/2
    #[arg(long, env = "WINGBEAT_NO_HTTP2_WEBSOCKETS", value_parser = switch)]
    no_http2_websockets: bool,
    /// Requires a PROXY protocol header (v1 or v2) on each connection; only proxies given with --trusted-proxy can
    /// connect, or only those on this machine if none is given
    #[arg(long)]
    proxy_protocol: bool,
    /// Trusts X-Forwarded-For, -Proto and -Host from proxies in this network, such as 10.0.0.0/8; may be given more
    /// than once
    #[arg(long, value_name = "NET")]
    trusted_proxy: Vec<String>,
    /// Maximum number of open connections from one IP address, or from one /64 for IPv6 [default: 10,000, without a
    /// limit for private addresses]
    #[arg(long, value_name = "N")]
    max_connections_per_address: Option<usize>,
}

impl Listen {
    /// Adds the listeners to `config`.
    pub(crate) fn apply(self, mut config: Config) -> Result<Config, BoxError> {
        let networks = self.trusted_proxy.iter().map(|text| {
            let network: Result<Network, _> = text.parse();
            network.map_err(|error| format!("--trusted-proxy: {error}"))
        });
        let networks = networks.collect::<Result<Vec<_>, _>>()?;
        let believing = |listener: Listener| {
            let believed = match (&networks[..], self.proxy_protocol) {
                ([], false) => return listener,
                ([], true) => return listener.with_proxy_protocol(Network::loopback()),
                (_, false) => listener,
                (networks, true) => listener.with_proxy_protocol(networks.iter().copied()),
            };
            believed.with_trusted_proxies(networks.iter().copied())
        };
        let address = match &self.listen {
            Some(listen) => Some(listen.parse::<SocketAddr>().map_err(|_| {
                format!("--listen is {listen:?}, expected an address and a port such as 127.0.0.1:4000")
            })?),
            None => self.unix.is_none().then_some(config.transport.listen),
        };
        if let Some(address) = address {
            config.transport.listen = address;
            let listener = believing(Listener::tcp(address));
            let listener = match self.tls()? {
                Some(tls) => listener.with_tls(tls),
                None => listener,
            };
            config.transport = config.transport.with_listener(listener);
        } else if self.dev_cert || self.tls_cert.is_some() {
            return Err("--tls-cert and --dev-cert need a TCP address: please add --listen ADDR".into());
        }
        if let Some(path) = &self.unix {
            config.transport = config.transport.with_listener(believing(Listener::unix(path)));
        }
        config.transport = config.transport.with_shared_port(self.shared_port);
        config.transport.http2.has_websockets = !self.no_http2_websockets;
        Ok(match self.max_connections_per_address {
            Some(most) => config.with_max_connections_per_address(Some(most)),
            None => config,
        })
    }

    fn tls(&self) -> Result<Option<TlsConfig>, BoxError> {
        match (&self.tls_cert, &self.tls_key) {
            (Some(certificates), Some(key)) => Ok(Some(TlsConfig::from_pem_files(certificates, key)?)),
            _ if self.dev_cert => dev_cert().map(Some),
            _ => Ok(None),
        }
    }
}

/// Reads the variable of a flag. An empty variable counts as not set.
fn switch(text: &str) -> Result<bool, &'static str> {
    if text.is_empty() { Ok(false) } else { text.parse().map_err(|_| "expected true or false") }
}

/// Creates a self-signed certificate. Its key is only kept in memory.
#[cfg(feature = "dev-cert")]
fn dev_cert() -> Result<TlsConfig, BoxError> {
    let names = ["localhost", "127.0.0.1", "::1"].map(str::to_owned);
    let own = rcgen::generate_simple_self_signed(names)?;
    let key = own.signing_key.serialize_pem();
    Ok(TlsConfig::from_pem(own.cert.pem().as_bytes(), key.as_bytes())?)
}

#[cfg(not(feature = "dev-cert"))]
fn dev_cert() -> Result<TlsConfig, BoxError> {
    Err(crate::features::missing("--dev-cert", "dev-cert").into())
}

/// The addresses on which the server listens, such as `http://127.0.0.1:4000` or `unix:/run/wingbeat`.
pub(crate) fn places(running: &Running, config: &wingbeat::transport::Config) -> Vec<String> {
    let mut addresses = running.local_addrs().iter();
    let place = |listener: &Listener| match listener.unix_path() {
        Some(path) => Some(format!("unix:{}", path.display())),
        None => {
            let scheme = if listener.has_tls() { "https" } else { "http" };
            addresses.next().map(|address| format!("{scheme}://{address}"))
        }
    };
    config.listeners.iter().filter_map(place).collect()
}
