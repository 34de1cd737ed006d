//! Masks tokens, passwords and cookies in logs and in what an observer gets.

use std::collections::HashSet;

use http::header::{self, HeaderName};
use http::{HeaderMap, HeaderValue, Uri};
use percent_encoding::percent_decode_str;
use wingbeat_websocket::hooks::redact::{is_secret_header, is_secret_name, is_url_header, name_parts};

/// The text that is shown instead of a secret.
const MASK: &str = "***";

/// Well-known subprotocols. Other values may be tokens, because the subprotocol is the only header field in which a
/// browser can send a token.
const SUBPROTOCOLS: &[&str] = &[
    "phoenix",
    "graphql-ws",
    "graphql-transport-ws",
    "mqtt",
    "mqttv3.1",
    "v10.stomp",
    "v11.stomp",
    "v12.stomp",
    "wamp.2.json",
    "wamp.2.msgpack",
    "wamp.2.cbor",
    "actioncable-v1-json",
    "soap",
    "xmpp",
    "sip",
];

/// A subprotocol, or a word in a query without `=`, counts as a secret if it is at least this long. The clients hide
/// shorter subprotocols too, but the inspector needs the agreed one to decode and replay a recording.
const LONG_BYTES: usize = 32;

/// Controls which parts of URLs and headers are masked before they're logged or passed to an
/// [`Observer`](crate::observer::Observer).
///
/// By default, the server masks:
///
/// - the values of `Authorization`, `Cookie` and `Set-Cookie`
/// - headers, query parameters and path parameters with names such as `token`, `secret`, `password`, `key` or `session`
/// - any query parameter whose value is a URL with a password
/// - everything in `Sec-WebSocket-Protocol` except well-known subprotocols and the negotiated one, because browsers
///   have to send their tokens in this header
///
/// Frame payloads aren't masked, but they're never logged.
#[derive(Clone, Debug, Default)]
pub struct Redaction {
    pub(crate) names: Vec<String>,
    pub(crate) subprotocols: Vec<String>,
}

impl Redaction {
    /// Also masks the values of headers, query parameters and path parameters with this name, ignoring case.
    #[must_use]
    pub fn with_secret(mut self, name: &str) -> Self {
        self.names.push(name.to_ascii_lowercase());
        self
    }

    /// Leaves the `name` subprotocol unmasked when a client offers it.
    #[must_use]
    pub fn with_subprotocol(mut self, name: &str) -> Self {
        self.subprotocols.push(name.to_owned());
        self
    }

    /// Returns the path and query of `uri`, with the values of secret parameters masked.
    #[must_use]
    pub fn target(&self, uri: &Uri, path_params: &[(String, String)]) -> String {
        let mut target = self.path(uri.path(), path_params);
        self.push_query(uri.query(), &mut target);
        target
    }

    fn path(&self, path: &str, path_params: &[(String, String)]) -> String {
        let secrets: HashSet<_> =
            path_params.iter().filter(|(name, _)| self.is_secret(name)).map(|(_, value)| &**value).collect();
        let shown = |segment| if secrets.contains(segment) { MASK } else { segment };
        path.split('/').map(shown).collect::<Vec<_>>().join("/")
    }

    /// Appends the masked query. Both `&` and `;` end a variable here, because some servers accept both. Otherwise a
    /// secret after a `;` would look like a part of the value before it.
    fn push_query(&self, query: Option<&str>, target: &mut String) {
        let Some(query) = query else { return };
        target.push('?');
        for piece in query.split_inclusive(['&', ';']) {
            let variable = piece.strip_suffix(['&', ';']).unwrap_or(piece);
            let delimiter = &piece[variable.len()..];
            match variable.split_once('=') {
                Some((name, value)) if self.is_secret(&decoded(name)) || has_url_credentials(&decoded(value)) => {
                    target.push_str(name);
                    target.push('=');
                    target.push_str(MASK);
                }
                None if variable.len() >= LONG_BYTES => target.push_str(MASK),
                _ => target.push_str(variable),
            }
            target.push_str(delimiter);
        }
    }

