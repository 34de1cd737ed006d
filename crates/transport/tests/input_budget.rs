//! The server's input budget. A server with 4 MiB of memory has 1 MiB for it, and admits large messages to
//! three quarters of that.

use std::pin::pin;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use bytes::Bytes;
use wingbeat_testkit::frame::{BINARY, FIN, masked};
use wingbeat_testkit::{PATIENCE, Peer, block_on, eventually};
use wingbeat_transport::hooks::{BodyError, HttpAnswer, HttpMount, RequestBody, ResponseBody};
use wingbeat_transport::in_memory::{MemoryLimits, memory};
use wingbeat_transport::mount::{Request, Upgrade};
use wingbeat_transport::{Cause, DeflateConfig, Message, MessageKind, Server, WebSocket};

use crate::support::clock::poll_once;
use crate::support::{Event, Events, TestServer, config, in_turn, options, probe, silent};

const KB: usize = 1000;

fn server() -> Server {
    Server::new(config().with_memory_bytes(4 << 20))
}

/// Sends a message of `bytes` except for its last byte, and waits until the server has read that. Returns the last byte.
fn begin_upload(server: &TestServer, peer: &mut Peer, bytes: usize) -> u8 {
    let mut frame = masked(FIN | BINARY, &vec![0; bytes]);
    let (last, before) = (frame.pop().expect("a frame"), server.stats().bytes_received);
    peer.write(&frame);
    server.clock().advance_until("the upload is read", || server.stats().bytes_received >= before + frame.len() as u64);
    last
}

/// Sends the beginning of a message that finds no memory, and returns its rest.
fn begin_waiting(server: &TestServer, peer: &mut Peer, bytes: usize) -> Vec<u8> {
    let mut frame = masked(FIN | BINARY, &vec![0; bytes]);
    let rest = frame.split_off(40 * KB);
    peer.write(&frame);
    server.clock().advance(Duration::ZERO);
    rest
}

#[test]
fn a_begun_message_finishes_while_a_large_one_waits_and_a_small_one_passes() {
    let (open, events) = probe(silent);
    let server = TestServer::start(server().handler("/", options(), open));
    let [mut first, mut second, mut small] = [(); 3].map(|()| server.open("/"));
    (0..3).for_each(|_| drop(events.opened()));
    let last_byte = begin_upload(&server, &mut first, 750 * KB);
    let rest = begin_waiting(&server, &mut second, 70 * KB);
    second.write(&rest);
    small.send_binary(&vec![0; 60 * KB]);
    let expect = |kb| assert!(matches!(events.next(), Event::Binary(bytes) if bytes.len() == kb * KB));
    expect(60);
    first.write(&[last_byte]);
    expect(750);
    expect(70);
}

#[test]
fn a_silent_sender_makes_way_for_one_that_waits() {
    let (open, events) = probe(silent);
    let server = TestServer::start(server().handler("/", options(), open));
    let [mut silent, mut waiting] = [(); 2].map(|()| server.open("/"));
    begin_upload(&server, &mut silent, 600 * KB);
    let rest = begin_waiting(&server, &mut waiting, 700 * KB);
    assert!(server.clock().advance_until_input(&silent) < Duration::from_secs(7));
    assert_eq!(silent.recv_close(), 1013);
    assert_eq!(events.until_closed().cause, Cause::TooBig);
    waiting.write(&rest);
    assert!(matches!(events.next(), Event::Binary(bytes) if bytes.len() == 700 * KB));
}

#[test]
fn a_message_counts_with_its_inflated_size_and_nothing_behind_it_is_delivered() {
    let (open, events) = probe(silent);
    let server = TestServer::start(server().handler("/", options().with_deflate(DeflateConfig::DEFAULT), open));
    let mut upload = server.open("/");
    begin_upload(&server, &mut upload, 1000 * KB);
    let (mut peer, _) = Peer::open_deflating(server.addr(), "/", DeflateConfig::DEFAULT);
    let release = crate::support::hold(server.workers());
    peer.send_binary(&vec![0; 700 * KB]);
    peer.send_text("behind");
    drop(release);
    assert_eq!(peer.recv_close(), 1013);
    in_turn(&server, |_| ());
    assert!(!events.rest().iter().any(|event| matches!(event, Event::Text(_) | Event::Binary(_))));
}

