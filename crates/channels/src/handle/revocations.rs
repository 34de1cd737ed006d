//! Remembers whose tokens are revoked. Each revoked id has a topic with a history of one message, so the shared log
//! brings the revocation to every node, also to one that starts later. Nodes of different releases read the topic's
//! name and the payload, so their format must not change.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};
use serde_json::value::to_raw_value;
use wingbeat_phoenix::{Topic, TopicPattern, events};
use wingbeat_transport::timeout;

use super::EndpointHandle;
use crate::cluster::BatchMessage;
use crate::history::History;
use crate::refusal::{Refusal, to_millis};

/// The prefix of the topics that hold revocations. No client may join these topics.
pub(crate) const TOPIC_PREFIX: &str = "phx_revoked:";

/// A node refuses further revocations once the stored ones take this many bytes of memory.
pub(crate) const MAX_BYTES: usize = 24 << 20;

/// Extra space in the history, beyond `MAX_BYTES`, for revocations that were accepted but have not arrived yet. Without
/// it, the history could fill up and drop the oldest revocations.
const SPARE_BYTES: usize = 8 << 20;

/// How long `check_revocation` waits for this node to read the old entries of the shared log, before it refuses the
/// client as `unavailable`.
const READY_WITHIN: Duration = Duration::from_secs(3);

/// Revokes all tokens of one id that were issued before `at_ms`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Revocation {
    /// Milliseconds since 1970.
    at_ms: u64,
}

impl Revocation {
    pub(crate) fn now() -> Self {
        Self { at_ms: to_millis(since_1970(SystemTime::now())) }
    }

    /// The history that keeps revocations for `max_age`.
    pub(crate) fn history(max_age: Duration) -> (TopicPattern, History) {
        let pattern = TopicPattern::parse(&format!("{TOPIC_PREFIX}*")).expect("the star is at the end");
        let mut history = History::new().with_max_messages(1).with_max_age(max_age);
        history.has_logouts = true;
        (pattern, history.with_max_bytes(MAX_BYTES + SPARE_BYTES))
    }

    /// The batch that revokes the tokens of `id`, and then logs that id out. The logout follows the revocation in the
    /// shared log, so a node closes every connection that it accepted before it received the revocation.
    pub(crate) fn messages(&self, id: &str) -> Vec<BatchMessage> {
        let payload = to_raw_value(self).expect("a number");
        let nothing = to_raw_value(&serde_json::Map::new()).expect("an empty object");
        vec![
            BatchMessage { topic: topic_of(id), event: "revoked".into(), payload },
            BatchMessage { topic: id.into(), event: events::DISCONNECT.into(), payload: nothing },
        ]
    }

    /// The time until the first whole second after the revocation. Most tokens give their time of issue in whole
    /// seconds, so a new token that is issued before then would look revoked.
    pub(crate) fn time_until_next_second(&self) -> Duration {
        let next = Duration::from_secs(self.at_ms.div_ceil(1_000));
        next.saturating_sub(since_1970(SystemTime::now())).min(Duration::from_secs(1))
    }

    fn covers(&self, issued_at: Option<SystemTime>) -> bool {
        issued_at.is_none_or(|time| since_1970(time) < Duration::from_millis(self.at_ms))
    }
}

impl EndpointHandle {
    /// Checks that a token of the user `id` is not [revoked](crate::ApiOptions::with_revocations). Call it in
    /// [`Socket::connect`](crate::Socket::connect), with the [id](crate::Socket::id) that the socket will have. It waits
    /// only while the node reads the old entries of the shared log.
    ///
    /// # Errors
    /// `id` was revoked, and `issued_at` is earlier or `None`: the refusal has the reason `token is revoked`. If the node
    /// has not read the shared log within 3 s, the refusal is [`unavailable`](Refusal::unavailable).
    pub async fn check_revocation(&self, id: &str, issued_at: Option<SystemTime>) -> Result<(), Refusal> {
        let Some(histories) = self.pubsub().histories() else { return Ok(()) };
        if let Some(driver) = histories.driver().filter(|driver| !driver.is_live()) {
            let not_ready = |_| Refusal::unavailable("not ready").with_retry_after(Duration::from_secs(1));
            Box::pin(timeout(READY_WITHIN, driver.ready())).await.map_err(not_ready)?;
        }
        let Some(message) = histories.recent(&topic_of(id)).pop() else { return Ok(()) };
        match message.payload().parse::<Revocation>() {
            Ok(revocation) if !revocation.covers(issued_at) => Ok(()),
            _ => Err(Refusal::reason("token is revoked")),
        }
    }

    /// Whether the revocations take less than [`MAX_BYTES`].
    pub(crate) fn has_space_for_revocation(&self) -> bool {
        self.pubsub().histories().is_some_and(|histories| histories.bytes_of(TOPIC_PREFIX) < MAX_BYTES)
    }
}

fn topic_of(id: &str) -> Topic {
    [TOPIC_PREFIX, id].concat().into()
}

fn since_1970(time: SystemTime) -> Duration {
    time.duration_since(UNIX_EPOCH).unwrap_or_default()
}
