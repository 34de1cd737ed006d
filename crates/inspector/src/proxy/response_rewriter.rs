//! Replaces the target's address in response headers by that of the proxy. Otherwise clients would continue directly
//! with the target. Also adapts the attributes of cookies, so that clients keep them for the proxy.

use std::net::IpAddr;

use http::HeaderMap;
use http::header::{CONTENT_LOCATION, HeaderName, HeaderValue, LOCATION, SET_COOKIE};
use http::uri::Authority;
use wingbeat_websocket::handshake::WebSocketUri;

/// `Secure`, and the attributes of a cookie that browsers accept only together with it.
const TLS_ATTRIBUTES: [&str; 3] = ["secure", "samesite=none", "partitioned"];

/// Rewrites the headers of a response.
pub(super) struct ResponseRewriter<'a> {
    pub(super) target: &'a WebSocketUri,
    /// The host and port that the client uses for the proxy.
    pub(super) proxy: &'a str,
    /// Whether the client uses TLS with the proxy.
    pub(super) is_secure: bool,
    /// Whether the client is a browser that treats the proxy's address as secure even without TLS, as it does for
    /// loopback.
    pub(super) is_trusted: bool,
}

impl ResponseRewriter<'_> {
    /// Replaces all URLs of the target. Other URLs stay unchanged.
    pub(super) fn rewrite(&self, headers: &mut HeaderMap) {
        for (name, value) in headers.iter_mut() {
            let Ok(text) = std::str::from_utf8(value.as_bytes()) else { continue };
            if let Some(rewritten) = self.field(name, text).and_then(|text| HeaderValue::try_from(text).ok()) {
                *value = rewritten;
            }
        }
    }

    fn field(&self, name: &HeaderName, value: &str) -> Option<String> {
        // These headers hold a single URL. Other URLs within its query stay unchanged, because they are data for the
        // page that reads them.
        if [LOCATION, CONTENT_LOCATION].contains(name) {
            return self.url(value);
        }
        if *name == SET_COOKIE { self.cookie(value) } else { self.urls(value) }
    }

    /// `url` with the address of the proxy, if it is a URL of the target.
    fn url(&self, url: &str) -> Option<String> {
        let (scheme, rest) = url.split_once("//")?;
        let (authority, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
        let is_secure = match scheme.to_ascii_lowercase().as_str() {
            "" => self.target.is_secure(),
            "http:" | "ws:" => false,
            "https:" | "wss:" => true,
            _ => return None,
        };
        if authority.contains('@') {
            return None;
        }
        let authority: Authority = authority.parse().ok()?;
        let port = authority.port_u16().unwrap_or(if is_secure { 443 } else { 80 });
        let is_target = is_secure == self.target.is_secure()
            && port == self.target.port()
            && is_same_host(authority.host(), self.target.host());
        if !is_target {
            return None;
        }

        // Keep the kind of the scheme, but use TLS exactly if the client does so with the proxy.
        let scheme = match (scheme.get(..1), self.is_secure) {
            (None, _) => "",
            (Some("w" | "W"), true) => "wss:",
            (Some("w" | "W"), false) => "ws:",
            (Some(_), true) => "https:",
            (Some(_), false) => "http:",
        };
        Some(format!("{scheme}//{}{path}", self.proxy))
    }

    /// Replaces the URLs in a value such as that of `Link`, `Refresh` or a content security policy. `None` if none is a
    /// URL of the target.
    fn urls(&self, value: &str) -> Option<String> {
        let is_between = |letter: char| letter.is_whitespace() || matches!(letter, ',' | ';' | '<' | '>' | '"' | '\'');
        let mut rewritten = String::new();
        let mut has_changed = false;
        for piece in value.split_inclusive(is_between) {
            let (word, between) = piece.split_at(piece.trim_end_matches(is_between).len());
            // Skip the prefix `url=` of a header such as `Refresh: 0; url=..`.
            let prefix = word.get(..4).filter(|start| start.eq_ignore_ascii_case("url=")).unwrap_or_default();
            let original = &word[prefix.len()..];
            // Leave text that begins with `//` unchanged: it is more often a comment or a path than a URL without a
            // scheme.
            let replaced = if original.starts_with("//") { None } else { self.url(original) };
            has_changed |= replaced.is_some();
            rewritten.extend([prefix, replaced.as_deref().unwrap_or(original), between]);
        }
        has_changed.then_some(rewritten)
    }

    /// Removes the attributes for which clients would reject a cookie from the proxy, or would not send it back: a
    /// `Domain` that belongs to the target, and those that need TLS.
    fn cookie(&self, cookie: &str) -> Option<String> {
        let proxy_host = self.proxy.parse::<Authority>().ok()?.host().to_ascii_lowercase();
        // Filter only the attributes after the first `;`. The part before it is the cookie itself, even if its name is
        // `domain`.
        let (first, attributes) = cookie.split_once(';')?;
        let drops_tls = self.drops_tls(first, attributes);
        let is_dropped = |attribute: &str| {
            let needs_tls = TLS_ATTRIBUTES.iter().any(|name| is_attribute(attribute, name));
            (drops_tls && needs_tls) || self.is_domain_of_target(attribute, &proxy_host)
        };
        let attributes = attributes.split(';').filter(|attribute| !is_dropped(attribute));
        let rewritten = std::iter::once(first).chain(attributes).collect::<Vec<_>>().join(";");
        (rewritten.len() < cookie.len()).then_some(rewritten)
    }

    /// Whether the cookie `first` must lose those of its `attributes` that need TLS.
    fn drops_tls(&self, first: &str, attributes: &str) -> bool {
        if self.is_secure || !self.target.is_secure() {
            return false;
        }
        // Browsers reject a cookie with one of these prefixes unless it is `Secure`.
        let first = first.trim_start().to_ascii_lowercase();
        if ["__host-", "__secure-", "__http-"].iter().any(|prefix| first.starts_with(prefix)) {
            return false;
        }
        // Without `SameSite=None`, a page of another site would lose a cookie that the browser accepts as it is.
        let is_for_other_sites = attributes.split(';').any(|attribute| is_attribute(attribute, "samesite=none"));
        !(self.is_trusted && is_for_other_sites)
    }

    /// Whether a cookie's `attribute` is a `Domain` that covers the target, but not the proxy.
    fn is_domain_of_target(&self, attribute: &str, proxy_host: &str) -> bool {
        let Some((name, domain)) = attribute.split_once('=') else { return false };
        if !name.trim().eq_ignore_ascii_case("domain") {
            return false;
        }
        let domain = domain.trim().trim_start_matches('.').to_ascii_lowercase();
        covers(&domain, self.target.host()) && !covers(&domain, proxy_host)
    }
}

