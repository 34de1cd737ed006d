//! Tests that a batch is sent whole and in order, or not at all, whatever fails.

use std::net::Shutdown;
use std::sync::mpsc::Sender;

use wingbeat_channels::pubsub::{Adapter, Hub};
use wingbeat_channels::{History, LongPollOptions, MountOptions, Payload};
use wingbeat_testkit::{block_on, eventually};
use wingbeat_transport::Drain;
use wingbeat_transport::hooks::set_max_inbox_commands;

use super::*;
use crate::support::poller::Poller;

pub(super) const PLAIN: &[&str] = &["room:a", "room:b"];
pub(super) const KEPT: &[&str] = &["room:kept"];
pub(super) const MIXED: &[&str] = &["room:a", "room:kept", "room:b"];

pub(super) fn with_history(config: Config) -> Endpoint<App> {
    endpoint(config).with_history("room:kept*", History::new().without_events(&["typing"]))
}

pub(super) fn node_of(adapter: impl Adapter) -> Node {
    let node = Node::start(with_history(config()).with_adapter(adapter));
    block_on(node.handle.ready());
    node
}

/// `count` messages that go to `topics` in turn.
pub(super) fn batch(topics: &[&str], count: usize) -> Value {
    json!({ "messages": (0..count).map(|n| message(topics[n % topics.len()], n)).collect::<Vec<_>>() })
}

