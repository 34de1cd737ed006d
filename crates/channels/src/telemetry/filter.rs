//! Removes secrets from parameters and payloads before they are logged. Parameters and payloads reach the log only
//! through this filter.

use std::borrow::Cow;

use serde_json::Value;
use wingbeat_phoenix::Payload;
use wingbeat_transport::hooks::has_url_credentials;
use wingbeat_transport::observer::Redaction;

use crate::params::Params;
use crate::telemetry::observer::Verdict;

/// The text that the log shows in place of a secret.
const FILTERED: &str = "[FILTERED]";

/// The longest payload that is logged. Beyond it, only its size is logged.
const MAX_SHOWN_BYTES: usize = 4 << 10;

/// The log shows this much of a refusal's reason.
const MAX_REASON_CHARACTERS: usize = 200;

/// A shorter secret would occur in reasons by chance.
const MIN_QUOTED_BYTES: usize = 4;

/// The parameters as JSON for the log, without their secrets, and without `vsn`, which has its own field in the log
/// line. `None` if there are no other parameters.
pub(crate) fn params(params: &Params, redaction: &Redaction) -> Option<String> {
    let mut others = params.iter().filter(|(name, _)| *name != "vsn").peekable();
    others.peek()?;
    let json = shown(others.map(|(name, value)| (name, serde_json::json!(value))).collect(), redaction);
    Some(if json.len() <= MAX_SHOWN_BYTES { json } else { format!("{} bytes of JSON", json.len()) })
}

/// A payload without its secrets.
pub(crate) fn payload(payload: &Payload, redaction: &Redaction) -> String {
    match payload.as_json() {
        Some(json) if json.len() <= MAX_SHOWN_BYTES => shown(payload.parse().unwrap_or_default(), redaction),
        Some(json) => format!("{} bytes of JSON", json.len()),
        None => format!("{} bytes", payload.borrow().len()),
    }
}

/// Why `connect` has refused a client with these `params`.
pub(crate) fn connect_reason(result: Verdict<'_>, params: &Params, redaction: &Redaction) -> Option<String> {
    let Verdict::Refused(refusal) = result else { return None };
    let sent = params.iter().map(|(name, value)| (name, serde_json::json!(value))).collect();
    Some(reason(&refusal.logged_reason()?, &sent, redaction))
}

/// Why `join` has refused this `payload`. `None` also if the payload is too large to search for secrets.
pub(crate) fn join_reason(result: Verdict<'_>, payload: &Payload, redaction: &Redaction) -> Option<String> {
    let Verdict::Refused(refusal) = result else { return None };
    if payload.borrow().len() > MAX_SHOWN_BYTES {
        return None;
    }
    let sent: Value = payload.parse().unwrap_or_default();
    Some(reason(&refusal.logged_reason()?, &sent, redaction))
}

/// Returns the reason of a refusal as the log shows it. An application's reason may quote a secret that the client has
/// `sent`. It may also quote a token from elsewhere, such as a cookie, which can be recognized only by its form.
pub(crate) fn reason(text: &str, sent: &Value, redaction: &Redaction) -> String {
    if text.len() > MAX_SHOWN_BYTES || has_secret(text, redaction) || quotes_secret(text, sent, false, redaction) {
        return FILTERED.into();
    }
    let ends_word = |letter: char| !letter.is_ascii_alphanumeric() && !"-_.+/=%".contains(letter);
    let pieces = text.split_inclusive(ends_word).flat_map(|piece| {
        let (word, end) = piece.split_at(piece.trim_end_matches(ends_word).len());
        [if may_be_token(word) { FILTERED } else { word }, end]
    });
    pieces.flat_map(str::chars).take(MAX_REASON_CHARACTERS).collect()
}

/// Returns a topic up to its first secret: a JWT, or the value in a query such as `?token=..`. The rule for the words of
/// a reason would also hide the ids that most topics contain.
pub(crate) fn topic<'a>(topic: &'a str, redaction: &Redaction) -> Cow<'a, str> {
    // The header and the claims of a JWT are JSON objects in base64, so both begin with `eyJ`.
    let jwt_start = topic.find("eyJ").filter(|start| topic[*start..].contains(".eyJ"));
    match jwt_start.into_iter().chain(secret_value_start(topic, redaction)).min() {
        Some(start) => format!("{}{FILTERED}", &topic[..start]).into(),
        None => topic.into(),
    }
}

/// Whether `word` is long enough for a token, and is no name such as `oauth2_token_expired`.
fn may_be_token(word: &str) -> bool {
    let is_long = word.len() >= 32 || (word.len() >= 16 && word.bytes().any(|byte| byte.is_ascii_digit()));
    // A part of a name is a word in lower case, or a short word with one other character.
    let is_readable = |part: &str| match part.bytes().filter(|byte| !byte.is_ascii_lowercase()).count() {
        0 => part.len() < 16,
        1 => part.len() <= "oauth2".len(),
        _ => false,
    };
    is_long && !word.split('_').all(is_readable)
}

