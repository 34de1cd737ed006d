//! Tests the channels client with our own server, over both transports and in both protocol versions.

use std::assert_matches;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use wingbeat_channels_client::{
    Channel, ClientSocketOptions, CloseCode, ConnectOptions, Delays, Payload, Presence, PushError, RawEvent, Socket,
    Transport, V1Json,
};
use wingbeat_conformance::reference_app;
use wingbeat_testkit::{Fault, FaultyProxy, ask_to_end, hold_clock};

struct App {
    address: SocketAddr,
    _running: wingbeat_channels::Running,
}

impl App {
    fn start() -> Self {
        let running = reference_app::start(([127, 0, 0, 1], 0).into(), Some(1)).unwrap();
        Self { address: running.local_addr(), _running: running }
    }

    fn connect(&self, path: &str, options: ClientSocketOptions) -> Socket {
        Socket::connect(&format!("ws://{}{path}", self.address), options.with_rejoin(at_once())).unwrap()
    }

    /// Returns a token for user 42.
    fn token(&self) -> String {
        let request = "POST /admin/token?id=42 HTTP/1.1\r\nhost: app\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";
        ask_to_end(self.address, request).split("\r\n\r\n").nth(1).unwrap().to_owned()
    }
}

fn at_once() -> Delays {
    Delays::new([Duration::from_millis(10)])
}

