//! Records where the shared log has a copy of each [revocation](crate::access), and writes back those that it loses.
//!
//! A history may forget messages, because its clients then get a gap. But a forgotten revocation lets somebody in, so
//! the log keeps each one until it has the cutoff that replaces it. The stored summaries count like revocations here.
//!
//! No logout follows a revocation that is written back, because the user may have logged in with a new token. Instead,
//! a node logs the user out itself if the revocation is new to it and covers a token that it has accepted. This folder
//! does no IO.

mod message;

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::MutexGuard;

pub(crate) use self::message::RevocationBroadcast;
use super::entry::LogMessage;
use crate::access::{Access, LateRemoval, Revocation, RevocationKey, RevocationSpace, Revocations};
use crate::history::moment::Moment;

/// How long the node waits to read back a revocation that it has sent, before it sends it again.
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// The shortest time between two passes over the map.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// The average rate at which a node repeats revocations that the log keeps dropping. A log that is too short for them
/// would otherwise carry nothing else.
const BYTES_PER_SECOND: usize = 64 << 10;

/// The copies of all revocations that the node knows; see the [module](self).
#[derive(Debug, Default)]
pub(crate) struct RevocationCopies {
    access: Arc<Access>,
    /// Ordered, so that a checkpoint can continue after a key while the map changes.
    by_key: BTreeMap<RevocationKey, KnownRevocation>,
    bytes: usize,
    /// The keys under which `by_key` has summaries.
    summary_keys: Vec<RevocationKey>,
    /// No revocation has its newest copy in the log before this offset.
    oldest_offset: Option<u64>,
    /// The `oldest_offset` for which a renewal was requested, unless the map may have changed since.
    renewing: Option<u64>,
    /// No revocation is due to be written back before this time.
    next_due: Option<Instant>,
    /// The keys that were due at the last pass over the map, and are not taken yet. A long write-back needs only one
    /// pass.
    backlog: VecDeque<RevocationKey>,
    /// When `fit` next does its work; `None` means at its next call.
    fit_at: Option<Instant>,
    /// When `check_log` next passes over the map; `None` means at its next call.
    check_at: Option<Instant>,
}

#[derive(Debug)]
struct KnownRevocation {
    revocation: Revocation,
    /// The size of the revocation. The histories wait for each pass over the map, so a pass must not compute it again.
    bytes: usize,
    /// A node that reads the log from this offset learns of the revocation. 0 if there is no such offset.
    offset: u64,
    /// When to write the revocation back, unless the node reads it as a message first.
    due_at: Option<Instant>,
}

/// How a node has learnt of a revocation.
#[derive(Clone, Copy, Debug)]
pub(crate) enum RevocationSource {
    /// The broker has confirmed the message of this node, but may lose it before any node reads it.
    Confirmation,
    /// A message at this offset.
    Message(u64),
    /// A checkpoint that began at this offset.
    Checkpoint(u64),
    /// The state file of the time before the node had a broker.
    #[cfg_attr(not(feature = "state-file"), expect(dead_code))]
    StateFile,
}

impl RevocationCopies {
    pub(in crate::history) fn new(access: Arc<Access>) -> Self {
        Self { access, ..Self::default() }
    }

