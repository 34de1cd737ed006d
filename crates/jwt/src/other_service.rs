//! Recognizes tokens that were issued for another service, and says how the page gets the right one.
//!
//! The claims that this file reads may be forged. They change only the text of a refusal.

use serde_json::Value;

use crate::error::Cause;
use crate::expected::ExpectedClaims;
use crate::object::JsonObject;
use crate::token::UnverifiedToken;

const GRAPH_AUDIENCES: [&str; 2] = ["00000003-0000-0000-c000-000000000000", "https://graph.microsoft.com"];

/// Only Graph can verify the signature of such a token.
const FOR_GRAPH: &str = "it is probably a token for Microsoft Graph: the page must request a scope of your own API";

/// Adds to the `cause` of a refusal what the token shows of its purpose.
pub(crate) fn explain(cause: Cause, token: &UnverifiedToken<'_>, expected: &ExpectedClaims) -> Cause {
    let Some(claims) = token.parts.claims() else { return cause };
    let is_for_graph = token.has_nonce || GRAPH_AUDIENCES.contains(&only_audience(&claims).trim_end_matches('/'));
    let advise = |cause: &Cause| match cause {
        _ if is_for_graph => FOR_GRAPH,
        Cause::Issuer(_) => about_issuer(&claims, expected),
        _ => about_audience(&claims, expected),
    };
    match &cause {
        Cause::Issuer(why) => Cause::Issuer(format!("{why}; {}", advise(&cause))),
        // Without an accepted audience, the cause already names the remedy.
        Cause::Audience(why) if !expected.audiences.is_empty() => Cause::Audience(format!("{why}; {}", advise(&cause))),
        Cause::Signature | Cause::WrongAlgorithm(_) | Cause::UnknownKey(_) => match expected.check_parties(&claims) {
            Err(mismatch) => Cause::OtherService(format!("{cause}, and {mismatch}; {}", advise(&mismatch))),
            Ok(()) if is_for_graph => Cause::OtherService(format!("{cause}; {FOR_GRAPH}")),
            Ok(()) => cause,
        },
        _ => cause,
    }
}

fn about_issuer(claims: &JsonObject<'_>, expected: &ExpectedClaims) -> &'static str {
    let found = claims.text("iss").unwrap_or_default();
    let accepts = |is_like: &dyn Fn(&str) -> bool| expected.issuers.iter().any(|issuer| is_like(issuer));
    if accepts(&|issuer| issuer.trim_end_matches('/') == found.trim_end_matches('/')) {
        "they differ only in the slash at the end"
    } else if found.starts_with("https://sts.windows.net/") && accepts(&|issuer| issuer.ends_with("/v2.0")) {
        "it is a version 1 token of Entra ID: set requestedAccessTokenVersion to 2 in the manifest of your API"
    } else {
        "it is probably from another provider or tenant, or the page reaches the provider by another address"
    }
}

fn about_audience(claims: &JsonObject<'_>, expected: &ExpectedClaims) -> &'static str {
    let audience = only_audience(claims);
    let client_id = claims.text("client_id");
    if audience.ends_with("/userinfo") {
        "it is only for the provider's userinfo endpoint: the page must request a token for the audience of your API"
    } else if audience == "account" {
        "it is probably a token of Keycloak: add a mapper of the type Audience for your API"
    } else if claims.raw("aud").is_none() && client_id.is_some_and(|id| expected.audiences.iter().any(|own| *own == id))
    {
        "it has the audience in client_id, as those of Cognito do: use --audience-claim or Verifier::with_audience_claim"
    } else {
        "it was probably issued for another service: the page must request a token for your API"
    }
}

/// The token's `aud` if it names exactly one audience; otherwise empty.
fn only_audience(claims: &JsonObject<'_>) -> String {
    let audience = match claims.get("aud") {
        Some(Value::Array(mut list)) if list.len() == 1 => list.pop(),
        other => other,
    };
    if let Some(Value::String(audience)) = audience { audience } else { String::new() }
}
