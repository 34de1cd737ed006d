//! The members of one worker whose presence list is *stale*, because their client was too slow for the diffs.
//!
//! ```text
//!           too slow               caught up              new list sent
//! current ───────────► Skipping ──────────────► Holding ─────────────────► current
//! ```
//!
//! Building the new list can take a while, and a diff from that time may be newer than the list. Such diffs are held,
//! and follow the list. Those that the list already includes do no harm, as after a join.
//!
//! A connection gets one list at a time, first the one that has been stale longest. Its queue therefore never has to
//! take all lists at once, and a busy topic cannot starve the others.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};

use wingbeat_phoenix::Topic;
use wingbeat_transport::workers::{ConnectionId, Turn};

use super::broadcast::Broadcast;
use super::member::{Member, MemberId};

/// The memory of the diffs that may be held for one member. Beyond it, the member needs yet another list.
const MAX_HELD_BYTES: usize = 4 << 20;

/// The stale presence lists of one worker's members; see the [module](self).
#[derive(Debug, Default)]
pub(crate) struct StaleLists {
    lists: RefCell<BTreeMap<MemberId, StaleList>>,
    /// How many lists have become stale so far.
    count: Cell<u64>,
}

#[derive(Debug)]
struct StaleList {
    topic: Topic,
    /// Lists with a lower number have been stale for longer.
    number: u64,
    stage: StaleStage,
}

#[derive(Debug)]
enum StaleStage {
    /// The client is behind, and gets no diffs.
    Skipping,
    /// The new list is being built.
    Holding { diffs: VecDeque<Broadcast>, bytes: usize },
    /// The new list is being built, but too many diffs came meanwhile.
    Overflowed,
}

impl StaleLists {
    /// Returns whether `member` gets the presence diff now. If not, the diff is skipped or held.
    #[inline]
    pub(super) fn admit(&self, member: &Member, diff: &Broadcast, turn: &mut Turn) -> bool {
        if let Some(list) = self.lists.borrow_mut().get_mut(&member.id) {
            list.stage.hold(diff);
            return false;
        }
        self.admit_unless_slow(member, diff, turn)
    }

    #[inline]
    fn admit_unless_slow(&self, member: &Member, diff: &Broadcast, turn: &mut Turn) -> bool {
        let Some(list) = member.list else { return true };
        let is_admitted = turn.admit_update(member.id.connection, diff.payload().borrow().len(), list.bytes());
        if !is_admitted {
            self.begin_skipping(member.id, diff.topic().clone());
        }
        is_admitted
    }

    #[cold]
    fn begin_skipping(&self, member: MemberId, topic: Topic) {
        let number = self.count.replace(self.count.get() + 1);
        self.lists.borrow_mut().insert(member, StaleList { topic, number, stage: StaleStage::Skipping });
    }

    /// The member of `connection` that gets a list next, and its topic. `None` while another list is being built.
    pub(crate) fn next(&self, connection: ConnectionId) -> Option<(MemberId, Topic)> {
        let lists = self.lists.borrow();
        let stale = lists.range(MemberId::channels_of(connection));
        if stale.clone().any(|(_, list)| !matches!(list.stage, StaleStage::Skipping)) {
            return None;
        }
        stale.min_by_key(|(_, list)| list.number).map(|(member, list)| (*member, list.topic.clone()))
    }

    /// Holds the member's diffs from now on. Call this before asking for its new list.
    pub(crate) fn begin_holding(&self, member: MemberId) {
        if let Some(list) = self.lists.borrow_mut().get_mut(&member) {
            list.stage = StaleStage::Holding { diffs: VecDeque::new(), bytes: 0 };
        }
    }

    /// Call this after the member's new list was sent, until it returns `None`. Returns the next diff to send. The list
    /// stays stale until the last call, because sending a diff can first deliver newer ones.
    pub(crate) fn take_held(&self, member: &Member, turn: &mut Turn) -> Option<Broadcast> {
        let mut list = self.lists.borrow_mut().remove(&member.id)?;
        let StaleStage::Holding { diffs, .. } = &mut list.stage else {
            self.begin_skipping(member.id, list.topic);
            return None;
        };
        let diff = diffs.pop_front()?;
        if !self.admit_unless_slow(member, &diff, turn) {
            return None;
        }
        self.lists.borrow_mut().insert(member.id, list);
        Some(diff)
    }

    /// Forgets a member that needs no list anymore.
    pub(crate) fn forget(&self, member: MemberId) {
        self.lists.borrow_mut().remove(&member);
    }
}

impl StaleStage {
    fn hold(&mut self, diff: &Broadcast) {
        let Self::Holding { diffs, bytes } = self else { return };
        *bytes += diff.memory_bytes();
        if *bytes > MAX_HELD_BYTES {
            *self = Self::Overflowed;
        } else {
            diffs.push_back(diff.clone());
        }
    }
}
