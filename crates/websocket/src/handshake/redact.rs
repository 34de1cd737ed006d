//! URLs, headers and subprotocols without their secrets, for errors, logs and `Debug`. `***` replaces each hidden
//! value. An application can put a secret under any name, so a request shows only the values that are known not to be
//! secret.

use alloc::borrow::Cow;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use http::{HeaderMap, Request, Response};

use super::secret_names::{is_secret_header, is_url_header};
use super::uri::split_authority;

const HIDDEN: &str = "***";

/// The request headers whose values are never secret, apart from the parts of a URL that [`url`] hides.
const PUBLIC_HEADERS: [&str; 14] = [
    "accept",
    "accept-encoding",
    "accept-language",
    "connection",
    "content-length",
    "content-type",
    "host",
    "origin",
    "referer",
    "sec-websocket-extensions",
    "sec-websocket-key",
    "sec-websocket-version",
    "upgrade",
    "user-agent",
];

/// A subprotocol that is longer than this is hidden, because it is more likely an access token than a name.
const MAX_SUBPROTOCOL_BYTES: usize = 23;

/// Applies [`url`] to each URL in `text`, such as an error of the application that quotes one.
pub fn urls_in(text: &str) -> String {
    let words: Vec<_> =
        text.split(' ').map(|word| if word.contains("://") { url(word) } else { word.into() }).collect();
    words.join(" ")
}

/// Hides the user, the password, the fragment and the query values of a URL or a path. `text` need not be a valid URL.
pub fn url(text: &str) -> String {
    let (scheme, rest) = split_scheme(text);
    let (authority, resource) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    let (user, host) = match authority.rsplit_once('@') {
        Some((_, host)) => ("***@", host),
        None => ("", authority),
    };

    // An `@` after the authority may mean that the password contains `/`, `?` or `#`. The end of the password is then
    // unknown, so everything after the scheme is hidden.
    if resource.contains('@') {
        let is_path = scheme.is_empty() && authority.is_empty();
        let has_plain_host = !scheme.is_empty() && user.is_empty() && split_authority(host).is_ok();
        let is_harmless = is_path || has_plain_host;
        if !is_harmless {
            return [scheme, HIDDEN].concat();
        }
    }

    let (resource, fragment) = match resource.split_once('#') {
        Some((resource, _)) => (resource, "#***"),
        None => (resource, ""),
    };
    let Some((path, query)) = resource.split_once('?') else {
        return [scheme, user, host, resource, fragment].concat();
    };
    let query: Vec<_> = query.split('&').map(query_pair).collect();
    [scheme, user, host, path, "?", &query.join("&"), fragment].concat()
}

/// Splits `text` after its leading `scheme://` or `//`. The first part is empty if it begins with neither.
#[inline]
fn split_scheme(text: &str) -> (&str, &str) {
    let is_scheme = |scheme: &str| scheme.bytes().all(|byte| byte.is_ascii_alphanumeric());
    let end = match text.split_once("://") {
        Some((scheme, _)) if is_scheme(scheme) => scheme.len() + "://".len(),
        _ if text.starts_with("//") => "//".len(),
        _ => 0,
    };
    text.split_at(end)
}

fn query_pair(pair: &str) -> Cow<'_, str> {
    // Ignore equals signs at the end: they may be the base64 padding of a secret that has no name before it.
    match pair.trim_end_matches('=').split_once('=') {
        Some((name, _)) => format!("{name}={HIDDEN}").into(),
        None if pair.is_empty() => pair.into(),
        None => HIDDEN.into(),
    }
}

/// Hides the subprotocols that may be access tokens. Browsers cannot set headers, so many servers expect the token as a
/// subprotocol, sometimes after a subprotocol with a name such as `access_token`.
pub(crate) fn subprotocols(subprotocols: &[impl AsRef<str>]) -> Vec<&str> {
    let mut is_announced = false;
    let shown = subprotocols.iter().map(AsRef::as_ref).map(|name| {
        is_announced |= is_secret_header(name);
        if is_announced || name.len() > MAX_SUBPROTOCOL_BYTES { HIDDEN } else { name }
    });
    shown.collect()
}

/// Returns the subprotocol, or `***` if it may be an access token.
pub fn subprotocol(name: &str) -> &str {
    if subprotocols(&[name]) == [HIDDEN] { HIDDEN } else { name }
}

/// The value of a request header for display. It is hidden unless the header is known not to be secret.
fn request_header(name: &str, value: &[u8]) -> String {
    header(name, value, PUBLIC_HEADERS.iter().any(|public| name.eq_ignore_ascii_case(public)))
}

