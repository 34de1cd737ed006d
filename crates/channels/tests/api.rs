//! Tests the HTTP API. An axum server on a thread of its own serves it, so that a test can stop a worker.
//! `conformance/server/api` tests the server's own listeners, with curl and a fuzzer.

mod batches;
mod online;
mod presence;
mod retries;
mod shared_log;
mod topic_revocations;

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::mpsc::channel;

use axum::Router;
use axum::routing::get;
use serde_json::{Value, json};
use tokio::sync::Semaphore;
use wingbeat_channels::{ApiOptions, Config, Endpoint, EndpointHandle, Rate, RateLimits, not_found};
use wingbeat_testkit::{Background, ask, dial};
use wingbeat_websocket::CloseCode;

use crate::removals::backlog::behind_backlog;
use crate::support::broker::Broker;
use crate::support::poller::Answer;
use crate::support::room::RoomSocket;
use crate::support::{App, Client, SECRET, Started};

const KEY: &str = "the-key-of-the-tests";
const AUTHORIZATION: &str = "authorization: Bearer the-key-of-the-tests\r\n";

struct Node {
    address: SocketAddr,
    handle: EndpointHandle,
    running: Started,
    _axum: Background,
}

fn config() -> Config {
    Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(2).with_secret_key_base(SECRET)
}

fn without_api(config: Config) -> Endpoint<App> {
    let app = App { gate: Arc::new(Semaphore::new(0)), log: channel().0 };
    Endpoint::new(config).with_state(app).socket::<RoomSocket>("/socket")
}

fn endpoint(config: Config) -> Endpoint<App> {
    without_api(config).with_api(ApiOptions::new().with_key(KEY))
}

fn request(path: &str, headers: &str, body: &str) -> String {
    format!("POST {path} HTTP/1.1\r\nhost: h\r\n{headers}content-length: {}\r\n\r\n{body}", body.len())
}

fn message(topic: &str, number: usize) -> Value {
    json!({ "topic": topic, "event": "said", "payload": { "n": number } })
}

/// The status, the code and the field of a response.
fn outcome(answer: &Answer) -> Value {
    assert!(answer.head.contains("content-type: application/json"), "{}", answer.head);
    json!([answer.head[9..12].parse::<u16>().expect("a status"), answer.body["error"], answer.body["field"]])
}

fn ok() -> Value {
    json!([200, null, null])
}

impl Node {
    fn start(endpoint: Endpoint<App>) -> Self {
        Self::start_in(endpoint, |router| router)
    }

    fn start_in(endpoint: Endpoint<App>, app: impl FnOnce(Router) -> Router) -> Self {
        let handle = endpoint.handle();
        let (router, running) = endpoint.attach(Router::new()).expect("workers");
        let app = app(router);
        let (address, axum) =
            Background::listen(|listener| async { axum::serve(listener, app).await.expect("it serves") });
        Self { address, handle, running: Started::in_real_time(running), _axum: axum }
    }

    fn ask(&self, request: &str) -> Answer {
        Answer::of(&ask(self.address, request))
    }

    fn post(&self, path: &str, body: &Value) -> Answer {
        self.ask(&request(path, AUTHORIZATION, &body.to_string()))
    }

    fn get(&self, target: &str) -> Answer {
        self.ask(&format!("GET {target} HTTP/1.1\r\nhost: h\r\n{AUTHORIZATION}\r\n"))
    }

    /// Writes `bytes` without waiting for a response.
    fn begin(&self, bytes: &str) -> TcpStream {
        let mut stream = dial(self.address);
        stream.write_all(bytes.as_bytes()).expect("it reads");
        stream
    }

    /// Connects a client with the id `users:7`, and joins `topics`. Each new client is on the next worker.
    fn join(&self, topics: &[&str]) -> Client {
        let mut client = Client::connect(self.address, "/socket/websocket?vsn=2.0.0&uid=7");
        topics.iter().for_each(|topic| client.join("1", topic));
        client
    }
}

/// Reads until the server closes the connection.
fn rest(mut stream: TcpStream) -> Answer {
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("a response");
    Answer::of(&answer)
}

