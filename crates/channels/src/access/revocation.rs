//! One revocation: whose tokens it covers, and up to which time of issue.
//!
//! The shared log, the state file and the summaries all use the *stored form* of a key, which is one string. A node
//! that does not know a kind of key takes it for the ID of a user, and so still passes it on.

use std::borrow::Cow;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use wingbeat_phoenix::Topic;

use super::removal::{Removal, RemovalCause};
use super::scope::{Scope, SessionId};
use crate::refusal::to_millis;

/// The size of a revocation without its key, in bytes. It is enough for a checkpoint, and about that of its memory.
const ITEM_BYTES: usize = 176;

/// The first character of a stored key with a topic. The stored key for a whole user is just the user's id.
const TOPIC_KEY_START: char = '\0';

/// Spaces fill a stored key with a topic to this many characters. So it never equals the id of a token, which
/// has at most 255 bytes.
const MIN_TOPIC_KEY_CHARACTERS: usize = 256;

/// The stored key of a session has this start, the [`SessionId`], a colon, and the user's id.
const SESSION_KEY_START: &str = "\0session:";

/// Says whose tokens are revoked, and where.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RevocationKey {
    /// The id of the user's sockets.
    pub(crate) user: Topic,
    pub(crate) scope: Scope,
}

/// Revokes all tokens of one [`RevocationKey`] that were issued before a certain time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Revocation {
    /// Milliseconds since 1970.
    pub(crate) at_ms: u64,
}

impl RevocationKey {
    /// The key of a user's tokens in `topic`, or everywhere if that is `None`.
    pub(crate) fn new(user: &str, topic: Option<&str>) -> Self {
        Self { user: user.into(), scope: topic.map_or(Scope::Everywhere, |topic| Scope::Topic(topic.into())) }
    }

    pub(crate) fn of_session(user: &str, session: SessionId) -> Self {
        Self { user: user.into(), scope: Scope::Session(session) }
    }

    /// The logout or the kick that ends what the revoked tokens have opened.
    pub(crate) fn to_removal(&self) -> Removal {
        Removal { id: self.user.clone(), scope: self.scope.clone(), cause: RemovalCause::Revocation }
    }

    /// The bytes that a revocation with this key counts for.
    pub(crate) fn size(&self) -> usize {
        ITEM_BYTES + self.to_stored().len()
    }

    /// Returns `false` if the user's id looks like a stored key of another kind, so that nodes would misread it.
    pub(crate) fn is_storable(&self) -> bool {
        self.scope != Scope::Everywhere || (Self::from_stored(&self.user) == *self && !self.is_summary())
    }

    pub(crate) fn to_stored(&self) -> Cow<'_, str> {
        let user = self.user.as_str();
        match &self.scope {
            Scope::Everywhere => user.into(),
            Scope::Session(session) => format!("{SESSION_KEY_START}{}:{user}", session.to_text()).into(),
            Scope::Topic(topic) => {
                let names = serde_json::to_string(&[user, topic.as_str()]).expect("strings are valid JSON");
                let stored = format!("{TOPIC_KEY_START}{names}");
                // A width in `format!` would write the spaces one by one.
                let padding = " ".repeat(MIN_TOPIC_KEY_CHARACTERS.saturating_sub(stored.chars().count()));
                (stored + &padding).into()
            }
        }
    }

    pub(crate) fn from_stored(stored: &str) -> Self {
        match Self::parse_scoped(stored) {
            Some(key) if key.to_stored() == stored => key,
            _ => Self::new(stored, None),
        }
    }

    fn parse_scoped(stored: &str) -> Option<Self> {
        if let Some(names) = stored.strip_prefix(SESSION_KEY_START) {
            let (session, user) = names.split_once(':')?;
            return Some(Self::of_session(user, SessionId::from_text(session)?));
        }
        let (user, topic): (String, String) = serde_json::from_str(stored.strip_prefix(TOPIC_KEY_START)?).ok()?;
        Some(Self::new(&user, Some(&topic)))
    }
}

impl Revocation {
    pub(crate) fn at(time: SystemTime) -> Self {
        Self { at_ms: to_millis(since_1970(time)) }
    }

    /// The time until the first whole second after the revocation. Most tokens give their time of issue in whole
    /// seconds, so a new token that is issued before then would look revoked.
    pub(crate) fn time_until_next_second(self, now: SystemTime) -> Duration {
        let next = Duration::from_secs(self.at_ms.div_ceil(1_000));
        next.saturating_sub(since_1970(now)).min(Duration::from_secs(1))
    }

    pub(crate) fn time(self) -> Duration {
        Duration::from_millis(self.at_ms)
    }

    pub(super) fn covers(self, issued_at: SystemTime) -> bool {
        since_1970(issued_at) < self.time()
    }

    pub(super) fn age(self, now: SystemTime) -> Duration {
        since_1970(now).saturating_sub(self.time())
    }
}

pub(super) fn since_1970(time: SystemTime) -> Duration {
    time.duration_since(UNIX_EPOCH).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use wingbeat_base::SeededRandom;

    use super::*;

    #[test]
    fn the_stored_key_of_a_session_never_changes() {
        let keys = [Some("abc"), None].map(|session| RevocationKey::of_session("users:7", SessionId::of(session)));
        assert_eq!(
            keys.each_ref().map(RevocationKey::to_stored),
            ["\0session:ba7816bf8f01cfea:users:7", "\0session:0000000000000000:users:7"]
        );
    }

    #[test]
    fn each_key_is_read_back_and_no_id_passes_for_another_kind_of_key() {
        assert!(RevocationKey::new("\0[\"7\",\"team:1\"]", None).is_storable());
        assert!(RevocationKey::new("\0session:7:7", None).is_storable());
        for seed in 0..500 {
            let mut random = SeededRandom::new(seed);
            let letters = ['\0', '"', '\\', ',', '[', ']', ' ', 'a', 'é', ':'];
            let [user, name] =
                [(); 2].map(|()| String::from_iter((0..random.index(120)).map(|_| letters[random.index(10)])));
            let in_topic = RevocationKey::new(&user, Some(&name));
            let of_session = RevocationKey::of_session(&user, SessionId::of(Some(&name)));
            assert!(in_topic.to_stored().len() > 255, "seed {seed}");
            for key in [&in_topic, &of_session] {
                assert!(!RevocationKey::new(&key.to_stored(), None).is_storable(), "seed {seed}");
            }
            for key in [in_topic, of_session, RevocationKey::new(&user, None)] {
                assert_eq!(RevocationKey::from_stored(&key.to_stored()), key, "seed {seed}");
            }
        }
    }
}
