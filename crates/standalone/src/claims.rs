//! Reads the claims of a token whose signature is verified. An error names the claim, and goes to the client and the log.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::Deserialize;
use serde_json::value::RawValue;

use crate::rules::{Rights, Rule};

const MAX_PATTERNS: usize = 100;

/// The limits of a presence's key and meta, in bytes.
const MAX_SUB_BYTES: usize = 255;
const MAX_INFO_BYTES: usize = 4 << 10;

/// How far the signer's clock may be ahead. No revocation would apply to a token with a much later `iat`.
pub(crate) const MAX_AHEAD: Duration = Duration::from_secs(60);

/// A later `exp` is in milliseconds by mistake, and its token would never expire.
const LATEST_EXPIRY: Duration = Duration::from_secs(100_000_000_000);

/// The claims as the token has them. `null` counts as missing.
#[derive(Deserialize)]
pub(crate) struct RawClaims {
    sub: Option<Box<RawValue>>,
    iat: Option<Box<RawValue>>,
    info: Option<Box<RawValue>>,
    topics: Option<Box<RawValue>>,
}

/// The user of a token, and the rules that it brings.
pub(crate) struct Claims {
    pub(crate) sub: Box<str>,
    pub(crate) expires_at: SystemTime,
    /// A JSON object.
    pub(crate) info: Option<Box<RawValue>>,
    pub(crate) rules: Box<[Rule]>,
}

impl RawClaims {
    /// Only the check of a token needs this time, so a connection does not keep it.
    pub(crate) fn issued_at(&self) -> Result<Option<SystemTime>, String> {
        self.iat.as_ref().map(|iat| issued_at(iat.get())).transpose().map_err(named("iat"))
    }
}

impl Claims {
    pub(crate) fn read(raw: RawClaims, expires_at: SystemTime) -> Result<Self, String> {
        if expires_at > UNIX_EPOCH + LATEST_EXPIRY {
            return Err(named("exp")("expected seconds since 1970, found milliseconds".into()));
        }
        Ok(Self {
            sub: sub(raw.sub.as_deref().map_or("", RawValue::get)).map_err(named("sub"))?,
            expires_at,
            info: raw.info.map(info).transpose().map_err(named("info"))?,
            rules: raw
                .topics
                .map(|topics| rules(topics.get()))
                .transpose()
                .map_err(named("topics"))?
                .unwrap_or_default(),
        })
    }
}

/// A number keeps its digits: as a float, two large ids could become the same.
fn sub(json: &str) -> Result<Box<str>, String> {
    let sub: Box<str> = match json {
        "" => return Err("expected the id of the user, found none".into()),
        digits if digits.bytes().all(|byte| byte.is_ascii_digit()) => digits.into(),
        _ => serde_json::from_str(json).map_err(|_| unexpected("a string, or a number of only digits", json))?,
    };
    check_size(&sub, MAX_SUB_BYTES).map(|()| sub)
}

fn issued_at(json: &str) -> Result<SystemTime, String> {
    let since_1970 = json.parse().ok().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    let since_1970 = since_1970.ok_or_else(|| unexpected("seconds since 1970", json))?;
    let time = UNIX_EPOCH.checked_add(since_1970).filter(|time| *time <= SystemTime::now() + MAX_AHEAD);
    time.ok_or_else(|| format!("expected seconds since 1970, found {}, which is in the future", since_1970.as_secs()))
}

fn info(json: Box<RawValue>) -> Result<Box<RawValue>, String> {
    if !json.get().starts_with('{') {
        return Err(unexpected("an object", json.get()));
    }
    check_size(json.get(), MAX_INFO_BYTES).map(|()| json)
}

fn rules(json: &str) -> Result<Box<[Rule]>, String> {
    let topics: BTreeMap<String, &RawValue> =
        serde_json::from_str(json).map_err(|_| unexpected(r#"an object such as {"doc:*": ["join"]}"#, json))?;
    if topics.len() > MAX_PATTERNS {
        return Err(format!("expected at most {MAX_PATTERNS} patterns, found {}", topics.len()));
    }
    let rule = |(pattern, rights): (String, &RawValue)| {
        let names: Vec<String> = serde_json::from_str(rights.get())
            .map_err(|_| unexpected(r#"a list of strings as rights, such as ["join"]"#, rights.get()))?;
        Rule::new(&pattern, Rights::parse(names)?)
    };
    topics.into_iter().map(rule).collect()
}

fn named(claim: &str) -> impl Fn(String) -> String {
    move |why| format!("the token's claim {claim} is invalid: {why}")
}

fn check_size(text: &str, max_bytes: usize) -> Result<(), String> {
    if text.len() > max_bytes {
        Err(format!("expected at most {max_bytes} bytes, found {}", text.len()))
    } else {
        Ok(())
    }
}

fn unexpected(expected: &str, json: &str) -> String {
    format!("expected {expected}, found {}", wingbeat::phoenix::shorten(json))
}
