//! Peers that close or half-close their connection at the worst moment, and peers that never close it.
//! `cargo xtask spec` finds the tests for `conformance/protocols/rows` by names such as `ws_sec6_…`.

use std::io::Write;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use wingbeat_testkit::frame::{CLOSE, FIN, TEXT, close_payload, masked};
use wingbeat_testkit::{Identity, PATIENCE, Peer, dial, eventually, upgrade};
use wingbeat_transport::listen::Listener;
use wingbeat_transport::mount::{Answer, Mount, Request};
use wingbeat_transport::service::Http2Config;
use wingbeat_transport::{Cause, Closed, ConnectionHandle, Context, EncodedMessage, Handler, Info, Message, Server};
use wingbeat_websocket::CloseCode;

use crate::support::wire;
use crate::support::{self, PROMPTLY, TestServer, config, echo, options, probe, probe_server};

/// What has happened to a [`Subject`].
#[derive(Debug)]
enum Seen {
    Opened(ConnectionHandle),
    Heard,
    Closed(Closed),
    Dropped,
}

/// A handler that does what its messages say, and reports all its callbacks.
struct Subject(Sender<Seen>);

impl Handler for Subject {
    fn handle_open(&mut self, cx: &mut Context<'_>) {
        let _ = self.0.send(Seen::Opened(cx.handle()));
    }

    fn handle_message(&mut self, message: Message<'_>, cx: &mut Context<'_>) {
        match message.as_bytes() {
            b"close" => cx.close(CloseCode::new(4001).expect("may travel"), ""),
            b"pause" => cx.pause(),
            b"flood" => flood(message, cx),
            _ => drop(cx.send(message)),
        }
        let _ = self.0.send(Seen::Heard);
    }

    fn handle_info(&mut self, _: Info, cx: &mut Context<'_>) {
        cx.resume();
    }

    fn handle_close(&mut self, closed: Closed, _: &mut Context<'_>) {
        let _ = self.0.send(Seen::Closed(closed));
    }
}

impl Drop for Subject {
    fn drop(&mut self) {
        let _ = self.0.send(Seen::Dropped);
    }
}

/// Sends much more than the kernel buffers for a peer that does not read.
fn flood(_: Message<'_>, cx: &mut Context<'_>) {
    for _ in 0..32 {
        cx.send_encoded(&EncodedMessage::binary(&vec![7; 1 << 20])).expect("space for all of it");
    }
}

/// A mount that never decides.
struct Undecided;

impl Mount for Undecided {
    fn handle_request(&self, _: Request) -> Answer {
        Answer::Later(Box::pin(std::future::pending()))
    }
}

/// The state of a connection when its peer closes it.
struct Moment {
    name: &'static str,
    /// Opens a connection and brings it into this state.
    reach: fn(&TestServer, &Receiver<Seen>) -> Peer,
    /// The expected cause if the peer resets the connection; `None` if the handler was never opened.
    by_reset: Option<fn(Cause) -> bool>,
    /// The expected cause if the peer closes its socket without a reset.
    by_fin: Option<fn(Cause) -> bool>,
    code: u16,
}

fn is_error(cause: Cause) -> bool {
    matches!(cause, Cause::Io(_))
}

fn is_lost(cause: Cause) -> bool {
    cause == Cause::Lost
}

/// If the peer closes its socket with unread input, its system sends a reset.
fn is_lost_or_error(cause: Cause) -> bool {
    is_lost(cause) || is_error(cause)
}

fn is_local(cause: Cause) -> bool {
    cause == Cause::Local
}

fn is_peer(cause: Cause) -> bool {
    cause == Cause::Peer
}

fn next(seen: &Receiver<Seen>) -> Seen {
    seen.recv_timeout(PATIENCE).expect("it happens")
}

fn opened(server: &TestServer, seen: &Receiver<Seen>) -> (Peer, ConnectionHandle) {
    let peer = server.open("/");
    let Seen::Opened(handle) = next(seen) else { panic!("it opens first") };
    (peer, handle)
}

