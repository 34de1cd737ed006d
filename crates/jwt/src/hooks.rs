//! Items for Wingbeat's other crates. They may change in any release.

pub use crate::error::Cause;
use crate::jwks;
pub use crate::jwks::{JwkError, why_unusable};
pub use crate::key::{Key, MIN_SECRET_BYTES};
pub use crate::object::{JsonObject, string};
pub use crate::published::{Published, read as read_published};
pub use crate::times::seconds;
pub use crate::verifier::{expires_at, verifier_from_keys, verify_and_show, verify_now};

/// Reads a set of keys. Returns the `kid` of each key, with the key or the reason why it cannot be used.
pub fn read_jwks(text: &str) -> Result<impl Iterator<Item = (Option<String>, Result<Key, JwkError>)>, JwkError> {
    Ok(jwks::list(text)?.into_iter().map(|jwk| (jwk["kid"].as_str().map(str::to_owned), jwks::read(&jwk))))
}
