//! Tests routing by topic with real NATS servers.

use tokio::time::timeout;
use wingbeat_channels::pubsub::Adapter as _;
use wingbeat_channels::testing::adapter_suite;
use wingbeat_engine::testing::{
    Server, a_node_receives_only_its_topics, topics_are_subscribed_again, topics_keep_their_order_with_other_broadcasts,
};
use wingbeat_nats::{Nats, Routing};

use crate::access::RIGHTS;
use crate::node::{Node, TIMEOUT, eventually};

fn by_topic(url: &str) -> Nats {
    Nats::connect(url).with_routing(Routing::ByTopic)
}

#[tokio::test]
async fn it_does_what_every_adapter_must() {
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

#[tokio::test]
async fn a_refused_subscription_ends_the_connection_and_holds_up_no_join() {
    let Some(server) = Server::nats("max_subscriptions: 10") else { return };
    let node = Node::start(by_topic(&server.url()));
    assert!(node.adapter.is_connected());
    let topics = Vec::from_iter((0..10).map(|number| format!("room:{number}")));
    for subscribed in topics.iter().filter_map(|topic| node.adapter.subscribe(topic)) {
        timeout(TIMEOUT, subscribed).await.expect("a join goes on");
    }
    eventually("the node notices", async || (!node.adapter.is_connected()).then_some(())).await;
    topics.iter().for_each(|topic| node.adapter.unsubscribe(topic));
    eventually("the node is back", async || node.adapter.is_connected().then_some(())).await;
}
