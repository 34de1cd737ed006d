//! Reads the claims that decide whether a token is revoked: `iat` and `sid`.
//!
//! An unusable claim counts as missing. That is safe, because every revocation of its user then applies to the token.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde_json::Value;
use wingbeat_channels::token::Validity;

use crate::object::JsonObject;

/// How far `iat` may be in the future, because the issuer's clock may be ahead. Without a limit, no revocation would
/// ever apply to a token whose `iat` is in milliseconds.
const MAX_AHEAD: Duration = Duration::from_secs(60);

pub(crate) fn read(claims: &JsonObject<'_>, expires_at: SystemTime, now: SystemTime) -> Validity {
    let issued_at = claims.get("iat").and_then(time).filter(|issued_at| *issued_at <= now + MAX_AHEAD);
    let session = match claims.get("sid") {
        Some(Value::String(text)) => Some(text),
        Some(Value::Number(number)) if number.is_u64() => Some(number.to_string()),
        _ => None,
    };
    Validity::new(issued_at, Some(expires_at), session.as_deref())
}

fn time(seconds: Value) -> Option<SystemTime> {
    UNIX_EPOCH.checked_add(Duration::try_from_secs_f64(seconds.as_f64()?).ok()?)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_unusable_claim_counts_as_missing() {
        let at = |seconds| UNIX_EPOCH + Duration::from_secs_f64(seconds);
        for (claims, issued_at, session) in [
            (json!({}), None, None),
            (json!({ "iat": 900, "sid": "abc" }), Some(900.0), Some("abc")),
            (json!({ "iat": 900.5, "sid": 7 }), Some(900.5), Some("7")),
            (json!({ "iat": 1060, "sid": "" }), Some(1060.0), None),
            (json!({ "iat": 1061, "sid": "a".repeat(256) }), None, None),
            (json!({ "iat": -1, "sid": 1.5 }), None, None),
            (json!({ "iat": "900", "sid": null }), None, None),
            (json!({ "iat": 1e300, "sid": ["abc"] }), None, None),
        ] {
            let validity = read(&JsonObject::parse(&claims.to_string()).unwrap(), at(2000.0), at(1000.0));
            assert_eq!(validity, Validity::new(issued_at.map(at), Some(at(2000.0)), session), "{claims}");
        }
    }
}
