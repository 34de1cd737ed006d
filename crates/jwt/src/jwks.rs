//! Parses JSON Web Key Sets (RFC 7517). A set may hold secrets, so no error quotes it.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey};
use serde::Deserialize;
use serde_json::{Map, Value};
use wingbeat_phoenix::PayloadError;
use wingbeat_phoenix::hooks::shorten;

use crate::key::{Key, MIN_SECRET_BYTES};

const CURVES: [&str; 3] = ["P-256", "P-384", "Ed25519"];
const ALGORITHMS: [&str; 9] = ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "EdDSA"];

/// Why a set or one of its keys cannot be used.
#[derive(Debug)]
pub enum JwkError {
    /// The secret is too short. Holds its length in bytes.
    Short(usize),
    /// The text is not JSON, or not a JSON Web Key Set.
    NoSet(serde_json::Error),
    /// The type, algorithm or use of the key is not supported. Holds its `kid`.
    Unusable(String, jsonwebtoken::errors::Error),
}

/// Returns the keys in `jwks`, which may be a key set, a list of keys, or a single key.
pub(crate) fn list(jwks: &str) -> Result<Vec<Value>, JwkError> {
    let mut json: Value = serde_json::from_str(jwks.trim_start_matches('\u{FEFF}')).map_err(JwkError::NoSet)?;
    match json.get_mut("keys").map(Value::take) {
        Some(Value::Array(keys)) => Ok(keys),
        // Providers that are written in Go may publish an empty list as `null`.
        Some(Value::Null) => Ok(Vec::new()),
        _ => match json {
            Value::Array(keys) => Ok(keys),
            key if key.get("kty").is_some() => Ok(vec![key]),
            Value::String(_) => Err(no_set("expected {\"keys\": [..]}, found a string; remove the quotes around it")),
            _ => Err(no_set("expected {\"keys\": [..]}, found JSON without a list `keys`")),
        },
    }
}

fn no_set(why: &str) -> JwkError {
    JwkError::NoSet(serde::de::Error::custom(why))
}

/// Parses a key of a set, and refuses one that is not for signatures.
pub(crate) fn read(jwk: &Value) -> Result<Key, JwkError> {
    let is_for_signatures = !is_for_encryption(jwk) && other_use(jwk).is_none();
    let jwk = normalize(jwk);
    let kid = jwk["kid"].as_str().map(str::to_owned);
    let unusable = |error| JwkError::Unusable(kid.clone().unwrap_or_default(), error);
    let explained = |why| unusable(ErrorKind::Provider(why).into());
    check_support(&jwk).map_err(explained)?;
    // The error keeps only an outline, because the errors of serde quote values, which may be secrets.
    let jwk = Jwk::deserialize(&jwk).map_err(|error| no_set(&PayloadError::Json(error).outline()))?;
    let key = DecodingKey::from_jwk(&jwk).map_err(unusable)?;
    let algorithm = check(&jwk, &key).map_err(|()| unusable(ErrorKind::UnsupportedAlgorithm.into()))?;
    let is_secret = key.family() == AlgorithmFamily::Hmac;
    let key = Key { kid: kid.clone(), algorithm, ..Key::unnamed(key) };
    match key.key.try_get_as_bytes() {
        Ok(secret) if is_secret && secret.len() < MIN_SECRET_BYTES => Err(JwkError::Short(secret.len())),
        _ if !is_for_signatures => Err(unusable(ErrorKind::InvalidKeyFormat.into())),
        _ if is_secret => Ok(key),
        _ => key.check_public().map(|()| key).map_err(explained),
    }
}

