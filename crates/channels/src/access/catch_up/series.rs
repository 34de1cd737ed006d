//! The numbered removals that one node process has made, as far as this node has received them.
//!
//! A *removal* is a logout or a kick. Its time is an age in messages between nodes (`AgedNumber`), because their clocks
//! differ, and a time on the clock of this node here (`DatedNumber`).

use std::collections::BTreeMap;

use wingbeat_phoenix::Topic;

use super::message::{AgedNumber, RemovalRecord};
use crate::access::{Removal, RemovalCause, Scope, SessionId};

/// The memory of a removal besides its text, roughly.
const OVERHEAD_BYTES: usize = 128;

/// Milliseconds since this node started. A removal with a negative time is older than the node, and so concerns none of
/// the node's clients.
pub(crate) type Time = i64;

/// The number of a removal, and the latest time at which it can have been made.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct DatedNumber {
    pub(super) number: u64,
    pub(super) time: Time,
}

impl DatedNumber {
    pub(super) fn of(AgedNumber(number, age): AgedNumber, now: Time) -> Self {
        Self { number, time: now - Time::from(age) }
    }

    pub(super) fn to_aged(self, now: Time) -> AgedNumber {
        AgedNumber(self.number, u32::try_from((now - self.time).max(0)).unwrap_or(u32::MAX))
    }
}

impl RemovalRecord {
    pub(crate) fn new(at: AgedNumber, Removal { id, scope, cause }: &Removal) -> Self {
        let session = if let Scope::Session(session) = scope { Some(session.to_text()) } else { None };
        let is_revocation = *cause == RemovalCause::Revocation;
        Self { at, id: id.to_string(), topic: scope.topic().map(Topic::to_string), session, is_revocation }
    }

    pub(super) fn into_removal(self) -> Removal {
        let scope = match self.topic {
            Some(topic) => Scope::Topic(topic.into()),
            None => self.session.as_deref().and_then(SessionId::from_text).map_or(Scope::Everywhere, Scope::Session),
        };
        let cause = if self.is_revocation { RemovalCause::Revocation } else { RemovalCause::Request };
        Removal { id: self.id.into(), scope, cause }
    }
}

/// The removals that one node process has made, by their number, as far as this node has received them. The numbers are
/// in this order: `forgotten` ≤ `complete` ≤ `newest`.
#[derive(Debug, Default)]
pub(super) struct RemovalSeries {
    removals: BTreeMap<u64, (Time, Removal)>,
    pub(super) bytes: usize,
    /// The newest removal that is no longer kept.
    pub(super) forgotten: DatedNumber,
    /// The last removal up to which the node has missed none.
    pub(super) complete: DatedNumber,
    /// The newest removal that is known to exist.
    pub(super) newest: DatedNumber,
    /// If this node lacks removals up to this number, they were made before it started, and do not count as missed.
    before_start: u64,
}

impl RemovalSeries {
    pub(super) fn lacks_some(&self) -> bool {
        self.complete.number < self.newest.number
    }

    /// Records that a removal with this number exists, even if this node has not received it.
    pub(super) fn hear_of(&mut self, removal: DatedNumber) {
        if removal.number > self.newest.number {
            self.newest = removal;
        }
        if removal.time < 0 {
            self.before_start = self.before_start.max(removal.number);
        }
    }

    /// Records that the removals that the node lacks now were made before it started, so they cannot concern its
    /// clients.
    pub(super) fn excuse_lacking(&mut self) {
        self.before_start = self.newest.number;
    }

    /// Returns whether the removal is new.
    pub(super) fn add(&mut self, at: DatedNumber, removal: &Removal) -> bool {
        if at.number <= self.complete.number || self.removals.contains_key(&at.number) {
            return false;
        }
        self.hear_of(at);
        self.bytes += bytes_of(removal);
        self.removals.insert(at.number, (at.time, removal.clone()));
        self.extend_complete();
        true
    }

    pub(super) fn oldest(&self) -> Option<DatedNumber> {
        self.removals.first_key_value().map(|(&number, &(time, _))| DatedNumber { number, time })
    }

    /// Forgets the removals up to `last`, and no longer waits for them. Returns whether the node has missed one of them
    /// that may concern its clients.
    pub(super) fn forget(&mut self, last: DatedNumber) -> bool {
        self.hear_of(last);
        let since_start = self.complete.number.max(self.before_start);
        // Begin with the number of removals that could be missing, and subtract each that the node has.
        let mut lacking = last.number.saturating_sub(since_start);
        while let Some(oldest) = self.removals.first_entry().filter(|oldest| *oldest.key() <= last.number) {
            let (number, (_, removal)) = oldest.remove_entry();
            if number > since_start {
                lacking -= 1;
            }
            self.bytes -= bytes_of(&removal);
        }
        self.forgotten = last;
        if last.number > self.complete.number {
            self.complete = last;
            self.extend_complete();
        }
        lacking > 0
    }

    /// The removals after this number, up to the first one that the node lacks.
    pub(super) fn records(&self, after: u64, now: Time) -> impl Iterator<Item = RemovalRecord> {
        let later = self.removals.range(after.saturating_add(1)..);
        let complete = later.take_while(|(number, _)| **number <= self.complete.number);
        complete.map(move |(&number, &(time, ref removal))| {
            RemovalRecord::new(DatedNumber { number, time }.to_aged(now), removal)
        })
    }

    fn extend_complete(&mut self) {
        while let Some(number) = self.complete.number.checked_add(1)
            && let Some(&(time, _)) = self.removals.get(&number)
        {
            self.complete = DatedNumber { number, time };
        }
    }
}

fn bytes_of(Removal { id, scope, .. }: &Removal) -> usize {
    OVERHEAD_BYTES + id.len() + scope.topic().map_or(0, |topic| topic.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_keeps_the_cause_of_a_kick() {
        for (cause, text) in [
            (RemovalCause::Request, r#"{"at":[1,0],"id":"ada","topic":"a"}"#),
            (RemovalCause::Revocation, r#"{"at":[1,0],"id":"ada","topic":"a","is_revocation":true}"#),
        ] {
            let removal = Removal { id: "ada".into(), scope: Scope::Topic("a".into()), cause };
            assert_eq!(serde_json::to_string(&RemovalRecord::new(AgedNumber(1, 0), &removal)).unwrap(), text);
            assert_eq!(serde_json::from_str::<RemovalRecord>(text).unwrap().into_removal(), removal);
            assert_eq!(Removal::of(&removal.id, removal.event(), &removal.payload()), Some(removal));
        }
    }
}
