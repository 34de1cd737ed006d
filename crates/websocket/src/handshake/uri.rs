//! WebSocket URIs (§3), and the check of Host headers. Host, path and query are written into the request, so
//! a space or line break must be an error here: it could add a header.

use alloc::string::{String, ToString};
use core::fmt;
use core::net::{Ipv4Addr, Ipv6Addr};

use super::error::InvalidUri;
use super::redact;

/// The parts of a WebSocket URI such as `wss://host:port/path?query` (§3).
///
/// ```
/// use wingbeat_websocket::handshake::WebSocketUri;
///
/// let uri = WebSocketUri::parse("wss://example.org/chat?id=1")?;
/// assert_eq!((uri.host(), uri.port(), uri.resource()), ("example.org", 443, "/chat?id=1"));
/// # Ok::<_, wingbeat_websocket::handshake::InvalidUri>(())
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct WebSocketUri {
    is_secure: bool,
    host: String,
    port: u16,
    resource: String,
}

impl WebSocketUri {
    /// Parses a WebSocket URI.
    ///
    /// In the path and query, this method percent-encodes printable characters that RFC 3986 doesn't allow, such as
    /// `[`, `|` and `ü`. Spaces, control characters and a `%` without two hex digits are errors.
    ///
    /// # Errors
    ///
    /// Returns an error if part of the URI is missing or invalid. A client must not connect in that case (§4.1, item
    /// 1).
    pub fn parse(text: &str) -> Result<Self, InvalidUri> {
        let (scheme, rest) = text.split_once("://").ok_or(InvalidUri::Scheme)?;
        let is_secure = scheme.eq_ignore_ascii_case("wss");
        if !is_secure && !scheme.eq_ignore_ascii_case("ws") {
            return Err(InvalidUri::Scheme);
        }
        if rest.contains('#') {
            return Err(InvalidUri::Fragment);
        }
        let (authority, resource) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        if authority.contains('@') {
            return Err(InvalidUri::UserInformation);
        }
        let (host, port) = split_authority(authority)?;
        let port = port.unwrap_or(if is_secure { 443 } else { 80 });
        Ok(Self { is_secure, host: host.to_ascii_lowercase(), port, resource: encode_resource(resource)? })
    }

    /// Returns whether the scheme is `wss`. The client must then start TLS before the handshake, with
    /// [`host`](Self::host) as the server name.
    pub const fn is_secure(&self) -> bool {
        self.is_secure
    }

    /// Returns the name or address to connect to, in lower case. An IPv6 address has no brackets.
    pub fn host(&self) -> &str {
        self.host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(&self.host)
    }

    /// Returns the port to connect to. Default: 80 for `ws`, 443 for `wss`.
    pub const fn port(&self) -> u16 {
        self.port
    }

    /// Returns the path and the query. An empty path is `/`.
    pub fn resource(&self) -> &str {
        &self.resource
    }

    /// Returns the value of the Host header. An IPv6 address has brackets, and the port is omitted if it is the default
    /// (§4.1, item 4).
    pub fn host_header(&self) -> String {
        let default = if self.is_secure { 443 } else { 80 };
        if self.port == default { self.host.clone() } else { [&self.host, ":", &self.port.to_string()].concat() }
    }
}

/// Splits `host:port` (RFC 3986 §3.2). An IPv6 address keeps its brackets; the port is `None` if it is missing.
pub(super) fn split_authority(authority: &str) -> Result<(&str, Option<u16>), InvalidUri> {
    let bracket = if authority.starts_with('[') { authority.find(']').ok_or(InvalidUri::Host)? + 1 } else { 0 };
    let colon = authority[bracket..].find(':').map_or(authority.len(), |colon| bracket + colon);
    let (host, port) = authority.split_at(colon);
    check_host(host)?;
    let port = match port.strip_prefix(':') {
        // An empty port means the default one (RFC 3986 §3.2.3).
        None | Some("") => None,
        Some(digits) if digits.bytes().all(|byte| byte.is_ascii_digit()) => {
            Some(digits.parse().ok().filter(|&port| port > 0).ok_or(InvalidUri::Port)?)
        }
        Some(_) => return Err(InvalidUri::Port),
    };
    Ok((host, port))
}

fn check_host(host: &str) -> Result<(), InvalidUri> {
    let is_valid = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
        Some(address) => address.parse::<Ipv6Addr>().is_ok(),
        // A host of only digits and dots must be an IPv4 address.
        None if host.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.') => host.parse::<Ipv4Addr>().is_ok(),
        None => host.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_' | b'~')),
    };
    if is_valid { Ok(()) } else { Err(InvalidUri::Host) }
}

