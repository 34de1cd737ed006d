//! Selects the subprotocol, and reads the auth token that a client may send as a subprotocol. The token is a secret, so
//! it is removed from the request before the application sees the header fields.

use base64::Engine;
use base64::engine::DecodePaddingMode;
use base64::engine::general_purpose::{GeneralPurpose, GeneralPurposeConfig};
use http::header::SEC_WEBSOCKET_PROTOCOL;
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use wingbeat_base::warn_throttled;

use crate::header_parts::header_parts;
use crate::socket::MountOptions;

/// The prefix of the subprotocol in which phoenix.js sends its token. Despite the `base64url` in the prefix, the token
/// is in standard base64, as `btoa` encodes it.
const TOKEN_PREFIX: &str = "base64url.bearer.phx.";

/// The subprotocol that is selected if the mount accepts tokens.
const PHOENIX: &str = "phoenix";

/// The warning for a client that sends a token to a mount that accepts none. To the web page, this mistake looks like a
/// network failure, so the log must name it.
const OPTION_IS_OFF: &str = "ignoring an auth token: to read it, set MountOptions::with_auth_token(true)";

/// The selected subprotocol, and the auth token that the client has sent among its subprotocols. The token is a secret,
/// so only tests get `Debug`.
#[derive(Default, PartialEq, Eq)]
#[cfg_attr(test, derive(Debug))]
pub(crate) struct SubprotocolChoice {
    pub(crate) subprotocol: Option<String>,
    pub(crate) auth_token: Option<String>,
}

/// Selects a subprotocol. If the mount accepts tokens, also removes the token from the offered subprotocols. The error
/// is the status for a response without a body: 403 if no offered subprotocol is supported, or 400 if the token is
/// invalid. Phoenix answers an invalid token with 500, although it is the client's mistake.
pub(crate) fn agree(headers: &mut HeaderMap, options: &MountOptions) -> Result<SubprotocolChoice, StatusCode> {
    let mut agreed = SubprotocolChoice::default();
    let offers_token = offers(headers).any(is_token);
    if options.accepts_auth_token() {
        agreed.auth_token = take_token(headers)?;
    } else if offers_token {
        warn_throttled!(transport = "websocket", "{OPTION_IS_OFF}");
    }
    if agreed.auth_token.is_none() && headers.contains_key(TOKEN_HEADER) {
        warn_throttled!("ignoring an auth token: expected it as a subprotocol of the WebSocket, got {TOKEN_HEADER}");
    }
    let lists_phoenix = options.auth_token == Some(true);
    if !lists_phoenix && options.subprotocols.is_none() {
        // This mount rejects no offer. But a browser drops the connection unless the server selects a subprotocol.
        if options.accepts_auth_token() && offers_token && offers(headers).any(|offered| offered == PHOENIX) {
            agreed.subprotocol = Some(PHOENIX.to_owned());
        }
        return Ok(agreed);
    }
    if !headers.contains_key(SEC_WEBSOCKET_PROTOCOL) {
        return Ok(agreed);
    }

    let for_tokens = lists_phoenix.then_some(PHOENIX);
    let configured = options.subprotocols.as_deref().unwrap_or_default();
    let mut ours = for_tokens.into_iter().chain(configured.iter().map(String::as_str));
    let chosen = ours.find(|ours| offers(headers).any(|offered| offered == *ours));
    match chosen {
        Some(chosen) => agreed.subprotocol = Some(chosen.to_owned()),
        None => {
            // The offered subprotocols are not logged, because any of them may be a token.
            let expected = options.subprotocols.as_deref().unwrap_or_default();
            tracing::warn!(?expected, "a client offers none of the subprotocols of MountOptions::with_subprotocols");
            return Err(StatusCode::FORBIDDEN);
        }
    }
    Ok(agreed)
}

/// Removes the token from the offered subprotocols and returns it, if there is exactly one token. The other
/// subprotocols stay.
fn take_token(headers: &mut HeaderMap) -> Result<Option<String>, StatusCode> {
    let tokens: Vec<_> = offers(headers).filter(|offered| is_token(offered)).collect();
    if tokens.len() > 1 {
        warn_throttled!("ignoring an auth token: expected one among the subprotocols, got {}", tokens.len());
    }
    let [token] = tokens[..] else { return Ok(None) };
    let Some(token) = decode(&token[TOKEN_PREFIX.len()..]) else {
        warn_throttled!("a client's token is not text in base64");
        return Err(StatusCode::BAD_REQUEST);
    };
    forget_tokens(headers);
    Ok(Some(token))
}