/// Whether the `attribute` of a cookie is `expected`, which is in lower case and has no spaces.
fn is_attribute(attribute: &str, expected: &str) -> bool {
    attribute.replace([' ', '\t'], "").eq_ignore_ascii_case(expected)
}

/// Whether `host` is `domain` or one of its subdomains. An IP address is no subdomain.
fn covers(domain: &str, host: &str) -> bool {
    let Some(subdomain) = host.strip_suffix(domain) else { return false };
    subdomain.is_empty() || (subdomain.ends_with('.') && host.parse::<IpAddr>().is_err())
}

/// Whether both names are the same host. `localhost` and all loopback addresses count as the same host.
fn is_same_host(one: &str, other: &str) -> bool {
    let [one, other] = [one, other].map(|host| host.trim_matches(['[', ']']));
    let is_loopback = |host: &str| {
        host.eq_ignore_ascii_case("localhost") || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
    };
    one.eq_ignore_ascii_case(other) || (is_loopback(one) && is_loopback(other))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The rewritten header of a response of `target`, for a client that uses `localhost:4001` for the proxy.
    fn directed(target: &str, name: &str, value: &str) -> String {
        directed_for(false, false, target, name, value)
    }

    fn directed_for(is_secure: bool, is_trusted: bool, target: &str, name: &str, value: &str) -> String {
        let target = WebSocketUri::parse(target).unwrap();
        let mut headers = HeaderMap::from_iter([(name.parse::<HeaderName>().unwrap(), value.parse().unwrap())]);
        ResponseRewriter { target: &target, proxy: "localhost:4001", is_secure, is_trusted }.rewrite(&mut headers);
        headers[name].to_str().unwrap().to_owned()
    }

    #[test]
    fn a_redirect_to_the_target_leads_back_to_the_proxy() {
        for (target, url, expected) in [
            ("ws://h:81", "http://h:81/a?b=c", "http://localhost:4001/a?b=c"),
            ("ws://h", "HTTP://H:80", "http://localhost:4001"),
            ("wss://h", "https://h/#a", "http://localhost:4001/#a"),
            ("wss://h", "wss://h:443?a", "ws://localhost:4001?a"),
            ("wss://h", "//h/a", "//localhost:4001/a"),
            ("ws://127.0.0.1:4000", "http://localhost:4000/", "http://localhost:4001/"),
            ("ws://localhost:4000", "http://[::1]:4000/", "http://localhost:4001/"),
        ] {
            assert_eq!(directed(target, "location", url), expected, "{target}");
        }
    }

    #[test]
    fn a_redirect_elsewhere_stays_as_it_is() {
        for (target, url) in [
            ("ws://h:81", "http://h/"),
            ("ws://h:81", "http://other:81/"),
            ("ws://h", "https://h/"),
            ("wss://h", "http://h/"),
            ("ws://h", "/a"),
            ("ws://h", "a//h/"),
            ("ws://h", "http://user@h/"),
            ("ws://h", "http://login.example/?back=http://h/a,http://h/b"),
            ("ws://h", "mailto:a@h"),
        ] {
            assert_eq!(directed(target, "location", url), url, "{target}");
        }
    }

    #[test]
    fn other_fields_name_the_proxy_too() {
        for (name, value, expected) in [
            ("refresh", "0; URL=https://h/a", "0; URL=http://localhost:4001/a"),
            (
                "link",
                "<https://h/a.css>; rel=preload, <https://cdn/b>",
                "<http://localhost:4001/a.css>; rel=preload, <https://cdn/b>",
            ),
            ("content-security-policy", "connect-src 'self' wss://h;", "connect-src 'self' ws://localhost:4001;"),
            ("access-control-allow-origin", "https://h", "http://localhost:4001"),
            ("x-note", "see //h/a", "see //h/a"),
            ("set-cookie", "a=b; Domain=h; Path=/", "a=b; Path=/"),
            ("set-cookie", "domain=h; Path=/", "domain=h; Path=/"),
            ("set-cookie", "a=b; domain=other", "a=b; domain=other"),
        ] {
            assert_eq!(directed("wss://h", name, value), expected);
        }
        assert_eq!(directed("wss://app.h.example", "set-cookie", "a=b; Domain=.h.example"), "a=b");
    }

    #[test]
    fn a_client_without_tls_keeps_a_secure_cookie() {
        let for_other_sites = "a=b; SameSite=None; Secure";
        for (cookie, expected) in [
            ("a=b; Path=/; Secure; HttpOnly; SameSite=Lax", "a=b; Path=/; HttpOnly; SameSite=Lax"),
            ("a=b;secure;Domain=h; samesite = none; Partitioned", "a=b"),
            ("secure=Secure; Path=/secure", "secure=Secure; Path=/secure"),
            ("__Host-a=b; Secure; Path=/", "__Host-a=b; Secure; Path=/"),
            ("__secure-a=b; Secure; Domain=h", "__secure-a=b; Secure"),
            (for_other_sites, "a=b"),
        ] {
            assert_eq!(directed("wss://h", "set-cookie", cookie), expected);
        }
        assert_eq!(directed_for(false, true, "wss://h", "set-cookie", "a=b; Secure"), "a=b");
        assert_eq!(directed_for(false, true, "wss://h", "set-cookie", for_other_sites), for_other_sites);
        assert_eq!(directed_for(true, false, "wss://h", "set-cookie", for_other_sites), for_other_sites);
        assert_eq!(directed("ws://h", "set-cookie", for_other_sites), for_other_sites);
    }
}
