//! Verifies tokens: checks the signature first, then decodes the terms, then checks the age. So only data that was
//! signed with the secret is decoded.

use std::time::{Duration, SystemTime};

use base64::Engine as _;
use base64::alphabet::URL_SAFE;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use hmac::{Hmac, KeyInit, Mac};
use serde::de::DeserializeOwned;
use sha2::{Sha256, Sha384, Sha512};
use subtle::ConstantTimeEq;
use wingbeat_base::{LogThrottle, wall_time};

use super::payload::{TokenPayload, millis, time};
use super::validity::{SessionId, Validity};
use super::{MAX_TOKEN_BYTES, MaxAge, Tokens};
use crate::etf::{Term, from_term};

/// How far the clock of the server that signs a token may be ahead, even without leeway. A client connects right after
/// its login, so without this margin, clocks that differ by a few milliseconds would get its token refused.
const MIN_AHEAD_LEEWAY: Duration = Duration::from_secs(60);

/// Encodes without padding, and decodes with or without it, as the BEAM does.
pub(super) const BASE64: GeneralPurpose = GeneralPurpose::new(
    &URL_SAFE,
    GeneralPurposeConfig::new().with_encode_padding(false).with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// Options for checking a token's age.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct VerifyOptions {
    pub(crate) max_age: Option<MaxAge>,
    pub(crate) now: Option<SystemTime>,
    pub(crate) leeway: Duration,
}

impl VerifyOptions {
    /// The default options, which use the token's own maximum age and the system clock.
    pub const DEFAULT: Self = Self { max_age: None, now: None, leeway: Duration::ZERO };

    /// Sets how old a token can be. Default: the maximum age stored in the token.
    ///
    /// If your Elixir code passes a `max_age` to `Phoenix.Token.verify`, set the same limit here. That limit isn't
    /// stored in the token, so Wingbeat may otherwise accept tokens that Phoenix rejects as too old, or reject tokens
    /// that Phoenix still accepts.
    #[must_use]
    pub fn with_max_age(self, max_age: impl Into<MaxAge>) -> Self {
        Self { max_age: Some(max_age.into()), ..self }
    }

    /// Sets the current time. Default: the system clock.
    #[must_use]
    pub const fn with_now(self, now: SystemTime) -> Self {
        Self { now: Some(now), ..self }
    }

    /// Sets how much clock skew to tolerate between the signing server and the verifying server.
    ///
    /// Default: zero. A token stays valid for this much longer. Its signing time can also be this far in the future, or
    /// 60 s if that is longer.
    #[must_use]
    pub const fn with_leeway(self, leeway: Duration) -> Self {
        Self { leeway, ..self }
    }
}

impl Default for VerifyOptions {
    fn default() -> Self {
        Self::DEFAULT
    }
}

/// The error returned when a token isn't valid. It contains no details, so it's safe to send to the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TokenError {
    /// There is no token.
    #[error("token is missing")]
    Missing,
    /// The token is malformed, was tampered with, uses a different secret or salt, or contains data of another type.
    #[error("token is invalid")]
    Invalid,
    /// The token is older than its maximum age.
    #[error("token has expired")]
    Expired,
    /// The token was signed in the future, by more than 60 s and more than [`VerifyOptions::with_leeway`].
    #[error("token was signed in the future: the clock of the server that signed it is ahead of this server's clock")]
    NotYet,
}

/// A token's data, together with its signing time and expiry time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Dated<T> {
    /// The data that was signed or encrypted.
    pub data: T,
    /// When the token was signed or encrypted, in whole milliseconds.
    pub signed_at: SystemTime,
    /// When the token expires, ignoring leeway.
    ///
    /// This is `None` if the token never expires, or if the time is too far in the future for the system clock.
    pub expires_at: Option<SystemTime>,
    /// The times and the session for `ConnectInfo::login`, which also takes the whole token. Pass this field if you
    /// move `data` into the socket.
    pub validity: Validity,
}

impl<T> AsRef<Validity> for Dated<T> {
    fn as_ref(&self) -> &Validity {
        &self.validity
    }
}

