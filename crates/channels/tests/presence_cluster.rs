//! Tests presence on several nodes, with the clock of the test kit and a network that can be cut. The times in the
//! tests follow from the defaults of `ReplicationOptions`. Each row of `conformance/protocols/rows/channels.tsv` needs
//! a test with its id in the name, such as `ch_t19`.

mod deploys;

use std::assert_matches;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use wingbeat_channels::hooks::shard_presence;
use wingbeat_channels::presence::ReplicationOptions;
use wingbeat_channels::pubsub::{Adapter, DEFAULT_MAX_ENVELOPE_BYTES, Envelope, Hub};
use wingbeat_channels::testing::TestEndpoint;
use wingbeat_channels::{BroadcastError, Config, Endpoint, Error, Payload, Subscription, Tracked, not_found};

use crate::support::faulty_adapter::{Call, FaultyAdapter};

const TOPIC: &str = "room:lobby";

fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// A network in which each connection can be cut, and which records messages.
#[derive(Default)]
struct Net {
    hub: Hub,
    adapters: RefCell<BTreeMap<String, FaultyAdapter>>,
    sent: Arc<Mutex<Vec<Sent>>>,
}

/// A message about presences.
struct Sent {
    node: String,
    kind: u8,
    bytes: usize,
}

// The kinds of messages between nodes (`src/presence/replication/message/mod.rs`).
const REQUEST: u8 = 2;
const ANSWER: u8 = 3;

impl Net {
    fn adapter(&self, node: &str) -> FaultyAdapter {
        self.adapters.borrow()[node].clone()
    }

    /// Cuts the connection between two nodes. Until `restore`, neither reaches a node that starts later.
    fn cut(&self, one: &str, other: &str) {
        for (from, to) in [(one, other), (other, one)] {
            let others = self.adapters.borrow().keys().filter(|node| *node != from).cloned().collect();
            self.adapter(from).faults().reaches_only.get_or_insert(others).remove(to);
        }
    }

    fn restore(&self) {
        self.adapters.borrow().values().for_each(|adapter| adapter.faults().reaches_only = None);
    }

    /// The lengths of all messages of this kind that `node` has sent since the last call.
    fn take_sent(&self, node: &str, kind: Option<u8>) -> Vec<usize> {
        let is_it = |sent: &mut Sent| sent.node == node && kind.is_none_or(|kind| sent.kind == kind);
        self.sent.lock().extract_if(.., is_it).map(|sent| sent.bytes).collect()
    }

    fn node(&self, name: &str) -> Node {
        self.node_with(name, |endpoint| shard_presence(endpoint, 1))
    }

    fn node_with(&self, name: &str, with: impl FnOnce(Endpoint) -> Endpoint) -> Node {
        Node::start(name, self.connect(name), with)
    }

    /// Returns a new adapter, which replaces an earlier one with this name.
    fn connect(&self, name: &str) -> FaultyAdapter {
        let adapter = FaultyAdapter::new(self.hub.node(name));
        let sent = self.sent.clone();
        let node = name.to_owned();
        adapter.watch(move |call| {
            if let Call::Send(outgoing) = call
                && let Payload::Binary(message) =
                    Envelope::decode(&outgoing.envelope, DEFAULT_MAX_ENVELOPE_BYTES).unwrap().payload()
            {
                sent.lock().push(Sent { node: node.clone(), kind: message[1], bytes: message.len() });
            }
        });
        if let Some(earlier) = self.adapters.borrow_mut().insert(name.into(), adapter.clone()) {
            earlier.shutdown();
        }
        adapter
    }
}

struct Node {
    name: String,
    endpoint: TestEndpoint,
}

impl Node {
    fn start(name: &str, adapter: impl Adapter, with: impl FnOnce(Endpoint) -> Endpoint) -> Self {
        let endpoint = with(Endpoint::new(Config::new())).with_adapter(adapter);
        Self { name: name.into(), endpoint: TestEndpoint::start(endpoint) }
    }

    fn track(&self, key: &str) -> Tracked {
        self.endpoint.handle().track(TOPIC, key, json!({ "node": self.name })).unwrap()
    }

    /// The keys that this node lists.
    async fn keys(&self) -> Vec<String> {
        let listed = self.endpoint.handle().presences(TOPIC).await;
        let count = self.endpoint.handle().presence_count(TOPIC);
        assert_eq!(listed.len(), count.keys, "counts and lists agree");
        let mut keys: Vec<_> = listed.keys().map(str::to_owned).collect();
        keys.sort_unstable();
        keys
    }

    async fn expect(&self, keys: &[&str]) {
        assert_eq!(self.keys().await, keys, "as {} sees it", self.name);
    }