#[test]
fn a_broadcast_reaches_clients_with_the_text_of_its_payload() {
    let node = Node::start(endpoint(config()));
    let mut clients = [(); 2].map(|()| node.join(&["room:1"]));
    let payload = r#"{"n":12345678901234567890123.10,"cut":"\ud83d"}"#;
    let body = format!(r#"{{"topic":"room:1","event":"e","payload":{payload}}}"#);
    let answer = node.ask(&request("/api/broadcast", AUTHORIZATION, &body));
    assert_eq!((outcome(&answer), answer.body), (ok(), json!({ "sent": 1 })));
    clients.iter_mut().for_each(|client| client.expect(&[&format!(r#"[null,null,"room:1","e",{payload}]"#)]));
}

#[test]
fn kick_and_disconnect_end_channels_and_connections() {
    let node = Node::start(endpoint(config()));
    let mut client = node.join(&["room:1", "room:2"]);
    assert_eq!(outcome(&node.post("/api/kick", &json!({ "id": "users:7", "topic": "room:2" }))), ok());
    assert!(client.recv().starts_with(r#"["1","1","room:2","phx_close""#));
    client.expect_silence();
    assert_eq!(outcome(&node.post("/api/disconnect", &json!({ "id": "users:7" }))), ok());
    assert_eq!(client.recv_close().code(), CloseCode::GOING_AWAY);
}

#[test]
fn a_join_after_the_answer_to_a_kick_is_accepted_despite_a_long_backlog() {
    let running = Started::of(endpoint(config().with_threads(1)).start(not_found()).expect("a port"));
    let mut client = Client::connect(running.addr(), "/socket/websocket?vsn=2.0.0&uid=7");
    let mut backend = running.connect();
    behind_backlog(&running, 4_500, || {
        backend.write(request("/api/kick", AUTHORIZATION, r#"{"id":"users:7","topic":"room:1"}"#).as_bytes());
    });
    assert_eq!(backend.response().status, 200);
    client.join("1", "room:1");
}

#[test]
fn kick_and_disconnect_succeed_only_if_the_broker_confirms_them() {
    let broker = Broker::default();
    let node = Node::start(endpoint(config()).with_adapter(broker.clone()));
    let disconnect = || outcome(&node.post("/api/disconnect", &json!({ "id": "users:7" })));
    let kick = || outcome(&node.post("/api/kick", &json!({ "id": "users:7", "topic": "room:1" })));
    let unavailable = json!([503, "unavailable", null]);
    assert_eq!([disconnect(), kick()], [ok(), ok()]);
    // An adapter may report a lost connection only after the first flush, so test a loss in the first and in the
    // second.
    for flush in [1, 2] {
        broker.change(|state| state.lost_in_flush = Some(flush));
        assert_eq!(kick(), unavailable);
        broker.change(|state| state.is_away = false);
    }
    let mut client = node.join(&["room:1"]);
    broker.change(|state| state.hangs = true);
    assert_eq!(disconnect(), unavailable);
    assert_eq!(client.recv_close().code(), CloseCode::GOING_AWAY, "this node needs no broker for its own clients");
    broker.change(|state| state.hangs = false);
    assert_eq!(disconnect(), ok());
}

#[test]
fn without_a_key_there_is_no_api_and_a_bad_key_stops_the_start() {
    let node = Node::start(without_api(config()).with_api(ApiOptions::new().with_key("").with_key(" \n")));
    for authorization in ["", "authorization: Bearer \r\n"] {
        assert!(node.ask(&request("/api/broadcast", authorization, "{}")).head.starts_with("http/1.1 404"));
    }
    for (key, expected) in [("fifteen-letters", "at least 16 characters, found 15"), ("sixteen or more, ä", "ASCII")] {
        let options = ApiOptions::new().with_key(KEY).with_key(key);
        let shown =
            format!("{options:?} {}", without_api(config()).with_api(options.clone()).start(not_found()).unwrap_err());
        assert!(shown.contains(expected) && !shown.contains(key) && !shown.contains(KEY), "{shown}");
    }
}

#[test]
fn every_route_wants_one_of_the_keys() {
    let options = ApiOptions::new().with_key(KEY).with_key(" the-key-that-comes-next\n");
    let node = Node::start(without_api(config()).with_api(options));
    let body = message("room:1", 1).to_string();
    for field in [format!("Bearer {KEY}"), "bearer  the-key-that-comes-next".into()] {
        assert_eq!(outcome(&node.ask(&request("/api/broadcast", &format!("authorization: {field}\r\n"), &body))), ok());
    }
    let wrong = [
        KEY,
        "Bearer",
        "Bearer ä",
        &format!("Basic {KEY}"),
        &format!("Bearer {KEY}s"),
        &format!("Bearer {}", &KEY[1..]),
    ]
    .map(|field| format!("authorization: {field}\r\n"));
    for path in ["broadcast", "batch", "disconnect", "kick", "presence"] {
        for headers in wrong.iter().map(String::as_str).chain([""]) {
            let answer = node.ask(&request(&format!("/api/{path}"), headers, &body));
            assert_eq!(outcome(&answer), json!([401, "unauthorized", "Authorization"]), "{path} {headers}");
            assert!(answer.head.contains("www-authenticate: bearer") && !answer.body.to_string().contains("the-key"));
        }
    }
    assert_eq!(node.handle.stats().broadcasts, 2);
}

#[test]
fn the_body_is_asked_for_only_after_the_key() {
    let node = Node::start(endpoint(config()));
    let body = message("room:1", 1).to_string();
    let head = |headers: &str| {
        let headers = format!("{headers}connection: close\r\nexpect: 100-continue\r\n");
        request("/api/broadcast", &headers, &body).replace(&body, "")
    };
    assert_eq!(outcome(&rest(node.begin(&head(""))))[0], 401);
    let (mut stream, mut interim) = (node.begin(&head(AUTHORIZATION)), [0; 25]);
    stream.read_exact(&mut interim).expect("a response");
    assert_eq!(&interim, b"HTTP/1.1 100 Continue\r\n\r\n");
    stream.write_all(body.as_bytes()).expect("it reads");
    assert_eq!(outcome(&rest(stream)), ok());
}

#[test]
fn a_body_has_a_limit_also_in_chunks() {
    let body = message("room:1", 1).to_string();
    let options = ApiOptions::new().with_key(KEY).with_max_body_bytes(body.len());
    let node = Node::start(without_api(config()).with_api(options));
    for (body, expected) in [(body.clone(), ok()), (format!("{body} "), json!([413, "too_large", "body"]))] {
        assert_eq!(outcome(&node.ask(&request("/api/broadcast", AUTHORIZATION, &body))), expected);
        let chunks: String = body.chars().map(|character| format!("1\r\n{character}\r\n")).collect();
        let head = format!("POST /api/broadcast HTTP/1.1\r\nhost: h\r\n{AUTHORIZATION}transfer-encoding: chunked");
        assert_eq!(outcome(&node.ask(&format!("{head}\r\n\r\n{chunks}0\r\n\r\n"))), expected);
    }
}

#[test]
fn the_rate_counts_messages_and_only_those_of_callers_with_the_key() {
    let limits = RateLimits::new().with_api_calls(Rate::per_minute(1).with_burst(3));
    for is_dry in [false, true] {
        let node = Node::start(endpoint(config().with_rate_limits(limits.clone().with_dry_run(is_dry))));
        (0..10).for_each(|_| assert_eq!(outcome(&node.ask(&request("/api/batch", "", "{}")))[0], 401));
        assert_eq!(outcome(&node.post("/api/kick", &json!({})))[0], 400);
        let batch = json!({ "messages": vec![message("room:1", 1); 5] });
        assert_eq!(outcome(&node.post("/api/batch", &batch)), ok(), "it may exceed the burst");
        let (answer, stats) = (node.post("/api/batch", &batch), node.handle.stats());
        if is_dry {
            assert_eq!((outcome(&answer), stats.would_limit, stats.broadcasts), (ok(), 1, 10));
            continue;
        }
        assert_eq!(
            (outcome(&answer), stats.rate_limited, stats.broadcasts),
            (json!([429, "rate_limited", null]), 1, 5)
        );
        let wait = answer.head.lines().find_map(|line| line.strip_prefix("retry-after: ")?.parse().ok());
        assert!(matches!(wait, Some(181..=240)), "six calls are four more than allow another: {}", answer.head);
    }
}

#[test]
fn it_can_be_nested_beside_routes_of_the_application() {
    let endpoint = endpoint(config()).with_api(ApiOptions::new().with_key(KEY).with_path("/other/"));
    let node =
        Node::start_in(endpoint, |api| Router::new().nest("/rt", api.route("/api/users/{id}", get(async || "[7]"))));
    for path in ["/rt/api/broadcast", "/rt/other/broadcast"] {
        assert_eq!(outcome(&node.post(path, &message("room:1", 1))), ok());
    }
    assert_eq!(node.get("/rt/api/users/7").body, json!([7]));
    assert_eq!(outcome(&node.get("/rt/api/presence?topic=a")), ok());
    let answer = node.get("/rt/api/broadcast");
    assert_eq!(outcome(&answer), json!([405, "method_not_allowed", "method"]));
    assert!(answer.head.contains("allow: post"), "{}", answer.head);
}

#[test]
fn the_first_slash_of_the_path_is_optional() {
    for (path, route) in [("v1", "/v1/broadcast"), ("", "/broadcast"), ("/", "/broadcast")] {
        let node = Node::start(without_api(config()).with_api(ApiOptions::new().with_key(KEY).with_path(path)));
        assert_eq!(outcome(&node.post(route, &message("room:1", 1))), ok());
    }
}

#[test]
fn on_the_servers_own_listener_other_paths_go_to_the_application() {
    let app = Router::new().route("/api/{*rest}", get(async || "[7]"));
    let running = Started::in_real_time(endpoint(config()).start(app).expect("a loopback port"));
    let answer_to = |request: &str| Answer::of(&ask(running.local_addr(), request)).body;
    assert_eq!(answer_to("GET /api/users HTTP/1.1\r\nhost: h\r\n\r\n"), json!([7]));
    assert_eq!(
        answer_to(&request("/api/broadcast", AUTHORIZATION, &message("a", 1).to_string())),
        json!({ "sent": 1 })
    );
}

#[test]
fn an_error_names_the_compression_only_if_that_is_the_cause() {
    let node = Node::start(endpoint(config()));
    for (coding, body, expected) in [
        ("gzip", "\u{1F}", json!([415, "unsupported_encoding", "Content-Encoding"])),
        ("BR", "\u{B}", json!([415, "unsupported_encoding", "Content-Encoding"])),
        ("utf-8", "{", json!([400, "invalid", "body"])),
        ("gzip", "{}", json!([400, "invalid", "id"])),
        ("gzip", r#"{"id":"users:7"}"#, ok()),
    ] {
        let headers = format!("{AUTHORIZATION}content-encoding: {coding}\r\n");
        assert_eq!(outcome(&node.ask(&request("/api/disconnect", &headers, body))), expected);
    }
}
