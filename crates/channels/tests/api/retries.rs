//! Tests that calls with the same `Idempotency-Key` send their messages once.

use wingbeat_channels::pubsub::Hub;
use wingbeat_testkit::eventually;

use super::batches::{KEPT, MIXED, PLAIN, batch, expect_batch, expect_nothing_more, node_of, with_history};
use super::*;
use crate::support::faulty_adapter::FaultyAdapter;

fn begin(node: &Node, key: &str, body: &Value) -> TcpStream {
    let headers = format!("{AUTHORIZATION}idempotency-key: {key}\r\nconnection: close\r\n");
    node.begin(&request("/api/batch", &headers, &body.to_string()))
}

fn call(node: &Node, key: &str, body: &Value) -> Value {
    outcome(&rest(begin(node, key, body)))
}

#[test]
fn calls_with_one_key_send_once_and_get_the_same_answer() {
    for node in [Node::start(with_history(config())), node_of(Hub::new().node("one"))] {
        let mut client = node.join(MIXED);
        for (key, topics) in [("a", PLAIN), ("b", PLAIN), ("c", KEPT), ("d", KEPT), ("e", MIXED)] {
            for stream in [(); 4].map(|()| begin(&node, key, &batch(topics, 3))) {
                assert_eq!(rest(stream).body, json!({ "sent": 3 }));
            }
            expect_batch(&mut client, topics, 3);
            assert_eq!(call(&node, key, &batch(topics, 2)), json!([422, "key_reused", "Idempotency-Key"]));
        }
        assert_eq!(node.handle.stats().broadcasts, 15);
        expect_nothing_more(&node, &mut [client]);
    }
}

#[test]
fn another_node_drops_a_retry_but_not_other_messages_with_its_key() {
    let hub = Hub::new();
    let nodes = ["one", "two", "three"].map(|name| node_of(hub.node(name)));
    let mut client = nodes[1].join(MIXED);
    for (node, count) in nodes.iter().zip([3, 3, 2]) {
        assert_eq!(call(node, "a", &batch(MIXED, count)), ok());
    }
    expect_batch(&mut client, MIXED, 3);
    expect_batch(&mut client, MIXED, 2);
    expect_nothing_more(&nodes[1], &mut [client]);
}

#[test]
fn retries_on_other_nodes_reach_each_client_once_wherever_the_first_attempt_has_come() {
    let hub = Hub::new();
    let first = FaultyAdapter::new(hub.node("one"));
    let nodes = [node_of(first.clone()), node_of(hub.node("two")), node_of(hub.node("three"))];
    let mut clients = nodes.each_ref().map(|node| node.join(MIXED));
    for reached in [&[][..], &["two"], &["three"], &["two", "three"]] {
        first.faults().reaches_only = Some(reached.iter().map(|name| (*name).to_owned()).collect());
        for (topics, count) in [(PLAIN, 1), (PLAIN, 3), (&PLAIN[..1], 3), (MIXED, 3)] {
            let key = format!("{reached:?} {topics:?} {count}");
            for node in &nodes {
                assert_eq!(call(node, &key, &batch(topics, count)), ok());
            }
            clients.iter_mut().for_each(|client| expect_batch(client, topics, count));
        }
    }
    expect_nothing_more(&nodes[1], &mut clients);
}

#[test]
fn attempts_that_run_at_once_on_several_nodes_are_delivered_once() {
    let hub = Hub::new();
    let nodes = ["one", "two", "three"].map(|name| node_of(hub.node(name)));
    let mut clients = nodes.each_ref().map(|node| node.join(MIXED));
    for round in 0..50 {
        let topics = [PLAIN, MIXED][round % 2];
        let attempts = [0, 1, 2, 0, 1, 2].map(|index| begin(&nodes[index], &round.to_string(), &batch(topics, 2)));
        for stream in attempts {
            assert_eq!(outcome(&rest(stream)), ok());
        }
        clients.iter_mut().for_each(|client| expect_batch(client, topics, 2));
    }
    expect_nothing_more(&nodes[0], &mut clients);
}

#[test]
fn only_the_same_key_with_the_same_messages_is_a_retry_in_a_plain_topic() {
    let hub = Hub::new();
    let nodes = ["one", "two"].map(|name| node_of(hub.node(name)));
    let mut clients = nodes.each_ref().map(|node| node.join(MIXED));
    for (node, key, count) in [(0, "a", 1), (1, "a", 2), (1, "b", 1)] {
        assert_eq!(call(&nodes[node], key, &batch(PLAIN, count)), ok());
        clients.iter_mut().for_each(|client| expect_batch(client, PLAIN, count));
    }
    expect_nothing_more(&nodes[0], &mut clients);
}

#[test]
fn a_node_without_histories_delivers_one_copy_of_a_retried_call() {
    let hub = Hub::new();
    let nodes = ["one", "two"].map(|name| node_of(hub.node(name)));
    let plain = Node::start(endpoint(config()).with_adapter(hub.node("plain")));
    eventually("the nodes know each other", || nodes.iter().all(|node| node.handle.stats().nodes == 3));
    let mut client = plain.join(MIXED);
    for node in &nodes {
        assert_eq!(call(node, "a", &batch(MIXED, 3)), ok());
    }
    expect_batch(&mut client, MIXED, 3);
    expect_nothing_more(&nodes[0], &mut [client]);
}

#[test]
fn a_failed_call_leaves_its_key_unused_and_a_sent_one_needs_no_broker() {
    for topics in [PLAIN, KEPT] {
        let broker = Broker::default();
        let node = node_of(broker.clone());
        let mut client = node.join(MIXED);
        for (is_away, status) in [(true, 503), (false, 200), (true, 200), (false, 200)] {
            broker.change(|state| state.is_away = is_away);
            assert_eq!(call(&node, "a", &batch(topics, 2))[0], status);
        }
        expect_batch(&mut client, topics, 2);
        expect_nothing_more(&node, &mut [client]);
    }
}

#[test]
fn a_retry_of_a_call_with_an_unknown_outcome_is_confirmed_only_by_the_broker() {
    let broker = Broker::default();
    let (node, body) = (node_of(broker.clone()), batch(MIXED, 3));
    let mut client = node.join(MIXED);
    broker.change(|state| state.is_full = true);
    let first = begin(&node, "a", &body);
    eventually("the batch is in the outbox", || node.handle.stats().broadcasts == 3);
    drop(first);
    broker.change(|state| state.is_away = true);
    assert_eq!(call(&node, "a", &body)[0], 503);
    broker.change(|state| (state.is_away, state.is_full) = (false, false));
    expect_batch(&mut client, MIXED, 3);
    eventually("the broker is available", || node.handle.is_broker_available());
    assert_eq!(call(&node, "a", &body), ok());
    expect_nothing_more(&node, &mut [client]);
}

#[test]
fn a_key_that_is_empty_too_long_or_there_twice_is_refused() {
    let node = Node::start(endpoint(config()));
    for key in ["", &"k".repeat(256), "a\r\nidempotency-key: b"] {
        assert_eq!(call(&node, key, &batch(PLAIN, 1)), json!([400, "invalid", "Idempotency-Key"]));
    }
}
