//! Tests of a shard without a server: lingering presences, changes from other nodes, and the agenda. The tests set the
//! time.

use std::sync::atomic::{AtomicBool, Ordering};

use super::*;
use crate::presence::PresenceOptions;
use crate::presence::client::IgnoringTracker;
use crate::presence::clock::Replica;
use crate::presence::delta::PresenceChange;
use crate::presence::pending_diff::JoinsAndLeaves;
use serde_json::json;

const TOPIC: &str = "room:1";

struct ShardFixture {
    shard: PresenceShard,
    is_subscribed: Arc<AtomicBool>,
    rules: PresenceRules,
    refs: Refs,
    now: Instant,
}

impl ShardFixture {
    fn new(options: PresenceOptions) -> Self {
        let rules = PresenceRules::default();
        rules.add("*", options);
        let is_subscribed = Arc::new(AtomicBool::new(true));
        let flag = is_subscribed.clone();
        let shard = PresenceShard::new(PresenceSet::new(Replica::new("a", 1)), move |_| flag.load(Ordering::Relaxed));
        Self { shard, is_subscribed, rules, refs: Refs::new(), now: Instant::now() }
    }

    fn track(&mut self, owner: u64) {
        let (topic, rule) = (Topic::from(TOPIC), self.rules.of(TOPIC));
        let moment = ShardContext { now: self.now, rules: &self.rules, can_wait: true };
        let tracking = NewPresence { topic: &topic, key: "alice".into(), object: object(), owner };
        self.shard.track(tracking, &rule, &self.refs, moment).expect("it may");
    }

    fn drop_out(&mut self, owner: u64) {
        let moment = ShardContext { now: self.now, rules: &self.rules, can_wait: true };
        self.shard.untrack(&TOPIC.into(), owner, &"alice".into(), Some(Duration::ZERO), moment);
    }

    fn meta(&self, prev: Option<PhxRef>) -> Meta {
        Meta::new(self.refs.next(), prev, &object())
    }

    fn hear(&mut self, joins: &[(&Meta, bool)], leaves: &[&Meta]) {
        let change = |meta: &Meta, is_back| {
            let (topic, key, meta) = (TOPIC.into(), "alice".into(), meta.clone());
            PresenceChange { topic, key, meta, is_back }
        };
        let joins = joins.iter().map(|(meta, is_back)| change(meta, *is_back)).collect();
        let leaves = leaves.iter().map(|meta| change(meta, false)).collect();
        let moment = ShardContext { now: self.now, rules: &self.rules, can_wait: true };
        self.shard.handle_diff(ShardDiff { joins, leaves }, moment);
    }

    fn changes(&mut self) -> JoinsAndLeaves {
        let moment = ShardContext { now: self.now, rules: &self.rules, can_wait: true };
        assert!(self.shard.begin_publishing(&TOPIC.into(), self.now));
        self.shard.take_changes(&TOPIC.into(), moment).expect("there are changes").changes
    }
}

fn object() -> MetaObject {
    MetaObject::new(json!({}), 10).expect("an object")
}

#[test]
fn what_lingers_ends_when_its_key_comes_elsewhere_and_not_when_another_device_of_it_stirs() {
    let mut node = ShardFixture::new(PresenceOptions::new().with_linger(Duration::from_secs(5)));
    node.track(1);
    node.drop_out(1);
    let (other, updated) = (node.meta(None), node.meta(Some(node.refs.next())));
    node.hear(&[(&updated, false)], &[]);
    node.hear(&[(&other, true)], &[]);
    assert_eq!(node.shard.count(TOPIC).metas, 1, "it lingers");
    let come = node.meta(None);
    node.hear(&[(&come, false)], &[]);
    assert_eq!(node.shard.count(TOPIC).metas, 0, "it has come back elsewhere");
}

#[test]
fn who_was_away_came_back_and_left_at_once_has_left() {
    let mut node = ShardFixture::new(PresenceOptions::new().with_window(Duration::ZERO));
    let meta = node.meta(None);
    node.hear(&[(&meta, false)], &[]);
    assert_eq!(node.changes().joins.len(), 1);
    node.shard.end_publishing(&TOPIC.into(), node.now);
    node.hear(&[(&meta, true)], &[&meta, &meta]);
    let JoinsAndLeaves { joins, leaves } = node.changes();
    assert_eq!((joins.len(), leaves.len()), (0, 1));
}

#[test]
fn a_presence_stays_gone_if_its_node_returns_within_the_period_and_removes_it() {
    let mut node = ShardFixture::new(PresenceOptions::new());
    let meta = node.meta(None);
    node.hear(&[(&meta, false)], &[]);
    node.changes();
    node.shard.end_publishing(&TOPIC.into(), node.now);
    node.hear(&[], &[&meta]);
    node.hear(&[(&meta, true)], &[&meta]);
    node.now += Duration::from_secs(1);
    let JoinsAndLeaves { joins, leaves } = node.changes();
    assert_eq!((joins.len(), leaves.len()), (0, 1));
}

