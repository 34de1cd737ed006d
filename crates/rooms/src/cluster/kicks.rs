//! Makes sure that a kick reaches its client despite an outage.
//!
//! An outage can end a member's channel with `phx_error` before the kick reaches the member's node, and the client then
//! joins again. So the owner remembers its kicks, and sends them again if their session has ended. The guest remembers
//! the members whose channels have failed, so that it can find the client of a late kick.
//!
//! A *kick* removes a member from its room for good. The *owner* is the node that runs the room, and the *guest* is the
//! member's node.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use tokio::time::Instant;
use wingbeat_channels::hooks::Recipient;
use wingbeat_transport::hooks::{QueueAccount, ServerMemory};

use crate::Map;

/// How long an owner remembers a kick, and how long a guest remembers a member whose channel has ended with
/// `phx_error`. A kick is lost if an outage lasts longer.
const KEPT_FOR: Duration = Duration::from_mins(5);

/// If a guest still uses its session this long after a kick, it has received the kick. A guest that misses a message
/// ends the session.
const ARRIVED_AFTER: Duration = Duration::from_secs(30);

/// The most kicks that an owner remembers, which take 2 MiB. Beyond this, it forgets the oldest.
const MAX_KICKS: usize = 1 << 16;

/// The memory in which a guest remembers a member whose channel has ended with `phx_error`, excluding its topic.
const FAILED_MEMBER_BYTES: usize = 256;

/// The recent kicks of members on other nodes, the oldest first.
#[derive(Default)]
pub(super) struct SentKicks(VecDeque<SentKick>);

struct SentKick {
    at: Instant,
    session: u64,
    member: u64,
}

impl SentKicks {
    pub(super) fn add(&mut self, session: u64, member: u64) {
        if self.0.len() == MAX_KICKS {
            self.0.pop_front();
        }
        self.0.push_back(SentKick { at: Instant::now(), session, member });
    }

    /// Returns the kicked members of each session that has ended, and forgets the kicks that have arrived or are too
    /// old. `received_at` returns the time of the last message in a session, or `None` if the session has ended.
    pub(super) fn in_doubt(&mut self, received_at: impl Fn(u64) -> Option<Instant>) -> BTreeMap<u64, Vec<u64>> {
        let has_arrived = |kick: &SentKick| received_at(kick.session).is_some_and(|at| at > kick.at + ARRIVED_AFTER);
        self.0.retain(|kick| kick.at.elapsed() < KEPT_FOR && !has_arrived(kick));
        self.0.shrink_to(2 * self.0.len());
        let mut members = BTreeMap::<_, Vec<_>>::new();
        for kick in self.0.iter().filter(|kick| received_at(kick.session).is_none()) {
            members.entry(kick.session).or_default().push(kick.member);
        }
        members
    }
}

/// The members on this node, of rooms elsewhere, whose channels have recently ended with `phx_error`.
pub(super) struct FailedMembers {
    recipients: Map<u64, Recipient>,
    /// When each member's channel has failed, the oldest failure first.
    failures: VecDeque<MemberFailure>,
    /// While this is full, the oldest members are forgotten.
    account: QueueAccount,
    /// Other queues cannot push the limit below this size, because a forgotten member could miss its kick.
    min_bytes: usize,
}

struct MemberFailure {
    at: Instant,
    member: u64,
    bytes: usize,
}

impl FailedMembers {
    pub(super) fn new(memory: &ServerMemory) -> Self {
        Self {
            recipients: Map::default(),
            failures: VecDeque::new(),
            account: memory.queue(),
            min_bytes: memory.history_bytes(),
        }
    }

    pub(super) fn add(&mut self, topic: &str, member: u64, recipient: Recipient) {
        let bytes = FAILED_MEMBER_BYTES + topic.len();
        self.account.add(bytes);
        self.failures.push_back(MemberFailure { at: Instant::now(), member, bytes });
        self.recipients.insert(member, recipient);
        self.forget_old();
    }

    pub(super) fn take(&mut self, member: u64) -> Option<Recipient> {
        self.recipients.remove(&member)
    }

    pub(super) fn forget_old(&mut self) {
        while let Some(&MemberFailure { at, member, bytes }) = self.failures.front()
            && (at.elapsed() >= KEPT_FOR || (self.account.bytes() > self.min_bytes && self.account.is_full()))
        {
            self.failures.pop_front();
            self.recipients.remove(&member);
            self.account.remove(bytes);
        }
        // Give the memory of the empty collections back.
        if self.failures.is_empty() {
            self.recipients = Map::default();
            self.failures = VecDeque::new();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_kick_is_repeated_after_its_session_until_it_is_too_old() {
        let (mut kicks, sent_at) = (SentKicks::default(), Instant::now());
        (1..=3).for_each(|session| kicks.add(session, 10 * session));
        tokio::time::advance(2 * ARRIVED_AFTER).await;
        let received_at = |session| [None, Some(sent_at), Some(Instant::now())][session as usize - 1];
        assert_eq!(kicks.in_doubt(received_at), [(1, vec![10])].into());
        assert_eq!(kicks.in_doubt(|_| None), [(1, vec![10]), (2, vec![20])].into());
        tokio::time::advance(KEPT_FOR).await;
        assert_eq!(kicks.in_doubt(|_| None), [].into());
    }
}
