//! The path of a token: header, signature, claims, and a line in the log if it is refused.

use std::collections::HashMap;
use std::fmt;
use std::mem::{Discriminant, discriminant};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use serde::de::DeserializeOwned;
use wingbeat_channels::hooks::Throttle;
use wingbeat_phoenix::{PayloadError, from_json};

use crate::error::{Cause, SetupError, VerifyError};
use crate::expected::Expected;
use crate::key::{Key, MIN_SECRET_BYTES};
use crate::pem;
#[cfg(feature = "jwks")]
use crate::provider::{Jwks, Provider};
use crate::token::Token;

/// Verifies JSON Web Tokens. Create one at the start of the program; clones share its keys.
///
/// A token needs a signature of one of the keys, and an `exp`. The algorithms are HS256, RS256 and PS256, each also
/// with 384 and 512 bits, ES256, ES384 and EdDSA with Ed25519.
#[derive(Clone)]
pub struct Verifier {
    keys: Keys,
    expected: Expected,
    /// One for each cause, so that a flood of one kind hides no other.
    throttles: Arc<Mutex<HashMap<Discriminant<Cause>, Throttle>>>,
}

#[derive(Clone)]
enum Keys {
    Fixed(Arc<[Key]>),
    #[cfg(feature = "jwks")]
    Fetched(Arc<Provider>),
}

/// The claims of a valid token, and its end.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Verified<T> {
    /// The claims, as the type of the application.
    pub claims: T,
    /// The time from which the verifier refuses the token: `exp` and the [leeway](Verifier::with_leeway).
    pub expires_at: SystemTime,
}

impl Verifier {
    /// Accepts the tokens that a provider signs with the keys at `jwks`, if their `iss` is `issuer` and their `aud`
    /// names `audience`. Both are required, because a provider signs the tokens of other applications with the same
    /// keys. Returns at once: a thread fetches the keys until the last clone is dropped.
    ///
    /// # Errors
    /// `issuer` or `audience` is empty, or the system cannot start a thread.
    #[cfg(feature = "jwks")]
    pub fn from_jwks(jwks: Jwks, issuer: impl Into<String>, audience: impl Into<String>) -> Result<Self, SetupError> {
        let (issuer, audience) = (issuer.into(), audience.into());
        if issuer.is_empty() || audience.is_empty() {
            return Err(SetupError(format!("expected an issuer and an audience, found {issuer:?} and {audience:?}")));
        }
        Ok(Self::new(Keys::Fetched(Arc::new(Provider::start(jwks)?))).with_issuer(issuer).with_audience(audience))
    }

    /// Accepts tokens that are signed with the private key of a public key in `pem`: RSA, P-256, P-384 or Ed25519.
    ///
    /// `pem` has sections `PUBLIC KEY` or `RSA PUBLIC KEY`, several during a rotation. Without any, the first
    /// certificate gives the key; its dates and its issuer are not checked. The text may be UTF-8 or UTF-16, its line
    /// ends may be CRLF, missing, or written as `\n`, and a single key needs no BEGIN and END lines.
    ///
    /// # Errors
    /// `pem` has no public key, or one that is damaged or not supported.
    pub fn from_pem(pem: impl AsRef<[u8]>) -> Result<Self, SetupError> {
        Ok(Self::new(Keys::Fixed(pem::read(pem.as_ref()).map_err(SetupError)?.into())))
    }

    /// Accepts tokens that are signed with `secret` (HS256, HS384, HS512).
    ///
    /// # Errors
    /// The secret is shorter than 32 bytes (RFC 7518 §3.2), or is PEM: anybody could sign with a public key.
    pub fn from_secret(secret: impl AsRef<[u8]>) -> Result<Self, SetupError> {
        let secret = secret.as_ref();
        if secret.len() < MIN_SECRET_BYTES {
            let bytes = secret.len();
            return Err(SetupError(format!("expected a secret of at least {MIN_SECRET_BYTES} bytes, found {bytes}")));
        }
        if wingbeat_websocket::pem::text(secret).contains("-----BEGIN") {
            return Err(SetupError("expected a secret, found PEM; use Verifier::from_pem".to_owned()));
        }
        Ok(Self::new(Keys::Fixed(Arc::new([Key::secret(secret)]))))
    }