#[test]
fn fragments_of_unchecked_text_count() {
    let (open, _events) = probe(silent);
    let server = TestServer::start(server().handler("/", options().with_checked_text(false), open));
    let [mut silent, mut waiting] = [(); 2].map(|()| server.open("/"));
    silent.send_fragment(MessageKind::Text, &vec![b'x'; 600 * KB], false);
    server.clock().advance_until("the fragment is read", || server.stats().bytes_received > 600_000);
    waiting.send_fragment(MessageKind::Text, &vec![b'x'; 70 * KB], false);
    server.clock().advance_until_input(&silent);
    assert_eq!(silent.recv_close(), 1013);
}

#[test]
fn messages_that_wait_for_a_loop_count() {
    let server = TestServer::start(server());
    let workers = server.workers();
    let clock = server.clock();
    let clients = [3000, 600].map(|kb| {
        let handler = WebSocket::handler(async move |mut socket| {
            // The second message would wait without a limit if its loop did not ask for it.
            if kb == 600 {
                socket.recv().await;
            }
            std::future::pending::<()>().await;
        });
        let (stream, client) = memory(MemoryLimits::default());
        let upgrade = Upgrade::without_handshake(Box::new(handler), Arc::new(options()));
        workers.open(workers.ids().next().expect("one"), upgrade, stream).expect("space");
        client.send(Message::Binary(&vec![0; kb * KB])).expect("space");
        let mut cx = std::task::Context::from_waker(std::task::Waker::noop());
        eventually("the first is read", || kb == 600 || client.poll_ready(&mut cx).is_ready());
        client
    });
    let waited = clock.advance_until("the second is refused", || clients[1].closed().is_some());
    assert!((10..17).contains(&waited.as_secs()), "{waited:?}");
    assert_eq!(clients.map(|client| client.closed().map(|close| close.code().value())), [None, Some(1013)]);
}

/// A mount that sends each request body to the test. A body counts in the budget for as long as the test keeps it.
struct Uploads(Sender<Result<Bytes, BodyError>>);

impl HttpMount for Uploads {
    fn handle_request(&self, _: Request, body: RequestBody) -> HttpAnswer {
        let results = self.0.clone();
        Box::pin(async move {
            let _ = results.send(body.read(usize::MAX, PATIENCE).await);
            http::Response::new(ResponseBody::default())
        })
    }
}

#[test]
fn bodies_count_until_they_are_dropped() {
    let (sender, results) = channel();
    let server = TestServer::start(server().http("/", Uploads(sender)));
    let clock = server.clock();
    let post = |bytes| {
        let mut peer = server.connect();
        peer.write(
            format!("POST / HTTP/1.1\r\nHost: h\r\nContent-Length: {bytes}\r\n\r\n{}", "x".repeat(bytes)).as_bytes(),
        );
        peer
    };
    let next = || results.recv_timeout(PATIENCE).expect("a result");
    let _first = post(750 * KB);
    let kept = next();
    assert!(clock.advance_until_input(&post(70 * KB)) >= Duration::from_secs(10));
    assert!(matches!(next(), Err(BodyError::Busy)));
    let _waiting = post(70 * KB);
    clock.advance(Duration::from_secs(1));
    drop(kept);
    assert_eq!(next().expect("space").len(), 70 * KB);
}

/// A server whose loops at `/loop` and `/unchecked` only hand their sockets to the test.
fn with_loops() -> (TestServer, Receiver<WebSocket>, Events) {
    let (open, events) = probe(silent);
    let (sender, sockets) = channel();
    let keep = move |socket| {
        sender.send(socket).expect("the test waits");
        std::future::ready(())
    };
    let deflating = options().with_deflate(DeflateConfig::DEFAULT);
    let server = server().handler("/", options(), open).socket("/loop", deflating.clone(), keep.clone());
    (TestServer::start(server.socket("/unchecked", deflating.with_checked_text(false), keep)), sockets, events)
}

/// Lets the server handle what `send` writes in one read.
fn send_at_once(server: &TestServer, send: impl FnOnce()) {
    let release = crate::support::hold(server.workers());
    send();
    drop(release);
    server.clock().advance(Duration::from_secs(1));
}

