//! Presences of one topic whose connections were lost. They stay in the topic for a while, so that clients get neither
//! a leave nor a join if the user reconnects in time. Callers pass in the time.

use std::collections::{HashMap, VecDeque};

use tokio::time::Instant;

use super::delta::PresenceKey;

/// The lingering presences of one topic. Many connections can be lost at once, so the methods do not search all
/// presences.
#[derive(Debug, Default)]
pub(super) struct Lingering {
    /// The lingering presences of each key, the oldest first. Each entry has the time at which the presence ends, and
    /// the id of its owner.
    by_key: HashMap<PresenceKey, Vec<(Instant, u64)>>,
    /// The end time, key and owner of each lingering presence, the earliest first. An entry stays if its presence is
    /// removed early, and is skipped later.
    ends: VecDeque<(Instant, PresenceKey, u64)>,
    len: usize,
}

impl Lingering {
    pub(super) fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub(super) fn has(&self, key: &str) -> bool {
        self.by_key.contains_key(key)
    }

    pub(super) fn has_owner(&self, key: &str, owner: u64) -> bool {
        self.by_key.get(key).is_some_and(|kept| kept.iter().any(|(_, other)| *other == owner))
    }

    pub(super) fn count(&self, key: &str) -> usize {
        self.by_key.get(key).map_or(0, Vec::len)
    }

    /// Lets the presence that `owner` tracks as `key` linger up to the time `until`. It never ends before one
    /// that was added earlier, which keeps the end times sorted.
    pub(super) fn add(&mut self, key: &PresenceKey, owner: u64, until: Instant) {
        let until = self.ends.back().map_or(until, |(last, ..)| until.max(*last));
        self.by_key.entry(key.clone()).or_default().push((until, owner));
        self.ends.push_back((until, key.clone(), owner));
        self.len += 1;
        // Each reconnect of a client leaves an outdated entry in `ends`. Remove these entries when they outnumber the
        // others.
        if self.ends.len() > 2 * self.len + 16 {
            let by_key = &self.by_key;
            self.ends.retain(|(until, key, owner)| is_kept(by_key, *until, key, *owner));
        }
    }

    /// Removes one presence of `key`: the first for whose owner `is_wanted` returns `true`, otherwise the oldest.
    pub(super) fn take(&mut self, key: &str, is_wanted: impl Fn(u64) -> bool) -> Option<(PresenceKey, u64)> {
        let (key, kept) = self.by_key.get_key_value(key)?;
        let key = key.clone();
        let index = kept.iter().position(|(_, owner)| is_wanted(*owner)).unwrap_or(0);
        let kept = self.by_key.get_mut(&key).expect("it was found");
        let (_, owner) = kept.remove(index);
        if kept.is_empty() {
            self.by_key.remove(&key);
        }
        self.len -= 1;
        Some((key, owner))
    }

    /// Removes all presences of `key`.
    pub(super) fn take_all(&mut self, key: &str) -> impl Iterator<Item = u64> + use<> {
        let kept = self.by_key.remove(key).unwrap_or_default();
        self.len -= kept.len();
        kept.into_iter().map(|(_, owner)| owner)
    }

    /// All presences, with their owners.
    pub(super) fn into_all(self) -> impl Iterator<Item = (PresenceKey, u64)> {
        self.by_key.into_iter().flat_map(|(key, kept)| kept.into_iter().map(move |(_, owner)| (key.clone(), owner)))
    }

    /// Removes one presence whose linger time is over at `now`, and returns its key and owner.
    pub(super) fn take_due(&mut self, now: Instant) -> Option<(PresenceKey, u64)> {
        if self.next()? > now {
            return None;
        }
        let (_, key, owner) = self.ends.pop_front()?;
        self.take(&key, |other| other == owner)
    }

    /// When the next presence ends.
    /// Also drops the outdated entries at the front of `ends`.
    pub(super) fn next(&mut self) -> Option<Instant> {
        while let Some((until, key, owner)) = self.ends.front() {
            if is_kept(&self.by_key, *until, key, *owner) {
                return Some(*until);
            }
            self.ends.pop_front();
        }
        None
    }
}

fn is_kept(by_key: &HashMap<PresenceKey, Vec<(Instant, u64)>>, until: Instant, key: &PresenceKey, owner: u64) -> bool {
    by_key.get(key).is_some_and(|kept| kept.contains(&(until, owner)))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn who_lingers_comes_back_or_is_over_in_order() {
        let begun = Instant::now();
        let at = |seconds| begun + Duration::from_secs(seconds);
        let (a, b) = (PresenceKey::from("a"), PresenceKey::from("b"));
        let mut lingering = Lingering::default();
        lingering.add(&a, 1, at(1));
        lingering.add(&a, 2, at(2));
        lingering.add(&b, 3, at(3));
        assert_eq!(lingering.next(), Some(at(1)));
        assert_eq!(lingering.take("a", |owner| owner == 2), Some((a.clone(), 2)));
        assert_eq!(lingering.take("a", |owner| owner == 2), Some((a.clone(), 1)), "else the oldest");
        assert_eq!(lingering.take("a", |_| true), None);
        // A presence that was removed early lingers again. Only its new end time applies.
        lingering.add(&a, 1, at(4));
        assert_eq!((lingering.next(), lingering.take_due(at(2))), (Some(at(3)), None));
        assert_eq!(lingering.take_due(at(4)), Some((b, 3)));
        assert_eq!(lingering.take_due(at(4)), Some((a.clone(), 1)));
        assert_eq!((lingering.take_due(at(9)), lingering.is_empty()), (None, true));
        for round in 0..1_000 {
            lingering.add(&a, round % 2, at(10 + round));
            lingering.take("a", |_| true);
        }
        assert!(lingering.ends.len() < 20);
        lingering.add(&a, 1, at(2_000));
        lingering.add(&a, 2, at(2_000));
        assert_eq!(lingering.take_all("a").collect::<Vec<_>>(), [1, 2]);
        assert_eq!((lingering.next(), lingering.is_empty()), (None, true));
    }
}
