//! Finds secrets that have no name: tokens by their beginning, and the passwords of URLs.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::Secret;

/// The beginnings of JSON Web Tokens and of Phoenix's tokens.
const BEGINNINGS: &[&[u8]] = &[b"eyJ", b"SFMyNTY.", b"SFMzODQ.", b"SFM1MTI.", b"XCP.", b"QTEyOEdDTQ."];
/// Shorter text that begins like a token is not masked.
const MIN_TOKEN_BYTES: usize = 20;
const BEARER: &[u8] = b"Bearer";
const BASIC: &[u8] = b"Basic ";

/// Adds the tokens in `payload[start..]` to `secrets`.
pub(super) fn find(payload: &[u8], start: usize, secrets: &mut Vec<Secret>) {
    find_url_passwords(payload, start, secrets);
    let mut at = start;
    // These are the first bytes of `BEGINNINGS`, `BEARER` and `BASIC`.
    while let Some(found) =
        payload[at..].iter().position(|byte| matches!(byte, b'e' | b'S' | b'X' | b'Q' | b'B' | b'b'))
    {
        at += found;
        let rest = &payload[at..];
        if BEGINNINGS.iter().any(|beginning| rest.starts_with(beginning)) {
            let token = &rest[..token_bytes(rest)];
            // Long base64, such as audio, contains `eyJ` by chance, but never a dot.
            let is_within_base64 = at > start && is_of_token(payload[at - 1]) && payload[at - 1] != b'=';
            if token.len() >= MIN_TOKEN_BYTES {
                if !is_within_base64 || token.contains(&b'.') {
                    secrets.push(Secret::text(at..at + token.len()));
                }
                at += token.len();
                continue;
            }
        } else if let Some(credentials) = after_bearer(rest) {
            let token = &credentials[..token_bytes(credentials)];
            if is_bearer_token(rest, token, &credentials[token.len()..]) {
                at = payload.len() - credentials.len();
                secrets.push(Secret::text(at..at + token.len()));
                at += token.len();
                continue;
            }
        } else if let Some(credentials) = rest.strip_prefix(BASIC) {
            let token = &credentials[..token_bytes(credentials)];
            if is_user_and_password(token) {
                at += BASIC.len();
                secrets.push(Secret::text(at..at + token.len()));
                at += token.len();
                continue;
            }
        }
        at += 1;
    }
}

/// Adds the password of each URL such as `rtsp://admin:abc@camera` (RFC 3986 §3.2.1).
fn find_url_passwords(payload: &[u8], start: usize, secrets: &mut Vec<Secret>) {
    let is_of_user = |byte: &&u8| byte.is_ascii_graphic() && !b"/@\"\\".contains(*byte);
    for end in (start..payload.len()).filter(|at| payload[*at] == b'@') {
        let user = end - payload[start..end].iter().rev().take_while(is_of_user).count();
        let before = &payload[start..user];
        let follows_scheme = before.ends_with(b"://") || before.ends_with(br":\/\/");
        if follows_scheme && let Some(colon) = payload[user..end].iter().position(|byte| *byte == b':') {
            secrets.push(Secret::text(user + colon + 1..end));
        }
    }
}

/// Tells the credentials of RFC 7617 §2 from the next word of a text such as "Basic plan".
fn is_user_and_password(token: &[u8]) -> bool {
    let unescaped: Vec<u8> = token.iter().copied().filter(|byte| *byte != b'\\').collect();
    let Ok(decoded) = STANDARD.decode(unescaped) else { return false };
    std::str::from_utf8(&decoded).is_ok_and(|text| text.contains(':') && !text.contains(char::is_control))
}

/// The text after the scheme and its space, if `text` begins with them (RFC 6750 §2.1).
fn after_bearer(text: &[u8]) -> Option<&[u8]> {
    let (scheme, rest) = text.split_at_checked(BEARER.len())?;
    if !scheme.eq_ignore_ascii_case(BEARER) {
        return None;
    }
    rest.strip_prefix(b" ").or_else(|| rest.strip_prefix(b"%20")).map(<[u8]>::trim_ascii_start)
}

/// Tells a token from the next word of a sentence such as "the bearer of bad news".
fn is_bearer_token(text: &[u8], token: &[u8], after: &[u8]) -> bool {
    let is_word = token.len() < MIN_TOKEN_BYTES && token.iter().all(|byte| byte.is_ascii_alphabetic() || *byte == b'.');
    let sentence_continues = matches!(after, [b' ', next, ..] if next.is_ascii_alphabetic());
    !is_word || (text.starts_with(BEARER) && !sentence_continues)
}

/// The length of the token at the beginning of `text`. JSON may write its slashes as `\/`.
fn token_bytes(text: &[u8]) -> usize {
    let mut at = 0;
    loop {
        at += text[at..].iter().take_while(|byte| is_of_token(**byte)).count();
        let slashes = text[at..].iter().take_while(|byte| **byte == b'\\').count();
        if text.get(at + slashes) != Some(&b'/') {
            return at;
        }
        at += slashes;
    }
}

const fn is_of_token(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.' | b'=' | b'+' | b'/' | b'~' | b'|' | b'%')
}
