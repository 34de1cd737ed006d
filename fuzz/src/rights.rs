//! Checks the claims in tokens for the standalone server: a rule gives rights only in the topics that match its
//! pattern.

use std::time::UNIX_EPOCH;

use crate::claims::{RawClaims, UserClaims};

/// The input: a topic, a line break, and the claims of a token.
pub fn rights(data: &[u8]) {
    let Some((topic, json)) = str::from_utf8(data).ok().and_then(|text| text.split_once('\n')) else { return };
    let Ok(raw) = serde_json::from_str::<RawClaims>(json) else { return };
    let _ = raw.issued_at();
    let UserClaims { sub, rules, .. } = match UserClaims::read(raw, UNIX_EPOCH) {
        Ok(claims) => claims,
        Err(why) => return assert!(why.len() < 2_000, "an error repeats little"),
    };
    for rule in rules.iter().filter(|rule| rule.rights_in(topic, &sub).join) {
        assert!(!rule.pattern().contains("{sub}") || !(sub.is_empty() || sub.contains(':')));
        match rule.pattern().strip_suffix('*') {
            Some(prefix) => assert!(topic.starts_with(&prefix.replace("{sub}", &sub))),
            None => assert_eq!(topic, rule.pattern().replace("{sub}", &sub)),
        }
    }
}
