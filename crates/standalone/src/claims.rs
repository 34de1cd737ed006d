//! Reads the claims of a token whose signature is verified. An error names the claim, and goes to the client and the
//! log.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde_json::value::RawValue;
use wingbeat::jwt::hooks::{JsonObject, string};

use crate::rules::{ClaimValues, Placeholders, Rights, SUB, TopicRule};

const MAX_PATTERNS: usize = 100;

/// The limits of the user's id and of `info`, in bytes. They become the key and the meta of the user's presence.
pub(crate) const MAX_SUB_BYTES: usize = 255;
pub(crate) const MAX_INFO_BYTES: usize = 4 << 10;

/// How far a token's `iat` may be in the future, because the signer's clock may be ahead. It needs a limit, because a
/// revocation applies only to the tokens that were issued before it.
const MAX_AHEAD: Duration = Duration::from_secs(60);

/// The latest accepted `exp`. A later value must be in milliseconds by mistake, and its token would never expire.
const LATEST_EXPIRY: Duration = Duration::from_secs(100_000_000_000);

/// The claims that the options of the server name.
pub(crate) struct ClaimNames {
    /// The claim with the id of the user.
    pub(crate) user: Box<str>,
    in_patterns: BTreeSet<Arc<str>>,
}

/// The checked claims of a token: its user, its times, and the rules that give the user rights in topics.
pub(crate) struct UserClaims {
    /// The id of the user, from whichever claim holds it.
    pub(crate) sub: Box<str>,
    pub(crate) issued_at: Option<SystemTime>,
    /// The claim `sid`, if it is a string or a number. A token without one is safe, because each logout revokes it.
    pub(crate) session: Option<Box<str>>,
    pub(crate) expires_at: SystemTime,
    pub(crate) rules: Box<[TopicRule]>,
    rare: Option<Box<RareClaims>>,
}

/// The claims that many servers do not use. They are boxed to save memory, because each connection keeps its claims.
struct RareClaims {
    info: Option<Box<RawValue>>,
    in_patterns: Box<[ClaimValues]>,
}

impl ClaimNames {
    pub(crate) fn new(user: &str, rules: &[TopicRule]) -> Self {
        Self { user: user.into(), in_patterns: rules.iter().flat_map(TopicRule::claim_names).map(Arc::from).collect() }
    }

    /// The id of the user in `json`, the object with all claims of a token.
    pub(crate) fn user_in(&self, json: &str) -> Option<Box<str>> {
        user_id(find(&JsonObject::parse(json)?, &self.user)).ok()
    }
}

impl UserClaims {
    /// `json` is the object with all claims of a token.
    pub(crate) fn read(json: &str, names: &ClaimNames, expires_at: SystemTime) -> Result<Self, String> {
        let claims = JsonObject::parse(json).ok_or("the token's claims are invalid: expected a JSON object")?;
        let sub = only(&claims, SUB)?;
        let iat = only(&claims, "iat")?;
        let sid = only(&claims, "sid")?;
        let info = only(&claims, "info")?;
        let topics = only(&claims, "topics")?;
        if expires_at > UNIX_EPOCH + LATEST_EXPIRY {
            return Err(named("exp")("expected seconds since 1970, found milliseconds".into()));
        }
        let user = if *names.user == *SUB { sub } else { find(&claims, &names.user) };
        Ok(Self {
            sub: user_id(user).map_err(named(&names.user))?,
            issued_at: iat.map(|iat| issued_at(iat.get())).transpose().map_err(named("iat"))?,
            session: sid.and_then(text).filter(|sid| !sid.is_empty()),
            expires_at,
            rare: RareClaims::read(&claims, info, names)?,
            rules: topics.map(as_map).map(rules).transpose().map_err(named("topics"))?.unwrap_or_default(),
        })
    }

