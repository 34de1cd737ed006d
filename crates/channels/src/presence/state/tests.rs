//! Tests of the presences of one shard: tracking, and merging the changes of other replicas in any order.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;

/// Each key with its metas, by topic.
type MetasByTopic = BTreeMap<String, BTreeMap<String, Vec<u32>>>;

fn replica(name: &str) -> Replica {
    Replica::new(name, 1)
}

fn state(name: &str) -> PresenceSet<u32> {
    replicated(name, 1_000)
}

fn replicated(name: &str, max_removals: usize) -> PresenceSet<u32> {
    let mut state = PresenceSet::new(replica(name));
    state.replicate(replica(name), max_removals);
    state
}

fn join(state: &mut PresenceSet<u32>, topic: &str, owner: u64, key: &str, meta: u32) {
    state.join(&topic.into(), owner, &key.into(), meta).unwrap();
}

fn list(state: &PresenceSet<u32>) -> MetasByTopic {
    let topics = state.topics().map(|topic| {
        let metas = |members: &[StoredPresence<u32>]| members.iter().map(|member| member.meta).collect();
        (topic.to_string(), state.list(topic).map(|(key, members)| (key.to_string(), metas(members))).collect())
    });
    topics.collect()
}

/// As `list`, with sorted metas, because the presences of other nodes have no order.
fn sorted(state: &PresenceSet<u32>) -> MetasByTopic {
    let mut list = list(state);
    list.values_mut().flat_map(|keys| keys.values_mut()).for_each(|metas| metas.sort_unstable());
    list
}

fn metas(changes: &[PresenceChange<u32>]) -> Vec<u32> {
    let mut metas: Vec<_> = changes.iter().map(|change| change.meta).collect();
    metas.sort_unstable();
    metas
}

/// Merges into the state `to` the changes of the replica named `of` that `to` has missed, as far as the state `from`
/// has them.
fn tell(from: &PresenceSet<u32>, to: &mut PresenceSet<u32>, of: &str) -> ShardDiff<u32> {
    let since = to.context(&replica(of)).unwrap_or(0);
    from.section(&replica(of), since).map_or_else(ShardDiff::default, |section| to.merge(section))
}

#[test]
fn ch_t2_t5_t6_t8_an_owner_tracks_a_key_once_updates_it_and_lets_it_go() {
    let mut state = state("a");
    let (topic, key): (Topic, PresenceKey) = ("t".into(), "k".into());
    assert_eq!(state.join(&topic, 1, &key, 10), Ok(()));
    assert_eq!(state.join(&topic, 1, &key, 11), Err(AlreadyTracked));
    assert_eq!(state.join(&topic, 2, &key, 20), Ok(()));
    assert_eq!(state.context(&replica("a")), Some(2));
    assert_eq!(state.update(&topic, 1, &key, 12), Some(10));
    assert_eq!(state.context(&replica("a")), Some(4), "an update is two ticks");
    assert_eq!(state.update(&topic, 3, &key, 30), None);
    assert_eq!((state.meta("t", 1, "k"), state.meta("t", 3, "k")), (Some(&12), None));
    assert_eq!((state.member_count("t"), state.key_count("t")), (2, 1));
    assert_eq!(state.leave("t", 3, "k"), None);
    assert_eq!(state.leave("t", 1, "other"), None);
    join(&mut state, "t", 2, "k2", 21);
    assert_eq!((state.leave("t", 2, "k"), state.leave("t", 2, "k2")), (Some(20), Some(21)));
    assert_eq!(state.leave("t", 1, "k"), Some(12));
    assert_eq!((state.member_count("t"), state.key_count("t"), state.topics().len()), (0, 0, 0));
}

#[test]
fn ch_t10_t13_the_oldest_meta_of_a_key_is_first() {
    let mut state = state("a");
    for owner in 1..=4 {
        join(&mut state, "t", owner, "k", owner as u32);
    }
    state.leave("t", 2, "k");
    state.update(&"t".into(), 1, &"k".into(), 5);
    let metas: Vec<_> = state.members("t", "k").iter().map(|member| member.meta).collect();
    // An updated presence keeps its position.
    assert_eq!(metas, [5, 3, 4]);
    assert!(state.members("t", "nobody").is_empty() && state.members("nowhere", "k").is_empty());
}

