//! Connections behave the same over all streams: TCP, Unix sockets, TLS over both, and with a PROXY header before them.
//! `Lanes::open` finds the ports by the order of the listeners in `Lanes::config`.

use std::io::{Read, Write};
use std::net::SocketAddr;
use std::time::Duration;

use wingbeat_testkit::frame::{BINARY, CONTINUATION, FIN, PING, TEXT, masked};
use wingbeat_testkit::{Folder, Identity, PATIENCE, block_on, dial};
use wingbeat_transport::listen::{Listener, Network};
use wingbeat_transport::{Cause, Config, Message, Server, not_found};
use wingbeat_websocket::{CloseCode, Received};

use crate::support::clock::PRECISION;
use crate::support::wire::{AnyPeer, open, tls_config, unix};
use crate::support::{PROMPTLY, TestServer, config, echo, options, probe};

const ANY_PORT: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 0);
const PROXY_LINE: &[u8] = b"PROXY TCP4 192.0.2.7 127.0.0.1 5555 443\r\n";

/// All ways to connect to one server.
struct Lanes {
    identity: Identity,
    folder: Folder,
}

fn all_lanes() -> impl Iterator<Item = &'static str> {
    let lanes = ["tcp", "unix", "tls", "tls over unix", "proxy", "proxy before tls"];
    lanes.into_iter().filter(|lane| cfg!(unix) || !lane.contains("unix"))
}

impl Lanes {
    fn new(name: &str) -> Self {
        Self { identity: Identity::localhost(), folder: Folder::new(name) }
    }

    fn config(&self) -> Config {
        let (plain, tls) = (self.folder.join("plain.sock"), self.folder.join("tls.sock"));
        let config = config()
            .with_listener(Listener::tcp(ANY_PORT))
            .with_listener(Listener::unix(plain).with_mode(0o600))
            .with_listener(Listener::tcp(ANY_PORT).with_tls(tls_config(&self.identity)))
            .with_listener(Listener::unix(tls).with_tls(tls_config(&self.identity)))
            .with_listener(Listener::tcp(ANY_PORT).with_proxy_protocol(Network::loopback()))
            .with_listener(
                Listener::tcp(ANY_PORT).with_tls(tls_config(&self.identity)).with_proxy_protocol(Network::loopback()),
            );
        let usable = config.listeners().iter().filter(|listener| cfg!(unix) || listener.unix_path().is_none());
        config.clone().with_listeners(usable.cloned())
    }

    fn open(&self, server: &TestServer, lane: &str, path: &str) -> AnyPeer {
        let addrs = server.local_addrs();
        let proxied = |at: usize| {
            let mut stream = dial(addrs[at]);
            stream.write_all(PROXY_LINE).expect("space");
            stream
        };
        match lane {
            "tcp" => open(dial(addrs[0]), path, ""),
            "unix" => open(unix(&self.folder.join("plain.sock")), path, ""),
            "tls" => open(self.identity.encrypt(dial(addrs[1])), path, ""),
            "tls over unix" => open(self.identity.encrypt(unix(&self.folder.join("tls.sock"))), path, ""),
            "proxy" => open(proxied(2), path, ""),
            "proxy before tls" => open(self.identity.encrypt(proxied(3)), path, ""),
            other => panic!("no lane {other}"),
        }
    }
}

fn pattern(length: usize) -> Vec<u8> {
    let period: Vec<_> = (0..251).map(|at| (at * 7 % 251) as u8).collect();
    period.repeat(length.div_ceil(251))[..length].to_vec()
}

#[test]
#[cfg(windows)]
fn windows_says_that_it_has_no_unix_sockets() {
    let started = Server::new(config().with_listener(Listener::unix("a.sock"))).start(not_found());
    let expected = "cannot listen on a.sock: Unix sockets are not supported on Windows; use a TCP address";
    assert_eq!(started.expect_err("no listener").to_string(), expected);
}

