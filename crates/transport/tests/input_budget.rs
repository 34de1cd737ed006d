//! The server's budget for input. A server with 4 MiB of memory has 1 MiB for it.

use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};

use bytes::Bytes;
use wingbeat_testkit::frame::{BINARY, FIN, masked};
use wingbeat_testkit::{PATIENCE, Peer, block_on, eventually};
use wingbeat_transport::{
    BodyError, Cause, DeflateConfig, HttpAnswer, HttpMount, MemoryLimits, Message, MessageKind, Request, RequestBody,
    ResponseBody, Server, Upgrade, WebSocket, memory,
};

use crate::support::{Event, TestServer, config, in_turn, options, probe, silent};

const KB: usize = 1000;

fn server() -> Server {
    Server::new(config().with_memory_bytes(4 << 20))
}

/// Sends a message of `bytes` except for its last byte, and waits until the server has read that. Returns the last byte.
fn begin_upload(server: &TestServer, peer: &mut Peer, bytes: usize) -> u8 {
    let mut frame = masked(FIN | BINARY, &vec![0; bytes]);
    let (last, before) = (frame.pop().expect("a frame"), server.running().stats().bytes_received);
    peer.write(&frame);
    eventually("the upload is read", || server.running().stats().bytes_received >= before + frame.len() as u64);
    last
}

#[test]
fn the_largest_unfinished_message_is_ended_and_the_others_finish() {
    let (open, events) = probe(silent);
    let server = TestServer::start(server().handler("/", options(), open));
    let mut peers = [600, 900, 300, 200].map(|kb| (server.open("/"), kb * KB));
    let last_bytes = peers.each_mut().map(|(peer, bytes)| begin_upload(&server, peer, *bytes));
    assert_eq!(peers[1].0.recv_close(), 1013);
    assert_eq!(events.until_closed().cause, Cause::TooBig);
    // The peer that got the Close is still connected, but the server has freed its memory.
    let mut late = server.open("/");
    events.opened();
    peers[0].0.write(&last_bytes[..1]);
    assert!(matches!(events.next(), Event::Binary(bytes) if bytes.len() == 600 * KB));
    late.send_binary(&vec![0; 1000 * KB]);
    assert!(matches!(events.next(), Event::Binary(bytes) if bytes.len() == 1000 * KB));
    for index in [2, 3] {
        peers[index].0.write(&[last_bytes[index]]);
        assert!(matches!(events.next(), Event::Binary(bytes) if bytes.len() == peers[index].1));
    }
}

#[test]
fn a_message_counts_with_its_inflated_size_and_nothing_behind_it_is_delivered() {
    let (open, events) = probe(silent);
    let server = TestServer::start(server().handler("/", options().with_deflate(DeflateConfig::DEFAULT), open));
    let mut uploads = [(); 2].map(|()| server.open("/"));
    uploads.iter_mut().for_each(|peer| _ = begin_upload(&server, peer, 600 * KB));
    let (mut peer, _) = Peer::open_deflating(server.addr(), "/", DeflateConfig::DEFAULT);
    let release = crate::support::hold(server.running().workers());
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
    let mut peers = [2000, 600, 600].map(|kb| {
        let mut peer = server.open("/");
        peer.send_fragment(MessageKind::Text, &vec![b'x'; kb * KB], false);
        peer
    });
    eventually("one is closed", || peers.iter().any(Peer::has_input));
    assert_eq!(peers.iter_mut().find(|peer| peer.has_input()).map(Peer::recv_close), Some(1013));
}

#[test]
fn messages_that_wait_for_a_loop_count() {
    let server = TestServer::start(server());
    let workers = server.running().workers();
    let clients = [3000, 600, 600].map(|kb| {
        let handler = WebSocket::handler(async |socket| {
            let _socket = socket;
            std::future::pending::<()>().await;
        });
        let (stream, client) = memory(MemoryLimits::default());
        let upgrade = Upgrade::without_handshake(Box::new(handler), Arc::new(options()));
        workers.open(workers.ids().next().expect("one"), upgrade, stream).expect("space");
        client.send(Message::Binary(&vec![0; kb * KB])).expect("space");
        let ping = client.ping().expect("open");
        let _ = block_on(std::future::poll_fn(|cx| client.poll_pong(ping, cx)));
        client
    });
    eventually("the largest is closed", || clients[0].closed().is_some_and(|close| close.code().value() == 1013));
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
    let mut peer = server.connect();
    let mut post = |bytes| {
        peer.ask(&format!("POST / HTTP/1.1\r\nHost: h\r\nContent-Length: {bytes}\r\n\r\n{}", "x".repeat(bytes)));
        results.recv_timeout(PATIENCE).expect("a result")
    };
    let kept = [(); 4].map(|()| post(600 * KB));
    assert!(matches!(kept, [Ok(_), Ok(_), _, Err(BodyError::Busy)]));
    drop(kept);
    assert_eq!(post(900 * KB).expect("space").len(), 900 * KB);
}
