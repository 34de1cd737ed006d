//! Decides who may connect, and which rights a client has in a topic.
//!
//! The code says "right" where messages and the manual say "permission": `join`, `watch`, `presence` or `send`. A
//! client has up to two tokens, one of its socket and one of its join. Its rights are the sum of what the rules give to
//! each token.

use std::collections::HashSet;
use std::iter::repeat;
use std::ops::BitOr;
use std::sync::Once;
use std::time::Duration;

use wingbeat::channels::hooks::{check_token, has_broker, with_logged_cause};
use wingbeat::jwt::Verifier;
use wingbeat::jwt::hooks::verify_and_show;
use wingbeat::phoenix::events;
use wingbeat::prelude::*;

use crate::claims::{ClaimNames, UserClaims};
use crate::rules::{Placeholders, Rights, TopicRule};

/// No rule gives rights in the topics with these prefixes: the internal topics of the nodes, and the topics of
/// Supabase's clients.
const RESERVED_PREFIXES: [&str; 3] = ["phx_", "realtime:", "private/realtime:"];

/// Without this refusal, such a token would work until its user's first logout, and never afterward.
const NO_IAT: &str = "the token's claim iat is missing: sign the time of issue, so that the token can be revoked, or \
                      start the server with --revoke-for off";

/// The token of a client's socket, and that of its join.
pub(crate) type Tokens<'a> = [Option<&'a UserClaims>; 2];

/// The keys and the rules of the server.
pub(crate) struct AccessRules {
    /// Verifies tokens. `None` if the server has only public topics, and so needs no key.
    pub(crate) verifier: Option<Verifier>,
    pub(crate) names: ClaimNames,
    /// The shortest time for which a revocation is kept; `None` if revocations are turned off.
    pub(crate) revoke_for: Option<Duration>,
    pub(crate) has_api_key: bool,
    /// The rules for everybody.
    pub(crate) public: Vec<TopicRule>,
    /// The rules for each valid token.
    pub(crate) allowed: Vec<TopicRule>,
    pub(crate) max_push_bytes: usize,
}

impl AccessRules {
    /// Checks the token of a socket or of a join. The log gets the cause of each refusal.
    pub(crate) async fn verify(&self, token: Option<&str>, endpoint: &EndpointHandle) -> Result<UserClaims, Refusal> {
        let no_key = || logged(Refusal::reason("this server has no key for tokens; connect without one"), None);
        let verifier = self.verifier.as_ref().ok_or_else(no_key)?;
        let mut signed_user = None;
        let verified = verify_and_show(verifier, token, |json| signed_user = self.names.user_in(json)).await;
        let verified = verified.map_err(|error| match &signed_user {
            // The client learns only that its token is invalid.
            Some(user) if !error.is_expired() => {
                let cause = error.to_string();
                with_logged_cause(error.into(), user, cause)
            }
            user => name_user(error.into(), user.as_deref()),
        })?;
        let json = &verified.claims;
        let claims = UserClaims::read(json, &self.names, verified.expires_at).map_err(|why| {
            let user = self.names.user_in(json);
            name_user(logged(Refusal::reason(why), user.as_deref()), user.as_deref())
        })?;
        if self.revoke_for.is_some() {
            if claims.issued_at.is_none() && (self.has_api_key || has_broker(endpoint)) {
                return Err(logged(Refusal::reason(NO_IAT), Some(&claims.sub)).with_socket_id(&claims.sub));
            }
            check_revocation(&claims, endpoint).await?;
        }
        Ok(claims)
    }

    /// The rights in `topic` of a client with these tokens.
    pub(crate) fn rights(&self, topic: &str, tokens: Tokens<'_>) -> Rights {
        if is_reserved(topic) {
            return Rights::default();
        }
        let rights = self.rules(tokens).map(|(rule, placeholders)| rule.rights_in(topic, placeholders));
        rights.fold(Rights::default(), BitOr::bitor)
    }

