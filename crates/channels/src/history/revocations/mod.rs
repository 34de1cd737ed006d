//! A *revocation* makes the tokens of a user invalid that were issued before a certain time.
//!
//! This is the map of the revocations that a node knows. A history may forget messages, because its clients then get a
//! gap. But a forgotten revocation lets somebody in, so only its age removes it from this map, and even then it
//! remains in a [summary](expired). The map holds each summary like one more revocation, which never expires.
//!
//! The shared log brings revocations to the other nodes. The map records where the log has each one, and the node
//! writes back those that the log has lost. No logout follows such a message, because the user may have logged in with
//! a new token. Instead, a node logs the user out itself if the revocation is new to it and covers a token that it has
//! accepted. A revocation for one topic takes the same way, with a kick in place of the logout. This folder does no IO.

mod decision;
mod message;

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::time::{Duration, Instant};

use wingbeat_base::error_throttled;
use wingbeat_phoenix::Topic;

pub(crate) use self::decision::TokenVerdict;
pub(crate) use self::message::RevocationBroadcast;
use super::moment::Moment;
use super::shared_log::entry::LogMessage;
use crate::access::accepted::AcceptedTokens;
use crate::access::expired::{ExpiredRevocations, SUMMARIES};
pub(crate) use crate::access::{Revocation, RevocationKey};

/// The API refuses further revocations once they take this many bytes.
pub(super) const MAX_REVOCATION_BYTES: usize = 24 << 20;

/// At this size, further keys go straight into the summaries. Only a writer that bypasses the API's limit can reach it.
const MAX_MAP_BYTES: usize = 3 * MAX_REVOCATION_BYTES;

/// The size of a revocation without its key, in bytes. It is enough for the map and for a checkpoint.
const ITEM_BYTES: usize = 176;

/// How long the node waits to read back a revocation that it has sent, before it sends it again.
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// The shortest time between two passes over the map.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// The average rate at which a node repeats revocations that the log keeps dropping. A log that is too short for them
/// would otherwise carry nothing else.
const BYTES_PER_SECOND: usize = 64 << 10;

/// The latest revocation of each key; see the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Revocations {
    /// How long a revocation stays in force.
    lasting: Duration,
    /// Ordered, so that a checkpoint can continue after a key while the map changes.
    by_key: BTreeMap<RevocationKey, KnownRevocation>,
    bytes: usize,
    expired: ExpiredRevocations,
    /// The key under which `by_key` has each summary of `expired`.
    summary_keys: [Option<RevocationKey>; SUMMARIES],
    /// Whether the API of this node has been asked to revoke a token.
    is_expecting: bool,
    accepted: AcceptedTokens,
    /// The keys for which this node must make a logout or a kick.
    removals: Vec<RevocationKey>,
    /// No revocation has its newest copy in the log before this offset.
    oldest_offset: Option<u64>,
    /// The `oldest_offset` for which a renewal was requested, unless the map may have changed since.
    renewing: Option<u64>,
    /// No revocation is due to be written back before this time.
    next_due: Option<Instant>,
    /// The keys that were due at the last pass over the map, and are not taken yet. A long write-back needs only one
    /// pass.
    backlog: VecDeque<RevocationKey>,
    /// When `expire` next passes over the map; `None` means at its next call.
    expire_at: Option<Instant>,
    /// When `check_log` next passes over the map; `None` means at its next call.
    check_at: Option<Instant>,
}

#[derive(Debug)]
struct KnownRevocation {
    revocation: Revocation,
    /// The [`size`] of the revocation. Logins wait for each pass over the map, so a pass must not compute it again.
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
}

impl Revocations {
    pub(super) fn new(lasting: Duration) -> Self {
        Self { lasting, ..Self::default() }
    }

