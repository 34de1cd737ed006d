//! Decides who may load the inspector's page, and who may see the recording. A connection from this machine is not
//! enough. A page from any website can open one in a local browser, so the request's `Host` must be local, too. A
//! reverse proxy on this machine may make every visitor look local, so the recording always needs a token.

use std::fmt;
use std::net::SocketAddr;

use http::uri::Authority;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use subtle::ConstantTimeEq as _;
use wingbeat_base::random_bytes;

use super::PATH;

/// The page reads the fragment as a query, in which characters such as `+` and `&` have a meaning.
const NOT_IN_FRAGMENT: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// Controls who can use the inspector. Cross-origin pages never have access.
#[derive(Clone, Default)]
pub enum Access {
    /// Like [`LocalToken`](Self::LocalToken), but with a random token. When the server starts, the inspector prints its
    /// URL with this token on standard error.
    #[default]
    Loopback,
    /// Admits browsers on this machine that know this token. The connection must come from a loopback address and
    /// request `localhost` or a loopback address. Requests with proxy headers are rejected.
    LocalToken(String),
    /// Admits anyone who knows this token, from any address. Put the token after the `#` of the page's URL, because
    /// browsers do not send that part: `/inspector#token=..`.
    Token(String),
}

/// The properties of a request that [`Access`] checks.
pub(super) struct AccessRequest<'r> {
    pub(super) peer: Option<SocketAddr>,
    /// The host in the request.
    pub(super) host: Option<&'r str>,
    /// Whether the request has headers of a proxy.
    pub(super) is_forwarded: bool,
}

/// An [`Access::LocalToken`] with 128 random bits.
#[must_use]
pub fn generate_access() -> Access {
    Access::LocalToken(format!("{:032x}", u128::from_ne_bytes(random_bytes())))
}

/// The URL of the page on the server at `origin`. The token is in the fragment, which browsers send neither to servers
/// nor in a `Referer`.
#[must_use]
pub fn page_url(access: &Access, origin: &str) -> String {
    // A browser on this machine reaches a server that listens on all interfaces at the loopback address.
    let origin = origin.replace("//0.0.0.0:", "//127.0.0.1:").replace("//[::]:", "//[::1]:");
    match access {
        Access::Loopback => format!("{origin}{PATH}"),
        Access::LocalToken(token) | Access::Token(token) => {
            format!("{origin}{PATH}#token={}", utf8_percent_encode(token, NOT_IN_FRAGMENT))
        }
    }
}

impl Access {
    /// Whether this visitor may load the page.
    pub(super) fn allows_page(&self, visitor: &AccessRequest<'_>) -> bool {
        match self {
            // Check the host too, against DNS rebinding: another website can make its own name point to this machine,
            // but its requests then contain that name.
            Self::Loopback | Self::LocalToken(_) => {
                visitor.peer.is_some_and(|peer| peer.ip().to_canonical().is_loopback())
                    && visitor.host.is_some_and(is_loopback)
                    && !visitor.is_forwarded
            }
            // The page itself contains no data, so it needs no token.
            Self::Token(_) => true,
        }
    }

    /// Whether this visitor with this `token` may see the recording.
    pub(super) fn allows_data(&self, visitor: &AccessRequest<'_>, token: Option<&str>) -> bool {
        let knows = match self {
            // `Inspector::mount` has replaced this by a token.
            Self::Loopback => false,
            Self::LocalToken(expected) | Self::Token(expected) => {
                !expected.is_empty() && token.is_some_and(|token| token.as_bytes().ct_eq(expected.as_bytes()).into())
            }
        };
        knows && self.allows_page(visitor)
    }
}

fn is_loopback(host: &str) -> bool {
    let Ok(authority) = host.parse::<Authority>() else { return false };
    let name = authority.host().trim_start_matches('[').trim_end_matches(']');
    let is_address = name.parse().is_ok_and(|address: std::net::IpAddr| address.to_canonical().is_loopback());
    is_address || name.eq_ignore_ascii_case("localhost") || name.to_ascii_lowercase().ends_with(".localhost")
}

/// Hides the token.
impl fmt::Debug for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Loopback => "Loopback",
            Self::LocalToken(_) => "LocalToken(..)",
            Self::Token(_) => "Token(..)",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_this_machine_by_its_own_name() {
        for (peer, host, is_forwarded, expected) in [
            ("127.0.0.1:5", Some("localhost:4000"), false, true),
            ("127.8.9.1:5", Some("127.0.0.1"), false, true),
            ("[::1]:5", Some("[::1]:4000"), false, true),
            ("[::ffff:127.0.0.1]:5", Some("chat.localhost"), false, true),
            ("127.0.0.1:5", Some("evil.example:4000"), false, false),
            ("127.0.0.1:5", Some("localhost.evil.example"), false, false),
            ("127.0.0.1:5", Some("localhost:4000"), true, false),
            ("127.0.0.1:5", None, false, false),
            ("10.0.0.1:5", Some("localhost:4000"), false, false),
        ] {
            let visitor = AccessRequest { peer: peer.parse().ok(), host, is_forwarded };
            let access = Access::LocalToken("abc".into());
            assert_eq!(access.allows_data(&visitor, Some("abc")), expected, "{peer} {host:?}");
            assert!(!access.allows_data(&visitor, None), "{peer} {host:?}");
        }
    }

    #[test]
    fn the_url_works_in_a_local_browser() {
        let access = Access::Token("a+b c".into());
        assert_eq!(page_url(&access, "http://0.0.0.0:80"), "http://127.0.0.1:80/inspector#token=a%2Bb%20c");
        assert_eq!(page_url(&access, "https://[::]:443"), "https://[::1]:443/inspector#token=a%2Bb%20c");
        assert_ne!(page_url(&generate_access(), ""), page_url(&generate_access(), ""));
    }

    #[test]
    fn whoever_knows_the_token() {
        let visitor = AccessRequest { peer: None, host: None, is_forwarded: true };
        let access = Access::Token("abc".into());
        assert!(access.allows_data(&visitor, Some("abc")));
        for token in [None, Some(""), Some("ab"), Some("abcd"), Some("ABC")] {
            assert!(!access.allows_data(&visitor, token), "{token:?}");
        }
        assert!(!Access::Token(String::new()).allows_data(&visitor, Some("")), "no token is no secret");
        assert_eq!(format!("{access:?}"), "Token(..)");
    }
}
