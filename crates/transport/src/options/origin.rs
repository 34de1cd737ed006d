//! Which websites may open a connection from a browser.
//!
//! In a browser, any page can open a WebSocket to any site, and the browser sends that site's cookies (cross-site
//! WebSocket hijacking). Only the `Origin` field shows whether the page is one of your own. A request without this
//! field does not come from a browser, and is allowed. The variants are those of Phoenix's `check_origin`.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use http::header::ORIGIN;
use http::{HeaderMap, HeaderValue};

/// Controls which origins can open a connection from a browser.
///
/// ```
/// # use wingbeat_transport::options::CheckOrigin;
/// let check = CheckOrigin::List(vec!["https://*.example.com".parse()?, "//localhost:5173".parse()?]);
/// # Ok::<_, Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone)]
#[non_exhaustive]
pub enum CheckOrigin {
    /// Allows every origin. Use this only if your application doesn't trust credentials that browsers send
    /// automatically, such as cookies.
    Any,
    /// Allows an origin whose host and port match the request's `Host` header. The scheme can differ, as it does behind
    /// a proxy that terminates TLS.
    SameHost,
    /// Allows an origin whose scheme, host and port match the request's, like Phoenix's `check_origin: :conn`.
    SameOrigin,
    /// Allows an origin with this host and any scheme or port, like Phoenix's `check_origin: true`.
    Host(String),
    /// Allows an origin that matches one of these patterns, like Phoenix's `check_origin: [..]`.
    ///
    /// If you list an origin exactly, with its scheme and without `*`, its pages can send cookies with long polling, as
    /// they do with WebSockets.
    List(Vec<OriginPattern>),
    /// Calls a function to decide. The function receives the unvalidated text of the `Origin` header.
    Custom(Arc<dyn Fn(&str) -> bool + Send + Sync>),
}

impl CheckOrigin {
    /// Whether a request with these `headers` may open a connection. `scheme` and `host` are those of the request.
    pub(crate) fn allows_headers(&self, headers: &HeaderMap, scheme: &str, host: &str) -> bool {
        let mut fields = headers.get_all(ORIGIN).iter();
        let Some(field) = fields.next() else { return true };
        if fields.next().is_some() {
            return matches!(self, Self::Any);
        }
        let Ok(text) = field.to_str() else { return matches!(self, Self::Any) };

        // An origin is parsed like a pattern, but must have a scheme.
        let parsed = || text.parse::<OriginPattern>().ok().filter(|origin| origin.scheme.is_some());
        match self {
            Self::Any => true,
            Self::Custom(check) => check(text),
            Self::Host(host) => parsed().is_some_and(|origin| origin.host.eq_ignore_ascii_case(host)),
            Self::List(patterns) => {
                parsed().is_some_and(|origin| patterns.iter().any(|pattern| pattern.matches(&origin)))
            }
            Self::SameHost => parsed().is_some_and(|origin| origin.is_at(host)),
            Self::SameOrigin => {
                parsed().is_some_and(|origin| origin.scheme.as_deref() == Some(scheme) && origin.is_at(host))
            }
        }
    }
}

#[doc(hidden)]
impl CheckOrigin {
    /// For long polling: the request's `Origin` field, if a list has exactly this origin. A wildcard, and a pattern
    /// without a scheme, name no origin. Neither does `file://`, which every local file has.
    #[must_use]
    pub fn listed_origin<'a>(&self, headers: &'a HeaderMap) -> Option<&'a HeaderValue> {
        let Self::List(patterns) = self else { return None };
        let mut fields = headers.get_all(ORIGIN).iter();
        let field = fields.next()?;
        let origin: OriginPattern = field.to_str().ok()?.parse().ok()?;
        let is_one_site = origin.scheme.is_some() && !origin.host.is_empty() && !origin.host.contains('*');
        (is_one_site && fields.next().is_none() && patterns.contains(&origin)).then_some(field)
    }
}

impl fmt::Debug for CheckOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Any => f.write_str("Any"),
            Self::SameHost => f.write_str("SameHost"),
            Self::SameOrigin => f.write_str("SameOrigin"),
            Self::Host(host) => f.debug_tuple("Host").field(host).finish(),
            Self::List(patterns) => f.debug_tuple("List").field(patterns).finish(),
            Self::Custom(_) => f.write_str("Custom"),
        }
    }
}

/// A pattern for allowed origins, such as `https://example.com`, `//example.com:4000` or `//*.example.com`.
///
/// A pattern without a scheme matches any scheme and, unless it specifies a port, any port. A scheme implies its
/// default port. `*.x` matches `x` and all its subdomains.
///
/// `file://` is the only pattern without a host. Some clients on devices send this origin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OriginPattern {
    scheme: Option<String>,
    host: String,
    port: Option<u16>,
}

impl OriginPattern {
    fn matches(&self, origin: &Self) -> bool {
        let host_matches = match self.host.strip_prefix("*.") {
            Some(parent) => {
                origin.host == parent || origin.host.strip_suffix(parent).is_some_and(|sub| sub.ends_with('.'))
            }
            None => origin.host == self.host,
        };
        let scheme_matches = self.scheme.is_none() || self.scheme == origin.scheme;
        let port_matches = self.port.is_none() || self.port == origin.port;
        host_matches && scheme_matches && port_matches
    }

