//! Signed and encrypted tokens in the Phoenix.Token format, so Wingbeat and Phoenix accept each other's tokens.
//!
//! Tokens signed with HS384 or HS512 are also accepted. In a token from Phoenix, integers can be up to 128 bits wide,
//! pids and references are decoded as bytes, atoms as strings, and `nil` as `None`. Wingbeat never writes map keys as
//! atoms, so match on string keys in Elixir.
//!
//! - **A token carries its own lifetime**: the signature covers the signing time and the maximum age.
//! - **The signature or tag is verified before anything is decoded**, in constant time.
//! - **Keys are derived once per salt** and stored in a bounded cache.
//! - **Terms are plain data**: a function in a token is rejected, and an atom is only a string.
//!
//! Signing follows these steps, and verification reverses them:
//! `data → Term → payload (data, signed_at, max_age) → external term format → base64 → HMAC`. Encryption ends with
//! `XChaCha20-Poly1305 → base64` instead.

#![cfg_attr(docsrs, feature(doc_cfg))]

#[cfg(feature = "encrypted-tokens")]
mod decrypt;
#[cfg(feature = "encrypted-tokens")]
mod encrypt;
#[allow(missing_docs, reason = "only the hidden module `hooks` exports it")]
mod etf;
#[cfg(feature = "__fuzzing")]
#[doc(hidden)]
pub mod fuzzing;
#[doc(hidden)]
pub mod hooks;
mod keys;
mod payload;
mod sign;
mod terms;
mod validity;
mod verify;
#[cfg(not(feature = "encrypted-tokens"))]
mod without_encryption;

#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

pub use keys::{KeyDigest, KeyOptions};
pub use sign::{SignError, SignOptions};
pub use validity::Validity;
pub use verify::{Dated, TokenError, VerifyOptions};

use keys::TokenKeys;

/// The minimum length of a `secret_key_base`: 20 bytes.
pub const MIN_SECRET_BYTES: usize = 20;

/// The maximum length of a token that can be created or accepted: 64 KiB.
pub const MAX_TOKEN_BYTES: usize = 64 * 1024;

/// How long a token is valid by default: one day.
const DEFAULT_MAX_AGE: MaxAge = MaxAge::Within(Duration::from_hours(24));

/// Signs, verifies, encrypts and decrypts tokens with one `secret_key_base`.
///
/// ```
/// # use wingbeat_token::{Tokens, TokenError};
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let tokens = Tokens::new("a secret of sixty-four bytes or so, made once and kept")?;
/// let token = tokens.sign("user socket", &42)?;
/// assert_eq!(tokens.verify::<u64>("user socket", token.as_str()), Ok(42));
/// assert_eq!(tokens.verify::<u64>("another salt", token.as_str()), Err(TokenError::Invalid));
/// # Ok(())
/// # }
/// ```
///
/// Cloning is cheap, because all clones share the derived keys.
#[derive(Clone)]
pub struct Tokens {
    keys: Arc<TokenKeys>,
    key_options: KeyOptions,
}

impl Tokens {
    /// Creates a `Tokens` from a secret.
    ///
    /// The secret's bytes are used for key derivation exactly as given. They aren't decoded from base64 first.
    ///
    /// # Errors
    /// Returns [`SecretError::TooShort`] if the secret is shorter than [`MIN_SECRET_BYTES`].
    pub fn new(secret_key_base: impl AsRef<[u8]>) -> Result<Self, SecretError> {
        let secret = secret_key_base.as_ref();
        if secret.len() < MIN_SECRET_BYTES {
            return Err(SecretError::TooShort(secret.len()));
        }
        Ok(Self { keys: Arc::new(TokenKeys::new(secret)), key_options: KeyOptions::DEFAULT })
    }

    /// Returns a `Tokens` with the same secret but different key derivation options.
    ///
    /// The server that signs a token and the server that verifies it must use the same options.
    #[must_use]
    pub fn with_key_options(&self, key_options: KeyOptions) -> Self {
        Self { keys: Arc::clone(&self.keys), key_options }
    }

    fn key(&self, salt: &str) -> Arc<[u8]> {
        self.keys.derive(salt, self.key_options)
    }
}

/// Does not show the secret.
impl fmt::Debug for Tokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tokens").field("key_options", &self.key_options).finish_non_exhaustive()
    }
}

/// How long a token is valid after it was signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MaxAge {
    /// The token is valid for this duration. With zero, it is never valid.
    Within(Duration),
    /// The token never expires. You can invalidate it only by changing the secret or the salt.
    Infinite,
}

impl From<Duration> for MaxAge {
    fn from(duration: Duration) -> Self {
        Self::Within(duration)
    }
}

/// The error returned when the configured secret can't be used.
#[derive(Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SecretError {
    /// The secret is shorter than [`MIN_SECRET_BYTES`]. The value is its length.
    #[error("secret key base is {0} bytes long, at least {MIN_SECRET_BYTES} are needed")]
    TooShort(usize),
}

wingbeat_base::debug_as_sentence!(SecretError);
