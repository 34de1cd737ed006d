//! A model of a Tracker of Phoenix, with its default periods. It is an observed-remove set: a tag that a replica has
//! seen and has no value for is removed. It repeats the removals of other replicas in its deltas, and answers requests
//! with the entries of all replicas. It has no generations of deltas, so each answer is a whole state.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use wingbeat_token::hooks::etf::Term;

use super::super::message::{MAP_SET, STATE};
use super::{TrackerDestination, items, kind};

pub(super) const PERIOD: Duration = Duration::from_millis(1_500);
const DOWN_AFTER: Duration = Duration::from_secs(30);

/// The name and the incarnation of a replica.
type ModelReplica = (String, i128);
type Tag = (ModelReplica, i128);
type ReplicaCounters = BTreeMap<ModelReplica, i128>;

pub(super) struct ModelTracker {
    own: ModelReplica,
    context: ReplicaCounters,
    /// The tags (`{replica, counter}`, the ids of presences) that this Tracker has seen, and whose counters are higher
    /// than those in `context`.
    cloud: BTreeSet<Tag>,
    values: BTreeMap<Tag, Term>,
    heard_at: BTreeMap<ModelReplica, Duration>,
    /// This Tracker's counter at its last delta, and the tags that were added or removed since then.
    delta: (i128, BTreeSet<Tag>),
    clocks: BTreeMap<ModelReplica, ReplicaCounters>,
    periods: u32,
    silent_periods: u32,
    pub(super) now: Duration,
    pub(super) sent: Vec<(TrackerDestination, Term)>,
}

impl ModelTracker {
    pub(super) fn new(name: &str, incarnation: i128) -> Self {
        let own = (name.to_owned(), incarnation);
        Self {
            context: ReplicaCounters::from([(own.clone(), 0)]),
            own,
            cloud: BTreeSet::new(),
            values: BTreeMap::new(),
            heard_at: BTreeMap::new(),
            delta: (0, BTreeSet::new()),
            clocks: BTreeMap::new(),
            periods: 0,
            silent_periods: 10,
            now: Duration::ZERO,
            sent: Vec::new(),
        }
    }

    pub(super) fn track(&mut self, key: &str) {
        self.track_terms(Term::text(key), Term::Map(vec![(Term::atom("phx_ref"), Term::text(key))]));
    }

    pub(super) fn track_terms(&mut self, key: Term, meta: Term) {
        let tag = self.count();
        self.values.insert(tag.clone(), Term::Tuple(vec![tag_term(&tag), Term::text("t"), key, meta]));
    }

    pub(super) fn untrack(&mut self, key: &str) {
        let removed = self.values.iter().find(|(_, value)| items(value)[2] == Term::text(key));
        let tag = removed.expect("it is tracked").0.clone();
        self.values.remove(&tag);
        self.delta.1.insert(tag);
        self.count();
    }

    fn count(&mut self) -> Tag {
        let counter = self.context.entry(self.own.clone()).or_default();
        *counter += 1;
        self.delta.1.insert((self.own.clone(), *counter));
        (self.own.clone(), *counter)
    }

    pub(super) fn keys(&self) -> Vec<String> {
        let listed = self.values.iter().filter(|((replica, _), _)| self.is_up(replica));
        let mut keys = Vec::from_iter(listed.map(|(_, value)| items(value)[2].as_text().expect("a key").to_owned()));
        keys.sort();
        keys
    }

    fn is_up(&self, replica: &ModelReplica) -> bool {
        self.heard_at.get(replica).is_none_or(|at| self.now <= *at + DOWN_AFTER)
    }

    pub(super) fn goodbye(&self) -> Term {
        message("graceful_permdown", [replica_term(&self.own)])
    }

