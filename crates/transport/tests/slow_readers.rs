//! Peers that read slowly get everything that was sent before the end, and do not count as silent meanwhile. This needs
//! more data than the system buffers, and timeouts much shorter than the reading takes. The server's clock is paused,
//! and advances as the peer reads. `cargo xtask spec` finds the tests for `conformance/protocols/rows` by names such as
//! `ws_c4_…`.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use wingbeat_testkit::frame::{BINARY, CLOSE, FIN, PING, TEXT, close_payload, masked};
use wingbeat_testkit::{Identity, PATIENCE, block_on};
use wingbeat_transport::listen::Listener;
use wingbeat_transport::options::KeepAlive;
use wingbeat_transport::{Cause, Config, Context, Drain, Message, Server, SocketOptions, WebSocket};
use wingbeat_websocket::{CloseCode, Received};

use crate::frames::{DATA, END_STREAM, HEADERS, Raw, WINDOW_UPDATE};
use crate::support::clock::Clock;
use crate::support::wire::{self, AnyPeer};
use crate::support::{Event, Events, TestServer, echo, options, probe};

/// A timeout that is much shorter than the time that the peer needs to read everything. It must be longer than any
/// delay of a thread, because the operating system measures a peer's silence in real time.
const TIMEOUT: Duration = Duration::from_secs(20);
/// How many bytes a slow peer reads during one [`TIMEOUT`].
const BYTES_PER_TIMEOUT: u32 = 2_000_000;
const MESSAGE_BYTES: usize = 60_000;
/// Enough messages to overfill the operating system's buffers.
const MESSAGES: usize = 90;

fn time_to_read(bytes: usize) -> Duration {
    TIMEOUT * bytes as u32 / BYTES_PER_TIMEOUT
}

/// A stream whose reads take time on the server's clock.
struct Slowly<S>(S, Clock);

impl<S: Read> Read for Slowly<S> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).inspect(|count| self.1.advance(time_to_read(*count)))
    }
}

