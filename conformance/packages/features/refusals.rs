//! A server without TLS, HTTP/2 and MessagePack names the feature that a client asks for, and keeps serving HTTP/1.1.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, SocketAddr};

use axum::Router;
use axum::http::{Request, StatusCode};
use axum::routing::any;
use h2::ext::Protocol;
use tokio::net::{TcpListener, TcpStream};
use wingbeat::prelude::*;
use wingbeat::transport::WebSocketUpgrade;
use wingbeat_testkit::{LogBuffer, ask, dial, upgrade};

struct Guest;

impl Socket for Guest {
    type State = ();

    fn channels(_: &mut Routes<Self>) {}

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

fn any_port() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 0))
}

fn endpoint() -> Endpoint {
    Endpoint::new(Config::new().with_listen(any_port())).socket::<Guest>("/socket")
}

/// Sends `pieces`, one write for each, and returns all that the server sends back.
fn exchange<'a>(address: SocketAddr, pieces: impl IntoIterator<Item = &'a [u8]>) -> String {
    let mut stream = dial(address);
    for piece in pieces {
        stream.write_all(piece).unwrap();
    }
    stream.shutdown(Shutdown::Write).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response
}

/// This is one test, because a process has only one log.
#[test]
fn the_built_in_server_names_the_missing_feature() {
    let log = LogBuffer::default();
    tracing_subscriber::fmt().with_writer(log.writer()).init();
    let running = endpoint().start(not_found()).unwrap();
    let address = running.local_addr();

    for (start, status, feature) in [
        (&b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03"[..], "400", "`aws-lc-rs` or `ring` feature"),
        (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "505", "`http2` feature"),
    ] {
        for size in 1..=start.len() {
            let response = exchange(address, start.chunks(size));
            assert!(response.starts_with(&format!("HTTP/1.1 {status}")), "{response}");
            assert!(response.contains(feature), "{response}");
        }
        assert!(log.text().contains(feature), "{}", log.text());
    }

    let connect = |vsn: &str| ask(address, &upgrade(&format!("/socket/websocket?vsn={vsn}"), address, ""));
    assert!(connect("3.0.0").starts_with("HTTP/1.1 403"));
    assert!(log.text().contains("`msgpack` feature"), "{}", log.text());
    assert!(connect("2.0.0").starts_with("HTTP/1.1 101"));
}

#[tokio::test]
async fn a_websocket_over_the_http2_of_axum_is_refused_with_the_name_of_the_feature() {
    // The loop waits for the client, because a Close frame after the response could not be read as text.
    let route = any(async |upgrade: WebSocketUpgrade| {
        upgrade.on_upgrade(async |mut socket| while socket.recv().await.is_some() {})
    });
    let (app, _running) = endpoint().attach(Router::new().route("/plain", route)).unwrap();
    let listener = TcpListener::bind(any_port()).await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(axum::serve(listener, app).into_future());

    let (mut client, connection) = h2::client::handshake(TcpStream::connect(address).await.unwrap()).await.unwrap();
    tokio::spawn(connection);
    // Ordinary requests work. The response also shows that the server's SETTINGS have arrived.
    let script = Request::get(format!("http://{address}/wingbeat.js")).body(()).unwrap();
    assert_eq!(client.send_request(script, true).unwrap().0.await.unwrap().status(), StatusCode::OK);

    for target in ["/socket/websocket?vsn=2.0.0", "/plain"] {
        let request = Request::connect(format!("http://{address}{target}"))
            .header("sec-websocket-version", "13")
            .extension(Protocol::from_static("websocket"));
        let (response, _output) = client.send_request(request.body(()).unwrap(), false).unwrap();
        let mut response = response.await.unwrap();
        assert_eq!(response.status(), StatusCode::HTTP_VERSION_NOT_SUPPORTED, "{target}");
        let body = response.body_mut().data().await.unwrap().unwrap();
        assert!(String::from_utf8_lossy(&body).contains("`http2` feature"), "{target}: {body:?}");

        let request = upgrade(target, address, "");
        let response = tokio::task::spawn_blocking(move || ask(address, &request)).await.unwrap();
        assert!(response.starts_with("HTTP/1.1 101"), "{target}: {response}");
    }
}
