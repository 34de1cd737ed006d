//! Tests of the replication between two nodes: messages that are late, repeated, out of order, too long or refused. The
//! module `simulation` runs random schedules with more nodes.

use super::*;
use crate::presence::delta::PresenceChange;
use crate::presence::state::MAX_CLOUD;

/// A meta that is plain text.
#[derive(Clone, Debug, PartialEq, Eq)]
struct TextMeta(String);

impl WireMeta for TextMeta {
    fn bytes(&self) -> &[u8] {
        self.0.as_bytes()
    }

    fn read(bytes: &[u8]) -> Option<Self> {
        String::from_utf8(bytes.into()).ok().map(Self)
    }
}

struct ReplicatingNode {
    state: PresenceSet<TextMeta>,
    replication: Replication<TextMeta>,
}

impl ReplicatingNode {
    fn new(name: &str, vsn: u64, max_bytes: usize) -> Self {
        let replica = Replica::new(name, vsn);
        let mut state = PresenceSet::new(replica.clone());
        state.replicate(replica, 100);
        let replication = Replication::new(ReplicationOptions::new(), 1, max_bytes, 0, Duration::ZERO);
        Self { state, replication }
    }

    fn join(&mut self, key: &str) {
        self.state.join(&"t".into(), 1, &key.into(), TextMeta(key.repeat(3))).unwrap();
    }

    fn tick(&mut self, seconds: u64) -> ReplicationOutput<TextMeta> {
        self.replication.handle_timeout(&mut self.state, Duration::from_secs(seconds))
    }

    fn hear(&mut self, message: &[u8], seconds: u64) -> ReplicationOutput<TextMeta> {
        self.replication.handle_message(&mut self.state, message, Duration::from_secs(seconds)).unwrap()
    }

    fn goodbye(&self) -> Bytes {
        Replication::<TextMeta>::goodbye(1, self.state.replica())
    }
}

fn keys(changes: &[PresenceChange<TextMeta>]) -> Vec<&str> {
    changes.iter().map(|change| &*change.key).collect()
}

#[test]
fn ch_t24_what_is_on_its_way_from_a_node_that_has_left_does_not_bring_it_back() {
    let (mut a, mut b) = (ReplicatingNode::new("a", 1, 1_000), ReplicatingNode::new("b", 1, 1_000));
    a.join("k");
    let late = a.tick(1).messages.remove(0).1;
    assert_eq!(keys(&b.hear(&late, 1).diff.joins), ["k"]);
    assert_eq!(keys(&b.hear(&a.goodbye(), 2).diff.leaves), ["k"]);
    assert!(b.hear(&late, 3).diff.is_empty(), "twice, and the second time late");
    // The next run of the node is another replica.
    let mut a = ReplicatingNode::new("a", 2, 1_000);
    a.join("l");
    let next = a.tick(1).messages.remove(0).1;
    assert_eq!(keys(&b.hear(&next, 4).diff.joins), ["l"]);
    let goodbye = ReplicatingNode::new("a", 1, 1_000).goodbye();
    assert!(b.hear(&goodbye, 5).diff.is_empty(), "the life before was over");
    // A goodbye is forgotten after some time. So a node that restarts with its system clock set back is not ignored for
    // long.
    b.hear(&a.goodbye(), 6);
    assert!(b.hear(&late, 7).diff.is_empty());
    b.tick(60);
    assert_eq!(keys(&b.hear(&late, 61).diff.joins), ["k"]);
}

#[test]
fn ch_t23_a_life_that_is_over_is_not_heard_beside_the_next() {
    let (mut old, mut new, mut b) =
        (ReplicatingNode::new("a", 1, 1_000), ReplicatingNode::new("a", 2, 1_000), ReplicatingNode::new("b", 1, 1_000));
    old.join("old");
    new.join("new");
    let (late, next) = (old.tick(1).messages.remove(0).1, new.tick(1).messages.remove(0).1);
    assert_eq!(keys(&b.hear(&late, 1).diff.joins), ["old"]);
    let diff = b.hear(&next, 2).diff;
    assert_eq!((keys(&diff.joins), keys(&diff.leaves)), (vec!["new"], vec!["old"]));
    assert!(b.hear(&late, 3).diff.is_empty());
    // A run with an earlier start time, as after a system clock was set back, is accepted once the later run counts as
    // down.
    (4..=40).for_each(|seconds| drop(b.tick(seconds)));
    assert_eq!(keys(&b.hear(&late, 41).diff.joins), ["old"]);
}

#[test]
fn parts_of_a_heartbeat_that_come_out_of_order_wait_for_an_answer() {
    let (mut a, mut b) = (ReplicatingNode::new("a", 1, 300), ReplicatingNode::new("b", 1, 300));
    b.hear(&a.tick(1).messages.remove(0).1, 1);
    for n in 0..20 {
        a.join(&format!("key {n}"));
    }
    let parts = a.tick(3).messages;
    assert!(parts.len() > 2, "{}", parts.len());
    assert!(parts.iter().all(|(to, message)| *to == MessageTarget::All && message.len() <= 300));
    // Deliver all parts of the heartbeat except the second.
    for (_, message) in parts.iter().take(1).chain(&parts[2..]) {
        b.hear(message, 3);
    }
    let known = b.state.member_count("t");
    assert!(known > 0 && known < 10, "what follows the gap is not taken: {known}");
    b.tick(5);
    let request = b.tick(7).messages.pop().unwrap();
    assert_eq!(request.0, MessageTarget::Node("a".into()));
    let answers = a.hear(&request.1, 7).messages;
    // The parts of an answer may arrive in any order, and twice.
    for (_, message) in answers.iter().rev().chain(&answers) {
        b.hear(message, 7);
    }
    assert_eq!((b.state.member_count("t"), b.state.cloud_len()), (20, 0));
}

