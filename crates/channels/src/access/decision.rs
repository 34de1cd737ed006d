//! Decides which tokens a revocation covers, and where.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use super::revocation::{Revocation, RevocationKey, since_1970};
use super::revocations::Revocations;
use super::scope::SessionId;

/// How long after a revocation a token that was signed in the same second may still be on its way to the server.
const IN_TRANSIT_FOR: Duration = Duration::from_secs(3);

/// The shortest delay that a client is asked to wait, so that one with a cached token does not retry in a tight loop.
const MIN_RETRY_AFTER: Duration = Duration::from_millis(250);

/// What the revocations need to know about a token.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TokenFacts<'a> {
    pub(crate) user: &'a str,
    /// A token without a time of issue counts as older than any revocation.
    pub(crate) issued_at: Option<SystemTime>,
    pub(crate) session: SessionId,
}

/// What the revocations say about a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TokenVerdict {
    Valid,
    Revoked,
    /// The token is older than a revocation that is no longer kept, and that may have covered it. A new token helps.
    Expired,
}

impl Revocations {
    /// Whether a token is valid for a login. If so, a revocation that arrives later removes the user's clients.
    pub(crate) fn accept(&mut self, token: &TokenFacts<'_>, now: SystemTime) -> TokenVerdict {
        // Each login asks, and a key needs an allocation.
        let verdict =
            if self.is_in_use() { self.judge(&token.keys(), token.issued_at, now) } else { TokenVerdict::Valid };
        if verdict == TokenVerdict::Valid {
            self.accepted.add(token.user, token.issued_at.unwrap_or(UNIX_EPOCH));
        }
        verdict
    }

    /// Whether a token of `user`, which was [accepted](Self::accept), gives its rights in `topic`.
    pub(crate) fn judge_in(
        &self,
        user: &str,
        topic: &str,
        issued_at: Option<SystemTime>,
        now: SystemTime,
    ) -> TokenVerdict {
        if !self.is_in_use() {
            return TokenVerdict::Valid;
        }
        self.judge(&[RevocationKey::new(user, Some(topic))], issued_at, now)
    }

    /// If a refused token may have been signed just after the revocation, returns when to try a new one. Most tokens
    /// give their time of issue in whole seconds, which hides the order within the second of the revocation.
    pub(crate) fn retry_after(&self, token: &TokenFacts<'_>, now: SystemTime) -> Option<Duration> {
        let known = self.latest(&token.keys())?;
        let is_same_second = since_1970(token.issued_at?) == Duration::from_secs(known.time().as_secs());
        let is_in_doubt = is_same_second && known.age(now) <= IN_TRANSIT_FOR;
        is_in_doubt.then(|| known.time_until_next_second(now).max(MIN_RETRY_AFTER))
    }

    fn judge(&self, keys: &[RevocationKey], issued_at: Option<SystemTime>, now: SystemTime) -> TokenVerdict {
        let covers = |revocation: Revocation| revocation.covers(issued_at.unwrap_or(UNIX_EPOCH));
        if self.latest(keys).is_some_and(covers) {
            return TokenVerdict::Revoked;
        }
        let mut summaries = keys.iter().filter_map(|key| self.summaries.find(key)).chain(self.summaries.cutoff);
        if !summaries.any(|summary| covers(self.without_future(summary, now))) {
            return TokenVerdict::Valid;
        }
        if issued_at.is_some() { TokenVerdict::Expired } else { TokenVerdict::Revoked }
    }

    fn latest(&self, keys: &[RevocationKey]) -> Option<Revocation> {
        keys.iter().filter_map(|key| self.by_key.get(key)).max().copied()
    }
}

impl TokenFacts<'_> {
    /// The keys under which the token can be revoked for a login.
    fn keys(&self) -> [RevocationKey; 2] {
        [RevocationKey::new(self.user, None), RevocationKey::of_session(self.user, self.session)]
    }
}

#[cfg(test)]
impl<'a> TokenFacts<'a> {
    /// A token without a session.
    pub(crate) fn at(user: &'a str, issued_at: Option<SystemTime>) -> Self {
        Self { user, issued_at, session: SessionId::NONE }
    }
}

#[cfg(test)]
mod tests {
    use super::super::revocations::{LateRemoval, RevocationSpace};
    use super::super::summaries::tests::summary_of;
    use super::TokenVerdict::{Expired, Revoked, Valid};
    use super::*;

    fn time(millis: u64) -> SystemTime {
        UNIX_EPOCH + Duration::from_millis(millis)
    }

    fn map() -> Revocations {
        Revocations::new(Duration::from_secs(100))
    }

    /// Revokes at 30.4 s after 1970.
    fn revoke(map: &mut Revocations, id: &str, topic: Option<&str>) {
        add(map, &RevocationKey::new(id, topic), 30_400);
    }

    fn add(map: &mut Revocations, key: &RevocationKey, at_ms: u64) {
        map.add(key, Revocation { at_ms }, LateRemoval::IfAccepted, time(at_ms));
    }

