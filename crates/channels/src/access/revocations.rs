//! A *revocation* makes the tokens of a user invalid that were issued before a certain time. This is the map of the
//! revocations that a node knows. [`decision`](super::decision) judges tokens by it.
//!
//! A forgotten revocation would let somebody in, so each stays until its space is needed. A revocation is *recent*
//! for the time `lasting`, and then *old*. A new revocation evicts old ones, the oldest first. It is refused if the
//! recent ones leave no space. An eviction raises the [cutoff](super::summaries), which covers the evicted tokens.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use wingbeat_base::warn_throttled;
use wingbeat_phoenix::Topic;

use super::accepted::AcceptedTokens;
use super::removal::Removal;
use super::revocation::{Revocation, RevocationKey};
use super::scope::Scope;
use super::summaries::Summaries;

/// The space for all revocations, unless the broker is small.
pub(crate) const MAX_REVOCATION_BYTES: usize = 24 << 20;

/// At this many times their space, even recent revocations are evicted, because the store could lose all of them. The
/// API's limit normally prevents that, but a node can bring a large state file to a small broker.
const MAX_OVERSIZE: usize = 3;

/// An eviction frees one in this many bytes more than is needed, so that the cutoff is seldom stored anew.
const SPARE_SHARE: usize = 32;

/// The latest revocation of each key; see the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Revocations {
    /// How long a revocation is recent.
    lasting: Duration,
    space: RevocationSpace,
    pub(super) by_key: BTreeMap<RevocationKey, Revocation>,
    sizes: SizesByTime,
    pub(super) summaries: Summaries,
    /// The time up to which revocations were dropped since the last call of `take_dropped`.
    dropped: Option<Revocation>,
    /// Whether the API of this node has been asked to revoke a token.
    is_expecting: bool,
    pub(super) accepted: AcceptedTokens,
    /// The logouts and kicks that this node must make itself.
    removals: Vec<Removal>,
}

/// How many bytes the revocations may take.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RevocationSpace {
    pub(crate) all_bytes: usize,
    pub(crate) old_bytes: usize,
}

/// Whether the node must remove the clients of a revocation that is new to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LateRemoval {
    /// Another node has made the revocation, and this one may have missed its removal.
    IfAccepted,
    /// The API of this node sends the removal next.
    Never,
}

/// The revocations of a call do not fit until earlier ones are old. Each variant has the limit in bytes.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TooManyRevocations {
    #[error(
        "the revocations have reached their limit of {} MiB; to log out all users, replace the key of their tokens",
        to_mebibytes(*.0)
    )]
    OfUsers(usize),
    #[error(
        "the revocations have reached the limit of {} MiB for those with a topic; revoke without a topic instead",
        to_mebibytes(*.0)
    )]
    InTopics(usize),
}

/// The bytes of the revocations at each time. With it, only an eviction passes over the map, for which logins wait.
#[derive(Debug, Default)]
struct SizesByTime {
    bytes_at: BTreeMap<Revocation, usize>,
    all_bytes: usize,
    /// The bytes of the revocations before `recent_from`.
    old_bytes: usize,
    recent_from: Revocation,
}

impl Revocations {
    pub(crate) fn new(lasting: Duration) -> Self {
        let space = RevocationSpace { all_bytes: MAX_REVOCATION_BYTES, old_bytes: MAX_REVOCATION_BYTES };
        Self { lasting, space, ..Self::default() }
    }

    /// Whether any token is revoked, or is about to be.
    pub(crate) fn is_in_use(&self) -> bool {
        self.is_expecting || !self.by_key.is_empty() || !self.summaries.is_empty()
    }

    /// Adds a revocation, or a summary in its stored form. Of two revocations of one key, the later one counts.
    /// Returns `false` if the node knew as much before.
    pub(crate) fn add(
        &mut self,
        key: &RevocationKey,
        revocation: Revocation,
        removal: LateRemoval,
        now: SystemTime,
    ) -> bool {
        if key.is_summary() {
            return self.summaries.add(key, revocation);
        }
        if self.by_key.get(key) >= Some(&revocation) || self.cutoff(now) >= Some(revocation) {
            return false;
        }
        self.evict_oversize(now);

        let bytes = key.size();
        if let Some(former) = self.by_key.insert(key.clone(), revocation) {
            self.sizes.subtract(former, bytes);
        }
        self.sizes.add(revocation, bytes);
        let has_accepted = self.accepted.oldest(&key.user).is_some_and(|issued_at| revocation.covers(issued_at));
        if removal == LateRemoval::IfAccepted && has_accepted {
            self.removals.push(key.to_removal());
        }
        true
    }