    /// Locks the revocations themselves.
    pub(in crate::history) fn revocations(&self) -> MutexGuard<'_, Revocations> {
        self.access.revocations().expect("only a node with revocations has copies of them")
    }

    pub(in crate::history) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(in crate::history) fn count(&self) -> usize {
        self.by_key.len()
    }

    /// The number of revocations of which the node has read no copy at the offset `first` or later.
    pub(in crate::history) fn count_before(&self, first: u64) -> usize {
        self.by_key.values().filter(|known| known.offset < first).count()
    }

    /// The log must keep its entries from this offset on, or it loses a revocation.
    pub(in crate::history) fn oldest_offset(&self) -> Option<u64> {
        self.oldest_offset
    }

    /// Whether a revocation may still have to be written back, or read back.
    pub(in crate::history) fn is_writing(&self) -> bool {
        let awaits_check = self.check_at.is_none() && !self.by_key.is_empty();
        awaits_check || self.by_key.values().any(|known| known.due_at.is_some())
    }

    /// The revocations in the order of their keys, beginning after `key` if that is given.
    pub(in crate::history) fn after(
        &self,
        key: Option<&RevocationKey>,
    ) -> impl Iterator<Item = (&RevocationKey, Revocation)> + use<'_> {
        let range = (key.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        self.by_key.range(range).map(|(key, known)| (key, known.revocation))
    }

    /// Passes a revocation or a summary to [`Access`], and records its copy. The node's own revocation is sent again
    /// unless the node reads it back in time.
    pub(in crate::history) fn merge(
        &mut self,
        key: &RevocationKey,
        revocation: Revocation,
        source: RevocationSource,
        now: Moment,
    ) {
        let is_own = matches!(source, RevocationSource::Confirmation);
        let removal = if is_own { LateRemoval::Never } else { LateRemoval::IfAccepted };
        self.follow_evictions(now.instant);
        let is_new = self.revocations().add(key, revocation, removal, now.wall);
        if is_new && key.is_summary() {
            self.follow_summaries(Some(source.offset()), now.instant);
        } else if is_new {
            self.insert(key.clone(), revocation, 0, is_own.then(|| now.instant + RETRY_AFTER));
        }
        self.note_copy(key, revocation, source);
    }

    /// Evicts the old revocations that exceed `space`.
    pub(in crate::history) fn fit(&mut self, space: RevocationSpace, now: Moment) {
        if self.fit_at.is_none_or(|at| at <= now.instant) {
            self.fit_at = Some(now.instant + SWEEP_INTERVAL);
            self.renewing = None;
            self.revocations().fit(space, now.wall);
        }
        self.follow_evictions(now.instant);
    }

    /// Forgets the copies of the revocations that were dropped. The log must keep them until it has the cutoff.
    fn follow_evictions(&mut self, now: Instant) {
        let Some(cutoff) = self.revocations().take_dropped() else { return };
        let mut oldest_offset = None;
        self.by_key.retain(|key, known| {
            let is_kept = known.revocation > cutoff || key.is_summary();
            if !is_kept {
                self.bytes -= known.bytes;
                oldest_offset = least(oldest_offset, Some(known.offset));
            }
            is_kept
        });
        self.follow_summaries(oldest_offset, now);
    }

    /// Replaces the summaries that have changed, and makes them due. The log has what was added to them at
    /// `added_at`, and must keep that and the former summaries until it has the new ones.
    fn follow_summaries(&mut self, added_at: Option<u64>, now: Instant) {
        let summaries = self.revocations().summaries();
        let mut offset = added_at;
        for key in std::mem::take(&mut self.summary_keys) {
            let is_current = |known: &KnownRevocation| summaries.contains(&(key.clone(), known.revocation));
            if self.by_key.get(&key).is_some_and(|known| !is_current(known))
                && let Some(former) = self.by_key.remove(&key)
            {
                self.bytes -= former.bytes;
                offset = least(offset, Some(former.offset));
            }
        }

        let offset = offset.unwrap_or(0);
        for (key, revocation) in summaries {
            match self.by_key.get_mut(&key) {
                None => self.insert(key.clone(), revocation, offset, Some(now)),
                Some(unwritten) if unwritten.due_at.is_some() => unwritten.offset = unwritten.offset.min(offset),
                Some(_) => {}
            }
            self.summary_keys.push(key);
        }
        self.renewing = None;
        if offset > 0 {
            self.oldest_offset = least(self.oldest_offset, Some(offset));
        }
    }

    fn insert(&mut self, key: RevocationKey, revocation: Revocation, offset: u64, due_at: Option<Instant>) {
        let bytes = key.size();
        if self.by_key.insert(key, KnownRevocation { revocation, bytes, offset, due_at }).is_none() {
            self.bytes += bytes;
        }
        self.next_due = least(self.next_due, due_at);
    }

    /// Records where the log has a copy of a revocation whose key is in the map. Only the key's latest revocation counts.
    fn note_copy(&mut self, key: &RevocationKey, revocation: Revocation, source: RevocationSource) {
        let Some(known) = self.by_key.get_mut(key) else { return };
        self.renewing = None;
        if known.revocation == revocation {
            if let RevocationSource::Message(_) = source {
                known.due_at = None;
            }
            if let RevocationSource::Message(offset) | RevocationSource::Checkpoint(offset) = source {
                known.offset = known.offset.max(offset);
                self.oldest_offset = least(self.oldest_offset, Some(offset));
            }
        }
    }

    /// The node reads the log from the start, and so finds out again which revocations the log has.
    pub(in crate::history) fn handle_restart(&mut self) {
        for known in self.by_key.values_mut() {
            known.offset = 0;
            known.due_at = None;
        }
        self.oldest_offset = None;
        self.check_at = None;
    }

    /// Makes the next call of [`check_log`](Self::check_log) look at all revocations.
    pub(in crate::history) fn request_check(&mut self) {
        self.check_at = None;
    }

    /// The oldest copy must be renewed. Requests a check, unless it would only find the same copy again.
    pub(in crate::history) fn request_renewal(&mut self) {
        if self.renewing != self.oldest_offset {
            self.renewing = self.oldest_offset;
            self.request_check();
        }
    }

    /// Finds the revocations that must be written back: the log, which begins at the offset `first`, has lost them, or
    /// their last copy lies before the offset `covered`.
    pub(in crate::history) fn check_log(&mut self, first: u64, covered: u64, now: Instant) {
        if self.check_at.is_some_and(|at| now < at) {
            return;
        }
        let mut lost_bytes = 0;
        self.oldest_offset = None;
        for known in self.by_key.values_mut() {
            if known.offset >= first {
                self.oldest_offset = least(self.oldest_offset, Some(known.offset));
            }
            if known.offset < first.max(covered) && known.due_at.is_none() {
                known.due_at = Some(now);
                self.next_due = Some(now);
                lost_bytes += known.bytes;
            }
        }
        // The more the node has to write back, the later it checks again. That enforces `BYTES_PER_SECOND`.
        self.check_at = Some(now + SWEEP_INTERVAL + Duration::from_secs((lost_bytes / BYTES_PER_SECOND) as u64));
    }

    /// The next revocations to write back, with up to `max_bytes` unless there is only one. All nodes notice a loss at
    /// the same time. Each begins at a random key and skips what it reads meanwhile, so they share the work.
    pub(in crate::history) fn take_due(
        &mut self,
        max_bytes: usize,
        now: Moment,
        random: impl FnOnce() -> u64,
    ) -> Vec<LogMessage> {
        let mut messages = Vec::new();
        if self.next_due.is_none_or(|at| now.instant < at) {
            return messages;
        }
        self.refresh_backlog(now.instant);
        self.backlog.rotate_left(random() as usize % self.backlog.len().max(1));

        let mut bytes = 0;
        while let Some(key) = self.backlog.pop_front_if(|key| messages.is_empty() || bytes + key.size() <= max_bytes) {
            if let Some(known) = self.by_key.get_mut(&key).filter(|known| known.is_due(now.instant)) {
                bytes += known.bytes;
                known.due_at = Some(now.instant + RETRY_AFTER);
                if let Some(message) = known.revocation.to_message(&key, now.wall) {
                    messages.push(message);
                }
            }
        }
        if self.backlog.is_empty() {
            self.backlog.shrink_to_fit();
            self.next_due = self.by_key.values().filter_map(|known| known.due_at).min();
        }
        messages
    }

    /// Makes the backlog begin with a key that is due. If it has none, fills it with all keys that are due.
    fn refresh_backlog(&mut self, now: Instant) {
        while let Some(key) = self.backlog.front() {
            if self.by_key.get(key).is_some_and(|known| known.is_due(now)) {
                return;
            }
            // The key is no longer due, for example because another node has written it back.
            self.backlog.pop_front();
        }
        self.backlog = self.by_key.iter().filter(|(_, known)| known.is_due(now)).map(|(key, _)| key.clone()).collect();
    }
}

