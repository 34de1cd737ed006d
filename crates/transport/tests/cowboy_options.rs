//! Cowboy's options and commands for an application, except those that other files test: rows CB6 to CB44.
//! `cargo xtask spec` finds the tests for `conformance/protocols/rows` by names such as `ws_cb6_…`.

use std::sync::mpsc::channel;
use std::time::Duration;

use wingbeat_testkit::frame::{BINARY, FIN, TEXT, masked};
use wingbeat_testkit::{PATIENCE, Peer, upgrade};
use wingbeat_transport::hooks::set_read_buffer_bytes;
use wingbeat_transport::{Cause, Closed, Context, EncodedMessage, Handler, Message, Server};
use wingbeat_websocket::deflate::DeflateConfig;
use wingbeat_websocket::{CloseCode, Limits, Received};

use crate::support::{self, TestServer, config, in_turn, options, probe, probe_server};

/// A frame as the server sends it, not masked.
fn frame(first: u8, payload: &[u8]) -> Vec<u8> {
    [&[first, payload.len() as u8], payload].concat()
}

#[test]
fn ws_cb6_what_is_sent_leaves_in_its_order_and_nothing_follows_a_close() {
    let (server, events) = probe_server(options(), |_, cx| {
        cx.send(Message::Text("a text")).expect("open");
        cx.ping(b"a ping").expect("open");
        cx.send(Message::Binary(b"bytes")).expect("open");
        cx.pong(b"").expect("open");
        cx.close(CloseCode::GOING_AWAY, "some text!");
        assert!(cx.send(Message::Text("after it")).is_err());
        assert!(cx.ping(b"after it").is_err());
    });
    let mut peer = server.open("/");
    peer.write(&masked(FIN | TEXT, b"go"));
    let expected = [
        frame(0x81, b"a text"),
        frame(0x89, b"a ping"),
        frame(0x82, b"bytes"),
        frame(0x8A, b""),
        frame(0x88, b"\x03\xE9some text!"),
    ]
    .concat();
    // The server sends all this in one write, so one read gets all of it.
    let mut buffer = [0; 1000];
    let count = std::io::Read::read(&mut peer.stream, &mut buffer).expect("an answer");
    assert_eq!(buffer[..count].escape_ascii().to_string(), expected.escape_ascii().to_string());
    peer.write(&masked(FIN | 0x8, b"\x03\xE9"));
    peer.expect_fin();
    let closed = events.until_closed();
    assert_eq!((closed.code, closed.cause), (CloseCode::GOING_AWAY, Cause::Local));
}

#[test]
fn ws_cb8_without_the_extension_saying_how_to_compress_changes_nothing() {
    let (server, _events) = probe_server(options().with_deflate(DeflateConfig::DEFAULT), |message, cx| {
        use wingbeat_transport::options::Compression;
        for compression in [Compression::Always, Compression::Never, Compression::Auto] {
            cx.set_compression(compression);
            cx.send(message).expect("open");
        }
    });
    let mut peer = server.open("/");
    let text = "wing".repeat(1000);
    peer.send_text(&text);
    for _ in 0..3 {
        assert_eq!(peer.peek_frame()[0], FIN | TEXT);
        assert_eq!(peer.recv_text(), text);
    }
}

#[test]
fn ws_cb9_limits_and_idle_timeout_change_while_it_is_open() {
    let (server, events) = probe_server(options(), |message, cx| match message.as_bytes() {
        b"small" => cx.set_limits(Limits::DEFAULT.with_max_message_bytes(1000)),
        b"quick" => cx.set_idle_timeout(Some(Duration::from_millis(200))),
        _ => drop(cx.send(Message::Text("taken"))),
    });
    let mut peer = server.open("/");
    peer.write(&masked(FIN | BINARY, &[7; 1001]));
    assert_eq!(peer.recv_text(), "taken");
    peer.send_text("small");
    peer.write(&masked(FIN | BINARY, &[7; 1000]));
    assert_eq!(peer.recv_text(), "taken");
    peer.write(&masked(FIN | BINARY, &[7; 1001]));
    peer.expect_close(1009);
    assert_eq!(events.until_closed().cause, Cause::TooBig);
    let mut peer = server.open("/");
    let clock = server.clock();
    peer.send_text("quick");
    let took = clock.advance_until_input(&peer);
    peer.expect_close(1001);
    assert!(took >= Duration::from_millis(200), "{took:?}");
    assert_eq!(events.until_closed().cause, Cause::Idle);
}

#[test]
fn ws_cb13_what_we_send_is_no_sign_of_the_peer() {
    let (timeout, interval) = (Duration::from_millis(300), Duration::from_millis(10));
    let (server, events) = probe_server(options().with_idle_timeout(timeout), support::silent);
    let clock = server.clock();
    let mut peer = server.open("/").rude();
    let handle = events.opened();
    let mut sent = 0;
    // The peer reads everything, and answers nothing.
    loop {
        handle.send(EncodedMessage::text("are you there?")).expect("a worker");
        handle.ping(b"?").expect("a worker");
        match peer.recv() {
            Received::Close(_) => break,
            Received::Text(_) => assert!(matches!(peer.recv(), Received::Ping(_))),
            other => panic!("{other:?}"),
        }
        sent += 1;
        assert!(sent < 1000, "it is still open");
        clock.advance(interval);
    }
    assert!(sent * interval >= timeout, "{sent} sent");
    drop(peer);
    assert_eq!(events.closed().cause, Cause::Idle);
}

