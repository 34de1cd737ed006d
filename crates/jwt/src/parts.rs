//! Splits a token into its claims and its signature (RFC 7515 §7.1).

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::Algorithm;
use ring::hmac;

use crate::key::Key;
use crate::object::JsonObject;
use crate::signature;

/// The decoded parts of a token that is not verified yet.
pub(crate) struct TokenParts<'a> {
    /// The header and the claims, as they were signed.
    signed: &'a str,
    /// Empty if the claims are not text.
    pub(crate) claims_json: String,
    signature: Vec<u8>,
}

impl<'a> TokenParts<'a> {
    /// Splits and decodes a token. Returns `None` unless the header is followed by two parts in base64url.
    pub(crate) fn split(token: &'a str) -> Option<Self> {
        let (signed, signature) = token.rsplit_once('.')?;
        let (_, claims) = signed.split_once('.')?;
        let decode = |part: &str| URL_SAFE_NO_PAD.decode(part).ok();
        let claims_json = String::from_utf8(decode(claims)?).unwrap_or_default();
        Some(Self { signed, claims_json, signature: decode(signature)? })
    }

    /// Whether `key` has signed the token with `algorithm`.
    pub(crate) fn is_signed_by(&self, key: &Key, algorithm: Algorithm) -> bool {
        match (algorithm, &key.hs256) {
            (Algorithm::HS256, Some(secret)) => hmac::verify(secret, self.signed.as_bytes(), &self.signature).is_ok(),
            _ => signature::is_valid(algorithm, &key.key, self.signed.as_bytes(), &self.signature),
        }
    }

    /// Parses the claims; `None` if they are not a JSON object.
    pub(crate) fn claims(&self) -> Option<JsonObject<'_>> {
        JsonObject::parse(&self.claims_json)
    }
}
