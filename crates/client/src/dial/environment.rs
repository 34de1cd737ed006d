//! Proxies from environment variables, with the rules of curl. In a CGI program `HTTP_PROXY` is ignored, because there
//! a request can set it.

use std::net::IpAddr;

use wingbeat_websocket::handshake::WebSocketUri;

use super::proxy::{InvalidProxy, Proxy};
use crate::uri::parse_uri;

impl Proxy {
    /// Returns the proxy that environment variables specify for the server at `url`, or `None` if there is none. The
    /// path of `url` does not matter.
    ///
    /// | variable | used for |
    /// |---|---|
    /// | `https_proxy` | `wss://` and `https://` |
    /// | `http_proxy` | `ws://` and `http://` |
    /// | `all_proxy` | both, if their own variable is missing |
    /// | `no_proxy` | hosts that need no proxy |
    ///
    /// `no_proxy` is a comma-separated list. A name includes its subdomains. An IP address has no brackets, and may be
    /// a network such as `10.0.0.0/8`. If the whole value is `*`, no server needs a proxy; there are no other
    /// wildcards.
    ///
    /// Lower-case names take precedence over upper-case ones. A value without a scheme means `http://`. In a CGI
    /// program (`REQUEST_METHOD` is set), `HTTP_PROXY` is ignored. [`DialOptions::with_proxy_from_environment`] reads
    /// the variables at each connection attempt.
    ///
    /// [`DialOptions::with_proxy_from_environment`]: super::DialOptions::with_proxy_from_environment
    ///
    /// # Errors
    /// Returns an error if the variable for this server contains something that [`Proxy::parse`] does not accept, or
    /// `url` is invalid.
    pub fn from_environment(url: &str) -> Result<Option<Self>, InvalidProxy> {
        let (server, _) = parse_uri(url).map_err(|_| InvalidProxy("no URL of a server"))?;
        Self::for_server(&server)
    }

    pub(super) fn for_server(server: &WebSocketUri) -> Result<Option<Self>, InvalidProxy> {
        // Convert lossily: a value that is not Unicode must fail as an invalid proxy, and not count as an unset
        // variable.
        find(|name| Some(std::env::var_os(name)?.to_string_lossy().into_owned()), server)
    }
}

/// Reads the variables. As in curl, lower-case names take precedence.
fn find(variable: impl Fn(&str) -> Option<String>, server: &WebSocketUri) -> Result<Option<Proxy>, InvalidProxy> {
    let value = |name: &str| variable(name).filter(|value| !value.is_empty());
    let read = |name: &str| value(name).or_else(|| value(&name.to_uppercase()));
    let for_scheme = if server.is_secure() {
        read("https_proxy")
    } else if value("REQUEST_METHOD").is_some() {
        // In a CGI program, ignore the upper-case `HTTP_PROXY`. CGI sets it from the request header `Proxy`, so an
        // attacker could choose the proxy.
        value("http_proxy")
    } else {
        read("http_proxy")
    };
    let Some(url) = for_scheme.or_else(|| read("all_proxy")) else { return Ok(None) };
    if read("no_proxy").is_some_and(|hosts| is_listed(server.host(), &hosts)) {
        return Ok(None);
    }
    let url = if url.contains("://") { url } else { format!("http://{url}") };
    Proxy::parse(&url).map(Some)
}

/// Whether `list`, the value of `no_proxy`, includes `host`. Names are not resolved, so an address never matches a name.
fn is_listed(host: &str, list: &str) -> bool {
    if list.trim() == "*" {
        return true;
    }
    let mut entries = list.split(',').map(str::trim);
    match host.parse() {
        Ok(address) => entries.any(|network| is_in_network(address, network)),
        Err(_) => entries.any(|domain| is_in_domain(host, domain)),
    }
}

/// Whether `address` is in `network`, which is an IP address with an optional prefix length, such as `10.0.0.0/8`.
fn is_in_network(address: IpAddr, network: &str) -> bool {
    let (base, prefix) = match network.split_once('/') {
        Some((base, prefix)) => (base, Some(prefix)),
        None => (network, None),
    };
    let (equal_bits, all_bits) = match (address, base.parse()) {
        (IpAddr::V4(address), Ok(IpAddr::V4(base))) => ((address.to_bits() ^ base.to_bits()).leading_zeros(), 32),
        (IpAddr::V6(address), Ok(IpAddr::V6(base))) => ((address.to_bits() ^ base.to_bits()).leading_zeros(), 128),
        _ => return false,
    };
    match prefix {
        Some(prefix) => prefix.parse::<u32>().is_ok_and(|prefix_bits| equal_bits >= prefix_bits),
        None => equal_bits == all_bits,
    }
}