impl<S: Write> Write for Slowly<S> {
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        self.0.write(buffer)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// A connection with a small receive buffer.
fn narrow(addr: SocketAddr) -> TcpStream {
    let socket = socket2::Socket::new(socket2::Domain::for_address(addr), socket2::Type::STREAM, None).expect("one");
    socket.set_recv_buffer_size(128 << 10).expect("an option");
    socket.connect(&addr.into()).expect("someone listens");
    let stream = TcpStream::from(socket);
    stream.set_read_timeout(Some(PATIENCE)).expect("a timeout");
    stream
}

/// Opens a WebSocket with a slow reader. Also returns a second handle, to write while it reads.
fn open(server: &TestServer) -> (AnyPeer, TcpStream) {
    let stream = narrow(server.addr());
    let speaker = stream.try_clone().expect("a descriptor");
    (wire::open(Slowly(stream, server.clock()), "/", "").rude(), speaker)
}

/// Uses a small send buffer on Windows, which does not report how much data waits in that buffer. Under Wine, the
/// buffer would otherwise grow to megabytes.
fn config() -> Config {
    crate::support::config().with_send_buffer_bytes(cfg!(windows).then_some(64 << 10))
}

fn probe_server(options: SocketOptions, react: fn(Message<'_>, &mut Context<'_>)) -> (TestServer, Events) {
    let (open, events) = probe(react);
    (TestServer::start(Server::new(config()).handler("/", options, open)), events)
}

fn patient() -> SocketOptions {
    options().with_max_output(64 << 20, 1 << 20).with_close_timeout(TIMEOUT)
}

/// Sends many messages, and then closes the connection if the message was "and close".
fn flood(message: Message<'_>, cx: &mut Context<'_>) {
    for _ in 0..MESSAGES {
        cx.send(Message::Binary(&[7; MESSAGE_BYTES])).expect("space");
    }
    if message == Message::Text("and close") {
        cx.close(CloseCode::NORMAL, "that was all");
    }
}

/// Checks that all messages arrive, then a Close with `code`, and after the answer a FIN.
#[track_caller]
fn expect_all(peer: &mut AnyPeer, code: u16) {
    for index in 0..MESSAGES {
        match peer.try_recv() {
            Some(Received::Binary(bytes)) => assert_eq!(bytes.len(), MESSAGE_BYTES),
            other => panic!("{other:?} in place of message {index}"),
        }
    }
    peer.expect_close(code);
    let _ = peer.try_write(&masked(FIN | CLOSE, &close_payload(code, "")));
    peer.expect_fin();
}

#[track_caller]
fn expect_closed(events: &Events, code: u16, cause: Cause) {
    let closed = events.until_closed();
    assert_eq!((closed.code.value(), closed.cause), (code, cause));
}

#[test]
fn ws_c4_a_slow_reader_gets_all_answers_and_then_that_to_its_close() {
    let (server, events) = probe_server(patient(), echo);
    let (mut peer, mut speaker) = open(&server);
    let said = std::thread::spawn(move || {
        for _ in 0..MESSAGES {
            speaker.write_all(&masked(FIN | BINARY, &[7; MESSAGE_BYTES])).expect("the server reads");
        }
        speaker.write_all(&masked(FIN | CLOSE, &close_payload(4000, ""))).expect("the server reads");
    });
    expect_all(&mut peer, 4000);
    said.join().expect("all was said");
    expect_closed(&events, 4000, Cause::Peer);
}

/// If the server had dropped its socket, these Pings would cause a reset, and the peer would lose its unread input.
#[test]
fn ws_c4_what_a_handler_said_before_it_closed_reaches_a_slow_reader_that_goes_on_talking() {
    let (server, events) = probe_server(patient(), flood);
    let (mut peer, mut speaker) = open(&server);
    peer.send_text("and close");
    for _ in 0..MESSAGES {
        speaker.write_all(&masked(FIN | PING, b"still here")).expect("the server listens");
        assert!(matches!(peer.recv(), Received::Binary(bytes) if bytes.len() == MESSAGE_BYTES));
    }
    peer.expect_close(1000);
    peer.write(&masked(FIN | CLOSE, &close_payload(1000, "")));
    peer.expect_fin();
    expect_closed(&events, 1000, Cause::Local);
}

#[test]
fn what_a_loop_sent_before_it_ended_reaches_a_slow_reader() {
    let serve = async |mut socket: WebSocket| {
        socket.recv().await;
        for _ in 0..MESSAGES {
            socket.send(Message::Binary(&[7; MESSAGE_BYTES])).await.expect("open");
        }
    };
    let server = TestServer::start(Server::new(config()).socket("/", patient(), serve));
    let (mut peer, _) = open(&server);
    peer.send_text("go");
    expect_all(&mut peer, 1000);
}

/// Each message is as large as the output queue. `send` waits for space, so none is too large.
#[test]
fn ws_sec10_a_loop_may_send_large_messages_to_a_slow_reader() {
    const LARGE_BYTES: usize = 1 << 20;
    let serve = async |mut socket: WebSocket| {
        socket.recv().await;
        for _ in 0..10 {
            socket.send(Message::Binary(&vec![7; LARGE_BYTES])).await.expect("it waits for space");
        }
    };
    let server = TestServer::start(Server::new(config()).socket("/", options().with_close_timeout(TIMEOUT), serve));
    let (mut peer, _) = open(&server);
    peer.send_text("go");
    for index in 0..10 {
        assert!(matches!(peer.recv(), Received::Binary(bytes) if bytes.len() == LARGE_BYTES), "message {index}");
    }
    peer.expect_close(1000);
}

#[test]
fn a_server_that_drains_waits_for_slow_readers() {
    let (open_probe, events) = probe(flood);
    let mut running = TestServer::start(Server::new(config()).handler("/", patient(), open_probe));
    let clock = running.clock();
    let stream = narrow(running.local_addr());
    let mut peer = wire::open(Slowly(stream, clock.clone()), "/", "").rude();
    peer.send_text("go");
    events.opened();
    events.text();
    let leaving = running.drain(Drain::default().with_within(10 * TIMEOUT));
    expect_all(&mut peer, 1012);
    drop(peer);
    block_on(leaving);
    expect_closed(&events, 1012, Cause::Shutdown);
}

#[test]
fn ws_c4_a_slow_reader_gets_all_over_tls_too() {
    let identity = Identity::localhost();
    let (open, events) = probe(flood);
    let config =
        config().with_listener(Listener::tcp(([127, 0, 0, 1], 0).into()).with_tls(wire::tls_config(&identity)));
    let server = TestServer::start(Server::new(config).handler("/", patient(), open));
    let mut peer = wire::open(identity.encrypt(Slowly(narrow(server.addr()), server.clock())), "/", "").rude();
    peer.send_text("and close");
    expect_all(&mut peer, 1000);
    expect_closed(&events, 1000, Cause::Local);
}

/// Over HTTP/2, the window of the stream limits how much the server can send.
#[test]
fn ws_x10_a_slow_reader_gets_all_over_http_2_too() {
    let (open, events) = probe(flood);
    let server = TestServer::start(Server::new(config()).handler("/", patient(), open));
    let clock = server.clock();
    let mut client = Raw::connect(server.addr());
    let fields = [
        (":method", "CONNECT"),
        (":protocol", "websocket"),
        (":scheme", "http"),
        (":authority", "h"),
        (":path", "/"),
        ("sec-websocket-version", "13"),
    ];
    client.headers(1, &fields);
    client.until(HEADERS, 1);
    client.send(DATA, 0, 1, &masked(FIN | TEXT, b"and close"));
    let (mut came, mut taken, mut last) = (0, 0, Vec::new());
    loop {
        let data = client.until(DATA, 1);
        if data.flags & END_STREAM != 0 {
            break;
        }
        came += data.payload.len();
        taken += data.payload.len() as u32;
        if taken >= 32 << 10 {
            clock.advance(time_to_read(taken as usize));
            client.send(WINDOW_UPDATE, 0, 0, &taken.to_be_bytes());
            client.send(WINDOW_UPDATE, 0, 1, &taken.to_be_bytes());
            taken = 0;
        }
        last.extend(data.payload);
        if last.ends_with(b"\x03\xE8that was all") {
            client.send(DATA, 0, 1, &masked(FIN | CLOSE, &close_payload(1000, "")));
        }
        last.drain(..last.len().saturating_sub(20));
    }
    assert_eq!(came, MESSAGES * (MESSAGE_BYTES + 4) + 16);
    expect_closed(&events, 1000, Cause::Local);
}

#[test]
fn a_slow_reader_is_not_waited_for_beyond_the_delivery_timeout() {
    let (server, events) = probe_server(patient().with_delivery_timeout(Some(TIMEOUT / 2)), flood);
    let (mut peer, _) = open(&server);
    peer.send_text("and close");
    events.opened();
    events.text();
    let mut read_bytes = 0;
    let closed = loop {
        read_bytes += peer.recv_binary().len();
        if let Some(Event::Closed(closed)) = events.within(Duration::ZERO) {
            break closed;
        }
    };
    // The peer has not read the Close, so it has not answered it.
    assert_eq!((closed.code.value(), closed.sent, closed.cause), (1006, Some(CloseCode::NORMAL), Cause::Local));
    assert!(time_to_read(read_bytes) >= TIMEOUT / 2, "{read_bytes} bytes");
    let clock = server.clock();
    clock.advance(TIMEOUT);
    clock.advance_until("it is gone", || server.connections() == 0);
}

/// The peer can send its Pong only after it has read everything before the Ping.
#[test]
fn ws_sec6_who_takes_what_it_is_sent_is_alive() {
    let silence = TIMEOUT / 2;
    let each =
        [patient().with_keep_alive(KeepAlive::new(silence, silence)), patient().with_idle_timeout(Some(silence))];
    for options in each {
        let (server, events) = probe_server(options, flood);
        let (mut peer, _) = open(&server);
        peer.send_text("go");
        let mut messages = 0;
        while messages < MESSAGES {
            match peer.recv() {
                Received::Binary(_) => messages += 1,
                Received::Ping(_) => {}
                other => panic!("{other:?} after {messages} messages"),
            }
        }
        // From here on, the peer is really silent. Its system acknowledges a Ping or a Close late, by the real clock,
        // and that counts as reading. So no fixed time on the server's clock is sure to be enough.
        let (clock, begun) = (server.clock(), Instant::now());
        let closed = loop {
            assert!(begun.elapsed() < PATIENCE, "the silent peer is not closed");
            clock.advance(TIMEOUT);
            if let Some(Event::Closed(closed)) = events.within(Duration::ZERO) {
                break closed;
            }
        };
        assert_eq!((closed.code.value(), closed.cause), (1006, Cause::Idle));
    }
}