/// An open connection on which the peer has sent `bytes`.
fn opened_and_sent(server: &TestServer, seen: &Receiver<Seen>, bytes: &[u8]) -> Peer {
    let (mut peer, _) = opened(server, seen);
    peer.write(bytes);
    peer
}

/// An open connection whose handler has carried out `order`.
fn opened_and_told(server: &TestServer, seen: &Receiver<Seen>, order: &str) -> (Peer, ConnectionHandle) {
    let (mut peer, handle) = opened(server, seen);
    peer.send_text(order);
    assert!(matches!(next(seen), Seen::Heard));
    (peer, handle)
}

const MOMENTS: &[Moment] = &[
    Moment { name: "before the head", reach: |server, _| server.connect(), by_reset: None, by_fin: None, code: 0 },
    Moment {
        name: "in the head",
        reach: |server, _| {
            let mut peer = server.connect();
            peer.write(&upgrade("/", server.addr(), "").as_bytes()[..40]);
            peer
        },
        by_reset: None,
        by_fin: None,
        code: 0,
    },
    Moment {
        name: "while it is decided",
        reach: |server, _| {
            let mut peer = server.connect();
            peer.write(upgrade("/undecided", server.addr(), "").as_bytes());
            peer
        },
        by_reset: None,
        by_fin: None,
        code: 0,
    },
    Moment {
        name: "after the 101",
        reach: |server, seen| opened(server, seen).0,
        by_reset: Some(is_error),
        by_fin: Some(is_lost),
        code: 1006,
    },
    Moment {
        name: "in the header of a frame",
        reach: |server, seen| opened_and_sent(server, seen, &[FIN | TEXT]),
        by_reset: Some(is_error),
        by_fin: Some(is_lost),
        code: 1006,
    },
    Moment {
        name: "in a frame",
        reach: |server, seen| opened_and_sent(server, seen, &masked(FIN | TEXT, b"unfinished")[..9]),
        by_reset: Some(is_error),
        by_fin: Some(is_lost),
        code: 1006,
    },
    Moment {
        name: "in a large frame",
        reach: |server, seen| opened_and_sent(server, seen, &masked(FIN | TEXT, &[b'x'; 300_000])[..250_000]),
        by_reset: Some(is_error),
        by_fin: Some(is_lost),
        code: 1006,
    },
    Moment {
        name: "in a message",
        reach: |server, seen| opened_and_sent(server, seen, &masked(TEXT, b"to be continued")),
        by_reset: Some(is_error),
        by_fin: Some(is_lost),
        code: 1006,
    },
    Moment {
        name: "before the echo is read",
        reach: |server, seen| opened_and_told(server, seen, "echo").0,
        by_reset: Some(is_error),
        by_fin: Some(is_lost_or_error),
        code: 1006,
    },
    Moment {
        name: "in its Close",
        reach: |server, seen| opened_and_sent(server, seen, &masked(FIN | CLOSE, &close_payload(1000, "x"))[..7]),
        by_reset: Some(is_error),
        by_fin: Some(is_lost),
        code: 1006,
    },
    Moment {
        name: "after its Close",
        reach: |server, seen| opened_and_sent(server, seen, &masked(FIN | CLOSE, &close_payload(3000, ""))),
        by_reset: Some(is_peer),
        by_fin: Some(is_peer),
        code: 3000,
    },
    Moment {
        name: "after both have said Close",
        reach: |server, seen| {
            let mut peer = opened_and_sent(server, seen, &masked(FIN | CLOSE, &close_payload(3000, "")));
            assert_eq!(peer.recv_close(), 3000);
            peer
        },
        by_reset: Some(is_peer),
        by_fin: Some(is_peer),
        code: 3000,
    },
    Moment {
        name: "before our Close is read",
        reach: |server, seen| opened_and_told(server, seen, "close").0,
        by_reset: Some(is_local),
        by_fin: Some(is_local),
        code: 1006,
    },
    Moment {
        name: "after our Close",
        reach: |server, seen| {
            let (peer, _) = opened_and_told(server, seen, "close");
            let mut peer = peer.rude();
            assert_eq!(peer.recv_close(), 4001);
            peer
        },
        by_reset: Some(is_local),
        by_fin: Some(is_local),
        code: 1006,
    },
    Moment {
        name: "while output waits",
        reach: |server, seen| opened_and_told(server, seen, "flood").0,
        by_reset: Some(is_error),
        by_fin: Some(is_lost_or_error),
        code: 1006,
    },
    Moment {
        name: "while we are paused",
        reach: |server, seen| {
            let (mut peer, handle) = opened_and_told(server, seen, "pause");
            peer.write(&masked(FIN | TEXT, b"unread")[..7]);
            // The server resumes reading, either before or after the peer has closed the connection.
            handle.info(()).expect("a worker");
            peer
        },
        by_reset: Some(is_error),
        by_fin: Some(is_lost),
        code: 1006,
    },
];