impl Tokens {
    /// Verifies a token that was signed with this salt, and returns its data.
    ///
    /// ```
    /// # use wingbeat_token::{TokenError, Tokens};
    /// # let tokens = Tokens::new("a secret that only this example uses")?;
    /// let token = tokens.sign("user socket", &7)?;
    /// assert_eq!(tokens.verify::<u64>("user socket", token.as_str()), Ok(7));
    /// assert_eq!(tokens.verify::<u64>("user socket", "forged"), Err(TokenError::Invalid));
    /// assert_eq!(tokens.verify::<u64>("user socket", None), Err(TokenError::Missing));
    /// # Ok::<_, Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// You can pass either a token or an `Option` of one.
    ///
    /// # Errors
    /// Returns a [`TokenError`] if the token is missing or not valid. A token whose data isn't a `T` is
    /// [`Invalid`](TokenError::Invalid).
    pub fn verify<'t, T: DeserializeOwned>(
        &self,
        salt: &str,
        token: impl Into<Option<&'t str>>,
    ) -> Result<T, TokenError> {
        self.verify_with(salt, token, VerifyOptions::DEFAULT)
    }

    /// Like [`verify`](Self::verify), but lets you set the maximum age, current time and leeway.
    ///
    /// # Errors
    /// Returns the same errors as [`verify`](Self::verify).
    pub fn verify_with<'t, T: DeserializeOwned>(
        &self,
        salt: &str,
        token: impl Into<Option<&'t str>>,
        options: VerifyOptions,
    ) -> Result<T, TokenError> {
        verify_age(self.verify_payload(salt, token.into())?, options)?.into_data()
    }

    /// Like [`verify_with`](Self::verify_with), but also returns the token's signing time, expiry time and session.
    ///
    /// # Errors
    /// Returns the same errors as [`verify`](Self::verify).
    pub fn verify_dated<'t, T: DeserializeOwned>(
        &self,
        salt: &str,
        token: impl Into<Option<&'t str>>,
        options: VerifyOptions,
    ) -> Result<Dated<T>, TokenError> {
        verify_age(self.verify_payload(salt, token.into())?, options)?.into_dated()
    }

    /// Checks the signature and decodes the token, without checking its age.
    pub(super) fn verify_payload(&self, salt: &str, token: Option<&str>) -> Result<TokenPayload, TokenError> {
        let token = token.ok_or(TokenError::Missing)?;
        if token.len() > MAX_TOKEN_BYTES {
            return Err(TokenError::Invalid);
        }
        let (signed, signature) = token.rsplit_once('.').ok_or(TokenError::Invalid)?;
        let (header, payload) = signed.split_once('.').ok_or(TokenError::Invalid)?;
        let algorithm = Algorithm::parse(header).ok_or(TokenError::Invalid)?;
        let signature = BASE64.decode(signature).map_err(|_| TokenError::Invalid)?;
        let expected = algorithm.sign(&self.key(salt), signed.as_bytes());
        if !bool::from(expected.ct_eq(&signature)) {
            return Err(TokenError::Invalid);
        }
        let payload = BASE64.decode(payload).map_err(|_| TokenError::Invalid)?;
        TokenPayload::decode(&payload).map_err(|_| TokenError::Invalid)
    }
}

/// A verified or decrypted token that has not expired. Its data was not converted yet.
pub(super) struct VerifiedPayload {
    data: Term,
    signed_at_ms: i128,
    /// The maximum age that applies: that of the `VerifyOptions`, or else the one in the token.
    max_age: MaxAge,
    leeway: Duration,
    session: Option<SessionId>,
}

/// Checks that the token has not expired, and was not signed too far in the future.
pub(super) fn verify_age(payload: TokenPayload, options: VerifyOptions) -> Result<VerifiedPayload, TokenError> {
    let TokenPayload { data, signed_at_ms, max_age, session } = payload;
    let max_age = options.max_age.unwrap_or(max_age);
    let now_ms = millis(options.now.unwrap_or_else(wall_time));
    check_age(signed_at_ms, max_age, now_ms, options.leeway)?;
    Ok(VerifiedPayload { data, signed_at_ms, max_age, leeway: options.leeway, session })
}

