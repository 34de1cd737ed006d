//! The server behind a proxy: its URL, the host names and origins that may use the proxy, and the rewriting of headers
//! between the proxy's address and the server's. Unknown host names are refused, because another website can make its
//! own name point to the proxy (DNS rebinding).

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use http::header::{HOST, HeaderName, HeaderValue, ORIGIN, REFERER};
use http::uri::{Authority, PathAndQuery};
use http::{HeaderMap, Uri};
use wingbeat_client::InvalidUri;
use wingbeat_transport::observer::Redaction;
use wingbeat_websocket::handshake::WebSocketUri;

use super::response_rewriter::ResponseRewriter;

/// The server behind a proxy: a URL with `ws://`, `http://`, `wss://` or `https://`.
///
/// If the URL has no path, requests keep their own path. If it has a path, all requests go to that path. Requests keep
/// their query, unless the URL has a query too.
#[derive(Clone, PartialEq, Eq)]
pub struct Target {
    uri: WebSocketUri,
    resource: Option<PathAndQuery>,
}

/// A text is not a valid target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidTarget {
    /// The URL has none of these schemes.
    #[error("a target begins with ws://, wss://, http:// or https://")]
    Scheme,
    /// Another part of the URL is invalid.
    #[error("the target is no URL: {0}")]
    Uri(InvalidUri),
}

impl FromStr for Target {
    type Err = InvalidTarget;

    fn from_str(text: &str) -> Result<Self, InvalidTarget> {
        let (scheme, rest) = text.split_once("://").ok_or(InvalidTarget::Scheme)?;
        let scheme = match scheme.to_ascii_lowercase().as_str() {
            "ws" | "http" => "ws",
            "wss" | "https" => "wss",
            _ => return Err(InvalidTarget::Scheme),
        };
        let uri = WebSocketUri::parse(&format!("{scheme}://{rest}")).map_err(InvalidTarget::Uri)?;
        let resource = Some(uri.resource()).filter(|resource| *resource != "/");
        let resource = resource.map(PathAndQuery::try_from).transpose();
        Ok(Self { resource: resource.map_err(|_| InvalidTarget::Uri(InvalidUri::Resource))?, uri })
    }
}

/// Writes the target as a WebSocket URL.
impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let resource = self.resource.as_ref().map_or("", PathAndQuery::as_str);
        write!(f, "{}{resource}", self.websocket_origin())
    }
}

/// Writes the target as a WebSocket URL, with the secrets in its query masked.
impl fmt::Debug for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let resource = self.resource.clone().map(|resource| Redaction::default().target(&resource.into(), &[]));
        write!(f, "{}{}", self.websocket_origin(), resource.unwrap_or_default())
    }
}

impl Target {
    /// Scheme, host and port, such as `wss://example.org`.
    pub(super) fn websocket_origin(&self) -> String {
        format!("{}://{}", if self.uri.is_secure() { "wss" } else { "ws" }, self.uri.host_header())
    }

    /// The origin as browsers write it, such as `https://example.org`.
    fn origin(&self) -> String {
        format!("{}://{}", if self.uri.is_secure() { "https" } else { "http" }, self.uri.host_header())
    }

    /// The path and query for the target when a client requests `uri`. Scheme and host of an absolute URI are ignored.
    pub(super) fn resource(&self, uri: &Uri) -> Uri {
        let resource = match (&self.resource, uri.query()) {
            (None, _) => uri.path_and_query().cloned().unwrap_or_else(|| PathAndQuery::from_static("/")),
            // Append the client's query to the target's path. Parsing fails only if the result is too long for a URI.
            (Some(own), Some(query)) if own.query().is_none() => {
                format!("{own}?{query}").parse().unwrap_or_else(|_| own.clone())
            }
            (Some(own), _) => own.clone(),
        };
        Uri::from(resource)
    }

    /// Whether `proxy_host`, the host in a request, is an allowed name for the proxy: an IP address, which cannot be
    /// rebound, a name of this machine or of the target, or one of `names`.
    pub(super) fn is_allowed_host(&self, proxy_host: &str, names: &[String]) -> bool {
        let Ok(authority) = proxy_host.parse::<Authority>() else { return false };
        let host = authority.host().to_ascii_lowercase();
        let address = host.trim_start_matches('[').trim_end_matches(']');
        address.parse::<IpAddr>().is_ok()
            || address == self.uri.host()
            || host == "localhost"
            || host.ends_with(".localhost")
            || names.iter().any(|name| name.eq_ignore_ascii_case(&host))
    }

    /// Whether requests from a page of `origin` may get the headers that the proxy adds. The page must come from the
    /// proxy itself (`proxy_host`, the host in the request), from this machine, from the target, or from one of
    /// `names`.
    pub(super) fn is_allowed_origin(&self, origin: &str, proxy_host: &str, names: &[String]) -> bool {
        let Some((_, authority)) = origin.split_once("://") else { return false };
        let host = authority.parse::<Authority>().map(|authority| authority.host().to_ascii_lowercase());
        let address = host.as_deref().unwrap_or_default().trim_matches(['[', ']']).parse::<IpAddr>();
        // `is_allowed_host` accepts every IP address, but any website can have one as its origin. So accept only
        // loopback addresses and the proxy's own address.
        let is_remote_address = address.is_ok_and(|address| !address.is_loopback());
        authority.eq_ignore_ascii_case(proxy_host) || (!is_remote_address && self.is_allowed_host(authority, names))
    }

