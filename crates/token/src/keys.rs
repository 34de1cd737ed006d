//! Derives a key for each salt from the secret, with PBKDF2, and caches it. The defaults are those of Phoenix.Token:
//! with other keys, neither server accepts the tokens of the other.

use std::collections::HashMap;
use std::num::{NonZeroU16, NonZeroU32};
use std::sync::Arc;

use parking_lot::RwLock;
use pbkdf2::pbkdf2_hmac;
use sha2::{Sha256, Sha384, Sha512};

/// How many derived keys are cached. Salts are constants in the program, so there are usually only a few. Beyond this
/// limit, a key is derived again each time.
const MAX_CACHED_KEYS: usize = 64;

/// The hash function that PBKDF2 uses to derive keys. It doesn't affect the signature's hash function.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum KeyDigest {
    /// SHA-256, the default.
    Sha256,
    /// SHA-384.
    Sha384,
    /// SHA-512.
    Sha512,
}

/// Options for deriving a key from the secret and the salt.
///
/// The defaults match those of Phoenix.Token. If you've changed Phoenix's key derivation options, such as
/// `key_iterations`, set the same values here and pass them to
/// [`Tokens::with_key_options`](crate::Tokens::with_key_options).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct KeyOptions {
    pub(crate) digest: KeyDigest,
    pub(crate) iterations: NonZeroU32,
    pub(crate) key_bytes: NonZeroU16,
}

impl KeyOptions {
    /// The default options: SHA-256, 1,000 rounds and 32-byte keys.
    pub const DEFAULT: Self = Self {
        digest: KeyDigest::Sha256,
        iterations: NonZeroU32::new(1000).unwrap(),
        key_bytes: NonZeroU16::new(32).unwrap(),
    };

    /// Sets the hash function of PBKDF2. Default: SHA-256.
    #[must_use]
    pub const fn with_digest(self, digest: KeyDigest) -> Self {
        Self { digest, ..self }
    }

    /// Sets the number of PBKDF2 rounds. Default: 1000.
    #[must_use]
    pub const fn with_iterations(self, iterations: NonZeroU32) -> Self {
        Self { iterations, ..self }
    }

    /// Sets the length of the key in bytes. Default: 32.
    #[must_use]
    pub const fn with_key_bytes(self, key_bytes: NonZeroU16) -> Self {
        Self { key_bytes, ..self }
    }
}

impl Default for KeyOptions {
    fn default() -> Self {
        Self::DEFAULT
    }
}

/// Keys by the salt and settings that they were derived with.
type DerivedKeys = HashMap<(Box<str>, KeyOptions), Arc<[u8]>>;

/// The secret, and the keys that were derived from it.
pub(super) struct TokenKeys {
    secret: Box<[u8]>,
    /// The cache of derived keys. It is read for each token, and written once for each salt.
    derived: RwLock<DerivedKeys>,
}

impl TokenKeys {
    pub(super) fn new(secret: &[u8]) -> Self {
        Self { secret: secret.into(), derived: RwLock::default() }
    }

    pub(super) fn derive(&self, salt: &str, options: KeyOptions) -> Arc<[u8]> {
        let name = (Box::from(salt), options);
        // A panic cannot leave a wrong key in this cache, because each entry is inserted complete. `Tokens` relies on
        // that when it declares itself unwind safe.
        if let Some(key) = self.derived.read().get(&name) {
            return Arc::clone(key);
        }
        let key: Arc<[u8]> = derive(&self.secret, salt.as_bytes(), options).into();
        let mut derived = self.derived.write();
        if derived.len() < MAX_CACHED_KEYS {
            derived.insert(name, Arc::clone(&key));
        }
        key
    }
}

fn derive(secret: &[u8], salt: &[u8], options: KeyOptions) -> Vec<u8> {
    let mut key = vec![0; usize::from(options.key_bytes.get())];
    let rounds = options.iterations.get();
    match options.digest {
        KeyDigest::Sha256 => pbkdf2_hmac::<Sha256>(secret, salt, rounds, &mut key),
        KeyDigest::Sha384 => pbkdf2_hmac::<Sha384>(secret, salt, rounds, &mut key),
        KeyDigest::Sha512 => pbkdf2_hmac::<Sha512>(secret, salt, rounds, &mut key),
    }
    key
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ch_k1_derives_the_known_keys() {
        assert_eq!(
            hex(&derive(b"password", b"salt", KeyOptions::DEFAULT)),
            "632c2812e46d4604102ba7618e9d6d7d2f8128f6266b4a03264d2a0460b7dcb3"
        );
        assert_eq!(
            hex(&derive("abcdefgh".repeat(8).as_bytes(), b"user socket", KeyOptions::DEFAULT)),
            "d3f12b5b79f2122342c5c52cb5d451bb588e5c5af0a7c73cf6a90cc45b397d80"
        );
    }

    #[test]
    fn ch_k1_keeps_a_key_and_bounds_the_table() {
        let keys = TokenKeys::new(b"a secret that is long enough");
        let options = KeyOptions::DEFAULT.with_iterations(NonZeroU32::MIN);
        assert!(Arc::ptr_eq(&keys.derive("salt", options), &keys.derive("salt", options)));
        for salt in 0..2 * MAX_CACHED_KEYS {
            keys.derive(&salt.to_string(), options);
        }
        assert_eq!(keys.derived.read().len(), MAX_CACHED_KEYS);
        assert_eq!(keys.derive("127", options), keys.derive("127", options));
    }

    fn hex(bytes: &[u8]) -> String {
        bytes.iter().map(|byte| format!("{byte:02x}")).collect()
    }
}
