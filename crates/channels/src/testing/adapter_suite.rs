//! The tests that every [`Adapter`] must pass. Any crate can run them for its own adapter. To show that a node does not
//! get a message, a test sends a second message, and expects the second one to arrive next.

mod epochs;
mod expectation;
mod leases;
mod log;
mod retries;
#[cfg(test)]
mod tests;

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use wingbeat_base::random_bytes;
use wingbeat_phoenix::{IntoPayload, Payload, PayloadRef};
use wingbeat_transport::{CloseCode, Running, not_found};

pub use self::epochs::epoch_suite;
use self::expectation::{expect_eq, expect_ok, expect_sent, in_time};
use crate::cluster::{Adapter, AdapterError, Envelope, LogLimits};
use crate::config::Config;
use crate::delivery::{Broadcast, Subscription};
use crate::endpoint::Endpoint;
use crate::handle::EndpointHandle;
use crate::params::Params;
use crate::pubsub::BroadcastError;
use crate::refusal::Refusal;
use crate::socket::{ConnectInfo, Routes, Socket};

/// How long a broker may take to deliver one broadcast. Only a failing test waits that long.
const TIMEOUT: Duration = Duration::from_secs(20);

const TOPIC: &str = "suite:1";

const LOG_LIMITS: LogLimits = LogLimits::new(Duration::from_mins(10), 1 << 20);

/// Runs the test suite that every adapter must pass, on clusters of three nodes.
///
/// ```
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() {
/// use std::collections::HashMap;
/// use std::sync::Mutex;
///
/// use wingbeat_channels::pubsub::Hub;
/// use wingbeat_channels::testing::adapter_suite;
///
/// let hubs = Mutex::new(HashMap::<String, Hub>::new());
/// let connect = async |cluster: String, node: String| hubs.lock().unwrap().entry(cluster).or_default().node(&node);
/// adapter_suite(connect).await;
/// # }
/// ```
///
/// `connect(cluster, node)` creates the adapter for one node. Nodes in the same cluster must be able to reach each
/// other, but no other nodes. Each run uses new cluster names, so you can test against a broker that is already
/// running.
///
/// If the adapter has a [shared log](Adapter::log) or [leases](Adapter::leases), the suite tests them too. The lease
/// tests wait a few seconds for a lease to expire. For an adapter with leases, also run [`epoch_suite`], which tests a
/// broker that loses its data.
///
/// The suite retries appends to the shared log, as a node does after a lost response. It can't interrupt your adapter's
/// connections, so if the adapter retries broadcasts itself, write your own test that no node receives one twice.
///
/// # Panics
/// Panics at the first test that fails. The message shows what was expected and what was received.
pub async fn adapter_suite<A: Adapter>(connect: impl AsyncFn(String, String) -> A) {
    let cluster = async |case: &str| {
        let run = random();
        let cluster = format!("suite-{run:08x}-{case}");
        let connect = async |node: &str, workers| {
            SuiteNode::start(connect(cluster.clone(), node.to_owned()).await, node, workers)
        };
        // The nodes have different numbers of workers, which must not matter (rows P11, P12).
        SuiteCluster { a: connect("a", 1).await, b: connect("b", 2).await, c: connect("c", 3).await }
    };
    names(&cluster("names").await);
    every_node_receives_once(&cluster("all").await).await;
    local_broadcasts_stay(&cluster("local").await).await;
    direct_broadcasts_reach_one(&cluster("direct").await).await;
    bytes_and_unicode(&cluster("bytes").await).await;
    a_disconnect_reaches_every_node(&cluster("disconnect").await).await;
    a_closed_adapter_returns_errors(&cluster("leave").await).await;
    let run = random();
    let connect = async |case: &str, node: &str| connect(format!("suite-{run:08x}-{case}"), node.into()).await;
    if connect("log?", "a").await.log(LOG_LIMITS).is_some() {
        retries::run(&connect).await;
        log::all_hear_one_order(&connect).await;
        log::late_nodes_get_old_messages(&connect).await;
    }
    if connect("leases?", "a").await.leases(TIMEOUT).is_some() {
        leases::run(&connect).await;
        leases::order_is_kept_across_threads_and_receivers(&cluster("threads").await).await;
    }
    // These two tests send the most data, so they come last.
    order_is_kept(&cluster("order").await).await;
    sizes_up_to_the_limit(&cluster("sizes").await).await;
}

struct SuiteCluster<A> {
    a: SuiteNode<A>,
    b: SuiteNode<A>,
    c: SuiteNode<A>,
}

impl<A: Adapter> SuiteCluster<A> {
    fn nodes(&self) -> [&SuiteNode<A>; 3] {
        [&self.a, &self.b, &self.c]
    }

    async fn subscribe(&self, topic: &str) -> [Subscription; 3] {
        [self.a.subscribe(topic).await, self.b.subscribe(topic).await, self.c.subscribe(topic).await]
    }

    /// Expects the broadcast with the number `n` as the next one on every node.
    async fn expect_everywhere(&self, heard: &mut [Subscription; 3], n: usize) {
        for (subscription, node) in heard.iter_mut().zip(self.nodes()) {
            expect(subscription, &node.name, &[n]).await;
        }
    }
}

/// One node of a test's cluster: the adapter under test, and the running endpoint that uses it.
struct SuiteNode<A> {
    name: String,
    adapter: Arc<A>,
    handle: EndpointHandle,
    running: Option<Running>,
}

struct SuiteSocket(Option<String>);

impl Socket for SuiteSocket {
    type State = ();

    fn channels(_: &mut Routes<Self>) {}

    async fn connect(params: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self(params.get("id").map(str::to_owned)))
    }

    fn id(&self) -> Option<String> {
        self.0.clone()
    }
}

