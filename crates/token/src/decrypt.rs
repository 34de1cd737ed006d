//! Decrypts tokens of this server and of Phoenix.Token: with XChaCha20-Poly1305, or with the AES-GCM of plug_crypto 1.
//!
//! **The tag is checked before anything is decoded**, in constant time, by the ciphers themselves.

use aes_gcm::aead::consts::U12;
use aes_gcm::{Aes128Gcm, Aes256Gcm, AesGcm, aes::Aes192};
use base64::Engine as _;
use chacha20poly1305::{AeadInOut, KeyInit, XChaCha20Poly1305};
use serde::de::DeserializeOwned;

use super::encrypt::{ASSOCIATED_DATA, NONCE_BYTES, PREFIX};
use super::payload::TokenPayload;
use super::verify::{BASE64, verify_age};
use super::{Dated, MAX_TOKEN_BYTES, TokenError, Tokens, VerifyOptions};

/// How a token of plug_crypto 1 begins: `A128GCM` in base64.
const LEGACY_PREFIX: &str = "QTEyOEdDTQ.";

/// The length of the authentication tag in bytes, with either cipher.
const TAG_BYTES: usize = 16;

/// The length of an AES-GCM nonce in bytes.
const LEGACY_NONCE_BYTES: usize = 12;

/// The associated data with which plug_crypto 1 encrypts the key inside a token. plug_crypto leaves it empty.
const LEGACY_WRAP_DATA: &[u8] = b"";

impl Tokens {
    /// Decrypts a token that was encrypted with this salt, and returns its data.
    ///
    /// The token can come from [`encrypt`](Self::encrypt) or from Phoenix.Token, including the format of plug_crypto 1.
    ///
    /// # Errors
    /// Returns the same errors as [`verify`](Self::verify). A token that is signed but not encrypted is
    /// [`Invalid`](TokenError::Invalid).
    pub fn decrypt<'t, T: DeserializeOwned>(
        &self,
        salt: &str,
        token: impl Into<Option<&'t str>>,
    ) -> Result<T, TokenError> {
        self.decrypt_with(salt, token, VerifyOptions::DEFAULT)
    }

    /// Like [`decrypt`](Self::decrypt), but lets you set the maximum age, current time and leeway.
    ///
    /// # Errors
    /// Returns the same errors as [`decrypt`](Self::decrypt).
    pub fn decrypt_with<'t, T: DeserializeOwned>(
        &self,
        salt: &str,
        token: impl Into<Option<&'t str>>,
        options: VerifyOptions,
    ) -> Result<T, TokenError> {
        verify_age(self.decrypt_payload(salt, token.into())?, options)?.into_data()
    }

    /// Like [`decrypt_with`](Self::decrypt_with), but also returns the token's signing time, expiry time and session.
    ///
    /// # Errors
    /// Returns the same errors as [`decrypt`](Self::decrypt).
    pub fn decrypt_dated<'t, T: DeserializeOwned>(
        &self,
        salt: &str,
        token: impl Into<Option<&'t str>>,
        options: VerifyOptions,
    ) -> Result<Dated<T>, TokenError> {
        verify_age(self.decrypt_payload(salt, token.into())?, options)?.into_dated()
    }

    /// Decrypts and decodes a token, without checking its age.
    pub(super) fn decrypt_payload(&self, salt: &str, token: Option<&str>) -> Result<TokenPayload, TokenError> {
        let token = token.ok_or(TokenError::Missing)?;
        if token.len() > MAX_TOKEN_BYTES {
            return Err(TokenError::Invalid);
        }
        let payload = match (token.strip_prefix(PREFIX), token.strip_prefix(LEGACY_PREFIX)) {
            (Some(sealed), _) => open(&self.key(salt), sealed),
            (None, Some(parts)) => open_legacy(&self.key(salt), parts, LEGACY_WRAP_DATA, ASSOCIATED_DATA),
            (None, None) => None,
        };
        TokenPayload::decode(&payload.ok_or(TokenError::Invalid)?).map_err(|_| TokenError::Invalid)
    }
}

/// Decrypts a token with nonce, tag and ciphertext in one piece of base64.
fn open(key: &[u8], sealed: &str) -> Option<Vec<u8>> {
    let sealed = BASE64.decode(sealed).ok()?;
    let (nonce, sealed) = sealed.split_first_chunk::<NONCE_BYTES>()?;
    let (tag, ciphertext) = sealed.split_first_chunk::<TAG_BYTES>()?;
    let cipher = XChaCha20Poly1305::new_from_slice(key).ok()?;
    let mut payload = ciphertext.to_vec();
    cipher.decrypt_inout_detached(nonce.into(), ASSOCIATED_DATA, payload.as_mut_slice().into(), tag.into()).ok()?;
    Some(payload)
}

/// Decrypts a token of plug_crypto 1. It has four parts in base64: a key for only this token, encrypted with `key`,
/// then nonce, ciphertext and tag.
pub(super) fn open_legacy(key: &[u8], parts: &str, wrap_data: &[u8], data: &[u8]) -> Option<Vec<u8>> {
    let mut parts = parts.split('.').map(|part| BASE64.decode(part).ok());
    let mut part = || parts.next().flatten();
    let wrapped = part()?;
    let nonce = part()?;
    let ciphertext = part()?;
    let tag = part()?;
    if parts.next().is_some() {
        return None;
    }
    let (wrapped, wrap_nonce) = wrapped.split_last_chunk()?;
    let (wrapped_key, wrap_tag) = wrapped.split_last_chunk()?;
    let key = open_gcm(key, wrap_nonce, wrap_data, wrapped_key, wrap_tag)?;
    open_gcm(&key, nonce.as_slice().try_into().ok()?, data, &ciphertext, tag.as_slice().try_into().ok()?)
}

/// Decrypts AES-GCM. The length of the key determines the cipher.
fn open_gcm(
    key: &[u8],
    nonce: &[u8; LEGACY_NONCE_BYTES],
    associated_data: &[u8],
    ciphertext: &[u8],
    tag: &[u8; TAG_BYTES],
) -> Option<Vec<u8>> {
    let mut plain = ciphertext.to_vec();
    let nonce = nonce.into();
    let tag = tag.into();
    let buffer = plain.as_mut_slice().into();
    match key.len() {
        16 => Aes128Gcm::new_from_slice(key).ok()?.decrypt_inout_detached(nonce, associated_data, buffer, tag),
        24 => {
            AesGcm::<Aes192, U12>::new_from_slice(key).ok()?.decrypt_inout_detached(nonce, associated_data, buffer, tag)
        }
        32 => Aes256Gcm::new_from_slice(key).ok()?.decrypt_inout_detached(nonce, associated_data, buffer, tag),
        _ => return None,
    }
    .ok()?;
    Some(plain)
}