/// A handler that keeps some data from its request.
struct Keeping {
    path: String,
    agent: Option<String>,
    told: std::sync::mpsc::Sender<(String, Option<String>)>,
}

impl Handler for Keeping {
    fn handle_message(&mut self, _: Message<'_>, _: &mut Context<'_>) {}

    fn handle_close(&mut self, _: Closed, _: &mut Context<'_>) {
        let _ = self.told.send((self.path.clone(), self.agent.take()));
    }
}

#[test]
fn ws_cb18_a_handler_keeps_of_its_request_what_it_wants() {
    let (told, ends) = channel();
    let server = Server::new(config()).handler("/:room", options(), move |request| {
        let agent = request.header("user-agent").map(str::to_owned);
        Ok(Keeping { path: request.head.uri.path().to_owned(), agent, told: told.clone() })
    });
    let server = TestServer::start(server);
    let mut peer = server.connect();
    let request = upgrade("/lobby", server.addr(), "User-Agent: a browser\r\nCookie: not kept\r\n");
    assert_eq!(peer.ask(&request).status, 101);
    peer.close(1000, "");
    let kept = ends.recv_timeout(PATIENCE).expect("its end");
    assert_eq!(kept, ("/lobby".to_owned(), Some("a browser".to_owned())));
}

#[test]
fn ws_cb19_one_read_takes_no_more_than_the_read_buffer() {
    // One peer sends 60 KB, and then a second peer sends a message. That message waits for only one read from the first
    // peer, so it comes last only with the large buffer.
    for (read_buffer_bytes, comes_last) in [(24 << 10, false), (1 << 20, true)] {
        let mut config = config();
        set_read_buffer_bytes(&mut config, read_buffer_bytes);
        let (open, events) = probe(support::silent);
        let server = TestServer::start(Server::new(config).handler("/", options(), open));
        let (mut talker, mut other) = (server.open("/"), server.open("/"));
        events.opened();
        events.opened();
        // Send a first burst, so that the size of the connection's reads grows to `read_buffer_bytes`.
        let held = support::hold(server.workers());
        talker.write(&masked(FIN | TEXT, b"more").repeat(6000));
        drop(held);
        (0..6000).for_each(|_| drop(events.text()));
        let held = support::hold(server.workers());
        talker.write(&masked(FIN | TEXT, b"more").repeat(6000));
        other.write(&masked(FIN | TEXT, b"me, too"));
        drop(held);
        let texts: Vec<_> = (0..6001).map(|_| events.text()).collect();
        let at = texts.iter().position(|text| text == "me, too").expect("it comes");
        assert_eq!(at == 6000, comes_last, "{read_buffer_bytes} bytes: after {at} messages");
    }
}

#[test]
fn ws_cb38_a_handler_ends_with_the_code_of_its_choice_after_last_messages() {
    for code in [1000, 1012, 1013, 3000, 4999] {
        let (server, events) = probe_server(options(), move |_, cx| {
            cx.send(Message::Text("last words")).expect("open");
            cx.close(CloseCode::new(code).expect("may travel"), "why");
        });
        let mut peer = server.open("/");
        peer.send_text("go");
        assert_eq!(peer.recv_text(), "last words");
        match peer.recv() {
            Received::Close(Some(frame)) => assert_eq!((frame.code().value(), frame.reason()), (code, "why")),
            other => panic!("{other:?}"),
        }
        peer.expect_fin();
        let closed = events.until_closed();
        assert_eq!((closed.code.value(), closed.cause), (code, Cause::Local));
        // A close through `Turn::close`, from outside of the handler, sends the code, too.
        let mut peer = server.open("/");
        let id = events.opened().id();
        in_turn(&server, move |turn| turn.close(id, CloseCode::new(code).expect("may travel"), "why"));
        peer.expect_close(code);
        assert_eq!(events.until_closed().code.value(), code);
    }
}

#[test]
fn ws_cb40_cb41_each_mount_has_its_options_with_defaults_for_the_others() {
    let small = options().with_limits(Limits::DEFAULT.with_max_message_bytes(10));
    let compressing = options().with_deflate(DeflateConfig::DEFAULT);
    let (first, _first_events) = probe(support::echo);
    let (second, _second_events) = probe(support::echo);
    let server = Server::new(config()).handler("/small", small, first).handler("/compressing", compressing, second);
    let server = TestServer::start(server);
    let mut peer = server.open("/small");
    peer.send_text("0123456789");
    assert_eq!(peer.recv_text(), "0123456789");
    peer.send_text("0123456789.");
    peer.expect_close(1009);
    let offer = DeflateConfig::DEFAULT;
    let (mut peer, agreed) = Peer::open_deflating(server.addr(), "/compressing", offer);
    assert!(agreed.is_some());
    let text: String = (0..100_000).map(|number| number.to_string()).collect();
    peer.send_text(&text);
    assert!(peer.recv_text() == text, "the default allows it");
    let (_, agreed) = Peer::open_deflating(server.addr(), "/small", offer);
    assert_eq!(agreed, None);
}