    /// Returns the headers, with secret values masked. `agreed` is the subprotocol that may be shown, if any.
    #[must_use]
    pub fn headers(&self, headers: &HeaderMap, agreed: Option<&HeaderValue>) -> HeaderMap {
        let mut shown = HeaderMap::with_capacity(headers.len());
        for (name, value) in headers {
            shown.append(name, self.header(name, value, agreed));
        }
        shown
    }

    fn header(&self, name: &HeaderName, value: &HeaderValue, agreed: Option<&HeaderValue>) -> HeaderValue {
        let masked = HeaderValue::from_static(MASK);
        if *name == header::SEC_WEBSOCKET_PROTOCOL {
            let offers: Vec<_> = value.as_bytes().split(|byte| *byte == b',').map(<[u8]>::trim_ascii).collect();
            let shown: Vec<_> = offers.iter().map(|offer| self.subprotocol(offer, agreed)).collect();
            return HeaderValue::from_bytes(&shown.join(&b", "[..])).unwrap_or(masked);
        }
        // The key of a handshake is random, and proves nothing.
        let looks_secret = is_secret_header(name.as_str()) && *name != header::SEC_WEBSOCKET_KEY;
        if looks_secret || self.is_added_secret(name.as_str()) {
            return masked;
        }
        if is_url_header(name.as_str()) { self.url(value).unwrap_or(masked) } else { value.clone() }
    }

    /// Returns the negotiated `subprotocol` for display, or `***` if it may be a token.
    pub(crate) fn agreed<'a>(&self, subprotocol: &'a str) -> &'a str {
        if subprotocol.len() < LONG_BYTES && !self.is_secret(subprotocol) { subprotocol } else { MASK }
    }

    fn subprotocol<'a>(&self, offer: &'a [u8], agreed: Option<&HeaderValue>) -> &'a [u8] {
        let is_known = SUBPROTOCOLS.iter().any(|name| name.as_bytes() == offer)
            || self.subprotocols.iter().any(|name| name.as_bytes() == offer);
        // The server may have agreed on a token as the subprotocol. Mask that, too.
        let is_agreed = agreed.is_some_and(|agreed| agreed.as_bytes() == offer)
            && self.agreed(&String::from_utf8_lossy(offer)) != MASK;
        if is_known || is_agreed { offer } else { MASK.as_bytes() }
    }

    fn url(&self, value: &HeaderValue) -> Option<HeaderValue> {
        let text = value.to_str().ok()?;
        let (before_fragment, fragment) = split_at_first(text, '#');
        let (place, query) = split_at_first(before_fragment, '?');
        // Mask the whole URL if it has an `@`, because a password may come before that.
        if place.contains('@') {
            return None;
        }
        let mut shown = place.to_owned();
        self.push_query(query, &mut shown);
        if fragment.is_some() {
            shown.push('#');
            shown.push_str(MASK);
        }
        HeaderValue::from_str(&shown).ok()
    }

    /// Returns whether values with this name are secrets.
    #[must_use]
    pub fn is_secret(&self, name: &str) -> bool {
        is_secret_name(name) || self.is_added_secret(name)
    }

    /// Whether [`with_secret`](Self::with_secret) has added this name, or a part of it.
    #[doc(hidden)]
    #[must_use]
    pub fn is_added_secret(&self, name: &str) -> bool {
        name_parts(name).chain([name]).any(|part| self.names.iter().any(|secret| secret.eq_ignore_ascii_case(part)))
    }
}

/// Whether `text` contains a URL with credentials, such as `postgres://app:PASSWORD@host` or `nats://TOKEN@host`.
#[must_use]
pub fn has_url_credentials(text: &str) -> bool {
    let mut after_schemes = text.split_whitespace().flat_map(|word| word.split("://").skip(1));
    after_schemes.any(|rest| {
        let Some((before, _)) = rest.split_once('@') else { return false };
        let Some((authority, _)) = before.split_once(['/', '?', '#']) else { return true };
        // The `@` belongs to the path or the query, unless somebody has not encoded a `/`, `?` or `#` in a password.
        let after_colon = authority.split_once(':').map(|(_, after)| after);
        !authority.starts_with('[') && after_colon.is_some_and(|port| port.parse::<u16>().is_err())
    })
}

/// The text before the first `delimiter`, and the text after it if there is a delimiter.
fn split_at_first(text: &str, delimiter: char) -> (&str, Option<&str>) {
    match text.split_once(delimiter) {
        Some((before, after)) => (before, Some(after)),
        None => (text, None),
    }
}

