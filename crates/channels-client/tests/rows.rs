//! Tests the client through its public API, against a server that the test plays. Each row of
//! `conformance/protocols/rows/clients.tsv` needs a test with its id in the name, such as `cl_j9`. Some of these tests
//! are in `src/session/tests.rs`.

use std::assert_matches;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use wingbeat_channels_client::{
    BoxError, ChannelState, ClientSocketOptions, CloseCode, Delays, Msgpack, Payload, PushError, SocketState,
};
use wingbeat_phoenix::{Name, Outgoing, Serializer as _};
use wingbeat_websocket::Received;

use crate::support::{self, Server, connect};

const SECOND: Duration = Duration::from_secs(1);

/// A function that returns 1, 2, 3 …
fn counting() -> impl Fn() -> std::future::Ready<Result<Value, BoxError>> + Send + Sync + 'static {
    let count = AtomicU32::new(0);
    move || std::future::ready(Ok(json!({ "n": count.fetch_add(1, Ordering::Relaxed) + 1 })))
}

#[tokio::test(start_paused = true)]
async fn cl_j9_params_tokens_and_payloads_are_requested_for_each_connection() {
    let (mut server, options) = Server::start();
    let token = counting();
    let socket = connect(options.with_params_from(counting()).with_auth_token_from(move || {
        let token = token();
        async move { token.await.map(|token| format!("token {}", token["n"])) }
    }));
    let room = socket.channel_with("room:1", counting());
    room.join();
    for (n, token) in [(1, "dG9rZW4gMQ"), (2, "dG9rZW4gMg")] {
        let mut client = server.accept().await;
        assert_eq!(client.0.request.uri().query().unwrap(), format!("n={n}&vsn=2.0.0&phx_history=1"));
        let protocols = client.0.request.headers()["sec-websocket-protocol"].to_str().unwrap();
        assert_eq!(protocols, format!("phoenix, base64url.bearer.phx.{token}"));
        assert_eq!(client.accept_join().await.1, json!({ "n": n }));
    }
}

/// A function that panics when it is called first, and then returns `value`.
fn panicking_once<T>(value: T) -> impl Fn() -> std::future::Ready<Result<T, BoxError>> + Send + Sync + 'static
where
    T: Clone + Send + Sync + 'static,
{
    let has_panicked = AtomicBool::new(false);
    move || {
        assert!(has_panicked.swap(true, Ordering::Relaxed), "this function panics on purpose");
        std::future::ready(Ok(value.clone()))
    }
}

#[tokio::test(start_paused = true)]
async fn a_panic_in_a_function_for_params_a_token_or_a_payload_is_an_error() {
    let (mut server, options) = Server::start();
    let options = options.with_params_from(panicking_once(json!({ "n": 1 })));
    let socket = connect(options.with_auth_token_from(panicking_once("token".to_owned())));
    let (tell, mut told) = mpsc::unbounded_channel();
    socket.on_error(move |error| tell.send(error.to_string()).unwrap());
    let room = socket.channel_with("room:1", panicking_once(json!({ "n": 2 })));
    let joined = room.join();
    let mut client = server.accept().await;
    let expected = "cannot get the params or the token for the connection: the function panicked";
    assert_eq!(told.recv().await.unwrap(), expected);
    let error = joined.await.unwrap_err();
    assert!(matches!(error, PushError::Params(_)), "{error}");
    // The channel tries again.
    assert_eq!(client.accept_join().await.1, json!({ "n": 2 }));
}

/// A panic in the function for delays cannot become an error, so it ends the socket's task.
#[tokio::test(start_paused = true)]
async fn no_call_waits_forever_after_the_end_of_the_task() {
    let (mut server, options) = Server::start();
    let socket = connect(options.with_reconnect(Delays::from_fn(|_| panic!("this function panics on purpose"))));
    let mut client = server.accept().await;
    let room = socket.channel("room:1", json!({}));
    room.join();
    client.accept_join().await;
    room.join().await.unwrap();
    let (waiting, mut events) = (room.push("say", json!({})), room.events::<wingbeat_channels_client::RawEvent>());
    client.expect("say").await;
    drop(client);
    assert!(matches!(waiting.await, Err(PushError::Closed)));
    assert!(events.recv().await.is_none());
    assert!(matches!(room.push("say", json!({})).await, Err(PushError::Closed)));
    assert!(matches!(socket.ping().await, Err(PushError::Closed)));
    socket.disconnect().await;
    assert!(room.events::<wingbeat_channels_client::RawEvent>().recv().await.is_none());
    assert_eq!((socket.state(), room.state()), (SocketState::Disconnected, ChannelState::Closed));
}