    fn subscribe(&self) -> Subscription {
        self.endpoint.handle().subscribe(TOPIC)
    }
}

/// The keys that have joined and left, for each diff.
fn diffs(subscription: &mut Subscription) -> Vec<(Vec<String>, Vec<String>)> {
    let mut diffs = Vec::new();
    while let Some(broadcast) = subscription.try_recv().unwrap() {
        assert_eq!(broadcast.event(), "presence_diff");
        let diff: Value = broadcast.payload().parse().unwrap();
        let keys = |what: &str| diff[what].as_object().unwrap().keys().cloned().collect();
        diffs.push((keys("joins"), keys("leaves")));
    }
    diffs
}

fn joined(key: &str) -> (Vec<String>, Vec<String>) {
    (vec![key.into()], vec![])
}

fn left(key: &str) -> (Vec<String>, Vec<String>) {
    (vec![], vec![key.into()])
}

/// Runs all nodes for some time.
async fn pass(nodes: &[&Node], time: Duration) {
    fn run<'a>(nodes: &'a [&Node], time: Duration) -> Pin<Box<dyn Future<Output = ()> + 'a>> {
        match nodes {
            [] => Box::pin(sleep(time)),
            [node, others @ ..] => Box::pin(node.endpoint.run(run(others, time))),
        }
    }
    run(nodes, time).await;
}

/// Runs all nodes until `node` lists `keys`. Returns how long that took.
async fn until(nodes: &[&Node], node: &Node, keys: &[&str], at_most: Duration) -> Duration {
    let begun = Instant::now();
    while node.keys().await != keys {
        let seen = node.keys().await;
        assert!(begun.elapsed() <= at_most, "{} sees {seen:?} after {at_most:?}, and not {keys:?}", node.name);
        pass(nodes, Duration::from_millis(50)).await;
    }
    begun.elapsed()
}

#[tokio::test(start_paused = true)]
async fn ch_t17_t18_each_node_publishes_a_remote_join_once_and_within_a_period() {
    let hub = Hub::new();
    let shards = |endpoint: Endpoint| shard_presence(endpoint, 4);
    let [a, b] = ["a", "b"].map(|name| Node::start(name, hub.node(name), shards));
    let (mut at_a, mut at_b) = (a.subscribe(), b.subscribe());
    pass(&[&a, &b], secs(3)).await;
    let alice = a.track("alice");
    assert_eq!(diffs(&mut at_a), [joined("alice")], "at once");
    assert_eq!(diffs(&mut at_b), []);
    until(&[&a, &b], &b, &["alice"], secs(2)).await;
    pass(&[&a, &b], secs(60)).await;
    assert_eq!((diffs(&mut at_a), diffs(&mut at_b)), (vec![], vec![joined("alice")]));
    drop(alice);
    pass(&[&a, &b], secs(60)).await;
    assert_eq!((diffs(&mut at_a), diffs(&mut at_b)), (vec![left("alice")], vec![left("alice")]));
}

#[tokio::test(start_paused = true)]
async fn ch_t19_an_idle_node_sends_heartbeats() {
    let net = Net::default();
    let (a, b) = (net.node("a"), net.node("b"));
    let _alice = a.track("alice");
    pass(&[&a, &b], secs(20)).await;
    net.take_sent("a", None);
    pass(&[&a, &b], secs(150)).await;
    let sent = net.take_sent("a", None);
    assert!((9..=11).contains(&sent.len()), "every 15 s, and nothing else: {sent:?}");
    assert!(sent.iter().all(|bytes| *bytes < 100), "and it is short: {sent:?}");
    b.expect(&["alice"]).await;
}

#[tokio::test(start_paused = true)]
async fn ch_t20_t21_presences_of_a_silent_node_leave_after_30_s_and_come_back() {
    let net = Net::default();
    let (a, b) = (net.node("a"), net.node("b"));
    let _alice = a.track("alice");
    until(&[&a, &b], &b, &["alice"], secs(5)).await;
    let mut at_b = b.subscribe();
    net.cut("a", "b");
    pass(&[&a, &b], secs(14)).await;
    b.expect(&["alice"]).await;
    let took = until(&[&a, &b], &b, &[], secs(20)).await;
    assert!(secs(14) + took >= secs(29), "{took:?}");
    assert_eq!(diffs(&mut at_b), [left("alice")]);
    a.expect(&["alice"]).await;
    // b has kept the presences of a. It lists them again with the next message from a, without requesting them.
    net.restore();
    net.take_sent("b", None);
    until(&[&a, &b], &b, &["alice"], secs(16)).await;
    assert_eq!(diffs(&mut at_b), [joined("alice")]);
    pass(&[&a, &b], secs(10)).await;
    assert!(net.take_sent("b", Some(REQUEST)).is_empty());
}

