//! Refuses tokens that are not meant for a login (RFC 8725 §3.11, §3.12). A provider signs them with the same keys, and
//! often with the same issuer and audience.
//!
//! The lists name what is refused, because issuers give their login tokens all sorts of types, or none.

use crate::error::Cause;
use crate::object::JsonObject;

/// The values of the header's `typ` that show that a token is not for a login.
const OTHER_TYPES: [&str; 6] = [
    "logout+jwt",              // OpenID Connect Back-Channel Logout §2.4
    "secevent+jwt",            // RFC 8417
    "oauth-authz-req+jwt",     // RFC 9101
    "dpop+jwt",                // RFC 9449
    "token-introspection+jwt", // RFC 9701
    "rt+jwt",                  // refresh tokens
];

/// Claims with which Keycloak and common libraries mark refresh tokens.
const REFRESH_CLAIMS: [(&str, &str); 5] =
    [("typ", "Refresh"), ("typ", "Offline"), ("type", "refresh"), ("token_type", "refresh"), ("token_use", "refresh")];

/// Every logout token has this key in its claim `events`. The check needs the key, because a logout token may have no
/// `typ`.
const LOGOUT_EVENT: &str = "http://schemas.openid.net/event/backchannel-logout";

/// Refuses a header whose `typ` is one of `OTHER_TYPES`. `typ` is a media type, so letter case and the prefix
/// `application/` are ignored (RFC 7515 §4.1.9).
pub(crate) fn check_type(typ: &str) -> Result<(), Cause> {
    let subtype = match typ.split_once('/') {
        Some((top, subtype)) if top.eq_ignore_ascii_case("application") => subtype,
        _ => typ,
    };
    match OTHER_TYPES.iter().find(|other| other.eq_ignore_ascii_case(subtype)) {
        Some(other) => Err(Cause::Kind(format!("a token of the typ {other}"))),
        None => Ok(()),
    }
}

pub(crate) fn check_claims(claims: &JsonObject<'_>) -> Result<(), Cause> {
    if claims.get("events").is_some_and(|events| events.get(LOGOUT_EVENT).is_some()) {
        return Err(Cause::Kind("a logout token".to_owned()));
    }
    for (name, mark) in REFRESH_CLAIMS {
        if claims.text(name).is_some_and(|found| found.eq_ignore_ascii_case(mark)) {
            return Err(Cause::Kind(format!("a refresh token: its {name} is {mark}")));
        }
    }
    Ok(())
}