    pub(crate) fn placeholders(&self) -> Placeholders<'_> {
        Placeholders { sub: &self.sub, claims: self.rare.as_ref().map_or(&[], |rare| &rare.in_patterns) }
    }

    /// The claim `info`: a JSON object, which becomes the meta of the user's presence.
    pub(crate) fn info(&self) -> Option<&RawValue> {
        self.rare.as_ref()?.info.as_deref()
    }
}

impl RareClaims {
    /// Returns `None` if the token has no `info`, and no pattern names a claim.
    fn read(
        claims: &JsonObject<'_>,
        raw_info: Option<&RawValue>,
        names: &ClaimNames,
    ) -> Result<Option<Box<Self>>, String> {
        let info = raw_info.map(as_map).map(info).transpose().map_err(named("info"))?;
        let in_patterns: Box<[_]> = names.in_patterns.iter().map(|name| values(claims, name)).collect();
        if info.is_none() && in_patterns.is_empty() {
            return Ok(None);
        }
        Ok(Some(Box::new(Self { info, in_patterns })))
    }
}

/// Finds a claim with a fixed name. `null` counts as missing.
fn only<'a>(claims: &JsonObject<'a>, name: &str) -> Result<Option<&'a RawValue>, &'static str> {
    let mut values = claims.all(name);
    let first = values.next();
    if values.next().is_some() {
        return Err("the token's claims are invalid: expected each claim only once");
    }
    Ok(first.filter(|value| value.get() != "null"))
}

/// Finds a claim in `object`. A dot in `name` leads into a nested object, but it can also be a part of a key, as in
/// `https://example.com/org`. The longest key that the object has decides.
fn find<'a>(object: &JsonObject<'a>, name: &str) -> Option<&'a RawValue> {
    let mut keys = std::iter::successors(Some(name), |key| Some(key.rsplit_once('.')?.0));
    let (key, value) = keys.find_map(|key| Some((key, object.raw(key)?)))?;
    match name[key.len()..].strip_prefix('.') {
        Some(inner_name) => find(&JsonObject::parse(value.get())?, inner_name),
        None => Some(value),
    }
}

/// Reads a claim that a pattern names: one value, or a list. A value that cannot be a segment of a topic is
/// ignored: it gives no right, but the token stays valid.
fn values(claims: &JsonObject<'_>, name: &Arc<str>) -> ClaimValues {
    let listed = find(claims, name).map(|claim| serde_json::from_str(claim.get()).unwrap_or_else(|_| vec![claim]));
    ClaimValues::new(name.clone(), listed.into_iter().flatten().filter_map(text))
}

fn user_id(claim: Option<&RawValue>) -> Result<Box<str>, String> {
    let claim = claim.ok_or("expected the id of the user, found none; --user-claim names the claim that has it")?;
    let id = text(claim).ok_or_else(|| unexpected("a string, or a number of only digits", claim.get()))?;
    check_size(&id, MAX_SUB_BYTES)?;
    Ok(id)
}

/// Reads a string or a number. A number keeps its digits as text: as floats, two large ids could become the same.
fn text(json: &RawValue) -> Option<Box<str>> {
    match json.get() {
        digits if digits.bytes().all(|byte| byte.is_ascii_digit()) => Some(digits.into()),
        // Half a surrogate pair would become U+FFFD, so two ids could become the same.
        escaped if escaped.contains('\\') => serde_json::from_str(escaped).ok(),
        _ => string(json).map(Box::from),
    }
}

/// Returns the text of `json`, but `{}` for an empty list, because PHP writes an empty map as `[]`.
fn as_map(json: &RawValue) -> &str {
    if json.get().trim_start_matches('[').trim_start() == "]" { "{}" } else { json.get() }
}

fn issued_at(json: &str) -> Result<SystemTime, String> {
    let since_1970 = json.parse().ok().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    let since_1970 = since_1970.ok_or_else(|| unexpected("seconds since 1970", json))?;
    let time = UNIX_EPOCH.checked_add(since_1970).filter(|time| *time <= wingbeat_base::wall_time() + MAX_AHEAD);
    time.ok_or_else(|| format!("expected seconds since 1970, found {}, which is in the future", since_1970.as_secs()))
}

