//! The keys that verify signatures, and how a token selects among them.

use jsonwebtoken::{AlgorithmFamily, DecodingKey};

/// The shortest allowed secret, in bytes: as long as the hash of HS256 (RFC 7518 §3.2).
pub const MIN_SECRET_BYTES: usize = 32;

/// A secret or a public key, with the `kid` that selects it.
#[derive(Clone)]
pub struct Key {
    pub(crate) kid: Option<String>,
    pub(crate) key: DecodingKey,
}

impl Key {
    /// Creates a key without `kid` for HS256, HS384 and HS512.
    pub fn secret(secret: &[u8]) -> Self {
        Self { kid: None, key: DecodingKey::from_secret(secret) }
    }
}

/// Returns the keys of `family` that can verify a token: the one that its `kid` names, or else all without `kid`.
pub fn select<'a>(
    keys: impl Iterator<Item = &'a Key> + Clone,
    kid: Option<&str>,
    family: AlgorithmFamily,
) -> impl Iterator<Item = &'a Key> {
    let keys = keys.filter(move |key| key.key.family() == family);
    let named = keys.clone().find(|key| kid.is_some() && key.kid.as_deref() == kid);
    named.into_iter().chain(keys.filter(move |key| named.is_none() && key.kid.is_none()))
}