#[test]
#[cfg(unix)]
fn a_server_tells_every_place_where_it_listens() {
    let lanes = Lanes::new("addresses");
    let server = TestServer::start(Server::new(lanes.config()));
    let told: Vec<_> = server.addresses().iter().map(ToString::to_string).collect();
    let [first, second, third, fourth] = server.local_addrs() else { panic!("four ports") };
    let socket = |name| format!("unix:{}", lanes.folder.join(name).display());
    let expected = [
        first.to_string(),
        socket("plain.sock"),
        second.to_string(),
        socket("tls.sock"),
        third.to_string(),
        fourth.to_string(),
    ];
    assert_eq!(told, expected);
    assert!(first.port() > 0 && told[0].ends_with(&first.port().to_string()), "the port that the system chose");
}

#[test]
fn messages_fragments_and_pings_travel() {
    let lanes = Lanes::new("travel");
    let (handler, _events) = probe(echo);
    let server = TestServer::start(Server::new(lanes.config().with_threads(2)).handler("/", options(), handler));
    for lane in all_lanes() {
        let mut peer = lanes.open(&server, lane, "/");
        for text in ["", "a", "größer"] {
            peer.send_text(text);
            assert_eq!(peer.recv_text(), text, "{lane}");
        }
        peer.write(&masked(TEXT, b"in "));
        peer.write(&masked(FIN | PING, b"now"));
        peer.write(&masked(CONTINUATION, b"three "));
        peer.write(&masked(FIN | CONTINUATION, b"pieces"));
        assert!(matches!(peer.recv(), Received::Pong(payload) if *payload == *b"now"), "{lane}");
        assert_eq!(peer.recv_text(), "in three pieces", "{lane}");
        // Each byte in its own write, and in its own TLS record.
        for byte in masked(FIN | TEXT, b"drop by drop") {
            peer.write(&[byte]);
        }
        assert_eq!(peer.recv_text(), "drop by drop", "{lane}");
        // Many messages in one write, which must stay in order.
        let many: Vec<u8> = (0..500).flat_map(|at: u32| masked(FIN | TEXT, at.to_string().as_bytes())).collect();
        peer.write(&many);
        for at in 0..500 {
            assert_eq!(peer.recv_text(), at.to_string(), "{lane}");
        }
    }
}

#[test]
fn large_messages_reach_a_slow_reader_whole() {
    let lanes = Lanes::new("large");
    let (handler, _events) = probe(|message: Message<'_>, cx: &mut wingbeat_transport::Context<'_>| {
        // One large message, and small ones after it.
        let _ = cx.send(message);
        for at in 0..10 {
            let _ = cx.send(Message::Text(&format!("{at} after {}", message.as_bytes().len())));
        }
    });
    let many = options().with_max_output(64 << 20, 10_000);
    let server = TestServer::start(Server::new(lanes.config()).handler("/", many, handler));
    for lane in all_lanes() {
        let mut peer = lanes.open(&server, lane, "/");
        for size in [20_000, 70_000, 300_000, 5_000_000] {
            let payload = pattern(size);
            for piece in payload.chunks(1 << 20).enumerate().map(|(at, piece)| {
                let is_last = (at + 1) << 20 >= size;
                let opcode = if at == 0 { BINARY } else { CONTINUATION };
                masked(if is_last { FIN | opcode } else { opcode }, piece)
            }) {
                peer.write(&piece);
            }
            assert!(peer.recv_binary() == payload, "{size} bytes over {lane}");
            for at in 0..10 {
                assert_eq!(peer.recv_text(), format!("{at} after {size}"), "{lane}");
            }
        }
    }
}

#[test]
fn who_does_not_read_is_bounded_and_delays_nobody() {
    let lanes = Lanes::new("slow");
    let (handler, events) = probe(|_, cx: &mut wingbeat_transport::Context<'_>| {
        // Send more than the kernel's buffers and the allowance for a burst can hold together.
        for _ in 0..4_000 {
            if cx.send(Message::Binary(&[7; 10_000])).is_err() {
                break;
            }
        }
    });
    let (other, _others) = probe(echo);
    let closing = options().with_close_timeout(Duration::from_millis(200));
    let server = Server::new(lanes.config()).handler("/", closing, handler).handler("/echo", options(), other);
    let server = TestServer::start(server);
    let clock = server.clock();
    for lane in all_lanes() {
        let mut peer = lanes.open(&server, lane, "/").rude();
        events.opened();
        peer.send_text("flood me");
        let mut healthy = lanes.open(&server, lane, "/echo");
        healthy.send_text("still there?");
        assert_eq!(healthy.recv_text(), "still there?", "{lane}");
        events.text();
        clock.advance(PROMPTLY / 2);
        let closed = events.until_closed();
        assert_eq!((closed.code, closed.cause), (CloseCode::TRY_AGAIN_LATER, Cause::SlowConsumer), "{lane}");
    }
}