    /// Advances the time by one `PERIOD`, and sends the heartbeat and the requests that are due.
    pub(super) fn tick(&mut self) {
        self.now += PERIOD;
        self.silent_periods += 1;
        if !self.delta.1.is_empty() || self.silent_periods > 10 {
            self.silent_periods = 0;
            let heartbeat = [replica_term(&self.own), self.take_delta(), self.clocks_term()];
            self.sent.push((TrackerDestination::All, message("heartbeat", heartbeat)));
        }
        self.periods += 1;
        if self.periods % 2 == 1 {
            return;
        }
        for ((name, _), clocks) in std::mem::take(&mut self.clocks) {
            let seen = |replica| self.context.get(replica).filter(|_| self.is_up(replica)).copied().unwrap_or(0);
            if clocks.iter().any(|(replica, counter)| *counter > seen(replica)) {
                let request = message("transfer_req", [Term::Integer(7), replica_term(&self.own), self.clocks_term()]);
                self.sent.push((TrackerDestination::Node(Term::text(&name)), request));
            }
        }
    }

    fn take_delta(&mut self) -> Term {
        let to = self.context[&self.own];
        let (from, tags) = std::mem::replace(&mut self.delta, (to, BTreeSet::new()));
        if tags.is_empty() {
            return Term::atom("empty");
        }
        let values = self.values.iter().filter(|(tag, _)| tags.contains(tag));
        let range = [from, to].map(|counter| context_term([(&self.own, &counter)]));
        let (mode, range) = (("mode", Term::atom("delta")), ("range", Term::Tuple(range.into())));
        Term::structure(STATE, [mode, range, ("values", values_term(values)), ("clouds", clouds_term(&tags))])
    }

    fn clocks_term(&self) -> Term {
        let up = self.context.iter().filter(|(replica, _)| self.is_up(replica));
        Term::Tuple(vec![replica_term(&self.own), context_term(up)])
    }

    pub(super) fn receive(&mut self, received: &Term) {
        match (kind(received), &items(received)[2..]) {
            ("heartbeat", [from, delta, clocks]) => {
                let from = replica(from);
                self.forget(|known| known.0 == from.0 && *known != from);
                self.context.entry(from.clone()).or_default();
                self.heard_at.insert(from.clone(), self.now);
                if let Some(values) = delta.field("values") {
                    self.merge(&from, delta, values);
                }
                self.clocks.insert(from, context(&items(clocks)[1]));
            }
            ("transfer_req", [reference, from, clocks]) => {
                let wanted = context(&items(clocks)[1]);
                let context = context_term(self.context.iter().filter(|(replica, _)| wanted.contains_key(replica)));
                let cloud = self.cloud.iter().filter(|(replica, _)| wanted.contains_key(replica)).cloned().collect();
                let fields = [("mode", Term::atom("normal")), ("context", context), ("clouds", clouds_term(&cloud))];
                let values = values_term(self.values.iter().filter(|((replica, _), _)| wanted.contains_key(replica)));
                let state = Term::Tuple(vec![Term::structure(STATE, fields), values]);
                let answer = message("transfer_ack", [reference.clone(), replica_term(&self.own), state]);
                self.sent.push((TrackerDestination::Node(items(from)[0].clone()), answer));
            }
            ("transfer_ack", [_, from, state]) => self.merge(&replica(from), &items(state)[0], &items(state)[1]),
            ("graceful_permdown", [from]) => self.forget(|known| *known == replica(from)),
            _ => panic!("a Tracker crashes on {received:?}"),
        }
    }

    fn forget(&mut self, is_gone: impl Fn(&ModelReplica) -> bool) {
        self.context.retain(|replica, _| !is_gone(replica));
        self.heard_at.retain(|replica, _| !is_gone(replica));
        self.values.retain(|(replica, _), _| !is_gone(replica));
        self.cloud.retain(|(replica, _)| !is_gone(replica));
        self.delta.1.retain(|(replica, _)| !is_gone(replica));
    }

