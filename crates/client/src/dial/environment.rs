//! Proxies from environment variables, with the rules of curl. In a CGI program `HTTP_PROXY` is ignored, because there
//! a request can set it.

use hyper_util::client::proxy::matcher::Matcher;
use wingbeat_websocket::handshake::WebSocketUri;

use super::proxy::{InvalidProxy, Proxy};
use crate::uri::parse_uri;

impl Proxy {
    /// The proxy for the server at `url` in environment variables; `None` if there is none. The path of `url` does not
    /// matter.
    ///
    /// | variable | used for |
    /// |---|---|
    /// | `https_proxy` | `wss://` and `https://` |
    /// | `http_proxy` | `ws://` and `http://` |
    /// | `all_proxy` | both, if their own variable is missing |
    /// | `no_proxy` | hosts that need no proxy |
    ///
    /// Lower-case names take precedence over upper-case ones. A value without a scheme means `http://`. In a CGI
    /// program (`REQUEST_METHOD` is set), `HTTP_PROXY` is ignored.
    /// [`DialOptions::with_proxy_from_environment`] reads the variables at each attempt to connect.
    ///
    /// [`DialOptions::with_proxy_from_environment`]: super::DialOptions::with_proxy_from_environment
    ///
    /// # Errors
    /// The variable for this server contains something that [`Proxy::parse`] does not accept, or `url` is invalid.
    pub fn from_environment(url: &str) -> Result<Option<Self>, InvalidProxy> {
        let (server, _) = parse_uri(url).map_err(|_| InvalidProxy("no URL of a server"))?;
        Self::for_server(&server)
    }

    pub(super) fn for_server(server: &WebSocketUri) -> Result<Option<Self>, InvalidProxy> {
        // A value that is not Unicode must be an error, so it cannot count as missing.
        find(|name| Some(std::env::var_os(name)?.to_string_lossy().into_owned()), server)
    }
}

/// Reads the variables. As in curl, lower-case names take precedence.
fn find(variable: impl Fn(&str) -> Option<String>, server: &WebSocketUri) -> Result<Option<Proxy>, InvalidProxy> {
    let value = |name: &str| variable(name).filter(|value| !value.is_empty());
    let read = |name: &str| value(name).or_else(|| value(&name.to_uppercase()));
    let own = match server.is_secure() {
        true => read("https_proxy"),
        // CGI passes the request header `Proxy` as HTTP_PROXY, so a stranger could choose the proxy.
        false if value("REQUEST_METHOD").is_some() => value("http_proxy"),
        false => read("http_proxy"),
    };
    let Some(url) = own.or_else(|| read("all_proxy")) else { return Ok(None) };
    if read("no_proxy").is_some_and(|hosts| is_listed(server, hosts)) {
        return Ok(None);
    }
    Proxy::parse(&if url.contains("://") { url } else { format!("http://{url}") }).map(Some)
}

/// Whether `hosts`, the value of `no_proxy`, includes the server. `Matcher` never gets the real proxy, because it
/// ignores one that it cannot parse.
fn is_listed(server: &WebSocketUri, hosts: String) -> bool {
    let matcher = Matcher::builder().http("http://proxy").no(hosts).build();
    format!("http://{}", server.host_header()).parse().is_ok_and(|url| matcher.intercept(&url).is_none())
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
