//! Tests that the clients of a topic get a gap if a node gives up one of its broadcasts without telling the sender.

use std::sync::{Arc, Barrier};

use wingbeat_testkit::{Background, block_on, eventually};

use super::outages::{expect_gap, ready_node};
use super::*;
use crate::support::broker::Broker;

/// Connects a client to `chat:1`, and returns it with its position.
fn member(server: &TestServer) -> (Client, Value) {
    let mut client = server.connect("2.0.0");
    let at = join(&mut client, &json!({}))["at"].clone();
    (client, at)
}

/// Joins `chat:2`, which loses nothing, and returns the answer to `history`.
fn join_other(client: &mut Client, history: &Value) -> Value {
    client.send(&json!(["2", "2", "chat:2", "phx_join", { "phx_history": history }]).to_string());
    client.expect(&[r#"["2","2","chat:2","phx_reply",{"response":{},"status":"ok"}]"#]);
    read::<[Value; 5]>(&client.recv())[4].clone()
}

#[test]
fn an_entry_that_the_broker_rejects_is_a_gap_in_its_topic_on_every_node() {
    let broker = Broker::default();
    broker.change(|state| state.max_entry_bytes = Some(1_000));
    let nodes = [ready_node(&broker), ready_node(&broker)];
    let mut members = nodes.each_ref().map(member);
    let mut bystander = nodes[1].connect("2.0.0");
    join_other(&mut bystander, &json!({}));

    nodes[0].handle.broadcast("chat:1", "said", json!({ "text": "x".repeat(1_000) })).expect("it is queued");
    members.iter_mut().for_each(|(client, _)| expect_gap(client));
    nodes[0].say(1);
    let after_gap = members.each_mut().map(|(client, _)| said(client).0);
    nodes[0].handle.broadcast("chat:2", "said", json!({})).expect("it is queued");
    assert_eq!(read::<[Value; 5]>(&bystander.recv())[3], "said");

    let (_, before) = &members[0];
    for server in nodes.iter().chain([&ready_node(&broker)]) {
        assert_eq!(join(&mut server.connect("2.0.0"), &json!({ "at": before }))["state"], "gap");
        assert_eq!(join(&mut server.connect("2.0.0"), &json!({ "at": after_gap[0] }))["state"], "recovered");
        assert_eq!(join_other(&mut server.connect("2.0.0"), &json!({ "at": before }))["state"], "recovered");
    }
}

#[test]
fn a_full_outbox_causes_a_gap_only_if_the_sender_gets_no_error() {
    let broker = Broker::default();
    let nodes = [ready_node(&broker), ready_node(&broker)];
    let [(mut sender, _), (mut other, _)] = nodes.each_ref().map(member);
    let mut bystander = nodes[1].connect("2.0.0");
    join_other(&mut bystander, &json!({}));

    broker.change(|state| state.is_full = true);
    for bytes in [500_000, 1_000, 0] {
        while nodes[0].handle.broadcast("chat:busy", "said", Payload::Binary(vec![0; bytes].into())).is_ok() {}
    }
    nodes[0].handle.broadcast("chat:2", "said", json!({ "text": "x".repeat(600_000) })).expect_err("it is full");
    sender.send(&json!(["1", "2", "chat:1", "said", { "text": "x".repeat(600_000) }]).to_string());
    sender.expect(&[r#"["1","2","chat:1","phx_reply",{"response":{},"status":"ok"}]"#]);
    broker.change(|state| state.is_full = false);

    expect_gap(&mut sender);
    expect_gap(&mut other);
    eventually("the outbox has space", || {
        block_on(nodes[0].handle.broadcast_confirmed("chat:2", "said", json!({}))).ok()
    });
    assert_eq!(read::<[Value; 5]>(&bystander.recv())[3], "said");
}

#[test]
fn a_full_queue_of_a_single_node_is_a_gap_each_time() {
    let mut config = Config::new().with_threads(2);
    config.transport = config.transport.with_memory_bytes(64 << 20);
    let endpoint = Endpoint::new(config).socket::<User>("/socket").with_history("chat:*", History::new());
    let handle = endpoint.handle();
    // Behind axum, each new client is on the next worker.
    let (router, running) = endpoint.attach(axum::Router::new()).expect("workers");
    let running = Started::in_real_time(running);
    let (address, _axum) =
        Background::listen(|listener| async { axum::serve(listener, router).await.expect("it serves") });
    let connect = || Client::connect(address, "/socket/websocket?vsn=2.0.0");
    let (mut sender, mut stuck) = (connect(), connect());
    let before = join(&mut sender, &json!({}))["at"].clone();
    join(&mut stuck, &json!({}));
    // The channel of `stuck` is deaf to the broadcasts that fill its worker's queue.
    stuck.send(r#"["2","2","chat:busy","phx_join",{}]"#);
    stuck.expect(&[r#"["2","2","chat:busy","phx_reply",{"response":{},"status":"ok"}]"#]);

    for _ in 0..2 {
        let (workers, gate) = (running.workers(), Arc::new(Barrier::new(2)));
        let busy = gate.clone();
        let block = move |_: &mut _| (0..2).for_each(|_| _ = busy.wait());
        workers.run(workers.ids().last().expect("a worker"), block).expect("space");
        gate.wait();
        while handle.broadcast("chat:busy", "secret", Payload::Binary(vec![0; 100_000].into())).is_ok() {}
        sender.send(r#"["1","2","chat:1","said",{"n":1}]"#);
        sender.expect(&[r#"["1","2","chat:1","phx_reply",{"response":{},"status":"ok"}]"#]);
        expect_gap(&mut sender);
        gate.wait();
        expect_gap(&mut stuck);
    }
    assert_eq!(join(&mut connect(), &json!({ "at": before }))["state"], "gap");
    assert_eq!(join_other(&mut connect(), &json!({ "at": before }))["state"], "recovered");
}
