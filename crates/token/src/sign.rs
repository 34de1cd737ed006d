//! Signs tokens: `SFMyNTY.payload.signature`, byte for byte as Phoenix.Token does it.

use std::time::SystemTime;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Serialize;
use wingbeat_base::wall_time;

use super::payload::TokenPayload;
use super::validity::{MAX_SESSION_BYTES, SessionId};
use super::verify::Algorithm;
use super::{DEFAULT_MAX_AGE, MAX_TOKEN_BYTES, MaxAge, Tokens};
use crate::etf::MAX_DEPTH;

/// Options for a new token: its maximum age, its session and its signing time.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct SignOptions {
    pub(crate) max_age: MaxAge,
    pub(crate) signed_at: Option<SystemTime>,
    /// The error is the length of an unusable ID, which signing reports.
    pub(crate) session: Option<Result<SessionId, usize>>,
}

impl SignOptions {
    /// The default options, which make a token valid for one day from now.
    pub const DEFAULT: Self = Self { max_age: DEFAULT_MAX_AGE, signed_at: None, session: None };

    /// Sets how long the token is valid. Default: one day. The verifier can override this limit.
    #[must_use]
    pub fn with_max_age(self, max_age: impl Into<MaxAge>) -> Self {
        Self { max_age: max_age.into(), ..self }
    }

    /// Sets the session that the token belongs to, so that a logout can revoke only this session. Default: none.
    ///
    /// Use a random value from each login, 1 to 255 bytes long. The client can read it in a signed token, so never use
    /// a secret, such as the value of a session cookie. Phoenix.Token ignores the session.
    #[must_use]
    pub fn with_session(self, session: &str) -> Self {
        Self { session: Some(SessionId::new(session)), ..self }
    }

    /// Sets when the token was signed, in whole milliseconds. Default: now.
    #[must_use]
    pub const fn with_signed_at(self, signed_at: SystemTime) -> Self {
        Self { signed_at: Some(signed_at), ..self }
    }
}

impl Default for SignOptions {
    fn default() -> Self {
        Self::DEFAULT
    }
}

/// The error returned when data can't be stored in a token. This indicates a bug in the application.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SignError {
    /// The data can't be serialized, because it contains a non-finite float or its `Serialize` implementation failed.
    #[error("data cannot be signed: {0}")]
    Unserializable(String),
    /// The data is nested too deeply to be decoded again.
    #[error("data nests deeper than {MAX_DEPTH} levels")]
    TooDeep,
    /// The token would be longer than [`MAX_TOKEN_BYTES`]. The value is its length.
    #[error("token would be {0} bytes long, at most {MAX_TOKEN_BYTES} are allowed")]
    TooLong(usize),
    /// Encryption requires 32-byte keys, but the key options specify a different length. The value is that length.
    #[error("keys are {0} bytes long, encryption takes 32")]
    KeyBytes(usize),
    /// The [session](SignOptions::with_session) ID is empty or longer than 255 bytes. The value is its length.
    #[error("session ID is {0} bytes long, 1 to {MAX_SESSION_BYTES} are allowed")]
    SessionBytes(usize),
}

wingbeat_base::debug_as_sentence!(SignError);

impl Tokens {
    /// Signs `data` and returns a token that is valid for one day.
    ///
    /// ```
    /// # let tokens = wingbeat_token::Tokens::new("a secret that only this example uses")?;
    /// let token = tokens.sign("user socket", &(7, "admin"))?;
    ///
    /// let (user_id, role): (u64, String) = tokens.verify("user socket", token.as_str())?;
    /// assert_eq!((user_id, role.as_str()), (7, "admin"));
    /// # Ok::<_, Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// The salt identifies the token's purpose, and doesn't have to be secret. A token is valid only with the salt it
    /// was signed with. Clients can read the data in a signed token, so use [`encrypt`](Self::encrypt) to hide it.
    ///
    /// In Elixir, strings appear as binaries, structs as maps with string keys, `None` and `()` as `nil`, and tuples as
    /// tuples.
    ///
    /// # Errors
    /// Returns a [`SignError`] if `data` can't be serialized, or if the token would be too long.
    pub fn sign<T: Serialize + ?Sized>(&self, salt: &str, data: &T) -> Result<String, SignError> {
        self.sign_with(salt, data, SignOptions::DEFAULT)
    }

    /// Like [`sign`](Self::sign), but lets you set the maximum age, session and signing time.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use wingbeat_token::{SignOptions, Tokens};
    /// # let tokens = Tokens::new("a secret that only this example uses")?;
    /// let ten_minutes = SignOptions::DEFAULT.with_max_age(Duration::from_secs(600));
    /// let token = tokens.sign_with("user socket", &7, ten_minutes)?;
    /// # Ok::<_, Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// Returns the same errors as [`sign`](Self::sign), or [`SignError::SessionBytes`].
    pub fn sign_with<T: Serialize + ?Sized>(
        &self,
        salt: &str,
        data: &T,
        options: SignOptions,
    ) -> Result<String, SignError> {
        self.sign_payload(salt, &TokenPayload::new(data, options, wall_time())?.encode())
    }

    pub(super) fn sign_payload(&self, salt: &str, payload: &[u8]) -> Result<String, SignError> {
        let algorithm = Algorithm::Hs256;
        let mut token = format!("{}.", algorithm.header());
        URL_SAFE_NO_PAD.encode_string(payload, &mut token);
        let signature = algorithm.sign(&self.key(salt), token.as_bytes());
        token.push('.');
        URL_SAFE_NO_PAD.encode_string(signature, &mut token);
        fits(token)
    }
}

/// Returns the token, unless it is too long to be accepted.
pub(super) fn fits(token: String) -> Result<String, SignError> {
    if token.len() > MAX_TOKEN_BYTES { Err(SignError::TooLong(token.len())) } else { Ok(token) }
}
