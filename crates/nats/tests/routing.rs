//! Tests routing by topic with real NATS servers.

use std::time::Duration;

use serde_json::json;
use tokio::time::timeout;
use wingbeat_channels::pubsub::Adapter as _;
use wingbeat_channels::testing::adapter_suite;
use wingbeat_engine::testing::{
    Server, a_node_receives_only_its_topics, topics_are_subscribed_again, topics_keep_their_order_with_other_broadcasts,
};
use wingbeat_nats::{Nats, Routing};
use wingbeat_testkit::{PATIENCE, eventually_async};

use crate::access::RIGHTS;
use crate::node::Node;

fn by_topic(url: &str) -> Nats {
    Nats::connect(url).with_routing(Routing::ByTopic)
}

#[tokio::test]
async fn it_does_what_every_adapter_must_under_load() {
    let Some(server) = Server::nats("") else { return };
    adapter_suite(async |cluster: String, node: String| {
        by_topic(&server.url()).with_cluster(cluster).with_node_name(node)
    })
    .await;
    topics_keep_their_order_with_other_broadcasts(|| by_topic(&server.url())).await;
}

#[tokio::test]
async fn a_node_receives_only_its_topics_with_the_rights_of_the_guide() {
    let Some(server) = Server::nats(RIGHTS) else { return };
    let connect = || Nats::connect(server.url()).with_cluster("shop").with_user("shop", "secret");
    a_node_receives_only_its_topics(|routing| connect().with_routing(routing)).await;
}

#[tokio::test]
async fn topics_are_subscribed_again_after_a_restart() {
    let Some(mut server) = Server::nats("") else { return };
    let url = server.url();
    topics_are_subscribed_again(&mut server, || by_topic(&url)).await;
}

#[tokio::test]
async fn a_node_moves_its_topics_to_another_server() {
    let Some([mut first, second, _third]) = crate::servers::cluster(|_| String::new()) else { return };
    let [node, other] = [&first, &second].map(|server| Node::start(by_topic(&server.url())));
    let _member = node.handle.subscribe("room:1");
    other.reaches(&node).await;
    first.kill();
    other.reaches(&node).await;
}

#[tokio::test]
async fn a_node_without_the_rights_for_topics_is_not_connected() {
    for action in ["subscribe", "publish"] {
        let permissions = format!("permissions: {{ {action}: {{ deny: [\"wingbeat.default.topic.*\"] }} }}");
        let config = format!("authorization {{ users = [{{ user: shop, password: secret, {permissions} }}] }}");
        let Some(server) = Server::nats(&config) else { return };
        let start =
            |routing| Node::start(Nats::connect(server.url()).with_user("shop", "secret").with_routing(routing));
        assert!(start(Routing::AllNodes).adapter.is_connected());
        assert!(!start(Routing::Switching).adapter.is_connected(), "{action}");
    }
}

/// A configuration with space for [`MAX_TOPICS`] topics on a node that does not read the log.
const LOW_LIMIT: &str = "max_subscriptions: 20";
const MAX_TOPICS: usize = 15;

/// Subscribes to all topics at once, as concurrent joins do. Returns the topics whose subscriptions NATS has confirmed.
async fn join<'a>(node: &Node, topics: &'a [String]) -> Vec<&'a String> {
    let joins = Vec::from_iter(topics.iter().map(|topic| (topic, node.adapter.subscribe(topic))));
    let mut confirmed = Vec::new();
    for (topic, answer) in joins {
        let is_confirmed = match answer {
            Some(answer) => timeout(PATIENCE, answer).await.expect("an answer in time").is_ok(),
            None => true,
        };
        if is_confirmed {
            confirmed.push(topic);
        } else {
            node.adapter.unsubscribe(topic);
        }
    }
    confirmed
}

fn topics(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("many:{number}")).collect()
}

#[tokio::test]
async fn only_joins_beyond_the_limit_of_subscriptions_are_refused() {
    let Some(server) = Server::nats(LOW_LIMIT) else { return };
    let [node, other] = [(); 2].map(|()| Node::start(by_topic(&server.url())));
    let mut member = node.handle.subscribe("room:1");
    node.adapter.flush().await;
    let (topics, late) = (topics(1_000), ["late".to_owned()]);
    let confirmed = join(&node, &topics).await;
    assert_eq!(confirmed.len(), MAX_TOPICS - 1);
    assert!(join(&node, &late).await.is_empty());

    other.handle.broadcast("room:1", "said", json!({})).expect("a broadcast");
    timeout(PATIENCE, member.recv()).await.expect("the member keeps its topic").expect("not ended").expect("no lag");

    node.adapter.unsubscribe(confirmed[0]);
    assert_eq!(join(&node, &late).await.len(), 1);
}

#[tokio::test]
async fn refused_topics_leave_space_for_the_log_and_are_tried_again() {
    let Some(mut server) = Server::nats(LOW_LIMIT) else { return };
    let node = Node::start(by_topic(&server.url()));
    let tasks = Vec::from_iter(topics(50).iter().map(|topic| node.handle.subscribe(topic.as_str())));
    server.kill();
    eventually_async("the node notices", async || !node.adapter.is_connected()).await;
    server.start();
    eventually_async("the node is back", async || node.adapter.is_connected()).await;

    let log = node.log(Duration::from_secs(60));
    log.append(1, "entry".into()).await.expect("a request");
    assert_eq!(log.read(0).await.expect("a reader").len(), 1);

    let mut refused = node.handle.subscribe("room:1");
    node.adapter.flush().await;
    drop(tasks);
    let other = Node::start(by_topic(&server.url()));
    eventually_async("the topic is subscribed", async || {
        other.handle.broadcast("room:1", "said", json!({})).expect("a broadcast");
        timeout(Duration::from_millis(50), refused.recv()).await.ok().map(drop)
    })
    .await;
}
