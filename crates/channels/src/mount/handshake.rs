//! Checks the header fields of an upgrade, in the same order and with the same error texts as Phoenix's HTTP server.

use http::header::{CONNECTION, HOST, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_VERSION, UPGRADE};
use http::{HeaderMap, HeaderName};

use crate::header_parts::header_parts;

/// Returns why the request cannot be upgraded, as the body of a 400 response.
pub(crate) fn refusal(headers: &HeaderMap) -> Option<String> {
    absent(headers, &HOST)
        .or_else(|| lacks(headers, &CONNECTION, "upgrade"))
        .or_else(|| lacks(headers, &UPGRADE, "websocket"))
        .or_else(|| absent(headers, &SEC_WEBSOCKET_KEY))
        .or_else(|| differs(headers, &SEC_WEBSOCKET_VERSION, "13"))
}

fn absent(headers: &HeaderMap, name: &HeaderName) -> Option<String> {
    (!headers.contains_key(name)).then(|| format!("'{name}' header is absent"))
}

fn lacks(headers: &HeaderMap, name: &HeaderName, token: &str) -> Option<String> {
    let mut items = headers.get_all(name).iter().flat_map(|value| header_parts(value, b','));
    let has_token = items.any(|item| item.trim_ascii().eq_ignore_ascii_case(token));
    (!has_token).then(|| format!("'{name}' header must contain '{token}', got {:?}", values(headers, name)))
}

fn differs(headers: &HeaderMap, name: &HeaderName, expected: &str) -> Option<String> {
    let is_only_value = headers.get_all(name).iter().eq([&expected]);
    (!is_only_value).then(|| format!("'{name}' header must equal '{expected}', got {:?}", values(headers, name)))
}

/// The values of a field. A value that is not text becomes empty.
fn values<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Vec<&'a str> {
    headers.get_all(name).iter().map(|value| value.to_str().unwrap_or_default()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_foreign_item_hides_no_other() {
        let headers = HeaderMap::from_iter([(CONNECTION, http::HeaderValue::from_bytes(b"\xFC, Upgrade").unwrap())]);
        assert_eq!(lacks(&headers, &CONNECTION, "upgrade"), None);
    }

    #[test]
    fn ch_c14_bad_upgrade_headers() {
        let good = [
            ("host", "h"),
            ("connection", "keep-alive, Upgrade"),
            ("upgrade", "websocket"),
            ("sec-websocket-key", "dGhlIHNhbXBsZSBub25jZQ=="),
            ("sec-websocket-version", "13"),
        ];
        for (name, value, expected) in [
            ("x-other", Some("1"), None),
            ("host", None, Some("'host' header is absent")),
            ("connection", None, Some("'connection' header must contain 'upgrade', got []")),
            ("connection", Some("close"), Some("'connection' header must contain 'upgrade', got [\"close\"]")),
            ("upgrade", Some("h2c"), Some("'upgrade' header must contain 'websocket', got [\"h2c\"]")),
            ("sec-websocket-key", None, Some("'sec-websocket-key' header is absent")),
            ("sec-websocket-version", Some("12"), Some("'sec-websocket-version' header must equal '13', got [\"12\"]")),
        ] {
            let mut headers = HeaderMap::new();
            for (name, value) in good {
                headers.insert(name, value.parse().unwrap());
            }
            headers.remove(name);
            if let Some(value) = value {
                headers.insert(HeaderName::from_static(name), value.parse().unwrap());
            }
            assert_eq!(refusal(&headers).as_deref(), expected, "{name}: {value:?}");
        }
    }
}