/// Each combination of transport and protocol version.
fn ways() -> [(&'static str, ClientSocketOptions); 4] {
    let websocket = ClientSocketOptions::default;
    let long_poll = || ClientSocketOptions::default().with_transport(Transport::LongPoll);
    [
        ("WebSocket", websocket()),
        ("WebSocket, version 1", websocket().with_serializer("1.0.0", V1Json)),
        ("long poll", long_poll()),
        ("long poll, version 1", long_poll().with_serializer("1.0.0", V1Json)),
    ]
}

async fn joined(socket: &Socket, topic: &str) -> Channel {
    let room = socket.channel(topic, json!({ "user": "alice" }));
    room.join().await.unwrap();
    room
}

#[derive(Debug, Deserialize, PartialEq)]
struct Echo {
    n: u64,
}

#[tokio::test]
async fn a_room_from_join_to_leave() {
    let app = App::start();
    for (way, options) in ways() {
        println!("{way}");
        let socket = app.connect("/socket", options);
        let room = socket.channel("room:welcome", json!({}));
        let mut events = room.events::<RawEvent>();
        room.join().await.unwrap();
        assert_eq!(events.recv().await.unwrap().unwrap().event, "welcome");
        assert_eq!(room.push("echo", json!({ "n": 7 })).parse::<Echo>().await.unwrap(), Echo { n: 7 });
        assert_eq!(room.push("fail", json!({})).await.unwrap_err().reason().as_deref(), Some("no"));
        room.push("shout", json!({ "n": 8 }));
        let heard = events.recv().await.unwrap().unwrap();
        assert_eq!((&*heard.event, heard.payload.parse::<Echo>().unwrap()), ("shout", Echo { n: 8 }));
        let before = Instant::now();
        assert!(socket.ping().await.unwrap() <= before.elapsed());
        // The channel crashes, and the client joins it again.
        let crashed = room.push("crash", json!({})).await;
        assert_matches!(crashed, Err(PushError::Lost));
        assert_eq!(room.push("echo", json!({ "n": 9 })).parse::<Echo>().await.unwrap(), Echo { n: 9 });
        room.leave().await.unwrap();
        assert!(matches!(room.push("echo", json!({})).await, Err(PushError::Closed)));
        let denied = socket.channel("room:deny", json!({})).join().await.unwrap_err();
        assert_eq!(denied.reason().as_deref(), Some("unauthorized"));
        socket.disconnect().await;
    }
}

#[tokio::test]
async fn questions_are_answered_while_pushes_wait() {
    let app = App::start();
    for (way, options) in ways() {
        println!("{way}");
        let socket = app.connect("/socket", options);
        let room = joined(&socket, "room:asked").await;
        let unanswered = room.push("ask", json!({})).await.unwrap_err();
        assert_eq!(unanswered.reason().as_deref(), Some("the client answered the question with an error"));
        room.answer("question", async |Echo { n }| Ok(2 * n));
        let pushes = [1, 2, 3].map(|n| (n, room.push("ask", json!({ "n": n }))));
        for (n, push) in pushes {
            assert_eq!(push.parse::<Value>().await.unwrap(), json!({ "answer": 2 * n }));
        }
        socket.disconnect().await;
    }
}

#[tokio::test]
async fn bytes_go_both_ways() {
    let app = App::start();
    for (way, options) in ways() {
        println!("{way}");
        let is_first = way.ends_with("version 1");
        let socket = app.connect("/socket", options);
        let room = joined(&socket, "room:bytes").await;
        let mut events = room.events::<RawEvent>();
        let bytes = || Payload::Binary(Bytes::from_static(b"\0\xff{[\n"));
        let answer = room.push("bin", bytes()).await;
        if is_first {
            assert_matches!(answer, Err(PushError::Encode(_)));
            continue;
        }
        assert_eq!(answer.unwrap().as_binary().unwrap(), bytes().as_binary().unwrap());
        for event in ["bin_push", "bin_shout"] {
            room.push(event, bytes());
            assert_eq!(events.recv().await.unwrap().unwrap().payload.as_binary(), bytes().as_binary());
        }
    }
}

#[tokio::test]
async fn presence_reports_who_joins_and_leaves() {
    let app = App::start();
    for (index, (way, options)) in ways().into_iter().enumerate() {
        println!("{way}");
        let topic = format!("presence:{index}");
        let socket = app.connect("/socket", options);
        let channel = socket.channel(&topic, json!({ "user": "alice" }));
        let presence = Presence::new(&channel);
        let (tell, mut told) = mpsc::unbounded_channel();
        let (joins, leaves, syncs) = (tell.clone(), tell.clone(), tell);
        presence.on_join(move |key, _, _| drop(joins.send(format!("{key} came"))));
        presence.on_leave(move |key, left, _| drop(leaves.send(format!("{key} went, {} left", left.metas.len()))));
        presence.on_sync(move |all| drop(syncs.send(format!("{} here", all.len()))));
        channel.join().await.unwrap();
        let mut expect = async |lines: &[&str]| {
            for line in lines {
                assert_eq!(told.recv().await.as_deref(), Some(*line), "{way}");
            }
        };
        expect(&["alice came", "1 here"]).await;
        let other = app.connect("/socket", ClientSocketOptions::default());
        let bob = other.channel(&topic, json!({ "user": "bob" }));
        bob.join().await.unwrap();
        expect(&["bob came", "2 here"]).await;
        let status = &presence.list()["bob"].metas[0];
        assert_eq!(status.fields["status"], "online");
        drop(bob);
        expect(&["bob went, 0 left", "1 here"]).await;
    }
}

#[tokio::test]
async fn a_token_outside_the_url() {
    let app = App::start();
    let token = app.token();
    for (way, options) in ways() {
        let socket = app.connect("/bearer_socket", options.with_auth_token(&*token));
        let room = socket.channel("room:whoami", json!({}));
        let me: Value = room.join().parse().await.unwrap();
        assert_eq!(me["user_id"], 42, "{way}");
    }
}

#[tokio::test]
async fn a_client_reconnects_after_the_server_disconnects_it() {
    let app = App::start();
    for (way, options) in ways() {
        println!("{way}");
        let socket = app.connect("/socket", options.with_params(json!({ "uid": "7" })).with_reconnect(at_once()));
        let (tell, mut closed) = mpsc::unbounded_channel();
        socket.on_close(move |closed| tell.send(closed.code).unwrap_or_default());
        let room = joined(&socket, "room:1").await;
        room.push("disconnect_me", json!({}));
        let code = closed.recv().await.unwrap();
        // By long poll, the client only notices the end of its session or of a request, not a close code.
        let is_right =
            if way.starts_with("long poll") { code != CloseCode::NORMAL } else { code == CloseCode::GOING_AWAY };
        assert!(is_right, "{way}: {code}");
        assert_eq!(room.push("echo", json!({ "n": 1 })).parse::<Echo>().await.unwrap(), Echo { n: 1 });
    }
}

/// A proxy that forwards requests, but never answers a WebSocket handshake. It reports the kind of each connection.
async fn block_websockets(server: SocketAddr) -> (FaultyProxy, mpsc::UnboundedReceiver<&'static str>) {
    let (tell, told) = mpsc::unbounded_channel();
    let choose = move |first: &[u8]| {
        let is_websocket = first.starts_with(b"GET /socket/websocket");
        let _ = tell.send(if is_websocket { "WebSocket" } else { "long poll" });
        if is_websocket { Fault::Silent } else { Fault::None }
    };
    (FaultyProxy::start(server, choose).await, told)
}

#[tokio::test]
async fn cl_j18_where_no_websocket_gets_through_long_poll_takes_over() {
    let app = App::start();
    let (proxy, mut told) = block_websockets(app.address).await;
    // The time for the WebSocket begins when the proxy has seen the first connection.
    tokio::time::pause();
    let hold = hold_clock();
    let options = ClientSocketOptions::default().with_long_poll_fallback(Duration::from_millis(200));
    let socket = Socket::connect(&format!("ws://{}/socket", proxy.address()), options).unwrap();
    assert_eq!(told.recv().await, Some("WebSocket"));
    tokio::time::resume();
    drop(hold);
    let room = joined(&socket, "room:1").await;
    assert_eq!(room.push("echo", json!({ "n": 1 })).parse::<Echo>().await.unwrap(), Echo { n: 1 });
    socket.disconnect().await;
}

/// A token of `/expiring_socket`.
fn token_for(lifetime: Duration) -> String {
    (SystemTime::now() + lifetime).duration_since(UNIX_EPOCH).unwrap().as_millis().to_string()
}

#[tokio::test]
async fn a_socket_that_expires_is_renewed_without_a_reconnect_in_real_time() {
    /// Tokens expire on the system's clock. This leaves seconds for the connection, and seconds for the renewal.
    const LIFETIME: Duration = Duration::from_secs(10);
    let app = App::start();
    let mut clients = Vec::new();
    for (way, options) in ways() {
        let calls = AtomicU32::new(0);
        let token = move || {
            let lifetime = if calls.fetch_add(1, Ordering::Relaxed) == 0 { LIFETIME } else { 1000 * LIFETIME };
            std::future::ready(Ok::<_, String>(token_for(lifetime)))
        };
        let socket = app.connect("/expiring_socket", options.with_auth_token_from(token));
        let closes = Arc::new(AtomicU32::new(0));
        let counted = closes.clone();
        socket.on_close(move |_| _ = counted.fetch_add(1, Ordering::Relaxed));
        clients.push((way, joined(&socket, "room:lobby").await, socket, closes));
    }
    // The end of a later socket that cannot renew shows that the first tokens have expired.
    let unrenewed =
        app.connect("/expiring_socket", ClientSocketOptions::default().with_auth_token(token_for(LIFETIME)));
    let (report, mut ends) = mpsc::unbounded_channel();
    unrenewed.on_close(move |end| _ = report.send((end.code, end.reason.clone())));
    assert_eq!(ends.recv().await.unwrap(), (CloseCode::GOING_AWAY, "token_expired".into()));
    for (way, room, _socket, closes) in clients {
        room.push("echo", json!({ "n": 1 })).await.unwrap();
        assert_eq!(closes.load(Ordering::Relaxed), 0, "{way}");
    }
}

#[tokio::test]
async fn a_renewal_with_other_rights_reconnects_and_keeps_the_unsent_pushes() {
    let app = App::start();
    for (way, options) in ways() {
        let calls = AtomicU32::new(0);
        let token = move || {
            let rights = if calls.fetch_add(1, Ordering::Relaxed) == 0 { 1 } else { 2 };
            std::future::ready(Ok::<_, String>(format!("{}-{rights}", token_for(Duration::from_hours(1)))))
        };
        let socket = app.connect("/expiring_socket", options.with_auth_token_from(token));
        let room = joined(&socket, "room:lobby").await;
        let renewal = socket.reauth().await;
        assert!(matches!(renewal, Err(PushError::Lost)), "{way}: {renewal:?}");
        let unsent = room.push("echo", json!({ "n": 1 }));
        socket.renewed().await.unwrap();
        assert_eq!(unsent.parse::<Echo>().await.unwrap(), Echo { n: 1 }, "{way}");
        let me = socket.channel("room:whoami", json!({})).join().await.unwrap();
        assert_eq!(me.parse::<Value>().unwrap()["user_id"], 2, "{way}");
    }
}

#[tokio::test]
async fn connect_gets_the_authorization_field_of_the_client() {
    let app = App::start();
    for (_, options) in ways() {
        let field = format!("Bearer {}", token_for(Duration::from_hours(1)));
        let connect = ConnectOptions::default().with_header("authorization".parse().unwrap(), field.parse().unwrap());
        joined(&app.connect("/expiring_socket", options.with_connect(connect)), "room:lobby").await;
    }
}
