//! Tests of an adapter's shared log: all nodes get the same order, and nodes that start late get the old messages.

use serde_json::json;

use super::expectation::{expect_eq, expect_ok, expect_sent, expect_sequence, in_time};
use super::{Adapter, Subscription, SuiteNode, next_number};
use crate::history::History;

const TOPIC: &str = "log:1";

/// How many messages each node sends. The messages of all three nodes fit into a history, and into the queue of a
/// subscription.
const COUNT: usize = 300;

async fn start<A: Adapter>(connect: &impl AsyncFn(&str, &str) -> A, case: &str, name: &str) -> SuiteNode<A> {
    let history = History::new().with_max_messages(3 * COUNT);
    let node =
        SuiteNode::start_with(connect(case, name).await, name, 2, |endpoint| endpoint.with_history("log:*", history));
    in_time(format!("node {name} to read the shared log to its end"), node.handle.ready()).await;
    node
}

async fn hear(subscription: &mut Subscription, who: &str, count: usize) -> Vec<usize> {
    let mut heard = Vec::new();
    while heard.len() < count {
        heard.push(next_number(subscription, who).await);
    }
    heard
}

/// All nodes get the broadcasts in the same order, even if all of them send at once.
pub(super) async fn all_hear_one_order<A: Adapter>(connect: &impl AsyncFn(&str, &str) -> A) {
    let nodes = [start(connect, "one", "a").await, start(connect, "one", "b").await, start(connect, "one", "c").await];
    let mut subscriptions = nodes.each_ref().map(|node| node.handle.subscribe(TOPIC));
    for number in 0..COUNT {
        for (index, node) in nodes.iter().enumerate() {
            let said = node.handle.broadcast(TOPIC, "said", json!({ "n": index * COUNT + number }));
            expect_ok(format!("node {} to accept a broadcast", node.name), said);
        }
    }
    let expected = hear(&mut subscriptions[0], "a", 3 * COUNT).await;
    for (subscription, node) in subscriptions[1..].iter_mut().zip(&nodes[1..]) {
        let heard = hear(subscription, &node.name, 3 * COUNT).await;
        let rule = format!("node {} must read the shared log in the same order as node a", node.name);
        expect_sequence(rule, &expected, &heard);
    }
    for (index, node) in nodes.iter().enumerate() {
        let own = expected.iter().copied().filter(|number| number / COUNT == index);
        let rule = format!("the shared log must have the broadcasts of node {} once and in order", node.name);
        expect_sequence(rule, &Vec::from_iter(index * COUNT..(index + 1) * COUNT), &Vec::from_iter(own));
    }
}

/// A node that starts later gets all confirmed messages.
pub(super) async fn late_nodes_get_old_messages<A: Adapter>(connect: &impl AsyncFn(&str, &str) -> A) {
    let first = start(connect, "late", "a").await;
    for number in 0..10 {
        let expected = "the shared log to confirm a broadcast";
        let said = first.handle.broadcast_confirmed(TOPIC, "said", json!({ "n": number }));
        expect_ok(expected, in_time(expected, said).await);
    }
    let late = start(connect, "late", "b").await;
    let numbers = |node: &SuiteNode<A>| -> Vec<String> {
        let history = node.handle.history(TOPIC);
        history.iter().map(|broadcast| broadcast.payload().as_json().unwrap_or_default().to_owned()).collect()
    };
    let expected: Vec<_> = (0..10).map(|number| format!(r#"{{"n":{number}}}"#)).collect();
    expect_eq("the history of a node that has started late", expected, numbers(&late));
    // The subscription does not get the old messages.
    let mut subscription = late.handle.subscribe(TOPIC);
    expect_sent(first.handle.broadcast(TOPIC, "said", json!({ "n": 10 })));
    expect_eq("the first broadcast on a node that has started late", 10, next_number(&mut subscription, "b").await);
}