#[test]
fn a_short_budget_keeps_a_large_or_compressed_message_from_a_loop_until_it_asks_or_the_budget_recovers() {
    let kinds = [("/loop", false), ("/loop", true), ("/unchecked", true)];
    for ((path, is_compressed), asks) in kinds.into_iter().flat_map(|kind| [(kind, false), (kind, true)]) {
        let (server, sockets, _events) = with_loops();
        let mut upload = server.open("/");
        let last_byte = begin_upload(&server, &mut upload, 600 * KB);
        let open_deflating = || Peer::open_deflating(server.addr(), path, DeflateConfig::DEFAULT).0;
        let mut peer = if is_compressed { open_deflating() } else { server.open(path) };
        let mut socket = sockets.recv_timeout(PATIENCE).expect("a socket");
        send_at_once(&server, || (0..2).for_each(|_| peer.send_binary(&vec![0; 20 * KB])));
        assert_eq!(socket.waiting_messages(), 0);
        if asks {
            block_on(socket.recv()).expect("a message");
            server.clock().advance(Duration::from_secs(1));
            assert_eq!(socket.waiting_messages(), 0);
        } else {
            upload.write(&[last_byte]);
            server.clock().advance_until("the server reads on", || socket.waiting_messages() == 2);
        }
    }
}

#[test]
fn the_queue_of_a_loop_is_full_once_the_budget_is_short() {
    let (server, sockets, _events) = with_loops();
    let (mut peer, _) = Peer::open_deflating(server.addr(), "/loop", DeflateConfig::DEFAULT);
    let socket = sockets.recv_timeout(PATIENCE).expect("a socket");
    send_at_once(&server, || (0..16).for_each(|_| peer.send_binary(&vec![0; 60 * KB])));
    assert_eq!(socket.waiting_messages(), 9, "they take just over half of the budget");
}

#[test]
fn the_message_of_a_loop_waits_while_the_queue_moves_and_ends_no_stalled_loop_meanwhile() {
    let (server, sockets, _events) = with_loops();
    let clock = server.clock();
    let mut stalled = server.open("/loop");
    let _stalled_socket = sockets.recv_timeout(PATIENCE).expect("a socket");
    send_at_once(&server, || stalled.send_binary(&vec![0; 60 * KB]));
    clock.advance(Duration::from_secs(61));

    // One of these messages fits at a time, and each takes 4 s to arrive.
    let mut uploads = [(); 6].map(|()| {
        let mut peer = server.open("/loop");
        let mut socket = sockets.recv_timeout(PATIENCE).expect("a socket");
        let rest = begin_waiting(&server, &mut peer, 450 * KB);
        assert!(poll_once(pin!(socket.recv())).is_none());
        clock.advance(Duration::ZERO);
        (peer, rest, socket)
    });
    for (peer, rest, socket) in &mut uploads {
        peer.write(&rest[..100 * KB]);
        clock.advance(Duration::from_secs(4));
        peer.write(&rest[100 * KB..]);
        assert!(block_on(socket.recv()).is_some());
    }
    assert!(!stalled.has_input(), "the stalled loop's client is still connected");
}

#[test]
fn a_begun_message_that_no_loop_asks_for_makes_way_after_a_minute() {
    let (server, sockets, events) = with_loops();
    let mut ignored = server.open("/loop");
    let _feed = sockets.recv_timeout(PATIENCE).expect("a socket");
    ignored.send_fragment(MessageKind::Binary, &vec![0; 600 * KB], false);
    server.clock().advance_until("the fragment is read", || server.stats().bytes_received > 600_000);
    ignored.send_fragment(MessageKind::Binary, &vec![0; 40 * KB], false);
    server.clock().advance(Duration::from_secs(70));
    assert!(!ignored.has_input(), "nobody needs its memory yet");

    let mut waiting = server.open("/");
    drop(events.opened());
    let rest = begin_waiting(&server, &mut waiting, 500 * KB);
    assert!(server.clock().advance_until_input(&ignored) < Duration::from_secs(2));
    assert_eq!(ignored.recv_close(), 1013);
    waiting.write(&rest);
    assert!(matches!(events.next(), Event::Binary(bytes) if bytes.len() == 500 * KB));
}