/// Whenever a peer closes the connection: if the handler was opened, it is closed exactly once and then dropped, and
/// nothing remains of the connection.
#[test]
fn ws_sec6_cb5_cb34_cb35_c8_whenever_a_peer_leaves_it_is_told_once() {
    let (told, seen) = channel();
    let options = options().with_max_output(64 << 20, 1000).with_close_timeout(PATIENCE);
    let config = config().with_handshake_timeout(Duration::from_millis(200));
    let server = Server::new(config).mount("/undecided", Undecided);
    let server = TestServer::start(server.handler("/", options, move |_| Ok(Subject(told.clone()))));
    let clock = server.clock();
    for Moment { name, reach, by_reset, by_fin, code } in MOMENTS {
        for (is_reset, expected) in [(true, by_reset), (false, by_fin)].into_iter().cycle().take(6) {
            let peer = reach(&server, &seen);
            eventually("it is accepted", || expected.is_some() || server.connections() == 1);
            if is_reset {
                peer.reset();
            } else {
                drop(peer);
            }
            if let Some(is_right) = expected {
                let closed = loop {
                    match next(&seen) {
                        Seen::Closed(closed) => break closed,
                        Seen::Heard => {}
                        other => panic!("{other:?} {name}"),
                    }
                };
                assert!(is_right(closed.cause), "{:?} {name}, reset: {is_reset}", closed.cause);
                assert_eq!(closed.code.value(), *code, "{name}, reset: {is_reset}");
                assert!(matches!(next(&seen), Seen::Dropped), "{name}");
                eventually(name, || server.connections() == 0);
            } else {
                clock.advance_until(name, || server.connections() == 0);
            }
            assert!(seen.try_recv().is_err(), "{name}: nothing is told after the end");
        }
    }
}

/// Peers that only close their own half, and then neither read nor close the rest. If much output is queued, the server
/// waits for the idle timeout, because the peer may still read. If little is queued, it waits for the close timeout.
#[test]
fn ws_sec6_a_half_closed_peer_that_never_reads_is_not_waited_for() {
    let (told, seen) = channel();
    let options = options()
        .with_max_output(64 << 20, 1000)
        .with_idle_timeout(Some(Duration::from_millis(300)))
        .with_close_timeout(Duration::from_millis(200));
    let server = Server::new(config()).handler("/", options, move |_| Ok(Subject(told.clone())));
    let server = TestServer::start(server);
    let clock = server.clock();
    let mut peers = Vec::new();
    for (order, code, cause) in [("flood", 1006, Cause::Idle), ("echo", 1006, Cause::Lost)] {
        let (peer, _) = opened_and_told(&server, &seen, order);
        peer.hang_up();
        clock.advance(PROMPTLY);
        let Seen::Closed(closed) = next(&seen) else { panic!("it ends") };
        assert_eq!((closed.code.value(), closed.cause), (code, cause), "{order}");
        assert!(matches!(next(&seen), Seen::Dropped));
        peers.push(peer);
    }
    clock.advance_until("they are given up", || server.connections() == 0);
}

