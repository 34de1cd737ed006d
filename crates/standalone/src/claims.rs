//! Reads the claims of a token whose signature is verified. An error names the claim, and goes to the client and the
//! log.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::Deserialize;
use serde_json::value::RawValue;

use crate::rules::{Rights, TopicRule};

const MAX_PATTERNS: usize = 100;

/// The limits of the claims `sub` and `info`, in bytes. They become the key and the meta of the user's presence.
const MAX_SUB_BYTES: usize = 255;
const MAX_INFO_BYTES: usize = 4 << 10;

/// How far a token's `iat` may be in the future, because the signer's clock may be ahead. It needs a limit, because a
/// revocation applies only to the tokens that were issued before it.
pub(crate) const MAX_AHEAD: Duration = Duration::from_secs(60);

/// The latest accepted `exp`. A later value must be in milliseconds by mistake, and its token would never expire.
const LATEST_EXPIRY: Duration = Duration::from_secs(100_000_000_000);

/// The claims as the token has them. `null` counts as missing.
#[derive(Deserialize)]
pub(crate) struct RawClaims {
    sub: Option<Box<RawValue>>,
    iat: Option<Box<RawValue>>,
    info: Option<Box<RawValue>>,
    topics: Option<Box<RawValue>>,
}

/// The checked claims of a token: its user, its expiry, and the rules that give the user rights in topics.
pub(crate) struct UserClaims {
    pub(crate) sub: Box<str>,
    pub(crate) expires_at: SystemTime,
    /// The claim `info`: a JSON object, which becomes the meta of the user's presence.
    pub(crate) info: Option<Box<RawValue>>,
    pub(crate) rules: Box<[TopicRule]>,
}

impl RawClaims {
    /// Parses the claim `iat`. It is not a field of `UserClaims`, because only the check for revocations needs it, so a
    /// connection need not keep it.
    pub(crate) fn issued_at(&self) -> Result<Option<SystemTime>, String> {
        self.iat.as_ref().map(|iat| issued_at(iat.get())).transpose().map_err(named("iat"))
    }
}

impl UserClaims {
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

/// Parses the claim `sub`, a string or a number. A number keeps its digits as text: as floats, two large ids could
/// become the same.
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

fn rules(json: &str) -> Result<Box<[TopicRule]>, String> {
    let topics: BTreeMap<String, &RawValue> =
        serde_json::from_str(json).map_err(|_| unexpected(r#"an object such as {"doc:*": ["join"]}"#, json))?;
    if topics.len() > MAX_PATTERNS {
        return Err(format!("expected at most {MAX_PATTERNS} patterns, found {}", topics.len()));
    }
    let rule = |(pattern, rights): (String, &RawValue)| {
        let names: Vec<String> = serde_json::from_str(rights.get())
            .map_err(|_| unexpected(r#"a list of strings as rights, such as ["join"]"#, rights.get()))?;
        TopicRule::new(&pattern, Rights::parse(names)?)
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