    /// Whether `authority`, a `Host` field, names the host and port of this origin.
    fn is_at(&self, authority: &str) -> bool {
        let Some((host, port)) = split_authority(authority) else { return false };
        host == self.host && port.or_else(|| default_port(self.scheme.as_deref()?)) == self.port
    }
}

/// The error returned when an origin pattern can't be parsed, because the `//` or the host is missing or the port is
/// invalid.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not an origin such as \"https://example.com\", \"//example.com\" or \"//*.example.com\"")]
pub struct OriginError(String);

impl FromStr for OriginPattern {
    type Err = OriginError;

    fn from_str(text: &str) -> Result<Self, OriginError> {
        let (scheme, rest) = text.split_once("//").ok_or_else(|| OriginError(text.into()))?;
        let scheme = scheme.strip_suffix(':').map(str::to_ascii_lowercase);
        if scheme.as_deref() == Some("file") && rest.is_empty() {
            return Ok(Self { scheme, host: String::new(), port: None });
        }
        let (host, port) = split_authority(rest).ok_or_else(|| OriginError(text.into()))?;
        let port = port.or_else(|| scheme.as_deref().and_then(default_port));
        Ok(Self { scheme, host, port })
    }
}

/// Returns the host in lower case, and the port if there is one. A path after them is ignored.
fn split_authority(text: &str) -> Option<(String, Option<u16>)> {
    let authority = text.split(['/', '?', '#']).next().unwrap_or_default();
    let (host, port) = match authority.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => (host, Some(port.parse().ok()?)),
        _ => (authority, None),
    };
    if host.is_empty() || host.contains('@') {
        return None;
    }
    Some((host.to_ascii_lowercase(), port))
}

fn default_port(scheme: &str) -> Option<u16> {
    match scheme {
        "http" | "ws" => Some(80),
        "https" | "wss" => Some(443),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a request to `http://example.com:4000` with these Origin fields may open a connection.
    fn allows(policy: &CheckOrigin, origins: &[&str]) -> bool {
        let field = |origin: &&str| (ORIGIN, HeaderValue::from_str(origin).expect("a field"));
        let mut headers = HeaderMap::new();
        origins.iter().map(field).for_each(|(name, value)| _ = headers.append(name, value));
        policy.allows_headers(&headers, "http", "example.com:4000")
    }

    #[track_caller]
    fn check(policy: &CheckOrigin, allowed: &[&str], refused: &[&str]) {
        assert!(allows(policy, &[]), "no Origin field, {policy:?}");
        for origin in allowed {
            assert!(allows(policy, &[origin]), "{origin} is allowed by {policy:?}");
        }
        for origin in refused {
            assert!(!allows(policy, &[origin]), "{origin} is refused by {policy:?}");
        }
    }

    fn list(patterns: &[&str]) -> CheckOrigin {
        CheckOrigin::List(patterns.iter().map(|pattern| pattern.parse().expect(pattern)).collect())
    }

    #[test]
    fn ch_c21_host_ignores_scheme_and_port() {
        let policy = CheckOrigin::Host("example.com".into());
        check(&policy, &["http://example.com", "https://EXAMPLE.com:9"], &["http://evil.com", "null", "file://", ""]);
    }

    #[test]
    fn ch_c22_list_with_wildcards() {
        let refused = ["http://evilx.com", "http://x.com.evil.com", "null", "//a.x.com"];
        check(&list(&["//*.x.com"]), &["http://a.b.x.com", "https://x.com", "http://a.x.com:81"], &refused);
    }

    #[test]
    fn ch_c23_list_with_scheme_and_port() {
        check(
            &list(&["https://x.com"]),
            &["https://x.com", "https://x.com:443"],
            &["http://x.com", "https://x.com:444"],
        );
        check(&list(&["//x.com:81"]), &["http://x.com:81"], &["http://x.com"]);
    }

    #[test]
    fn ch_c24_same_origin_and_same_host() {
        let refused = ["http://example.com", "http://example.com:4001", "http://sub.example.com:4000", "null"];
        check(&CheckOrigin::SameOrigin, &["http://example.com:4000"], &refused);
        check(&CheckOrigin::SameOrigin, &[], &["https://example.com:4000"]);
        check(&CheckOrigin::SameHost, &["http://Example.com:4000", "https://example.com:4000"], &refused);
    }

    #[test]
    fn ch_c25_custom_may_accept_what_is_no_origin() {
        check(&CheckOrigin::Custom(Arc::new(|origin| origin == "null")), &["null"], &["http://x.com"]);
    }

    #[test]
    fn ws_sec1_two_origin_fields_are_refused() {
        let twice = ["http://example.com:4000", "http://example.com:4000"];
        assert!(!allows(&CheckOrigin::SameHost, &twice));
        assert!(allows(&CheckOrigin::Any, &twice));
    }

    #[test]
    fn patterns_that_name_no_host_are_errors() {
        for pattern in ["example.com", "null", "https://", "//", "//x.com:port", "https://a@b"] {
            assert!(pattern.parse::<OriginPattern>().is_err(), "{pattern}");
        }
    }
}
