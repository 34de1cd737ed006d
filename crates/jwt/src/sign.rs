//! Signs tokens with a secret (HS256).

use std::time::{Duration, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::hmac;
use serde::Serialize;
use serde_json::Value;
use wingbeat_base::wall_time;

use crate::error::SetupError;
use crate::verifier::check_secret;

const HEADER: &str = r#"{"typ":"JWT","alg":"HS256"}"#;

/// Signs `claims` with a secret (HS256), and returns a token that is valid for `max_age`.
///
/// ```
/// # use std::time::Duration;
/// # let secret = "a secret of at least thirty-two bytes";
/// let claims = serde_json::json!({ "sub": "7", "sid": "f3a9c1d27be04586" });
/// let token = wingbeat_jwt::sign(secret, &claims, Duration::from_secs(600))?;
/// # Ok::<_, wingbeat_jwt::SetupError>(())
/// ```
///
/// This function adds `iat` and `exp` in whole seconds, unless `claims` has them.
///
/// # Errors
/// Returns an error if [`Verifier::from_secret`](crate::Verifier::from_secret) would reject the secret, or `claims`
/// doesn't serialize to a JSON object.
pub fn sign(secret: impl AsRef<[u8]>, claims: &impl Serialize, max_age: Duration) -> Result<String, SetupError> {
    let claims = serde_json::to_value(claims);
    let claims = claims.map_err(|error| SetupError(format!("the claims cannot be serialized: {error}")))?;
    sign_json(secret.as_ref(), claims, max_age)
}

fn sign_json(secret: &[u8], mut claims: Value, max_age: Duration) -> Result<String, SetupError> {
    check_secret(secret)?;
    if !claims.is_object() {
        return Err(SetupError("expected claims that serialize to a JSON object".to_owned()));
    }
    let now = wall_time().duration_since(UNIX_EPOCH).unwrap_or_default();
    for (name, time) in [("iat", now), ("exp", now.saturating_add(max_age))] {
        if claims[name].is_null() {
            claims[name] = time.as_secs().into();
        }
    }
    let signed = format!("{}.{}", URL_SAFE_NO_PAD.encode(HEADER), URL_SAFE_NO_PAD.encode(claims.to_string()));
    let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret), signed.as_bytes());
    Ok(format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature)))
}