impl<A: Adapter> SuiteNode<A> {
    fn start(adapter: A, name: &str, workers: usize) -> Self {
        Self::start_with(adapter, name, workers, |endpoint| endpoint)
    }

    fn start_with(adapter: A, name: &str, workers: usize, change: impl FnOnce(Endpoint) -> Endpoint) -> Self {
        let adapter = Arc::new(adapter);
        let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(workers);
        let endpoint = change(Endpoint::new(config).socket::<SuiteSocket>("/socket").with_adapter(adapter.clone()));
        let handle = endpoint.handle();
        let running = expect_ok(format!("node {name} to start"), endpoint.start(not_found()));
        Self { name: name.into(), adapter, handle, running: Some(running) }
    }

    /// Subscribes, and waits until the broker has the subscription.
    async fn subscribe(&self, topic: &str) -> Subscription {
        let subscription = self.handle.subscribe(topic);
        in_time(format!("the end of `flush` on node {}", self.name), self.adapter.flush()).await;
        subscription
    }

    fn say(&self, n: usize) {
        let said = self.handle.broadcast(TOPIC, "said", json!({ "n": n }));
        expect_ok(format!("node {} to accept a broadcast", self.name), said);
    }
}

/// Stops the node: its connections, its workers and its adapter.
impl<A> Drop for SuiteNode<A> {
    fn drop(&mut self) {
        if let Some(running) = self.running.take() {
            // The first poll tells the workers to stop. There is no need to wait for them.
            let shutdown = pin!(running.shutdown(CloseCode::GOING_AWAY, "", Duration::ZERO));
            let _ = shutdown.poll(&mut std::task::Context::from_waker(std::task::Waker::noop()));
        }
    }
}

fn random() -> u32 {
    u32::from_be_bytes(random_bytes())
}

async fn next(subscription: &mut Subscription, who: &str) -> Broadcast {
    let expected = format!("a broadcast on node {who}");
    expect_ok(&expected, in_time(&expected, subscription.recv()).await.expect("the node is running"))
}

/// Waits for the next broadcast, and returns the number `n` in its payload.
async fn next_number(subscription: &mut Subscription, who: &str) -> usize {
    let broadcast = next(subscription, who).await;
    let number = broadcast.payload().parse::<serde_json::Value>().ok().and_then(|payload| payload["n"].as_u64());
    number.unwrap_or_else(|| panic!("expected a broadcast with a number on node {who}, got {broadcast:?}")) as usize
}

async fn expect(subscription: &mut Subscription, who: &str, expected: &[usize]) {
    for n in expected {
        let number = next_number(subscription, who).await;
        assert!(
            number == *n,
            "node {who} must receive the broadcasts for it once and in order: expected number {n}, got {number}"
        );
    }
}

#[track_caller]
fn expect_nothing(subscription: &mut Subscription, place: &str) {
    let next = subscription.try_recv();
    assert!(matches!(next, Ok(None)), "expected no broadcast {place}, got {next:?}");
}

/// Each node has a name of its own.
fn names<A: Adapter>(cluster: &SuiteCluster<A>) {
    let names = cluster.nodes().map(|node| {
        let name = node.adapter.node_name().to_owned();
        expect_eq("`node_name` must not change", node.handle.node_name(), &name);
        expect_eq("`node_name` must not change", &*name, node.adapter.node_name());
        assert!(!name.is_empty() && name.len() <= 255, "expected a node name of 1 to 255 bytes, got {name:?}");
        name
    });
    assert!(
        names[0] != names[1] && names[1] != names[2] && names[0] != names[2],
        "expected three different node names, got {names:?}"
    );
}

