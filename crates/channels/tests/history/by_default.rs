//! Tests clients that ask for all histories once, with the `phx_history` parameter of their handshake.

use wingbeat_channels::{LongPollOptions, MountOptions};

use super::outages::expect_gap;
use super::*;
use crate::support::broker::Broker;
use crate::support::poller::Poller;

/// The value of `vsn`, followed by the parameter.
const CATCHING_UP: &str = "2.0.0&phx_history=1";

/// A socket that remembers the parameters and the query of its request.
struct Mirror(Value);

impl Socket for Mirror {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Reflection>("*");
    }

    async fn connect(params: &Params, cx: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self(json!({ "params": params, "query": cx.uri().query() })))
    }
}

/// Replies to a join with all that the application has got.
struct Reflection;

impl Channel for Reflection {
    type Socket = Mirror;
    type In = RawEvent;

    async fn join(_: &Topic, payload: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Joined::with(Self, json!({ "socket": cx.socket().0, "join": payload.as_json() })))
    }

    async fn handle_in(&mut self, _: RawEvent, _: &mut Context<Self>) -> Outcome {
        Outcome::NoReply
    }
}

/// Joins with an empty payload, and returns the event `phx_history`.
#[track_caller]
fn join_plainly(client: &mut Client) -> Value {
    client.join("1", "chat:1");
    let [_, _, _, event, told]: [Value; 5] = read(&client.recv());
    assert_eq!(event, "phx_history");
    told
}

#[test]
fn a_join_without_a_request_gets_positions_and_its_rejoin_gets_all_but_its_own_messages() {
    let server = serve(History::new());
    let mut client = server.connect(CATCHING_UP);
    let told = join_plainly(&mut client);
    assert_eq!((&told["state"], &told["missed"]), (&json!("new"), &json!(0)));
    server.say(1);
    let (first, _) = said(&mut client);
    client.send(r#"["1","2","chat:1","from",{"n":2}]"#);
    assert!(client.recv().contains("phx_reply"));
    drop(client);
    server.say(3);
    let mut client = server.connect(CATCHING_UP);
    assert_eq!(join(&mut client, &json!({ "at": first, "self": told["self"] }))["missed"], 1);
    assert_eq!(said(&mut client).1, 3);
}

#[test]
fn a_topic_without_history_has_the_frames_of_phoenix() {
    let server = serve(History::new());
    for (query, topic) in [(CATCHING_UP, "plain:1"), (CATCHING_UP, "seen:1"), ("2.0.0&phx_history=0", "chat:1")] {
        let mut client = server.connect(query);
        client.join("1", topic);
        server.handle.broadcast(topic, "told", json!({})).expect("the workers live");
        client.expect(&[&format!(r#"[null,null,"{topic}","told",{{}}]"#)]);
        client.expect_silence();
    }
}

#[test]
fn the_application_gets_neither_the_parameter_nor_the_position() {
    let options = MountOptions::new().with_longpoll(LongPollOptions::new());
    let endpoint = endpoint().socket_with::<Mirror>("/mirror", options).with_history("chat:*", History::new());
    let running = Started::of(endpoint.start(not_found()).expect("a loopback port"));
    let socket = json!({ "params": { "a": "1", "vsn": "2.0.0" }, "query": "a=1&vsn=2.0.0" });
    for topic in ["chat:1", "plain:1"] {
        let join = format!(r#"["1","1","{topic}","phx_join",{{"z":1.50,"phx_history":{{"at":"@1.2.3"}},"a":2}}]"#);
        let mut client = Client::connect(running.local_addr(), "/mirror/websocket?a=1&phx_history=1&vsn=2.0.0");
        client.send(&join);
        let poller = Poller::open(running.local_addr(), "/mirror/longpoll?a=1&phx_history=1&vsn=2.0.0");
        poller.post(&join);
        for reply in [client.recv().as_str(), poller.poll().messages()[0]] {
            let response = &read::<Value>(reply)[4]["response"];
            assert_eq!(*response, json!({ "socket": socket, "join": r#"{"z":1.50,"a":2}"# }), "{topic}");
        }
    }
}

#[test]
fn a_first_join_need_not_wait_for_a_node_that_has_not_read_the_log() {
    let broker = Broker::default();
    broker.change(|state| state.is_away = true);
    let server = node(broker.clone());
    let mut client = server.connect(CATCHING_UP);
    client.join("1", "chat:1");
    broker.change(|state| state.is_away = false);
    expect_gap(&mut client);
    server.say(1);
    assert_eq!(said(&mut client).1, 1);
}