    /// Makes space for new revocations with these keys. Those with a topic leave a quarter free, so that changes of
    /// teams cannot prevent the revocation of a stolen token.
    pub(crate) fn reserve<'k>(
        &mut self,
        keys: impl Iterator<Item = &'k RevocationKey> + Clone,
        now: SystemTime,
    ) -> Result<(), TooManyRevocations> {
        self.is_expecting = true;
        self.sizes.set_recent_from(self.oldest_recent(now));
        let has_topic = keys.clone().any(|key| key.scope.topic().is_some());
        let max_bytes = if has_topic { self.space.all_bytes / 4 * 3 } else { self.space.all_bytes };
        let new_bytes = keys.filter(|key| !self.by_key.contains_key(key)).map(RevocationKey::size).sum();
        let recent_bytes = self.sizes.all_bytes - self.sizes.old_bytes;
        if new_bytes <= max_bytes.saturating_sub(recent_bytes) {
            self.evict_old(new_bytes);
            Ok(())
        } else if has_topic {
            Err(TooManyRevocations::InTopics(max_bytes))
        } else {
            Err(TooManyRevocations::OfUsers(max_bytes))
        }
    }

    /// Sets the space that the broker has, and evicts the old revocations that exceed it. Also drops those that the
    /// cutoff of another node covers.
    pub(crate) fn fit(&mut self, space: RevocationSpace, now: SystemTime) {
        self.space = space;
        self.sizes.set_recent_from(self.oldest_recent(now));
        if let Some(cutoff) = self.cutoff(now) {
            self.drop_up_to(cutoff);
        }
        self.evict_old(0);
        self.evict_oversize(now);
    }

    /// All tokens that were issued before this time count as expired. `None` until a revocation is evicted.
    pub(crate) fn cutoff(&self, now: SystemTime) -> Option<Revocation> {
        Some(self.without_future(self.summaries.cutoff?, now))
    }

    /// The summaries, including those of the cutoff, in their stored form.
    pub(crate) fn summaries(&self) -> Vec<(RevocationKey, Revocation)> {
        self.summaries.to_stored()
    }

    /// All revocations, without the summaries.
    #[cfg(feature = "state-file")]
    pub(crate) fn to_list(&self) -> Vec<(RevocationKey, Revocation)> {
        self.by_key.iter().map(|(key, revocation)| (key.clone(), *revocation)).collect()
    }

    /// The time up to which revocations were dropped since the last call. The store may drop them, too, once it has
    /// the [summaries](Self::summaries).
    pub(crate) fn take_dropped(&mut self) -> Option<Revocation> {
        self.dropped.take()
    }

    /// The node delivers a logout from the log. If that follows a revocation of `user`, no second logout is needed.
    pub(crate) fn handle_logout(&mut self, user: &Topic) {
        self.removals.pop_if(|last| last.id == *user && last.scope == Scope::Everywhere);
    }

    /// The logouts and kicks that this node must make, because it has learned of revocations that cover tokens which
    /// it has accepted.
    pub(crate) fn take_removals(&mut self) -> Vec<Removal> {
        std::mem::take(&mut self.removals)
    }

    /// A summary is dated in the future only if a clock was wrong. It must not reject new tokens until that date.
    pub(super) fn without_future(&self, summary: Revocation, now: SystemTime) -> Revocation {
        if summary > Revocation::at(now) { self.oldest_recent(now) } else { summary }
    }

    fn oldest_recent(&self, now: SystemTime) -> Revocation {
        Revocation::at(now.checked_sub(self.lasting).unwrap_or(UNIX_EPOCH))
    }

    /// Evicts old revocations until they are within their space, and `new_bytes` more fit.
    fn evict_old(&mut self, new_bytes: usize) {
        let over_all = (self.sizes.all_bytes + new_bytes).saturating_sub(self.space.all_bytes);
        let over_old = self.sizes.old_bytes.saturating_sub(self.space.old_bytes);
        self.evict(over_all.max(over_old), self.sizes.recent_from);
    }

    fn evict_oversize(&mut self, now: SystemTime) {
        let excess = self.sizes.all_bytes.saturating_sub(MAX_OVERSIZE * self.space.all_bytes);
        self.evict(excess, Revocation::at(now));
    }

    /// Evicts the oldest revocations until `bytes` are free, but none from the time `kept_from` on.
    fn evict(&mut self, bytes: usize, kept_from: Revocation) {
        if bytes == 0 {
            return;
        }
        let spare_bytes = self.space.old_bytes / SPARE_SHARE;
        let Some(cutoff) = self.sizes.time_to_free(bytes + spare_bytes, kept_from) else { return };
        if self.summaries.raise_cutoff(cutoff) {
            warn_throttled!(
                cutoff_timestamp = cutoff.time().as_secs(),
                "evicted the oldest revocations for lack of space: all tokens issued before the cutoff now count as \
                 expired, so their clients must fetch new ones"
            );
        }
        self.drop_up_to(cutoff);
    }

    fn drop_up_to(&mut self, cutoff: Revocation) {
        if self.sizes.drop_up_to(cutoff) {
            self.by_key.retain(|_, revocation| *revocation > cutoff);
            self.dropped = self.dropped.max(Some(cutoff));
        }
    }
}

