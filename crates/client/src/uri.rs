//! URLs of servers. User and password are taken out of a URL first: they become an `Authorization` header, and must not
//! appear in the request line or in logs.

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::HeaderValue;
use percent_encoding::percent_decode_str;
use wingbeat_websocket::handshake::{InvalidUri, WebSocketUri};

/// Parses a WebSocket URI (RFC 6455 §3). Like the browser's `WebSocket`, it accepts `http` and `https` for `ws` and
/// `wss`. Returns user and password separately, as the [`Authorization`](take_credentials) header.
pub(crate) fn parse_uri(text: &str) -> Result<(WebSocketUri, Option<HeaderValue>), InvalidUri> {
    let (text, authorization) = take_credentials(text);
    let is_http = text.get(..4).is_some_and(|scheme| scheme.eq_ignore_ascii_case("http"));
    let uri = if is_http { WebSocketUri::parse(&format!("ws{}", &text[4..])) } else { WebSocketUri::parse(&text) };
    Ok((uri?, authorization))
}

wingbeat_base::debug_as_sentence!(InvalidOrigin);

/// Removes `user:password@` from a URL. Returns the URL without them, and the equivalent `Authorization: Basic` header
/// (RFC 7617), which `Debug` does not print. User and password may be percent-encoded.
///
/// ```
/// let (url, authorization) = wingbeat_client::hooks::take_credentials("ws://ann:p%40ss@example.org/chat");
/// assert_eq!((&*url, authorization.unwrap().to_str().unwrap()), ("ws://example.org/chat", "Basic YW5uOnBAc3M="));
/// ```
#[must_use]
pub fn take_credentials(url: &str) -> (Cow<'_, str>, Option<HeaderValue>) {
    let Some((before, credentials, host)) = split_credentials(url) else { return (Cow::Borrowed(url), None) };
    let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
    let decoded: Vec<u8> = percent_decode_str(user).chain(*b":").chain(percent_decode_str(password)).collect();
    let mut authorization =
        HeaderValue::try_from(format!("Basic {}", STANDARD.encode(decoded))).expect("base64 is a header value");
    authorization.set_sensitive(true);
    (Cow::Owned([before, host].concat()), Some(authorization))
}

/// Splits a URL into the part before `user:password`, these credentials, and the part from the host on (RFC 3986 §3.2).
fn split_credentials(url: &str) -> Option<(&str, &str, &str)> {
    let start = url.find("://")? + 3;
    let end = url[start..].find(['/', '?', '#']).map_or(url.len(), |length| start + length);
    let at = start + url[start..end].rfind('@')?;
    Some((&url[..start], &url[start..at], &url[at + 1..]))
}

/// Parses the URL of a server. A path is an error, because each request has its own. A host without a scheme means
/// `https`.
pub(crate) fn parse_origin(text: &str) -> Result<(WebSocketUri, Option<HeaderValue>), InvalidOrigin> {
    let (uri, authorization) =
        if text.contains("://") { parse_uri(text)? } else { parse_uri(&format!("https://{text}"))? };
    if uri.resource() == "/" { Ok((uri, authorization)) } else { Err(InvalidOrigin::Path) }
}

/// The error for a string that isn't the URL of a server.
#[derive(Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidOrigin {
    /// The text is not a valid URL.
    #[error(transparent)]
    Uri(#[from] InvalidUri),
    /// The URL has a path. Pass the path with each request instead.
    #[error("expected a server without a path: the path belongs to each request")]
    Path,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cl_wx7_four_schemes_and_a_path_that_is_never_empty() {
        for (text, is_secure, port, resource) in [
            ("ws://h", false, 80, "/"),
            ("wss://h/a", true, 443, "/a"),
            ("http://h:81?b", false, 81, "/?b"),
            ("HTTPS://h", true, 443, "/"),
        ] {
            let uri = parse_uri(text).unwrap().0;
            assert_eq!((uri.is_secure(), uri.port(), uri.resource()), (is_secure, port, resource), "{text}");
        }
        for (text, error) in [
            ("ftp://h", InvalidUri::Scheme),
            ("httpx://h", InvalidUri::Scheme),
            ("http://h:x", InvalidUri::Port),
            ("http://a b", InvalidUri::Host),
            ("é", InvalidUri::Scheme),
        ] {
            assert_eq!(parse_uri(text).unwrap_err(), error, "{text}");
        }
    }

    #[test]
    fn cl_gn1_gn16_a_server_is_named_by_a_url_or_a_host_and_not_by_its_port() {
        for (text, is_secure, host) in [
            ("http://h", false, "h"),
            ("wss://h:8443/", true, "h:8443"),
            ("h:80", true, "h:80"),
            ("[::1]", true, "[::1]"),
        ] {
            let origin = parse_origin(text).unwrap().0;
            assert_eq!((origin.is_secure(), &*origin.host_header()), (is_secure, host), "{text}");
        }
        let (origin, authorization) = parse_origin("ann:secret@h:81").unwrap();
        assert_eq!((&*origin.host_header(), authorization.is_some()), ("h:81", true));
        assert_eq!(parse_origin("https://h/path"), Err(InvalidOrigin::Path));
        assert_eq!(parse_origin("ftp://h"), Err(InvalidOrigin::Uri(InvalidUri::Scheme)));
    }
    #[test]
    fn user_and_password_become_an_authorization_and_are_not_shown() {
        for (url, rest, basic) in [
            ("ws://ann:secret@h/a@b", "ws://h/a@b", "Basic YW5uOnNlY3JldA=="),
            ("wss://ann@h:81", "wss://h:81", "Basic YW5uOg=="),
            ("http://a%3Ab:p%40%3a@[::1]?x", "http://[::1]?x", "Basic YTpiOnBAOg=="),
            ("ws://a:b@c@h", "ws://h", "Basic YTpiQGM="),
        ] {
            let (left, authorization) = take_credentials(url);
            let authorization = authorization.unwrap();
            assert_eq!((&*left, authorization.to_str().unwrap()), (rest, basic));
            assert!(!format!("{authorization:?}").contains("Basic"));
        }
        for url in ["ws://h/ann:secret@h", "h", "ws://h?a@b", "ws://h#a@b"] {
            assert_eq!(take_credentials(url), (url.into(), None));
        }
    }
}
