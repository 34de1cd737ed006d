//! Decides who may connect, and which rights a client has in a topic.

use std::collections::HashSet;
use std::iter::repeat;
use std::ops::BitOr;
use std::sync::Once;
use std::time::{Duration, SystemTime};

use serde_json::value::RawValue;
use wingbeat::jwt::Verifier;
use wingbeat::phoenix::events;
use wingbeat::prelude::*;

use crate::claims::{ClaimNames, MAX_AHEAD, UserClaims};
use crate::rules::{Placeholders, Rights, TopicRule};

/// No rule gives rights in the topics with these prefixes: the internal topics of the nodes, and the topics of
/// Supabase's clients.
const RESERVED_PREFIXES: [&str; 3] = ["phx_", "realtime:", "private/realtime:"];

/// The token of a client's socket, and that of its join.
pub(crate) type Tokens<'a> = [Option<&'a UserClaims>; 2];

/// The keys and the rules of the server.
pub(crate) struct AccessRules {
    /// Verifies tokens. `None` if the server has only public topics, and so needs no key.
    pub(crate) verifier: Option<Verifier>,
    pub(crate) names: ClaimNames,
    /// How long a revocation lasts; `None` if revocations are turned off.
    pub(crate) revoke_for: Option<Duration>,
    /// The rules for everybody.
    pub(crate) public: Vec<TopicRule>,
    /// The rules for each valid token.
    pub(crate) allowed: Vec<TopicRule>,
    pub(crate) max_push_bytes: usize,
}

impl AccessRules {
    /// Checks the token of a socket or of a join. The log gets the cause of each refusal.
    pub(crate) async fn verify(&self, token: Option<&str>, endpoint: &EndpointHandle) -> Result<UserClaims, Refusal> {
        let no_key = || logged(Refusal::reason("this server has no key for tokens; connect without one"));
        let verified = self.verifier.as_ref().ok_or_else(no_key)?.verify::<Box<RawValue>>(token).await?;
        let claims = UserClaims::read(verified.claims.get(), &self.names, verified.expires_at);
        let claims = claims.map_err(Refusal::reason).map_err(logged)?;
        if let Some(revoke_for) = self.revoke_for {
            check_revocation(&claims, revoke_for, endpoint).await?;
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

    /// Builds the refusal that tells a client why it may not join `topic`.
    pub(crate) fn refuse_join(&self, topic: &str, tokens: Tokens<'_>) -> Refusal {
        let rules = || self.rules(tokens).filter(|(rule, _)| rule.has_rights());
        let obstacle = rules().find_map(|(rule, placeholders)| rule.obstacle(topic, placeholders));
        let why = match &obstacle {
            _ if is_reserved(topic) => "the server reserves this topic",
            _ if self.rights(topic, tokens).join => "the token is revoked for this topic",
            Some(obstacle) => obstacle,
            None if tokens.iter().all(Option::is_none) => "the topic is not public, and the client has no token",
            None => "none of the client's patterns matches",
        };
        let mut seen = HashSet::new();
        Refusal::with(json!({
            "reason": format!("missing the right join in {topic}: {why}"),
            "topic": topic,
            "right": "join",
            "patterns": Vec::from_iter(rules().map(|(rule, _)| rule.pattern()).filter(|pattern| seen.insert(*pattern))),
        }))
    }

    /// Each token fills the placeholders by itself, so that no right comes from the claims of two tokens together.
    fn rules<'a>(&'a self, tokens: Tokens<'a>) -> impl Iterator<Item = (&'a TopicRule, Placeholders<'a>)> {
        let of_token =
            |claims: &'a UserClaims| self.allowed.iter().chain(&claims.rules).zip(repeat(claims.placeholders()));
        self.public.iter().zip(repeat(Placeholders::default())).chain(tokens.into_iter().flatten().flat_map(of_token))
    }
}

async fn check_revocation(claims: &UserClaims, revoke_for: Duration, endpoint: &EndpointHandle) -> Result<(), Refusal> {
    static WARNING: Once = Once::new();
    static ADVICE: Once = Once::new();
    let sub = &*claims.sub;
    if claims.expires_at > SystemTime::now() + revoke_for + MAX_AHEAD {
        let text = "a token would outlast its revocation: let tokens expire sooner, or raise --revoke-for";
        WARNING.call_once(|| tracing::warn!(sub, ?revoke_for, "{text}"));
    }
    endpoint.check_revocation(sub, claims.issued_at).await.inspect_err(|refusal| {
        if refusal.retry_after().is_some() {
            let text = "logins wait for the revocations: if the broker cannot keep a shared log, use --revoke-for off";
            ADVICE.call_once(|| tracing::info!("{text}"));
        }
    })
}

pub(crate) fn is_reserved(topic: &str) -> bool {
    topic == events::PHOENIX || RESERVED_PREFIXES.iter().any(|prefix| topic.starts_with(prefix))
}

fn logged(refusal: Refusal) -> Refusal {
    tracing::info!(why = refusal.to_string(), "refused a JWT");
    refusal
}