#[test]
fn ch_t27_what_was_removed_is_seen_through_a_third() {
    let [mut a, mut b, mut c] = ["a", "b", "c"].map(state);
    for (one, others) in [(&mut a, ["b", "c"]), (&mut b, ["a", "c"]), (&mut c, ["a", "b"])] {
        others.iter().for_each(|other| drop(one.replica_up(&replica(other))));
    }
    join(&mut a, "t", 1, "k", 1);
    join(&mut a, "t", 1, "l", 2);
    assert_eq!(metas(&tell(&a, &mut c, "a").joins), [1, 2]);
    tell(&a, &mut b, "a");
    // Now a and c cannot reach each other.
    a.leave("t", 1, "k");
    tell(&a, &mut b, "a");
    let diff = tell(&b, &mut c, "a");
    assert_eq!((metas(&diff.joins), metas(&diff.leaves)), (vec![], vec![1]));
    assert_eq!(list(&c), list(&a));
}

#[test]
fn ch_t26_who_is_a_little_behind_is_told_little() {
    let mut a = replicated("a", 2);
    for key in 0..100 {
        join(&mut a, "t", 1, &format!("k{key}"), key);
    }
    assert_eq!(a.section(&replica("a"), 100), None, "nothing is missing");
    join(&mut a, "t", 1, "new", 100);
    a.leave("t", 1, "k7");
    a.leave("t", 1, "k3");
    let small = a.section(&replica("a"), 100).unwrap();
    assert_eq!((small.from, small.to, &small.removed[..], small.values.len()), (100, 103, &[4, 8][..], 1));
    // After a third leave, the state has forgotten the first one. Only a node that has seen that first leave still gets
    // just the missed changes.
    a.leave("t", 1, "k5");
    let whole = a.section(&replica("a"), 100).unwrap();
    assert_eq!((whole.from, whole.to, whole.removed.len(), whole.values.len()), (0, 104, 0, 98));
    let small = a.section(&replica("a"), 102).unwrap();
    assert_eq!((small.from, &small.removed[..], small.values.len()), (102, &[4, 6][..], 0));
}

#[test]
fn ch_t20_t21_t22_t29_down_is_hidden_and_permdown_is_forgotten() {
    let (mut a, mut b) = (state("a"), state("b"));
    join(&mut b, "t", 1, "k", 1);
    assert!(tell(&b, &mut a, "b").is_empty(), "nobody knows b");
    assert!(a.replica_up(&replica("b")).is_empty());
    assert_eq!(metas(&tell(&b, &mut a, "b").joins), [1]);
    assert_eq!(metas(&a.replica_down(&replica("b")).leaves), [1]);
    assert_eq!((a.member_count("t"), a.key_count("t")), (0, 0));
    assert!(a.clocks().all(|(other, _)| *other != replica("b")), "who is down has no clock");
    // While b is down, its changes can still arrive through other nodes.
    join(&mut b, "t", 1, "l", 2);
    b.leave("t", 1, "k");
    assert!(tell(&b, &mut a, "b").is_empty());
    assert_eq!(metas(&a.replica_up(&replica("b")).joins), [2]);
    let late = b.section(&replica("b"), 0).unwrap();
    assert_eq!(metas(&a.replica_permdown(&replica("b")).leaves), [2]);
    assert_eq!(a.context(&replica("b")), None);
    // A late message does not bring back the presences of the forgotten replica.
    assert!(a.merge(late).is_empty());
    assert_eq!(list(&a), MetasByTopic::new());
    assert!(a.replica_permdown(&replica("a")).is_empty() && a.replica_down(&replica("a")).is_empty());
}