#[tokio::test(start_paused = true)]
async fn ch_t22_a_node_is_forgotten_after_20_min_of_silence() {
    let net = Net::default();
    let (a, b) = (net.node("a"), net.node("b"));
    let _alice = a.track("alice");
    until(&[&a, &b], &b, &["alice"], secs(5)).await;
    net.cut("a", "b");
    pass(&[&a, &b], secs(21 * 60)).await;
    b.expect(&[]).await;
    net.take_sent("b", None);
    net.restore();
    // The node was forgotten, so all its presences have to be requested.
    until(&[&a, &b], &b, &["alice"], secs(30)).await;
    assert_eq!(net.take_sent("b", Some(REQUEST)).len(), 1);
}

#[tokio::test(start_paused = true)]
async fn ch_t23_a_restarted_node_no_longer_has_its_earlier_presences() {
    let net = Net::default();
    let (a, b) = (net.node("a"), net.node("b"));
    let alice = a.track("alice");
    until(&[&a, &b], &b, &["alice"], secs(5)).await;
    // As in a crash, b gets no goodbye.
    net.cut("a", "b");
    std::mem::forget(alice);
    drop(a);
    pass(&[&b], secs(10)).await;
    b.expect(&["alice"]).await;
    net.restore();
    let a = net.node("a");
    let took = until(&[&a, &b], &b, &[], secs(2)).await;
    assert!(took < secs(2), "{took:?}");
    let _bob = a.track("bob");
    until(&[&a, &b], &b, &["bob"], secs(5)).await;
}

#[tokio::test(start_paused = true)]
async fn ch_t24_a_node_that_shuts_down_tells_the_others() {
    let net = Net::default();
    let (a, b, c) = (net.node("a"), net.node("b"), net.node("c"));
    let alice = a.track("alice");
    let _bob = b.track("bob");
    until(&[&a, &b, &c], &b, &["alice", "bob"], secs(5)).await;
    until(&[&a, &b, &c], &c, &["alice", "bob"], secs(5)).await;
    // A node ends when its last handle is dropped. A `Tracked` also keeps the endpoint alive, so drop it too.
    drop((a, alice));
    let took = until(&[&b, &c], &b, &["bob"], secs(1)).await;
    assert!(took < secs(1), "{took:?}");
    c.expect(&["bob"]).await;
}

#[tokio::test(start_paused = true)]
async fn ch_t25_a_late_node_gets_everything() {
    let net = Net::default();
    let (a, b) = (net.node("a"), net.node("b"));
    let _members: Vec<_> = (0..500).map(|n| a.track(&format!("a{n}"))).collect();
    let _others: Vec<_> = (0..500).map(|n| b.track(&format!("b{n}"))).collect();
    pass(&[&a, &b], secs(60)).await;
    let c = net.node("c");
    let begun = Instant::now();
    while c.keys().await.len() < 1_000 {
        assert!(begun.elapsed() < secs(8), "{} are known", c.keys().await.len());
        pass(&[&a, &b, &c], Duration::from_millis(100)).await;
    }
    assert_eq!(c.keys().await, a.keys().await);
}

#[tokio::test(start_paused = true)]
async fn ch_t26_a_small_gap_is_filled_by_a_small_answer() {
    let net = Net::default();
    let (a, b) = (net.node("a"), net.node("b"));
    let mut members: Vec<_> = (0..500).map(|n| a.track(&format!("a{n}"))).collect();
    pass(&[&a, &b], secs(20)).await;
    assert_eq!(b.keys().await.len(), 500);
    net.take_sent("a", None);
    net.cut("a", "b");
    drop(members.pop());
    members.push(a.track("new"));
    pass(&[&a, &b], secs(5)).await;
    assert!(b.keys().await.iter().all(|key| key != "new"));
    net.restore();
    pass(&[&a, &b], secs(25)).await;
    assert_eq!(b.keys().await, a.keys().await);
    let answers = net.take_sent("a", Some(ANSWER));
    assert!(answers.len() == 1 && answers[0] < 200, "{answers:?}");
}

#[tokio::test(start_paused = true)]
async fn ch_t27_removals_arrive_through_a_third_node() {
    let net = Net::default();
    let (a, b, c) = (net.node("a"), net.node("b"), net.node("c"));
    let (alice, _bob) = (a.track("alice"), a.track("bob"));
    for node in [&b, &c] {
        until(&[&a, &b, &c], node, &["alice", "bob"], secs(5)).await;
    }
    net.cut("a", "c");
    drop(alice);
    let _carol = a.track("carol");
    until(&[&a, &b, &c], &b, &["bob", "carol"], secs(5)).await;
    // c catches up after the next heartbeat of b, which shows how many changes of a b has seen. That is before c
    // considers a to be down.
    until(&[&a, &b, &c], &c, &["bob", "carol"], secs(22)).await;
}

