//! Connects through proxies: HTTP CONNECT (RFC 9110 §9.3.6) and SOCKS5 (RFC 1928). `Debug` must not print the
//! credentials.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::uri::Authority;
use http::{StatusCode, Uri};
use percent_encoding::percent_decode_str;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio_socks::tcp::Socks5Stream;
use wingbeat_websocket::handshake::{HeadLimits, may_complete_head};
use wingbeat_websocket::hooks::parse_response_head;

use super::stream::Io;
use crate::error::{ConnectError, ProxyRefusal, Step};

wingbeat_base::debug_as_sentence!(InvalidProxy);

/// A proxy, from a URL such as `http://user:password@host:3128`. `Debug` does not print the credentials.
#[derive(Clone, PartialEq, Eq)]
pub struct Proxy {
    kind: ProxyKind,
    host: String,
    port: u16,
    credentials: Option<(String, String)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ProxyKind {
    /// An `http://` proxy, which gets its CONNECT request over plain TCP.
    Http,
    /// An `https://` proxy, which gets its CONNECT request over TLS.
    Https,
    Socks5,
}

/// The error for a string that isn't the URL of a supported proxy.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[error("expected a proxy such as http://user:password@host:3128 or socks5://host:1080, found {0}")]
pub struct InvalidProxy(pub(super) &'static str);

impl Proxy {
    /// Parses a proxy URL, such as `http://user:password@host:3128`.
    ///
    /// The scheme must be `http`, `https` or `socks5`, and the port defaults to 80, 443 or 1080, respectively. The
    /// username and password are optional and may be percent-encoded. The proxy resolves the server's hostname.
    ///
    /// ```
    /// use wingbeat_client::Proxy;
    ///
    /// let proxy = Proxy::parse("socks5://localhost").unwrap();
    /// assert_eq!((proxy.host(), proxy.port()), ("localhost", 1080));
    /// ```
    ///
    /// # Errors
    /// Returns an error if the text is not such a URL, or has a path or an invalid port.
    pub fn parse(text: &str) -> Result<Self, InvalidProxy> {
        let uri: Uri = text.parse().map_err(|_| InvalidProxy("something that is not a URL"))?;
        let (kind, default_port) = match uri.scheme_str() {
            Some("http") => (ProxyKind::Http, 80),
            Some("https") => (ProxyKind::Https, 443),
            Some("socks5" | "socks5h") => (ProxyKind::Socks5, 1080),
            _ => return Err(InvalidProxy("another scheme")),
        };
        if uri.path_and_query().is_some_and(|path| !matches!(path.as_str(), "" | "/")) {
            return Err(InvalidProxy("a path"));
        }
        // `Uri` drops everything after a `#`. If the password contains a `#`, `Uri` would parse the user name as the
        // host.
        if text.contains('#') {
            return Err(InvalidProxy("a # that is not written as %23"));
        }
        let authority =
            uri.authority().filter(|authority| !authority.host().is_empty()).ok_or(InvalidProxy("no host"))?;
        let port = parse_port(authority, default_port)?;
        let credentials = parse_credentials(authority);
        let host = authority.host().trim_start_matches('[').trim_end_matches(']').to_owned();
        Ok(Self { kind, host, port, credentials })
    }

    /// Returns the host name or address of the proxy.
    #[must_use]
    pub fn host(&self) -> &str {
        &self.host
    }

    /// Returns the port of the proxy.
    #[must_use]
    pub const fn port(&self) -> u16 {
        self.port
    }

    /// Whether the connection to the proxy uses TLS.
    pub(super) fn is_secure(&self) -> bool {
        self.kind == ProxyKind::Https
    }

    /// Asks the proxy at the other end of `stream` to connect to `host` and `port`. Afterwards the stream reaches that
    /// host.
    pub(super) async fn connect_to(
        &self,
        stream: Box<dyn Io>,
        host: &str,
        port: u16,
    ) -> Result<Box<dyn Io>, ConnectError> {
        let refused = |reason| ConnectError::Proxy { proxy: format!("{}:{}", self.host, self.port), reason };
        match self.kind {
            ProxyKind::Http | ProxyKind::Https => {
                self.http_connect(stream, host, port).await.map_err(|error| match error {
                    ConnectFailure::Io(source) => ConnectError::Io { step: Step::Proxy, source },
                    ConnectFailure::Refusal(reason) => refused(reason),
                })
            }
            ProxyKind::Socks5 => {
                let target = (host, port);
                let connected = match &self.credentials {
                    Some((name, password)) => {
                        Socks5Stream::connect_with_password_and_socket(stream, target, name, password).await
                    }
                    None => Socks5Stream::connect_with_socket(stream, target).await,
                };
                match connected {
                    Ok(stream) => Ok(stream.into_inner()),
                    Err(tokio_socks::Error::Io(source)) => Err(ConnectError::Io { step: Step::Proxy, source }),
                    Err(error) => Err(refused(error.into())),
                }
            }
        }
    }

    async fn http_connect(
        &self,
        mut stream: Box<dyn Io>,
        host: &str,
        port: u16,
    ) -> Result<Box<dyn Io>, ConnectFailure> {
        let target = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
        let mut request = format!("CONNECT {target} HTTP/1.1\r\nHost: {target}\r\n");
        if let Some((name, password)) = &self.credentials {
            let credentials = STANDARD.encode(format!("{name}:{password}"));
            request.push_str(&format!("Proxy-Authorization: Basic {credentials}\r\n"));
        }
        request.push_str("\r\n");
        stream.write_all(request.as_bytes()).await?;
        stream.flush().await?;
        let mut answer = Vec::new();
        loop {
            let before = answer.len();
            if stream.read_buf(&mut answer).await? == 0 {
                return Err(std::io::Error::from(std::io::ErrorKind::UnexpectedEof).into());
            }
            if !may_complete_head(&answer[before..]) && answer.len() < HeadLimits::DEFAULT.max_bytes() {
                continue;
            }
            while let Some((status, used)) = status(&answer)? {
                if status.is_informational() {
                    answer.drain(..used);
                } else if !status.is_success() {
                    return Err(ProxyRefusal::Status(status).into());
                } else if used < answer.len() {
                    // Bytes follow the proxy's response. They cannot come from the server, because in TLS and HTTP the
                    // client sends first.
                    return Err(ProxyRefusal::Malformed("something followed its answer").into());
                } else {
                    return Ok(stream);
                }
            }
        }
    }
}

/// The port in `authority`, or `default_port` if it names none.
fn parse_port(authority: &Authority, default_port: u16) -> Result<u16, InvalidProxy> {
    // `port_u16` returns `None` both for an invalid port and for a missing port, so check the text itself for a port.
    let host_and_port = authority.as_str().rsplit('@').next().unwrap_or_default();
    if host_and_port.trim_end_matches(':') == authority.host() {
        return Ok(default_port);
    }
    match authority.port_u16() {
        None | Some(0) => Err(InvalidProxy("a port that is not a number from 1 to 65535")),
        Some(port) => Ok(port),
    }
}

/// The percent-decoded user name and password in `authority`. A missing password is empty.
fn parse_credentials(authority: &Authority) -> Option<(String, String)> {
    let (user_info, _host) = authority.as_str().rsplit_once('@')?;
    let (name, password) = user_info.split_once(':').unwrap_or((user_info, ""));
    let decoded = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
    Some((decoded(name), decoded(password)))
}

/// The status of the response at the start of `answer`, and the length of its head; `None` if the head is incomplete.
fn status(answer: &[u8]) -> Result<Option<(StatusCode, usize)>, ProxyRefusal> {
    let head = parse_response_head(answer, HeadLimits::DEFAULT);
    let head = head.map_err(|_| ProxyRefusal::Malformed("its answer is not HTTP/1.1, or too large"))?;
    Ok(head.map(|(response, used)| (response.status(), used)))
}

/// Why a CONNECT failed.
enum ConnectFailure {
    Io(std::io::Error),
    Refusal(ProxyRefusal),
}

impl From<std::io::Error> for ConnectFailure {
    fn from(error: std::io::Error) -> Self {
        Self::Io(error)
    }
}

impl From<ProxyRefusal> for ConnectFailure {
    fn from(reason: ProxyRefusal) -> Self {
        Self::Refusal(reason)
    }
}

/// Prints neither the password nor the user name, because some proxies take an API key as the user name.
impl fmt::Debug for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut proxy = f.debug_struct("Proxy");
        proxy.field("kind", &self.kind).field("host", &self.host).field("port", &self.port);
        proxy.field("has_credentials", &self.credentials.is_some()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cl_gn47_gn49_proxies_are_named_by_urls() {
        let credentials = |name: &str, password: &str| Some((name.to_owned(), password.to_owned()));
        for (text, kind, host, port, expected) in [
            ("http://proxy", ProxyKind::Http, "proxy", 80, None),
            ("http://proxy:3128/", ProxyKind::Http, "proxy", 3128, None),
            ("https://a%40b:p%3Aw@proxy", ProxyKind::Https, "proxy", 443, credentials("a@b", "p:w")),
            ("socks5://user@[::1]:1081", ProxyKind::Socks5, "::1", 1081, credentials("user", "")),
        ] {
            let proxy = Proxy::parse(text).unwrap();
            assert_eq!(proxy, Proxy { kind, host: host.to_owned(), port, credentials: expected }, "{text}");
        }
        for text in [
            "",
            "proxy:3128",
            "ftp://proxy",
            "http://proxy/path",
            "http://",
            "http://:3128",
            "http://proxy:83128",
            "http://proxy:0",
            "http://proxy:x",
            "http://proxy:proxy",
            "http://[::1]:99999",
            "http://ann:1#2@proxy",
            "http://ann:1/2@proxy",
        ] {
            assert!(Proxy::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_password_is_not_printed() {
        let proxy = Proxy::parse("http://ann:secret@proxy").unwrap();
        assert!(!format!("{proxy:?}").contains("secret"));
    }
}