#[track_caller]
pub(super) fn expect_batch(client: &mut Client, topics: &[&str], count: usize) {
    for n in 0..count {
        client.expect(&[&format!(r#"[null,null,"{}","said",{{"n":{n}}}]"#, topics[n % topics.len()])]);
    }
}

/// Checks that nothing else was sent: the next message that `clients` get is a new broadcast, both in a topic without a
/// history and in a topic with one.
#[track_caller]
pub(super) fn expect_nothing_more(node: &Node, clients: &mut [Client]) {
    for topic in ["room:a", "room:kept"] {
        assert_eq!(outcome(&node.post("/api/broadcast", &message(topic, 9_999))), ok());
        clients
            .iter_mut()
            .for_each(|client| client.expect(&[&format!(r#"[null,null,"{topic}","said",{{"n":9999}}]"#)]));
    }
}

#[track_caller]
fn expect_unavailable(answer: &Answer) {
    assert_eq!(outcome(answer), json!([503, "unavailable", null]));
    assert!(answer.head.contains("retry-after: 1") && answer.body.to_string().contains("nothing was sent"));
}

/// Stops the last worker until the returned sender is dropped.
fn stop_worker(node: &Node) -> Sender<()> {
    let (workers, (resume, resumed), (stopped, has_stopped)) = (node.running.workers(), channel(), channel());
    let stop = move |_: &mut _| {
        stopped.send(()).expect("the test waits");
        let _ = resumed.recv();
    };
    workers.run(workers.ids().last().expect("a worker"), stop).expect("space");
    has_stopped.recv().expect("the worker runs the job");
    resume
}

#[test]
fn a_batch_keeps_its_order_on_one_node_and_on_two() {
    let hub = Hub::new();
    for nodes in [vec![Node::start(with_history(config()))], vec![node_of(hub.node("one")), node_of(hub.node("two"))]] {
        let mut clients: Vec<_> = nodes.iter().flat_map(|node| [node.join(MIXED), node.join(MIXED)]).collect();
        for topics in [PLAIN, KEPT, MIXED] {
            assert_eq!(nodes[0].post("/api/batch", &batch(topics, 1_000)).body, json!({ "sent": 1_000 }));
            clients.iter_mut().for_each(|client| expect_batch(client, topics, 1_000));
        }
        expect_nothing_more(&nodes[0], &mut clients);
        assert_eq!(nodes[0].handle.stats().broadcasts, 3_002);
    }
}

#[test]
fn a_long_poll_client_that_falls_behind_gets_all_batches() {
    let options = MountOptions::default().with_longpoll(LongPollOptions::new());
    let node = Node::start(endpoint(config()).socket_with::<RoomSocket>("/polled", options));
    let poller = Poller::open(node.address, "/polled/longpoll?vsn=2.0.0");
    poller.join("room:a");
    let mut stays = node.join(&["room:a"]);
    for _ in 0..3 {
        assert_eq!(outcome(&node.post("/api/batch", &batch(&["room:a"], 1_000))), ok());
        expect_batch(&mut stays, &["room:a"], 1_000);
    }
    let mut count = 0;
    while count < 3_000 {
        let answer = poller.poll();
        assert_eq!(answer.status(), 200, "after {count} messages");
        for message in answer.messages() {
            assert_eq!(message, format!(r#"[null,null,"room:a","said",{{"n":{}}}]"#, count % 1_000));
            count += 1;
        }
    }
}

#[test]
fn a_history_keeps_only_its_own_part_of_a_batch() {
    let hub = Hub::new();
    for node in [Node::start(with_history(config())), node_of(hub.node("one"))] {
        let mut client = node.join(MIXED);
        let mut batch = batch(&["room:a", "room:kept"], 4);
        batch["messages"][3]["event"] = json!("typing");
        assert_eq!(outcome(&node.post("/api/batch", &batch)), ok());
        (0..4).for_each(|_| drop(client.recv()));
        assert_eq!(["room:a", "room:kept"].map(|topic| node.handle.history(topic).len()), [0, 1]);
    }
}

#[test]
fn a_client_with_positions_comes_back_to_the_kept_part_of_a_batch() {
    let hub = Hub::new();
    let (one, two) = (node_of(hub.node("one")), node_of(hub.node("two")));
    let join = |history: Value| {
        let mut client = two.join(&["room:a"]);
        client.send(&json!(["2", "2", "room:kept", "phx_join", { "phx_history": history }]).to_string());
        client.recv();
        let answer: Value = serde_json::from_str(&client.recv()).expect("JSON");
        (client, answer[4].clone())
    };
    let (mut client, _) = join(json!({}));
    assert_eq!(outcome(&one.post("/api/batch", &batch(&["room:a", "room:kept"], 6))), ok());
    expect_batch(&mut client, PLAIN, 1);
    let kept: Value = serde_json::from_str(&client.recv()).expect("JSON");
    let (mut client, answer) = join(json!({ "at": kept[1] }));
    assert_eq!((&answer["state"], &answer["missed"]), (&json!("recovered"), &json!(2)));
    assert!(client.recv().ends_with(r#"{"n":3}]"#) && client.recv().ends_with(r#"{"n":5}]"#));
}

#[test]
fn one_invalid_message_stops_all() {
    let node = Node::start(with_history(config()));
    let client = node.join(MIXED);
    let mut wrong = batch(MIXED, 5);
    wrong["messages"][4]["event"] = json!("phx_close");
    assert_eq!(outcome(&node.post("/api/batch", &wrong)), json!([400, "invalid", "messages[4].event"]));
    assert_eq!(outcome(&node.post("/api/batch", &batch(MIXED, 1_001))), json!([413, "too_large", "messages"]));
    expect_nothing_more(&node, &mut [client]);
}

#[test]
fn an_inbox_with_little_space_takes_all_and_a_full_one_stops_all() {
    let mut config = config();
    set_max_inbox_commands(&mut config.transport, 200);
    let node = Node::start(with_history(config));
    let mut clients = [(); 2].map(|()| node.join(MIXED));
    let stopped = stop_worker(&node);
    assert_eq!(outcome(&node.post("/api/batch", &batch(MIXED, 600))), ok());
    expect_batch(&mut clients[0], MIXED, 600);
    [PLAIN, KEPT].into_iter().for_each(|topics| expect_unavailable(&node.post("/api/batch", &batch(topics, 2))));
    drop(stopped);
    expect_batch(&mut clients[1], MIXED, 600);
    expect_nothing_more(&node, &mut clients);
}

#[test]
fn a_queue_of_the_history_with_little_space_takes_all_and_a_full_one_stops_all() {
    let node = Node::start(with_history(config()));
    let mut clients = [(); 2].map(|()| node.join(MIXED));
    let stopped = stop_worker(&node);
    // Put a message into the history queue of the stopped worker. A queue that is not empty also gets the messages of
    // topics in which its worker has no member.
    node.handle.broadcast("room:kept", "said", json!({ "n": 0 })).expect("space");
    expect_batch(&mut clients[0], KEPT, 1);
    // Almost fill the queue, which holds 128 MiB. This topic has no member, so the bytes are never copied or touched.
    let almost_all = Payload::Binary(vec![0; (128 << 20) - 2000].into());
    node.handle.broadcast("room:kept:other", "e", almost_all).expect("space");
    assert_eq!(outcome(&node.post("/api/batch", &batch(MIXED, 60))), ok());
    expect_unavailable(&node.post("/api/batch", &batch(MIXED, 2)));
    drop(stopped);
    expect_batch(&mut clients[1], KEPT, 1);
    clients.iter_mut().for_each(|client| expect_batch(client, MIXED, 60));
    expect_nothing_more(&node, &mut clients);
}

#[test]
fn a_queue_of_the_adapter_with_little_space_takes_all_and_a_full_one_stops_all() {
    let broker = Broker::default();
    let node = node_of(broker.clone());
    let mut client = node.join(MIXED);
    broker.change(|state| state.room = Some(1));
    assert_eq!(outcome(&node.post("/api/batch", &batch(PLAIN, 5))), ok());
    expect_unavailable(&node.post("/api/batch", &batch(PLAIN, 5)));
    broker.change(|state| state.room = None);
    expect_batch(&mut client, PLAIN, 5);
    expect_nothing_more(&node, &mut [client]);
}

#[test]
fn nothing_is_sent_while_the_broker_is_away_or_refuses_the_log() {
    let broker = Broker::default();
    let node = node_of(broker.clone());
    let client = node.join(MIXED);
    broker.change(|state| state.is_away = true);
    [PLAIN, KEPT, MIXED].into_iter().for_each(|topics| expect_unavailable(&node.post("/api/batch", &batch(topics, 3))));
    assert_eq!(outcome(&node.post("/api/disconnect", &json!({ "id": "users:8" }))), json!([503, "unavailable", null]));
    broker.change(|state| (state.is_away, state.is_full) = (false, true));
    node.handle.broadcast("room:kept:other", "e", json!({})).expect("it waits in the outbox");
    eventually("the node notices", || !node.handle.is_broker_available());
    let refused = node.post("/api/batch", &batch(MIXED, 3));
    expect_unavailable(&refused);
    assert!(refused.body.to_string().contains("the broker refuses the shared log"), "{}", refused.body);
    broker.change(|state| state.is_full = false);
    eventually("the node notices", || node.handle.is_broker_available());
    expect_nothing_more(&node, &mut [client]);
}

#[test]
fn a_batch_that_is_too_large_for_the_broker_is_not_sent() {
    let options = ApiOptions::new().with_key(KEY).with_max_body_bytes(2 << 20);
    let endpoint = without_api(config()).with_api(options).with_history("room:kept", History::new());
    let node = Node::start(endpoint.with_adapter(Hub::new().node("one")));
    block_on(node.handle.ready());
    let client = node.join(MIXED);
    for topics in [PLAIN, MIXED] {
        let mut batch = batch(topics, 3);
        (1..3).for_each(|n| batch["messages"][n]["payload"]["pad"] = json!("x".repeat(600 << 10)));
        assert_eq!(outcome(&node.post("/api/batch", &batch)), json!([413, "too_large", "body"]));
    }
    expect_nothing_more(&node, &mut [client]);
}

/// Sends a batch that is larger than an ordinary entry of the shared log. Returns while the batch waits for the broker.
fn begin_unconfirmed(node: &Node, broker: &Broker) -> TcpStream {
    broker.change(|state| state.is_full = true);
    let mut batch = batch(MIXED, 5);
    for n in 3..5 {
        batch["messages"][n] = json!({ "topic": "other", "event": "e", "payload": { "pad": "x".repeat(200 << 10) } });
    }
    let stream =
        node.begin(&request("/api/batch", &format!("{AUTHORIZATION}connection: close\r\n"), &batch.to_string()));
    eventually("the batch is in the outbox", || node.handle.stats().broadcasts == 5);
    stream
}

#[test]
fn a_caller_that_hangs_up_sends_nothing_before_the_end_of_its_body_and_all_after_it() {
    let broker = Broker::default();
    let node = node_of(broker.clone());
    let mut client = node.join(MIXED);
    // The caller sends all of the body except for a final space, so the JSON itself is complete.
    let cut = node.begin(request("/api/batch", AUTHORIZATION, &format!("{} ", batch(PLAIN, 3))).trim_end());
    cut.shutdown(Shutdown::Write).expect("a connection");
    (&cut).read_to_end(&mut Vec::new()).expect("the server closes");

    let waiting = begin_unconfirmed(&node, &broker);
    waiting.shutdown(Shutdown::Write).expect("a connection");
    assert_eq!((&waiting).read_to_end(&mut Vec::new()).expect("the server closes"), 0, "there is no confirmation yet");
    broker.change(|state| state.is_full = false);
    expect_batch(&mut client, MIXED, 3);
    broker.change(|state| assert!(state.entries.iter().any(|entry| entry.len() > 400 << 10), "one entry has all"));
    eventually("the broker is available", || node.handle.is_broker_available());
    expect_nothing_more(&node, &mut [client]);
}

#[test]
fn without_a_confirmation_the_answer_says_that_the_outcome_is_unknown() {
    let broker = Broker::default();
    let node = node_of(broker.clone());
    let waiting = begin_unconfirmed(&node, &broker);
    broker.shutdown();
    assert_eq!(outcome(&rest(waiting)), json!([504, "unconfirmed", null]));
}

#[test]
fn a_node_that_has_shut_down_sends_nothing_to_the_others() {
    let hub = Hub::new();
    let (mut one, two) = (node_of(hub.node("one")), node_of(hub.node("two")));
    let (client, body) = (two.join(MIXED), batch(PLAIN, 3).to_string());
    let headers = format!("{AUTHORIZATION}connection: close\r\nexpect: 100-continue\r\n");
    let mut begun = one.begin(&request("/api/batch", &headers, &body).replace(&body, ""));
    begun.read_exact(&mut [0; 25]).expect("100 Continue");
    block_on(one.running.drain(Drain::default()));
    begun.write_all(body.as_bytes()).expect("it reads");
    expect_unavailable(&rest(begun));
    assert!(one.post("/api/batch", &batch(MIXED, 3)).head.starts_with("http/1.1 503"));
    expect_nothing_more(&two, &mut [client]);
}

#[test]
fn kick_disconnect_and_presence_reach_the_other_node() {
    let hub = Hub::new();
    let (one, two) = (node_of(hub.node("one")), node_of(hub.node("two")));
    let mut client = two.join(PLAIN);
    let _tracked = two.handle.track("room:a", "ada", json!({})).expect("space");
    eventually("the presence arrives", || one.get("/api/presence?topic=room:a").body["presences"]["ada"].is_object());
    assert!(client.recv().contains("presence_diff"));
    assert_eq!(outcome(&one.post("/api/kick", &json!({ "id": "users:7", "topic": "room:b" }))), ok());
    assert!(client.recv().contains(r#""room:b","phx_close""#));
    assert_eq!(outcome(&one.post("/api/disconnect", &json!({ "id": "users:7" }))), ok());
    assert_eq!(client.recv_close().code(), CloseCode::GOING_AWAY);
}
