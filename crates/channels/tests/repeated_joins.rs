//! Tests the second join of a joined topic, with which Wingbeat's clients let one more part of a page share the topic.

use std::time::Duration;

use serde_json::{Value, json};
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, EndpointHandle, Joined, Outcome, Params, Payload, RawEvent,
    Refusal, Routes, Socket, Topic, not_found,
};
use wingbeat_testkit::{block_on, eventually};

use crate::support::{Client, Started, TestServer, serve};

const OURS: &str = "/ws/7/websocket?vsn=2.0.0&phx_history=1";
const NEWS: &str = r#"[null,null,"room:slow","news",{}]"#;
const NEW_REPLY: &str = r#"["2","2","room:slow","phx_reply",{"response":{},"status":"ok"}]"#;
const OLD_CLOSE: &str = r#"["1","1","room:slow","phx_close",{}]"#;

/// Returns a member of `room:slow` whose second join waits at the gate.
fn rejoining(server: &TestServer, target: &str) -> Client {
    let mut client = server.connect_to(target);
    server.open_gate(1);
    client.join("1", "room:slow");
    client.check(r#"["2","2","room:slow","phx_join",{}]"#, &[]);
    client
}

fn members(handle: &EndpointHandle) -> usize {
    let topics = block_on(handle.list());
    topics.iter().filter(|listed| listed.topic.as_str() != "users:7").map(|topic| topic.members).sum()
}

fn announce(server: &TestServer) {
    server.handle.broadcast("room:slow", "news", json!({})).expect("the workers live");
}

#[test]
fn each_broadcast_arrives_once_while_the_second_join_waits_and_after_it() {
    let server = serve();
    let mut client = rejoining(&server, OURS);
    announce(&server);
    client.expect(&[NEWS]);
    server.open_gate(1);
    client.expect(&[r#"["1",null,"room:slow","phx_handover",{}]"#, NEW_REPLY, OLD_CLOSE]);
    announce(&server);
    client.expect(&[NEWS]);
    client.expect_silence();
}

#[test]
fn there_is_no_handover_for_other_clients_or_from_a_channel_whose_callback_waits() {
    let server = serve();
    let mut client = rejoining(&server, "/socket/websocket?vsn=2.0.0");
    server.open_gate(1);
    client.expect(&[NEW_REPLY, OLD_CLOSE]);

    let mut client = server.connect_to(OURS);
    server.open_gate(1);
    client.join("1", "room:slow");
    client.check(r#"["1","3","room:slow","slow_echo",{}]"#, &[]);
    client.check(r#"["2","2","room:slow","phx_join",{"fast":1}]"#, &[]);
    server.open_gate(1);
    client.expect(&[NEW_REPLY, OLD_CLOSE]);
}

#[test]
fn a_kick_or_a_lost_connection_during_the_second_join_ends_the_old_membership() {
    let server = serve();
    let mut client = rejoining(&server, OURS);
    assert_eq!(members(&server.handle), 1);
    server.handle.kick("users:7", "room:slow").expect("the workers live");
    while client.recv() != r#"["2","2","room:slow","phx_close",{}]"# {}
    announce(&server);
    client.expect_silence();
    assert_eq!(members(&server.handle), 0);

    let server = serve();
    drop(rejoining(&server, OURS));
    eventually("the topic is empty", || members(&server.handle) == 0);
}

struct Visitor;

impl Socket for Visitor {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Hall>("hall");
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

/// Lists the client under the name in its join, and rejects a join without one.
struct Hall;

impl Channel for Hall {
    type Socket = Visitor;
    type In = RawEvent;

    async fn join(_: &Topic, payload: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        let name: Option<String> = payload.parse()?;
        cx.join_presence(name.ok_or_else(Refusal::plain)?, json!({})).await?;
        Ok(Self.into())
    }

    async fn handle_in(&mut self, _: RawEvent, _: &mut Context<Self>) -> Outcome {
        panic!("no push reaches this channel")
    }
}

/// Reads up to the next `event`, and returns its payload.
fn payload_of(client: &mut Client, event: &str) -> Value {
    loop {
        let mut message: Value = serde_json::from_str(&client.recv()).expect("JSON");
        if message[3] == event {
            return message[4].take();
        }
    }
}

#[test]
fn the_presence_continues_unless_the_second_join_is_rejected() {
    let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
    let endpoint = Endpoint::new(config).socket::<Visitor>("/socket");
    let handle = endpoint.handle();
    let running = Started::of(endpoint.start(not_found()).expect("a loopback port"));
    let mut client = Client::connect(running.local_addr(), "/socket/websocket?vsn=2.0.0&phx_history=1");
    let [first, second] = ["1", "2"].map(|join_ref| {
        client.send(&json!([join_ref, join_ref, "hall", "phx_join", "ann"]).to_string());
        running.clock().advance(Duration::from_secs(5));
        payload_of(&mut client, "presence_state")
    });
    assert_eq!(first["ann"]["metas"].as_array().map(Vec::len), Some(1));
    assert_eq!(first, second, "the meta keeps its ref");

    client.send(r#"["3","3","hall","phx_join",null]"#);
    assert_eq!(payload_of(&mut client, "phx_reply")["status"], "error");
    running.clock().advance_until("the presence has ended", || handle.presence_count("hall").keys == 0);
    assert_eq!(members(&handle), 0);
}