/// Peers that neither read, nor send, nor close the connection. The idle timeout ends them, however much output is
/// queued.
#[test]
fn ws_sec6_a_peer_that_neither_reads_nor_speaks_is_idle() {
    let (told, seen) = channel();
    let options = options()
        .with_max_output(64 << 20, 1000)
        .with_idle_timeout(Some(Duration::from_millis(200)))
        .with_close_timeout(Duration::from_millis(200));
    let server = Server::new(config()).handler("/", options, move |_| Ok(Subject(told.clone())));
    let server = TestServer::start(server);
    let clock = server.clock();
    let (_peer, _) = opened_and_told(&server, &seen, "flood");
    clock.advance(PROMPTLY);
    let Seen::Closed(closed) = next(&seen) else { panic!("it ends") };
    assert_eq!((closed.sent, closed.cause), (Some(CloseCode::GOING_AWAY), Cause::Idle));
    clock.advance_until("it is given up", || server.connections() == 0);
}

/// Many silent peers in different states do not delay other clients, and are dropped after their timeouts.
#[test]
fn ws_sec6_half_open_peers_of_every_kind_hold_up_nobody() {
    let (probe, events) = probe(echo);
    let timeout = Duration::from_millis(500);
    let config = config().with_handshake_timeout(timeout);
    let options = options().with_idle_timeout(Some(timeout)).with_close_timeout(timeout);
    let server = TestServer::start(Server::new(config).handler("/", options, probe));
    let clock = server.clock();
    let mut peers = Vec::new();
    for index in 0..200 {
        let mut peer = match index % 4 {
            0 | 1 => server.connect(),
            _ => server.open("/").rude(),
        };
        match index % 4 {
            0 => {}
            1 => peer.write(b"GET / HTTP/1.1\r\nHost:"),
            2 => peer.write(&masked(FIN | TEXT, &[b'x'; 1000])[..9]),
            _ => peer.write(&masked(TEXT, b"never ends")),
        }
        peers.push(peer);
    }
    let mut bystander = server.open("/");
    let mut told = 0;
    let mut answers = 0;
    clock.advance_until("the end of the others", || {
        // No time passes during an echo, so it cannot wait for the timeout of another connection.
        bystander.send_text("still there?");
        assert_eq!(bystander.recv_text(), "still there?");
        answers += 1;
        server.connections() == 1
    });
    for event in events.rest() {
        told += usize::from(matches!(event, support::Event::Closed(Closed { cause: Cause::Idle, .. })));
    }
    assert_eq!(told, 100, "each that was open has ended, once");
    assert!(answers > 10, "{answers} answers meanwhile");
    drop(peers);
}

/// Half-open peers are also dropped with TLS and HTTP/2: TLS sessions that never start or never send a complete request
/// head, and HTTP/2 connections that send only the preface.
#[test]
fn ws_sec6_half_open_peers_beneath_tls_and_http2_do_not_stay() {
    const ANY_PORT: std::net::SocketAddr =
        std::net::SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 0);
    let timeout = Duration::from_millis(300);
    let identity = Identity::localhost();
    let http2 = Http2Config::default().with_keep_alive(timeout, timeout).with_idle_timeout(timeout);
    let config = config()
        .with_handshake_timeout(timeout)
        .with_http2(http2)
        .with_listener(Listener::tcp(ANY_PORT))
        .with_listener(Listener::tcp(ANY_PORT).with_tls(wire::tls_config(&identity)));
    let (open, events) = probe(echo);
    let server = TestServer::start(Server::new(config).handler("/", options(), open));
    let clock = server.clock();
    let [plain, encrypted] = *server.local_addrs() else { panic!("two addresses") };
    let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
    let begun = |addr, bytes: &[u8]| {
        let mut stream = dial(addr);
        stream.write_all(bytes).expect("space");
        stream
    };
    let raw = [
        begun(encrypted, b""),
        begun(encrypted, b"\x16"),
        begun(encrypted, b"\x16\x03\x01\x40\x00\x01"),
        begun(encrypted, &[0x16, 3, 1, 0, 200, 1]),
        begun(plain, &preface[..10]),
        begun(plain, preface),
        begun(plain, &[&preface[..], b"\0\0\x06\x04\0\0\0\0\0"].concat()),
        begun(plain, &[&preface[..], b"\0\0\0\x04\0\0\0\0\0"].concat()),
    ];
    let within = [&b"G"[..], b"GET / HTTP/1.1\r\nHost: h\r\n", preface].map(|bytes| {
        let mut session = identity.encrypt(dial(encrypted));
        session.write_all(bytes).expect("space");
        session.flush().expect("space");
        session
    });
    clock.advance_until("they are gone", || server.connections() == 0);
    assert!(events.rest().is_empty(), "no handler was made");
    drop((raw, within));
}

