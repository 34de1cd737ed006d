//! Large snapshots for members on other nodes.
//!
//! The owner keeps each snapshot until the guest fetches it. The owner then sends it through a separate queue, the
//! room's `SendLane` for snapshots. In the room's usual queue, the snapshots of many joins would delay the calls and
//! broadcasts of the members.
//!
//! The guest must also fetch a snapshot that waits for a save, whatever its size. The owner *holds* such a snapshot: it
//! answers the fetch only after the save.
//!
//! A *snapshot* is the room's state as the reply to a join. The *owner* is the node that runs the room, and the *guest*
//! is the member's node.

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::Instant;
use wingbeat_channels::Payload;
use wingbeat_transport::hooks::QueueAccount;

use super::message;

/// A snapshot up to this size is part of the answer to the join.
const MAX_SMALL_BYTES: usize = 2 << 10;

/// How long a member that its room has dismissed can still fetch its snapshot.
const GRACE_PERIOD: Duration = Duration::from_secs(10);

/// The snapshots that this node keeps until their guests fetch them.
pub(crate) struct Snapshots(Mutex<UnfetchedSnapshots>);

#[derive(Default)]
struct UnfetchedSnapshots {
    /// The snapshots by member id.
    by_member: HashMap<u64, Bytes>,
    /// The size of `by_member`. While it is full, joins of other nodes are refused.
    account: QueueAccount,
    /// The members whose snapshots wait for a save. The value is whether the member's node has already asked for the
    /// snapshot.
    held: HashMap<u64, bool>,
    /// The members whose channels the room has ended before they had fetched their snapshots. Each has the time at
    /// which its snapshot is dropped.
    dismissed: VecDeque<(Instant, u64)>,
}

impl Snapshots {
    pub(super) fn new(account: QueueAccount) -> Self {
        Self(Mutex::new(UnfetchedSnapshots { account, ..UnfetchedSnapshots::default() }))
    }

    pub(crate) fn is_small(snapshot: &Payload) -> bool {
        snapshot.borrow().len() <= MAX_SMALL_BYTES
    }

    /// Keeps a snapshot until it is fetched. `is_held` means that it waits for a save. Returns its size, or `None` if
    /// there is no space for it.
    pub(crate) fn keep(&self, member: u64, snapshot: &Payload, is_held: bool) -> Option<usize> {
        let snapshot = Bytes::copy_from_slice(message::body(Some(snapshot)).1);
        let mut waiting = self.0.lock();
        let bytes = snapshot.len();
        if bytes > MAX_SMALL_BYTES && waiting.account.is_full() {
            return None;
        }
        waiting.account.add(bytes);
        waiting.by_member.insert(member, snapshot);
        if is_held {
            let is_asked = false;
            waiting.held.insert(member, is_asked);
        }
        Some(bytes)
    }

    /// Records that the guest of `member` has asked for the snapshot. Returns `true` if the guest must be answered now,
    /// and `false` if the snapshot waits for a save.
    pub(crate) fn ask(&self, member: u64) -> bool {
        let mut waiting = self.0.lock();
        let Some(is_asked) = waiting.held.get_mut(&member) else { return true };
        *is_asked = true;
        false
    }

    /// Records that the save for which a snapshot has waited is done. Returns whether the guest may have asked for the
    /// snapshot already, and so needs an answer now.
    pub(crate) fn release(&self, member: u64) -> bool {
        self.0.lock().held.remove(&member).unwrap_or(true)
    }

    /// Removes and returns the snapshot of `member`.
    pub(crate) fn take(&self, member: u64) -> Option<Bytes> {
        let mut waiting = self.0.lock();
        let snapshot = waiting.by_member.remove(&member)?;
        waiting.account.remove(snapshot.len());
        Some(snapshot)
    }

    /// Drops the snapshot of a member that has left.
    pub(crate) fn forget(&self, member: u64) {
        self.0.lock().forget(member);
    }

    /// Keeps the snapshot of a dismissed member for `GRACE_PERIOD`. The client gets the room's last messages and
    /// `phx_close` only after the snapshot. Without the snapshot, it would join again.
    pub(crate) fn forget_later(&self, member: u64) {
        let mut waiting = self.0.lock();
        if waiting.by_member.contains_key(&member) {
            waiting.dismissed.push_back((Instant::now() + GRACE_PERIOD, member));
        }
    }

    /// Drops the snapshots whose grace period is over.
    pub(crate) fn forget_expired(&self) {
        let mut waiting = self.0.lock();
        let now = Instant::now();
        while let Some((_, member)) = waiting.dismissed.pop_front_if(|(drop_at, _)| *drop_at <= now) {
            waiting.forget(member);
        }
    }
}

impl UnfetchedSnapshots {
    fn forget(&mut self, member: u64) {
        self.held.remove(&member);
        self.account.remove(self.by_member.remove(&member).map_or(0, |snapshot| snapshot.len()));
    }
}

#[cfg(test)]
mod tests {
    use wingbeat_transport::hooks::ServerMemory;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_snapshot_of_a_dismissed_member_stays_only_for_its_grace_period() {
        let snapshots = Snapshots::new(QueueAccount::default());
        for member in [1, 2] {
            snapshots.keep(member, &Payload::Binary(Bytes::from_static(b"abc")), false);
            snapshots.forget_later(member);
        }
        snapshots.forget_expired();
        assert_eq!(snapshots.take(1).unwrap(), "abc");
        tokio::time::advance(GRACE_PERIOD).await;
        snapshots.forget_expired();
        assert_eq!((snapshots.take(2), snapshots.0.lock().account.bytes()), (None, 0));
    }

    #[test]
    fn a_small_server_keeps_one_largest_snapshot_at_a_time() {
        let snapshots = Snapshots::new(ServerMemory::new(16 << 20).queue());
        let keep = |member, bytes| snapshots.keep(member, &Payload::Binary(vec![0; bytes].into()), true).is_some();
        assert_eq!([keep(1, 4 << 20), keep(2, 4 << 20), keep(3, 100)], [true, false, true]);
        snapshots.forget(1);
        assert!(keep(2, 4 << 20));
    }
}
