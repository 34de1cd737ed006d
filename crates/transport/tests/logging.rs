//! What is logged: the events of connections, but never a secret. The log is one for the whole process, so all tests
//! here share it, and this file is a program of its own. `cargo xtask spec` finds the tests for
//! `conformance/protocols/rows` by names such as `ws_s7_…`.

mod support;

use std::fmt::{Debug, Write as _};
use std::sync::{Mutex, Once};

use proptest::prelude::*;
use support::{TestServer, config, options, probe};
use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};
use wingbeat_testkit::frame::{FIN, TEXT, masked};
use wingbeat_testkit::{eventually, upgrade};
use wingbeat_transport::hooks::{HttpAnswer, HttpMount, RequestBody, ResponseBody};
use wingbeat_transport::mount::{Request, refuse};
use wingbeat_transport::observer::Redaction;
use wingbeat_transport::{Context, Handler, Message, Server, SocketOptions};

/// Everything that was logged in this process, one line for each event.
static LOG: Mutex<Vec<(Level, String)>> = Mutex::new(Vec::new());

struct Everything;

struct Line(String);

impl Visit for Line {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        let _ = write!(self.0, " {}={value:?}", field.name());
    }
}

fn log(metadata: &Metadata<'_>, record: impl FnOnce(&mut Line)) {
    let mut line = Line(format!("{} {}:", metadata.target(), metadata.name()));
    record(&mut line);
    LOG.lock().expect("no panic").push((*metadata.level(), line.0));
}

impl Subscriber for Everything {
    fn enabled(&self, _: &Metadata<'_>) -> bool {
        true
    }

