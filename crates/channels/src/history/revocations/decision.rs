//! Decides which tokens a revocation covers, and where.
//!
//! A revocation is stored under a key. For a whole user, the key is the id. For one topic, it names the id and the topic.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use super::Revocations;
use super::message::{Revocation, since_1970};

/// The first character of a key with a topic.
const TOPIC_MARK: char = '\0';

/// Spaces fill a key with a topic to this many characters. Nodes up to 0.1.0 read each key as an id, and carry
/// it forward in their checkpoints. It matches none of their users, because a token's id has at most 255 bytes.
const MIN_TOPIC_KEY_CHARACTERS: usize = 256;

/// How long after a revocation a token that was signed in the same second may still be on its way to the server.
const IN_TRANSIT_FOR: Duration = Duration::from_secs(3);

/// The shortest delay that a client is asked to wait, so that one with a cached token does not retry in a tight loop.
const MIN_RETRY_AFTER: Duration = Duration::from_millis(250);

impl Revocation {
    /// The key for the tokens of `id`: in `topic`, or everywhere.
    pub(crate) fn key(id: &str, topic: Option<&str>) -> String {
        let Some(topic) = topic else { return id.into() };
        let names = serde_json::to_string(&[id, topic]).expect("strings are valid JSON");
        let key = format!("{TOPIC_MARK}{names}");
        // Each join needs a key, and a width in `format!` would write the spaces one by one.
        let padding = " ".repeat(MIN_TOPIC_KEY_CHARACTERS.saturating_sub(key.chars().count()));
        key + &padding
    }

    /// The id and the topic of a [key](Self::key).
    pub(crate) fn split_key(key: &str) -> (String, Option<String>) {
        match key.strip_prefix(TOPIC_MARK).map(serde_json::from_str::<(String, String)>) {
            Some(Ok((id, topic))) if Self::key(&id, Some(&topic)) == key => (id, Some(topic)),
            _ => (key.into(), None),
        }
    }

    fn covers(self, issued_at: SystemTime) -> bool {
        since_1970(issued_at) < self.time()
    }

    fn age(self, now: SystemTime) -> Duration {
        since_1970(now).saturating_sub(self.time())
    }
}

impl Revocations {
    /// Whether a token of `id` is valid. If so, a revocation that arrives later removes the user's clients.
    pub(crate) fn accept(&mut self, id: &str, issued_at: Option<SystemTime>, now: SystemTime) -> bool {
        if self.is_revoked(id, issued_at, now) {
            return false;
        }
        self.accepted.add(id, issued_at.unwrap_or(UNIX_EPOCH));
        true
    }

    /// Whether the revocation with this key covers a token. A token without a time of issue counts as older than any.
    pub(crate) fn is_revoked(&self, key: &str, issued_at: Option<SystemTime>, now: SystemTime) -> bool {
        let known = self.by_id.get(key).map(|known| known.revocation);
        known.is_some_and(|known| known.covers(issued_at.unwrap_or(UNIX_EPOCH)) && self.is_in_force(known, now))
    }

    /// If a refused token may have been signed just after the revocation, returns when to try a new one. Most tokens
    /// give their time of issue in whole seconds, which hides the order within the second of the revocation.
    pub(crate) fn retry_after(&self, id: &str, issued_at: SystemTime, now: SystemTime) -> Option<Duration> {
        let known = self.by_id.get(id)?.revocation;
        let is_same_second = since_1970(issued_at) == Duration::from_secs(known.time().as_secs());
        let is_in_doubt = is_same_second && known.age(now) <= IN_TRANSIT_FOR;
        is_in_doubt.then(|| known.time_until_next_second(now).max(MIN_RETRY_AFTER))
    }

    pub(super) fn is_in_force(&self, revocation: Revocation, now: SystemTime) -> bool {
        revocation.age(now) <= self.lasting
    }

    /// Whether this node may have accepted a token that `revocation` covers.
    pub(super) fn has_accepted(&self, key: &str, revocation: Revocation) -> bool {
        let (id, _) = Revocation::split_key(key);
        self.accepted.oldest(&id).is_some_and(|issued_at| revocation.covers(issued_at))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use wingbeat_base::SeededRandom;
    use wingbeat_phoenix::Topic;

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
        map.merge(&Revocation::key(id, topic), Revocation::at(now.wall), RevocationSource::Message(1), now);
    }

    #[test]
    fn a_revocation_for_a_topic_covers_the_earlier_tokens_of_one_user_there_while_it_lasts() {
        let mut map = map();
        revoke(&mut map, "ada", Some("team:1"));
        for row @ (id, topic, issued_at, now, expected) in [
            ("ada", Some("team:1"), None, 31_000, true),
            ("ada", Some("team:1"), Some(30_399), 31_000, true),
            ("ada", Some("team:1"), Some(30_400), 31_000, false),
            ("ada", Some("team:1"), Some(31_000), 31_000, false),
            ("ada", Some("team:1"), Some(10_000), 20_000, true),
            ("ada", Some("team:1"), Some(10_000), 130_400, true),
            ("ada", Some("team:1"), Some(10_000), 130_401, false),
            ("ada", Some("team:10"), None, 31_000, false),
            ("ada", Some("team:1 "), None, 31_000, false),
            ("adat", Some("eam:1"), None, 31_000, false),
            ("bob", Some("team:1"), None, 31_000, false),
            ("ada", None, None, 31_000, false),
        ] {
            assert_eq!(
                map.is_revoked(&Revocation::key(id, topic), issued_at.map(time), time(now)),
                expected,
                "{row:?}"
            );
        }
    }

    #[test]
    fn news_for_a_topic_removes_the_users_with_an_earlier_token_once() {
        let mut map = map();
        for (id, issued_at) in [("both", Some(10_000)), ("both", Some(31_000)), ("new", Some(31_000)), ("none", None)] {
            assert!(map.accept(id, issued_at.map(time), time(31_000)));
        }
        for id in ["both", "both", "new", "none", "away"] {
            revoke(&mut map, id, Some("team:1"));
            map.handle_logout(&id.into());
        }
        assert_eq!(map.take_removals(), ["both", "none"].map(|id| Topic::from(Revocation::key(id, Some("team:1")))));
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
            assert!(!map.accept("ada", Some(time(issued_at)), time(now)));
            assert_eq!(map.retry_after("ada", time(issued_at), time(now)), expected.map(Duration::from_millis));
        }
    }

    #[test]
    fn a_key_with_a_topic_keeps_its_layout_and_is_longer_than_any_id() {
        let short = "\0[\"7\",\"team:1\"]";
        assert_eq!(Revocation::key("7", Some("team:1")), [short, &" ".repeat(241)].concat());
        assert_eq!(Revocation::split_key(short), (short.into(), None));
        for seed in 0..500 {
            let mut random = SeededRandom::new(seed);
            let letters = ['\0', '"', '\\', ',', '[', ']', ' ', 'a', 'é'];
            let [id, topic] =
                [(); 2].map(|()| String::from_iter((0..random.index(120)).map(|_| letters[random.index(9)])));
            let key = Revocation::key(&id, Some(&topic));
            assert!(key.len() > 255, "seed {seed}");
            assert_eq!(Revocation::split_key(&key), (id.clone(), Some(topic)), "seed {seed}");
            assert_eq!(Revocation::split_key(&Revocation::key(&id, None)), (id, None), "seed {seed}");
        }
    }
}
