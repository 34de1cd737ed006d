//! Large snapshots for members on other nodes. The owner keeps them, and the guest fetches them part by part.
//!
//! Sent at once, the snapshots of a crowd would fill the link to the broker for many seconds. Calls, heartbeats and the
//! renewal of the lease would wait behind them, and all rooms of the node would end.

use std::collections::HashMap;
use std::sync::Mutex;

use bytes::Bytes;
use wingbeat_channels::Payload;

use super::message;
use crate::lock;

/// The most bytes of snapshots that one guest has asked for and not got yet: one second of a link of 2 Mbit/s.
pub(super) const WINDOW_BYTES: usize = 256 << 10;

pub(super) const PART_BYTES: usize = WINDOW_BYTES / 2;

/// A snapshot up to this size is part of the answer to the join.
const MAX_SMALL_BYTES: usize = 2 << 10;

/// The memory of all snapshots that wait to be fetched. Beyond it, joins of other nodes are refused.
const MAX_WAITING_BYTES: usize = 256 << 20;

/// The snapshots that wait on this node.
#[derive(Default)]
pub(crate) struct Snapshots(Mutex<Waiting>);

#[derive(Default)]
struct Waiting {
    /// The rest of each snapshot, by member.
    rests: HashMap<u64, Bytes>,
    bytes: usize,
}

impl Snapshots {
    pub(crate) fn is_small(snapshot: &Payload) -> bool {
        snapshot.borrow().len() <= MAX_SMALL_BYTES
    }

    /// Keeps a snapshot. Returns its size; `None` if there is no room for it.
    pub(crate) fn keep(&self, member: u64, snapshot: &Payload) -> Option<usize> {
        let snapshot = Bytes::copy_from_slice(message::body(Some(snapshot)).1);
        let (mut waiting, bytes) = (lock(&self.0), snapshot.len());
        (waiting.bytes + bytes <= MAX_WAITING_BYTES).then(|| {
            waiting.bytes += bytes;
            waiting.rests.insert(member, snapshot);
            bytes
        })
    }

    pub(crate) fn take_part(&self, member: u64) -> Option<Bytes> {
        let mut waiting = lock(&self.0);
        let mut rest = waiting.rests.remove(&member)?;
        let part = rest.split_to(PART_BYTES.min(rest.len()));
        waiting.bytes -= part.len();
        if !rest.is_empty() {
            waiting.rests.insert(member, rest);
        }
        Some(part)
    }

    /// Drops what a member that is gone has not fetched.
    pub(crate) fn forget(&self, member: u64) {
        let mut waiting = lock(&self.0);
        waiting.bytes -= waiting.rests.remove(&member).map_or(0, |rest| rest.len());
    }
}
