//! One revocation: whose tokens it covers, and up to which time of issue.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use wingbeat_phoenix::Topic;

use crate::refusal::to_millis;

/// Says whose tokens are revoked, and where.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RevocationKey {
    /// The id of the user's sockets.
    pub(crate) user: Topic,
    /// The topic in which the tokens are revoked; `None` if they are revoked everywhere.
    pub(crate) topic: Option<Topic>,
}

/// Revokes all tokens of one [`RevocationKey`] that were issued before a certain time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Revocation {
    /// Milliseconds since 1970.
    pub(crate) at_ms: u64,
}

impl RevocationKey {
    pub(crate) fn new(user: &str, topic: Option<&str>) -> Self {
        Self { user: user.into(), topic: topic.map(Topic::from) }
    }
}

impl Revocation {
    pub(crate) fn at(time: SystemTime) -> Self {
        Self { at_ms: to_millis(since_1970(time)) }
    }

    /// The oldest revocation that is still in force, if revocations last for the time `lasting`.
    pub(crate) fn oldest_in_force(lasting: Duration, now: SystemTime) -> Self {
        Self::at(now.checked_sub(lasting).unwrap_or(UNIX_EPOCH))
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

    pub(crate) fn covers(self, issued_at: SystemTime) -> bool {
        since_1970(issued_at) < self.time()
    }

    pub(crate) fn age(self, now: SystemTime) -> Duration {
        since_1970(now).saturating_sub(self.time())
    }
}

pub(crate) fn since_1970(time: SystemTime) -> Duration {
    time.duration_since(UNIX_EPOCH).unwrap_or_default()
}
