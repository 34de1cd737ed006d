//! The keys of a project. The verifier of `wingbeat-jwt` checks tokens with them; this file adds API keys and the error
//! texts of Supabase Realtime.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::{Header, decode_header};
use ring::hmac;
use serde::Serialize;
use subtle::ConstantTimeEq as _;
use wingbeat_jwt::Verifier;
use wingbeat_jwt::hooks::{self, Cause, JwkError, Key};

use crate::claims::Claims;

/// The shortest allowed secret, in bytes: as long as the hash of HS256 (RFC 7518 §3.2).
pub const MIN_SECRET_BYTES: usize = hooks::MIN_SECRET_BYTES;

/// The secret, public keys and API keys that the server uses to authenticate clients.
#[derive(Clone)]
pub struct Keys {
    secret: Option<Key>,
    /// The keys of a set, with the `kid` that selects them. Keys without `kid` verify tokens whose `kid` names no key
    /// of the set.
    set: Vec<Key>,
    /// API keys that are no tokens, with their claims.
    api_keys: Vec<(String, Claims)>,
    leeway: Duration,
    /// The verifier for `secret`, `set` and `leeway`.
    verifier: Arc<Verifier>,
}

impl Keys {
    /// Creates an empty set of keys, which rejects every client.
    pub fn new() -> Self {
        Self {
            secret: None,
            set: Vec::new(),
            api_keys: Vec::new(),
            leeway: Duration::ZERO,
            verifier: verifier([], Duration::ZERO),
        }
    }

    /// Accepts tokens that are signed with this secret (HS256, HS384, HS512).
    ///
    /// # Errors
    /// Returns an error if the secret is shorter than [`MIN_SECRET_BYTES`].
    pub fn with_secret(self, secret: impl AsRef<[u8]>) -> Result<Self, KeyError> {
        let secret = secret.as_ref();
        if secret.len() < MIN_SECRET_BYTES {
            return Err(KeyError::Short(secret.len()));
        }
        Ok(Self { secret: Some(Key::secret(secret)), ..self }.with_new_verifier())
    }

    /// Accepts tokens that are signed with a key of this JSON Web Key Set, such as ES256, RS256 or EdDSA. The token's
    /// `kid` selects the key; keys without `kid` verify tokens whose `kid` names no key of the set. The server logs a
    /// warning for each key that it cannot use, such as a secret shorter than [`MIN_SECRET_BYTES`] or a key for
    /// encryption, and ignores it (RFC 7517 §5). A key with an `alg` verifies only tokens of that algorithm. `jwks`
    /// may also be a list of keys, as the Supabase CLI writes it, or a single key.
    ///
    /// # Errors
    /// Returns an error if `jwks` is not a key set, or none of its keys can be used. The error gives the reason for the
    /// first key.
    pub fn with_jwks(mut self, jwks: &str) -> Result<Self, KeyError> {
        let keys = Vec::from_iter(hooks::read_jwks(jwks).map_err(KeyError::from_jwk)?);
        if keys.is_empty() {
            tracing::warn!("the JWKS has no key, so it verifies no token");
        }
        let mut is_usable = keys.is_empty();
        let mut first_error = None;
        for (kid, key) in keys {
            match key.map_err(KeyError::from_jwk) {
                Ok(key) => {
                    self.set.push(key);
                    is_usable = true;
                }
                Err(error) => {
                    tracing::warn!(kid, %error, "ignoring a key of the set: tokens signed with it are refused");
                    first_error.get_or_insert(error);
                }
            }
        }
        match first_error {
            Some(error) if !is_usable => Err(error),
            _ => Ok(self.with_new_verifier()),
        }
    }

    /// Accepts `key`, which is not a token, as an API key for clients with this role, such as `anon` for
    /// Supabase's publishable key (`sb_publishable_..`) and `service_role` for a secret key (`sb_secret_..`). It never
    /// expires. Spaces around the key are removed, and a blank key is ignored.
    #[must_use]
    pub fn with_api_key(mut self, key: impl Into<String>, role: &str) -> Self {
        let key = key.into();
        if !key.trim().is_empty() {
            self.api_keys.push((key.trim().to_owned(), Claims::of_role(role)));
        }
        self
    }

