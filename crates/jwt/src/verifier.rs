//! Verifies a token step by step: its header, its signature, and its claims. Logs the cause if the token is refused.

use std::fmt;
use std::mem::{Discriminant, discriminant};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use wingbeat_base::escaped::Escaped;
use wingbeat_base::{LogThrottles, wall_time};
use wingbeat_channels::token::{MAX_TOKEN_BYTES, Validity};
use wingbeat_phoenix::PayloadError;
use wingbeat_phoenix::hooks::from_json;

use crate::error::{Cause, SetupError, VerifyError};
use crate::expected::ExpectedClaims;
use crate::key::{Key, MIN_SECRET_BYTES};
use crate::other_service;
use crate::pem;
#[cfg(feature = "jwks")]
use crate::provider::{Jwks, Provider};
use crate::token::{UnverifiedToken, WithoutKid};
use crate::validity;

/// Verifies JSON Web Tokens.
///
/// ```
/// # use wingbeat_jwt::*;
/// # async fn example(secret: String, token: &str) -> Result<(), Box<dyn std::error::Error>> {
/// #[derive(serde::Deserialize)]
/// struct Claims {
///     sub: String,
/// }
///
/// let verifier = Verifier::from_secret(secret)?.with_audience("chat");
/// let verified = verifier.verify::<Claims>(token).await?;
/// println!("{} has logged in", verified.claims.sub);
/// # Ok(())
/// # }
/// ```
///
/// Create one verifier on startup. Clones share its keys.
///
/// A token must be signed with one of the keys and have an `exp` claim. Logout tokens and refresh tokens are rejected.
/// The supported algorithms are HS256, RS256 and PS256 (each also with 384 and 512 bits), ES256, ES384, and EdDSA with
/// Ed25519.
#[derive(Clone)]
pub struct Verifier {
    /// The secrets and public keys that the application has given.
    keys: Arc<[Key]>,
    #[cfg(feature = "jwks")]
    provider: Option<Arc<Provider>>,
    expected: ExpectedClaims,
    /// A log throttle for each cause of a refusal, so that a flood of one cause does not hide the others.
    throttles: Arc<LogThrottles<Discriminant<Cause>>>,
}

/// The claims of a valid token, and its expiry.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Verified<T> {
    /// The token's claims, parsed into your type.
    pub claims: T,
    /// The time from which the verifier rejects the token: `exp` plus the [leeway](Verifier::with_leeway).
    pub expires_at: SystemTime,
    /// The `iat`, `exp` and `sid` claims for `ConnectInfo::login`, which also takes the whole token. Pass this field if
    /// you move `claims` into the socket.
    ///
    /// An `iat` that is more than 60 s in the future counts as missing, and so does a `sid` that is neither a string of
    /// 1 to 255 bytes nor an unsigned integer.
    pub validity: Validity,
}

impl<T> AsRef<Validity> for Verified<T> {
    fn as_ref(&self) -> &Validity {
        &self.validity
    }
}

impl Verifier {
    /// Creates a verifier for tokens that an identity provider signs with the keys at `jwks`.
    ///
    /// A token's `iss` must equal `issuer`, and its `aud` must include `audience`. Both checks are required, because a
    /// provider signs other applications' tokens with the same keys.
    ///
    /// This function returns immediately. A background thread keeps fetching the keys until the last clone is dropped.
    ///
    /// ```no_run
    /// # use wingbeat_jwt::*;
    /// let jwks = Jwks::new("https://login.example.com/.well-known/jwks.json")?;
    /// let verifier = Verifier::from_jwks(jwks, "https://login.example.com/", "chat")?;
    /// # Ok::<_, Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// Returns an error if `issuer` or `audience` is empty, or the system cannot start a thread.
    #[cfg(feature = "jwks")]
    pub fn from_jwks(jwks: Jwks, issuer: impl Into<String>, audience: impl Into<String>) -> Result<Self, SetupError> {
        let issuer = issuer.into();
        let audience = audience.into();
        if issuer.is_empty() || audience.is_empty() {
            return Err(SetupError(format!("expected an issuer and an audience, found {issuer:?} and {audience:?}")));
        }
        let provider = Some(Arc::new(Provider::start(jwks)?));
        Ok(Self { provider, ..Self::new(Arc::default()) }.with_issuer(issuer).with_audience(audience))
    }

