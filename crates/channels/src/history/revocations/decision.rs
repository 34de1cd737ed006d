//! Decides which tokens a revocation covers, and where.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use super::Revocations;
use crate::access::revocation::{Revocation, RevocationKey, since_1970};

/// How long after a revocation a token that was signed in the same second may still be on its way to the server.
const IN_TRANSIT_FOR: Duration = Duration::from_secs(3);

/// The shortest delay that a client is asked to wait, so that one with a cached token does not retry in a tight loop.
const MIN_RETRY_AFTER: Duration = Duration::from_millis(250);

/// What the revocations say about a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TokenVerdict {
    Valid,
    Revoked,
    /// The token was issued before a revocation that has expired, and that may have covered it. A new token helps.
    Expired,
}

impl Revocations {
    /// Whether a token of `user` is valid. If so, a revocation that arrives later removes the user's clients.
    pub(crate) fn accept(&mut self, user: &str, issued_at: Option<SystemTime>, now: SystemTime) -> TokenVerdict {
        let verdict = self.judge(user, None, issued_at, now);
        if verdict == TokenVerdict::Valid {
            self.accepted.add(user, issued_at.unwrap_or(UNIX_EPOCH));
        }
        verdict
    }

    /// Whether a token of `user` is valid in `topic`, or everywhere if that is `None`. A token without a time of
    /// issue counts as older than any.
    pub(crate) fn judge(
        &self,
        user: &str,
        topic: Option<&str>,
        issued_at: Option<SystemTime>,
        now: SystemTime,
    ) -> TokenVerdict {
        // Each login and each join asks, and a key needs an allocation.
        if self.by_key.is_empty() {
            return TokenVerdict::Valid;
        }
        let key = RevocationKey::new(user, topic);
        let covers = |revocation: &Revocation| revocation.covers(issued_at.unwrap_or(UNIX_EPOCH));
        let known = self.find(&key).filter(covers);
        if known.is_some_and(|known| self.is_in_force(known, now)) {
            return TokenVerdict::Revoked;
        }
        if known.is_none() && self.find_expired(&key, now).filter(covers).is_none() {
            return TokenVerdict::Valid;
        }
        if issued_at.is_some() { TokenVerdict::Expired } else { TokenVerdict::Revoked }
    }

    /// If a refused token may have been signed just after the revocation, returns when to try a new one. Most tokens
    /// give their time of issue in whole seconds, which hides the order within the second of the revocation.
    pub(crate) fn retry_after(&self, user: &str, issued_at: SystemTime, now: SystemTime) -> Option<Duration> {
        let known = self.find(&RevocationKey::new(user, None))?;
        let is_same_second = since_1970(issued_at) == Duration::from_secs(known.time().as_secs());
        let is_in_doubt = is_same_second && known.age(now) <= IN_TRANSIT_FOR;
        is_in_doubt.then(|| known.time_until_next_second(now).max(MIN_RETRY_AFTER))
    }

    pub(super) fn is_in_force(&self, revocation: Revocation, now: SystemTime) -> bool {
        revocation.age(now) <= self.lasting
    }

    /// Whether this node may have accepted a token that `revocation` covers.
    pub(super) fn has_accepted(&self, key: &RevocationKey, revocation: Revocation) -> bool {
        self.accepted.oldest(&key.user).is_some_and(|issued_at| revocation.covers(issued_at))
    }

    /// A summary is dated in the future only if a clock was wrong. It must not reject new tokens until that date.
    fn find_expired(&self, key: &RevocationKey, now: SystemTime) -> Option<Revocation> {
        let newest = self.expired.find(key)?;
        if newest > Revocation::at(now) { Some(Revocation::oldest_in_force(self.lasting, now)) } else { Some(newest) }
    }