/// Whether `text` contains a secret part of `value`. If `is_secret` is set, all parts are secret.
fn quotes_secret(text: &str, value: &Value, is_secret: bool, redaction: &Redaction) -> bool {
    let quotes = |part: &str| is_secret && part.len() >= MIN_QUOTED_BYTES && text.contains(part);
    match value {
        Value::Object(members) => members
            .iter()
            .any(|(name, value)| quotes_secret(text, value, is_secret || redaction.is_secret(name), redaction)),
        Value::Array(items) => items.iter().any(|item| quotes_secret(text, item, is_secret, redaction)),
        Value::String(part) => quotes(part.strip_prefix("Bearer ").unwrap_or(part)),
        Value::Number(number) => quotes(&number.to_string()),
        Value::Null | Value::Bool(_) => false,
    }
}

fn shown(mut value: Value, redaction: &Redaction) -> String {
    filter(&mut value, redaction);
    value.to_string()
}

fn filter(value: &mut Value, redaction: &Redaction) {
    match value {
        Value::Object(members) => {
            for (name, value) in members {
                if redaction.is_secret(name) {
                    *value = FILTERED.into();
                } else {
                    filter(value, redaction);
                }
            }
        }
        Value::Array(items) => {
            for item in items {
                filter(item, redaction);
            }
        }
        Value::String(text) if has_secret(text, redaction) => *value = FILTERED.into(),
        _ => {}
    }
}

/// Whether a text contains a secret in the form of a query, `password=..`, or as the credentials of a URL.
fn has_secret(text: &str, redaction: &Redaction) -> bool {
    has_url_credentials(text) || secret_value_start(text, redaction).is_some()
}

/// Where the first value begins whose name suggests a secret, as in `password=..`.
fn secret_value_start(text: &str, redaction: &Redaction) -> Option<usize> {
    text.match_indices('=').find_map(|(at, _)| {
        let before = &text[..at];
        let is_of_name = |letter: char| letter.is_alphanumeric() || matches!(letter, '_' | '-' | '.' | '[' | ']');
        let name_start = before.trim_end_matches(is_of_name).len();
        redaction.is_secret(&before[name_start..]).then_some(at + 1)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_with_credentials_are_filtered() {
        let redaction = Redaction::default();
        let as_reason = |text| reason(text, &Value::Null, &redaction);
        for text in [
            "postgres://app:hunter@host",
            "cannot reach redis://:hunter@host:6379/0 now",
            "nats://hunter@host",
            "postgres://app:hun/t#er@host",
            "https://host/login?next=ftp://app:hunter@host",
        ] {
            assert_eq!(as_reason(text), FILTERED, "{text}");
            assert_eq!(shown(text.into(), &redaction), format!("{FILTERED:?}"), "{text}");
        }
        for text in ["ann@host", "https://host:8443/@ann", "http://[::1]/@ann", "see http://host or ask ann@host"] {
            assert_eq!(as_reason(text), text);
        }
        let target = "/a?db=postgres%3A%2F%2Fapp%3Ahunter%40host&mail=ann%40host".parse().unwrap();
        assert_eq!(redaction.target(&target, &[]), "/a?db=***&mail=ann%40host");
    }

    #[test]
    fn ch_a27_secrets_are_filtered() {
        let redaction = Redaction::default().with_secret("room");
        for (json, expected) in [
            (r#"{"a":1}"#, r#"{"a":1}"#),
            (r#"{"password":"x"}"#, r#"{"password":"[FILTERED]"}"#),
            (r#"{"my_password_confirmation":1}"#, r#"{"my_password_confirmation":"[FILTERED]"}"#),
            (r#"{"userToken":{"a":1}}"#, r#"{"userToken":"[FILTERED]"}"#),
            (r#"[{"user":{"TOKEN":"x","name":"y"}}]"#, r#"[{"user":{"TOKEN":"[FILTERED]","name":"y"}}]"#),
            (r#"{"room":"x","rooms":"y"}"#, r#"{"room":"[FILTERED]","rooms":"y"}"#),
            (r#"{"url":"/a?b=c&access_token=x"}"#, r#"{"url":"[FILTERED]"}"#),
            (r#"{"url":"/a?b=c","sum":"1=1"}"#, r#"{"sum":"1=1","url":"/a?b=c"}"#),
        ] {
            let value: Value = serde_json::from_str(json).unwrap();
            assert_eq!(payload(&Payload::json(&value).unwrap(), &redaction), expected);
        }
        let long = Payload::json(&"x".repeat(MAX_SHOWN_BYTES)).unwrap();
        assert_eq!(payload(&long, &redaction), "4098 bytes of JSON");
        let given = Params::parse("user[token]=x&user[name]=y&vsn=2.0.0").unwrap();
        assert_eq!(params(&given, &redaction).unwrap(), r#"{"user":{"name":"y","token":"[FILTERED]"}}"#);
    }
}