#[tokio::test(start_paused = true)]
async fn ch_t31_topics_are_in_the_same_shard_on_every_node() {
    let net = Net::default();
    let shards = |count| move |endpoint: Endpoint| shard_presence(endpoint, count);
    let [a, b] = ["a", "b"].map(|name| net.node_with(name, shards(8)));
    let track = |n: usize| a.endpoint.handle().track(format!("room:{n}"), "alice", json!({})).unwrap();
    let _tracked: Vec<_> = (0..40).map(track).collect();
    pass(&[&a, &b], secs(3)).await;
    for n in 0..40 {
        assert_eq!(b.endpoint.handle().presence_count(&format!("room:{n}")).metas, 1, "room:{n}");
    }
    assert_eq!(b.endpoint.handle().stats().presences_unheard, 0);
    // A node with another number of shards ignores the others' presences, because it would put topics into other
    // shards.
    let c = net.node_with("c", shards(4));
    pass(&[&a, &b, &c], secs(20)).await;
    assert!((0..40).all(|n| c.endpoint.handle().presence_count(&format!("room:{n}")).metas == 0));
    assert!(c.endpoint.handle().stats().presences_unheard > 0);
    assert!(b.endpoint.handle().stats().presences_unheard > 0);
}

#[tokio::test(start_paused = true)]
async fn ch_t32_an_endpoint_with_contradicting_options_does_not_start() {
    let options = ReplicationOptions::new().with_down_period(secs(2), secs(60));
    let config = || Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
    let refused = Endpoint::new(config()).with_presence_replication(options).start(not_found());
    let Err(Error::Replication(error)) = refused else { panic!("{refused:?}") };
    assert_eq!(error.to_string(), "down_period is 2s, expected at least twice the broadcast_period, 3s");
}

#[tokio::test(start_paused = true)]
async fn fast_options_find_a_crash_in_seconds() {
    let net = Net::default();
    let fast = |endpoint: Endpoint| shard_presence(endpoint, 1).with_presence_replication(ReplicationOptions::fast());
    let [a, b] = ["a", "b"].map(|name| net.node_with(name, fast));
    let _alice = a.track("alice");
    until(&[&a, &b], &b, &["alice"], secs(2)).await;
    pass(&[&a, &b], secs(60)).await;
    b.expect(&["alice"]).await;
    net.cut("a", "b");
    until(&[&a, &b], &b, &[], secs(4)).await;
}

#[tokio::test(start_paused = true)]
async fn messages_about_presences_are_only_for_nodes() {
    let net = Net::default();
    let (a, b) = (net.node("a"), net.node("b"));
    let mut heard = b.endpoint.handle().subscribe("phx_presence:0");
    let _alice = a.track("alice");
    until(&[&a, &b], &b, &["alice"], secs(5)).await;
    assert!(heard.try_recv().unwrap().is_none(), "what nodes say of presences is for nobody else");
    let forged = a.endpoint.handle().broadcast("phx_presence:0", "phx_presence", Payload::Binary(Bytes::new()));
    assert_matches!(forged, Err(BroadcastError::Reserved("phx_presence")));
    // Invalid messages, which may come from a broker that others can write to.
    let inbound = net.adapter("b").inbound().clone();
    let payloads: [&[u8]; 5] =
        [b"", b"\x01", b"\x02\x01\x01\x01n", &[0xFF; 100], b"\x01\x01\x01\x01n\0\0\0\0\0\0\0\x01"];
    for payload in payloads {
        let payload = wingbeat_channels::pubsub::Envelope::encode(
            "evil",
            "phx_presence:0",
            "phx_presence",
            Payload::Binary(Bytes::copy_from_slice(payload)).borrow(),
            1_000,
        );
        inbound.deliver(&payload.unwrap()).unwrap();
    }
    pass(&[&a, &b], secs(5)).await;
    assert_eq!(b.endpoint.handle().stats().presences_unheard, 5);
    b.expect(&["alice"]).await;
}

#[tokio::test(start_paused = true)]
async fn presences_fit_a_limit_that_the_adapter_learns_after_the_start() {
    let net = Net::default();
    let early = net.node("early");
    let _tracked = Vec::from_iter((0..50).map(|key| early.track(&key.to_string())));
    pass(&[&early], secs(5)).await;
    let to_late = net.connect("late");
    for adapter in [&net.adapter("early"), &to_late] {
        adapter.faults().max_envelope_bytes = Some(700);
    }
    let late = Node::start("late", to_late, |endpoint| shard_presence(endpoint, 1));
    pass(&[&early, &late], secs(30)).await;
    assert_eq!(late.keys().await.len(), 50);
}
