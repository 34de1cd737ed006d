//! Masks secrets in opening handshakes. This includes handshakes from files, where a browser may have written them.

use http::header::{HeaderName, HeaderValue};
use http::{HeaderMap, Uri};
use wingbeat_transport::observer::Redaction;
use wingbeat_websocket::hooks::redact::is_secret_header;

use crate::masking::{SecretNames, masked_text, masked_value};
use crate::record::Handshake;

/// The text that replaces a secret.
const MASK: &str = "***";

/// Headers whose values are random base64, which now and then looks like a token. The masking for payloads skips them.
const RANDOM_FIELDS: [&str; 2] = ["sec-websocket-key", "sec-websocket-accept"];

/// Masks the secrets in a handshake in two passes: first with the `Redaction` that the log uses, which knows the HTTP
/// headers, and then with the masking for payloads.
pub(super) fn mask(handshake: &mut Handshake, names: &SecretNames) {
    let redaction = names.redaction();
    let agreed = handshake.subprotocol().and_then(|agreed| HeaderValue::from_str(agreed).ok());
    handshake.url = masked_value(&url(&handshake.url, redaction), names);
    for (name, value) in handshake.request.iter_mut().chain(&mut handshake.response) {
        *value = field(name, value, agreed.as_ref(), redaction);
        if !RANDOM_FIELDS.iter().any(|random| name.eq_ignore_ascii_case(random)) {
            *value = masked_value(value, names);
        }
    }
    handshake.body = masked_text(&handshake.body, names);
}

fn field(name: &str, value: &str, agreed: Option<&HeaderValue>, redaction: &Redaction) -> String {
    // Browsers list the pseudo-headers of HTTP/2 with the other headers.
    if name == ":path" {
        return url(value, redaction);
    }
    let header_name = HeaderName::from_bytes(name.as_bytes());
    let header_value = HeaderValue::from_bytes(value.as_bytes());
    let (Ok(header_name), Ok(header_value)) = (header_name, header_value) else {
        return if is_secret_header(name) || redaction.is_secret(name) { MASK } else { value }.to_owned();
    };
    let shown = redaction.headers(&HeaderMap::from_iter([(header_name.clone(), header_value)]), agreed);
    String::from_utf8_lossy(shown[header_name].as_bytes()).into_owned()
}

/// Masks the password and the secrets in the query of a URL.
fn url(url: &str, redaction: &Redaction) -> String {
    let (place, query) = url.split_once('?').map_or((url, None), |(place, query)| (place, Some(query)));
    let authority = place.find("://").map_or(0, |at| at + 3);
    let path = place[authority..].find('/').map_or(place.len(), |at| authority + at);
    let mut shown = match place[authority..path].rfind('@') {
        Some(at) => format!("{}{MASK}{}", &place[..authority], &place[authority + at..]),
        None => place.to_owned(),
    };
    if let Some(query) = query {
        let query = format!("/?{query}").parse::<Uri>().map(|uri| redaction.target(&uri, &[]));
        shown.push('?');
        shown.push_str(query.as_deref().map_or(MASK, |target| target.trim_start_matches("/?")));
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_masked_by_the_rules_of_payloads() {
        for (name, value, expected) in [
            ("x-amzn-oidc-data", "eyJhbGciOiJIUzI1NiJ9.e30.abc", "****************************"),
            (":path", "/?a=SFMyNTY.abcdefgh.ijkl&b=c", "/?a=*********************&b=c"),
            ("x-user", r#"{"name":"ada","pin":"12"}"#, r#"{"name":"ada","pin":"**"}"#),
            ("host", "auth.example:4000", "auth.example:4000"),
            ("Sec-WebSocket-Key", "eyJlIHNhbXBsZSBub25jZQ==", "eyJlIHNhbXBsZSBub25jZQ=="),
        ] {
            let fields = vec![(name.to_owned(), value.to_owned())];
            let mut handshake = Handshake { request: fields.clone(), response: fields, ..Handshake::default() };
            mask(&mut handshake, &SecretNames::new(Redaction::default()));
            assert_eq!([&handshake.request[0].1, &handshake.response[0].1], [expected; 2]);
        }
    }
}