/// The subprotocols that a client with `token` offers.
#[cfg(feature = "testing")]
pub(crate) fn offer_token(token: &str) -> String {
    format!("{PHOENIX}, {TOKEN_PREFIX}{}", base64::engine::general_purpose::STANDARD_NO_PAD.encode(token))
}

fn is_token(offered: &str) -> bool {
    offered.starts_with(TOKEN_PREFIX)
}

/// Removes everything that looks like a token from the offered subprotocols. A token is a secret, so this is done even
/// if the mount accepts no tokens.
pub(crate) fn forget_tokens(headers: &mut HeaderMap) {
    if !offers(headers).any(is_token) {
        return;
    }
    let others: Vec<_> = offers(headers).filter(|offered| !is_token(offered)).collect();
    if let Ok(value) = HeaderValue::from_str(&others.join(", "))
        && !value.is_empty()
    {
        headers.insert(SEC_WEBSOCKET_PROTOCOL, value);
    } else {
        headers.remove(SEC_WEBSOCKET_PROTOCOL);
    }
}

/// The header field in which phoenix.js sends its token when it polls. With WebSockets, browsers cannot send header
/// fields.
const TOKEN_HEADER: HeaderName = HeaderName::from_static("x-phoenix-authtoken");

/// Removes the token from a request that opens a long-poll session. Returns it if the mount accepts tokens.
pub(crate) fn take_header_token(headers: &mut HeaderMap, options: &MountOptions) -> Option<String> {
    let Some(token) = headers.remove(TOKEN_HEADER) else {
        if offers(headers).any(is_token) {
            warn_throttled!("ignoring an auth token: expected it in {TOKEN_HEADER} with long poll, got a subprotocol");
        }
        return None;
    };
    if !options.accepts_auth_token() {
        warn_throttled!(transport = "longpoll", "{OPTION_IS_OFF}");
        return None;
    }
    let Ok(token) = token.to_str() else {
        warn_throttled!("ignoring an auth token: expected only ASCII in {TOKEN_HEADER}");
        return None;
    };
    Some(token.to_owned())
}

/// All offered subprotocols, even those that break the `token` syntax of RFC 9110. An auth token from `btoa` can
/// contain a slash, which that syntax does not allow.
pub(super) fn offers(headers: &HeaderMap) -> impl Iterator<Item = &str> {
    let lines = headers.get_all(SEC_WEBSOCKET_PROTOCOL).iter();
    lines.flat_map(|line| header_parts(line, b',')).map(str::trim_ascii).filter(|offered| !offered.is_empty())
}