/// Checks the age of a token. It is always valid if its maximum age is infinite, and never if that is zero. Otherwise a
/// token that was signed too far in the future is refused, too.
fn check_age(signed_at_ms: i128, max_age: MaxAge, now_ms: i128, leeway: Duration) -> Result<(), TokenError> {
    let leeway_ms = leeway.as_millis() as i128;
    let ahead_ms = signed_at_ms.saturating_sub(now_ms);
    match max_age {
        MaxAge::Infinite => Ok(()),
        MaxAge::Within(age) if age.is_zero() => Err(TokenError::Expired),
        MaxAge::Within(_) if ahead_ms > leeway.max(MIN_AHEAD_LEEWAY).as_millis() as i128 => {
            warn_of_clocks(ahead_ms);
            Err(TokenError::NotYet)
        }
        MaxAge::Within(age) if signed_at_ms.saturating_add(age.as_millis() as i128 + leeway_ms) < now_ms => {
            Err(TokenError::Expired)
        }
        MaxAge::Within(_) => Ok(()),
    }
}

/// Warns that the clocks of the nodes differ. A browser does not show why its connection was refused, so only the
/// server's log can point to this cause.
fn warn_of_clocks(ahead_ms: i128) {
    static THROTTLE: LogThrottle = LogThrottle::new(Duration::from_secs(10));
    if let Some(suppressed) = THROTTLE.admit() {
        let seconds = ahead_ms / 1000;
        // Applications know this crate as a module of `wingbeat_channels`, and their log filters name that.
        tracing::warn!(
            target: "wingbeat_channels::token::verify",
            suppressed,
            "refused a token that was signed {seconds} s in the future: check the clocks of all nodes"
        );
    }
}

impl VerifiedPayload {
    pub(super) fn into_data<T: DeserializeOwned>(self) -> Result<T, TokenError> {
        from_term(self.data).map_err(|_| TokenError::Invalid)
    }

    pub(super) fn into_dated<T: DeserializeOwned>(self) -> Result<Dated<T>, TokenError> {
        let expires_at = match self.max_age {
            MaxAge::Infinite => None,
            MaxAge::Within(age) => time(self.signed_at_ms.saturating_add(age.as_millis() as i128)),
        };
        let signed_at = time(self.signed_at_ms).ok_or(TokenError::Invalid)?;
        let valid_until = expires_at.and_then(|expires_at| expires_at.checked_add(self.leeway));
        let validity = Validity::new(Some(signed_at), valid_until, self.session.as_ref().map(SessionId::as_str));
        Ok(Dated { signed_at, expires_at, validity, data: self.into_data()? })
    }
}

/// The hash function of the signature, which the first part of a token names. New tokens use `Hs256`, and all three are
/// accepted.
#[derive(Clone, Copy)]
pub(super) enum Algorithm {
    Hs256,
    Hs384,
    Hs512,
}

impl Algorithm {
    /// The first part of the token, which is the algorithm's name in base64.
    pub(super) const fn header(self) -> &'static str {
        match self {
            Self::Hs256 => "SFMyNTY",
            Self::Hs384 => "SFMzODQ",
            Self::Hs512 => "SFM1MTI",
        }
    }

    fn parse(header: &str) -> Option<Self> {
        [Self::Hs256, Self::Hs384, Self::Hs512].into_iter().find(|algorithm| algorithm.header() == header)
    }

    pub(super) fn sign(self, key: &[u8], message: &[u8]) -> Vec<u8> {
        match self {
            Self::Hs256 => mac::<Hmac<Sha256>>(key, message),
            Self::Hs384 => mac::<Hmac<Sha384>>(key, message),
            Self::Hs512 => mac::<Hmac<Sha512>>(key, message),
        }
    }
}

fn mac<M: Mac + KeyInit>(key: &[u8], message: &[u8]) -> Vec<u8> {
    let mut mac = <M as KeyInit>::new_from_slice(key).expect("HMAC takes keys of every length");
    mac.update(message);
    mac.finalize().into_bytes().to_vec()
}