#[test]
fn ch_t23_another_life_is_another_replica() {
    let mut a = state("a");
    let (old, new) = (Replica::new("b", 1), Replica::new("b", 2));
    let section = |replica: &Replica, meta| {
        let value = SentPresence { clock: 1, topic: "t".into(), key: "k".into(), meta };
        Section { replica: replica.clone(), from: 0, to: 1, removed: vec![], values: vec![value] }
    };
    a.replica_up(&old);
    a.merge(section(&old, 1));
    assert_eq!(metas(&a.replica_permdown(&old).leaves), [1]);
    a.replica_up(&new);
    assert_eq!(metas(&a.merge(section(&new, 2)).joins), [2]);
    assert!(a.merge(section(&old, 1)).is_empty());
    assert_eq!(list(&a)["t"]["k"], [2]);
}

#[test]
fn nobody_else_speaks_for_this_replica() {
    let mut a = state("a");
    join(&mut a, "t", 1, "k", 1);
    let lie = Section { replica: replica("a"), from: 0, to: 50, removed: vec![], values: vec![] };
    assert!(a.merge(lie).is_empty());
    assert_eq!((list(&a)["t"]["k"].as_slice(), a.context(&replica("a"))), (&[1][..], Some(1)));
}

#[test]
fn alone_a_state_keeps_nothing_for_others() {
    let mut alone = PresenceSet::new(replica("a"));
    for n in 0..10 {
        join(&mut alone, "t", n, "k", 1);
        alone.leave("t", n, "k");
        join(&mut alone, "t", n, "l", 1);
    }
    assert!(alone.removals.is_none() && alone.replicas[0].as_ref().unwrap().dots.is_empty());
    assert_eq!(alone.cloud_len(), 0);
}

#[test]
fn what_was_tracked_before_there_were_others_is_told_to_them() {
    let mut early = PresenceSet::new(replica("early"));
    for (owner, key) in [(1, "k"), (2, "k"), (1, "l")] {
        join(&mut early, "t", owner, key, owner as u32);
    }
    early.leave("t", 1, "l");
    early.replicate(replica("b"), 10);
    early.leave("t", 1, "k");
    let mut a = state("a");
    a.replica_up(&replica("b"));
    // The leave before `replicate` was not recorded, so a node that has missed it gets all presences.
    assert_eq!(early.section(&replica("b"), 3).unwrap().from, 0);
    assert_eq!(early.section(&replica("b"), 4).unwrap().removed, [1]);
    tell(&early, &mut a, "b");
    assert_eq!(list(&a), list(&early));
}

#[test]
fn a_cloud_has_its_limit() {
    let mut a = state("a");
    a.replica_up(&replica("b"));
    for n in 1..=MAX_CLOUD as u64 + 10 {
        let section = Section { replica: replica("b"), from: n * 2, to: n * 2 + 1, removed: vec![], values: vec![] };
        a.merge(section);
    }
    assert_eq!(a.cloud_len(), MAX_CLOUD);
}

/// Runs the joins, leaves and updates in `steps` on a new replica, and returns its state. Also returns changes
/// ([`Section`]s) that other nodes could get meanwhile: each entry of `tellings` selects a step, and the clock value
/// after which the changes should begin.
fn history(name: &str, steps: &[(u8, u8)], tellings: &[(u8, u8)]) -> (PresenceSet<u32>, Vec<Section<u32>>) {
    let mut state = replicated(name, 4);
    let mut sections = Vec::new();
    for (number, (what, key)) in steps.iter().enumerate() {
        let (topic, key): (Topic, PresenceKey) = (format!("t{}", key % 2).into(), format!("k{}", key / 2 % 4).into());
        let meta = number as u32 + 1_000 * u32::from(name.as_bytes()[0]);
        match what % 4 {
            0 | 1 => drop(state.join(&topic, 1, &key, meta)),
            2 => drop(state.leave(&topic, 1, &key)),
            _ => drop(state.update(&topic, 1, &key, meta)),
        }
        let at = tellings.iter().filter(|(at, _)| usize::from(*at) % steps.len() == number);
        for (_, since) in at {
            let clock = state.context(&replica(name)).unwrap();
            sections.extend(state.section(&replica(name), u64::from(*since) % (clock + 1)));
        }
    }
    sections.extend(state.section(&replica(name), 0));
    (state, sections)
}