/// The application closes a connection when its token expires, whatever the peer does. It also limits the connections
/// of each user, and counts them from the request to the end.
#[test]
fn ws_sec16_a_connection_ends_with_the_right_to_it() {
    use std::collections::HashMap;
    use std::sync::{Arc, Mutex};

    type Count = Arc<Mutex<HashMap<String, usize>>>;

    struct Session {
        user: String,
        count: Count,
        expires_in: Duration,
    }

    impl Handler for Session {
        fn handle_open(&mut self, cx: &mut Context<'_>) {
            let (handle, expires_in) = (cx.handle(), self.expires_in);
            tokio::spawn(async move {
                tokio::time::sleep(expires_in).await;
                let _ = handle.close(CloseCode::new(4401).expect("may travel"), "the token has expired");
            });
        }

        fn handle_message(&mut self, message: Message<'_>, cx: &mut Context<'_>) {
            let _ = cx.send(message);
        }
    }

    impl Drop for Session {
        fn drop(&mut self) {
            *self.count.lock().expect("no panic").get_mut(&self.user).expect("counted") -= 1;
        }
    }

    let expires_in = Duration::from_millis(300);
    let count = Count::default();
    let server = Server::new(config()).handler("/:user", options(), move |request| {
        let user = request.path_params[0].1.clone();
        let mut counts = count.lock().expect("no panic");
        let mine = counts.entry(user.clone()).or_default();
        if *mine == 2 {
            let response = http::Response::builder().status(429);
            return Err(response.body("two at once are enough".into()).expect("a response"));
        }
        *mine += 1;
        Ok(Session { user, count: count.clone(), expires_in })
    });
    let server = TestServer::start(server);
    let (clock, mut passed) = (server.clock(), Duration::ZERO);
    let mut busy = server.open("/ann");
    let second = server.open("/ann");
    assert_eq!(server.connect().ask(&upgrade("/ann", server.addr(), "")).status, 429);
    let _another = server.open("/bob");
    // Messages do not postpone the expiry of the token.
    let code = loop {
        assert!(passed < PATIENCE, "it is still open");
        clock.advance(expires_in / 10);
        passed += expires_in / 10;
        let _ = busy.try_write(&masked(FIN | TEXT, b"busy"));
        match busy.recv() {
            wingbeat_websocket::Received::Text(_) => {}
            wingbeat_websocket::Received::Close(frame) => break frame.expect("a code").code().value(),
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(code, 4401);
    assert!(passed >= expires_in, "{passed:?}");
    drop((busy, second));
    eventually("there is space again", || server.connect().ask(&upgrade("/ann", server.addr(), "")).status == 101);
}

/// If a peer is closed because it does not read, the Close comes after the queued output, so the peer never reads it.
/// The server must drop the connection anyway.
#[test]
fn ws_sec6_a_peer_closed_for_not_reading_does_not_stay() {
    let (server, events) = probe_server(options().with_close_timeout(Duration::from_millis(200)), |_, cx| {
        while cx.send(Message::Binary(&[7; 60_000])).is_ok() {}
    });
    let mut peer = server.open("/").rude();
    peer.send_text("go");
    assert_eq!(events.advance_until_closed(&server.clock()).cause, Cause::SlowConsumer);
    server.clock().advance_until("it is given up", || server.connections() == 0);
}