impl SizesByTime {
    fn add(&mut self, at: Revocation, bytes: usize) {
        *self.bytes_at.entry(at).or_default() += bytes;
        self.all_bytes += bytes;
        if at < self.recent_from {
            self.old_bytes += bytes;
        }
    }

    fn subtract(&mut self, at: Revocation, bytes: usize) {
        let left = self.bytes_at.get_mut(&at).expect("each revocation of the map was added");
        *left -= bytes;
        if *left == 0 {
            self.bytes_at.remove(&at);
        }
        self.all_bytes -= bytes;
        if at < self.recent_from {
            self.old_bytes -= bytes;
        }
    }

    fn set_recent_from(&mut self, from: Revocation) {
        let passed = from.min(self.recent_from)..from.max(self.recent_from);
        let bytes: usize = self.bytes_at.range(passed).map(|(_, bytes)| bytes).sum();
        if from > self.recent_from {
            self.old_bytes += bytes;
        } else {
            self.old_bytes -= bytes;
        }
        self.recent_from = from;
    }

    /// The earliest time up to which the revocations take `bytes`, or else the last one before `kept_from`.
    fn time_to_free(&self, bytes: usize, kept_from: Revocation) -> Option<Revocation> {
        let mut freed = 0;
        let mut last = None;
        for (at, size) in self.bytes_at.range(..kept_from) {
            last = Some(*at);
            freed += size;
            if freed >= bytes {
                break;
            }
        }
        last
    }

    /// Returns whether there was anything to drop.
    fn drop_up_to(&mut self, cutoff: Revocation) -> bool {
        let former_bytes = self.all_bytes;
        while let Some((&at, &bytes)) = self.bytes_at.first_key_value()
            && at <= cutoff
        {
            self.subtract(at, bytes);
        }
        self.all_bytes < former_bytes
    }
}

fn to_mebibytes(bytes: usize) -> f64 {
    (bytes as f64 / f64::from(1 << 20) * 100.0).round() / 100.0
}

#[cfg(test)]
mod tests {
    use wingbeat_base::SeededRandom;

    use super::super::decision::TokenFacts;
    use super::super::decision::TokenVerdict::{Expired, Revoked, Valid};
    use super::super::scope::SessionId;
    use super::*;

    fn time(seconds: u64) -> SystemTime {
        UNIX_EPOCH + Duration::from_secs(seconds)
    }

    /// A map whose revocations are recent for 100 s.
    fn map(all_bytes: usize, old_bytes: usize) -> Revocations {
        let mut map = Revocations::new(Duration::from_secs(100));
        map.fit(RevocationSpace { all_bytes, old_bytes }, time(0));
        map
    }

    /// Revokes as the API does. A key of three letters takes 179 bytes.
    fn revoke(map: &mut Revocations, key: &RevocationKey, seconds: u64) -> bool {
        let fits = map.reserve([key].into_iter(), time(seconds)).is_ok();
        if fits {
            map.add(key, Revocation::at(time(seconds)), LateRemoval::Never, time(seconds));
        }
        fits
    }

    fn key(user: &str) -> RevocationKey {
        RevocationKey::new(user, None)
    }

    #[test]
    fn an_old_revocation_stays_until_a_new_one_needs_its_space_and_a_recent_one_always_stays() {
        let mut map = map(400, 400);
        let check = |map: &mut Revocations, now| {
            [("ada", 9), ("bob", 19), ("any", 9), ("any", 10)]
                .map(|(user, issued_at)| map.accept(&TokenFacts::at(user, Some(time(issued_at))), time(now)))
        };
        assert!(revoke(&mut map, &key("ada"), 10));
        assert!(revoke(&mut map, &key("bob"), 20));
        assert!(!revoke(&mut map, &key("eve"), 110));
        assert_eq!(check(&mut map, 9_000), [Revoked, Revoked, Valid, Valid]);
        assert_eq!(map.take_dropped(), None);

        assert!(revoke(&mut map, &key("eve"), 9_000));
        assert_eq!(check(&mut map, 9_000), [Expired, Revoked, Expired, Valid]);
        assert_eq!(map.take_dropped(), Some(Revocation::at(time(10))));
        assert!(!map.add(&key("ada"), Revocation::at(time(10)), LateRemoval::IfAccepted, time(9_000)));
    }