    /// Creates a verifier for tokens whose signature matches a public key in `pem`: RSA, P-256, P-384 or Ed25519.
    ///
    /// `pem` should contain a `PUBLIC KEY` or `RSA PUBLIC KEY` section, or several while you rotate keys. If it has
    /// none, the verifier takes the key of the first certificate, without checking the certificate's dates or issuer.
    ///
    /// The text may be UTF-8 or UTF-16. Its line endings may be CRLF, missing, or written as `\n`. A single key needs
    /// no BEGIN and END lines.
    ///
    /// ```no_run
    /// # use wingbeat_jwt::*;
    /// let verifier = Verifier::from_pem(std::fs::read("public.pem")?)?.with_audience("chat");
    /// # Ok::<_, Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// Returns an error if `pem` has no public key, or one that is damaged or not supported.
    pub fn from_pem(pem: impl AsRef<[u8]>) -> Result<Self, SetupError> {
        Ok(Self::new(pem::read(pem.as_ref()).map_err(SetupError)?.into()))
    }

    /// Creates a verifier for tokens that are signed with `secret` (HS256, HS384, HS512).
    ///
    /// # Errors
    /// Returns an error if the secret is shorter than 32 bytes (RFC 7518 §3.2), or is in PEM format, because anyone
    /// could use a public key to sign tokens.
    pub fn from_secret(secret: impl AsRef<[u8]>) -> Result<Self, SetupError> {
        Self::from_secrets([secret])
    }

