//! What a server needs to know about a verified token of any kind: its times and its session. This file does no IO.

use std::fmt;
use std::time::SystemTime;

/// The maximum length of a session ID.
pub(crate) const MAX_SESSION_BYTES: usize = u8::MAX as usize;

/// When a verified token was issued, when it expires, and which session it belongs to.
///
/// `ConnectInfo::login` reads it from a [`Dated`](crate::Dated) token or a verified JWT. For a token that another
/// library has verified, create one with [`new`](Self::new).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    issued_at: Option<SystemTime>,
    expires_at: Option<SystemTime>,
    session: Option<SessionId>,
}

impl Validity {
    /// Describes a token that you have verified. A `session` that isn't 1 to 255 bytes long counts as `None`.
    #[must_use]
    pub fn new(issued_at: Option<SystemTime>, expires_at: Option<SystemTime>, session: Option<&str>) -> Self {
        Self { issued_at, expires_at, session: session.and_then(|session| SessionId::new(session).ok()) }
    }

    /// Returns when the token was issued. A token without this time counts as older than every revocation.
    #[must_use]
    pub const fn issued_at(&self) -> Option<SystemTime> {
        self.issued_at
    }

    /// Returns when the token expires, including the verifier's leeway, or `None` if it never does.
    #[must_use]
    pub const fn expires_at(&self) -> Option<SystemTime> {
        self.expires_at
    }

    /// Returns the ID of the token's session. A token without one is revoked along with any session of its user.
    #[must_use]
    pub fn session(&self) -> Option<&str> {
        self.session.as_ref().map(SessionId::as_str)
    }
}

impl AsRef<Self> for Validity {
    fn as_ref(&self) -> &Self {
        self
    }
}

/// A text of 1 to 255 bytes. It is stored inline, so that options and verified tokens are `Copy`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct SessionId {
    len: u8,
    bytes: [u8; MAX_SESSION_BYTES],
}

impl SessionId {
    /// The error is the length of `text`.
    pub(crate) fn new(text: &str) -> Result<Self, usize> {
        let Ok(len @ 1..) = u8::try_from(text.len()) else { return Err(text.len()) };
        let mut bytes = [0; MAX_SESSION_BYTES];
        bytes[..text.len()].copy_from_slice(text.as_bytes());
        Ok(Self { len, bytes })
    }

    pub(crate) fn as_str(&self) -> &str {
        str::from_utf8(&self.bytes[..usize::from(self.len)]).expect("the bytes were copied from a str")
    }
}

impl fmt::Debug for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.as_str().fmt(f)
    }
}