/// Every node gets each broadcast once, the sender included.
async fn every_node_receives_once<A: Adapter>(cluster: &SuiteCluster<A>) {
    let mut heard = cluster.subscribe(TOPIC).await;
    for (n, sender) in cluster.nodes().into_iter().enumerate() {
        sender.say(n);
        for (subscription, node) in heard.iter_mut().zip(cluster.nodes()) {
            // This also finds duplicates: a second copy of the previous broadcast would arrive before number `n`.
            expect(subscription, &node.name, &[n]).await;
        }
    }
    cluster.a.say(3);
    cluster.expect_everywhere(&mut heard, 3).await;
    // Subscribers of other topics get nothing.
    let mut other = cluster.b.subscribe("suite:2").await;
    cluster.a.say(4);
    expect(&mut heard[1], "b", &[4]).await;
    expect_nothing(&mut other, "in another topic");
}

/// A local broadcast stays on its node.
async fn local_broadcasts_stay<A: Adapter>(cluster: &SuiteCluster<A>) {
    let mut heard = cluster.subscribe(TOPIC).await;
    expect_sent(cluster.a.handle.local_broadcast(TOPIC, "said", json!({ "n": 1 })));
    expect_sent(cluster.a.handle.local_broadcast_from(&heard[0], TOPIC, "said", json!({ "n": 2 })));
    expect_sent(cluster.a.handle.broadcast_from(&heard[0], TOPIC, "said", json!({ "n": 3 })));
    cluster.a.say(4);
    expect(&mut heard[0], "a", &[1, 4]).await;
    expect(&mut heard[1], "b", &[3, 4]).await;
    expect(&mut heard[2], "c", &[3, 4]).await;
}

/// A broadcast to one node reaches no other.
async fn direct_broadcasts_reach_one<A: Adapter>(cluster: &SuiteCluster<A>) {
    let mut heard = cluster.subscribe(TOPIC).await;
    let direct = |to: &str, n: usize| cluster.a.handle.direct_broadcast(to, TOPIC, "said", json!({ "n": n }));
    for (n, node) in cluster.nodes().into_iter().enumerate() {
        expect_ok("`Ok` for a direct broadcast", direct(node.adapter.node_name(), n));
    }
    expect_ok("`Ok` for a broadcast to a node that does not exist", direct("nobody", 9));
    for (n, (subscription, node)) in heard.iter_mut().zip(cluster.nodes()).enumerate() {
        expect(subscription, &node.name, &[n]).await;
    }
    cluster.a.say(4);
    cluster.expect_everywhere(&mut heard, 4).await;
}

/// Ten thousand broadcasts of one sender, to two topics, keep their order.
async fn order_is_kept<A: Adapter>(cluster: &SuiteCluster<A>) {
    const AT_ONCE: usize = 250;
    let subscribe = async |topic| [cluster.b.subscribe(topic).await, cluster.c.subscribe(topic).await];
    let mut heard = [subscribe(TOPIC).await, subscribe("suite:2").await];
    for n in 0..5_000 {
        for topic in [TOPIC, "suite:2"] {
            expect_sent(cluster.a.handle.broadcast(topic, "said", json!({ "n": n })));
        }
        if n % AT_ONCE == AT_ONCE - 1 {
            let numbers: Vec<_> = (n + 1 - AT_ONCE..=n).collect();
            for [b, c] in &mut heard {
                expect(b, "b", &numbers).await;
                expect(c, "c", &numbers).await;
            }
        }
    }
}

async fn sizes_up_to_the_limit<A: Adapter>(cluster: &SuiteCluster<A>) {
    let mut heard = cluster.subscribe(TOPIC).await;
    let max = cluster.a.adapter.max_envelope_bytes();
    let head = Envelope::encode(cluster.a.adapter.node_name(), TOPIC, "big", PayloadRef::Binary(&[]), max);
    let largest = max - expect_ok("`max_envelope_bytes` to allow an empty payload", head).len();
    let broadcast = |size: usize| cluster.a.handle.broadcast(TOPIC, "big", Payload::Binary(vec![7; size].into()));
    let too_large = broadcast(largest + 1);
    assert!(
        matches!(too_large, Err(BroadcastError::TooLarge(_))),
        "expected `TooLarge` for an envelope of more than {max} bytes, got {too_large:?}"
    );
    for size in [0, 1, 125, 126, 65_535, 65_536, largest].into_iter().filter(|size| *size <= largest) {
        expect_ok(format!("`Ok` for a broadcast of {size} bytes"), broadcast(size));
        for (subscription, node) in heard.iter_mut().zip(cluster.nodes()) {
            let broadcast = next(subscription, &node.name).await;
            let bytes = broadcast.payload().as_binary();
            expect_eq(format!("the size of a binary payload on node {}", node.name), Some(size), bytes.map(Bytes::len));
            let changed = bytes.and_then(|bytes| bytes.iter().position(|byte| *byte != 7));
            expect_eq(format!("the first changed byte of {size} on node {}", node.name), None, changed);
        }
    }
}

