//! Parses JSON Web Key Sets (RFC 7517). A set may hold secrets, so no error quotes it.

use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{AlgorithmFamily, DecodingKey};
use serde::Deserialize;
use serde_json::Value;
use wingbeat_phoenix::PayloadError;

use crate::keys::{KeyError, MIN_SECRET_BYTES};

/// Returns the keys of a set, of a list, or the one key that `jwks` is.
pub(crate) fn list(jwks: &str) -> Result<Vec<Value>, KeyError> {
    let mut json: Value = serde_json::from_str(jwks.trim_start_matches('\u{FEFF}')).map_err(KeyError::NoSet)?;
    match json.get_mut("keys").map_or(Value::Null, Value::take) {
        Value::Array(keys) => Ok(keys),
        _ => match json {
            Value::Array(keys) => Ok(keys),
            key if key.get("kty").is_some() => Ok(vec![key]),
            Value::String(_) => Err(no_set("expected {\"keys\": [..]}, found a string; remove the quotes around it")),
            _ => Err(no_set("expected {\"keys\": [..]}, found JSON without a list `keys`")),
        },
    }
}

fn no_set(why: &str) -> KeyError {
    KeyError::NoSet(serde::de::Error::custom(why))
}

/// Parses a key of a set. Returns it with its `kid`.
pub(crate) fn read(jwk: &Value) -> Result<(Option<String>, DecodingKey), KeyError> {
    // The errors of serde quote values, which may be secrets.
    let jwk = Jwk::deserialize(jwk).map_err(|error| no_set(&PayloadError::Json(error).outline()))?;
    let kid = jwk.common.key_id.clone();
    let unusable = |error| KeyError::Unusable(kid.clone().unwrap_or_default(), error);
    let key = DecodingKey::from_jwk(&jwk).map_err(unusable)?;
    check(&jwk, &key).map_err(|()| unusable(unsupported()))?;
    match key.try_get_as_bytes() {
        Ok(secret) if key.family() == AlgorithmFamily::Hmac && secret.len() < MIN_SECRET_BYTES => {
            Err(KeyError::Short(secret.len()))
        }
        _ => Ok((kid, key)),
    }
}

/// Refuses a key whose `alg` does not fit its type.
fn check(jwk: &Jwk, key: &DecodingKey) -> Result<(), ()> {
    let Some(algorithm) = jwk.common.key_algorithm else { return Ok(()) };
    let algorithm: jsonwebtoken::Algorithm = algorithm.to_string().parse().map_err(drop)?;
    if algorithm.family() == key.family() { Ok(()) } else { Err(()) }
}

fn unsupported() -> jsonwebtoken::errors::Error {
    jsonwebtoken::errors::ErrorKind::UnsupportedAlgorithm.into()
}
