//! Mounts that answer with HTTP responses only: on the server's own listener, over HTTP/2, and inside other HTTP
//! servers.

use std::net::SocketAddr;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use axum::Router;
use bytes::Bytes;
use wingbeat_testkit::{Background, PATIENCE, block_on, upgrade};
use wingbeat_transport::hooks::{BodyError, HttpAnswer, HttpMount, RequestBody, ResponseBody};
use wingbeat_transport::mount::Request;
use wingbeat_transport::{Config, Server, not_found};

use crate::support::{TestServer, config, echo, options, probe};

/// Accepts a body of at most 10 bytes, and responds with what was requested.
struct Mirror {
    /// Reports whether the response was taken or dropped.
    fate: Sender<&'static str>,
}

struct Fate(Sender<&'static str>);

impl Drop for Fate {
    fn drop(&mut self) {
        let _ = self.0.send("dropped");
    }
}

impl HttpMount for Mirror {
    fn handle_request(&self, request: Request, body: RequestBody) -> HttpAnswer {
        assert!(request.query() != Some("panic"), "asked for");
        let fate = Fate(self.fate.clone());
        Box::pin(async move {
            assert!(request.query() != Some("panic_later"), "asked for");
            if request.query() == Some("hold") {
                let _ = fate.0.send("held");
                std::future::pending::<()>().await;
            }
            let within = if request.query() == Some("hurry") { Duration::from_millis(50) } else { PATIENCE };
            let body = match body.read(10, within).await {
                Ok(body) => String::from_utf8_lossy(&body).into_owned(),
                Err(error @ (BodyError::TooLarge(_) | BodyError::TooSlow)) => error.to_string(),
                Err(error) => panic!("{error}"),
            };
            let from = request.peer_addr.is_some();
            let text =
                format!("{} {} {:?} {from} {body}", request.head.method, request.head.uri.path(), request.path_params);
            let on_taken = move || {
                let _ = fate.0.send("taken");
            };
            http::Response::new(ResponseBody::new(text).on_taken(on_taken))
        })
    }
}

fn mirror() -> (Server, Receiver<&'static str>) {
    mirror_with(config())
}

fn mirror_with(config: Config) -> (Server, Receiver<&'static str>) {
    let (fate, fates) = channel();
    let (open, _events) = probe(echo);
    let server = Server::new(config).http("/form/:name", Mirror { fate }).handler("/ws", options(), open);
    (server, fates)
}

fn post(query: &str, body: &str) -> String {
    format!("POST /form/a{query} HTTP/1.1\r\nHost: h\r\nContent-Length: {}\r\n\r\n{body}", body.len())
}

#[test]
fn every_method_with_its_body_on_one_connection() {
    let (server, fates) = mirror();
    let server = TestServer::start(server);
    let mut peer = server.connect();
    for _ in 0..2 {
        let answer = peer.ask(&post("", "hello"));
        assert_eq!((answer.status, &*answer.body), (200, r#"POST /form/a [("name", "a")] true hello"#));
        assert_eq!(fates.recv_timeout(PATIENCE), Ok("taken"));
        assert_eq!(fates.recv_timeout(PATIENCE), Ok("dropped"));
    }
    let answer = peer.ask("GET /form/b HTTP/1.1\r\nHost: h\r\n\r\n");
    assert_eq!(answer.body, r#"GET /form/b [("name", "b")] true "#);
    let chunked =
        "POST /form/a HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n2\r\nde\r\n0\r\n\r\n";
    assert_eq!(peer.ask(chunked).body, r#"POST /form/a [("name", "a")] true abcde"#);
    assert_eq!(peer.ask(&upgrade("/ws", server.addr(), "")).status, 101, "and then it becomes a WebSocket");
}

#[test]
fn a_body_has_a_limit_and_a_time() {
    let (server, _fates) = mirror();
    let server = TestServer::start(server);
    let too_large = "the body has more than 10 bytes";
    let answer = server.connect().ask(&post("", "0123456789"));
    assert!(answer.body.ends_with("0123456789"), "{}", answer.body);
    assert!(server.connect().ask(&post("", "0123456789a")).body.ends_with(too_large));
    let said = "POST /form/a HTTP/1.1\r\nHost: h\r\nContent-Length: 99999999999\r\n\r\n";
    assert!(server.connect().ask(said).body.ends_with(too_large), "none of it need come");
    let chunked = "POST /form/a HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\nb\r\n0123456789a\r\n";
    assert!(server.connect().ask(chunked).body.ends_with(too_large), "nor all of it");
    let slow = "POST /form/a?hurry HTTP/1.1\r\nHost: h\r\nContent-Length: 5\r\n\r\nhel";
    let mut peer = server.connect();
    peer.write(slow.as_bytes());
    server.clock().advance_until_input(&peer);
    assert!(peer.response().body.ends_with("the body did not arrive in time"));
}

#[test]
fn a_panic_is_an_answer() {
    let (server, _fates) = mirror();
    let server = TestServer::start(server);
    for query in ["?panic", "?panic_later"] {
        assert_eq!(server.connect().ask(&post(query, "")).status, 500);
    }
    assert_eq!(server.connect().ask(&post("", "")).status, 200);
}

#[test]
fn an_answer_is_dropped_when_the_client_hangs_up() {
    let (server, fates) = mirror();
    let server = TestServer::start(server);
    let mut peer = server.connect();
    peer.write(post("?hold", "").as_bytes());
    assert_eq!(fates.recv_timeout(PATIENCE), Ok("held"));
    drop(peer);
    assert_eq!(fates.recv_timeout(PATIENCE), Ok("dropped"));
}

async fn over_http2(addr: SocketAddr) -> String {
    let stream = tokio::net::TcpStream::connect(addr).await.expect("someone listens");
    let (client, connection) = h2::client::handshake(stream).await.expect("HTTP/2");
    tokio::spawn(async move { drop(connection.await) });
    let request = http::Request::post(format!("http://{addr}/form/two")).body(()).expect("a good request");
    let mut client = client.ready().await.expect("space for a stream");
    let (response, mut output) = client.send_request(request, false).expect("a good request");
    output.send_data(Bytes::from_static(b"hello"), true).expect("open");
    let mut input = response.await.expect("an answer").into_body();
    let mut body = Vec::new();
    while let Some(data) = input.data().await {
        body.extend_from_slice(&data.expect("no reset"));
    }
    String::from_utf8(body).expect("text")
}

#[test]
fn over_http2_and_in_a_server_of_others() {
    let (server, _fates) = mirror();
    let server = TestServer::start(server);
    assert_eq!(block_on(over_http2(server.addr())), r#"POST /form/two [("name", "two")] true hello"#);

    let (server, fates) = mirror_with(Config::default().with_threads(1));
    let (mounted, running) = server.into_service().expect("workers");
    let _server = TestServer::of(running);
    let app = Router::new().merge(mounted.router());
    let (addr, _foreign) =
        Background::listen(|listener| async { axum::serve(listener, app).await.expect("it serves") });
    assert_eq!(block_on(over_http2(addr)), r#"POST /form/two [("name", "two")] false hello"#);
    assert_eq!(fates.recv_timeout(PATIENCE), Ok("taken"));
}

#[test]
fn a_path_is_mounted_once_whatever_the_kind() {
    let (server, _fates) = mirror();
    let (open, _events) = probe(echo);
    let (fate, _fates) = channel();
    let server = server.handler("/twice", options(), open).http("/twice", Mirror { fate });
    assert!(server.start(not_found()).is_err());
}