/// Accepts the standard and the URL-safe alphabet, with or without padding.
fn decode(token: &str) -> Option<String> {
    const ENGINE: GeneralPurpose = GeneralPurpose::new(
        &base64::alphabet::STANDARD,
        GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
    );
    let standard = token.replace('-', "+").replace('_', "/");
    String::from_utf8(ENGINE.decode(standard).ok()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(lines: &[&'static str]) -> HeaderMap {
        lines.iter().map(|line| (SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static(line))).collect()
    }

    #[track_caller]
    fn check(
        options: &MountOptions,
        lines: &[&'static str],
        expected: Result<(Option<&str>, Option<&str>), u16>,
        rest: Option<&str>,
    ) {
        let mut headers = headers(lines);
        let agreed = agree(&mut headers, options).map_err(|status| status.as_u16());
        let agreed = agreed.as_ref().map(|agreed| (agreed.subprotocol.as_deref(), agreed.auth_token.as_deref()));
        assert_eq!(agreed.map_err(|status| *status), expected, "{lines:?}");
        assert_eq!(headers.get(SEC_WEBSOCKET_PROTOCOL).map(|rest| rest.to_str().unwrap()), rest, "{lines:?}");
    }

    #[test]
    fn ch_c17_c18_tokens() {
        let options = MountOptions::new().with_auth_token(true);
        let token = Ok((Some("phoenix"), Some("tok>?~")));
        for lines in [
            &["phoenix, base64url.bearer.phx.dG9rPj9+"][..],
            &["phoenix, base64url.bearer.phx.dG9rPj9-"],
            &["base64url.bearer.phx.dG9rPj9+,phoenix"],
            &["phoenix", "base64url.bearer.phx.dG9rPj9+"],
        ] {
            check(&options, lines, token, Some("phoenix"));
        }
        check(
            &options,
            &["phoenix, base64url.bearer.phx.Pz8/YQ"],
            Ok((Some("phoenix"), Some("???a"))),
            Some("phoenix"),
        );
        check(
            &options,
            &["phoenix, base64url.bearer.phx.Pz8_YQ=="],
            Ok((Some("phoenix"), Some("???a"))),
            Some("phoenix"),
        );
        check(&options, &["base64url.bearer.phx.dG9r"], Ok((None, Some("tok"))), None);
        check(&options, &["phoenix"], Ok((Some("phoenix"), None)), Some("phoenix"));
        check(&options, &[], Ok((None, None)), None);
        let twice = "phoenix, base64url.bearer.phx.dG9r, base64url.bearer.phx.dG9r";
        check(&options, &[twice], Ok((Some("phoenix"), None)), Some(twice));
        for bad in ["base64url.bearer.phx.!", "base64url.bearer.phx.a", "base64url.bearer.phx./w"] {
            check(&options, &[bad], Err(400), Some(bad));
        }
        check(&options, &["mqtt"], Err(403), Some("mqtt"));
        let options = options.with_subprotocols(["mqtt"]);
        check(&options, &["mqtt"], Ok((Some("mqtt"), None)), Some("mqtt"));
        check(&options, &["mqtt, phoenix"], Ok((Some("phoenix"), None)), Some("mqtt, phoenix"));
    }

    #[test]
    fn long_poll_clients_send_the_token_in_a_header_field() {
        for (options, expected) in [
            (MountOptions::new(), Some("tok>?~")),
            (MountOptions::new().with_auth_token(false), None),
            (MountOptions::new().with_subprotocols(["mqtt"]), None),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(TOKEN_HEADER, HeaderValue::from_static("tok>?~"));
            assert_eq!(take_header_token(&mut headers, &options).as_deref(), expected);
            assert!(headers.is_empty(), "it is nobody else's business");
        }
    }

    #[test]
    fn ch_c19_off_no_subprotocol_is_selected() {
        let offer = "phoenix, base64url.bearer.phx.!";
        check(&MountOptions::new().with_auth_token(false), &[offer], Ok((None, None)), Some(offer));
    }

    #[test]
    fn by_default_only_an_offered_token_selects_a_subprotocol() {
        let options = MountOptions::new();
        let offer = "phoenix, base64url.bearer.phx.dG9r";
        check(&options, &[offer], Ok((Some("phoenix"), Some("tok"))), Some("phoenix"));
        check(&options, &["mqtt, base64url.bearer.phx.dG9r"], Ok((None, Some("tok"))), Some("mqtt"));
        for other in ["phoenix", "mqtt", "mqtt, phoenix"] {
            check(&options, &[other], Ok((None, None)), Some(other));
        }
        check(&options, &[], Ok((None, None)), None);

        let options = options.with_subprotocols(["mqtt"]);
        check(&options, &[offer], Err(403), Some(offer));
        check(&options, &[offer, "mqtt"], Ok((Some("mqtt"), None)), Some(offer));
    }

    #[test]
    fn everything_that_looks_like_a_token_is_removed() {
        for (lines, rest) in [
            (&["phoenix, base64url.bearer.phx.dG9r, mqtt, base64url.bearer.phx.dG9r"][..], Some("phoenix, mqtt")),
            (&["base64url.bearer.phx.!", "mqtt"], Some("mqtt")),
            (&["base64url.bearer.phx.dG9r"], None),
            (&["mqtt,phoenix"], Some("mqtt,phoenix")),
        ] {
            let mut headers = headers(lines);
            forget_tokens(&mut headers);
            let left: Vec<_> = headers.get_all(SEC_WEBSOCKET_PROTOCOL).iter().collect();
            assert_eq!(left, Vec::from_iter(rest), "{lines:?}");
        }
    }

    #[test]
    fn a_foreign_subprotocol_hides_no_other() {
        let offer = HeaderValue::from_bytes(b"\xFC, phoenix, base64url.bearer.phx.dG9r").unwrap();
        let mut headers = HeaderMap::from_iter([(SEC_WEBSOCKET_PROTOCOL, offer)]);
        let agreed = agree(&mut headers, &MountOptions::new().with_auth_token(true));
        assert_eq!(
            agreed,
            Ok(SubprotocolChoice { subprotocol: Some("phoenix".into()), auth_token: Some("tok".into()) })
        );
        assert_eq!(headers[SEC_WEBSOCKET_PROTOCOL], "phoenix");
    }

    #[test]
    fn ch_c20_the_first_of_ours_that_is_offered() {
        let options = MountOptions::new().with_subprotocols(["sip", "mqtt"]);
        check(&options, &["mqtt,sip"], Ok((Some("sip"), None)), Some("mqtt,sip"));
        check(&options, &["x, mqtt"], Ok((Some("mqtt"), None)), Some("x, mqtt"));
        check(&options, &["foo"], Err(403), Some("foo"));
        check(&options, &[], Ok((None, None)), None);
    }
}
