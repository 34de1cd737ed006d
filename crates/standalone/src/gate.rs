//! Decides who may connect, and which rights a client has in a topic.

use std::sync::Once;
use std::time::{Duration, SystemTime};

use wingbeat::jwt::Verifier;
use wingbeat::phoenix::events;
use wingbeat::prelude::*;

use crate::claims::{MAX_AHEAD, RawClaims, UserClaims};
use crate::rules::{Rights, TopicRule};

/// No rule gives rights in the topics with these prefixes: the internal topics of the nodes, and the topics of
/// Supabase's clients.
const RESERVED_PREFIXES: [&str; 3] = ["phx_", "realtime:", "private/realtime:"];

/// The keys and the rules of the server.
pub(crate) struct AccessRules {
    /// Verifies tokens. `None` if the server has only public topics, and so needs no key.
    pub(crate) verifier: Option<Verifier>,
    /// How long a revocation lasts; `None` if revocations are turned off.
    pub(crate) revoke_for: Option<Duration>,
    /// The rules for everybody.
    pub(crate) public: Vec<TopicRule>,
    /// The rules for each valid token.
    pub(crate) allowed: Vec<TopicRule>,
}

impl AccessRules {
    /// Checks the token of a socket or of a join. The log gets the cause of each refusal.
    pub(crate) async fn verify(&self, token: Option<&str>, endpoint: &EndpointHandle) -> Result<UserClaims, Refusal> {
        let no_key = || logged(Refusal::reason("this server has no key for tokens; connect without one"));
        let verified = self.verifier.as_ref().ok_or_else(no_key)?.verify::<RawClaims>(token).await?;
        let issued_at = verified.claims.issued_at().map_err(Refusal::reason).map_err(logged)?;
        let claims = UserClaims::read(verified.claims, verified.expires_at).map_err(Refusal::reason).map_err(logged)?;
        if let Some(revoke_for) = self.revoke_for {
            check_revocation(&claims, issued_at, revoke_for, endpoint).await?;
        }
        Ok(claims)
    }

    /// The rights in `topic` of a client whose socket has the token `of_socket`, and whose join has `of_join`.
    pub(crate) fn rights(&self, topic: &str, of_socket: Option<&UserClaims>, of_join: Option<&UserClaims>) -> Rights {
        if is_reserved(topic) {
            return Rights::default();
        }
        let sub = sub_of(of_socket);
        self.rules(of_socket, of_join).fold(Rights::default(), |rights, rule| rights | rule.rights_in(topic, sub))
    }

    /// Builds the refusal that tells a client why it may not join `topic`.
    pub(crate) fn refuse_join(
        &self,
        topic: &str,
        of_socket: Option<&UserClaims>,
        of_join: Option<&UserClaims>,
    ) -> Refusal {
        let rules = || self.rules(of_socket, of_join).filter(|rule| rule.has_rights());
        let why = match rules().find_map(|rule| rule.obstacle(topic, sub_of(of_socket))) {
            _ if is_reserved(topic) => "the server reserves this topic",
            Some(obstacle) => obstacle,
            None if of_socket.is_none() => "the topic is not public, and the client has no token",
            None => "none of the client's patterns matches",
        };
        Refusal::with(json!({
            "reason": format!("missing the right join in {topic}: {why}"),
            "topic": topic,
            "right": "join",
            "patterns": Vec::from_iter(rules().map(TopicRule::pattern)),
        }))
    }

    fn rules<'a>(
        &'a self,
        of_socket: Option<&'a UserClaims>,
        of_join: Option<&'a UserClaims>,
    ) -> impl Iterator<Item = &'a TopicRule> {
        let allowed = if of_socket.is_some() { &self.allowed[..] } else { &[] };
        let of_tokens = of_socket.into_iter().chain(of_join).flat_map(|claims| &claims.rules);
        self.public.iter().chain(allowed).chain(of_tokens)
    }
}

async fn check_revocation(
    claims: &UserClaims,
    issued_at: Option<SystemTime>,
    revoke_for: Duration,
    endpoint: &EndpointHandle,
) -> Result<(), Refusal> {
    static WARNING: Once = Once::new();
    static ADVICE: Once = Once::new();
    let sub = &*claims.sub;
    if claims.expires_at > SystemTime::now() + revoke_for + MAX_AHEAD {
        let text = "a token would outlast its revocation: let tokens expire sooner, or raise --revoke-for";
        WARNING.call_once(|| tracing::warn!(sub, ?revoke_for, "{text}"));
    }
    endpoint.check_revocation(sub, issued_at).await.inspect_err(|refusal| {
        if refusal.retry_after().is_some() {
            let text = "logins wait for the revocations: if the broker cannot keep a shared log, use --revoke-for off";
            ADVICE.call_once(|| tracing::info!("{text}"));
        }
    })
}

fn sub_of(claims: Option<&UserClaims>) -> &str {
    claims.map_or("", |claims| &claims.sub)
}

pub(crate) fn is_reserved(topic: &str) -> bool {
    topic == events::PHOENIX || RESERVED_PREFIXES.iter().any(|prefix| topic.starts_with(prefix))
}

fn logged(refusal: Refusal) -> Refusal {
    tracing::info!(why = refusal.to_string(), "refused a JWT");
    refusal
}