    pub(super) fn lasting(&self) -> Duration {
        self.lasting
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn count(&self) -> usize {
        self.by_key.len()
    }

    /// Whether any token is revoked, or is about to be.
    pub(super) fn is_in_use(&self) -> bool {
        self.is_expecting || !self.by_key.is_empty()
    }

    /// This node is about to send a revocation.
    pub(super) fn expect_revocation(&mut self) {
        self.is_expecting = true;
    }

    /// The number of revocations of which the node has read no copy at the offset `first` or later.
    pub(super) fn count_before(&self, first: u64) -> usize {
        self.by_key.values().filter(|known| known.offset < first).count()
    }

    /// Whether revocations with these keys need no further space, or fit into `max_bytes`. The summaries do not count,
    /// because they never free their space.
    pub(super) fn has_space(&self, keys: &[RevocationKey], max_bytes: usize) -> bool {
        let new_keys = keys.iter().filter(|key| !self.by_key.contains_key(key));
        let summary_bytes: usize = self.summary_keys.iter().flatten().map(size).sum();
        new_keys.map(size).sum::<usize>() <= max_bytes.saturating_sub(self.bytes - summary_bytes)
    }

    /// The log must keep its entries from this offset on, or it loses a revocation.
    pub(super) fn oldest_offset(&self) -> Option<u64> {
        self.oldest_offset
    }

    /// Whether a revocation may still have to be written back, or read back.
    pub(super) fn is_writing(&self) -> bool {
        let awaits_check = self.check_at.is_none() && !self.by_key.is_empty();
        awaits_check || self.by_key.values().any(|known| known.due_at.is_some())
    }

    /// The revocations in the order of their keys, beginning after `key` if that is given.
    pub(super) fn after(
        &self,
        key: Option<&RevocationKey>,
    ) -> impl Iterator<Item = (&RevocationKey, Revocation)> + use<'_> {
        let range = (key.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        self.by_key.range(range).map(|(key, known)| (key, known.revocation))
    }

    /// Adds a revocation. Of two revocations of one key, the later one counts.
    pub(super) fn merge(&mut self, key: &RevocationKey, revocation: Revocation, source: RevocationSource, now: Moment) {
        if key.is_summary() || !self.is_in_force(revocation, now.wall) {
            return self.merge_expired(key, revocation, source, now.instant);
        }
        if !self.has_space(std::slice::from_ref(key), MAX_MAP_BYTES) {
            error_throttled!(
                id = key.user.as_str(),
                topic = key.topic.as_deref(),
                "a revocation expires early: expected at most {MAX_MAP_BYTES} bytes of them"
            );
            return self.merge_expired(key, revocation, source, now.instant);
        }
        if self.by_key.get(key).is_none_or(|known| known.revocation < revocation) {
            self.replace(key, revocation, source, now.instant);
        }
        self.note_copy(key, revocation, source);
    }

    /// Adds an expired revocation, or a summary of such revocations.
    fn merge_expired(&mut self, key: &RevocationKey, revocation: Revocation, source: RevocationSource, now: Instant) {
        if let Some(index) = self.expired.add(key, revocation) {
            let offset = match source {
                RevocationSource::Message(offset) | RevocationSource::Checkpoint(offset) => offset,
                RevocationSource::Confirmation => 0,
            };
            self.replace_summary(index, offset, now);
        }
        if key.is_summary() && self.by_key.get(key).is_some_and(|known| known.revocation == revocation) {
            self.note_copy(key, revocation, source);
        }
    }

    /// Puts a summary that has changed into the map, and makes it due. The log has what was added at `offset`, and must
    /// keep that and the former summary until it has the new one.
    fn replace_summary(&mut self, index: usize, mut offset: u64, now: Instant) {
        let Some((key, revocation)) = self.expired.stored(index) else { return };
        if let Some(former_key) = self.summary_keys[index].replace(key.clone())
            && let Some(former) = self.by_key.remove(&former_key)
        {
            self.bytes -= former.bytes;
            offset = offset.min(former.offset);
        }
        let bytes = size(&key);
        self.by_key.insert(key, KnownRevocation { revocation, bytes, offset, due_at: Some(now) });
        self.bytes += bytes;
        self.renewing = None;
        self.next_due = least(self.next_due, Some(now));
        if offset > 0 {
            self.oldest_offset = least(self.oldest_offset, Some(offset));
        }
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
        self.next_due = least(self.next_due, known.due_at);
    }

    /// Stores a revocation that is new to this node. Schedules the user's logout or kick if that is needed. The node's
    /// own revocation is sent again unless the node reads it back in time.
    fn replace(&mut self, key: &RevocationKey, revocation: Revocation, source: RevocationSource, now: Instant) {
        let is_own = matches!(source, RevocationSource::Confirmation);
        let bytes = size(key);
        let known = KnownRevocation { revocation, bytes, offset: 0, due_at: is_own.then(|| now + RETRY_AFTER) };
        if self.by_key.insert(key.clone(), known).is_none() {
            self.bytes += bytes;
        }
        // The API sends a logout or a kick after each confirmation.
        if !is_own && self.has_accepted(key, revocation) {
            self.removals.push(key.clone());
        }
    }

    /// The node delivers a logout from the log. If that follows a revocation of `user`, no second logout is needed.
    pub(super) fn handle_logout(&mut self, user: &Topic) {
        self.removals.pop_if(|last| last.user == *user && last.topic.is_none());
    }

    /// The keys whose clients this node must remove, because it has learnt of their revocations without a logout.
    pub(super) fn take_removals(&mut self) -> Vec<RevocationKey> {
        std::mem::take(&mut self.removals)
    }

    /// The node reads the log from the start, and so finds out again which revocations the log has.
    pub(super) fn handle_restart(&mut self) {
        for known in self.by_key.values_mut() {
            known.offset = 0;
            known.due_at = None;
        }
        self.oldest_offset = None;
        self.check_at = None;
    }

    /// Makes the next call of [`check_log`](Self::check_log) look at all revocations.
    pub(super) fn request_check(&mut self) {
        self.check_at = None;
    }

    /// The oldest copy must be renewed. Requests a check, unless it would only find the same copy again.
    pub(super) fn request_renewal(&mut self) {
        if self.renewing != self.oldest_offset {
            self.renewing = self.oldest_offset;
            self.request_check();
        }
    }

    /// Moves the revocations that are too old into the summaries.
    pub(super) fn expire(&mut self, now: Moment) {
        if self.expire_at.is_none_or(|at| at <= now.instant) {
            self.expire_at = Some(now.instant + SWEEP_INTERVAL);
            self.renewing = None;
            // Logins wait for this pass, so it only compares integers.
            let oldest = Revocation::oldest_in_force(self.lasting, now.wall);
            // For each summary that changes, the offset from which the log has the revocations that it gains.
            let mut changed = [None; SUMMARIES];
            self.by_key.retain(|key, known| {
                if known.revocation >= oldest || key.is_summary() {
                    return true;
                }
                self.bytes -= known.bytes;
                if let Some(index) = self.expired.add(key, known.revocation) {
                    changed[index] = least(changed[index], Some(known.offset));
                }
                false
            });
            for (index, offset) in changed.into_iter().enumerate() {
                if let Some(offset) = offset {
                    self.replace_summary(index, offset, now.instant);
                }
            }
        }
    }

    /// Finds the revocations that must be written back: the log, which begins at the offset `first`, has lost them, or
    /// their last copy lies before the offset `covered`.
    pub(super) fn check_log(&mut self, first: u64, covered: u64, now: Instant) {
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
    pub(super) fn take_due(&mut self, max_bytes: usize, now: Moment, random: impl FnOnce() -> u64) -> Vec<LogMessage> {
        let mut messages = Vec::new();
        if self.next_due.is_none_or(|at| now.instant < at) {
            return messages;
        }
        self.refresh_backlog(now.instant);
        self.backlog.rotate_left(random() as usize % self.backlog.len().max(1));

        let mut bytes = 0;
        while self.backlog.front().is_some_and(|key| messages.is_empty() || bytes + size(key) <= max_bytes)
            && let Some(key) = self.backlog.pop_front()
        {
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

fn size(key: &RevocationKey) -> usize {
    ITEM_BYTES + key.stored_bytes()
}

/// The smaller of two optional values. Unlike `Option::min`, this prefers any value to `None`.
fn least<T: Ord>(one: Option<T>, other: Option<T>) -> Option<T> {
    one.into_iter().chain(other).min()
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::RevocationSource::{Checkpoint, Confirmation, Message};
    use super::TokenVerdict::{Expired, Revoked, Valid};
    use super::*;

    fn time(seconds: u64) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_secs(seconds)
    }

    fn key(user: &str) -> RevocationKey {
        RevocationKey::new(user, None)
    }

    fn at(seconds: u64) -> Revocation {
        Revocation::at(time(seconds))
    }

    /// A map whose revocations last 100 s, and the moment 50 s after 1970.
    fn map() -> (Revocations, Moment) {
        (Revocations::new(Duration::from_secs(100)), Moment { instant: Instant::now(), wall: time(50) })
    }

    #[test]
    fn the_later_revocation_counts_and_lasts_from_its_own_time() {
        let (mut map, now) = map();
        for (offset, seconds) in [(1, 10), (2, 30), (3, 20)] {
            map.merge(&key("ada"), at(seconds), Message(offset), now);
        }
        assert_eq!(
            [None, Some(29), Some(30)].map(|iat| map.accept("ada", iat.map(time), now.wall)),
            [Revoked, Revoked, Valid]
        );
        assert_eq!([130, 131].map(|seconds| map.accept("ada", Some(time(29)), time(seconds))), [Revoked, Expired]);
        assert_eq!(map.take_due(1_000, now, || 0), []);
        assert_eq!(["ada", "bob"].map(|id| map.has_space(&[key(id)], map.bytes())), [true, false]);
        map.expire(Moment { wall: time(131), ..now });
        assert!(map.has_space(&[key("bob")], 179));
    }

    #[test]
    fn a_revocation_stays_to_the_end_of_its_time_and_several_keys_need_space_together() {
        let (mut map, now) = map();
        map.merge(&key("ada"), at(30), Message(1), now);
        map.expire(Moment { wall: time(130), ..now });
        assert_eq!(map.bytes(), 179);
        assert_eq!(map.accept("ada", None, time(130)), Revoked);
        assert_eq!(
            [536, 537].map(|max_bytes| map.has_space(&["ada", "bob", "eve"].map(key), max_bytes)),
            [false, true]
        );
    }

    #[test]
    fn the_log_keeps_an_expired_revocation_until_it_has_the_summary_and_then_keeps_that() {
        let (mut map, now) = map();
        map.merge(&key("ada"), at(30), Message(5), now);
        let later = Moment { wall: time(131), ..now };
        map.expire(later);
        map.check_log(1, 0, later.instant);
        assert_eq!(map.oldest_offset(), Some(5));
        let (summary, newest) = map.after(None).map(|(key, newest)| (key.clone(), newest)).next().unwrap();
        let message = newest.to_message(&summary, later.wall).unwrap();
        assert_eq!(map.take_due(1_000, later, || 0), std::slice::from_ref(&message));

        map.merge(&summary, newest, Message(9), later);
        map.merge(&key("ada"), at(30), Message(10), later);
        map.request_check();
        map.check_log(1, 0, later.instant);
        assert_eq!(map.oldest_offset(), Some(9));
        assert!(!map.is_writing());
        map.request_check();
        map.check_log(10, 0, later.instant);
        assert_eq!(map.take_due(1_000, later, || 0), [message]);

        // A new node may have a longer `lasting`, and may find only the summary or only the revocation.
        for (lasting, key) in [(100, &summary), (1_000, &summary), (100, &key("ada"))] {
            let mut new = Revocations::new(Duration::from_secs(lasting));
            new.merge(key, newest, Checkpoint(20), later);
            assert_eq!([29, 30].map(|iat| new.accept("ada", Some(time(iat)), later.wall)), [Expired, Valid]);
        }
    }

    #[test]
    fn only_news_that_covers_an_accepted_token_and_has_no_logout_causes_one() {
        let (mut map, now) = map();
        for (id, issued_at) in [("thief", 10), ("returned", 40), ("logged out", 10)] {
            assert_eq!(map.accept(id, Some(time(issued_at)), now.wall), Valid);
        }
        for id in ["thief", "thief", "returned", "away", "logged out"] {
            map.merge(&key(id), at(30), Message(1), now);
        }
        map.handle_logout(&"logged out".into());
        assert_eq!(map.take_removals(), [key("thief")]);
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
