//! Tests channels and plain handlers in one axum application, with one shutdown.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::middleware::map_response;
use axum::response::Response;
use axum::routing::{any, get};
use serde_json::json;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Barrier;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use wingbeat_channels::pubsub::Hub;
use wingbeat_channels::testing::TestEndpoint;
use wingbeat_channels::{Config, Endpoint, EndpointHandle, Running};
use wingbeat_testkit::{PATIENCE, Peer, ask};
use wingbeat_transport::{Drain, WebSocketUpgrade};

use crate::support::Nobody;
use crate::support::client::upgrade;

const GET: &str = "GET / HTTP/1.1\r\nhost: h\r\nconnection: close\r\n\r\n";

fn endpoint() -> Endpoint {
    Endpoint::new(Config::new().with_threads(2)).socket::<Nobody>("/socket")
}

async fn greet(upgrade: WebSocketUpgrade, State(greeting): State<&'static str>) -> Response {
    upgrade.on_upgrade(async move |mut socket| {
        let _ = socket.send(greeting.into()).await;
        while socket.recv().await.is_some() {}
    })
}

async fn serve(app: Router, running: Running) -> (SocketAddr, Running) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a loopback port");
    let address = listener.local_addr().expect("an address");
    (address, running.with_axum(axum::serve(listener, app.into_make_service_with_connect_info::<SocketAddr>())))
}

/// Opens a plain WebSocket and a socket with channels.
async fn open_both(address: SocketAddr, prefix: &'static str) -> [Peer; 2] {
    let open = move || {
        let mut plain = Peer::open(address, &format!("{prefix}/greet"));
        assert_eq!(plain.recv_text(), "hello");
        let mut channels = Peer::open(address, &format!("{prefix}/socket/websocket?vsn=2.0.0"));
        channels.send_text(r#"[null,"1","phoenix","heartbeat",{}]"#);
        assert!(channels.recv_text().contains(r#""status":"ok""#));
        [plain, channels]
    };
    spawn_blocking(open).await.expect("no panic")
}

#[tokio::test]
async fn one_drain_ends_channels_plain_handlers_and_axum() {
    for prefix in ["", "/realtime"] {
        let (app, running) = endpoint().attach(Router::new().route("/greet", any(greet))).expect("workers");
        let app = if prefix.is_empty() { app } else { Router::new().nest(prefix, app) };
        let (address, running) = serve(app.with_state("hello"), running).await;
        let peers = open_both(address, prefix).await;
        assert_eq!(running.connections(), 2);

        let closed = spawn_blocking(move || peers.map(|mut peer| peer.recv_close()));
        let drained = running.drain_at(async {}, Drain::default().with_within(100 * PATIENCE));
        timeout(PATIENCE, drained).await.expect("the drain ends before its time is over");
        assert_eq!(closed.await.expect("no panic"), [1012, 1012]);
        assert!(TcpStream::connect(address).await.is_err(), "axum has stopped");
    }
}

#[tokio::test]
async fn a_layer_on_the_returned_router_sees_all_handshakes_even_without_the_running() {
    let app = Router::new().route("/greet", any(greet)).with_state("hello");
    let (app, running) = endpoint().attach(app).expect("workers");
    let mark = async |mut response: Response| {
        response.headers_mut().insert("x-layer", http::HeaderValue::from_static("seen"));
        response
    };
    let (address, running) = serve(app.layer(map_response(mark)), running).await;
    drop(running);

    open_both(address, "").await;
    for path in ["/greet", "/socket/websocket?vsn=2.0.0"] {
        let response = spawn_blocking(move || Peer::connect(address).ask(&upgrade(path, ""))).await.expect("no panic");
        assert_eq!(response.status, 101, "{path}");
        assert!(response.head.contains("x-layer: seen"), "{path}");
    }
}

#[tokio::test]
async fn a_request_that_outlasts_the_websockets_still_broadcasts_to_other_nodes() {
    let hub = Hub::new();
    let other = TestEndpoint::start(endpoint().with_adapter(hub.node("other")));
    let mut heard = other.handle().subscribe("news");
    let has_begun = Arc::new(Barrier::new(2));
    let begins = has_begun.clone();
    let announce = async move |State(handle): State<EndpointHandle>| {
        begins.wait().await;
        handle.workers().expect("started").closed().await;
        format!("{:?}", handle.broadcast("news", "last", json!({})))
    };
    let endpoint = endpoint().with_adapter(hub.node("leaving"));
    let app = Router::new().route("/", get(announce)).with_state(endpoint.handle());
    let (app, running) = endpoint.attach(app).expect("workers");
    let (address, running) = serve(app, running).await;

    let response = spawn_blocking(move || ask(address, GET));
    has_begun.wait().await;
    running.drain_at(async {}, Drain::default()).await;
    assert!(response.await.expect("no panic").ends_with("Ok(())"));
    assert_eq!(heard.try_recv().expect("no lag").expect("a broadcast").event(), "last");
}

#[tokio::test]
async fn a_response_that_never_ends_does_not_prolong_the_drain() {
    let has_begun = Arc::new(Barrier::new(2));
    let begins = has_begun.clone();
    let hang = async move || {
        begins.wait().await;
        std::future::pending::<()>().await;
    };
    let (app, running) = endpoint().attach(Router::new().route("/", get(hang))).expect("workers");
    let (address, running) = serve(app, running).await;
    let mut peer = Peer::connect(address);
    peer.write(GET.as_bytes());
    has_begun.wait().await;
    let drained = running.drain_at(async {}, Drain::default().with_within(Duration::from_millis(50)));
    timeout(PATIENCE, drained).await.expect("the drain ends");
}