fn steps() -> impl Strategy<Value = Vec<(u8, u8)>> {
    prop::collection::vec(any::<(u8, u8)>(), 1..40)
}

proptest! {
    /// Merging sections in any order, and any number of times, has the same result. Applying the returned diffs gives
    /// that result, too.
    #[test]
    fn ch_t28_merge_is_commutative_associative_and_idempotent(
        steps in [steps(), steps()],
        tellings in prop::collection::vec(any::<(u8, u8)>(), 0..12),
        order in prop::collection::vec(any::<prop::sample::Index>(), 40),
    ) {
        let (b, told_b) = history("b", &steps[0], &tellings);
        let (c, told_c) = history("c", &steps[1], &tellings);
        let told = [told_b, told_c].concat();
        // If all steps remove presences that do not exist, there are no changes to merge.
        prop_assume!(!told.is_empty());
        let merged = |order: &[usize]| {
            let mut a = state("a");
            a.replica_up(&replica("b"));
            a.replica_up(&replica("c"));
            let mut view = BTreeMap::new();
            for index in order {
                let diff = a.merge(told[*index].clone());
                for PresenceChange { topic, key, meta, .. } in diff.joins {
                    assert!(view.insert(meta, (topic, key)).is_none());
                }
                for PresenceChange { topic, key, meta, .. } in diff.leaves {
                    assert_eq!(view.remove(&meta), Some((topic, key)));
                }
            }
            let listed: usize = list(&a).values().flat_map(|keys| keys.values()).map(Vec::len).sum();
            assert_eq!(view.len(), listed);
            a
        };
        let straight: Vec<usize> = (0..told.len()).collect();
        let shuffled: Vec<usize> = order.iter().map(|index| index.index(told.len())).collect();
        // Merge a random selection of the sections once, and then in reverse and in the original order together. The
        // results must be equal.
        let backwards: Vec<usize> = shuffled.iter().rev().chain(&shuffled).copied().collect();
        let (one, other) = (merged(&shuffled), merged(&backwards));
        assert_eq!(sorted(&one), sorted(&other));
        for name in ["b", "c"] {
            assert_eq!(one.context(&replica(name)), other.context(&replica(name)));
        }
        assert_eq!(one.cloud_len(), other.cloud_len());
        // After all sections are merged, in any order, the state has exactly the presences of b and c.
        let (one, other) = (merged(&straight), merged(&[shuffled, straight.clone()].concat()));
        let mut expected = sorted(&b);
        for (topic, keys) in sorted(&c) {
            let topic = expected.entry(topic).or_default();
            for (key, metas) in keys {
                topic.entry(key).or_default().extend(metas);
            }
        }
        assert_eq!((&sorted(&one), &sorted(&other)), (&expected, &expected));
        assert_eq!((one.cloud_len(), other.cloud_len()), (0, 0), "row T30: all dots are there, so no cloud is");
    }
}

#[test]
fn presences_count_in_the_memory_for_as_long_as_they_are_stored() {
    let memory = ServerMemory::default();
    let megabytes = || memory.client_bytes() >> 20;
    let [mut own, mut other] = ["a", "b"].map(state);
    own.count_in(memory.clone(), |meta| (*meta as usize) << 20);
    join(&mut own, "t", 1, "ann", 8);
    own.update(&"t".into(), 1, &"ann".into(), 1);
    join(&mut other, "t", 1, "bob", 2);
    own.replica_up(&replica("b"));
    own.merge(other.section(&replica("b"), 0).unwrap());
    own.replica_down(&replica("b"));
    assert_eq!(megabytes(), 3);
    other.update(&"t".into(), 1, &"bob".into(), 4);
    own.merge(other.section(&replica("b"), 0).unwrap());
    own.replica_up(&replica("b"));
    assert_eq!(megabytes(), 5);
    own.replica_permdown(&replica("b"));
    own.leave("t", 1, "ann");
    assert_eq!(memory.client_bytes(), 0);
}
