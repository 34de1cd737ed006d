//! Large snapshots for members on other nodes. The owner keeps each until the guest fetches it, and then sends it in a
//! lane of its own. In the lane of its room, a crowd of joins would delay the calls and broadcasts of the members.
//!
//! A snapshot that must wait for a save goes the same way, whatever its size. The owner *holds* it until the save.

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::Instant;
use wingbeat_channels::Payload;

use super::message;

/// In a session without a window, a guest fetches a snapshot in parts of this size. Nodes of all releases agree on it.
pub(crate) const PART_BYTES: usize = 128 << 10;

/// A snapshot up to this size is part of the answer to the join.
const MAX_SMALL_BYTES: usize = 2 << 10;

/// The memory of all snapshots that wait to be fetched. Beyond it, joins of other nodes are refused.
const MAX_WAITING_BYTES: usize = 256 << 20;

/// How long a member that its room has dismissed can still fetch its snapshot.
const GRACE_PERIOD: Duration = Duration::from_secs(10);

/// The snapshots that wait on this node.
#[derive(Default)]
pub(crate) struct Snapshots(Mutex<Waiting>);

#[derive(Default)]
struct Waiting {
    /// The rest of each snapshot, by member.
    rests: HashMap<u64, Bytes>,
    bytes: usize,
    /// The members whose snapshots are held, each with whether its guest has asked.
    held: HashMap<u64, bool>,
    /// The members that were dismissed before they had their snapshots, each with the end of its grace period.
    dismissed: VecDeque<(Instant, u64)>,
}

impl Snapshots {
    pub(crate) fn is_small(snapshot: &Payload) -> bool {
        snapshot.borrow().len() <= MAX_SMALL_BYTES
    }

    /// Keeps a snapshot. Returns its size; `None` if there is no space for it.
    pub(crate) fn keep(&self, member: u64, snapshot: &Payload, is_held: bool) -> Option<usize> {
        let snapshot = Bytes::copy_from_slice(message::body(Some(snapshot)).1);
        let (mut waiting, bytes) = (self.0.lock(), snapshot.len());
        (waiting.bytes + bytes <= MAX_WAITING_BYTES).then(|| {
            waiting.bytes += bytes;
            waiting.rests.insert(member, snapshot);
            waiting.held.extend(is_held.then_some((member, false)));
            bytes
        })
    }

    /// Notes that the guest of `member` asks for the snapshot. Returns whether it must be answered now.
    pub(crate) fn ask(&self, member: u64) -> bool {
        self.0.lock().held.get_mut(&member).map(|is_asked| *is_asked = true).is_none()
    }

    /// Ends the hold on a snapshot. Returns whether its guest may be waiting for an answer.
    pub(crate) fn release(&self, member: u64) -> bool {
        self.0.lock().held.remove(&member).unwrap_or(true)
    }

    pub(crate) fn take(&self, member: u64, max_bytes: usize) -> Option<Bytes> {
        let mut waiting = self.0.lock();
        let mut rest = waiting.rests.remove(&member)?;
        let part = rest.split_to(max_bytes.min(rest.len()));
        waiting.bytes -= part.len();
        if !rest.is_empty() {
            waiting.rests.insert(member, rest);
        }
        Some(part)
    }

    /// Drops what a member that is gone has not fetched.
    pub(crate) fn forget(&self, member: u64) {
        self.0.lock().forget(member);
    }

    /// Keeps the snapshot of a dismissed member a little longer. Its client gets the room's last messages only after the
    /// snapshot, and would join again without it.
    pub(crate) fn forget_later(&self, member: u64) {
        let mut waiting = self.0.lock();
        if waiting.rests.contains_key(&member) {
            waiting.dismissed.push_back((Instant::now() + GRACE_PERIOD, member));
        }
    }

    /// Drops the snapshots whose grace period is over.
    pub(crate) fn forget_expired(&self) {
        let (mut waiting, now) = (self.0.lock(), Instant::now());
        while let Some(&(_, member)) = waiting.dismissed.front().filter(|(at, _)| *at <= now) {
            waiting.dismissed.pop_front();
            waiting.forget(member);
        }
    }
}

impl Waiting {
    fn forget(&mut self, member: u64) {
        self.held.remove(&member);
        self.bytes -= self.rests.remove(&member).map_or(0, |rest| rest.len());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_snapshot_of_a_dismissed_member_stays_only_for_its_grace_period() {
        let snapshots = Snapshots::default();
        snapshots.keep(1, &Payload::Binary(Bytes::from_static(b"abc")), false);
        snapshots.forget_later(1);
        snapshots.forget_expired();
        assert_eq!(snapshots.take(1, 1).unwrap(), "a");
        tokio::time::advance(GRACE_PERIOD).await;
        snapshots.forget_expired();
        assert_eq!((snapshots.take(1, 1), snapshots.0.lock().bytes), (None, 0));
    }
}