#[test]
fn both_sides_may_close_and_the_end_is_clean() {
    let lanes = Lanes::new("close");
    let (handler, events) = probe(|_, cx: &mut wingbeat_transport::Context<'_>| cx.close(CloseCode::NORMAL, "enough"));
    let server = TestServer::start(Server::new(lanes.config()).handler("/", options(), handler));
    for lane in all_lanes() {
        let mut peer = lanes.open(&server, lane, "/");
        peer.close(3001, "mine");
        peer.expect_close(3001);
        // Over TLS, the stream must end with a close_notify, or this read fails.
        peer.expect_fin();
        let closed = events.until_closed();
        assert_eq!((closed.code.value(), closed.cause), (3001, Cause::Peer), "{lane}");

        let mut peer = lanes.open(&server, lane, "/");
        peer.send_text("close");
        peer.expect_close(1000);
        peer.expect_fin();
        let closed = events.until_closed();
        assert_eq!((closed.code, closed.cause), (CloseCode::NORMAL, Cause::Local), "{lane}");

        let peer = lanes.open(&server, lane, "/");
        events.opened();
        drop(peer);
        let closed = events.until_closed();
        assert_eq!(closed.code, CloseCode::ABNORMAL, "{lane}");
        // Over TLS, an end without a close_notify is an error, because an attacker may have caused it.
        let is_told =
            if lane.contains("tls") { matches!(closed.cause, Cause::Io(_)) } else { closed.cause == Cause::Lost };
        assert!(is_told, "{:?} over {lane}", closed.cause);
    }
}

#[test]
fn a_shutdown_reaches_everyone() {
    let lanes = Lanes::new("shutdown");
    let (handler, _events) = probe(echo);
    let server = TestServer::start(Server::new(lanes.config().with_threads(2)).handler("/", options(), handler));
    let mut peers: Vec<_> = all_lanes().map(|lane| lanes.open(&server, lane, "/")).collect();
    let clock = server.clock();
    let stopping = server.shutdown(CloseCode::SERVICE_RESTART, PATIENCE);
    for peer in &mut peers {
        peer.expect_close(1012);
        peer.expect_fin();
    }
    drop(peers);
    clock.advance(PRECISION);
    block_on(stopping);
    assert!(!lanes.folder.join("plain.sock").exists(), "the file is gone");
}

#[test]
fn what_hyper_has_answered_may_still_become_a_websocket() {
    let lanes = Lanes::new("hyper");
    let (handler, _events) = probe(echo);
    let server = Server::new(lanes.config()).handler("/", options(), handler);
    let server = TestServer::of(server.start(not_found()).expect("ports"));
    let addr = server.local_addrs()[1];
    let mut stream = lanes.identity.encrypt(dial(addr));
    // Read the response of hyper byte by byte.
    stream.write_all(b"GET /nothing HTTP/1.1\r\nHost: localhost\r\n\r\n").expect("space");
    let mut answer = [0; 12];
    stream.read_exact(&mut answer).expect("an answer");
    assert_eq!(&answer, b"HTTP/1.1 404");
    let mut rest = Vec::new();
    while !rest.ends_with(b"not found") {
        let mut byte = [0];
        stream.read_exact(&mut byte).expect("more of it");
        rest.extend(byte);
    }
    let mut peer = open(stream, "/", "");
    for size in [5, 100_000] {
        let payload = pattern(size);
        peer.write(&masked(FIN | BINARY, &payload));
        assert!(peer.recv_binary() == payload, "the session has survived");
    }
    peer.close(1000, "");
    peer.expect_close(1000);
    peer.expect_fin();
}
