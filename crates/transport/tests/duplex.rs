//! A `WebSocket` as a `Stream` and a `Sink` of `futures`: messages keep their order, and the sink waits for a client
//! that does not read.

use std::pin::pin;
use std::sync::mpsc::{Sender, channel};

use futures_util::{SinkExt, StreamExt};
use wingbeat_testkit::frame::{FIN, TEXT, masked};
use wingbeat_testkit::{PATIENCE, block_on, eventually};
use wingbeat_transport::{OwnedMessage, SendError, Server, WebSocket};

use crate::support::clock::poll_once;
use crate::support::{TestServer, config, hold, in_turn, options};
use crate::websocket_loop::{next, serve_with, sockets};

#[test]
fn a_connection_forwards_its_messages_to_itself() {
    let serve = async |socket: WebSocket| {
        let (sink, stream) = socket.split();
        let loud = stream.map(|message| match message {
            OwnedMessage::Text(text) => Ok::<OwnedMessage, SendError>(text.to_uppercase().into()),
            binary => Ok(binary),
        });
        // The end of the stream closes the sink, and with it the connection.
        let _ = loud.take(3).forward(sink).await;
    };
    let server = TestServer::start(Server::new(config()).socket("/", options(), serve));
    let mut peer = server.open("/");
    peer.send_text("one");
    peer.send_binary(b"two");
    peer.send_text("three");
    assert_eq!(
        (peer.recv_text(), peer.recv_binary(), peer.recv_text()),
        ("ONE".into(), b"two".to_vec(), "THREE".into())
    );
    peer.expect_close(1000);
    peer.expect_fin();
}

#[test]
fn a_sink_waits_for_a_client_that_does_not_read_and_ends_with_it() {
    let (told, tells) = channel();
    let serve = move |mut socket: WebSocket| {
        let told = told.clone();
        async move {
            told.send((socket.handle().id(), 0, None)).expect("the test waits");
            let mut sent = 0;
            let error = loop {
                // Call the trait's method: `WebSocket::send` borrows its message.
                match SinkExt::send(&mut socket, vec![7; 1 << 20].into()).await {
                    Ok(()) => sent += 1,
                    Err(error) => break error,
                }
            };
            assert!(socket.next().await.is_none());
            told.send((socket.handle().id(), sent, Some(error))).expect("the test waits");
        }
    };
    let server = TestServer::start(Server::new(config()).socket("/", options(), serve));
    let peer = server.open("/");
    let (id, ..) = tells.recv_timeout(PATIENCE).expect("it is served");
    eventually("something waits", || in_turn(&server, move |turn| turn.waiting_bytes(id)) > Some(0));
    drop(peer);
    let (_, sent, error) = tells.recv_timeout(PATIENCE).expect("it ends");
    assert_eq!(error, Some(SendError::Closed));
    assert!(sent <= 16, "{sent} messages of a megabyte were taken");
}

/// Blocks the thread, until the test drops the value that it receives.
pub(crate) fn block(blocks: &Sender<Sender<()>>) {
    let (release, released) = channel();
    blocks.send(release).expect("the test waits");
    let _ = released.recv();
}

#[test]
fn a_flush_and_a_close_write_before_they_return() {
    for is_spawned in [false, true] {
        let (sender, blocks) = channel();
        let server = serve_with(options(), move |socket| {
            let sender = sender.clone();
            let work = async move {
                let (mut sink, mut stream) = socket.split();
                stream.next().await;
                sink.send("started".into()).await.expect("open");
                sink.flush().await.expect("open");
                block(&sender);
                sink.send("done".into()).await.expect("open");
                block(&sender);
                sink.close().await.expect("open");
                block(&sender);
            };
            async move { if is_spawned { drop(tokio::spawn(work)) } else { work.await } }
        });
        let mut peer = server.open("/");
        // The loop never takes the second message.
        peer.write(&masked(FIN | TEXT, b"go").repeat(2));
        for text in ["started", "done"] {
            let _blocked = next(&blocks);
            assert_eq!(peer.recv_text(), text);
        }
        let _blocked = next(&blocks);
        peer.expect_close(1000);
    }
}

#[test]
fn a_message_from_another_thread_is_written_before_the_next_job() {
    let (server, sockets) = sockets(options());
    let mut peer = server.open("/");
    let mut socket = next(&sockets);
    let worker = socket.handle().id().worker();
    let held = hold(server.workers());
    let mut sending = pin!(SinkExt::send(&mut socket, "last words".into()));
    let sent = poll_once(sending.as_mut());
    // This job keeps the worker from reaching the end of the turn that takes the message.
    let (sender, blocks) = channel();
    server.workers().run(worker, move |_| block(&sender)).expect("a worker");
    drop(held);
    let _blocked = next(&blocks);
    sent.unwrap_or_else(|| block_on(sending)).expect("open");
    assert_eq!(peer.recv_text(), "last words");
}

#[test]
fn answers_to_waiting_messages_share_a_write() {
    let (sender, blocks) = channel();
    let server = serve_with(options(), move |socket| {
        let sender = sender.clone();
        async move {
            let (mut sink, mut stream) = socket.split();
            while let Some(message) = stream.next().await {
                sink.send(message).await.expect("open");
                block(&sender);
            }
        }
    });
    let mut peer = server.open("/");
    // A job of the watchdog can come in between, and then causes an earlier write.
    eventually("the first answer waits for the second", || {
        peer.write(&masked(FIN | TEXT, b"hi").repeat(2));
        let blocked = next(&blocks);
        let is_shared = !peer.has_input();
        drop(blocked);
        let _blocked = next(&blocks);
        assert_eq!([peer.recv_text(), peer.recv_text()], ["hi", "hi"]);
        is_shared
    });
}
