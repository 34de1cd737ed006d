//! Tests nodes that start late, and nodes whose histories differ.

use wingbeat_testkit::{block_on, eventually};

use super::*;
use crate::support::faulty_adapter::{FaultyAdapter, Scope};

/// The log of these histories has the smallest size, 8 MiB.
const SMALL: History = History::new().with_max_bytes(1 << 20);

fn start(hub: &Hub, name: &str, histories: &[(&str, History)]) -> TestServer {
    start_with(hub.node(name), histories)
}

fn start_with(adapter: impl Adapter, histories: &[(&str, History)]) -> TestServer {
    let add = |endpoint: Endpoint, (pattern, history): &(&str, History)| endpoint.with_history(pattern, *history);
    let endpoint = histories.iter().fold(endpoint().with_adapter(adapter), add);
    let server = TestServer {
        handle: endpoint.handle(),
        running: Started::in_real_time(endpoint.start(not_found()).expect("a port")),
    };
    eventually("the node is ready", || server.handle.is_ready().then_some(()));
    server
}

fn until_it_knows(server: &TestServer, nodes: u64) {
    eventually("the nodes know each other", || (server.handle.stats().nodes == nodes).then_some(()));
}

/// Sends this many MiB to another topic, no faster than all `nodes` read them.
fn flood(nodes: &[&TestServer], mebibytes: usize) {
    let mut subscriptions = Vec::from_iter(nodes.iter().map(|node| node.handle.subscribe("chat:busy")));
    block_on(async {
        for _ in 0..4 * mebibytes {
            let payload = Payload::Binary(vec![0; 256 << 10].into());
            nodes[0].handle.broadcast_confirmed("chat:busy", "said", payload).await.expect("a confirmation");
            for subscription in &mut subscriptions {
                subscription.recv().await.expect("not ended").expect("no lag");
            }
        }
    });
}

/// The state and the numbers of the messages that a client with this position gets.
fn recover(server: &TestServer, at: &Value) -> (Value, Vec<u64>) {
    let mut client = server.connect("2.0.0");
    let told = join(&mut client, &json!({ "at": at }));
    (told["state"].clone(), (0..told["missed"].as_u64().expect("a number")).map(|_| said(&mut client).1).collect())
}

#[test]
fn a_quiet_topic_outlives_its_nodes_beside_a_busy_one_also_if_its_history_changes() {
    let (hub, one_of_a_kind) = (Hub::new(), SMALL.with_max_messages(1));
    let old = start(&hub, "old", &[("chat:busy", one_of_a_kind), ("chat:*", SMALL)]);
    let at = position(&old);
    (1..=3).for_each(|number| old.say(number));
    flood(&[&old], 24);
    drop(old);
    let changed = SMALL.with_max_messages(500).without_events(&["typing"]);
    let new = start(&hub, "new", &[("plain:*", SMALL), ("chat:busy", one_of_a_kind), ("chat:*", changed)]);
    assert_eq!(recover(&new, &at), (json!("recovered"), vec![1, 2, 3]));
}

#[test]
fn a_node_with_lower_limits_does_not_cut_the_log_of_the_others() {
    let (hub, large) = (Hub::new(), [("chat:*", History::new())]);
    let old = start(&hub, "old", &large);
    let at = position(&old);
    old.say(1);
    block_on(old.handle.flush());
    drop(old);
    flood(&[&start(&hub, "small", &[("chat:*", SMALL)])], 12);
    assert_eq!(recover(&start(&hub, "new", &large), &at), (json!("recovered"), vec![1]));
}

