//! The keys that verify signatures, and how a token selects among them.

use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, DecodingKeyKind};
use ring::hmac;

/// The shortest allowed secret, in bytes: as long as the hash of HS256 (RFC 7518 §3.2).
pub const MIN_SECRET_BYTES: usize = 32;

/// A secret or a public key, with the `kid` that selects it.
#[derive(Clone)]
pub struct Key {
    pub(crate) kid: Option<String>,
    /// The only algorithm for which the key is meant, if its set names one.
    pub(crate) algorithm: Option<Algorithm>,
    pub(crate) key: DecodingKey,
    /// A secret in the form that HS256 needs. Preparing it takes almost as long as verifying a token.
    pub(crate) hs256: Option<hmac::Key>,
}

impl Key {
    /// Creates a key without `kid` for HS256, HS384 and HS512.
    ///
    /// # Panics
    ///
    /// Panics if `secret` is empty. Check it against [`MIN_SECRET_BYTES`] first.
    pub fn secret(secret: &[u8]) -> Self {
        let key = DecodingKey::from_secret(secret).expect("the caller has checked the length");
        Self { hs256: Some(hmac::Key::new(hmac::HMAC_SHA256, secret)), ..Self::unnamed(key) }
    }

    pub(crate) fn unnamed(key: DecodingKey) -> Self {
        Self { kid: None, algorithm: None, key, hs256: None }
    }

    /// Checks that [`signature`](crate::signature) can use this public key. Without this check, an unusable key would
    /// only show as a wrong signature on every token. The error says what was expected.
    pub(crate) fn check_public(&self) -> Result<(), String> {
        match (self.key.family(), self.key.kind()) {
            (AlgorithmFamily::Rsa, DecodingKeyKind::RsaModulusExponent { n, .. }) => {
                let bits = n.len() * 8 - n.first().map_or(0, |byte| byte.leading_zeros() as usize);
                // The crate `ring` rounds the size of a key up to whole bytes, so this check does the same.
                let fits = (2048..=8192).contains(&bits.next_multiple_of(8));
                if fits { Ok(()) } else { Err(format!("expected an RSA key of 2048 to 8192 bits, found {bits} bits")) }
            }
            (AlgorithmFamily::Ec, DecodingKeyKind::SecretOrDer(point)) => match (point.first(), point.len()) {
                (Some(4), 65 | 97) => Ok(()),
                (_, bytes) => Err(format!("expected an uncompressed point on P-256 or P-384, found {bytes} bytes")),
            },
            (AlgorithmFamily::Ed, DecodingKeyKind::SecretOrDer(point)) => match point.len() {
                32 => Ok(()),
                bytes => Err(format!("expected an Ed25519 key of 32 bytes, found {bytes} bytes")),
            },
            _ => Err("expected a public key, found a secret, with which anybody could sign".to_owned()),
        }
    }
}
