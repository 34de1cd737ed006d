//! The claims that a token must have: its times, its issuer and its audience (RFC 7519 §4.1).

use std::time::{Duration, SystemTime};

use serde_json::Value;

use crate::error::Cause;
use crate::kind;
use crate::object::JsonObject;
use crate::times;

/// The end of the year 9999, which `SystemTime` can hold on every system. A later `exp` counts as this time.
const LATEST_SECONDS: i64 = 253_402_300_799;

/// The longest leeway, which is the allowed difference between clocks. Even with this leeway added, the expiry of a
/// token fits into `SystemTime` on every system.
const MAX_LEEWAY_SECONDS: u64 = u32::MAX as u64;

/// How much of a wrong issuer or audience an error shows. Issuers are long URLs that often differ only at the end.
const SHOWN_CHARACTERS: usize = 200;

#[derive(Clone, Debug)]
pub(crate) struct ExpectedClaims {
    /// The accepted values of `iss`. If the list is empty, any issuer is accepted.
    pub(crate) issuers: Vec<String>,
    /// The accepted audiences. If the list is empty, only tokens without an audience are accepted.
    pub(crate) audiences: Vec<String>,
    /// The claim that names the audience, usually `aud`. With `None`, the audience is not checked.
    pub(crate) audience_claim: Option<String>,
    /// The name of a claim that every token must have, with a string as its value.
    pub(crate) text_claim: Option<&'static str>,
    leeway: Duration,
}

impl ExpectedClaims {
    pub(crate) fn new() -> Self {
        Self {
            issuers: Vec::new(),
            audiences: Vec::new(),
            audience_claim: Some("aud".to_owned()),
            text_claim: None,
            leeway: Duration::ZERO,
        }
    }

    /// Sets the leeway, rounded up to whole seconds, so that [`times::check`] and [`times::end`] agree on when a token
    /// expires.
    pub(crate) fn set_leeway(&mut self, leeway: Duration) {
        let seconds = leeway.as_secs().saturating_add(u64::from(leeway.subsec_nanos() > 0));
        self.leeway = Duration::from_secs(seconds.min(MAX_LEEWAY_SECONDS));
    }

    /// Checks the claims of a token at the time `now`. Returns the time at which the token expires, including the
    /// leeway.
    pub(crate) fn check(&self, claims: &JsonObject<'_>, now: SystemTime) -> Result<SystemTime, Cause> {
        kind::check_claims(claims)?;
        self.check_parties(claims)?;
        if let Some(claim) = self.text_claim
            && claims.text(claim).is_none()
        {
            return Err(Cause::RequiredClaim(format!("expected a string as {claim}")));
        }
        self.check_times(claims.get("exp").as_ref(), claims.get("nbf").as_ref(), now)
    }

    /// Checks that a token is valid at the time `now`, and returns when it expires.
    pub(crate) fn check_times(
        &self,
        exp: Option<&Value>,
        nbf: Option<&Value>,
        now: SystemTime,
    ) -> Result<SystemTime, Cause> {
        let no_time = |name| format!("expected seconds of Unix time as {name}");
        let exp = exp.filter(|exp| !exp.is_null());
        let exp =
            exp.ok_or_else(|| Cause::RequiredClaim("expected an exp, found none; a token must expire".to_owned()))?;
        let exp = times::seconds(exp).ok_or_else(|| Cause::RequiredClaim(no_time("exp")))?.min(LATEST_SECONDS);
        let nbf = nbf.filter(|nbf| !nbf.is_null());
        let nbf = nbf.map(|nbf| times::seconds(nbf).ok_or_else(|| Cause::Claims(no_time("nbf")))).transpose()?;
        times::check(exp, nbf, self.leeway, now)?;
        times::end(exp, self.leeway).ok_or_else(|| Cause::RequiredClaim(no_time("exp")))
    }

    /// Checks who has issued a token, and for whom.
    pub(crate) fn check_parties(&self, claims: &JsonObject<'_>) -> Result<(), Cause> {
        self.check_issuer(claims.get("iss").as_ref())?;
        let Some(claim) = &self.audience_claim else { return Ok(()) };
        self.check_audience(claim, claims.get(claim).as_ref())
    }

    fn check_issuer(&self, found: Option<&Value>) -> Result<(), Cause> {
        if self.issuers.is_empty() || found.is_some_and(|found| is_among(found, &self.issuers)) {
            return Ok(());
        }
        Err(Cause::Issuer(format!("expected iss in {:?}, found {}", self.issuers, show(found))))
    }

    fn check_audience(&self, claim: &str, found: Option<&Value>) -> Result<(), Cause> {
        let named = match found {
            None | Some(Value::Null) => &[],
            Some(Value::Array(list)) => &list[..],
            Some(one) => std::slice::from_ref(one),
        };
        let audiences = &self.audiences;
        if (named.is_empty() && audiences.is_empty()) || named.iter().any(|found| is_among(found, audiences)) {
            return Ok(());
        }
        // RFC 7519 §4.1.3: a recipient that the audience does not name must refuse the token.
        Err(Cause::Audience(match audiences[..] {
            [] => format!(
                "expected no {claim}, found {}; accept it with Verifier::with_audience or --audience",
                show(found)
            ),
            _ => format!("expected {claim} in {audiences:?}, found {}", show(found)),
        }))
    }
}

fn is_among(found: &Value, accepted: &[String]) -> bool {
    accepted.iter().any(|accepted| found == accepted)
}

/// Returns the start of a claim as JSON in ASCII, which cannot break a line of the log.
pub(crate) fn show(found: Option<&Value>) -> String {
    let Some(found) = found else { return "none".to_owned() };
    let printable = |letter: char| if letter == ' ' || letter.is_ascii_graphic() { letter } else { '?' };
    found.to_string().chars().take(SHOWN_CHARACTERS).map(printable).collect()
}

#[cfg(test)]
mod tests {
    use std::time::UNIX_EPOCH;

    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use serde_json::json;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(7519), ..ProptestConfig::default() })]

        #[test]
        fn a_token_is_refused_from_the_very_time_that_it_expires_at(exp in 1e3..1e13f64, leeway_ms in 0..200_000u64) {
            let mut expected = ExpectedClaims::new();
            expected.set_leeway(Duration::from_millis(leeway_ms));
            let json = json!({ "exp": exp }).to_string();
            let claims = JsonObject::parse(&json).unwrap();
            let end = expected.check(&claims, UNIX_EPOCH).unwrap();
            prop_assert_eq!(expected.check(&claims, end - Duration::from_micros(1)).ok(), Some(end));
            prop_assert!(matches!(expected.check(&claims, end), Err(Cause::Expired(_))));
        }
    }
}
