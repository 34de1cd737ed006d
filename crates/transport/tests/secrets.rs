//! What the server and the clients mask. A name may be added to these tables, but never removed.

use http::{HeaderMap, HeaderName, HeaderValue};
use wingbeat_transport::observer::Redaction;
use wingbeat_websocket::hooks::redact;

const MASK: &str = "***";

/// These make any name secret that contains them.
const WORDS: &str = "token secret passw password passcode passphrase pwd apikey api_key api-key accesskey access_key \
    access-key privatekey private_key private-key auth cookie credential signature session jwt ticket bearer";

/// These are secret as a whole name, or as a whole part of a nested name.
const NAMES: &str = "key code sig sid otp pin pass";

const URL_HEADERS: &str = "location content-location referer link refresh origin x-forwarded-uri x-original-uri \
    x-original-url x-envoy-original-path";

fn secret_names() -> impl Iterator<Item = String> {
    let words = WORDS.split(' ').flat_map(|word| [word.to_owned(), format!("x{word}x")]);
    let names = NAMES.split(' ').flat_map(|name| [name.to_owned(), format!("x.{name}.x")]);
    words.chain(names).flat_map(|name| [name.to_uppercase(), name])
}

/// The value of a header as the server shows it, if its own value is the agreed subprotocol.
fn on_server(redaction: &Redaction, name: &str, value: &str) -> String {
    let name: HeaderName = name.parse().expect("a name");
    let value: HeaderValue = value.parse().expect("a value");
    let shown = redaction.headers(&HeaderMap::from_iter([(name.clone(), value.clone())]), Some(&value));
    shown[name].to_str().expect("text").to_owned()
}

fn in_request(name: &str, value: &str) -> String {
    let lines = redact::request_lines(format!("GET / HTTP/1.1\r\n{name}: {value}\r\n\r\n").as_bytes());
    lines[1][name.len() + ": ".len()..].to_owned()
}

/// The value of a header on the server, in a client's response, and in a client's request.
fn shown(name: &str, value: &str) -> [String; 3] {
    let on_server = on_server(&Redaction::default(), name, value);
    [on_server, redact::response_header(name, value.as_bytes()), in_request(name, value)]
}

fn target(target: &str) -> String {
    Redaction::default().target(&target.parse().expect("a target"), &[])
}

#[test]
fn a_secret_name_is_masked_everywhere() {
    for name in secret_names() {
        assert_eq!(shown(&name, "1"), [MASK; 3], "{name}");
        assert_eq!(shown("sec-websocket-protocol", &name), [MASK; 3], "{name}");
        assert_eq!(target(&format!("/?{name}=1&a[{name}]=1")), format!("/?{name}=***&a[{name}]=***"));
    }
}

#[test]
fn some_headers_are_masked_only_by_one_side_or_in_one_direction() {
    for (name, value, expected) in [
        ("x-functions-key", "1", [MASK; 3]),
        ("x-keys", "1", [MASK; 3]),
        ("x-request-id", "1", ["1", "1", MASK]),
        ("sec-websocket-key", "1", ["1", MASK, "1"]),
        ("www-authenticate", "1", [MASK, "1", MASK]),
        ("sec-websocket-protocol", "hotkeys", ["hotkeys", MASK, MASK]),
        ("sec-websocket-protocol", &"f".repeat(23), [&*"f".repeat(23); 3]),
        ("sec-websocket-protocol", &"f".repeat(24), [&"f".repeat(24), MASK, MASK]),
        ("sec-websocket-protocol", &"f".repeat(32), [MASK; 3]),
    ] {
        assert_eq!(shown(name, value), expected, "{name}: {value}");
    }
}

#[test]
fn a_header_with_a_url_shows_none_of_its_secrets() {
    for name in URL_HEADERS.split_whitespace() {
        for url in ["https://ann:SECRET@h/", "https://h/?token=SECRET", "/?a=1&code=SECRET", "https://h/#SECRET"] {
            assert!(!shown(name, url).concat().contains("SECRET"), "{name}: {:?}", shown(name, url));
        }
        assert_eq!(on_server(&Redaction::default().with_secret(name), name, "/a"), MASK, "{name}");
    }
    assert_eq!(in_request("x-forwarded-uri", "/a"), MASK);
    assert_eq!(in_request("referer", "https://h/a?b=c"), "https://h/a?b=***");
}

#[test]
fn the_server_decodes_a_query_before_it_looks_for_secrets() {
    for (query, expected) in [
        ("%zz%74oken%=1", "%zz%74oken%=***"),
        ("%FF%70wd=1", "%FF%70wd=***"),
        ("a=nats%3A%2F%2Fb%2Bc%40h", "a=***"),
        ("a=https://h+ann@h", "a=https://h+ann@h"),
    ] {
        assert_eq!(target(&format!("/?{query}")), format!("/?{expected}"));
    }
}