/// The value of a response header for display. It is hidden if the header's name suggests a secret. Other values are
/// shown, because they help to find out why a server refuses a request.
pub fn response_header(name: &str, value: &[u8]) -> String {
    header(name, value, !is_secret_header(name) || name.eq_ignore_ascii_case("www-authenticate"))
}

fn header(name: &str, value: &[u8], is_public: bool) -> String {
    let value = String::from_utf8_lossy(value);
    if name.eq_ignore_ascii_case("sec-websocket-protocol") {
        return subprotocols(&value.split(',').map(str::trim).collect::<Vec<_>>()).join(", ");
    }
    if !is_public {
        return HIDDEN.into();
    }
    if is_url_header(name) { url(&value) } else { value.into_owned() }
}

/// The lines of an encoded request head, with their secrets hidden.
pub fn request_lines(head: &[u8]) -> Vec<String> {
    let head = String::from_utf8_lossy(head);
    let mut lines = head.trim_end().lines();
    let first = lines.next().map(|line| line.split(' ').map(url).collect::<Vec<_>>().join(" "));
    let headers = lines.map(|line| match line.split_once(':') {
        Some((name, value)) => format!("{name}: {}", request_header(name, value.trim().as_bytes())),
        None => HIDDEN.into(),
    });
    first.into_iter().chain(headers).collect()
}

/// Headers, a request or a response, whose `Debug` output hides secrets.
#[derive(Clone, Copy)]
pub enum Redacted<'a> {
    /// Headers that a client sends.
    RequestHeaders(&'a HeaderMap),
    /// Headers or trailers that a server sends.
    ResponseHeaders(&'a HeaderMap),
    /// The head of a request.
    Request(&'a Request<()>),
    /// The head of a response.
    Response(&'a Response<()>),
}

impl fmt::Debug for Redacted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (headers, show): (_, fn(&str, &[u8]) -> String) = match *self {
            Self::RequestHeaders(headers) => (headers, request_header),
            Self::ResponseHeaders(headers) => (headers, response_header),
            Self::Request(request) => {
                write!(f, "{} {} ", request.method(), url(&format!("{}", request.uri())))?;
                (request.headers(), request_header)
            }
            Self::Response(response) => {
                write!(f, "{} ", response.status())?;
                (response.headers(), response_header)
            }
        };
        let entries = headers.iter().map(|(name, value)| {
            (name, if value.is_sensitive() { HIDDEN.into() } else { show(name.as_str(), value.as_bytes()) })
        });
        f.debug_map().entries(entries).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_keeps_its_host_its_path_and_the_names_in_its_query() {
        for (text, shown) in [
            ("wss://h:81/a@b", "wss://h:81/a@b"),
            ("ws://ann:secret@h/a", "ws://***@h/a"),
            ("ws://secret@h?token=secret&to=a@b", "ws://***"),
            ("ws://h?token=secret&to=a@b&&secret&secret==#secret", "ws://h?token=***&to=***&&***&***#***"),
            ("/login?next=ws://ann:secret@h", "/login?next=***"),
            ("//ann:secret@h", "//***@h"),
            ("ann:secret@h/a", "***@h/a"),
            ("ws:/ann:secret@h", "***"),
            ("ws://ann:se/cr?et@h", "ws://***"),
            ("é", "é"),
            ("", ""),
        ] {
            assert_eq!(url(text), shown, "{text}");
        }
    }

    #[test]
    fn no_characters_around_a_secret_reveal_it() {
        let parts = ["", "/", "?", "#", "@", ":", "=", "&", "://", " ", "é", "%", "["];
        for (before, after) in parts.iter().flat_map(|before| parts.iter().map(move |after| (before, after))) {
            let mut texts = alloc::vec![format!("ws://ann:x{before}SECRET{after}@h/a?b=c")];
            if *before != "&" {
                texts.push(format!("ws://h/a?token={before}SECRET{after}"));
            }
            for text in texts {
                assert!(!url(&text).contains("SECRET"), "{text} as {}", url(&text));
            }
        }
    }

    #[test]
    fn a_request_shows_known_headers_and_a_response_all_but_secret_ones() {
        let head =
            b"GET /a?b=c HTTP/1.1\r\nHost: h\r\nX-Mine: 1\r\nSec-WebSocket-Protocol: chat, access_token, abc\r\n\r\n";
        let lines = ["GET /a?b=*** HTTP/1.1", "Host: h", "X-Mine: ***", "Sec-WebSocket-Protocol: chat, ***, ***"];
        assert_eq!(request_lines(head), lines);
        let shown = ["x-request-id", "Set-Cookie", "x-api-key"].map(|name| response_header(name, b"1"));
        assert_eq!(shown, ["1", HIDDEN, HIDDEN]);
        assert_eq!(["graphql-transport-ws", &"f".repeat(32)].map(subprotocol), ["graphql-transport-ws", HIDDEN]);
    }
}