    /// Builds the refusal that tells a client why it may not join `topic`. `tokens` includes those that are revoked
    /// for the topic. `has_expired` recognizes a token that is only too old for the revocations that are still kept.
    pub(crate) fn refuse_join(
        &self,
        topic: &str,
        tokens: Tokens<'_>,
        has_expired: impl Fn(&UserClaims) -> bool,
    ) -> Refusal {
        let rules = || self.rules(tokens).filter(|(rule, _)| rule.has_rights());
        let obstacle = rules().find_map(|(rule, placeholders)| rule.obstacle(topic, placeholders));
        // If a token alone would allow the join, it must be revoked for this topic. The refusal names it as stale, so
        // that the client fetches a new one.
        let mut candidates = ["socket", "token"].into_iter().zip(tokens);
        let stale = candidates.find(|(_, claims)| self.rights(topic, [*claims, None]).join);
        let why = match &obstacle {
            _ if is_reserved(topic) => "the server reserves this topic",
            _ if stale.is_some_and(|(_, claims)| claims.is_some_and(&has_expired)) => "the token has expired",
            _ if stale.is_some() => "the token is revoked for this topic",
            Some(obstacle) => obstacle,
            None if tokens.iter().all(Option::is_none) => "the topic is not public, and the client has no token",
            None => "none of the client's patterns matches",
        };

        let mut seen = HashSet::new();
        let patterns: Vec<_> =
            rules().map(|(rule, _)| rule.pattern()).filter(|pattern| seen.insert(*pattern)).collect();
        let mut payload = json!({
            "reason": format!("missing the permission join in {topic}: {why}"),
            "topic": topic,
            "right": "join",
            "patterns": patterns,
        });
        if let Some((name, _)) = stale {
            payload["stale"] = name.into();
        }
        Refusal::with(payload)
    }

    /// All rules that apply to a client with these tokens, each with the values for its placeholders. Each token fills
    /// the placeholders by itself, so that no right comes from the claims of two tokens together.
    fn rules<'a>(&'a self, tokens: Tokens<'a>) -> impl Iterator<Item = (&'a TopicRule, Placeholders<'a>)> {
        let of_token =
            |claims: &'a UserClaims| self.allowed.iter().chain(&claims.rules).zip(repeat(claims.placeholders()));
        let public = self.public.iter().zip(repeat(Placeholders::default()));
        public.chain(tokens.into_iter().flatten().flat_map(of_token))
    }
}

async fn check_revocation(claims: &UserClaims, endpoint: &EndpointHandle) -> Result<(), Refusal> {
    static ADVICE: Once = Once::new();
    check_token(endpoint, &claims.sub, claims.issued_at, claims.session.as_deref()).await.inspect_err(|refusal| {
        if refusal.status().is_server_error() {
            let text = "logins wait for the revocations: if the broker cannot keep a shared log, use --revoke-for off";
            ADVICE.call_once(|| tracing::warn!("{text}"));
        }
    })
}

pub(crate) fn is_reserved(topic: &str) -> bool {
    topic == events::PHOENIX || RESERVED_PREFIXES.iter().any(|prefix| topic.starts_with(prefix))
}

fn logged(refusal: Refusal, socket_id: Option<&str>) -> Refusal {
    tracing::info!(why = refusal.to_string(), socket_id, "refused a JWT");
    refusal
}

