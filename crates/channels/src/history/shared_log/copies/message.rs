//! How the shared log and its checkpoints store a revocation: as the only broadcast of a topic that is named after its
//! key. No other file knows this format. Nodes of different releases read the topic's name, the payload and the limits
//! of the topic's history, so these must not change.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use wingbeat_phoenix::hooks::TopicPattern;
use wingbeat_phoenix::{Payload, PayloadRef, Topic, events};

use crate::access::{Revocation, RevocationKey, Scope};
use crate::delivery::{LogPlace, Position, Stamp};
use crate::envelope::Envelope;
use crate::history::marks::NO_MARK;
use crate::history::memory::KeptRecord;
use crate::history::options::History;
use crate::history::shared_log::entry::LogMessage;
use crate::history::summary::HistorySummary;

const TOPIC_PREFIX: &str = "phx_revoked:";
const EVENT: &str = "revoked";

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

impl RevocationKey {
    /// The topic whose broadcast is the revocation with this key.
    pub(in crate::history) fn stored_topic(&self) -> Topic {
        [TOPIC_PREFIX, &self.to_stored()].concat().into()
    }
}

impl Revocation {
    /// The history that makes the shared log carry revocations for the time `lasting`.
    pub(crate) fn history(lasting: Duration) -> (TopicPattern, History) {
        let pattern = TopicPattern::parse(&format!("{TOPIC_PREFIX}*")).expect("the star is at the end");
        let history = History::new().with_max_messages(1).with_max_age(lasting).with_max_bytes(ANNOUNCED_BYTES);
        (pattern, history)
    }

    /// Whether `pattern` is that of the [history of revocations](Self::history).
    pub(crate) fn is_history(pattern: &str) -> bool {
        pattern.strip_suffix('*') == Some(TOPIC_PREFIX)
    }

    /// Whether `topic` is reserved for revocations, so that no client may join it.
    pub(crate) fn reserves(topic: &str) -> bool {
        topic.starts_with(TOPIC_PREFIX)
    }

    /// Whether a checkpoint of `history`, which may be that of another node, can contain revocations.
    pub(in crate::history) fn may_be_in(history: &HistorySummary) -> bool {
        history.has_topic(TOPIC_PREFIX)
    }

    /// The broadcasts for a new revocation of `key`. A logout follows the revocation of a whole user, so that nodes
    /// close the connections that they have accepted before they read it.
    pub(crate) fn to_broadcasts(self, key: &RevocationKey) -> Vec<RevocationBroadcast> {
        let mut broadcasts =
            vec![RevocationBroadcast { topic: key.stored_topic(), event: EVENT, payload: self.payload() }];
        if key.scope == Scope::Everywhere {
            let payload = RawValue::from_string(r#"{"revoked":true}"#.into()).expect("valid JSON");
            broadcasts.push(RevocationBroadcast { topic: key.user.clone(), event: events::DISCONNECT, payload });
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
    use super::*;

    #[test]
    fn the_layout() {
        let revocation = Revocation { at_ms: 2_000 };
        let expected = b"\0\0\0\0\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\0\x77\x35\x94\0\0\0\0\0\x07revoked{\"at_ms\":2000}";
        assert_eq!(revocation.to_record().stored(), expected);

        let keys = [None, Some("team:1")].map(|topic| RevocationKey::new("7", topic));
        let broadcasts = Vec::from_iter(keys.iter().flat_map(|key| revocation.to_broadcasts(key)));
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
}