/// Returns path and query with a leading slash, and with only the characters of RFC 3986 §3.3 and §3.4.
fn encode_resource(resource: &str) -> Result<String, InvalidUri> {
    let mut encoded = String::from(if resource.starts_with('/') { "" } else { "/" });
    let mut rest = resource.as_bytes();
    while let [byte, after @ ..] = rest {
        rest = after;
        let is_escape = matches!(after, [high, low, ..] if high.is_ascii_hexdigit() && low.is_ascii_hexdigit());
        match byte {
            b'%' if !is_escape => return Err(InvalidUri::Resource),
            ..=b' ' | 0x7f => return Err(InvalidUri::Resource),
            b'"' | b'<' | b'>' | b'[' | b'\\' | b']' | b'^' | b'`' | b'{' | b'|' | b'}' | 0x80.. => {
                let digit = |value: u8| b"0123456789ABCDEF"[usize::from(value & 15)];
                for byte in [b'%', digit(byte >> 4), digit(*byte)] {
                    encoded.push(char::from(byte));
                }
            }
            _ => encoded.push(char::from(*byte)),
        }
    }
    Ok(encoded)
}

/// Leaves out the values of the query, which may be secrets.
impl fmt::Debug for WebSocketUri {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut uri = f.debug_struct("WebSocketUri");
        uri.field("is_secure", &self.is_secure).field("host", &self.host).field("port", &self.port);
        uri.field("resource", &redact::url(&self.resource)).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ws_u1_schemes_ports_and_resources() {
        for (text, secure, host, port, resource) in [
            ("WS://h", false, "h", 80, "/"),
            ("ws://H.example/", false, "h.example", 80, "/"),
            ("wss://h:443/a?b=c", true, "h", 443, "/a?b=c"),
            ("wss://h", true, "h", 443, "/"),
            ("ws://h:81?x=/", false, "h", 81, "/?x=/"),
            ("ws://h:/x", false, "h", 80, "/x"),
            ("ws://127.0.0.1:8080/a%20b", false, "127.0.0.1", 8080, "/a%20b"),
            ("ws://h/ü?ids[]=a|b&c=%5B", false, "h", 80, "/%C3%BC?ids%5B%5D=a%7Cb&c=%5B"),
            ("ws://h?q={\"a\":<^`\\>}", false, "h", 80, "/?q=%7B%22a%22:%3C%5E%60%5C%3E%7D"),
            ("wSs://h:65535/a//b/../c;d=e,f", true, "h", 65535, "/a//b/../c;d=e,f"),
        ] {
            let uri = WebSocketUri::parse(text).unwrap();
            let parts = (uri.is_secure(), uri.host(), uri.port(), uri.resource());
            assert_eq!(parts, (secure, host, port, resource), "{text}");
        }
    }

    #[test]
    fn ws_u2_no_fragment() {
        for text in ["ws://h/x#y", "ws://h#", "ws://h/?#"] {
            assert_eq!(WebSocketUri::parse(text), Err(InvalidUri::Fragment), "{text}");
        }
        assert_eq!(WebSocketUri::parse("ws://h/x%23y").unwrap().resource(), "/x%23y");
    }

    #[test]
    fn ws_u3_ipv6_keeps_its_brackets_in_host() {
        let uri = WebSocketUri::parse("ws://[::1]:9/").unwrap();
        assert_eq!((uri.host(), uri.port(), uri.host_header().as_str()), ("::1", 9, "[::1]:9"));
        assert_eq!(WebSocketUri::parse("wss://[2001:DB8::1]").unwrap().host_header(), "[2001:db8::1]");
    }

    #[test]
    fn ws_h2_host_names_the_port_unless_it_is_the_default() {
        for (text, host) in [
            ("ws://h:81", "h:81"),
            ("ws://h:80", "h"),
            ("ws://h:443", "h:443"),
            ("wss://h:443", "h"),
            ("wss://h:80", "h:80"),
        ] {
            assert_eq!(WebSocketUri::parse(text).unwrap().host_header(), host, "{text}");
        }
    }

    #[test]
    fn ws_u4_invalid_components_are_refused() {
        for (text, expected) in [
            ("", InvalidUri::Scheme),
            ("h", InvalidUri::Scheme),
            ("ws:h", InvalidUri::Scheme),
            ("http://h", InvalidUri::Scheme),
            ("https://h", InvalidUri::Scheme),
            ("ws://", InvalidUri::Host),
            ("ws:///x", InvalidUri::Host),
            ("ws://:80", InvalidUri::Host),
            ("ws://a b", InvalidUri::Host),
            ("ws://bücher.example", InvalidUri::Host),
            ("ws://1.2.3.400", InvalidUri::Host),
            ("ws://[::1", InvalidUri::Host),
            ("ws://[::1]x", InvalidUri::Host),
            ("ws://[::1]x:80", InvalidUri::Host),
            ("ws://[fe80::1%25eth0]", InvalidUri::Host),
            ("ws://[1.2.3.4]", InvalidUri::Host),
            ("ws://u:p@h", InvalidUri::UserInformation),
            ("ws://h:0", InvalidUri::Port),
            ("ws://h:65536", InvalidUri::Port),
            ("ws://h:+80", InvalidUri::Port),
            ("ws://h:80:80", InvalidUri::Port),
            ("ws://h/a b", InvalidUri::Resource),
            ("ws://h/\r\nX: y", InvalidUri::Resource),
            ("ws://h/\x7f", InvalidUri::Resource),
            ("ws://h/%", InvalidUri::Resource),
            ("ws://h/%2", InvalidUri::Resource),
            ("ws://h/%zz", InvalidUri::Resource),
        ] {
            assert_eq!(WebSocketUri::parse(text), Err(expected), "{text}");
        }
    }
}