    /// Replaces the target's address in response headers by that of the proxy, which the client calls `proxy_host`. If
    /// the target has a path, redirects stay unchanged, because they would lead to the same path again.
    pub(super) fn rewrite_response(
        &self,
        headers: &mut HeaderMap,
        proxy_host: &str,
        is_secure: bool,
        is_trusted: bool,
    ) {
        if self.resource.is_none() {
            ResponseRewriter { target: &self.uri, proxy: proxy_host, is_secure, is_trusted }.rewrite(headers);
        }
    }

    /// Replaces the proxy's address in request headers by that of the target, so that the target's check of the origin
    /// succeeds.
    pub(super) fn rewrite_request(&self, headers: &mut HeaderMap) {
        let host = HeaderValue::try_from(self.uri.host_header()).expect("a host has letters, digits and signs");
        let proxy_host = headers.insert(HOST, host);
        let Some(proxy_host) = proxy_host.as_ref().and_then(|proxy_host| proxy_host.to_str().ok()) else { return };
        for name in [ORIGIN, REFERER] {
            self.redirect(headers, &name, proxy_host);
        }
    }

    /// Replaces the origin of a URL if it is the proxy, which the client calls `proxy_host`.
    fn redirect(&self, headers: &mut HeaderMap, name: &HeaderName, proxy_host: &str) {
        let Some(value) = headers.get_mut(name) else { return };
        let url = value.to_str().ok().and_then(|url| url.split_once("://"));
        let Some((_, rest)) = url else { return };
        let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        if authority.eq_ignore_ascii_case(proxy_host)
            && let Ok(rewritten) = HeaderValue::try_from(format!("{}{path}", self.origin()))
        {
            *value = rewritten;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_of_the_target_is_asked_for_whatever_the_client_says() {
        for (target, requested, expected) in [
            ("ws://h", "/socket?vsn=2.0.0", "/socket?vsn=2.0.0"),
            ("http://h/", "/", "/"),
            ("https://h:81/a?b=c", "/socket", "/a?b=c"),
            ("ws://h/a", "/socket?vsn=2.0.0&token=%20", "/a?vsn=2.0.0&token=%20"),
            ("ws://h/a?b=c", "/socket?b=d", "/a?b=c"),
            ("wss://h?b=c", "/socket", "/?b=c"),
            ("ws://h", "http://elsewhere/x?y", "/x?y"),
            ("ws://h", "elsewhere:443", "/"),
        ] {
            let resource = target.parse::<Target>().unwrap().resource(&requested.parse().unwrap());
            assert_eq!(resource.to_string(), expected, "{target}, {requested}");
        }
        for (target, error) in [
            ("h:80", InvalidTarget::Scheme),
            ("ftp://h", InvalidTarget::Scheme),
            ("http://", InvalidTarget::Uri(InvalidUri::Host)),
        ] {
            assert_eq!(target.parse::<Target>(), Err(error), "{target}");
        }
    }

    #[test]
    fn ws_sec1_names_of_strangers_are_none_of_the_proxy() {
        let target: Target = "wss://example.org/socket".parse().unwrap();
        let names = ["proxy".to_owned()];
        for (proxy_host, is_allowed_host) in [
            ("localhost:9000", true),
            ("app.LOCALHOST", true),
            ("127.0.0.1:9000", true),
            ("[::1]:9000", true),
            ("example.org", true),
            ("Proxy:9000", true),
            ("stranger.example:9000", false),
            ("localhost.stranger.example", false),
            ("127.0.0.1.stranger.example", false),
            ("", false),
        ] {
            assert_eq!(target.is_allowed_host(proxy_host, &names), is_allowed_host, "{proxy_host}");
        }
    }

    #[test]
    fn origins_that_name_the_proxy_name_the_target() {
        let target: Target = "wss://example.org/socket".parse().unwrap();
        for (name, value, expected) in [
            ("origin", "http://localhost:9000", "https://example.org"),
            ("origin", "https://LOCALHOST:9000", "https://example.org"),
            ("origin", "http://localhost:9001", "http://localhost:9001"),
            ("origin", "null", "null"),
            (
                "referer",
                "http://localhost:9000/a?b=http://localhost:9000/",
                "https://example.org/a?b=http://localhost:9000/",
            ),
            ("x-url", "http://localhost:9000/", "http://localhost:9000/"),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(HOST, HeaderValue::from_static("localhost:9000"));
            headers.insert(HeaderName::from_static(name), HeaderValue::from_static(value));
            target.rewrite_request(&mut headers);
            assert_eq!((&headers[HOST], &headers[name]), (&"example.org".parse().unwrap(), &expected.parse().unwrap()));
        }
    }
}