#[test]
fn a_broadcast_through_a_node_without_the_history_is_a_gap_only_for_clients_that_were_away() {
    let hub = Hub::new();
    let (keeper, other) = (start(&hub, "keeper", &[("chat:*", SMALL)]), start(&hub, "other", &[]));
    let mut connected = keeper.connect("2.0.0");
    join(&mut connected, &json!({}));
    keeper.say(0);
    let at = said(&mut connected).0.into();
    other.say(1);
    connected.expect(&[r#"[null,null,"chat:1","said",{"n":1}]"#]);
    assert_eq!(recover(&keeper, &at).0, "gap");
    let late = start(&hub, "late", &[("chat:*", SMALL)]);
    eventually("the log has the gap", || (recover(&late, &at).0 == "gap").then_some(()));
    assert_eq!([&keeper, &late].map(|node| node.handle.history("chat:1").len()), [1, 1]);
    keeper.say(2);
    assert_eq!(said(&mut connected).1, 2);
    eventually("a later position recovers", || (recover(&late, &position(&late)).0 == "recovered").then_some(()));
}

#[test]
fn a_broadcast_while_no_node_with_the_history_runs_is_a_gap() {
    let hub = Hub::new();
    let old = start(&hub, "old", &[("chat:*", SMALL)]);
    let (at, other) = (position(&old), start(&hub, "other", &[("chat:vip", SMALL)]));
    drop(old);
    other.say(1);
    let new = start(&hub, "new", &[("chat:*", SMALL)]);
    until_it_knows(&new, 2);
    assert_eq!(recover(&new, &at).0, "gap");
}

#[test]
fn all_clients_get_a_gap_if_their_node_could_not_hear_a_node_without_the_history() {
    let hub = Hub::new();
    let [to_keeper, to_other] = ["keeper", "other"].map(|name| FaultyAdapter::new(hub.node(name)));
    to_other.faults().scope = Scope::Broadcasts;
    to_other.faults().is_mute = true;
    let (keeper, _third) =
        (start_with(to_keeper.clone(), &[("chat:*", SMALL)]), start(&hub, "third", &[("chat:*", SMALL)]));
    let reconnect = || to_keeper.inbound().handle_reconnected();
    let mut connected = keeper.connect("2.0.0");
    join(&mut connected, &json!({}));
    let _other = start_with(to_other.clone(), &[]);
    // The node `keeper` has the history. In the first round, it learns of the other node only from that node's answer
    // after the reconnect. In the second round, it knows the other node already.
    for is_mute in [false, true] {
        to_other.faults().is_mute = is_mute;
        let at = position(&keeper);
        reconnect();
        super::outages::expect_gap(&mut connected);
        assert_eq!(recover(&keeper, &at).0, "gap");
    }
}

#[test]
fn an_event_that_a_node_leaves_out_is_no_gap_on_that_node() {
    let hub = Hub::new();
    let mut old = start(&hub, "old", &[("chat:*", SMALL)]);
    let new = start(&hub, "new", &[("chat:*", SMALL.without_events(&["typing"]))]);
    until_it_knows(&new, 2);
    let at = position(&old);
    new.handle.broadcast("chat:1", "typing", json!({})).expect("a broadcast");
    assert_eq!(recover(&old, &at).0, "gap");
    block_on(old.running.drain(wingbeat_transport::Drain::default()));
    new.say(1);
    eventually("the node has read its message", || new.handle.history("chat:1").pop());
    assert_eq!(recover(&new, &at), (json!("recovered"), vec![1]));
}

#[test]
fn a_direct_broadcast_of_a_node_with_the_history_is_no_gap() {
    let hub = Hub::new();
    let [one, other] = ["one", "other"].map(|name| start(&hub, name, &[("chat:*", SMALL)]));
    let at = position(&one);
    other.handle.direct_broadcast("one", "chat:1", "said", json!({})).expect("a broadcast");
    assert_eq!(recover(&one, &at), (json!("recovered"), vec![]));
}

#[test]
fn clients_of_nodes_without_the_history_get_each_broadcast_once() {
    let hub = Hub::new();
    let keeper = start(&hub, "keeper", &[("chat:*", SMALL)]);
    let others = [start(&hub, "without a log", &[]), start(&hub, "with a log", &[("plain:*", SMALL)])];
    until_it_knows(&keeper, 3);
    let mut clients = others.each_ref().map(|other| other.connect("2.0.0"));
    clients.iter_mut().for_each(|client| assert_eq!(join(client, &json!({}))["kept"], false));
    (1..=2).for_each(|number| keeper.say(number));
    for client in &mut clients {
        client.expect(&[r#"[null,null,"chat:1","said",{"n":1}]"#, r#"[null,null,"chat:1","said",{"n":2}]"#]);
    }
}

#[test]
fn a_node_counts_the_others_until_they_shut_down() {
    let hub = Hub::new();
    let [one, mut other] = ["one", "other"].map(|name| start(&hub, name, &[]));
    [&one, &other].into_iter().for_each(|node| until_it_knows(node, 2));
    block_on(other.running.drain(wingbeat_transport::Drain::default()));
    assert_eq!(one.handle.stats().nodes, 1);
}
