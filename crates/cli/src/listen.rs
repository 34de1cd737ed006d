//! The options of a server for addresses, TLS and proxies, and the listeners that follow from them.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;
use wingbeat::transport::listen::{Listener, Network, TlsConfig};
use wingbeat::{Config, Running};
use wingbeat_base::setting;

use crate::certificate_watch::CertificateWatch;
use crate::exit::BoxError;
use crate::variables;

/// Options for listeners and trusted proxies.
#[derive(Args, Debug)]
pub(crate) struct Listen {
    /// Address and port to listen on [default: 127.0.0.1:4000, or none with --unix] [env: WINGBEAT_LISTEN]
    // A string and not a `SocketAddr`, so that `apply` parses it and reports an error in a single line.
    #[arg(long, value_name = "ADDR")]
    listen: Option<String>,
    /// Allow a second server to listen on all the same addresses (SO_REUSEPORT), for zero-downtime restarts; requires
    /// a broker
    #[arg(long, env = "WINGBEAT_SHARED_PORT")]
    shared_port: bool,
    /// Also listen on a Unix socket; the server creates the file and removes it on shutdown
    #[arg(long, value_name = "PATH", env = "WINGBEAT_UNIX")]
    unix: Option<PathBuf>,
    /// Enable TLS with the certificate chain in this PEM file, which is reloaded when it changes
    #[arg(long, value_name = "FILE", env = "WINGBEAT_TLS_CERT", hide_env_values = true, requires = "tls_key")]
    tls_cert: Option<PathBuf>,
    /// PEM file with the certificate's private key; can be the same file as --tls-cert
    #[arg(long, value_name = "FILE", env = "WINGBEAT_TLS_KEY", hide_env_values = true, requires = "tls_cert")]
    tls_key: Option<PathBuf>,
    /// Enable TLS with a new self-signed certificate for localhost, 127.0.0.1 and ::1
    #[arg(long, env = "WINGBEAT_DEV_CERT", conflicts_with = "tls_cert")]
    dev_cert: bool,
    /// Disable WebSockets over HTTP/2 (RFC 8441), so that browsers open one TCP connection per WebSocket; other
    /// requests still use HTTP/2
    #[arg(long, env = "WINGBEAT_NO_HTTP2_WEBSOCKETS")]
    no_http2_websockets: bool,
    /// Require a PROXY protocol header (v1 or v2) on every connection; only proxies listed in --trusted-proxy can
    /// connect, or only local proxies if none are listed
    #[arg(long, env = "WINGBEAT_PROXY_PROTOCOL")]
    proxy_protocol: bool,
    /// Trust X-Forwarded-For, -Proto and -Host from proxies in this network, such as 10.0.0.0/8; can be repeated
    #[arg(long, value_name = "NET", env = "WINGBEAT_TRUSTED_PROXY")]
    trusted_proxy: Vec<String>,
    /// Maximum number of open connections per IP address, or per /64 for IPv6 [default: 10,000; unlimited for private
    /// addresses] [env: WINGBEAT_MAX_CONNECTIONS_PER_ADDRESS]
    #[arg(long, value_name = "N")]
    max_connections_per_address: Option<usize>,
}

impl Listen {
    /// Adds the listeners to `config`, and describes them in `rules`, the summary of the settings. Also returns the
    /// watch for the files of the certificate, if there are any.
    pub(crate) fn apply(
        &self,
        mut config: Config,
        rules: &mut Vec<String>,
    ) -> Result<(Config, Option<CertificateWatch>), BoxError> {
        let networks = self.networks().map_err(|why| format!("--trusted-proxy or WINGBEAT_TRUSTED_PROXY: {why}"))?;
        let mut watch = None;
        if let Some(address) = self.tcp_address(config.transport.listen)? {
            config.transport.listen = address;
            let mut listener = self.with_proxies(Listener::tcp(address), &networks);
            if let (Some(certificates), Some(key)) = (&self.tls_cert, &self.tls_key) {
                let files = CertificateWatch::load(certificates, key)?;
                listener = listener.with_tls(files.tls().clone());
                watch = Some(files);
            } else if self.dev_cert {
                listener = listener.with_tls(dev_cert()?);
            }
            rules.push(format!("address: {address}, {}", if listener.has_tls() { "TLS" } else { "no TLS" }));
            config.transport = config.transport.with_listener(listener);
        } else if self.dev_cert || self.tls_cert.is_some() {
            return Err("--tls-cert and --dev-cert need a TCP address: please add --listen ADDR".into());
        }
        if let Some(path) = &self.unix {
            config.transport = config.transport.with_listener(self.with_proxies(Listener::unix(path), &networks));
            rules.push(format!("address: unix:{}", path.display()));
        }

        rules.push(self.proxy_rule(&networks));
        config.transport = config.transport.with_shared_port(self.shared_port);
        config.transport.http2 = config.transport.http2.with_websockets(!self.no_http2_websockets);
        if let Some(most) = self.max_connections_per_address {
            config.transport =
                config.transport.with_max_connections_per_address(Some(most)).with_private_addresses_exempt(false);
        }
        Ok((config, watch))
    }

    /// The TCP address to listen on, which is `default` without `--listen`. `None` if the server listens only on a Unix
    /// socket.
    fn tcp_address(&self, default: SocketAddr) -> Result<Option<SocketAddr>, String> {
        match &self.listen {
            Some(listen) => match listen.parse() {
                Ok(address) => Ok(Some(address)),
                Err(_) => Err(format!("--listen is {listen:?}, expected an address and a port such as 127.0.0.1:4000")),
            },
            None if self.unix.is_none() || self.has_both_in_variables() => Ok(Some(default)),
            None => Ok(None),
        }
    }

    /// Describes the trusted proxies for the summary of the settings.
    fn proxy_rule(&self, networks: &[Network]) -> String {
        let proxies = match networks {
            [] if self.proxy_protocol => "this machine".into(),
            [] => "none".into(),
            networks => Vec::from_iter(networks.iter().map(Network::to_string)).join(" "),
        };
        let protocol = if self.proxy_protocol { ", with the PROXY protocol" } else { "" };
        format!("trusted proxies: {proxies}{protocol}")
    }

    /// Lets `listener` trust the proxies in `networks`, and expect the PROXY protocol if that is turned on.
    fn with_proxies(&self, mut listener: Listener, networks: &[Network]) -> Listener {
        if networks.is_empty() {
            return if self.proxy_protocol { listener.with_proxy_protocol(Network::loopback()) } else { listener };
        }
        if self.proxy_protocol {
            listener = listener.with_proxy_protocol(networks.iter().copied());
        }
        listener.with_trusted_proxies(networks.iter().copied())
    }

    fn networks(&self) -> Result<Vec<Network>, BoxError> {
        let lists = self.trusted_proxy.iter().map(|text| setting::list(text)).collect::<Result<Vec<_>, _>>()?;
        Ok(lists.into_iter().flatten().map(str::parse).collect::<Result<_, _>>()?)
    }

    /// Whether variables ask for a Unix socket and a port. The container image sets WINGBEAT_LISTEN to an address
    /// without a port, which does not count.
    fn has_both_in_variables(&self) -> bool {
        variables::value("WINGBEAT_UNIX").map(PathBuf::from) == self.unix
            && variables::value("WINGBEAT_LISTEN").is_some_and(|text| text.trim().parse::<SocketAddr>().is_ok())
    }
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
    config.listeners().iter().filter_map(place).collect()
}