    fn is_valid(map: &mut Revocations, id: &str, topic: Option<&str>, issued_at: Option<u64>, now: u64) -> bool {
        match topic {
            Some(topic) => map.judge_in(id, topic, issued_at.map(time), time(now)) == Valid,
            None => map.accept(&TokenFacts::at(id, issued_at.map(time)), time(now)) == Valid,
        }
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
            assert_eq!(!is_valid(&mut map, id, topic, issued_at, now), expected, "{row:?}");
        }
    }

    #[test]
    fn a_revocation_of_a_session_spares_the_other_sessions_and_one_of_the_user_spares_none() {
        let mut map = map();
        add(&mut map, &RevocationKey::of_session("ada", SessionId::of(Some("phone"))), 30_000);
        add(&mut map, &RevocationKey::new("ada", None), 20_000);
        for row @ (user, session, issued_at, expected) in [
            ("ada", Some("phone"), 29_999, Revoked),
            ("ada", Some("phone"), 30_000, Valid),
            ("ada", Some("laptop"), 29_999, Valid),
            ("ada", Some("laptop"), 19_999, Revoked),
            ("ada", None, 29_999, Valid),
            ("bob", Some("phone"), 19_999, Valid),
        ] {
            let token = TokenFacts { user, issued_at: Some(time(issued_at)), session: SessionId::of(session) };
            assert_eq!(map.accept(&token, time(31_000)), expected, "{row:?}");
        }
    }

    #[test]
    fn a_stored_summary_covers_its_tokens_and_spares_other_users_and_topics() {
        let mut map = map();
        add(&mut map, &summary_of(&RevocationKey::new("ada", None)), 30_400);
        add(&mut map, &summary_of(&RevocationKey::new("bob", Some("team:1"))), 30_400);
        for row @ (id, topic, issued_at, expected) in [
            ("ada", None, Some(30_399), false),
            ("ada", None, Some(30_400), true),
            ("ada", None, None, false),
            ("bob", Some("team:1"), Some(30_399), false),
            ("bob", Some("team:1"), Some(30_400), true),
            ("bob", Some("team:2"), None, true),
            ("bob", None, None, true),
            ("eve", None, Some(0), true),
        ] {
            assert_eq!(is_valid(&mut map, id, topic, issued_at, 999_000), expected, "{row:?}");
        }
        assert_eq!(map.take_removals(), []);
    }

    #[test]
    fn a_clock_that_was_far_ahead_locks_nobody_out_through_the_cutoff() {
        let mut map = map();
        revoke(&mut map, "ada", None);
        add(&mut map, &RevocationKey::new("7", None), 9_000_000);
        map.fit(RevocationSpace { all_bytes: 0, old_bytes: 0 }, time(9_999_000));
        add(&mut map, &RevocationKey::new("bob", None), 450_000);
        for row @ (id, issued_at, now, expected) in [
            ("eve", 500_000, 500_000, Valid),
            ("eve", 400_000, 500_000, Valid),
            ("ada", 500_000, 500_000, Valid),
            ("ada", 30_399, 500_000, Expired),
            ("bob", 449_000, 500_000, Revoked),
            ("7", 8_999_999, 9_000_000, Expired),
        ] {
            assert_eq!(map.accept(&TokenFacts::at(id, Some(time(issued_at))), time(now)), expected, "{row:?}");
        }
    }

    #[test]
    fn a_token_from_before_the_cutoff_has_expired_in_a_topic_unless_it_is_revoked_there() {
        let mut map = map();
        revoke(&mut map, "ada", None);
        map.fit(RevocationSpace { all_bytes: 0, old_bytes: 0 }, time(400_000));
        add(&mut map, &RevocationKey::new("bob", Some("team:1")), 450_000);
        let judge = |user| map.judge_in(user, "team:1", Some(time(10_000)), time(500_000));
        assert_eq!(["eve", "bob"].map(judge), [Expired, Revoked]);
    }

    #[test]
    fn only_news_that_covers_an_accepted_token_and_has_no_logout_causes_one() {
        let mut map = map();
        for (id, issued_at) in [("thief", 10_000), ("returned", 40_000), ("logged out", 10_000)] {
            assert!(is_valid(&mut map, id, None, Some(issued_at), 50_000));
        }
        for id in ["thief", "thief", "returned", "away", "logged out"] {
            revoke(&mut map, id, None);
        }
        map.handle_logout(&"logged out".into());
        assert_eq!(map.take_removals(), [RevocationKey::new("thief", None).to_removal()]);
    }

    #[test]
    fn news_for_a_topic_removes_the_users_with_an_earlier_token_once() {
        let mut map = map();
        for (id, issued_at) in [("both", Some(10_000)), ("both", Some(31_000)), ("new", Some(31_000)), ("none", None)] {
            assert!(is_valid(&mut map, id, None, issued_at, 31_000));
        }
        for id in ["both", "both", "new", "none", "away"] {
            revoke(&mut map, id, Some("team:1"));
            map.handle_logout(&id.into());
        }
        assert_eq!(map.take_removals(), ["both", "none"].map(|id| RevocationKey::new(id, Some("team:1")).to_removal()));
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
            let token = TokenFacts::at("ada", Some(time(issued_at)));
            assert_eq!(map.accept(&token, time(now)), Revoked);
            assert_eq!(map.retry_after(&token, time(now)), expected.map(Duration::from_millis));
        }
    }
}
