//! How the shared log and its checkpoints store a revocation: as the only message of a topic for its key. Nodes
//! of different releases read the topic's name, the payload and the history's limits, so these must not change.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use wingbeat_phoenix::{Payload, PayloadRef, Topic, TopicPattern};

use crate::delivery::{LogPlace, Position, Stamp};
use crate::envelope::Envelope;
use crate::history::marks::NO_MARK;
use crate::history::memory::KeptRecord;
use crate::history::options::History;
use crate::history::shared_log::entry::LogMessage;
use crate::refusal::to_millis;

/// The size with which nodes announce the history of revocations, in bytes.
const ANNOUNCED_BYTES: usize = 32 << 20;

/// Revokes all tokens of one [key](Self::key) that were issued before `at_ms`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub(crate) struct Revocation {
    /// Milliseconds since 1970.
    at_ms: u64,
}

impl Revocation {
    /// The prefix of the topics that hold revocations. No client may join these topics.
    pub(crate) const TOPIC_PREFIX: &str = "phx_revoked:";

    pub(crate) const EVENT: &str = "revoked";

    pub(crate) fn at(time: SystemTime) -> Self {
        Self { at_ms: to_millis(since_1970(time)) }
    }

    /// The history that makes the shared log carry revocations for the time `lasting`.
    pub(crate) fn history(lasting: Duration) -> (TopicPattern, History) {
        let pattern = TopicPattern::parse(&Self::topic("*")).expect("the star is at the end");
        let history = History::new().with_max_messages(1).with_max_age(lasting).with_max_bytes(ANNOUNCED_BYTES);
        (pattern, History { has_revocations: true, ..history })
    }

    pub(crate) fn topic(id: &str) -> Topic {
        [Self::TOPIC_PREFIX, id].concat().into()
    }

    pub(crate) fn payload(self) -> Box<RawValue> {
        to_raw_value(&self).expect("a number")
    }

    /// The time until the first whole second after the revocation. Most tokens give their time of issue in whole
    /// seconds, so a new token that is issued before then would look revoked.
    pub(crate) fn time_until_next_second(self, now: SystemTime) -> Duration {
        let next = Duration::from_secs(self.at_ms.div_ceil(1_000));
        next.saturating_sub(since_1970(now)).min(Duration::from_secs(1))
    }

    /// Reads a message. If its payload is malformed, it revokes the tokens from before the message.
    pub(in crate::history) fn read(payload: &Payload, sent_at: SystemTime) -> Self {
        payload.parse().unwrap_or_else(|_| Self::at(sent_at))
    }

    /// The record for a checkpoint. Nodes up to 0.1.0 load only records from before the log's oldest entry, and expire
    /// them in the order of their places. So the offset is 0, and the index follows the time.
    pub(in crate::history) fn to_record(self) -> KeptRecord {
        let place = LogPlace { offset: 0, index: u32::try_from(self.at_ms / 1_000).unwrap_or(u32::MAX).max(1) };
        let sent_at = UNIX_EPOCH.checked_add(self.time()).unwrap_or(UNIX_EPOCH);
        let stamp = Stamp { position: Position { mark: NO_MARK, place }, author: None, sent_at };
        KeptRecord::from_parts(Self::EVENT, PayloadRef::Json(&self.payload()), None, stamp)
    }

    /// The message for the log; `None` if no topic can hold an id of this length.
    pub(in crate::history) fn to_message(self, id: &str, sent_at: SystemTime) -> Option<LogMessage> {
        let payload = self.payload();
        let envelope = Envelope::encode("", &Self::topic(id), Self::EVENT, PayloadRef::Json(&payload), usize::MAX);
        Some(LogMessage { author: None, sent_at, envelope: envelope.ok()? })
    }

    pub(super) fn time(self) -> Duration {
        Duration::from_millis(self.at_ms)
    }
}

pub(super) fn since_1970(time: SystemTime) -> Duration {
    time.duration_since(UNIX_EPOCH).unwrap_or_default()
}
