//! How the shared log and its checkpoints store a revocation: as the only broadcast of a topic that is named after its
//! key. No other file knows this format. Nodes of different releases read the topic's name, the payload and the limits
//! of the topic's history, so these must not change.

use std::borrow::Cow;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use wingbeat_phoenix::hooks::TopicPattern;
use wingbeat_phoenix::{Payload, PayloadRef, Topic, events};

use crate::access::expired::{ExpiredSummary, SUMMARIES};
use crate::access::revocation::{Revocation, RevocationKey};
use crate::delivery::{LogPlace, Position, Stamp};
use crate::envelope::Envelope;
use crate::history::marks::NO_MARK;
use crate::history::memory::KeptRecord;
use crate::history::options::{History, HistoryKind};
use crate::history::shared_log::entry::LogMessage;
use crate::history::summary::HistorySummary;

const TOPIC_PREFIX: &str = "phx_revoked:";
const EVENT: &str = "revoked";

/// The first character of a stored key with a topic. The stored key for a whole user is just the user's id.
const TOPIC_KEY_START: char = '\0';

/// Spaces fill a stored key with a topic to this many characters. So it never equals the id of a token, which
/// has at most 255 bytes.
const MIN_TOPIC_KEY_CHARACTERS: usize = 256;

/// An [`ExpiredSummary`] is stored as its newest revocation, with a key that has this start, the summary's index, a
/// colon, and the filter in base64. A node that keeps no summaries ignores it, like each expired revocation.
const SUMMARY_KEY_START: &str = "\0expired:";

/// The size with which nodes announce the history of revocations, in bytes.
const ANNOUNCED_BYTES: usize = 32 << 20;

/// One of the broadcasts that carry a new revocation to all nodes.
pub(crate) struct RevocationBroadcast {
    pub(crate) topic: Topic,
    pub(crate) event: &'static str,
    pub(crate) payload: Box<RawValue>,
}

#[derive(Deserialize, Serialize)]
struct StoredRevocation {
    at_ms: u64,
}

impl ExpiredSummary {
    pub(crate) fn to_key(&self) -> RevocationKey {
        RevocationKey::new(&format!("{SUMMARY_KEY_START}{}:{}", self.index, STANDARD.encode(self.filter)), None)
    }

    /// `None` if this is an ordinary revocation.
    pub(crate) fn read(key: &RevocationKey, newest: Revocation) -> Option<Self> {
        if key.topic.is_some() {
            return None;
        }
        let (index, filter) = key.user.strip_prefix(SUMMARY_KEY_START)?.split_once(':')?;
        let index = index.parse().ok().filter(|index| *index < SUMMARIES)?;
        let filter = STANDARD.decode(filter).ok()?.try_into().ok()?;
        Some(Self { index, newest, filter })
    }
}

impl RevocationKey {
    /// Returns `false` if the user's id looks like a stored key of another kind, so that nodes would misread it.
    pub(crate) fn is_storable(&self) -> bool {
        self.topic.is_some() || (Self::from_stored(&self.user).topic.is_none() && !self.is_summary())
    }

    /// Whether this is the key under which a summary of expired revocations is stored.
    pub(super) fn is_summary(&self) -> bool {
        ExpiredSummary::read(self, Revocation { at_ms: 0 }).is_some()
    }

    /// The topic whose broadcast is the revocation with this key.
    pub(in crate::history) fn stored_topic(&self) -> Topic {
        [TOPIC_PREFIX, &self.to_stored()].concat().into()
    }

    pub(super) fn stored_bytes(&self) -> usize {
        self.to_stored().len()
    }

    pub(crate) fn to_stored(&self) -> Cow<'_, str> {
        let user = self.user.as_str();
        let Some(topic) = &self.topic else { return user.into() };
        let names = serde_json::to_string(&[user, topic.as_str()]).expect("strings are valid JSON");
        let stored = format!("{TOPIC_KEY_START}{names}");
        // A width in `format!` would write the spaces one by one.
        let padding = " ".repeat(MIN_TOPIC_KEY_CHARACTERS.saturating_sub(stored.chars().count()));
        (stored + &padding).into()
    }

    fn from_stored(stored: &str) -> Self {
        if let Some(names) = stored.strip_prefix(TOPIC_KEY_START)
            && let Ok((user, topic)) = serde_json::from_str::<(String, String)>(names)
        {
            let key = Self::new(&user, Some(&topic));
            if key.to_stored() == stored {
                return key;
            }
        }
        Self::new(stored, None)
    }
}

impl Revocation {
    /// The history that makes the shared log carry revocations for the time `lasting`.
    pub(crate) fn history(lasting: Duration) -> (TopicPattern, History) {
        let pattern = TopicPattern::parse(&format!("{TOPIC_PREFIX}*")).expect("the star is at the end");
        let history = History::new().with_max_messages(1).with_max_age(lasting).with_max_bytes(ANNOUNCED_BYTES);
        (pattern, History { kind: HistoryKind::Revocations, ..history })
    }

    /// Whether `topic` is reserved for revocations, so that no client may join it.
    pub(crate) fn reserves(topic: &str) -> bool {
        topic.starts_with(TOPIC_PREFIX)
    }

    /// Whether a checkpoint of `history`, which may be that of another node, can contain revocations.
    pub(in crate::history) fn may_be_in(history: &HistorySummary) -> bool {
        history.has_topic(TOPIC_PREFIX)
    }

