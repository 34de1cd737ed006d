//! The Tracker of another node, called a replica: which of its presences this node lists, and when to ask it for its
//! state. This file does no IO.

use std::collections::BTreeMap;
use std::time::Duration;

use wingbeat_channels::hooks::SharedChanges;

use super::convert::{self, SkippedPresence};
use super::message::{ReplicaChanges, TrackerEntry, TrackerReplica};
use crate::phoenix::format::StructFields;

/// After this long without a message from another node's Tracker, this node sends it probes: requests that a Tracker
/// answers at once. An idle Tracker sends a heartbeat every 16.5 s, so by then a heartbeat is missing.
const PROBE_AFTER: Duration = Duration::from_secs(20);
const PROBE_EVERY: Duration = Duration::from_secs(3);
/// Another node's Tracker counts as down after this long without a message, as in Phoenix.
const DOWN_AFTER: Duration = Duration::from_secs(30);
/// Another node's Tracker counts as down only if it has also left this many probes (requests for an immediate answer)
/// unanswered. Silence alone is no proof, because this node may have been paused itself.
const MIN_PROBES: u32 = 3;

/// The time until a request for a replica's state is repeated. The time doubles with each repetition, because a state
/// can be large.
const FIRST_RETRY: Duration = Duration::from_millis(1_500);
const LAST_RETRY: Duration = Duration::from_secs(60);

/// The estimated bytes of memory that a presence takes in addition to its topic, key and meta.
const ENTRY_BYTES: usize = 300;

/// The Tracker of another node: its presences that this node lists, and the timers for asking it for its state or for a
/// sign of life.
#[derive(Debug)]
pub(super) struct RemoteReplica {
    pub(super) replica: TrackerReplica,
    /// The other Tracker numbers its changes. This node has applied all changes up to this number.
    seen: u64,
    entries: BTreeMap<u64, ListedEntry>,
    /// The timer for repeating the request for the other Tracker's whole state. `None` while this node is up to date.
    repair: Option<RetryTimer>,
    heard_at: Duration,
    last_heartbeat_at: Duration,
    probes: RetryTimer,
}

#[derive(Debug)]
struct ListedEntry {
    id: u64,
    bytes: usize,
}

#[derive(Debug, Default)]
struct RetryTimer {
    count: u32,
    next_at: Duration,
}

/// The presences that the Trackers of all other nodes have reported, and that this node lists.
#[derive(Debug)]
pub(super) struct RemotePresences {
    structs: StructFields,
    last_id: u64,
    bytes: usize,
    /// The limit for all these presences, which the Tracker's thread sets from the memory of the server.
    pub(super) max_bytes: usize,
    /// The joins and leaves that have not been passed to the endpoint yet.
    pub(super) changes: SharedChanges,
    pub(super) left_out: Vec<SkippedPresence>,
}

impl RemoteReplica {
    pub(super) fn new(replica: TrackerReplica, now: Duration) -> Self {
        let repair = Some(RetryTimer::default());
        let probes = RetryTimer::default();
        Self { replica, seen: 0, entries: BTreeMap::new(), repair, heard_at: now, last_heartbeat_at: now, probes }
    }

    /// Records that a message from this Tracker has arrived, so that it counts as alive.
    pub(super) fn handle_heard(&mut self, now: Duration) {
        self.heard_at = now;
        self.probes = RetryTimer::default();
    }

    /// Records a heartbeat, and returns the time since the one before.
    pub(super) fn handle_heartbeat(&mut self, now: Duration) -> Duration {
        now.saturating_sub(std::mem::replace(&mut self.last_heartbeat_at, now))
    }

    pub(super) fn is_up_to_date(&self) -> bool {
        self.repair.is_none()
    }

    /// Compares the counter in a heartbeat with the changes that this node has applied. If changes are missing, the
    /// node needs the replica's state.
    pub(super) fn handle_counter(&mut self, counter: u64) {
        if counter > self.seen {
            self.repair.get_or_insert_default();
        } else {
            self.repair = None;
        }
    }

