//! The packets that a node publishes for what its clients send. The tests of `erlang.rs` run the same
//! steps, and give the packets to a real Erlang.

use wingbeat_client::Message;
use wingbeat_engine::testing::Server;

use super::app::{App, Wire, adapter};

/// A packet, and the Erlang expression that it must decode to.
pub(super) type Case = (Vec<u8>, String);

/// Reads the next packet of the node `b`, and checks its topic and event. `payload` is an Erlang expression.
pub(super) fn next_case(wire: &mut Wire, topic: &str, event: &str, payload: &str) -> Case {
    let packet = wire.next();
    for text in [topic, event] {
        let binary = [b"m", &(text.len() as u32).to_be_bytes()[..], text.as_bytes()].concat();
        assert!(packet.windows(binary.len()).any(|bytes| bytes == binary), "no {text} in {}", packet.escape_ascii());
    }
    (packet, expected(topic, event, payload))
}

fn expected(topic: &str, event: &str, payload: &str) -> String {
    let fields = format!(r#"topic => <<"{topic}">>, event => <<"{event}">>, payload => {payload}"#);
    let message = format!("#{{'__struct__' => 'Elixir.Phoenix.Socket.Broadcast', {fields}}}");
    format!(r#"{{3, except, <<"wingbeat:default:b">>, <<"{topic}">>, {message}, 'Elixir.Phoenix.Channel.Server'}}"#)
}

#[tokio::test]
async fn payloads_of_clients_are_published() {
    publish_payloads_of_clients().await;
}

pub(super) async fn publish_payloads_of_clients() -> Option<Vec<Case>> {
    let server = Server::redis("")?;
    let (app, mut wire) = (App::start(adapter(&server, "b")).await, Wire::new(&server));
    let (mut client, mut cases) = (app.client("room:1").await, Vec::new());
    let many_keys = |entry: fn(usize) -> String| Vec::from_iter((0..100).map(entry)).join(",");
    let many_keys = (
        format!("{{{}}}", many_keys(|n| format!(r#""{}":{n}"#, n % 50))),
        format!("#{{{}}}", many_keys(|n| format!(r#"<<"{}">> => {n}"#, n % 50))),
    );
    for (json, term) in [
        ("{}", "#{}"),
        (r#"{"a":[null,true,false,"é",[],{}]}"#, r#"#{<<"a">> => [nil,true,false,<<195,169>>,[],#{}]}"#),
        (r#"{"a":[1,2],"b":[1.0,-1,256,1E2,1e-7]}"#, r#"#{<<"a">> => [1,2], <<"b">> => [1.0,-1,256,100.0,1.0e-7]}"#),
        (r#"{"a":-1606938044258990275541962092341162602522202993782792835301376}"#, r#"#{<<"a">> => -(1 bsl 200)}"#),
        (r#"{"a":1,"\u0061":2}"#, r#"#{<<"a">> => 2}"#),
        (r#"{"\ud83d":1,"\ud83e":"\ud83d\ude00\ud83d"}"#, "#{<<65533/utf8>> => <<128512/utf8,65533/utf8>>}"),
        (r#"{"__struct__":"Elixir.MyApp.User"}"#, r#"#{<<"__struct__">> => <<"Elixir.MyApp.User">>}"#),
        (&many_keys.0, &many_keys.1),
    ] {
        client.push("room:1", "e", json).await;
        cases.push(next_case(&mut wire, "room:1", "e", term));
    }
    client.0.send(Message::Binary(b"\0\x01\x01\x06\x0111room:1e\0\xff")).await.unwrap();
    cases.push(next_case(&mut wire, "room:1", "e", "{binary, <<0,255>>}"));
    app.handle.disconnect("user_socket:8").unwrap();
    cases.push(next_case(&mut wire, "user_socket:8", "disconnect", "#{}"));
    assert_eq!(app.handle.stats().phoenix_dropped, 0);
    Some(cases)
}

#[tokio::test]
async fn a_broadcast_that_would_crash_phoenix_is_not_published() {
    publish_after_dropped_broadcasts().await;
}

pub(super) async fn publish_after_dropped_broadcasts() -> Option<Case> {
    let server = Server::redis("")?;
    let (app, mut wire) = (App::start(adapter(&server, "b")).await, Wire::new(&server));
    let mut client = app.client("room:1").await;
    let deep = format!(r#"{{"a":{}{}}}"#, "[".repeat(10_000), "]".repeat(10_000));
    for json in ["[1]", "null", r#""text""#, r#"{"a":1e999}"#, &format!(r#"{{"a":{}}}"#, "9".repeat(2_000)), &deep] {
        client.push("room:1", "e", json).await;
        assert!(client.frame().await["text"].as_str().unwrap().contains(json), "our own clients get it");
    }
    let bytes = wingbeat_channels::Payload::Binary("x".into());
    app.handle.broadcast("room:3", &"e".repeat(256), bytes).unwrap();
    app.handle.broadcast("room:3", "last", serde_json::json!({})).unwrap();
    let case = next_case(&mut wire, "room:3", "last", "#{}");
    assert_eq!(app.handle.stats().phoenix_dropped, 7);
    Some(case)
}
