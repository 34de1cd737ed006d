//! Why a verifier cannot be created, and why it refuses a token. No error contains a key or a token.

use std::time::Duration;

use wingbeat_channels::Refusal;
use wingbeat_channels::token::TokenError;

/// The error for a secret, key, URL or set of claims that can't be used. Its message says what was expected.
#[derive(Clone, thiserror::Error)]
#[error("{0}")]
pub struct SetupError(pub(crate) String);

wingbeat_base::debug_as_sentence!(SetupError);

/// The reason a token was rejected. Its message names the cause, and is meant for the server's log.
///
/// The `?` operator converts it into a [`Refusal`] that tells the client less: status 403 with `token is missing`,
/// `token has expired` or `token is invalid`. If the error [is temporary](Self::is_temporary), the client receives 503
/// and a retry delay instead.
///
/// A boxed `VerifyError` becomes an internal error, so call `map_err(Refusal::from)` before you box it.
#[derive(Clone, Debug, thiserror::Error)]
#[error(transparent)]
pub struct VerifyError(pub(crate) Cause);

impl VerifyError {
    /// Returns whether the token has expired.
    pub fn is_expired(&self) -> bool {
        matches!(self.0, Cause::Expired(_))
    }

    /// Returns whether the token may be valid, but its key cannot be fetched at this time.
    pub fn is_temporary(&self) -> bool {
        matches!(self.0, Cause::Unavailable { .. })
    }
}

impl From<VerifyError> for Refusal {
    fn from(error: VerifyError) -> Self {
        match error.0 {
            Cause::Missing => TokenError::Missing.into(),
            Cause::Expired(_) => TokenError::Expired.into(),
            Cause::Unavailable { retry_after, .. } => {
                Self::unavailable("token cannot be verified yet").with_retry_after(retry_after)
            }
            _ => TokenError::Invalid.into(),
        }
    }
}

/// The reason why a token was rejected. Text that it quotes from the token is untrusted, so it's shortened and escaped.
#[derive(Clone, Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the texts describe the variants")]
pub enum Cause {
    #[error("the token is missing")]
    Missing,
    #[error("the token is malformed: {0}")]
    Malformed(String),
    #[error("the token's alg is {0:?}, which is not supported")]
    UnknownAlgorithm(String),
    #[error("the token's alg is {0:?}, which does not fit the key")]
    WrongAlgorithm(jsonwebtoken::Algorithm),
    #[error("the provider has no key for the token's kid {0:?}")]
    UnknownKey(String),
    #[error("the token's signature is wrong")]
    Signature,
    /// No key has signed the token, which also shows that it is meant for somebody else.
    #[error("{0}")]
    OtherService(String),
    #[error("expected an access token or an ID token, found {0}")]
    Kind(String),
    #[error("the token expired {0} s ago")]
    Expired(i64),
    #[error("the token's nbf is {0} s ahead: check the clocks of the provider and of this server")]
    NotYet(i64),
    #[error("the token has the wrong issuer: {0}")]
    Issuer(String),
    #[error("the token has the wrong audience: {0}")]
    Audience(String),
    #[error("the token's claims cannot be used: {0}")]
    Claims(String),
    /// A required claim is missing, or has the wrong type.
    #[error("the token's claims cannot be used: {0}")]
    RequiredClaim(String),
    #[error("the token's key is not known yet: {why}")]
    Unavailable { why: String, retry_after: Duration },
}
