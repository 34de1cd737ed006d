//! Checks the claims in tokens for the standalone server: a rule gives rights only in the topics that match its
//! pattern.

use std::time::UNIX_EPOCH;

use crate::claims::{ClaimNames, UserClaims};
use crate::presence::{ClientState, MAX_META_BYTES, MemberMeta};
use crate::rules::{Rights, TopicRule};

/// The input: a topic, a line break, and the claims of a token. The topic also serves as a pattern of the server,
/// and the claims as the payload of `phx_presence`.
pub fn rights(data: &[u8]) {
    let Some((topic, json)) = str::from_utf8(data).ok().and_then(|text| text.split_once('\n')) else { return };
    if let Ok(state) = ClientState::read(Some(json)) {
        assert!(MemberMeta { info: "{}".into(), state }.to_json().get().len() <= MAX_META_BYTES);
    }
    let allowed = ["org:{o.id}:*", topic].map(|pattern| TopicRule::of_server(pattern, Rights::JOIN));
    let allowed = Vec::from_iter(allowed.into_iter().flatten());
    let claims = match UserClaims::read(json, &ClaimNames::new("sub", &allowed), UNIX_EPOCH) {
        Ok(claims) => claims,
        Err(why) => return assert!(why.len() < 2_000, "an error repeats little"),
    };
    let opens = |rule: &&TopicRule| rule.rights_in(topic, claims.placeholders()).join;
    for rule in allowed.iter().filter(opens).filter(|rule| rule.claim_names().next().is_some()) {
        assert_eq!(topic.split(':').next(), rule.pattern().split(':').next(), "no claim chooses the first segment");
    }
    let sub = &*claims.sub;
    for rule in claims.rules.iter().filter(opens) {
        assert!(!rule.pattern().contains("{sub}") || !(sub.is_empty() || sub.contains(':')));
        match rule.pattern().strip_suffix('*') {
            Some(prefix) => assert!(topic.starts_with(&prefix.replace("{sub}", sub))),
            None => assert_eq!(topic, rule.pattern().replace("{sub}", sub)),
        }
    }
}
