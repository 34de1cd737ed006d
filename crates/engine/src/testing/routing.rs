//! Tests of routing by topic: a node receives its topics and no others, also after an outage and beside nodes with
//! another setting.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{sleep, timeout};
use wingbeat_channels::pubsub::Adapter;
use wingbeat_channels::{
    Channel, ConnectInfo, Context, Joined, Outcome, Params, Payload, RawEvent, Refusal, Routes, Socket, Topic,
};

use super::outage::recv;
use super::{AdapterNode, Server, TIMEOUT};
use crate::Routing;

const TOPIC: &str = "routed:1";

/// Runs the tests of routing by topic that need only a running broker. `connect` creates the adapter of one node.
///
/// # Panics
/// If a node misses a broadcast of its topics, receives one twice, or receives another topic.
pub async fn a_node_receives_only_its_topics<A: Adapter>(connect: impl Fn(Routing) -> A) {
    let [one, other] = [Routing::ByTopic; 2].map(|routing| AdapterNode::start(connect(routing)));
    nothing_is_lost_after_a_join(&one, &other);
    a_topic_without_users_is_not_received(&one, &other).await;
    a_leave_and_a_join_keep_the_subscription(&one, &other).await;
    an_answer_does_not_overtake_its_subscription(&one, &other).await;
    let [all, switching] = [Routing::AllNodes, Routing::Switching].map(|routing| AdapterNode::start(connect(routing)));
    let nodes = [&all, &switching, &one, &other];
    timeout(TIMEOUT, async {
        while nodes.iter().any(|node| node.handle.stats().nodes < 4) {
            sleep(Duration::from_millis(5)).await;
        }
    })
    .await
    .expect("the nodes know each other in time");
    both_hear_each_broadcast_once([&all, &one]).await;
    both_hear_each_broadcast_once([&all, &switching]).await;
    both_hear_each_broadcast_once([&switching, &one]).await;
}

/// One node subscribes to the topic of an answer, and at once broadcasts the request. Many requests run at once, so
/// that a subscription has to wait for earlier ones.
async fn an_answer_does_not_overtake_its_subscription<A: Adapter>(asking: &AdapterNode<A>, answering: &AdapterNode<A>) {
    const QUESTIONS: u64 = 500;
    let mut questions = answering.subscribe("questions").await;
    let answer = async {
        for _ in 0..QUESTIONS {
            let n = recv(&mut questions).await;
            answering.say(&format!("answer:{n}"), n);
        }
    };
    let ask = async {
        let mut answers = Vec::new();
        for n in 0..QUESTIONS {
            answers.push(asking.handle.subscribe(format!("answer:{n}")));
            asking.say("questions", n);
            tokio::task::yield_now().await;
        }
        for (n, answer) in (0..).zip(&mut answers) {
            assert_eq!(recv(answer).await, n);
        }
    };
    tokio::join!(answer, ask);
}

/// Sends broadcasts alternately to a topic and to one node. Only a broker that carries all broadcasts in one ordered
/// stream passes this test.
///
/// # Panics
/// If a broadcast overtakes another.
pub async fn topics_keep_their_order_with_other_broadcasts<A: Adapter>(connect: impl Fn() -> A) {
    let sender = AdapterNode::start(connect());
    let receiver = AdapterNode::start(connect());
    let mut subscription = receiver.subscribe(TOPIC).await;
    for n in 0..500 {
        if n % 3 == 0 {
            let node = receiver.adapter.node_name();
            sender.handle.direct_broadcast(node, TOPIC, "said", json!({ "n": n })).expect("a broadcast");
        } else {
            sender.say(TOPIC, n);
        }
    }
    for n in 0..500 {
        assert_eq!(recv(&mut subscription).await, n);
    }
}

/// Kills the broker of a node with more topics than one request carries, and starts it again.
///
/// # Panics
/// If a join waits during the outage, or a topic is missing when the node says that it is connected.
pub async fn topics_are_subscribed_again<A: Adapter>(server: &mut Server, connect: impl Fn() -> A) {
    let sender = AdapterNode::start(connect());
    let receiver = AdapterNode::start(connect());
    let topics = Vec::from_iter((0..2_500).map(|number| format!("routed:{number}")));
    let (early, late) = topics.split_at(2_400);
    let mut subscriptions = Vec::from_iter(early.iter().map(|topic| receiver.handle.subscribe(topic.as_str())));
    receiver.adapter.flush().await;
    server.kill();
    if let Some(subscribed) = receiver.adapter.subscribe("routed:at the end") {
        timeout(TIMEOUT, subscribed)
            .await
            .expect("a join waits no longer than the connection lasts")
            .expect("no refusal");
    }
    for node in [&sender, &receiver] {
        node.connected(false).await;
    }
    assert!(receiver.adapter.subscribe("routed:meanwhile").is_none(), "a join does not wait during an outage");
    subscriptions.extend(late.iter().map(|topic| receiver.handle.subscribe(topic.as_str())));
    server.start();
    for node in [&sender, &receiver] {
        node.connected(true).await;
    }
    // A duplicate of the first broadcast would arrive before the second.
    for n in 0..2 {
        for topic in topics.iter() {
            sender.say(topic, n);
        }
        for subscription in &mut subscriptions {
            assert_eq!(recv(subscription).await, n);
        }
    }
}

