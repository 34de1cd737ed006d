//! A `WebSocket` as a `Stream` and a `Sink` of `futures`: messages keep their order, and the sink waits for a client
//! that does not read.

use std::sync::mpsc::channel;

use futures_util::{SinkExt, StreamExt};
use wingbeat_testkit::{PATIENCE, eventually};
use wingbeat_transport::{OwnedMessage, SendError, Server, WebSocket};

use crate::support::{TestServer, config, in_turn, options};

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