async fn bytes_and_unicode<A: Adapter>(cluster: &SuiteCluster<A>) {
    let topic = "żółć:☃ *>";
    let mut heard = cluster.subscribe(topic).await;
    let every_byte: Bytes = (0..=255).collect();
    let payloads = [
        json!({ "m": "\u{0}\n\"☃ 𝄞" }).into_payload().expect("JSON"),
        // The adapter must pass on the numbers exactly as they are written.
        serde_json::value::RawValue::from_string(r#"{"f":1.0,"i":10000000000000000000000}"#.into())
            .map(Payload::Json)
            .expect("JSON"),
        Payload::Binary(every_byte),
        Payload::Binary(Bytes::new()),
    ];
    for payload in payloads {
        expect_sent(cluster.b.handle.broadcast(topic, "été", payload.clone()));
        for (subscription, node) in heard.iter_mut().zip(cluster.nodes()) {
            let broadcast = next(subscription, &node.name).await;
            let rule = format!("node {} must receive a broadcast unchanged", node.name);
            expect_eq(&rule, (topic, "été"), (broadcast.topic().as_str(), broadcast.event()));
            expect_eq(&rule, payload.as_json(), broadcast.payload().as_json());
            expect_eq(&rule, payload.as_binary(), broadcast.payload().as_binary());
        }
    }
}

/// A `disconnect` on one node closes a real connection to another node with 1001.
async fn a_disconnect_reaches_every_node<A: Adapter>(cluster: &SuiteCluster<A>) {
    let address = cluster.b.running.as_ref().expect("it runs").local_addr();
    let mut stream = expect_ok("a connection to node b", TcpStream::connect(address).await);
    let request = "GET /socket/websocket?vsn=2.0.0&id=users:7 HTTP/1.1\r\nhost: h\r\nconnection: Upgrade\r\n\
        upgrade: websocket\r\nsec-websocket-version: 13\r\nsec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n";
    expect_ok("node b to read a handshake", stream.write_all(request.as_bytes()).await);
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        let expected = "node b to answer a handshake";
        head.push(expect_ok(expected, in_time(expected, stream.read_u8()).await));
    }
    assert!(
        head.starts_with(b"HTTP/1.1 101"),
        "expected the status 101 from node b, got {:?}",
        String::from_utf8_lossy(&head)
    );
    expect_sent(cluster.a.handle.disconnect("users:8"));
    expect_sent(cluster.a.handle.disconnect("users:7"));
    let mut close = [0; 4];
    let expected = "a Close from node b after `disconnect` on node a";
    expect_ok(expected, in_time(expected, stream.read_exact(&mut close)).await);
    expect_eq("the bytes of a Close with the code 1001", [0x88, 2, 0x03, 0xE9], close);
}

/// A broadcast through a closed adapter returns an error.
async fn a_closed_adapter_returns_errors<A: Adapter>(cluster: &SuiteCluster<A>) {
    let mut heard = cluster.subscribe(TOPIC).await;
    cluster.a.say(1);
    cluster.expect_everywhere(&mut heard, 1).await;
    cluster.c.adapter.shutdown();
    cluster.c.adapter.shutdown();
    for sent in [
        cluster.c.handle.broadcast(TOPIC, "said", json!({ "n": 2 })),
        cluster.c.handle.direct_broadcast(cluster.a.adapter.node_name(), TOPIC, "said", json!({ "n": 3 })),
    ] {
        assert!(
            matches!(sent, Err(BroadcastError::Adapter(AdapterError::Closed))),
            "expected `AdapterError::Closed` for a broadcast after `shutdown`, got {sent:?}"
        );
    }
    cluster.a.say(4);
    cluster.b.say(5);
    // Broadcasts of different nodes may arrive in any order.
    for (subscription, who) in heard.iter_mut().zip(["a", "b"]) {
        let mut both = [next_number(subscription, who).await, next_number(subscription, who).await];
        both.sort_unstable();
        expect_eq(format!("the broadcasts on node {who} after `shutdown` on node c"), [4, 5], both);
    }
    // A node whose adapter is closed still delivers its own broadcasts to its subscribers, but gets none from other
    // nodes.
    expect_sent(cluster.c.handle.local_broadcast(TOPIC, "said", json!({ "n": 6 })));
    expect(&mut heard[2], "c", &[2, 6]).await;
    expect_nothing(&mut heard[2], "from other nodes after `shutdown`");
}