    /// Makes a request for the replica's state due at once, because messages may have been lost while Redis was
    /// unreachable.
    pub(super) fn handle_outage(&mut self) {
        self.repair = Some(RetryTimer::default());
    }

    /// Applies changes of the other Tracker's presences, and returns `true`. Returns `false` instead if this node lacks
    /// earlier changes, or has already applied later ones.
    pub(super) fn apply(&mut self, changes: ReplicaChanges<'_>, listing: &mut RemotePresences) -> bool {
        let ReplicaChanges { from, to, mut removed, entries } = changes;
        if !(from..=to).contains(&self.seen) {
            return false;
        }
        if from == 0 {
            let is_gone = |counter: &u64| entries.binary_search_by_key(counter, |entry| entry.counter).is_err();
            removed = self.entries.keys().copied().filter(is_gone).collect();
        }
        for counter in &removed {
            if let Some(listed) = self.entries.remove(counter) {
                listing.remove(&listed);
            }
        }
        for entry in entries.iter().filter(|entry| self.seen < entry.counter && entry.counter <= to) {
            if let Some(listed) = listing.add(entry) {
                self.entries.insert(entry.counter, listed);
            }
        }
        self.seen = to;
        true
    }

    /// Records that the answer to a request has brought this node up to date.
    pub(super) fn handle_repaired(&mut self) {
        self.repair = None;
    }

    /// If a request for the replica's state is due, returns the number of earlier requests that got no answer.
    pub(super) fn poll_request(&mut self, now: Duration) -> Option<u32> {
        let repair = self.repair.as_mut()?;
        repair.poll(now, (FIRST_RETRY * (1 << repair.count.min(8))).min(LAST_RETRY))
    }

    /// Whether it is time to ask this silent Tracker for a sign of life. If so, this counts the request.
    pub(super) fn poll_probe(&mut self, now: Duration) -> bool {
        self.is_overdue(now) && self.probes.poll(now, PROBE_EVERY).is_some()
    }

    /// Whether this Tracker has been silent for `PROBE_AFTER`, and so has missed a heartbeat.
    pub(super) fn is_overdue(&self, now: Duration) -> bool {
        now >= self.heard_at + PROBE_AFTER
    }

    pub(super) fn is_down(&self, now: Duration) -> bool {
        now >= self.heard_at + DOWN_AFTER && self.probes.count > MIN_PROBES
    }

    /// Removes all entries of the replica from the lists.
    pub(super) fn forget(self, listing: &mut RemotePresences) {
        for listed in self.entries.values() {
            listing.remove(listed);
        }
    }
}

impl RetryTimer {
    /// If an attempt is due, schedules the next attempt after `pause`, and returns the number of earlier attempts.
    fn poll(&mut self, now: Duration, pause: Duration) -> Option<u32> {
        if now < self.next_at {
            return None;
        }
        let earlier = self.count;
        *self = Self { count: earlier.saturating_add(1), next_at: now + pause };
        Some(earlier)
    }
}

impl RemotePresences {
    pub(super) fn new(structs: StructFields) -> Self {
        let changes = SharedChanges::default();
        let left_out = Vec::new();
        Self { structs, last_id: 0, bytes: 0, max_bytes: usize::MAX, changes, left_out }
    }

    fn add(&mut self, entry: &TrackerEntry<'_>) -> Option<ListedEntry> {
        let presence = match convert::to_presence(entry, &self.structs) {
            Ok(presence) => presence,
            Err(skipped) => {
                self.left_out.push(skipped);
                return None;
            }
        };
        let bytes = ENTRY_BYTES + entry.topic.len() + presence.key.len() + presence.json.len();
        if self.bytes + bytes > self.max_bytes {
            let reason = format!("the presences of Phoenix take more than {} bytes", self.max_bytes);
            self.left_out.push(SkippedPresence::new(&presence.topic, reason));
            return None;
        }
        self.bytes += bytes;
        self.last_id += 1;
        self.changes.joins.push((self.last_id, presence));
        Some(ListedEntry { id: self.last_id, bytes })
    }

    fn remove(&mut self, listed: &ListedEntry) {
        self.bytes -= listed.bytes;
        self.changes.leaves.push(listed.id);
    }
}