    fn new(keys: Keys) -> Self {
        Self { keys, expected: Expected::new(), throttles: Arc::default() }
    }

    /// Adds an accepted value of `iss`, which must match exactly. Default: `iss` is not checked.
    #[must_use]
    pub fn with_issuer(mut self, issuer: impl Into<String>) -> Self {
        self.expected.issuers.push(issuer.into());
        self
    }

    /// Adds an accepted audience. The token's `aud`, a string or a list, must name one of them. Default: only tokens
    /// without an audience are accepted, because the others are meant for somebody else.
    #[must_use]
    pub fn with_audience(mut self, audience: impl Into<String>) -> Self {
        self.expected.audiences.push(audience.into());
        self
    }

    /// Reads the audience from another claim than `aud`, such as `client_id` in the access tokens of Cognito.
    #[must_use]
    pub fn with_audience_claim(mut self, claim: impl Into<String>) -> Self {
        self.expected.audience_claim = claim.into();
        self
    }

    /// Sets how much clocks may differ, rounded up to seconds. A token is valid for this much longer than its `exp`,
    /// and this much earlier than its `nbf`. Default: 0. For `nbf` it is always at least 60 s, because the provider's
    /// clock may be ahead.
    #[must_use]
    pub fn with_leeway(mut self, leeway: Duration) -> Self {
        self.expected.set_leeway(leeway);
        self
    }

    /// Verifies a token, and parses its claims as `T`. Waits only if the token's key must be fetched. Cancel-safe.
    ///
    /// # Errors
    /// The token is missing or invalid, its claims do not fit `T`, or its key cannot be fetched. The server logs the
    /// cause, each kind at most once a second.
    pub async fn verify<T: DeserializeOwned>(
        &self,
        token: impl Into<Option<&str>>,
    ) -> Result<Verified<T>, VerifyError> {
        let token = token.into();
        self.check(token).await.inspect_err(|cause| self.log(cause)).map_err(VerifyError)
    }

    async fn check<T: DeserializeOwned>(&self, token: Option<&str>) -> Result<Verified<T>, Cause> {
        let token = Token::parse(token.map(str::trim).filter(|token| !token.is_empty()).ok_or(Cause::Missing)?)?;
        match &self.keys {
            Keys::Fixed(keys) => token.check_signature(keys)?,
            #[cfg(feature = "jwks")]
            Keys::Fetched(provider) => self.check_signature_of(provider, &token).await?,
        }
        let expires_at = self.check_claims(&token)?;
        // The errors of serde quote values, which are personal data.
        let claims = from_json(token.parts.claims_json().unwrap_or_default());
        let claims = claims.map_err(|error| Cause::Claims(PayloadError::Json(error).outline()))?;
        Ok(Verified { claims, expires_at })
    }

    #[cfg(feature = "jwks")]
    async fn check_signature_of(&self, provider: &Provider, token: &Token<'_>) -> Result<(), Cause> {
        let keys = provider.keys();
        match token.check_signature(&keys) {
            Err(_) if token.may_have_new_key(&keys) => {}
            checked => return checked,
        }
        // No key can help a token that has expired or is meant for others, so it causes no fetch.
        self.check_claims(token)?;
        let keys = provider.fetch_until(|keys| token.check_signature(keys).is_ok()).await?;
        token.check_signature(&keys)
    }

    fn check_claims(&self, token: &Token<'_>) -> Result<SystemTime, Cause> {
        let claims = token.parts.claims().ok_or_else(|| Cause::Claims("expected a JSON object".to_owned()))?;
        self.expected.check(&claims, SystemTime::now())
    }

    fn log(&self, cause: &Cause) {
        let mut throttles = self.throttles.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(suppressed) = throttles.entry(discriminant(cause)).or_default().admit() else { return };
        drop(throttles);
        match cause {
            Cause::Missing => tracing::info!(suppressed, "refused a JWT: {cause}"),
            _ => tracing::warn!(suppressed, "refused a JWT: {cause}"),
        }
    }
}

/// Prints no part of a key.
impl fmt::Debug for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Verifier").field("expected", &self.expected).finish_non_exhaustive()
    }
}