/// Decodes a percent-encoded name or value from a query.
fn decoded(text: &str) -> String {
    percent_decode_str(&text.replace('+', " ")).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn targets() {
        let redaction = Redaction::default().with_secret("room");
        let params = [("auth_token".to_owned(), "abc".to_owned()), ("id".to_owned(), "7".to_owned())];
        for (target, expected) in [
            ("/", "/"),
            ("/socket/websocket?vsn=2.0.0", "/socket/websocket?vsn=2.0.0"),
            ("/?token=abc&vsn=2.0.0", "/?token=***&vsn=2.0.0"),
            ("/?vsn=2.0.0&ACCESS_TOKEN=abc", "/?vsn=2.0.0&ACCESS_TOKEN=***"),
            ("/?apikey=abc&password=d=e&x=y", "/?apikey=***&password=***&x=y"),
            ("/?a=1;token=abc;b=2", "/?a=1;token=***;b=2"),
            ("/?%74oken=abc&to%6Ben=d", "/?%74oken=***&to%6Ben=***"),
            ("/?user[token]=abc&user[room]=d&user[name]=e", "/?user[token]=***&user[room]=***&user[name]=e"),
            ("/?Room=abc&rooms=d", "/?Room=***&rooms=d"),
            ("/?key=abc&keys=d&monkey=e", "/?key=***&keys=d&monkey=e"),
            ("/?token", "/?token"),
            ("/?eyJhbGciOiJIUzI1NiJ9.e30.XmNK3GpH3Ys", "/?***"),
            ("/?token=&&x", "/?token=***&&x"),
            ("/ws/abc/7/websocket", "/ws/***/7/websocket"),
            ("http://user:pass@h/x?a=b", "/x?a=b"),
        ] {
            let uri: Uri = target.parse().expect(target);
            assert_eq!(redaction.target(&uri, &params), expected, "{target}");
        }
    }

    #[test]
    fn headers() {
        let redaction = Redaction::default().with_secret("x-room").with_subprotocol("chat.v2");
        let agreed = HeaderValue::from_static("json.v1");
        for (name, value, expected) in [
            ("host", "h", "h"),
            ("authorization", "Bearer abc", "***"),
            ("proxy-authorization", "Basic abc", "***"),
            ("cookie", "a=b; c=d", "***"),
            ("set-cookie", "a=b", "***"),
            ("x-api-key", "abc", "***"),
            ("x-csrf-token", "abc", "***"),
            ("x-room", "abc", "***"),
            ("sec-websocket-key", "dGhlIHNhbXBsZSBub25jZQ==", "dGhlIHNhbXBsZSBub25jZQ=="),
            ("sec-websocket-protocol", "phoenix, base64url.bearer.phx.YWJj", "phoenix, ***"),
            ("sec-websocket-protocol", "json.v1,chat.v2 , abc", "json.v1, chat.v2, ***"),
            ("referer", "https://h/a?token=abc&b=c#d", "https://h/a?token=***&b=c#***"),
            ("referer", "https://u:p@h/", "***"),
            ("location", "/login?code=abc", "/login?code=***"),
            ("origin", "https://h", "https://h"),
            ("x-original-uri", "/?private_key=abc&pass=d&passes=e", "/?private_key=***&pass=***&passes=e"),
        ] {
            let mut headers = HeaderMap::new();
            headers.append(HeaderName::from_static(name), HeaderValue::from_static(value));
            assert_eq!(redaction.headers(&headers, Some(&agreed))[name], expected, "{name}: {value}");
        }
    }

    #[test]
    fn a_token_is_no_subprotocol_even_if_it_was_agreed_on() {
        for agreed in ["base64url.bearer.phx.YWJj", "authorization.abc", "0123456789abcdef0123456789abcdef"] {
            let agreed = HeaderValue::from_static(agreed);
            let headers = HeaderMap::from_iter([(header::SEC_WEBSOCKET_PROTOCOL, agreed.clone())]);
            let shown = Redaction::default().headers(&headers, Some(&agreed));
            assert_eq!(shown[header::SEC_WEBSOCKET_PROTOCOL], MASK);
        }
    }
}
