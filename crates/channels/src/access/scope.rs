//! The part of a user's access that a revocation or a removal ends.

use std::sync::atomic::{AtomicU64, Ordering};

use sha2::{Digest as _, Sha256};
use wingbeat_phoenix::Topic;

/// The part of a user's access that a revocation or a removal ends.
#[derive(Clone, Debug, Hash, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Scope {
    Everywhere,
    /// The tokens and connections of one session.
    Session(SessionId),
    /// The user's channels in one topic.
    Topic(Topic),
}

/// Identifies one login of a user. It is a hash of the token's session, so it has a fixed size, and no broker sees the
/// session itself. Nodes of different releases must agree on the hash.
#[derive(Clone, Copy, Debug, Default, Hash, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SessionId(u64);

/// The session of a connection's newest token.
#[derive(Debug)]
pub(crate) struct CurrentSession(AtomicU64);

impl Scope {
    pub(crate) fn topic(&self) -> Option<&Topic> {
        match self {
            Self::Topic(topic) => Some(topic),
            Self::Everywhere | Self::Session(_) => None,
        }
    }
}

impl SessionId {
    /// All tokens of a user that name no session count as this one. It is the default.
    pub(crate) const NONE: Self = Self(0);

    /// Stands for a session that the caller does not know. No logout names it.
    pub(crate) const UNKNOWN: Self = Self(1);

    pub(crate) fn of(session: Option<&str>) -> Self {
        let Some(session) = session else { return Self::NONE };
        let hash = Sha256::digest(session.as_bytes());
        Self(u64::from_be_bytes(*hash.first_chunk().expect("a hash has 32 bytes")))
    }

    /// The form in which nodes send and store the ID.
    pub(super) fn to_text(self) -> String {
        format!("{:016x}", self.0)
    }

    pub(super) fn from_text(text: &str) -> Option<Self> {
        u64::from_str_radix(text, 16).ok().map(Self)
    }
}

impl CurrentSession {
    pub(crate) fn new(session: SessionId) -> Self {
        Self(session.0.into())
    }

    #[inline]
    pub(crate) fn get(&self) -> SessionId {
        SessionId(self.0.load(Ordering::Relaxed))
    }

    pub(crate) fn set(&self, session: SessionId) {
        self.0.store(session.0, Ordering::Relaxed);
    }
}