#[tokio::test(start_paused = true)]
async fn cl_j12_a_reply_that_has_arrived_is_returned_at_once() {
    let (_server, mut client, socket) = Server::with_client().await;
    let room = socket.channel("room:1", json!({}));
    let (first, push) = (room.join(), room.push("say", json!({ "text": "hi" })));
    client.accept_join().await;
    let said = client.expect("say").await;
    client.reply(&said, "ok", json!({ "id": 7 })).await;
    client.send(json!([null, null, "room:1", "after", {}])).await;
    sleep(SECOND).await;
    let before = Instant::now();
    assert_eq!(push.await.unwrap().parse::<Value>().unwrap(), json!({ "id": 7 }));
    first.await.unwrap();
    room.join().await.unwrap();
    assert_eq!(before.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn cl_j13_callbacks_are_removed_by_their_ref() {
    let (_server, mut client, socket) = Server::with_client().await;
    let room = socket.channel("room:1", json!({}));
    let (heard, mut hearing) = mpsc::unbounded_channel();
    let callback = |name: &'static str| {
        let heard = heard.clone();
        move |_: wingbeat_channels_client::RawPayload<'_>| heard.send(name).unwrap()
    };
    let a = room.on("new", callback("a"));
    room.on("new", |_| panic!("this callback panics on purpose, and stops nobody"));
    room.on("new", callback("b"));
    room.on("other", callback("other"));
    room.join();
    client.accept_join().await;
    client.send(json!([null, null, "room:1", "new", {}])).await;
    assert_eq!((hearing.recv().await, hearing.recv().await), (Some("a"), Some("b")));
    room.off(a);
    socket.ping_answered_by(&mut client).await;
    client.send(json!([null, null, "room:1", "new", {}])).await;
    assert_eq!(hearing.recv().await, Some("b"));
    room.off_event("new");
    socket.ping_answered_by(&mut client).await;
    client.send(json!([null, null, "room:1", "new", {}])).await;
    client.send(json!([null, null, "room:1", "other", {}])).await;
    assert_eq!(hearing.recv().await, Some("other"));
}

/// The client skips parsing an event whose frame begins like that of the previous event (see `dispatcher.rs`). This
/// shortcut must not confuse events of other channels, names or joins.
#[tokio::test(start_paused = true)]
async fn many_events_at_once_reach_the_right_callbacks() {
    let (_server, mut client, socket) = Server::with_client().await;
    let (heard, mut hearing) = mpsc::unbounded_channel();
    let [one, two] = ["room:1", "room:2"].map(|topic| {
        let room = socket.channel(topic, json!({}));
        for event in ["new", "old"] {
            let heard = heard.clone();
            room.on(event, move |payload| {
                heard.send((topic, event, payload.parse::<u32>().unwrap())).unwrap();
            });
        }
        room.join();
        room
    });
    let (join_ref, _) = client.accept_join().await;
    client.accept_join().await;
    let messages = [
        json!([join_ref, null, "room:1", "new", 1]),
        json!([join_ref, null, "room:1", "new", 2]),
        json!([join_ref, null, "room:1", "old", 3]),
        json!([null, null, "room:2", "new", 4]),
        json!([null, null, "room:2", "new", 5]),
        json!(["stale", null, "room:1", "new", 6]),
        json!([join_ref, null, "room:1", "new", 7]),
        json!([join_ref, join_ref, "room:1", "phx_close", {}]),
        json!([join_ref, null, "room:1", "new", 8]),
        json!([null, null, "room:2", "old", 9]),
    ];
    let write = |connection: &mut wingbeat_websocket::Connection, output: &mut Vec<u8>| {
        messages.iter().for_each(|message| connection.send_text(&message.to_string(), output).unwrap());
    };
    client.0.say(write).await;
    for expected in [
        ("room:1", "new", 1),
        ("room:1", "new", 2),
        ("room:1", "old", 3),
        ("room:2", "new", 4),
        ("room:2", "new", 5),
        ("room:1", "new", 7),
        ("room:2", "old", 9),
    ] {
        assert_eq!(hearing.recv().await, Some(expected));
    }
    drop((one, two));
}

#[tokio::test(start_paused = true)]
async fn cl_j14_a_hook_sees_every_message_first_and_may_change_it() {
    let (_server, mut client, socket) = Server::with_client().await;
    let room = socket.channel("room:1", json!({}));
    room.on_message(|event, payload| {
        let mut value: Value = payload.parse().ok()?;
        value["seen_as"] = event.into();
        (event != "plain").then(|| Payload::json(&value).unwrap())
    });
    let mut events = room.events::<wingbeat_channels_client::RawEvent>();
    let joined = room.join();
    client.accept_join().await;
    assert_eq!(joined.await.unwrap().parse::<Value>().unwrap(), json!({ "seen_as": "phx_reply" }));
    client.send(json!([null, null, "room:1", "new", { "a": 1 }])).await;
    client.send(json!([null, null, "room:1", "plain", { "a": 1 }])).await;
    for expected in [json!({ "a": 1, "seen_as": "new" }), json!({ "a": 1 })] {
        assert_eq!(events.recv().await.unwrap().unwrap().payload.parse::<Value>().unwrap(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn cl_j15_a_ping_measures_the_time_until_its_reply() {
    let (_server, mut client, socket) = Server::with_client().await;
    let answer = async {
        let heartbeat = client.expect("heartbeat").await;
        assert_eq!(heartbeat[2], "phoenix");
        sleep(Duration::from_millis(40)).await;
        client.reply(&heartbeat, "ok", json!({})).await;
    };
    socket.opened().await;
    let (rtt, ()) = tokio::join!(socket.ping(), answer);
    assert_eq!(rtt.unwrap(), Duration::from_millis(40));
    socket.disconnect().await;
    assert!(matches!(socket.ping().await, Err(PushError::Disconnected)));
}

#[tokio::test(start_paused = true)]
async fn cl_j16_another_serializer_can_be_used() {
    let (mut server, options) = Server::start();
    let socket = connect(options.with_serializer("3.0.0", Msgpack));
    let room = socket.channel("room:1", json!({ "since": 5 }));
    let joined = room.join();
    let mut client = server.accept().await;
    assert_eq!(client.0.request.uri().query(), Some("vsn=3.0.0&phx_history=1"));
    let Some(Received::Binary(frame)) = client.0.recv().await else { panic!("expected bytes") };
    let mut scratch = Vec::new();
    let join = Msgpack.decode_binary(&frame, &mut scratch).unwrap();
    assert_eq!(join.payload.parse::<Value>().unwrap(), json!({ "since": 5 }));
    let (response, topic) = (Payload::json(&json!({ "a": [1.5, null] })).unwrap(), Name::from("room:1"));
    let (join_ref, message_ref) = (join.join_ref.clone(), join.message_ref.clone());
    let reply = Outgoing::Reply { join_ref, message_ref, topic: &topic, status: "ok", payload: Some(&response) };
    let mut output = Vec::new();
    Msgpack.encode(&reply, &mut output).unwrap();
    client.0.say(|connection, bytes| connection.send_binary(&output, bytes).unwrap()).await;
    assert_eq!(joined.parse::<Value>().await.unwrap(), json!({ "a": [1.5, null] }));
}

#[derive(Debug, Deserialize, PartialEq)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
enum Told {
    Say { text: String },
    Gone {},
}

#[tokio::test(start_paused = true)]
async fn events_can_be_received_as_a_type_of_the_application() {
    let (_server, mut client, socket) = Server::with_client().await;
    let room = socket.channel("room:1", json!({}));
    let mut events = room.events::<Told>();
    room.join();
    let (join_ref, _) = client.accept_join().await;
    for (event, payload) in [("say", json!({ "text": "hi" })), ("strange", json!({})), ("gone", json!({}))] {
        client.send(json!([join_ref, null, "room:1", event, payload])).await;
    }
    assert_eq!(events.recv().await.unwrap().unwrap(), Told::Say { text: "hi".into() });
    let error = events.recv().await.unwrap().unwrap_err().to_string();
    assert!(error.contains("unknown variant `strange`"), "{error}");
    assert_eq!(events.recv().await.unwrap().unwrap(), Told::Gone {});
    client.send(json!([join_ref, join_ref, "room:1", "phx_close", {}])).await;
    assert!(events.recv().await.is_none());
    assert_eq!(room.state(), ChannelState::Closed);
}

#[tokio::test(start_paused = true)]
async fn a_refused_join_returns_the_reason_and_is_repeated() {
    let (_server, mut client, socket) = Server::with_client().await;
    let room = socket.channel("room:1", json!({}));
    let joins = Arc::new(Mutex::new(Vec::new()));
    let told = joins.clone();
    room.on_join(move |join| told.lock().unwrap().push(join.is_ok()));
    let joined = room.join();
    let join = client.expect("phx_join").await;
    client.reply(&join, "error", json!({ "reason": "full" })).await;
    let error = joined.await.unwrap_err();
    assert_eq!(error.reason().as_deref(), Some("full"));
    client.accept_join().await;
    room.join().await.unwrap();
    assert_eq!(*joins.lock().unwrap(), [false, true]);
}

#[tokio::test(start_paused = true)]
async fn dropping_a_channel_leaves_it_and_dropping_all_disconnects() {
    let (_server, mut client, socket) = Server::with_client().await;
    let room = socket.channel("room:1", json!({}));
    let events = room.events::<wingbeat_channels_client::RawEvent>();
    let other = socket.channel("room:2", json!({}));
    room.join();
    other.join();
    client.accept_join().await;
    client.accept_join().await;
    drop(room);
    assert!(socket.state() == SocketState::Open);
    drop(events);
    let leave = client.expect("phx_leave").await;
    assert_eq!(leave[2], "room:1");
    client.reply(&leave, "ok", json!({})).await;
    drop(socket);
    // The other channel keeps the connection open.
    other.push("say", json!({}));
    client.expect("say").await;
    drop(other);
    client.expect("phx_leave").await;
    let closed = client.0.recv().await;
    assert_matches!(&closed, Some(Received::Close(Some(frame))) if frame.code() == CloseCode::NORMAL);
}

#[tokio::test(start_paused = true)]
async fn messages_pushed_before_disconnect_are_sent() {
    let (mut server, mut client, socket) = Server::with_client().await;
    let room = socket.channel("room:1", json!({}));
    room.join();
    client.accept_join().await;
    room.join().await.unwrap();
    room.push("last", json!({}));
    let serve = async {
        client.expect("last").await;
        let Some(Received::Close(Some(frame))) = client.0.recv().await else { panic!("expected a Close") };
        assert_eq!((frame.code(), frame.reason()), (CloseCode::GOING_AWAY, "bye"));
    };
    tokio::join!(socket.disconnect_with(CloseCode::GOING_AWAY, "bye"), serve);
    assert_eq!(socket.state(), SocketState::Disconnected);
    assert!(!socket.opened().await);
    sleep(60 * SECOND).await;
    socket.reconnect();
    let mut client = server.accept().await;
    client.accept_join().await;
}

#[tokio::test(start_paused = true)]
async fn pushes_before_disconnect_reach_a_slow_server_and_get_replies() {
    let (mut server, mut client, socket) = Server::with_client().await;
    let room = socket.channel("room:1", json!({}));
    room.join();
    client.accept_join().await;
    room.join().await.unwrap();
    let pushes: Vec<_> = (0..10).map(|n| room.push("say", json!({ "n": n }))).collect();
    // The application connects again at once, so there is a second connection besides the first.
    let _ = tokio::time::timeout(Duration::ZERO, socket.disconnect()).await;
    socket.reconnect();
    let _second = server.accept().await;
    for n in 0..10 {
        sleep(4 * SECOND).await;
        let said = client.expect("say").await;
        assert_eq!(said[4]["n"], n);
        client.reply(&said, "ok", json!({})).await;
    }
    assert!(matches!(client.0.recv().await, Some(Received::Close(Some(frame))) if frame.code() == CloseCode::NORMAL));
    drop(pushes);

    // Without a second connection, each push gets its reply.
    let (_server, mut client, socket) = Server::with_client().await;
    let room = socket.channel("room:1", json!({}));
    room.join();
    client.accept_join().await;
    room.join().await.unwrap();
    let pushes: Vec<_> = (0..2).map(|n| room.push("say", json!({ "n": n }))).collect();
    let serve = async {
        for _ in 0..2 {
            sleep(4 * SECOND).await;
            let said = client.expect("say").await;
            client.reply(&said, "ok", json!({})).await;
        }
        assert!(matches!(client.0.recv().await, Some(Received::Close(_))));
    };
    tokio::join!(socket.disconnect(), serve);
    for push in pushes {
        push.await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn waiting_bytes_have_a_limit() {
    let (mut server, options) = Server::start();
    let socket = connect(options.with_max_buffered(100, 4 << 20));
    let room = socket.channel("room:1", json!({}));
    let mut client = server.accept().await;
    room.join();
    client.accept_join().await;
    room.join().await.unwrap();
    // Each push has 2 MiB, and the server reads nothing. The in-memory stream buffers 1 MiB.
    let pushes: Vec<_> = (0..8).map(|_| room.push("big", json!({ "text": "x".repeat(2 << 20) }))).collect();
    let mut full = 0;
    for push in pushes {
        full += u32::from(matches!(push.await, Err(PushError::BufferFull)));
    }
    assert!((5..=7).contains(&full), "{full} of 8 found no space");
}

#[tokio::test(start_paused = true)]
async fn malformed_messages_are_skipped_and_reported() {
    let (_server, mut client, socket) = Server::with_client().await;
    let (tell, mut told) = mpsc::unbounded_channel();
    socket.on_error(move |error| tell.send(error.to_string()).unwrap());
    socket.ping_answered_by(&mut client).await;
    client.0.send_text("{").await;
    assert!(told.recv().await.unwrap().starts_with("not a message"));
    socket.ping_answered_by(&mut client).await;
}

#[tokio::test]
async fn an_invalid_address_is_refused_at_once() {
    for address in ["", "phoenix.test/socket", "ftp://phoenix.test/socket"] {
        let error = wingbeat_channels_client::Socket::connect(address, ClientSocketOptions::default()).unwrap_err();
        assert!(error.to_string().contains(&format!("{address:?} is not the URL")), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_presence_diff_before_the_reply_to_the_join_is_discarded() {
    let (_server, mut client, socket) = Server::with_client().await;
    let room = socket.channel("room:1", json!({}));
    let presence = wingbeat_channels_client::Presence::new(&room);
    room.join();
    let join = client.expect("phx_join").await;
    let arrives = |key: &str| {
        let diff = json!({ "joins": { key: { "metas": [{ "phx_ref": key }] } }, "leaves": {} });
        json!([null, null, "room:1", "presence_diff", diff])
    };
    client.send(arrives("ghost")).await;
    client.send(arrives("second ghost")).await;
    client.reply(&join, "ok", json!({})).await;
    client.send(arrives("ada")).await;
    client.send(json!([join[0], null, "room:1", "presence_state", {}])).await;
    socket.ping_answered_by(&mut client).await;
    assert_eq!(presence.list().keys().collect::<Vec<_>>(), ["ada"]);
}

/// Waits until the client has handled all earlier calls.
trait Settled {
    async fn ping_answered_by(&self, client: &mut support::Client);
}

impl Settled for wingbeat_channels_client::Socket {
    async fn ping_answered_by(&self, client: &mut support::Client) {
        self.opened().await;
        let answer = async {
            let heartbeat = client.expect("heartbeat").await;
            client.reply(&heartbeat, "ok", json!({})).await;
        };
        let (rtt, ()) = tokio::join!(self.ping(), answer);
        rtt.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_whose_replies_wait_behind_its_events_is_not_left() {
    let (_server, mut client, _socket) = Server::with_client().await;
    for _ in 0..5 {
        client.expect("heartbeat").await;
        client.send(json!([null, null, "room:1", "queued", {}])).await;
    }
}