impl KnownRevocation {
    /// Whether the node must write the revocation back now.
    fn is_due(&self, now: Instant) -> bool {
        self.due_at.is_some_and(|at| at <= now)
    }
}

impl RevocationSource {
    /// The offset from which the log has the revocation; 0 if there is none.
    fn offset(self) -> u64 {
        match self {
            Self::Message(offset) | Self::Checkpoint(offset) => offset,
            Self::Confirmation | Self::StateFile => 0,
        }
    }
}

/// The smaller of two optional values. Unlike `Option::min`, this prefers any value to `None`.
fn least<T: Ord>(one: Option<T>, other: Option<T>) -> Option<T> {
    one.into_iter().chain(other).min()
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::RevocationSource::{Checkpoint, Confirmation, Message};
    use super::*;
    use crate::access::TokenFacts;
    use crate::access::TokenVerdict::{Expired, Revoked, Valid};

    fn time(seconds: u64) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_secs(seconds)
    }

    fn key(user: &str) -> RevocationKey {
        RevocationKey::new(user, None)
    }

    fn at(seconds: u64) -> Revocation {
        Revocation::at(time(seconds))
    }

    /// A map whose revocations are recent for 100 s, and the moment 50 s after 1970.
    fn map() -> (RevocationCopies, Moment) {
        let access = Arc::new(Access::default());
        access.keep_revocations(Duration::from_secs(100));
        (RevocationCopies::new(access), Moment { instant: Instant::now(), wall: time(50) })
    }

    #[test]
    fn the_later_revocation_counts() {
        let (mut map, now) = map();
        for (offset, seconds) in [(1, 10), (2, 30), (3, 20)] {
            map.merge(&key("ada"), at(seconds), Message(offset), now);
        }
        let verdicts = [29, 30].map(|iat| map.revocations().accept(&TokenFacts::at("ada", Some(time(iat))), now.wall));
        assert_eq!(verdicts, [Revoked, Valid]);
        assert!(map.after(None).eq([(&key("ada"), at(30))]));
        assert_eq!(map.bytes(), 179);
        assert_eq!(map.take_due(1_000, now, || 0), []);
    }

    #[test]
    fn the_log_keeps_an_evicted_revocation_until_it_has_the_whole_cutoff_and_then_keeps_that() {
        let (mut map, now) = map();
        map.merge(&key("ada"), at(30), Message(5), now);
        let later = Moment { wall: time(131), ..now };
        map.fit(RevocationSpace { all_bytes: 1_000, old_bytes: 0 }, later);
        let summaries = map.revocations().summaries();
        assert_eq!(map.take_due(usize::MAX, later, || 0).len(), summaries.len());
        for (summary, cutoff) in &summaries {
            map.request_check();
            map.check_log(1, 0, later.instant);
            assert_eq!(map.oldest_offset(), Some(5));
            map.merge(summary, *cutoff, Message(9), later);
        }

        map.merge(&key("ada"), at(30), Message(10), later);
        map.request_check();
        map.check_log(1, 0, later.instant);
        assert_eq!(map.oldest_offset(), Some(9));
        assert_eq!(map.count(), summaries.len());
        assert!(!map.is_writing());
        map.request_check();
        map.check_log(10, 0, later.instant);
        assert_eq!(map.take_due(usize::MAX, later, || 0).len(), summaries.len());

        // A node that finds only a part of the cutoff enforces it, and writes the rest.
        let (mut new, _) = self::map();
        new.merge(&summaries[3].0, at(30), Message(20), later);
        let verdicts =
            [29, 30].map(|iat| new.revocations().accept(&TokenFacts::at("ada", Some(time(iat))), later.wall));
        assert_eq!(verdicts, [Expired, Valid]);
        assert_eq!(new.take_due(usize::MAX, later, || 0).len(), summaries.len() - 1);
    }

    #[test]
    fn what_the_log_or_its_checkpoint_lacks_is_written_back_until_it_is_read() {
        let (mut map, now) = map();
        for (id, source) in
            [("dropped", Message(1)), ("left out", Message(5)), ("kept", Checkpoint(7)), ("own", Confirmation)]
        {
            map.merge(&key(id), at(30), source, now);
        }
        let messages = |ids: [&str; 2]| ids.map(|id| at(30).to_message(&key(id), now.wall).unwrap());
        map.check_log(3, 7, now.instant);
        assert_eq!(map.oldest_offset(), Some(5));
        assert_eq!(map.take_due(1_000, now, || 0), messages(["dropped", "left out"]));
        assert_eq!(map.take_due(1_000, now, || 0), []);
        map.merge(&key("dropped"), at(30), Message(9), now);
        let later = Moment { instant: now.instant + RETRY_AFTER, ..now };
        assert_eq!(map.take_due(1_000, later, || 0), messages(["left out", "own"]));
    }

    #[test]
    fn a_checkpoint_and_a_new_log_get_all_revocations_also_beyond_the_limit_of_the_api() {
        let (mut map, now) = map();
        let keys = Vec::from_iter((10..58).map(|n| key(&format!("{n}{}", "x".repeat(1 << 20)))));
        keys.iter().for_each(|key| map.merge(key, at(30), Message(5), now));
        assert!(map.after(Some(&keys[0])).eq(keys[1..].iter().map(|key| (key, at(30)))));
        map.check_log(5, 5, now.instant);
        assert!(!map.is_writing());
        map.handle_restart();
        map.check_log(1, 0, now.instant);
        assert!(map.is_writing());
    }

    #[test]
    fn a_long_write_back_passes_over_the_map_once_and_skips_what_other_nodes_have_written() {
        let (mut map, now) = map();
        for id in 100..200 {
            map.merge(&key(&id.to_string()), at(30), Message(1), now);
        }
        map.check_log(2, 0, now.instant);
        let mut taken = map.take_due(1_790, now, || 0);
        // Only another pass could find this one, which comes first in the map.
        map.merge(&key("0"), at(30), Confirmation, Moment { instant: now.instant - RETRY_AFTER, ..now });
        for id in 150..160 {
            map.merge(&key(&id.to_string()), at(30), Message(7), now);
        }
        for _ in 0..10 {
            taken.extend(map.take_due(1_790, now, || 0));
        }
        let ids = (100..150).chain(160..200).chain([0]);
        assert_eq!(taken, Vec::from_iter(ids.map(|id| at(30).to_message(&key(&id.to_string()), now.wall).unwrap())));
        assert_eq!(map.backlog.capacity(), 0);
    }

    #[test]
    fn the_log_is_checked_again_after_a_second_or_on_request() {
        for (millis, is_requested, expected) in [(999, false, 0), (0, true, 1), (1_000, false, 1), (9_000, false, 1)] {
            let (mut map, now) = map();
            map.merge(&key("ada"), at(30), Message(5), now);
            map.check_log(1, 0, now.instant);
            if is_requested {
                map.request_check();
            }
            let later = Moment { instant: now.instant + Duration::from_millis(millis), ..now };
            map.check_log(6, 0, later.instant);
            let much_later = Moment { instant: later.instant + RETRY_AFTER, ..now };
            assert_eq!(map.take_due(1, much_later, || 7).len(), expected, "{millis}");
            map.merge(&key("bob"), at(30), Message(7), much_later);
            map.check_log(8, 0, much_later.instant);
            assert!(map.take_due(1_000, much_later, || 0).contains(&at(30).to_message(&key("bob"), now.wall).unwrap()));
        }
    }

    #[test]
    fn a_renewal_passes_over_the_map_again_only_after_a_change() {
        let (mut map, now) = map();
        let passes = [Some("ada"), None, None, Some("bob"), None].map(|id| {
            id.into_iter().for_each(|id| map.merge(&key(id), at(30), Message(5), now));
            map.request_renewal();
            let is_due = map.check_at.is_none();
            map.check_log(1, 6, now.instant);
            is_due
        });
        assert_eq!(passes, [true, false, false, true, false]);
    }
}