/// Keeps only the fields that define a key, so that an unexpected value in another field cannot make parsing fail. Also
/// repairs the mistakes that libraries make in numbers: base64 with padding or with the standard alphabet, and too many
/// or too few leading zeros (RFC 7518 §6.2.1.2, §6.3.1.1).
fn normalize(jwk: &Value) -> Value {
    let field = |name: &str| {
        let text = jwk[name].as_str().filter(|text| !text.is_empty())?;
        let base64url = || text.trim_end_matches('=').replace('+', "-").replace('/', "_");
        let text = match (name, jwk["crv"].as_str()) {
            ("n" | "e", _) => resize(base64url(), 0),
            ("x" | "y", Some("P-256")) => resize(base64url(), 32),
            ("x" | "y", Some("P-384")) => resize(base64url(), 48),
            ("x" | "y", _) => base64url(),
            ("alg", _) if text == "Ed25519" => "EdDSA".to_owned(),
            _ => text.to_owned(),
        };
        Some((name.to_owned(), text.into()))
    };
    ["kty", "kid", "alg", "crv", "n", "e", "x", "y", "k"].into_iter().filter_map(field).collect::<Map<_, _>>().into()
}

/// Gives a number in base64url as many leading zeros as it needs to have `min_bytes`, and no more.
fn resize(number: String, min_bytes: usize) -> String {
    let Ok(bytes) = URL_SAFE_NO_PAD.decode(&number) else { return number };
    let digits = &bytes[bytes.iter().take_while(|byte| **byte == 0).count()..];
    URL_SAFE_NO_PAD.encode([&vec![0; min_bytes.saturating_sub(digits.len())][..], digits].concat())
}

/// Fails if the curve or the algorithm of a public key is not supported. The error names it, because such a key may
/// well be valid.
fn check_support(jwk: &Value) -> Result<(), String> {
    let check = |field: &str, supported: &[&str]| {
        let Some(found) = jwk[field].as_str().filter(|found| !supported.contains(found)) else { return Ok(()) };
        Err(format!("the {field} {:?} is not supported; expected one of {}", shorten(found), supported.join(", ")))
    };
    match jwk["kty"].as_str() {
        Some("EC" | "OKP") => check("crv", &CURVES).and(check("alg", &ALGORITHMS)),
        Some("RSA") => check("alg", &ALGORITHMS),
        _ => Ok(()),
    }
}

/// Whether the `use` or the `key_ops` of a key say that it is for encryption (RFC 7517 §4.2, §4.3).
pub(crate) fn is_for_encryption(jwk: &Value) -> bool {
    let is_signing = |operation: &Value| operation == "verify" || operation == "sign";
    let operations = jwk["key_ops"].as_array().filter(|operations| !operations.is_empty());
    jwk["use"] == "enc" || operations.is_some_and(|operations| !operations.iter().any(is_signing))
}

/// Returns the `use` of a key if it is neither empty nor `sig`.
pub(crate) fn other_use(jwk: &Value) -> Option<&str> {
    jwk["use"].as_str().filter(|usage| !["", "sig"].contains(usage))
}

/// Returns the `alg` of a key, and refuses one that does not fit its type.
fn check(jwk: &Jwk, key: &DecodingKey) -> Result<Option<Algorithm>, ()> {
    let Some(algorithm) = jwk.common.key_algorithm else { return Ok(None) };
    let algorithm: Algorithm = algorithm.to_string().parse().map_err(drop)?;
    if algorithm.family() == key.family() { Ok(Some(algorithm)) } else { Err(()) }
}

/// Explains the error of [`JwkError::Unusable`].
pub fn why_unusable(error: &jsonwebtoken::errors::Error) -> String {
    match error.kind() {
        ErrorKind::UnsupportedAlgorithm => {
            "expected the kty RSA, EC, OKP or oct with all its fields, and an alg that fits it, such as ES256"
                .to_owned()
        }
        ErrorKind::InvalidKeyFormat => "expected a key for signatures, found another use or other key_ops".to_owned(),
        ErrorKind::Base64(_) => "expected base64url without padding in its fields".to_owned(),
        ErrorKind::Provider(why) => why.clone(),
        _ => error.to_string(),
    }
}