fn nothing_is_lost_after_a_join<A: Adapter>(sender: &AdapterNode<A>, receiver: &AdapterNode<A>) {
    let mut client = ShortMessageClient::connect(receiver.running.local_addr());
    for n in 0..50 {
        let topic = format!("routed:{{{n}}}. *>ż");
        client.send(&json!(["1", "1", topic, "phx_join", {}]));
        assert_eq!(client.receive()[4]["status"], "ok");
        sender.say(&topic, n);
        assert_eq!(client.receive(), json!([null, null, topic, "said", { "n": n }]));
    }
}

async fn a_topic_without_users_is_not_received<A: Adapter>(sender: &AdapterNode<A>, receiver: &AdapterNode<A>) {
    // Only the adapter unsubscribes. The endpoint keeps its subscriber, which would receive any broadcast that the
    // adapter still delivers.
    let mut subscription = receiver.subscribe(TOPIC).await;
    receiver.adapter.unsubscribe(TOPIC);
    receiver.adapter.flush().await;
    sender.say(TOPIC, 1);
    sender.adapter.flush().await;
    let subscribed = receiver.adapter.subscribe(TOPIC).expect("the broker has no subscription");
    timeout(TIMEOUT, subscribed).await.expect("a subscription in time").expect("no refusal");
    sender.say(TOPIC, 2);
    assert_eq!(recv(&mut subscription).await, 2);
    assert!(receiver.adapter.subscribe(TOPIC).is_none(), "a second join does not wait");
    receiver.adapter.unsubscribe(TOPIC);
}

async fn a_leave_and_a_join_keep_the_subscription<A: Adapter>(sender: &AdapterNode<A>, receiver: &AdapterNode<A>) {
    for n in 0..100 {
        for _ in 0..n % 5 {
            drop(receiver.handle.subscribe(TOPIC));
        }
        let mut subscription = receiver.subscribe(TOPIC).await;
        sender.say(TOPIC, n);
        assert_eq!(recv(&mut subscription).await, n);
    }
}

async fn both_hear_each_broadcast_once<A: Adapter>(nodes: [&AdapterNode<A>; 2]) {
    // Each pair of nodes has its own topic, so that it cannot receive a late broadcast from the test of the previous
    // pair.
    let topic = format!("routed:{}:{}", nodes[0].adapter.node_name(), nodes[1].adapter.node_name());
    let mut subscriptions = [nodes[0].subscribe(&topic).await, nodes[1].subscribe(&topic).await];
    for (n, sender) in (0..).zip([0, 0, 1, 1, 0]) {
        nodes[sender].say(&topic, n);
        for subscription in &mut subscriptions {
            assert_eq!(recv(subscription).await, n);
        }
    }
}

/// A socket whose clients can join any topic that begins with `routed:`.
pub(super) struct AnySocket;

impl Socket for AnySocket {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<SilentChannel>("routed:*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

struct SilentChannel;

impl Channel for SilentChannel {
    type Socket = AnySocket;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }

    async fn handle_in(&mut self, _: RawEvent, _: &mut Context<Self>) -> Outcome {
        Outcome::NoReply
    }
}

/// A client for messages of less than 126 bytes.
struct ShortMessageClient(TcpStream);

impl ShortMessageClient {
    fn connect(address: SocketAddr) -> Self {
        let mut client = Self(TcpStream::connect(address).expect("the node listens"));
        client.0.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
        let request = "GET /socket/websocket?vsn=2.0.0 HTTP/1.1\r\nhost: h\r\nconnection: Upgrade\r\n\
            upgrade: websocket\r\nsec-websocket-version: 13\r\nsec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n";
        client.0.write_all(request.as_bytes()).expect("the node reads");
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            head.extend(client.read(1));
        }
        client
    }

    fn send(&mut self, message: &Value) {
        let text = message.to_string();
        let header = [0x81, 0x80 | text.len() as u8, 0, 0, 0, 0];
        self.0.write_all(&[&header, text.as_bytes()].concat()).expect("the node reads");
    }

    fn receive(&mut self) -> Value {
        let bytes = self.read(2)[1];
        serde_json::from_slice(&self.read(bytes.into())).expect("JSON")
    }

    fn read(&mut self, bytes: usize) -> Vec<u8> {
        let mut input = vec![0; bytes];
        self.0.read_exact(&mut input).expect("a message in time");
        input
    }
}
