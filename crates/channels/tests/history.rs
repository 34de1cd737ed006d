//! Tests topics with history: clients that reconnect get each missed message once and in order, or are told of a gap.
//! Clients depend on the form of these messages (protocol.md).

mod behind;
mod busy_workers;
mod by_default;
mod crowds;
mod deploys;
mod given_up;
mod outages;
mod restarts;
mod slow;

use std::time::Duration;

use bytes::Bytes;
use serde_json::{Value, json};
use wingbeat_channels::pubsub::{Adapter, Hub, LogLimits};
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, EndpointHandle, History, Joined, Outcome, Params, Payload,
    RawEvent, Refusal, Routes, Socket, Topic, WhenSlow, not_found,
};

use crate::support::{Client, Started};

struct User;

impl Socket for User {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Chat>("chat:feed").with_when_slow(WhenSlow::DropOldest);
        routes.channel::<Chat>("chat:*");
        routes.channel::<Chat>("plain:*");
        routes.channel::<Seen>("seen:*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

struct Chat;

impl Channel for Chat {
    type Socket = User;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Joined::from(Self).deaf_to(&["secret"]))
    }

    async fn handle_in(&mut self, RawEvent { event, payload }: RawEvent, cx: &mut Context<Self>) -> Outcome {
        match event.as_str() {
            "from" => cx.broadcast_from("said", payload),
            _ => cx.broadcast(&event, payload),
        }
        Outcome::ok(json!({}))
    }
}

struct Seen;

impl Channel for Seen {
    type Socket = User;
    type In = RawEvent;
    const INTERCEPT: &'static [&'static str] = &["said"];

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }

    async fn handle_in(&mut self, _: RawEvent, _: &mut Context<Self>) -> Outcome {
        Outcome::NoReply
    }
}

struct TestServer {
    running: Started,
    handle: EndpointHandle,
}

fn endpoint() -> Endpoint {
    let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(2);
    Endpoint::new(config).socket::<User>("/socket")
}

fn serve(history: History) -> TestServer {
    let endpoint = endpoint().with_history("chat:*", history);
    let handle = endpoint.handle();
    TestServer { running: Started::of(endpoint.start(not_found()).expect("a loopback port")), handle }
}

impl TestServer {
    fn connect(&self, version: &str) -> Client {
        Client::connect(self.running.local_addr(), &format!("/socket/websocket?vsn={version}"))
    }

    fn say(&self, number: usize) {
        self.handle.broadcast("chat:1", "said", json!({ "n": number })).expect("the workers live");
    }
}