#[test]
fn a_request_is_answered_once_for_each_replica_that_it_names() {
    let mut a = ReplicatingNode::new("a", 1, 10_000);
    (0..10).for_each(|n| a.join(&format!("key {n}")));
    let mut ask = |times| {
        let clocks = vec![(a.state.replica().clone(), 0); times];
        let message = ReplicationMessage::<TextMeta> {
            shards: 1,
            from: Replica::new("b", 1),
            body: ReplicationBody::Request { id: 1, clocks },
        };
        a.hear(&message.encode(), 1).messages
    };
    assert_eq!(ask(100), ask(1));
}

#[test]
fn what_follows_a_part_that_was_not_taken_is_not_taken() {
    let mut b = ReplicatingNode::new("b", 1, 1_000);
    let a = Replica::new("a", 1);
    let section = |from, to, removed| Section { replica: a.clone(), from, to, removed, values: Vec::new() };
    let heartbeat = |index, section: Section<TextMeta>| {
        let part = MessagePart { id: 7, index, is_last: index == 1 };
        let body = ReplicationBody::Heartbeat { part, clocks: Vec::new(), sections: vec![section] };
        ReplicationMessage { shards: 1, from: a.clone(), body }.encode()
    };
    b.hear(
        &ReplicationMessage::<TextMeta> {
            shards: 1,
            from: a.clone(),
            body: ReplicationBody::Request { id: 1, clocks: vec![] },
        }
        .encode(),
        1,
    );
    // Make `b` store separate ranges of clock values behind a missed change, almost up to the limit `MAX_CLOUD`. One
    // more range fits, but not the four that the removed presences of the next message would need.
    for n in 1..MAX_CLOUD as u64 - 2 {
        b.state.merge(section(n * 2, n * 2 + 1, Vec::new()));
    }
    let before = b.state.cloud_len();
    b.hear(&heartbeat(0, section(100_000, 100_000, vec![30_002, 30_004, 30_006, 30_008])), 1);
    b.hear(&heartbeat(1, section(100_000, 100_008, Vec::new())), 1);
    assert_eq!(b.state.cloud_len(), before, "nobody knows what was removed before it");
    // The changes in a new heartbeat are merged, because their one range stays within the limit `MAX_CLOUD`.
    b.hear(&heartbeat(0, section(100_008, 100_010, Vec::new())), 1);
    assert_eq!(b.state.cloud_len(), before + 1);
}

#[test]
fn what_is_too_long_to_travel_is_left_out_and_said() {
    let (mut a, mut b) = (ReplicatingNode::new("a", 1, 300), ReplicatingNode::new("b", 1, 300));
    a.join("k");
    a.join(&"long".repeat(100));
    a.join("l");
    let output = a.tick(1);
    assert_eq!(output.too_long, 1);
    output.messages.iter().for_each(|(_, message)| drop(b.hear(message, 1)));
    let mut listed: Vec<_> = b.state.list("t").map(|(key, _)| key.to_string()).collect();
    listed.sort_unstable();
    assert_eq!(listed, ["k", "l"]);
}

#[test]
fn what_is_not_of_our_kind_is_not_heard() {
    let (mut a, mut b) = (ReplicatingNode::new("a", 1, 1_000), ReplicatingNode::new("b", 1, 1_000));
    let mut hear = |message: &[u8]| b.replication.handle_message(&mut b.state, message, Duration::ZERO).map(drop);
    let other = Replication::<TextMeta>::goodbye(2, &Replica::new("a", 1));
    let ignored = hear(&other).unwrap_err().to_string();
    assert_eq!(ignored, r#"node "a" has 2 shards of presence, expected as many as here, 1"#);
    let same = Replication::<TextMeta>::goodbye(1, &Replica::new("b", 7));
    assert_eq!(hear(&same), Err(IgnoredMessage::SameName("b".into())));
    assert!(matches!(hear(b"\x07\x01"), Err(IgnoredMessage::Message(MessageError::Version(7)))));
    // A broker may return a node's own message, which is ignored.
    assert_eq!(hear(&Replication::<TextMeta>::goodbye(1, &Replica::new("b", 1))), Ok(()));
    assert_eq!(hear(&a.tick(1).messages.remove(0).1), Ok(()));
}

#[test]
fn a_node_that_was_held_up_does_not_take_others_for_dead() {
    let (mut a, mut b) = (ReplicatingNode::new("a", 1, 1_000), ReplicatingNode::new("b", 1, 1_000));
    a.join("k");
    b.tick(0);
    assert_eq!(keys(&b.hear(&a.tick(1).messages.remove(0).1, 1).diff.joins), ["k"]);
    assert!(b.tick(300).diff.is_empty(), "nobody was listening");
    for seconds in 301..330 {
        assert!(b.tick(seconds).diff.is_empty(), "{seconds}");
    }
    let left = (330..340).flat_map(|seconds| b.tick(seconds).diff.leaves).count();
    assert_eq!(left, 1);
}
