//! Builds the URL of a connection: the socket's URL, a path segment for the transport, the query params and the
//! protocol version (`docs/protocol.md`, "Connecting"). A long-poll URL must always have a query, because each
//! request appends its own params with `&`. This file does no IO.

use std::fmt::Write as _;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use wingbeat_websocket::handshake::{InvalidUri, WebSocketUri};
use wingbeat_websocket::hooks::redact;

use crate::error::InvalidSocket;

/// Percent-encodes everything except the unreserved characters of RFC 3986 §2.3.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// The URL at which the server mounts a socket, such as `wss://example.org/socket`.
#[derive(Clone)]
pub(crate) struct SocketUrl {
    /// Scheme, host and path, without a slash at the end.
    base: String,
    /// The query of the application's URL, with an ampersand at the end; empty if there is none.
    query: String,
}

impl SocketUrl {
    /// Accepts `http` for `ws` and `https` for `wss`. Removes `/websocket` from the end of the path.
    pub(crate) fn parse(text: &str) -> Result<Self, InvalidSocket> {
        let invalid = |error| InvalidSocket::Address(text.to_owned(), error);
        let rest = ["ws", "http"].iter().find_map(|scheme| {
            let (start, rest) = text.split_at_checked(scheme.len())?;
            start.eq_ignore_ascii_case(scheme).then_some(rest)
        });
        let uri = format!("ws{}", rest.ok_or_else(|| invalid(InvalidUri::Scheme))?);
        WebSocketUri::parse(&uri).map_err(invalid)?;
        let (path, query) = uri.split_once('?').unwrap_or((&uri, ""));
        let path = path.trim_end_matches('/');
        // Do not strip the suffix from `ws://websocket`, where `websocket` is the host.
        let base = path.strip_suffix("/websocket").filter(|base| !base.ends_with(":/")).unwrap_or(path).to_owned();
        let query = if query.is_empty() { String::new() } else { format!("{query}&") };
        Ok(Self { base, query })
    }

    /// The URL for the log. It has no query, because that often holds a token.
    pub(crate) fn public(&self) -> String {
        redact::url(&self.base).to_string()
    }

    pub(crate) fn websocket(&self, params: &Value, vsn: &str) -> String {
        format!("{}/websocket?{}", self.base, self.query(params, vsn))
    }

    pub(crate) fn long_poll(&self, params: &Value, vsn: &str) -> String {
        let rest = self.base.strip_prefix("ws").unwrap_or(&self.base);
        format!("http{rest}/longpoll?{}", self.query(params, vsn))
    }

    pub(crate) fn query(&self, params: &Value, vsn: &str) -> String {
        format!("{}{}vsn={vsn}", self.query, pairs(params))
    }
}

/// Encodes params as query pairs in bracket form, each followed by an ampersand: `{"o": {"x": [1]}}` becomes
/// `o[x][0]=1&`. Leaves out nulls.
fn pairs(params: &Value) -> String {
    let mut query = String::new();
    write_pairs(&mut query, "", params);
    query
}

fn write_pairs(query: &mut String, name: &str, value: &Value) {
    let inner_name = |key: &str| if name.is_empty() { key.to_owned() } else { format!("{name}[{key}]") };
    let text = match value {
        Value::Null => return,
        Value::Object(entries) => {
            for (key, value) in entries {
                write_pairs(query, &inner_name(key), value);
            }
            return;
        }
        Value::Array(items) => {
            for (index, value) in items.iter().enumerate() {
                write_pairs(query, &inner_name(&index.to_string()), value);
            }
            return;
        }
        Value::String(text) => text.clone(),
        Value::Bool(_) | Value::Number(_) => value.to_string(),
    };
    let name = utf8_percent_encode(name, RESERVED);
    let text = utf8_percent_encode(&text, RESERVED);
    // Writing to a string does not fail.
    let _ = write!(query, "{name}={text}&");
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn params_are_in_bracket_form() {
        for (params, expected) in [
            (json!({}), ""),
            (json!({ "a": 1, "b": null, "c": true }), "a=1&c=true&"),
            (json!({ "o": { "x": [1, "a b"] } }), "o%5Bx%5D%5B0%5D=1&o%5Bx%5D%5B1%5D=a%20b&"),
            (json!({ "é&": "=?" }), "%C3%A9%26=%3D%3F&"),
        ] {
            assert_eq!(pairs(&params), expected);
        }
    }

    #[test]
    fn one_address_for_each_transport() {
        let none = json!({});
        for (text, websocket, long_poll) in [
            ("ws://h/socket", "ws://h/socket/websocket?vsn=2.0.0", "http://h/socket/longpoll?vsn=2.0.0"),
            ("ws://websocket", "ws://websocket/websocket?vsn=2.0.0", "http://websocket/longpoll?vsn=2.0.0"),
            ("https://h:8/s/", "wss://h:8/s/websocket?vsn=2.0.0", "https://h:8/s/longpoll?vsn=2.0.0"),
            ("WSS://h/s/websocket?a=1", "wss://h/s/websocket?a=1&vsn=2.0.0", "https://h/s/longpoll?a=1&vsn=2.0.0"),
        ] {
            let address = SocketUrl::parse(text).unwrap();
            // Schemes are case-insensitive.
            assert_eq!(address.websocket(&none, "2.0.0").to_lowercase(), websocket, "{text}");
            assert_eq!(address.long_poll(&none, "2.0.0").to_lowercase(), long_poll, "{text}");
        }
        for text in ["", "h/socket", "ftp://h/socket", "é", "ws://"] {
            assert!(SocketUrl::parse(text).is_err(), "{text}");
        }
    }
}