/// `user` must come from a token whose signature is valid.
fn name_user(refusal: Refusal, user: Option<&str>) -> Refusal {
    match user {
        Some(user) => refusal.with_socket_id(user),
        None => refusal,
    }
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use serde_json::Value;

    use super::*;

    fn allowing(pattern: &str) -> AccessRules {
        let allowed = vec![TopicRule::of_server(pattern, Rights::JOIN).unwrap()];
        let names = ClaimNames::new("sub", &allowed);
        AccessRules {
            verifier: None,
            names,
            revoke_for: None,
            has_api_key: false,
            public: Vec::new(),
            allowed,
            max_push_bytes: 0,
        }
    }

    fn token(rules: &AccessRules, mut claims: Value) -> UserClaims {
        claims["sub"] = json!("7");
        UserClaims::read(&claims.to_string(), &rules.names, SystemTime::now()).unwrap()
    }

    #[test]
    fn a_claim_in_a_pattern_opens_only_its_own_topics() {
        let many = Vec::from_iter(0..1_000);
        let url = "https://example.com/org";
        for (pattern, claims, open, closed) in [
            ("org:{org}:*", json!({ "org": "a" }), "org:a: org:a:x:y", "org:a org:ab:x org:b:x org:{org}:x"),
            ("org:{org}", json!({ "org": 12 }), "org:12", "org:1 org:123 org:12:x org:7"),
            ("org:{org}", json!({ "org": "*" }), "org:*", "org:a"),
            ("org:{org}", json!({ "org": "{sub}" }), "org:{sub}", "org:7"),
            ("org:{org}:*", json!({ "org": "a:b" }), "", "org:a:b:x org:a:x org:b:x"),
            ("org:{org}", json!({}), "", "org: org:null org:{org}"),
            ("org:{org}", json!({ "org": ["a", "", 2, ["c"]] }), "org:a org:2", "org: org:c org:a:2"),
            ("org:{org}", json!({ "org": [true, null, 1.5, -1, {}] }), "", "org:true org:null org:1.5 org:-1 org:{}"),
            ("org:{o.id}", json!({ "o": { "id": "a" }, "id": "b" }), "org:a", "org:b"),
            ("org:{o.id}", json!({ "o": { "id": "a" }, "o.id": "b" }), "org:b", "org:a"),
            ("org:{o.id}", json!({ "o": r#"{"id":"a"}"# }), "", "org:a"),
            ("org:{o.id}", json!({ "o": "a" }), "", "org:a"),
            ("org:{https://example.com/org}", json!({ url: "a" }), "org:a", "org:b"),
            ("org:{https://example.com/org.id}", json!({ url: { "id": "a" } }), "org:a", "org:b"),
            ("g:{cognito:groups}:{sub}", json!({ "cognito:groups": ["a", "b"] }), "g:a:7 g:b:7", "g:a:8 g:7:a"),
            ("x:{a}:{b}", json!({ "a": "1", "b": "2" }), "x:1:2", "x:2:1 x:1:1"),
            ("x:{a}:{b}:{a}:{b}", json!({ "a": many, "b": many }), "x:999:0:5:999", "x:999:999:999:1000"),
            ("x:{org}", json!({ "org": "a", "topics": { "y:{org}": ["join"] } }), "y:{org}", "y:a"),
            ("*", json!({ "topics": { "phoenix": ["join"], "a": ["join"] } }), "a a:b", "7 phoenix phx_a:b realtime:a"),
        ] {
            let rules = allowing(pattern);
            let token = token(&rules, claims);
            for (topics, expected) in [(open, Rights::JOIN), (closed, Rights::default())] {
                for topic in topics.split_whitespace() {
                    assert_eq!(rules.rights(topic, [Some(&token), None]), expected, "{pattern} in {topic}");
                    assert_eq!(rules.rights(topic, [None, None]), Rights::default());
                }
            }
        }
    }

    #[test]
    fn the_rights_of_two_tokens_add_up_but_their_claims_do_not() {
        let rules = allowing("org:{org}:{role}");
        let of_socket = token(&rules, json!({ "org": "a", "role": "guest", "topics": { "doc:1": ["send"] } }));
        let of_join =
            token(&rules, json!({ "org": "b", "role": "admin", "topics": { "doc:*": ["presence", "join"] } }));
        let rights = |topic| rules.rights(topic, [Some(&of_socket), Some(&of_join)]);
        assert_eq!(["org:a:guest", "org:b:admin", "org:a:admin"].map(|topic| rights(topic).join), [true, true, false]);
        assert_eq!(rights("doc:1"), Rights { join: true, watch: true, presence: true, send: true });
        assert_eq!(rights("doc:2"), Rights { join: true, watch: true, presence: true, send: false });
        assert_eq!(rights("doc:1") | rights("doc:1"), rights("doc:1"));
    }

    #[test]
    fn a_token_from_before_the_cutoff_is_stale_but_not_called_revoked() {
        let rules = allowing("team:*");
        let token = token(&rules, json!({}));
        for (has_expired, why) in [(true, "the token has expired"), (false, "the token is revoked for this topic")] {
            let refusal = rules.refuse_join("team:1", [Some(&token), None], |_| has_expired);
            let payload: Value = refusal.payload().unwrap().parse().unwrap();
            assert_eq!(payload["reason"], format!("missing the permission join in team:1: {why}"));
            assert_eq!(payload["stale"], "socket");
        }
    }

    #[test]
    fn a_refusal_names_its_cause() {
        for (pattern, topic, expected) in [
            ("org:{org}", "org:a", "claim org is missing"),
            ("org:{org}", "doc:1", "none of the client's patterns"),
            ("*", "lobby", "only topics with a colon"),
            ("*", "realtime:a", "reserves"),
        ] {
            let rules = allowing(pattern);
            let refusal = rules.refuse_join(topic, [Some(&token(&rules, json!({}))), None], |_| false);
            assert!(refusal.to_string().contains(expected), "{refusal}");
        }
    }
}