    #[test]
    fn old_revocations_do_not_count_against_the_limit_for_topics_and_a_refused_call_evicts_none() {
        let in_topic = |user| RevocationKey::new(user, Some("a"));
        let mut map = map(4 * in_topic("a").size(), usize::MAX);
        assert_eq!(["a", "b", "c", "d"].map(|user| revoke(&mut map, &in_topic(user), 10)), [true, true, true, false]);
        assert!(map.reserve(["d", "e", "f", "g"].map(in_topic).iter(), time(111)).is_err());
        assert!(revoke(&mut map, &in_topic("d"), 111));
        assert_eq!(map.cutoff(time(111)), None);
    }

    #[test]
    fn beyond_the_limit_of_the_api_even_recent_revocations_are_evicted_and_their_tokens_stay_invalid() {
        let mut map = Revocations::new(Duration::from_secs(1_000));
        let users = Vec::from_iter((10..99).map(|n| format!("{n}{}", "x".repeat(1 << 20))));
        for (user, seconds) in users.iter().zip(1..) {
            map.add(&key(user), Revocation::at(time(seconds)), LateRemoval::Never, time(100));
        }
        assert!(map.sizes.all_bytes < MAX_OVERSIZE * MAX_REVOCATION_BYTES + (2 << 20));
        for (user, seconds) in users.iter().zip(0..) {
            assert_ne!(map.accept(&TokenFacts::at(user, Some(time(seconds))), time(100)), Valid);
        }
    }

    #[test]
    fn recent_revocations_that_a_small_broker_cannot_hold_are_replaced_by_the_cutoff() {
        let mut map = Revocations::new(Duration::from_secs(1_000));
        for user in 100..200 {
            map.add(&key(&user.to_string()), Revocation::at(time(user)), LateRemoval::Never, time(300));
        }
        map.fit(RevocationSpace { all_bytes: 10 * 179, old_bytes: 0 }, time(300));
        assert_eq!(map.by_key.len(), 30);
        assert_eq!(map.cutoff(time(300)), Some(Revocation::at(time(169))));
    }

    #[test]
    fn no_revoked_token_gets_in_and_only_the_cutoff_rejects_others() {
        for seed in 0..200 {
            let mut random = SeededRandom::new(seed);
            let space = RevocationSpace { all_bytes: 6_000, old_bytes: [2_000, 6_000][random.index(2)] };
            let mut map = map(space.all_bytes, space.old_bytes);
            let mut truth = BTreeMap::new();
            let mut now = 1_000;
            let pick = |random: &mut SeededRandom| {
                let user = random.index(40).to_string();
                (user, SessionId::of([None, Some("a"), Some("b")][random.index(3)]))
            };
            for _ in 0..300 {
                now += random.index(12) as u64;
                let (user, session) = pick(&mut random);
                let revoked = if random.chance(30) { key(&user) } else { RevocationKey::of_session(&user, session) };
                let recent = truth.iter().filter(|(_, at)| **at + 100 >= now);
                let recent_bytes: usize = recent.map(|(key, _): (&RevocationKey, _)| key.size()).sum();
                if revoke(&mut map, &revoked, now) {
                    truth.insert(revoked, now);
                } else {
                    assert!(recent_bytes + revoked.size() > space.all_bytes, "seed {seed}");
                }
                map.fit(space, time(now));
                assert_eq!(
                    map.sizes.all_bytes,
                    map.by_key.keys().map(RevocationKey::size).sum::<usize>(),
                    "seed {seed}"
                );
                assert!(map.sizes.all_bytes <= space.all_bytes, "seed {seed}");
                assert!(map.sizes.old_bytes <= space.old_bytes, "seed {seed}");
                assert!(map.cutoff(time(now)) < Some(Revocation::at(time(now - 100))), "seed {seed}");

                let (user, session) = pick(&mut random);
                let issued_at = now - random.index(1_000) as u64;
                let keys = [key(&user), RevocationKey::of_session(&user, session)];
                let is_revoked = keys.iter().any(|key| truth.get(key) > Some(&issued_at));
                let is_cut_off = map.cutoff(time(now)) > Some(Revocation::at(time(issued_at)));
                let verdict =
                    map.accept(&TokenFacts { user: &user, issued_at: Some(time(issued_at)), session }, time(now));
                assert_eq!(verdict != Valid, is_revoked || is_cut_off, "seed {seed}");
            }
            assert!(map.cutoff(time(now)).is_some(), "seed {seed}");
        }
    }
}
