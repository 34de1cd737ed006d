//! Encrypts tokens: `XCP.` and the base64 of nonce, tag and ciphertext. Phoenix.Token decrypts them, too, so the format
//! is fixed. Each token needs a new nonce.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use chacha20poly1305::{AeadInOut as _, KeyInit as _, XChaCha20Poly1305};
use serde::Serialize;
use wingbeat_base::{random_bytes, wall_time};

use super::payload::TokenPayload;
use super::sign::fits;
use super::{SignError, SignOptions, Tokens};

/// The associated data. It is the name of a former cipher, kept so that old tokens can still be decrypted.
pub(super) const ASSOCIATED_DATA: &[u8] = b"A128GCM";

/// The prefix of a token that is encrypted with XChaCha20-Poly1305.
pub(super) const PREFIX: &str = "XCP.";

/// The length of a nonce in bytes. It is so long that two random nonces are in practice never the same.
pub(super) const NONCE_BYTES: usize = 24;

impl Tokens {
    /// Encrypts `data` into a token that the client can neither read nor change.
    ///
    /// ```
    /// # let tokens = wingbeat_token::Tokens::new("a secret that only this example uses")?;
    /// let token = tokens.encrypt("invitation", "ann@example.com")?;
    /// assert_eq!(tokens.decrypt::<String>("invitation", token.as_str())?, "ann@example.com");
    /// # Ok::<_, Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// The token is valid for one day, and [`decrypt`](Self::decrypt) returns its data. As with [`sign`](Self::sign),
    /// the salt identifies the token's purpose. Each call returns a different token, even for the same data.
    ///
    /// # Errors
    /// Returns the same errors as [`sign`](Self::sign), or [`SignError::KeyBytes`] if the key length isn't 32 bytes.
    pub fn encrypt<T: Serialize + ?Sized>(&self, salt: &str, data: &T) -> Result<String, SignError> {
        self.encrypt_with(salt, data, SignOptions::DEFAULT)
    }

    /// Like [`encrypt`](Self::encrypt), but lets you set the maximum age, session and signing time.
    ///
    /// # Errors
    /// Returns the same errors as [`encrypt`](Self::encrypt), or [`SignError::SessionBytes`].
    pub fn encrypt_with<T: Serialize + ?Sized>(
        &self,
        salt: &str,
        data: &T,
        options: SignOptions,
    ) -> Result<String, SignError> {
        let payload = TokenPayload::new(data, options, wall_time())?.encode();
        self.encrypt_payload(salt, payload, random_bytes())
    }

    /// Encrypts an encoded payload. The nonce must be new, because none may be used twice with the same key.
    pub(super) fn encrypt_payload(
        &self,
        salt: &str,
        mut payload: Vec<u8>,
        nonce: [u8; NONCE_BYTES],
    ) -> Result<String, SignError> {
        let key = self.key(salt);
        let cipher = XChaCha20Poly1305::new_from_slice(&key).map_err(|_| SignError::KeyBytes(key.len()))?;
        let tag = cipher
            .encrypt_inout_detached(&nonce.into(), ASSOCIATED_DATA, payload.as_mut_slice().into())
            .expect("a payload is far shorter than the cipher's limit of 256 GiB");
        let sealed = [&nonce[..], &tag[..], &payload[..]].concat();
        let mut token = PREFIX.to_owned();
        URL_SAFE_NO_PAD.encode_string(sealed, &mut token);
        fits(token)
    }
}