    fn merge(&mut self, from: &ModelReplica, state: &Term, values: &Term) {
        let context = state.field("context").map(context).unwrap_or_default();
        let clouds = pairs(state.field("clouds").expect("clouds")).iter();
        let tags = clouds.flat_map(|(_, cloud)| pairs(cloud.field("map").expect("a MapSet")));
        let cloud = BTreeSet::from_iter(tags.map(|(term, _)| tag(term)));
        let values = BTreeMap::from_iter(pairs(values).iter().map(|(term, value)| (tag(term), value.clone())));
        let mut named = context.keys().chain(cloud.iter().chain(values.keys()).map(|(replica, _)| replica));
        assert!(!from.0.starts_with("wingbeat:") || named.all(|replica| replica == from), "it speaks for another");

        let is_gone = |tag: &Tag| tag.0 != self.own && !values.contains_key(tag) && has_seen(&context, &cloud, tag);
        for tag in Vec::from_iter(self.values.keys().filter(|tag| is_gone(tag)).cloned()) {
            self.values.remove(&tag);
            self.delta.1.insert(tag);
        }
        for (tag, value) in values {
            if self.context.contains_key(&tag.0) && !has_seen(&self.context, &self.cloud, &tag) {
                let is_same_place = |other: &Term| items(other)[0] == items(&value)[0];
                assert!(!self.values.values().any(is_same_place), "an entry would overwrite one with the same pid");
                self.values.insert(tag, value);
            }
        }
        self.cloud.extend(cloud.into_iter().filter(|(replica, _)| self.context.contains_key(replica)));
        for (replica, counter) in &mut self.context {
            *counter = context.get(replica).copied().unwrap_or(0).max(*counter);
            while self.cloud.contains(&(replica.clone(), *counter + 1)) {
                *counter += 1;
            }
        }
        self.cloud.retain(|(replica, counter)| *counter > self.context[replica]);
    }
}

fn has_seen(context: &ReplicaCounters, cloud: &BTreeSet<Tag>, tag: &Tag) -> bool {
    context.get(&tag.0).is_some_and(|counter| tag.1 <= *counter) || cloud.contains(tag)
}

fn pairs(term: &Term) -> &[(Term, Term)] {
    let Term::Map(pairs) = term else { panic!("expected a map, got {term:?}") };
    pairs
}

fn integer(term: &Term) -> i128 {
    let Term::Integer(integer) = term else { panic!("expected an integer, got {term:?}") };
    *integer
}

fn replica(term: &Term) -> ModelReplica {
    (items(term)[0].as_text().expect("a name").into(), integer(&items(term)[1]))
}

fn tag(term: &Term) -> Tag {
    (replica(&items(term)[0]), integer(&items(term)[1]))
}

fn context(term: &Term) -> ReplicaCounters {
    pairs(term).iter().map(|(of, counter)| (replica(of), integer(counter))).collect()
}

fn message<const N: usize>(kind: &str, elements: [Term; N]) -> Term {
    Term::Tuple([Term::atom("pub"), Term::atom(kind)].into_iter().chain(elements).collect())
}

fn replica_term((name, incarnation): &ModelReplica) -> Term {
    Term::Tuple(vec![Term::text(name), Term::Integer(*incarnation)])
}

fn tag_term((replica, counter): &Tag) -> Term {
    Term::Tuple(vec![replica_term(replica), Term::Integer(*counter)])
}

fn context_term<'a>(counters: impl IntoIterator<Item = (&'a ModelReplica, &'a i128)>) -> Term {
    Term::Map(counters.into_iter().map(|(replica, counter)| (replica_term(replica), Term::Integer(*counter))).collect())
}

fn values_term<'a>(values: impl Iterator<Item = (&'a Tag, &'a Term)>) -> Term {
    Term::Map(values.map(|(tag, value)| (tag_term(tag), value.clone())).collect())
}

fn clouds_term(tags: &BTreeSet<Tag>) -> Term {
    let tags = Vec::from_iter(tags);
    let cloud = |tags: &[&Tag]| {
        let map = Term::Map(tags.iter().map(|tag| (tag_term(tag), Term::List(Vec::new()))).collect());
        (replica_term(&tags[0].0), Term::structure(MAP_SET, [("map", map)]))
    };
    Term::Map(tags.chunk_by(|one, other| one.0 == other.0).map(cloud).collect())
}