    fn new_span(&self, span: &Attributes<'_>) -> Id {
        log(span.metadata(), |line| span.record(line));
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn event(&self, event: &Event<'_>) {
        log(event.metadata(), |line| event.record(line));
    }

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}

fn start_log() {
    static START: Once = Once::new();
    START.call_once(|| tracing::subscriber::set_global_default(Everything).expect("the first"));
}

fn serve() -> TestServer {
    start_log();
    let (open, events) = probe(support::echo);
    // The tests do not read the events of this probe.
    std::mem::forget(events);
    let config = config().with_redaction(Redaction::default().with_secret("room"));
    let server = Server::new(config).handler("/ws", options(), open).handler("/rooms/:room", options(), |_| {
        Err::<support::Probe<fn(wingbeat_transport::Message<'_>, &mut wingbeat_transport::Context<'_>)>, _>(refuse(
            http::StatusCode::FORBIDDEN,
            "not you",
        ))
    });
    let (open, events) = probe(support::echo);
    std::mem::forget(events);
    TestServer::start(server.handler("/own", SocketOptions::default(), open))
}

fn lines() -> Vec<(Level, String)> {
    LOG.lock().expect("no panic").clone()
}

fn count(words: &[&str]) -> usize {
    LOG.lock().expect("no panic").iter().filter(|(_, line)| words.iter().all(|word| line.contains(word))).count()
}

/// Warnings that other tests of this file cause.
const IN_OTHER_TESTS: [&str; 5] = [
    "exceeded a limit",
    "client_log client:",
    "refused a page of another origin",
    "but the handler has no",
    "braces in a mount",
];

#[test]
fn the_log_advises_listing_an_origin_only_if_a_list_can_allow_it() {
    let server = serve();
    for (origin, advice) in [("file://", "CheckOrigin::List"), ("null", "no list can allow it")] {
        let request = upgrade("/own", server.addr(), &format!("Origin: {origin}\r\n"));
        assert_eq!(server.connect().ask(&request).status, 403);
        assert_eq!(count(&[&format!("another origin, {origin:?}"), advice]), 1, "{origin}");
    }
}

/// Runs a session with `secret` in all places where a secret may be. A worker or hyper reads the requests.
fn say(secret: &str, through_hyper: bool) {
    let server = serve();
    let closed = count(&["a connection closed"]);
    let more = format!(
        "Authorization: Bearer {secret}\r\nCookie: a=b; session={secret}\r\nX-Api-Key: {secret}\r\n\
         Referer: http://h/?access_token={secret}\r\nSec-WebSocket-Protocol: phoenix, bearer.{secret}, {secret}\r\n"
    );
    let ask = |path: &str| {
        let mut peer = server.connect();
        if through_hyper {
            assert_eq!(peer.ask("GET /other HTTP/1.1\r\nHost: h\r\n\r\n").status, 404);
        }
        let status = peer.ask(&upgrade(path, server.addr(), &more)).status;
        (peer, status)
    };
    assert_eq!(ask(&format!("/rooms/{secret}?token={secret}")).1, 403);
    let query = format!("vsn=2.0.0;token={secret}&%61pikey={secret}&password={secret}&user[room]={secret}");
    let (mut peer, status) = ask(&format!("/ws?{query}"));
    assert_eq!(status, 101);
    peer.send_text(secret);
    assert_eq!(peer.recv_text(), secret);
    peer.close(4000, secret);
    peer.expect_close(4000);
    // A second connection violates the protocol with a message that contains the secret.
    let (mut peer, status) = ask(&format!("/ws?{query}"));
    assert_eq!(status, 101);
    peer.write(&masked(FIN | TEXT, &[secret.as_bytes(), b"\xff"].concat()));
    peer.expect_close(1007);
    eventually("both are logged", || count(&["a connection closed"]) >= closed + 2);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_secret_is_never_logged(secret in "[A-Za-z0-9_-]{8,30}", through_hyper in any::<bool>()) {
        say(&secret, through_hyper);
        let found: Vec<_> = lines().into_iter().filter(|(_, line)| line.contains(&secret)).collect();
        prop_assert!(found.is_empty(), "{found:#?}");
    }
}

/// If a proxy passes on `Host` without its port, the server refuses all browsers, and only this log line shows the
/// reason.
#[test]
fn ws_s7_a_refused_origin_is_logged_with_the_host_it_was_compared_with() {
    let request = "GET /own HTTP/1.1\r\nHost: chat.example\r\nOrigin: http://chat.example:8080\r\nUpgrade: websocket\r\n\
                   Connection: Upgrade\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n\r\n";
    assert_eq!(serve().connect().ask(request).status, 403);
    let words = ["refused a page", "http://chat.example:8080", "host=\"chat.example\"", "with_check_origin"];
    eventually("it is logged", || count(&words) == 1);
}

/// The options enable a callback that the handler does not implement.
#[test]
fn a_handler_that_drops_messages_for_want_of_a_callback_is_named() {
    struct Whole<const NUMBER: u8>;

    impl<const NUMBER: u8> Handler for Whole<NUMBER> {
        fn handle_message(&mut self, _: Message<'_>, _: &mut Context<'_>) {}
    }

    start_log();
    let (parts, unchecked) = (options().with_fragments(true), options().with_checked_text(false));
    let server = Server::new(config())
        .handler("/parts/1", parts.clone(), |_| Ok(Whole::<1>))
        .handler("/parts/2", parts, |_| Ok(Whole::<2>))
        .handler("/unchecked/1", unchecked.clone(), |_| Ok(Whole::<1>))
        .handler("/unchecked/2", unchecked, |_| Ok(Whole::<2>));
    let server = TestServer::start(server);
    for (path, handler, callback) in [
        ("/parts/1", "Whole<1>", "`handle_fragment`"),
        ("/parts/2", "Whole<2>", "`handle_fragment`"),
        ("/unchecked/1", "Whole<1>", "`handle_unchecked_text`"),
        ("/unchecked/2", "Whole<2>", "`handle_unchecked_text`"),
    ] {
        let mut peer = server.open(path);
        for _ in 0..3 {
            peer.send_text("hello");
        }
        peer.close(1000, "");
        peer.expect_close(1000);
        assert_eq!(count(&["dropped", handler, callback]), 1, "once, for {path}");
    }
}

#[test]
fn moments_are_logged_with_what_one_looks_for() {
    let server = serve();
    let mut peer = server.connect();
    let addr = peer.stream.local_addr().expect("connected");
    let request = upgrade("/ws?vsn=2.0.0&token=abc", server.addr(), "User-Agent: moments\r\n");
    assert_eq!(peer.ask(&request).status, 101);
    let peer_field = format!("peer={addr}");
    let target = "/ws?vsn=2.0.0&token=***";
    eventually("it is logged", || {
        count(&["a connection opened", &peer_field, target, "moments", "connection=0."]) == 1
            && count(&["handshake:", &peer_field, target]) == 1
    });
    let opened = lines().into_iter().find(|(_, line)| line.contains("a connection opened") && line.contains("moments"));
    let opened = opened.expect("seen above").1;
    let id = opened.split_whitespace().find(|word| word.starts_with("connection=")).expect("an id").to_owned();
    peer.close(3001, "");
    peer.expect_close(3001);
    eventually("its end is logged", || count(&["a connection closed", &id, "code=3001", "cause=Peer"]) == 1);
    let start = "message=queues and buffers are sized for ";
    assert!(count(&[start]) > 0);
    // Other normal events are logged only at the levels DEBUG and TRACE.
    let loud = |(level, line): &(Level, String)| {
        *level < Level::DEBUG
            && line.starts_with("wingbeat")
            && !line.contains(start)
            && !IN_OTHER_TESTS.iter().any(|words| line.contains(words))
    };
    assert_eq!(lines().into_iter().filter(loud).collect::<Vec<_>>(), []);
}

#[test]
fn a_limit_is_logged_at_most_once_a_second() {
    start_log();
    let limits = wingbeat_transport::options::Limits::DEFAULT.with_max_message_bytes(4);
    let (server, _events) = support::probe_server(options().with_limits(limits), support::silent);
    let clock = server.clock();
    let exceed = || {
        let mut peer = server.open("/");
        peer.send_text("too long");
        peer.expect_close(1009);
        count(&["a client exceeded a limit", "message_size"])
    };
    assert_eq!([exceed(), exceed(), exceed()], [1, 1, 1]);
    clock.advance(std::time::Duration::from_secs(1));
    assert_eq!((exceed(), count(&["message_size", "suppressed=2"])), (2, 1));
}

/// Responds with a stream that always has more to write.
struct Flood;

impl HttpMount for Flood {
    fn handle_request(&self, request: Request, _: RequestBody) -> HttpAnswer {
        let (piece, workers) = (bytes::Bytes::from(vec![b'x'; 1 << 16]), request.workers.clone());
        let body = ResponseBody::fed_by(move |_| Some(piece.clone()).into(), async move { workers.closed().await });
        Box::pin(async { http::Response::new(body) })
    }
}

#[test]
fn a_stream_that_is_not_read_causes_no_warning_at_the_end_of_a_shutdown() {
    use std::io::{Read as _, Write as _};
    use std::time::Duration;

    start_log();
    let server = TestServer::start(Server::new(config()).http("/", Flood));
    let (clock, mut stalled) = (server.clock(), wingbeat_testkit::dial(server.addr()));
    stalled.write_all(b"GET / HTTP/1.1\r\nHost: h\r\n\r\n").expect("the server reads");
    stalled.read_exact(&mut [0]).expect("a response");
    let code = wingbeat_websocket::CloseCode::GOING_AWAY;
    let stopping = server.shutdown(code, Duration::from_secs(3));
    clock.finish(stopping);
    assert_eq!(count(&["the time for the shutdown is over"]), 0);
}

#[test]
fn a_path_in_the_syntax_of_axum_gets_a_warning_at_the_start() {
    start_log();
    let _server = TestServer::start(Server::new(config()).http("/voice/{model}", Flood).http("/voice/:id/a", Flood));
    assert_eq!(count(&["/voice/{model}", "write `:model` instead of `{model}`"]), 1);
    assert_eq!(count(&["/voice/:id/a"]), 0);
}