/// In a topic with a tracker, a join and a leave between two diffs cancel each other out. A client may have got the
/// count between the two, so the count must still be published.
#[test]
fn a_count_within_a_period_is_corrected_at_its_end() {
    let mut node = ShardFixture::new(PresenceOptions::count_only());
    node.rules.add_tracker("*", IgnoringTracker);
    node.track(1);
    node.changes();
    node.shard.end_publishing(&TOPIC.into(), node.now);
    node.track(2);
    assert_eq!(node.shard.count(TOPIC).metas, 2);
    node.drop_out(2);
    node.now += Duration::from_secs(1);
    assert!(node.shard.begin_publishing(&TOPIC.into(), node.now));
    let moment = ShardContext { now: node.now, rules: &node.rules, can_wait: true };
    let published = node.shard.take_changes(&TOPIC.into(), moment).and_then(|changes| changes.count);
    assert_eq!(published, Some(PresenceCount { keys: 1, metas: 1 }));
}

#[test]
fn a_topic_is_on_the_agenda_once() {
    let mut node = ShardFixture::new(PresenceOptions::new().with_linger(Duration::from_secs(1_000)));
    node.track(1);
    node.drop_out(1);
    for _ in 0..50 {
        let other = node.meta(None);
        node.hear(&[(&other, true)], &[]);
        node.changes();
        node.shard.end_publishing(&TOPIC.into(), node.now);
        node.now += Duration::from_secs(1);
        while let Some(topic) = node.shard.agenda.take_due(node.now) {
            let moment = ShardContext { now: node.now, rules: &node.rules, can_wait: true };
            node.shard.handle_due(&topic, moment);
        }
    }
    assert_eq!(node.shard.agenda.len(), 1);
}

#[test]
fn the_timer_leaves_the_changes_of_a_callback_to_its_worker() {
    let (mut node, topic) = (ShardFixture::new(PresenceOptions::new().with_window(Duration::ZERO)), Topic::from(TOPIC));
    node.track(1);
    node.changes();
    node.shard.end_publishing(&topic, node.now);
    node.track(2);
    assert!(node.shard.schedule_publishing(&topic, 1));
    // The topic is on the agenda since its first diff, so that the timer can drop its `ActiveTopic`.
    assert_eq!(node.shard.agenda.take_due(node.now), Some(topic.clone()));
    assert!(!node.shard.handle_due(&topic, ShardContext { now: node.now, rules: &node.rules, can_wait: true }));
    assert!(node.shard.handle_job(&topic, 1, node.now));
}

#[test]
fn a_late_job_leaves_the_changes_of_a_callback_to_its_worker() {
    let (mut node, topic) = (ShardFixture::new(PresenceOptions::new().with_window(Duration::ZERO)), Topic::from(TOPIC));
    node.track(1);
    assert!(node.shard.schedule_publishing(&topic, 0));
    // Worker 0 now has a job to publish the change. But its callback builds a presence list, and building a list
    // publishes all earlier changes, so nothing is left for that job.
    node.changes();
    node.shard.end_publishing(&topic, node.now);
    node.track(2);
    assert!(node.shard.schedule_publishing(&topic, 1));
    assert!(!node.shard.handle_job(&topic, 0, node.now));
    assert!(node.shard.handle_job(&topic, 1, node.now));
}

#[test]
fn a_change_gets_a_new_job_after_a_job_that_had_nothing_to_publish() {
    let (mut node, topic) = (ShardFixture::new(PresenceOptions::new()), Topic::from(TOPIC));
    node.track(1);
    assert!(node.shard.schedule_publishing(&topic, 0));
    node.drop_out(1);
    assert!(!node.shard.handle_job(&topic, 0, node.now));
    node.track(2);
    assert!(node.shard.schedule_publishing(&topic, 0));
}

#[test]
fn a_topic_without_listeners_keeps_only_its_presences() {
    for (options, is_subscribed) in [
        (PresenceOptions::new(), false),
        (PresenceOptions::count_only(), false),
        (PresenceOptions::server_only(), true),
    ] {
        let mut node = ShardFixture::new(options);
        node.is_subscribed.store(is_subscribed, Ordering::Relaxed);
        node.track(1);
        node.hear(&[(&node.meta(None), false)], &[]);
        assert_eq!((node.shard.active_topics.len(), node.shard.agenda.len(), node.shard.count(TOPIC).metas), (0, 0, 1));
    }
}

#[test]
fn a_leave_without_listeners_undoes_a_join_that_waits_in_the_pending_diff() {
    let mut node = ShardFixture::new(PresenceOptions::new());
    node.track(1);
    node.is_subscribed.store(false, Ordering::Relaxed);
    node.drop_out(1);
    node.is_subscribed.store(true, Ordering::Relaxed);
    assert!(!node.shard.is_due(&TOPIC.into(), node.now));
}