fn info(json: &str) -> Result<Box<RawValue>, String> {
    let object = match RawValue::from_string(json.to_owned()) {
        Ok(object) if json.starts_with('{') => object,
        _ => return Err(unexpected("an object", json)),
    };
    check_size(json, MAX_INFO_BYTES)?;
    Ok(object)
}

fn rules(json: &str) -> Result<Box<[TopicRule]>, String> {
    let topics: BTreeMap<String, &RawValue> =
        serde_json::from_str(json).map_err(|_| unexpected(r#"an object such as {"doc:*": ["join"]}"#, json))?;
    if topics.len() > MAX_PATTERNS {
        return Err(format!("expected at most {MAX_PATTERNS} patterns, found {}", topics.len()));
    }
    let rule = |(pattern, rights): (String, &RawValue)| {
        let names: Vec<String> = serde_json::from_str(rights.get())
            .map_err(|_| unexpected(r#"a list of strings as permissions, such as ["join"]"#, rights.get()))?;
        TopicRule::of_token(&pattern, Rights::parse(names)?)
    };
    topics.into_iter().map(rule).collect()
}

/// Returns a function that puts the name of a claim before an error.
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
    format!("expected {expected}, found {}", wingbeat::phoenix::hooks::shorten(json))
}

#[cfg(test)]
mod tests {
    use serde_json::{Map, json};

    use super::*;

    /// Returns the id of the user, or the error.
    fn read(user_claim: &str, json: &str, expires_at: SystemTime) -> String {
        let claims = UserClaims::read(json, &ClaimNames::new(user_claim, &[]), expires_at);
        claims.map_or_else(|why| why, |claims| format!("user {}", claims.sub))
    }

    #[test]
    fn only_the_chosen_claim_names_the_user() {
        for (user_claim, json, expected) in [
            ("sub", r#"{"sub":"7","user_id":8}"#, "user 7"),
            ("sub", r#"{"sub":"7","sub":"8"}"#, "only once"),
            ("user_id", r#"{"sub":7.5,"user_id":8}"#, "user 8"),
            ("user_id", r#"{"sub":"7"}"#, "claim user_id is invalid: expected the id"),
            ("user_id", r#"{"sub":"7","user_id":null}"#, "found null"),
            ("user_id", r#"{"user_id":["7"]}"#, "expected a string"),
            ("user.id", r#"{"user":{"id":"9"}}"#, "user 9"),
        ] {
            assert!(read(user_claim, json, UNIX_EPOCH).contains(expected), "{user_claim} in {json}");
        }
    }

    #[test]
    fn each_claim_has_its_form_and_its_limit() {
        let now = UNIX_EPOCH.elapsed().unwrap().as_secs();
        let topics = |count| Map::from_iter((0..count).map(|n| (format!("doc:{n}"), json!(["join"]))));
        for (claim, good, bad) in [
            ("sub", json!("x".repeat(255)), json!("x".repeat(256))),
            ("iat", json!(now + 50), json!(now + 600)),
            ("info", json!({ "n": "x".repeat(4088) }), json!({ "n": "x".repeat(4089) })),
            ("info", json!([]), json!([[]])),
            ("topics", json!([]), json!(["doc:1"])),
            ("topics", json!(topics(100)), json!(topics(101))),
            ("topics", json!({ "doc:{": ["join"] }), json!({ "doc:1": ["write"] })),
        ] {
            let with = |value| read("sub", &json!({ "sub": "7", claim: value }).to_string(), UNIX_EPOCH);
            assert!(with(good).starts_with("user "), "{claim}");
            assert!(with(bad).contains(&format!("claim {claim} is invalid: expected")), "{claim}");
        }
        assert_eq!(read("sub", r#"{"sub":7}"#, UNIX_EPOCH + LATEST_EXPIRY), "user 7");
        assert!(read("sub", r#"{"sub":7}"#, UNIX_EPOCH + 2 * LATEST_EXPIRY).contains("milliseconds"));
    }
}
