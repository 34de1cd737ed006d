//! Tests sockets in an axum server, and over HTTP/2. Each row of `conformance/protocols/rows/websocket.tsv` needs a
//! test with its id in the name, such as `ws_x6`.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc::channel;

use axum::Router;
use axum::routing::get;
use bytes::Bytes;
use tokio::sync::Semaphore;
use wingbeat_channels::{Config, Endpoint, EndpointHandle, LongPollOptions, MountOptions};
use wingbeat_testkit::{Background, PATIENCE, ask};
use wingbeat_websocket::{Connection, Limits, Received, Role};

use crate::support::client::upgrade;
use crate::support::room::RoomSocket;
use crate::support::{App, Client, SECRET, Started, serve};

/// The endpoint's routes, in an axum server made by `app`.
fn axum_server(app: impl FnOnce(Router) -> Router) -> (SocketAddr, EndpointHandle, (Started, Background)) {
    let app_state = App { gate: Arc::new(Semaphore::new(0)), log: channel().0 };
    let config = Config::new().with_threads(2).with_secret_key_base(SECRET);
    let endpoint = Endpoint::new(config).with_state(app_state);
    let polled = MountOptions::new().with_longpoll(LongPollOptions::new());
    let endpoint = endpoint.socket_with::<RoomSocket>("/socket", polled).socket::<RoomSocket>("/ws/:uid");
    let handle = endpoint.handle();
    let (sockets, running) = endpoint.attach(Router::new()).expect("workers");
    let app = app(sockets);
    let (addr, axum) = Background::listen(|listener| async { axum::serve(listener, app).await.expect("it serves") });
    (addr, handle, (Started::of(running), axum))
}

#[test]
fn channels_merged_into_an_axum_app() {
    let (addr, handle, _servers) = axum_server(|sockets| sockets.route("/", get(|| async { "a page" })));
    let mut client = Client::connect(addr, "/socket/websocket?vsn=2.0.0");
    client.join("1", "room:lobby");
    let mut other = Client::connect(addr, "/socket/websocket?vsn=2.0.0");
    other.join("1", "room:lobby");
    // The two clients are on different workers.
    handle.broadcast("room:lobby", "news", serde_json::json!({"from": "outside"})).expect("an object");
    for client in [&mut client, &mut other] {
        client.expect(&[r#"[null,null,"room:lobby","news",{"from":"outside"}]"#]);
    }
    let polled = ask(addr, "GET /socket/longpoll?vsn=2.0.0 HTTP/1.1\r\nhost: h\r\nconnection: close\r\n\r\n");
    assert!(polled.contains(r#"{"messages":[],"status":410,"token":""#), "{polled}");
    assert!(ask(addr, "GET / HTTP/1.1\r\nhost: h\r\nconnection: close\r\n\r\n").ends_with("a page"));
    assert!(ask(addr, "GET /wingbeat.js HTTP/1.1\r\nhost: h\r\nconnection: close\r\n\r\n").starts_with("HTTP/1.1 200"));
    let refused = upgrade("/socket/websocket?vsn=9", "connection: close\r\n");
    assert!(ask(addr, &refused).starts_with("HTTP/1.1 403"));
}

#[test]
fn channels_nested_in_an_axum_app() {
    let (addr, _handle, _running) = axum_server(|sockets| Router::new().nest("/realtime", sockets));
    let mut client = Client::connect(addr, "/realtime/ws/7/websocket?vsn=2.0.0");
    client.send(r#"["1","1","room:whoami","phx_join",{}]"#);
    client.expect(&[
        r#"["1","1","room:whoami","phx_reply",{"response":{"id":"users:7","params":{"uid":"7","vsn":"2.0.0"}},"status":"ok"}]"#,
    ]);
    assert!(ask(addr, &upgrade("/ws/7/websocket", "connection: close\r\n")).starts_with("HTTP/1.1 404"));
}

#[test]
fn ws_x6_channels_over_http2() {
    let server = serve();
    let addr = server.running.local_addr();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let talk = async {
        let stream = tokio::net::TcpStream::connect(addr).await.expect("someone listens");
        let (client, connection) = h2::client::handshake(stream).await.expect("HTTP/2");
        tokio::spawn(async move { drop(connection.await) });
        while !client.is_extended_connect_protocol_enabled() {
            tokio::task::yield_now().await;
        }
        let ask = |target: &str| {
            let request = http::Request::builder().method("CONNECT").uri(format!("http://{addr}{target}"));
            let request = request.extension(h2::ext::Protocol::from_static("websocket"));
            request.header("sec-websocket-version", "13").body(()).expect("a good request")
        };
        let mut client = client.ready().await.expect("space for a stream");
        let (refused, _) = client.send_request(ask("/socket/websocket?vsn=9"), false).expect("a good request");
        assert_eq!(refused.await.expect("an answer").status(), 403);
        let mut client = client.ready().await.expect("space for a stream");
        let (response, mut output) = client.send_request(ask("/socket/websocket?vsn=2.0.0"), false).expect("good");
        let response = response.await.expect("an answer");
        assert_eq!(response.status(), 200);
        let mut protocol = Connection::new(Role::Client { mask_key: || [1, 2, 3, 4] }, Limits::DEFAULT);
        let mut frame = Vec::new();
        protocol.send_text(r#"["1","1","room:lobby","phx_join",{}]"#, &mut frame).expect("open");
        output.send_data(Bytes::from(frame), false).expect("open");
        let (mut body, mut input) = (response.into_body(), Vec::new());
        loop {
            input.extend_from_slice(&body.data().await.expect("more").expect("no reset"));
            let (used, received) = protocol.handle_input(&mut input, &mut Vec::new()).expect("a good server");
            if let Some(Received::Text(text)) = received {
                return text.into_owned();
            }
            input.drain(..used);
        }
    };
    let reply = runtime.block_on(async { tokio::time::timeout(PATIENCE, talk).await });
    let ok = r#"["1","1","room:lobby","phx_reply",{"response":{},"status":"ok"}]"#;
    assert_eq!(reply.expect("it does not hang"), ok);
}