    /// The broadcasts for a new revocation of `keys`. A logout follows each revocation of a whole user, so that nodes
    /// close the connections that they have accepted before they read it.
    pub(crate) fn to_broadcasts(self, keys: &[RevocationKey]) -> Vec<RevocationBroadcast> {
        let mut broadcasts = Vec::new();
        for key in keys {
            broadcasts.push(RevocationBroadcast { topic: key.stored_topic(), event: EVENT, payload: self.payload() });
            if key.topic.is_none() {
                let payload = RawValue::from_string(r#"{"revoked":true}"#.into()).expect("valid JSON");
                broadcasts.push(RevocationBroadcast { topic: key.user.clone(), event: events::DISCONNECT, payload });
            }
        }
        broadcasts
    }

    /// Reads a broadcast; `None` if it is no revocation. If its payload is malformed, it revokes the tokens from before
    /// `sent_at`.
    pub(in crate::history) fn read(
        topic: &str,
        payload: &Payload,
        sent_at: SystemTime,
    ) -> Option<(RevocationKey, Self)> {
        let key = RevocationKey::from_stored(topic.strip_prefix(TOPIC_PREFIX)?);
        let revocation =
            payload.parse().map_or_else(|_| Self::at(sent_at), |StoredRevocation { at_ms }| Self { at_ms });
        Some((key, revocation))
    }

    /// The record for a checkpoint. In the stored form, the offset of its place is 0, and the index follows the time.
    pub(in crate::history) fn to_record(self) -> KeptRecord {
        let place = LogPlace { offset: 0, index: u32::try_from(self.at_ms / 1_000).unwrap_or(u32::MAX).max(1) };
        let sent_at = UNIX_EPOCH.checked_add(self.time()).unwrap_or(UNIX_EPOCH);
        let stamp = Stamp { position: Position { mark: NO_MARK, place }, author: None, sent_at };
        KeptRecord::from_parts(EVENT, PayloadRef::Json(&self.payload()), None, stamp)
    }

    /// The message that writes the revocation back to the log; `None` if no topic can hold a key of this length.
    pub(in crate::history) fn to_message(self, key: &RevocationKey, sent_at: SystemTime) -> Option<LogMessage> {
        let payload = self.payload();
        let envelope = Envelope::encode("", &key.stored_topic(), EVENT, PayloadRef::Json(&payload), usize::MAX);
        Some(LogMessage { author: None, sent_at, envelope: envelope.ok()? })
    }

    fn payload(self) -> Box<RawValue> {
        to_raw_value(&StoredRevocation { at_ms: self.at_ms }).expect("a number is valid JSON")
    }
}

#[cfg(test)]
mod tests {
    use wingbeat_base::SeededRandom;

    use super::*;

    #[test]
    fn the_layout() {
        let revocation = Revocation { at_ms: 2_000 };
        let expected = b"\0\0\0\0\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\0\x77\x35\x94\0\0\0\0\0\x07revoked{\"at_ms\":2000}";
        assert_eq!(revocation.to_record().stored(), expected);

        let broadcasts = revocation.to_broadcasts(&[None, Some("team:1")].map(|topic| RevocationKey::new("7", topic)));
        let in_topic = ["phx_revoked:\0[\"7\",\"team:1\"]", &" ".repeat(241)].concat();
        assert_eq!(
            Vec::from_iter(broadcasts.iter().map(|it| [it.topic.as_str(), it.event, it.payload.get()])),
            [
                ["phx_revoked:7", "revoked", r#"{"at_ms":2000}"#],
                ["7", "disconnect", r#"{"revoked":true}"#],
                [&in_topic, "revoked", r#"{"at_ms":2000}"#],
            ]
        );
    }

    #[test]
    fn the_layout_of_a_summary() {
        let summary = ExpiredSummary { index: 12, newest: Revocation { at_ms: 2_000 }, filter: [0xff; 512] };
        let key = summary.to_key();
        assert_eq!(key.stored_topic().as_str(), format!("phx_revoked:\0expired:12:{}8=", "/".repeat(682)));
        assert!(!key.is_storable());
        for (part, replacement) in [(":12:", ":16:"), (":12:", ":"), ("////", ""), ("=", "")] {
            assert!(!RevocationKey::new(&key.user.replacen(part, replacement, 1), None).is_summary());
        }
        assert_eq!(ExpiredSummary::read(&key, summary.newest), Some(summary));
    }

    #[test]
    fn a_stored_key_with_a_topic_is_longer_than_any_id_and_each_key_is_read_back() {
        assert!(RevocationKey::new("\0[\"7\",\"team:1\"]", None).is_storable());
        for seed in 0..500 {
            let mut random = SeededRandom::new(seed);
            let letters = ['\0', '"', '\\', ',', '[', ']', ' ', 'a', 'é'];
            let [user, topic] =
                [(); 2].map(|()| String::from_iter((0..random.index(120)).map(|_| letters[random.index(9)])));
            let in_topic = RevocationKey::new(&user, Some(&topic));
            assert!(in_topic.stored_bytes() > 255, "seed {seed}");
            assert!(!RevocationKey::new(&in_topic.to_stored(), None).is_storable(), "seed {seed}");
            for key in [in_topic, RevocationKey::new(&user, None)] {
                assert_eq!(RevocationKey::from_stored(&key.to_stored()), key, "seed {seed}");
            }
        }
    }
}