    fn find(&self, key: &RevocationKey) -> Option<Revocation> {
        Some(self.by_key.get(key)?.revocation)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::TokenVerdict::{Expired, Revoked, Valid};
    use super::*;
    use crate::history::moment::Moment;
    use crate::history::revocations::RevocationSource;

    fn time(millis: u64) -> SystemTime {
        UNIX_EPOCH + Duration::from_millis(millis)
    }

    fn map() -> Revocations {
        Revocations::new(Duration::from_secs(100))
    }

    /// Revokes at 30.4 s after 1970.
    fn revoke(map: &mut Revocations, id: &str, topic: Option<&str>) {
        let now = Moment { instant: Instant::now(), wall: time(30_400) };
        map.merge(&RevocationKey::new(id, topic), Revocation::at(now.wall), RevocationSource::Message(1), now);
    }

    #[test]
    fn a_revocation_for_a_topic_covers_the_earlier_tokens_of_one_user_there() {
        let mut map = map();
        revoke(&mut map, "ada", Some("team:1"));
        for row @ (id, topic, issued_at, now, expected) in [
            ("ada", Some("team:1"), None, 31_000, true),
            ("ada", Some("team:1"), Some(30_399), 31_000, true),
            ("ada", Some("team:1"), Some(30_400), 31_000, false),
            ("ada", Some("team:1"), Some(31_000), 31_000, false),
            ("ada", Some("team:1"), Some(10_000), 20_000, true),
            ("ada", Some("team:1"), Some(10_000), 130_400, true),
            ("ada", Some("team:1"), Some(10_000), 130_401, true),
            ("ada", Some("team:10"), None, 31_000, false),
            ("ada", Some("team:1 "), None, 31_000, false),
            ("adat", Some("eam:1"), None, 31_000, false),
            ("bob", Some("team:1"), None, 31_000, false),
            ("ada", None, None, 31_000, false),
        ] {
            assert_eq!(map.judge(id, topic, issued_at.map(time), time(now)) != Valid, expected, "{row:?}");
        }
    }

    #[test]
    fn an_expired_revocation_still_covers_its_tokens_and_spares_other_users_and_topics() {
        for is_swept in [false, true] {
            let mut map = map();
            revoke(&mut map, "ada", None);
            revoke(&mut map, "bob", Some("team:1"));
            let now = Moment { instant: Instant::now(), wall: time(999_000) };
            if is_swept {
                map.expire(now);
            }
            for row @ (id, topic, issued_at, expected) in [
                ("ada", None, Some(30_399), Expired),
                ("ada", None, Some(30_400), Valid),
                ("ada", None, None, Revoked),
                ("bob", Some("team:1"), Some(30_399), Expired),
                ("bob", Some("team:1"), Some(30_400), Valid),
                ("bob", Some("team:1"), None, Revoked),
                ("bob", Some("team:2"), None, Valid),
                ("bob", None, None, Valid),
                ("eve", None, Some(0), Valid),
                ("eve", None, None, Valid),
            ] {
                assert_eq!(map.judge(id, topic, issued_at.map(time), now.wall), expected, "{row:?}, {is_swept}");
            }
            assert_eq!(map.take_removals(), []);
        }
    }

    #[test]
    fn a_clock_that_was_far_ahead_locks_nobody_out_through_the_summaries() {
        let mut map = map();
        let at = |millis| Moment { instant: Instant::now(), wall: time(millis) };
        revoke(&mut map, "ada", None);
        // Enough users to fill the filters.
        for user in 0..100_000 {
            let key = RevocationKey::new(&user.to_string(), None);
            map.merge(&key, Revocation::at(time(9_000_000)), RevocationSource::Message(2), at(9_999_000));
        }
        map.expire(at(9_999_000));
        for row @ (id, issued_at, now, expected) in [
            ("eve", 500_000, 500_000, Valid),
            ("eve", 400_000, 500_000, Valid),
            ("ada", 500_000, 500_000, Valid),
            ("ada", 30_399, 500_000, Expired),
            ("7", 8_999_999, 9_000_000, Expired),
        ] {
            assert_eq!(map.judge(id, None, Some(time(issued_at)), time(now)), expected, "{row:?}");
        }
    }

    #[test]
    fn news_for_a_topic_removes_the_users_with_an_earlier_token_once() {
        let mut map = map();
        for (id, issued_at) in [("both", Some(10_000)), ("both", Some(31_000)), ("new", Some(31_000)), ("none", None)] {
            assert_eq!(map.accept(id, issued_at.map(time), time(31_000)), Valid);
        }
        for id in ["both", "both", "new", "none", "away"] {
            revoke(&mut map, id, Some("team:1"));
            map.handle_logout(&id.into());
        }
        assert_eq!(map.take_removals(), ["both", "none"].map(|id| RevocationKey::new(id, Some("team:1"))));
    }

    #[test]
    fn a_token_of_the_same_second_is_refused_and_its_client_is_told_for_a_while_when_to_retry() {
        let mut map = map();
        revoke(&mut map, "ada", None);
        for (issued_at, now, expected) in [
            (30_000, 30_450, Some(550)),
            (30_000, 33_400, Some(250)),
            (30_000, 33_401, None),
            (30_100, 30_450, None),
            (29_000, 30_450, None),
        ] {
            assert_eq!(map.accept("ada", Some(time(issued_at)), time(now)), Revoked);
            assert_eq!(map.retry_after("ada", time(issued_at), time(now)), expected.map(Duration::from_millis));
        }
    }
}