    /// Sets the allowed clock skew, rounded down to seconds. A token is valid for this much longer than its `exp`, and
    /// this much earlier than its `nbf`. Default: 0 for `exp`. For `nbf` it is always at least 60 s, because the
    /// issuer's clock may be ahead.
    #[must_use]
    pub fn with_leeway(self, leeway: Duration) -> Self {
        Self { leeway, ..self }.with_new_verifier()
    }

    fn with_new_verifier(self) -> Self {
        // The secret has no `kid`, so it verifies tokens whose `kid` names no key of the set, like most tokens of
        // Supabase's auth server.
        let keys = self.set.iter().chain(&self.secret).cloned();
        Self { verifier: verifier(keys, self.leeway), ..self }
    }

    /// Verifies a token or an API key and returns its claims.
    ///
    /// # Errors
    /// Returns an error if the token is malformed, expired or signed with an unknown key, or required claims are
    /// missing.
    pub fn verify(&self, token: &str) -> Result<Claims, TokenError> {
        let is_same = |key: &str| bool::from(key.as_bytes().ct_eq(token.as_bytes()));
        if let Some((_, claims)) = self.api_keys.iter().find(|(key, _)| is_same(key)) {
            return Ok(claims.clone());
        }
        if token.starts_with("sb_") {
            return Err(TokenError::UnknownApiKey);
        }
        let kid = || decode_header(token).ok()?.kid;
        let verified = hooks::verify_now(&self.verifier, token).map_err(|cause| TokenError::from_cause(&cause, kid))?;
        Ok(Claims::new(verified.claims))
    }

    /// Checks the times of claims whose signature was verified before, and returns how long they stay valid; `None` if
    /// they never expire.
    pub(crate) fn remaining(&self, claims: &Claims) -> Result<Option<Duration>, TokenError> {
        if claims.exp().is_none() {
            return Ok(None);
        }
        let end =
            hooks::expires_at(&self.verifier, claims.all()).map_err(|cause| TokenError::from_cause(&cause, || None))?;
        Ok(Some(end.duration_since(SystemTime::now()).unwrap_or_default()))
    }
}

fn verifier(keys: impl IntoIterator<Item = Key>, leeway: Duration) -> Arc<Verifier> {
    // `Keys::with_leeway` promises to round down, but a `Verifier` would round up.
    let leeway = Duration::from_secs(leeway.as_secs());
    Arc::new(hooks::verifier_from_keys(keys, "role").with_leeway(leeway))
}

impl Default for Keys {
    fn default() -> Self {
        Self::new()
    }
}

/// Prints how many keys there are, and no part of a key.
impl std::fmt::Debug for Keys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Keys")
            .field("has_secret", &self.secret.is_some())
            .field("set", &self.set.len())
            .field("api_keys", &self.api_keys.len())
            .finish_non_exhaustive()
    }
}

/// Signs claims with a secret (HS256), to issue API keys and tokens. [`Keys::verify`] accepts only tokens with a `role`
/// and an `exp`.
///
/// # Errors
/// Returns an error if the secret is shorter than [`MIN_SECRET_BYTES`], or the claims cannot be serialized.
pub fn sign(secret: impl AsRef<[u8]>, claims: &impl Serialize) -> Result<String, KeyError> {
    let secret = secret.as_ref();
    Keys::new().with_secret(secret)?;
    let part = |json: serde_json::Result<Vec<u8>>| {
        json.map(|json| URL_SAFE_NO_PAD.encode(json)).map_err(|error| KeyError::Claims(error.into()))
    };
    let signed = format!("{}.{}", part(serde_json::to_vec(&Header::default()))?, part(serde_json::to_vec(claims))?);
    let signature = URL_SAFE_NO_PAD.encode(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret), signed.as_bytes()));
    Ok(format!("{signed}.{signature}"))
}

