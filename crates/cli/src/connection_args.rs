//! Options for the connection to a server. `connect`, `join`, `bench` and `inspect` share them.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use axum::http::{HeaderName, HeaderValue};
use clap::Args;
use wingbeat::client::{ConnectOptions, PingOptions, Proxy, TlsOptions, TlsOptionsError};
use wingbeat::transport::observer::Redaction;
use wingbeat_base::pem;

use crate::exit::Failure;
use crate::files;
use crate::seconds::timeout_seconds;

/// Options for the connection to the server.
#[derive(Args, Debug)]
#[command(next_help_heading = "Connection options")]
pub(crate) struct ConnectionArgs {
    /// Add a request header; can be repeated
    #[arg(short = 'H', long = "header", value_name = "NAME: VALUE", value_parser = field)]
    headers: Vec<(HeaderName, HeaderValue)>,
    /// Connect through a proxy: http://, https:// or socks5://[USER:PASSWORD@]HOST:PORT; repeat to chain proxies in the
    /// order given
    #[arg(long, value_name = "URL", value_parser = Proxy::parse)]
    proxy: Vec<Proxy>,
    /// Use the proxy set in HTTPS_PROXY, HTTP_PROXY or ALL_PROXY, except for hosts listed in NO_PROXY
    #[arg(long, conflicts_with_all = ["proxy", "unix"])]
    env_proxy: bool,
    /// Connect to this Unix socket; the request still uses the URL's host and path
    #[arg(long, value_name = "PATH")]
    unix: Option<PathBuf>,
    /// Trust only the certificate authorities (CAs) in this PEM file
    #[arg(long, value_name = "FILE")]
    ca: Option<PathBuf>,
    /// PEM file with a client certificate, for servers that request one
    #[arg(long, value_name = "FILE", requires = "key")]
    cert: Option<PathBuf>,
    /// PEM file with the client certificate's private key; can be the same file as --cert
    #[arg(long, value_name = "FILE", requires = "cert")]
    key: Option<PathBuf>,
    /// Skip verification of the server's certificate (for testing only)
    #[arg(long, conflicts_with = "ca")]
    insecure: bool,
    /// Send a ping when the server has been silent for this long; 0 disables pings
    #[arg(long, value_name = "TIME", default_value = "30", value_parser = timeout_seconds)]
    ping: Duration,
    /// Close the connection if the server stays silent for this long after a ping [default: 270; on Linux, a network
    /// outage is detected sooner]
    #[arg(long, value_name = "TIME", value_parser = timeout_seconds)]
    ping_timeout: Option<Duration>,
}

impl ConnectionArgs {
    /// Converts the options for a connection to `url`.
    pub(crate) fn options(&self, url: &str) -> Result<ConnectOptions, Failure> {
        let mut options = ConnectOptions::default().with_keep_alive(self.keep_alive()?).with_tls(self.tls()?);
        for (name, value) in &self.headers {
            options = options.with_header(name.clone(), value.clone());
        }
        for proxy in &self.proxy {
            options = options.with_proxy(proxy.clone());
        }
        if self.env_proxy {
            let proxy = Proxy::from_environment(url);
            let proxy =
                proxy.map_err(|error| Failure::usage(format!("--env-proxy: invalid environment variable: {error}")))?;
            if let Some(proxy) = proxy {
                options = options.with_proxy(proxy);
            }
        }
        if let Some(path) = &self.unix {
            options.dial = options.dial.with_unix_socket(path);
        }
        Ok(options)
    }

    fn keep_alive(&self) -> Result<Option<PingOptions>, Failure> {
        match (self.ping, self.ping_timeout) {
            (Duration::ZERO, None) => Ok(None),
            (Duration::ZERO, Some(_)) => Err(Failure::usage("--ping-timeout needs Pings, but --ping 0 sends none")),
            (_, Some(Duration::ZERO)) => Err(Failure::usage("--ping-timeout must be above 0; --ping 0 sends no Pings")),
            (interval, timeout) => {
                Ok(Some(PingOptions::new(interval, timeout.unwrap_or(PingOptions::DEFAULT.timeout()))))
            }
        }
    }

    fn tls(&self) -> Result<TlsOptions, Failure> {
        let mut tls = TlsOptions::system();
        if self.insecure {
            tls = tls.danger_accept_any_certificate();
        }
        if let Some(ca) = &self.ca {
            let trusted = tls.with_authorities_pem(&read(ca)?);
            tls = trusted.map_err(|error| Failure::input(format!("--ca {}: {error}", ca.display())))?;
        }
        if let Some(cert) = &self.cert
            && let Some(key) = &self.key
        {
            let shown = tls.with_certificate_pem(&read(cert)?, &read(key)?);
            tls = shown.map_err(|error| match error {
                TlsOptionsError::Key(_) => Failure::input(format!("--key {}: {error}", key.display())),
                _ => Failure::input(format!("--cert {}: {error}", cert.display())),
            })?;
        }
        Ok(tls)
    }
}

fn read(path: &Path) -> Result<Vec<u8>, Failure> {
    let bytes = File::open(path).and_then(|file| files::read(file, files::MAX_TEXT_BYTES));
    bytes.map_err(|error| Failure::input(format!("cannot read {}: {error}", pem::file_name(&path.to_string_lossy()))))
}

/// Parses a header as in an HTTP request: `Name: value`.
fn field(text: &str) -> Result<(HeaderName, HeaderValue), String> {
    let (name, value) = text.split_once(':').ok_or("expected a name and a value, as in 'Authorization: Bearer ..'")?;
    // If the user forgot the colon after the name, the text was split at a colon in the value, and both parts may be
    // secret. So the errors quote neither an invalid name nor a value.
    let name: HeaderName =
        name.trim().parse().map_err(|_| "expected a header name, without spaces, before the colon")?;
    let mut value: HeaderValue =
        value.trim().parse().map_err(|_| format!("the value of {name} has a line end or another control character"))?;
    value.set_sensitive(Redaction::default().is_secret(name.as_str()));
    Ok((name, value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn header_fields() {
        for (text, expected) in [
            ("X-Name: value: more", Some(("x-name", "value: more"))),
            ("Cookie:a=b", Some(("cookie", "a=b"))),
            ("Empty:", Some(("empty", ""))),
            ("no colon", None),
            ("two words: a", None),
            ("split: a\r\nb: c", None),
        ] {
            let parsed = field(text).ok();
            let parsed = parsed.as_ref().map(|(name, value)| (name.as_str(), value.to_str().expect("text")));
            assert_eq!(parsed, expected, "{text}");
        }
    }
}