/// Joins with `history`, and returns the server's answer to it.
#[track_caller]
fn join(client: &mut Client, history: &Value) -> Value {
    client.send(&json!(["1", "1", "chat:1", "phx_join", { "phx_history": history }]).to_string());
    client.expect(&[r#"["1","1","chat:1","phx_reply",{"response":{},"status":"ok"}]"#]);
    let [join_ref, message_ref, topic, event, told]: [Value; 5] = read(&client.recv());
    assert_eq!(json!([join_ref, message_ref, topic, event]), json!(["1", null, "chat:1", "phx_history"]));
    told
}

fn read<T: serde::de::DeserializeOwned>(text: &str) -> T {
    serde_json::from_str(text).unwrap_or_else(|error| panic!("{text}: {error}"))
}

/// The position and the number of the next message.
#[track_caller]
fn said(client: &mut Client) -> (String, u64) {
    let text = client.recv();
    let [join_ref, position, topic, event, payload]: [Value; 5] = read(&text);
    assert_eq!(json!([join_ref, topic, event]), json!([null, "chat:1", "said"]), "{text}");
    (position.as_str().expect(&text).to_owned(), payload["n"].as_u64().expect(&text))
}

/// Sends a heartbeat, and returns the payload of the reply.
#[track_caller]
fn heartbeat(client: &mut Client) -> Value {
    client.send(r#"[null,"hb","phoenix","heartbeat",{}]"#);
    let [_, message_ref, _, _, payload]: [Value; 5] = read(&client.recv());
    assert_eq!(message_ref, "hb");
    payload["response"].clone()
}

#[test]
fn a_client_that_comes_back_gets_what_it_missed_once_and_in_order() {
    let server = serve(History::new());
    let mut client = server.connect("2.0.0");
    let told = join(&mut client, &json!({}));
    assert_eq!((&told["state"], &told["missed"]), (&json!("new"), &json!(0)));
    server.say(1);
    let (first, number) = said(&mut client);
    assert_eq!(number, 1);
    assert_eq!(heartbeat(&mut client), json!({ "at": first }));
    drop(client);
    (2..=5).for_each(|number| server.say(number));
    let mut client = server.connect("2.0.0");
    let back = join(&mut client, &json!({ "at": first, "self": told["self"] }));
    assert_eq!(back, json!({ "state": "recovered", "missed": 4, "at": first, "self": told["self"] }));
    assert_eq!([(); 4].map(|()| said(&mut client).1), [2, 3, 4, 5]);
    server.say(6);
    let (last, number) = said(&mut client);
    assert_eq!(number, 6);
    assert_eq!(heartbeat(&mut client), json!({ "at": last }));
    let stats = server.handle.stats();
    assert_eq!((stats.joins_recovered, stats.joins_with_gap, stats.recovered_messages), (1, 0, 4));
    assert!(stats.history_bytes > 0);
    assert_eq!(server.handle.history("chat:1").len(), 6);
}

#[test]
fn clients_that_do_not_ask_get_the_frames_of_phoenix() {
    let server = serve(History::new());
    let (mut plain, mut old, mut asking) = (server.connect("2.0.0"), server.connect("1.0.0"), server.connect("2.0.0"));
    plain.join("1", "chat:1");
    old.send(r#"{"topic":"chat:1","event":"phx_join","payload":{"phx_history":{}},"ref":"1"}"#);
    old.expect(&[r#"{"event":"phx_reply","payload":{"response":{},"status":"ok"},"ref":"1","topic":"chat:1"}"#]);
    assert!(old.recv().contains(r#""event":"phx_history""#));
    join(&mut asking, &json!({}));
    plain.send(r#"["1","2","chat:1","said",{"n":1}]"#);
    plain.expect(&[
        r#"[null,null,"chat:1","said",{"n":1}]"#,
        r#"["1","2","chat:1","phx_reply",{"response":{},"status":"ok"}]"#,
    ]);
    plain.expect_silence();
    let (position, _) = said(&mut asking);
    old.expect(&[&format!(r#"{{"event":"said","payload":{{"n":1}},"ref":"{position}","topic":"chat:1"}}"#)]);
    // If the client also joins a topic without a history, the reply to a heartbeat still has its position.
    asking.send(r#"["2","2","plain:1","phx_join",{"phx_history":{}}]"#);
    asking.expect(&[r#"["2","2","plain:1","phx_reply",{"response":{},"status":"ok"}]"#]);
    assert!(asking.recv().contains(r#""kept":false"#));
    assert_eq!(heartbeat(&mut asking), json!({ "at": position }));
}

#[test]
fn a_binary_broadcast_is_followed_by_its_position() {
    let server = serve(History::new());
    let mut client = server.connect("2.0.0");
    let told = join(&mut client, &json!({}));
    let bytes = || Payload::Binary((&[7_u8][..]).into());
    server.handle.broadcast("chat:1", "said", bytes()).expect("the workers live");
    let frame = client.recv();
    let followed: [Value; 5] = read(&client.recv());
    let at = &followed[4]["at"];
    assert_eq!(followed, [json!(null), json!(null), json!("chat:1"), json!("phx_history"), json!({ "at": at })]);
    assert_eq!(heartbeat(&mut client), json!({ "at": at }));
    let mut other = server.connect("2.0.0");
    assert_eq!(join(&mut other, &json!({ "at": told["at"] }))["missed"], 1);
    assert_eq!(other.recv(), frame);
    assert_eq!(read::<[Value; 5]>(&other.recv()), followed);
}

#[test]
fn a_client_that_missed_more_than_is_kept_gets_a_gap() {
    let server = serve(History::new().with_max_messages(3));
    let mut client = server.connect("2.0.0");
    let start = join(&mut client, &json!({}))["at"].clone();
    (1..=4).for_each(|number| server.say(number));
    let positions = [(); 4].map(|()| said(&mut client).0);
    for (history, state, missed) in [
        (json!({ "at": start }), "gap", vec![]),
        (json!({ "at": start, "last": 2 }), "gap", vec![3, 4]),
        (json!({ "at": positions[0] }), "recovered", vec![2, 3, 4]),
        (json!({ "at": positions[3], "last": 2 }), "recovered", vec![]),
        (json!({ "at": "@1.1.0" }), "gap", vec![]),
        (json!({ "at": "nonsense" }), "gap", vec![]),
        (json!({ "last": 2 }), "new", vec![3, 4]),
        (json!({ "last": 50 }), "new", vec![2, 3, 4]),
    ] {
        let mut client = server.connect("2.0.0");
        let told = join(&mut client, &history);
        assert_eq!((&told["state"], &told["missed"]), (&json!(state), &json!(missed.len())), "{history}");
        let heard: Vec<_> = missed.iter().map(|_| said(&mut client)).collect();
        assert_eq!(heard.iter().map(|(_, number)| *number).collect::<Vec<_>>(), missed, "{history}");
        assert_eq!(heartbeat(&mut client), json!({ "at": positions[3] }), "{history}");
    }
}

#[test]
fn missed_messages_exclude_own_and_filtered_ones() {
    let server = serve(History::new());
    let mut client = server.connect("2.0.0");
    let told = join(&mut client, &json!({}));
    let mut come_back = told.clone();
    // In the second round, the client sends over a new connection, but the server must recognize it as the same client.
    for number in [1, 2] {
        client.send(&json!(["1", "2", "chat:1", "from", { "n": number }]).to_string());
        client.expect(&[r#"["1","2","chat:1","phx_reply",{"response":{},"status":"ok"}]"#]);
        // The client did not get its own message, but its position is after it.
        assert_eq!(heartbeat(&mut client), json!({ "at": position(&server) }));
        server.handle.broadcast("chat:1", "secret", json!({})).expect("the workers live");
        server.say(10 + number);
        drop(client);
        client = server.connect("2.0.0");
        come_back = join(&mut client, &json!({ "at": told["at"], "self": come_back["self"] }));
        assert_eq!(come_back["missed"], number);
        assert_eq!(
            (0..number).map(|_| said(&mut client).1).collect::<Vec<_>>(),
            (11..=10 + number as u64).collect::<Vec<_>>()
        );
    }
    let mut other = server.connect("2.0.0");
    assert_eq!(join(&mut other, &json!({ "at": told["at"] }))["missed"], 4);
}

#[test]
fn events_that_are_left_out_reach_members_and_push_nothing_out_of_the_history() {
    let server = serve(History::new().with_max_messages(1).without_events(&["typing"]));
    let mut client = server.connect("2.0.0");
    let start = join(&mut client, &json!({}))["at"].clone();
    server.say(1);
    assert_eq!(said(&mut client).1, 1);
    server.handle.broadcast("chat:1", "typing", json!({})).expect("the workers live");
    client.expect(&[r#"[null,null,"chat:1","typing",{}]"#]);
    let mut back = server.connect("2.0.0");
    let told = join(&mut back, &json!({ "at": start }));
    assert_eq!((&told["state"], &told["missed"], said(&mut back).1), (&json!("recovered"), &json!(1), 1));
}

/// The position of the newest message, as a client that joins now receives it.
fn position(server: &TestServer) -> Value {
    join(&mut server.connect("2.0.0"), &json!({}))["at"].clone()
}

/// The history is much longer than the output queue of a client.
#[test]
fn a_long_history_comes_as_fast_as_the_client_reads_it() {
    const COUNT: usize = 3000;
    let server = serve(History::new().with_max_messages(COUNT));
    let start = join(&mut server.connect("2.0.0"), &json!({}))["at"].clone();
    let pad = "x".repeat(4000);
    let say = |number| server.handle.broadcast("chat:1", "said", json!({ "n": number, "pad": pad }));
    (0..COUNT).for_each(|number| say(number).expect("the workers live"));
    let mut client = server.connect("2.0.0");
    assert_eq!(join(&mut client, &json!({ "at": start }))["missed"], COUNT);
    for number in 0..COUNT {
        assert_eq!(said(&mut client).1, number as u64);
        if number == 10 {
            server.say(COUNT);
        }
    }
    assert_eq!(said(&mut client).1, COUNT as u64);
}

#[test]
fn an_invalid_history_request_is_refused_with_what_is_expected() {
    let server = serve(History::new());
    let mut client = server.connect("2.0.0");
    for (history, expected) in [("5", "expected an object"), (r#"{"last":-1}"#, r#"such as {\"last\":20}"#)] {
        client.send(&format!(r#"["1","1","chat:1","phx_join",{{"phx_history":{history}}}]"#));
        let reply = client.recv();
        assert!(reply.contains(r#""status":"error""#) && reply.contains(expected), "{reply}");
    }
    client.check(
        r#"["1","1","chat:1","phx_join",{"phx_history":null}]"#,
        &[r#"["1","1","chat:1","phx_reply",{"response":{},"status":"ok"}]"#],
    );
}

#[test]
fn a_client_is_told_if_its_topic_has_no_history() {
    for endpoint in [endpoint(), endpoint().with_history("plain:*", History::new())] {
        let server = TestServer {
            handle: endpoint.handle(),
            running: Started::of(endpoint.start(not_found()).expect("a port")),
        };
        for (request, state) in [(json!({ "last": 5 }), "new"), (json!({ "at": "@1.2.3" }), "gap")] {
            let mut client = server.connect("2.0.0");
            assert_eq!(
                join(&mut client, &request),
                json!({ "state": state, "missed": 0, "at": "none", "kept": false })
            );
            server.say(1);
            client.expect(&[r#"[null,null,"chat:1","said",{"n":1}]"#]);
        }
    }
    assert_eq!(join(&mut serve(History::new()).connect("2.0.0"), &json!({ "at": "none" }))["state"], "gap");
}

#[test]
fn an_endpoint_does_not_start_with_a_history_that_it_cannot_keep() {
    for (pattern, expected) in [
        ("a*b", "has a star before its end"),
        ("seen:1", "topics seen:1 have a history, but the channel of seen:* intercepts broadcasts"),
        ("*", "topics * have a history, but the channel of seen:* intercepts broadcasts"),
    ] {
        let error = endpoint().with_history(pattern, History::new()).start(not_found()).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn a_refused_rejoin_closes_the_old_join() {
    let server = serve(History::new());
    let mut client = server.connect("2.0.0");
    client.join("1", "chat:1");
    client.send(r#"["2","2","chat:1","phx_join",{"phx_history":5}]"#);
    let reply = client.recv();
    assert!(reply.starts_with(r#"["2","2","chat:1","phx_reply",{"response":{"reason":"phx_history: "#), "{reply}");
    client.expect(&[r#"["1","1","chat:1","phx_close",{}]"#]);
    client.check(
        r#"["2","3","chat:1","said",{}]"#,
        &[r#"[null,"3","chat:1","phx_reply",{"response":{"reason":"unmatched topic"},"status":"error"}]"#],
    );
}

/// A node of a cluster, to which clients can connect.
fn node(adapter: impl Adapter) -> TestServer {
    let endpoint = endpoint().with_adapter(adapter).with_history("chat:*", History::new());
    let handle = endpoint.handle();
    TestServer { running: Started::in_real_time(endpoint.start(not_found()).expect("a loopback port")), handle }
}

#[test]
fn a_client_continues_at_another_node() {
    let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
    let hub = Hub::new();
    let ready = |node: &TestServer| runtime.block_on(node.handle.ready());
    let one = node(hub.node("one"));
    ready(&one);
    let mut client = one.connect("2.0.0");
    let told = join(&mut client, &json!({}));
    client.send(r#"["1","2","chat:1","from",{"n":1}]"#);
    client.expect(&[r#"["1","2","chat:1","phx_reply",{"response":{},"status":"ok"}]"#]);
    one.say(2);
    let (position, number) = said(&mut client);
    assert_eq!(number, 2, "it does not hear itself");
    drop(client);
    (3..6).for_each(|number| one.say(number));
    runtime.block_on(one.handle.flush());
    let other = node(hub.node("other"));
    ready(&other);
    drop(one);
    let mut client = other.connect("2.0.0");
    let back = join(&mut client, &json!({ "at": position, "self": told["self"] }));
    assert_eq!((&back["state"], &back["missed"]), (&json!("recovered"), &json!(3)));
    assert_eq!([(); 3].map(|()| said(&mut client).1), [3, 4, 5]);
    other.say(6);
    assert_eq!(said(&mut client).1, 6);
    let mut again = other.connect("2.0.0");
    assert_eq!(join(&mut again, &json!({ "at": told["at"], "self": told["self"] }))["missed"], 5, "not its own");
}

/// A node may find entries that it cannot decode, because nodes of a newer release may write to the same shared log.
#[test]
fn clients_are_told_of_a_gap_if_a_node_cannot_read_the_log() {
    const ENTRY: &[u8] = b"\xff\0\0\0\x07of a new version";
    /// An entry of a known format, whose message cannot be decoded.
    const MESSAGE: &[u8] = b"\x01\0\0\0\x08\0\0\0\x11\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\xff";
    let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
    let adapter = Hub::new().node("one");
    let server = node(adapter.clone());
    runtime.block_on(server.handle.ready());
    let log = adapter.log(LogLimits::new(Duration::from_secs(60), 1 << 20)).expect("a hub has one");
    let mut client = server.connect("2.0.0");
    let mut before = join(&mut client, &json!({}))["at"].clone();
    for (number, entry) in [(1, ENTRY), (2, MESSAGE)] {
        runtime.block_on(log.append(number, Bytes::from_static(entry))).expect("the node is connected");
        let told: Value = read(&client.recv());
        let at = &told[4]["at"];
        assert_eq!(told, json!([null, null, "chat:1", "phx_history", { "state": "gap", "at": at }]));
        server.say(number as usize);
        let (position, heard) = said(&mut client);
        assert_eq!(heard, number);
        let state = |at: &Value| join(&mut server.connect("2.0.0"), &json!({ "at": at }))["state"].clone();
        assert_eq!([state(&before), state(at)], ["gap", "recovered"]);
        before = position.into();
    }
}
