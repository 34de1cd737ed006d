//! The statistics are exact, and name the callback that blocks a worker. Users' dashboards depend on the labels that
//! are compared here. `cargo xtask spec` finds the tests for `conformance/protocols/rows` by names such as `ws_cb43_…`.

use std::io::{Read, Write};
use std::time::Duration;

use wingbeat_testkit::frame::{BINARY, CLOSE, CONTINUATION, FIN, PING, TEXT, close_payload, masked};
use wingbeat_testkit::{PATIENCE, block_on, dial, eventually, upgrade};
use wingbeat_transport::mount::Request;
use wingbeat_transport::observer::Stats;
use wingbeat_transport::{Context, Handler, Info, Message, Server};

use crate::support::clock::block_for;
use crate::support::{TestServer, config, echo, in_turn, options, probe};

struct Never;

impl Handler for Never {
    fn handle_message(&mut self, _: Message<'_>, _: &mut Context<'_>) {}
}

fn refuse(_: &Request) -> Result<Never, http::Response<bytes::Bytes>> {
    Err(http::Response::builder().status(403).body("no".into()).expect("a response"))
}

/// Sends `bytes`, and returns how many bytes came back until the FIN.
fn play(server: &TestServer, bytes: &[u8]) -> u64 {
    let mut stream = dial(server.addr());
    stream.write_all(bytes).expect("taken");
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).expect("FIN");
    answer.len() as u64
}

#[track_caller]
fn expect_stats(server: &TestServer, expected: &Stats) {
    let (begun, clock) = (std::time::Instant::now(), server.clock());
    while server.stats() != *expected {
        assert!(begun.elapsed() < PATIENCE, "{:#?} is not {expected:#?}", server.stats());
        clock.advance(Duration::from_millis(20));
        std::thread::sleep(Duration::from_millis(5));
    }
    // Wait until the old connections are gone, because they count against the limit for the next connections.
    eventually("it is gone", || server.connections() == 0);
}

#[test]
fn ws_cb43_figures_equal_what_happened() {
    let (open, _events) = probe(echo);
    let server = Server::new(config().with_max_connections(2)).handler("/", options(), open);
    let server = TestServer::start(server.handler("/refused", options(), refuse));
    let clock = server.clock();
    let mut expected = Stats::default();
    // Send everything at once, so that the server handles it in one turn.
    let session = [
        upgrade("/", server.addr(), "").into_bytes(),
        masked(FIN | TEXT, b"one"),
        masked(TEXT, b"tw"),
        masked(FIN | PING, b"p"),
        masked(FIN | CONTINUATION, b"o"),
        masked(FIN | BINARY, &vec![7; 100_000]),
        masked(FIN | CLOSE, &close_payload(4001, "bye")),
    ]
    .concat();
    expected.bytes_sent = play(&server, &session);
    expected.bytes_received = session.len() as u64;
    (expected.accepted, expected.connections_opened) = (1, 1);
    (expected.messages_received, expected.messages_sent) = (3, 3);
    expected.handshakes.insert(101, 1);
    expected.closes.insert(("peer", 4000), 1);
    expect_stats(&server, &expected);
    // A refused request, an invalid one, and one for hyper.
    for (request, status) in [
        (upgrade("/refused", server.addr(), ""), Some(403)),
        ("GET / HTTP/1.1\r\nbad header\r\n\r\n".to_owned(), Some(400)),
        ("GET /other HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n".to_owned(), None),
    ] {
        let sent = play(&server, request.as_bytes());
        expected.accepted += 1;
        expected.bytes_received += request.len() as u64;
        match status {
            Some(status) => {
                expected.bytes_sent += sent;
                expected.handshakes.insert(status, 1);
            }
            None => expected.http_connections_opened = 1,
        }
        expect_stats(&server, &expected);
    }
    // Open connections, and one that is refused because the server is full.
    let peers = [server.open("/"), server.open("/")];
    assert_eq!(server.connect().response().status, 503);
    let stats = || server.stats();
    clock.advance_until("they are counted", || stats().connections == 2 && stats().turned_away == 1);
    drop(peers);
    clock.advance_until("they are gone", || stats().connections == 0);
    assert_eq!(stats().closes[&("lost", 1006)], 2);
}

#[test]
fn what_waits_for_peers_that_do_not_read_is_counted() {
    let options = options().with_max_output(1 << 30, 1 << 20);
    let (open, events) = probe(|_: Message<'_>, cx: &mut Context<'_>| {
        cx.send(Message::Binary(&vec![7; 64 << 20])).expect("space");
    });
    let server = TestServer::start(Server::new(config()).handler("/", options, open));
    let mut peer = server.open("/").rude();
    peer.send_text("go");
    events.opened();
    let stats = || server.stats();
    server.clock().advance_until("it is counted", || stats().output_bytes > 8 << 20);
    assert_eq!(stats().messages_sent, 0, "not to the last byte");
    assert_eq!(peer.recv_binary().len(), 64 << 20);
    server.clock().advance_until("nothing waits", || stats().output_bytes == 0);
    assert_eq!(stats().messages_sent, 1);
}

/// A handler that sleeps in its callbacks.
struct Sleeper;

/// Blocks a worker for 250 ms of real time. The thread that watches it gets a chance to run with each of the short
/// sleeps, even if the process is stopped during one.
fn block() {
    (0..25).for_each(|_| std::thread::sleep(Duration::from_millis(10)));
}

impl Handler for Sleeper {
    fn handle_message(&mut self, message: Message<'_>, cx: &mut Context<'_>) {
        if message == Message::Text("message") {
            block();
        } else {
            cx.handle().info(()).expect("a worker");
        }
    }

    fn handle_info(&mut self, _: Info, _: &mut Context<'_>) {
        block();
    }

    fn name(&self) -> &'static str {
        "the sleeper"
    }
}

#[test]
fn who_blocks_a_worker_is_named_in_real_time() {
    let (open, _events) = probe(echo);
    let server = Server::new(config()).handler("/", options(), open);
    let server = server.handler("/sleeper", options(), |_| Ok(Sleeper)).handler("/slow", options(), |_: &Request| {
        block();
        Ok(Never)
    });
    let server = TestServer::in_real_time(server.start(wingbeat_transport::not_found()).expect("a loopback port"));
    let mut bystander = server.open("/");
    let mut sleeper = server.open("/sleeper");
    let expect = |callback: &str| eventually(callback, || server.stats().slow_turns.contains_key(callback));
    for (text, callback) in [("message", "handle_message of the sleeper"), ("info", "handle_info of the sleeper")] {
        sleeper.send_text(text);
        // The callback of another connection must not be reported as the slow one.
        bystander.send_text("hello");
        assert_eq!(bystander.recv_text(), "hello");
        expect(callback);
    }
    let slow = server.open("/slow");
    expect("handle_request");
    in_turn(&server, |_| block());
    expect("a job");
    drop(slow);
}

#[test]
fn nothing_is_slow_on_a_paused_clock() {
    let server = TestServer::start(Server::new(config()));
    in_turn(&server, |_| block_for(Duration::from_secs(1)));
    let task = in_turn(&server, |_| tokio::spawn(async { block() }));
    block_on(task).expect("no panic");
    // Meanwhile, the watchdog sees that the task has ended.
    in_turn(&server, |_| block());
    server.clock().advance(Duration::from_secs(1));
    assert_eq!(server.stats().slow_turns, [].into());
}