fn is_in_domain(name: &str, domain: &str) -> bool {
    let with_one_dot = |name: &str| format!(".{}", name.trim_matches('.').to_ascii_lowercase());
    with_one_dot(name).ends_with(&with_one_dot(domain))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(variables: &[(&str, &str)], url: &str) -> Result<Option<Proxy>, InvalidProxy> {
        let variable = |name: &str| variables.iter().find(|it| it.0 == name).map(|it| it.1.to_owned());
        find(variable, &parse_uri(url).unwrap().0)
    }

    #[test]
    fn cl_gn52_the_environment_names_proxies_and_hosts_without() {
        let variables = [
            ("http_proxy", "ann:s%3Acret@plain:3128"),
            ("https_proxy", "socks5://bob:b@secure"),
            ("no_proxy", "inside.example, 10.0.0.0/8"),
        ];
        for (url, expected) in [
            ("ws://example.org/path", Some("http://ann:s%3Acret@plain:3128")),
            ("https://example.org", Some("socks5://bob:b@secure")),
            ("wss://a.inside.example", None),
            ("ws://10.1.2.3:81", None),
        ] {
            let expected = expected.map(|proxy| Proxy::parse(proxy).unwrap());
            assert_eq!(found(&variables, url).unwrap(), expected, "{url}");
        }
        assert_eq!(found(&[], "ws://h").unwrap(), None);
    }

    #[test]
    fn cl_gn52_no_proxy_has_the_rules_of_curl() {
        for (list, direct, proxied) in [
            ("*", &["a.test", "127.0.0.1", "[::1]:81"][..], &[][..]),
            ("a.test,*", &["a.test"], &["b.test", "127.0.0.1"]),
            ("*.a.test", &[], &["a.test", "www.a.test"]),
            ("a.test", &["a.test:81", "www.a.test", "A.Test", "a.test."], &["aa.test", "a.test.org", "test"]),
            (".A.test.", &["a.test", "www.a.test."], &["aa.test"]),
            (" a.test ,,\tb.test,.", &["a.test", "b.test"], &["c.test", "c.test."]),
            ("a.test:81", &[], &["a.test:81"]),
            ("localhost", &["localhost"], &["127.0.0.1"]),
            ("127.0.0.1,0.2", &["127.0.0.1:81"], &["127.0.0.2", "localhost", "[::7f00:1]"]),
            ("192.168.5.5/23", &["192.168.4.0", "192.168.5.255"], &["192.168.3.255", "192.168.6.0"]),
            ("10.0.0.1/32,10.0.0.2/33,10.0.0.3/x", &["10.0.0.1"], &["10.0.0.0", "10.0.0.2", "10.0.0.3"]),
            ("0.0.0.0/0", &["10.0.0.1", "200.0.0.1"], &["[::1]", "a.test"]),
            ("0:0::1,[::2]", &["[::1]"], &["[::2]", "0.0.0.1"]),
            ("fd00::/9", &["[fd7f::1]"], &["[fd80::1]"]),
        ] {
            for host in direct.iter().chain(proxied) {
                let proxy = found(&[("all_proxy", "proxy"), ("no_proxy", list)], &format!("ws://{host}")).unwrap();
                assert_eq!(proxy.is_none(), direct.contains(host), "{host} with no_proxy={list}");
            }
        }
    }

    #[test]
    fn an_unusable_proxy_is_an_error_for_the_servers_that_need_it() {
        for value in ["htp://p:1", "socks://p", "socks4://p", "http://p:1 ", " ", "p:83128", "http://p\u{fffd}", "p/x"]
        {
            for (name, url) in [("http_proxy", "ws://h"), ("HTTPS_PROXY", "wss://h"), ("all_proxy", "wss://h")] {
                assert!(found(&[(name, value), ("ALL_PROXY", "http://other")], url).is_err(), "{name}={value}");
                assert_eq!(found(&[(name, value), ("no_proxy", "h")], url), Ok(None), "{name}={value}");
            }
        }
    }

    #[test]
    fn cl_gn52_lower_case_variables_take_precedence() {
        const HTTP: &str = "ws://server.test";
        const HTTPS: &str = "wss://server.test";
        for (variables, url, expected) in [
            (&[("HTTP_PROXY", "http://large"), ("http_proxy", "http://small")][..], HTTP, Some("small")),
            (&[("HTTPS_PROXY", "http://large"), ("https_proxy", "http://small")], HTTPS, Some("small")),
            (&[("HTTP_PROXY", "http://large"), ("http_proxy", "")], HTTP, Some("large")),
            (&[("HTTP_PROXY", "http://large"), ("REQUEST_METHOD", "GET")], HTTP, None),
            (&[("http_proxy", "http://small"), ("REQUEST_METHOD", "GET")], HTTP, Some("small")),
            (&[("http_proxy", "http://small")], HTTPS, None),
            (&[("ALL_PROXY", "http://large"), ("all_proxy", "http://small")], HTTPS, Some("small")),
            (
                &[("all_proxy", "http://all"), ("NO_PROXY", "server.test"), ("no_proxy", "other.test")],
                HTTP,
                Some("all"),
            ),
            (&[("all_proxy", "http://all"), ("NO_PROXY", "server.test")], HTTP, None),
        ] {
            let proxy = found(variables, url).unwrap();
            assert_eq!(proxy.as_ref().map(Proxy::host), expected, "{variables:?} {url}");
        }
    }
}