    /// Creates a verifier for tokens that are signed with one of `secrets`. Use this while you rotate a secret.
    ///
    /// # Errors
    /// Returns an error if there is no secret, or [`from_secret`](Self::from_secret) would reject one of them.
    pub fn from_secrets(secrets: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Result<Self, SetupError> {
        let keys = secrets.into_iter().map(|secret| secret_key(secret.as_ref())).collect::<Result<Arc<[_]>, _>>()?;
        if keys.is_empty() {
            return Err(SetupError("expected a secret, found none".to_owned()));
        }
        Ok(Self::new(keys))
    }

    fn new(keys: Arc<[Key]>) -> Self {
        Self {
            keys,
            #[cfg(feature = "jwks")]
            provider: None,
            expected: ExpectedClaims::new(),
            throttles: Arc::new(LogThrottles::new(Duration::from_secs(1))),
        }
    }

    /// Also accepts tokens that match the secrets and public keys that `other` was created with. Use it if both an
    /// identity provider and your backend issue tokens. The key set URL and all other settings of `other` are ignored.
    #[must_use]
    pub fn or_keys_of(mut self, other: &Self) -> Self {
        self.keys = self.keys.iter().chain(&*other.keys).cloned().collect();
        self
    }

    /// Adds an accepted value of `iss`, which must match exactly. Default: `iss` is not checked.
    #[must_use]
    pub fn with_issuer(mut self, issuer: impl Into<String>) -> Self {
        self.expected.issuers.push(issuer.into());
        self
    }

    /// Adds an accepted audience. The token's `aud`, a string or a list, must name one of them. Default: only tokens
    /// without an audience are accepted, because any other token is meant for a different application.
    #[must_use]
    pub fn with_audience(mut self, audience: impl Into<String>) -> Self {
        self.expected.audiences.push(audience.into());
        self
    }

    /// Reads the audience from a claim other than `aud`, such as `client_id` in Cognito's access tokens. `aud` is then
    /// not checked, so the tokens that this client gets for other APIs are accepted, too.
    #[must_use]
    pub fn with_audience_claim(mut self, claim: impl Into<String>) -> Self {
        self.expected.audience_claim = Some(claim.into());
        self
    }

    /// Sets the allowed clock skew, rounded up to seconds. A token is valid for this much longer than its `exp`, and
    /// this much earlier than its `nbf`. Default: 0. For `nbf` it is always at least 60 s, because the provider's clock
    /// may be ahead.
    #[must_use]
    pub fn with_leeway(mut self, leeway: Duration) -> Self {
        self.expected.set_leeway(leeway);
        self
    }

    /// Returns whether the verifier has a key. Only a verifier that fetches its keys from a provider can be without
    /// one. It then rejects every token, so use this method as a readiness check:
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// # fn example(verifier: wingbeat_jwt::Verifier) {
    /// let endpoint = Endpoint::new(Config::new()).with_state(verifier.clone());
    /// let endpoint = endpoint.with_ready_check(move || verifier.has_keys());
    /// # }
    /// ```
    #[must_use]
    pub fn has_keys(&self) -> bool {
        #[cfg(feature = "jwks")]
        if let Some(provider) = &self.provider {
            return !provider.keys().is_empty();
        }
        !self.keys.is_empty()
    }

    /// Verifies a token, and parses its claims as `T`. Waits only if the token's key must be fetched. This method is
    /// cancel-safe.
    ///
    /// ```
    /// # use wingbeat_jwt::*;
    /// # async fn example(cx: &wingbeat_channels::ConnectInfo<Verifier>) -> Result<(), Box<dyn std::error::Error>> {
    /// // In `Socket::connect`, if the verifier is the endpoint's state:
    /// let verified = cx.state().verify::<serde_json::Value>(cx.auth_token()).await?;
    /// println!("{} may stay until {:?}", verified.claims["sub"], verified.expires_at);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Returns an error if the token is missing or invalid, its claims do not fit `T`, or its key cannot be fetched.
    /// The server logs each kind of cause at most once per second.
    pub async fn verify<T: DeserializeOwned>(
        &self,
        token: impl Into<Option<&str>>,
    ) -> Result<Verified<T>, VerifyError> {
        let Verified { claims, expires_at, validity } = verify_and_show(self, token.into(), |_| {}).await?;
        let claims = parse_claims(&claims).map_err(|cause| self.refuse(cause))?;
        Ok(Verified { claims, expires_at, validity })
    }

    async fn check(&self, token: Option<&str>, show: impl FnOnce(&str)) -> Result<Verified<String>, Cause> {
        let token = token.map(str::trim).filter(|token| !token.is_empty()).ok_or(Cause::Missing)?;
        if token.len() > MAX_TOKEN_BYTES {
            return Err(Cause::Malformed(format!("expected at most {MAX_TOKEN_BYTES} bytes, found {}", token.len())));
        }
        let token = UnverifiedToken::parse(token)?;
        // The application's own keys come first, so that its tokens neither wait for the provider nor cause a fetch.
        let signed = token.check_signature(&self.keys, WithoutKid::UnnamedKeys);
        #[cfg(feature = "jwks")]
        let signed = match (signed, &self.provider) {
            (Err(_), Some(provider)) if !token.needs_secret() => self.check_with_provider(provider, &token).await,
            (signed, _) => signed,
        };
        let checked = signed.and_then(|()| self.check_claims(&token).inspect_err(|_| show(&token.parts.claims_json)));
        let (expires_at, validity) = checked.map_err(|cause| other_service::explain(cause, &token, &self.expected))?;
        let claims = token.parts.claims_json;
        Ok(Verified { claims, expires_at, validity })
    }

    /// Checks that a key of the provider has signed the token.
    #[cfg(feature = "jwks")]
    async fn check_with_provider(&self, provider: &Provider, token: &UnverifiedToken<'_>) -> Result<(), Cause> {
        let check_signature = |keys: &[Key]| token.check_signature(keys, WithoutKid::AllKeys);
        let keys = provider.keys();
        match check_signature(&keys) {
            Err(_) if token.may_have_new_key(&keys) => {
                // The claims are checked first, so that a token that has expired or has another issuer or audience
                // causes no fetch.
                self.check_claims(token)?;
                check_signature(&provider.fetch_until(|keys| check_signature(keys).is_ok()).await?)
            }
            checked => checked,
        }
    }

    /// Checks the claims, and returns when the token expires and what decides whether it is revoked.
    fn check_claims(&self, token: &UnverifiedToken<'_>) -> Result<(SystemTime, Validity), Cause> {
        let claims = token.parts.claims().ok_or_else(|| Cause::Claims("expected a JSON object".to_owned()))?;
        let now = wall_time();
        let expires_at = self.expected.check(&claims, now)?;
        Ok((expires_at, validity::read(&claims, expires_at, now)))
    }

    fn refuse(&self, cause: Cause) -> VerifyError {
        self.log(&cause);
        VerifyError(cause)
    }

    fn log(&self, cause: &Cause) {
        let Some(suppressed) = self.throttles.admit(discriminant(cause)) else { return };
        match cause {
            Cause::Missing => tracing::info!(suppressed, "refused a JWT: {cause}"),
            _ => tracing::warn!(suppressed, "refused a JWT: {}", Escaped(cause)),
        }
    }
}

fn parse_claims<T: DeserializeOwned>(json: &str) -> Result<T, Cause> {
    // The error keeps only an outline, because the errors of serde quote the values of claims, which are personal data.
    from_json(json).map_err(|error| Cause::Claims(PayloadError::Json(error).outline()))
}

/// As [`Verifier::verify`], but returns the claims as JSON. If the token's signature is valid but its claims are
/// rejected, as after its expiry, calls `show` with that JSON.
///
/// # Errors
/// The token is invalid.
pub async fn verify_and_show(
    verifier: &Verifier,
    token: Option<&str>,
    show: impl FnOnce(&str),
) -> Result<Verified<String>, VerifyError> {
    verifier.check(token, show).await.map_err(|cause| verifier.refuse(cause))
}

/// Accepts tokens for any audience that are signed with one of `keys`, and have a string as `required_claim`.
pub fn verifier_from_keys(keys: impl IntoIterator<Item = Key>, required_claim: &'static str) -> Verifier {
    let mut verifier = Verifier::new(keys.into_iter().collect());
    verifier.expected.audience_claim = None;
    verifier.expected.text_claim = Some(required_claim);
    verifier
}

/// Verifies a token without a provider, and logs nothing. The caller trims the token and limits its size.
///
/// # Errors
/// The token is invalid.
pub fn verify_now(verifier: &Verifier, token: &str) -> Result<Verified<Map<String, Value>>, Cause> {
    let token = UnverifiedToken::parse(token)?;
    token.check_signature(&verifier.keys, WithoutKid::UnnamedKeys)?;
    let (expires_at, validity) = verifier.check_claims(&token)?;
    Ok(Verified { claims: parse_claims(&token.parts.claims_json)?, expires_at, validity })
}

/// Checks the times of claims that were verified before, and returns the time from which they are rejected.
///
/// # Errors
/// Returns an error if they are not valid at this time.
pub fn expires_at(verifier: &Verifier, claims: &Map<String, Value>) -> Result<SystemTime, Cause> {
    verifier.expected.check_times(claims.get("exp"), claims.get("nbf"), wall_time())
}

/// Prints no part of a key.
impl fmt::Debug for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Verifier").field("expected", &self.expected).finish_non_exhaustive()
    }
}

fn secret_key(secret: &[u8]) -> Result<Key, SetupError> {
    check_secret(secret).map(|()| Key::secret(secret))
}

pub(crate) fn check_secret(secret: &[u8]) -> Result<(), SetupError> {
    if secret.len() < MIN_SECRET_BYTES {
        let bytes = secret.len();
        return Err(SetupError(format!("expected a secret of at least {MIN_SECRET_BYTES} bytes, found {bytes}")));
    }
    if wingbeat_base::pem::text(secret).contains("-----BEGIN") {
        return Err(SetupError("expected a secret, found PEM; use Verifier::from_pem".to_owned()));
    }
    Ok(())
}