/// Why a key or its claims cannot be used.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum KeyError {
    /// The secret is too short. The value is its length in bytes.
    #[error("the secret is {0} bytes long, at least {MIN_SECRET_BYTES} are needed")]
    Short(usize),
    /// The text is not JSON, or not a JSON Web Key Set.
    #[error("not a set of keys: {0}")]
    NoSet(serde_json::Error),
    /// Never returned: a key needs no `kid`. Keys without one verify tokens whose `kid` names no key of the set.
    #[error("a key of the set has no kid")]
    NoName,
    /// The claims cannot be serialized to JSON.
    #[error("the claims cannot be signed: {0}")]
    Claims(jsonwebtoken::errors::Error),
    /// The type, algorithm or use of the key is not supported. The string is its `kid`.
    #[error("the key {:?} cannot be used: {}", .0, hooks::why_unusable(.1))]
    Unusable(String, jsonwebtoken::errors::Error),
}

impl KeyError {
    fn from_jwk(error: JwkError) -> Self {
        match error {
            JwkError::Short(bytes) => Self::Short(bytes),
            JwkError::NoSet(error) => Self::NoSet(error),
            JwkError::Unusable(kid, error) => Self::Unusable(kid, error),
        }
    }
}

wingbeat_base::debug_as_sentence!(KeyError);

/// Why a token was rejected. The messages match those of Supabase Realtime, so clients recognize them.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TokenError {
    /// The text is not a JSON Web Token for a login, its header has `crit`, or its `nbf` is not a number.
    #[error("The token provided is not a valid JWT")]
    Malformed,
    /// No key verifies the signature.
    #[error("Failed to validate JWT signature")]
    Signature,
    /// There is no key for the token. This variant contains the token's `kid`, if it has one.
    #[error("Failed to generate JWT signer{}, check your JWT secret or JWKS configuration", of_key(.0))]
    NoKey(Option<String>),
    /// The token has no `role` or no `exp`.
    #[error("Fields `role` and `exp` are required in JWT")]
    MissingClaims,
    /// The token has expired. The value is the number of seconds since it expired.
    #[error("Token has expired {0} seconds ago")]
    Expired(i64),
    /// The token's `nbf` is further in the future than [`Keys::with_leeway`] allows.
    #[error("Token is not valid yet: its nbf is ahead of this server's clock")]
    NotYet,
    /// The text begins with `sb_`, like the API keys of Supabase, but this server has no such key.
    #[error("Invalid API key: this server has no such publishable or secret key")]
    UnknownApiKey,
}

fn of_key(name: &Option<String>) -> String {
    name.as_ref()
        .map(|name| format!(" for key ID (kid) {:?}", wingbeat_phoenix::hooks::shorten(name)))
        .unwrap_or_default()
}

impl TokenError {
    /// Converts the verifier's error to that of Realtime. The closure `kid` returns the token's `kid`.
    fn from_cause(cause: &Cause, kid: impl FnOnce() -> Option<String>) -> Self {
        match cause {
            Cause::Missing | Cause::Malformed(_) | Cause::UnknownAlgorithm(_) | Cause::Claims(_) | Cause::Kind(_) => {
                Self::Malformed
            }
            Cause::WrongAlgorithm(_) | Cause::UnknownKey(_) | Cause::Unavailable { .. } => Self::NoKey(kid()),
            Cause::Signature | Cause::OtherService(_) => Self::Signature,
            Cause::RequiredClaim(_) | Cause::Issuer(_) | Cause::Audience(_) => Self::MissingClaims,
            Cause::Expired(seconds) => Self::Expired(*seconds),
            Cause::NotYet(_) => Self::NotYet,
        }
    }

    /// Returns Realtime's error code, with which the reason of a refused join starts.
    pub(crate) fn code(&self) -> &'static str {
        match self {
            Self::Malformed | Self::UnknownApiKey => "MalformedJWT",
            Self::Signature => "JwtSignatureError",
            Self::NoKey(_) => "JwtSignerError",
            Self::MissingClaims | Self::Expired(_) | Self::NotYet => "InvalidJWTToken",
        }
    }
}
