//! What `AxumSocket` promises beyond the comparison with axum in `twins`.

use std::pin::pin;
use std::sync::mpsc::channel;
use std::time::Duration;

use axum::Router;
use axum::extract::ws::{CloseFrame, Message};
use axum::routing::any;
use futures_util::stream::FusedStream;
use futures_util::{SinkExt, StreamExt};
use wingbeat_testkit::frame::{FIN, PONG, TEXT, masked};
use wingbeat_testkit::{Background, Peer, block_on, upgrade};
use wingbeat_transport::options::Limits;
use wingbeat_transport::{AxumSocket, MessageKind, Server, SocketOptions, WebSocketUpgrade};
use wingbeat_websocket::Received;

use crate::duplex::block;
use crate::support::clock::poll_once;
use crate::support::{TestServer, config, options};
use crate::websocket_loop::next;

fn start(app: Router) -> TestServer {
    TestServer::of(Server::new(config()).start(app).expect("a loopback port"))
}

fn serve_with<F: Future<Output = ()> + Send + 'static>(
    options: SocketOptions,
    serve: impl FnOnce(AxumSocket) -> F + Clone + Send + Sync + 'static,
) -> TestServer {
    let handler = |upgrade: WebSocketUpgrade| async { upgrade.with_options(options).on_upgrade_axum(serve) };
    start(Router::new().route("/", any(handler)))
}

/// Both ends of a connection, for the thread of the test.
fn connect(options: SocketOptions) -> (TestServer, Peer, AxumSocket) {
    let (sender, sockets) = channel();
    let server = serve_with(options, |socket| async move { sender.send(socket).expect("the test waits") });
    let peer = server.open("/");
    (server, peer, next(&sockets))
}

#[track_caller]
fn recv(socket: &mut AxumSocket) -> Message {
    block_on(socket.recv()).expect("an item").expect("a message")
}

#[test]
fn each_kind_of_message_passes_in_both_directions_whatever_the_options_say() {
    let (_server, mut peer, mut socket) = connect(options().with_fragments(true).with_checked_text(false));
    peer.send_fragment(MessageKind::Text, b"on", false);
    peer.send_fragment(MessageKind::Text, b"e", true);
    peer.send_binary(b"two");
    peer.ping(b"three");
    peer.write(&masked(FIN | PONG, b"four"));
    assert_eq!(peer.frame(), (0x8a, b"three".into()));
    for (message, first_byte) in [
        (Message::text("one"), 0x81),
        (Message::binary("two"), 0x82),
        (Message::Ping("three".into()), 0x89),
        (Message::Pong("four".into()), 0x8a),
    ] {
        assert_eq!(recv(&mut socket), message);
        block_on(socket.send(message.clone())).expect("open");
        assert_eq!(peer.frame(), (first_byte, message.into()));
    }
    block_on(socket.send(Message::Ping(vec![0; 126].into()))).expect_err("too long");
    block_on(socket.close()).expect("open");
    peer.expect_close(1005);
    assert_eq!(recv(&mut socket), Message::Close(None));
    assert!(!socket.is_terminated());
    assert!(block_on(socket.recv()).is_none());
    assert!(socket.is_terminated());
    block_on(socket.send("late".into())).expect_err("closed");
    block_on(socket.close()).expect("a second close does nothing");
}

#[test]
fn unread_pings_and_pongs_never_pause_reading_and_the_newest_are_kept() {
    let (_server, mut peer, mut socket) = connect(options());
    peer.send_text("first");
    for number in 0..200 {
        peer.write(&masked(FIN | PONG, &[number]));
        peer.ping(&[number]);
        assert_eq!(peer.recv(), Received::Pong(vec![number].into()));
    }
    peer.write(&masked(FIN | TEXT, b"later").repeat(40));
    assert_eq!(recv(&mut socket), Message::text("first"));
    for number in 200 - 64..200 {
        assert_eq!(recv(&mut socket), Message::Pong(vec![number].into()));
        assert_eq!(recv(&mut socket), Message::Ping(vec![number].into()));
    }
    for _ in 0..40 {
        assert_eq!(recv(&mut socket), Message::text("later"));
    }
}

#[test]
fn an_end_that_neither_the_client_nor_the_application_chose_is_an_error() {
    let expect_error = |words: &str, cause: fn(&mut Peer, &TestServer)| {
        let options = options().with_idle_timeout(Some(Duration::from_secs(1)));
        let (server, mut peer, mut socket) = connect(options.with_limits(Limits::DEFAULT.with_max_message_bytes(4)));
        cause(&mut peer, &server);
        let error = block_on(socket.recv()).expect("an item").expect_err("no Close");
        assert!(error.to_string().contains(words), "{error}");
        assert!(error.into_inner().is::<std::io::Error>());
        assert!(socket.is_terminated());
        assert!(block_on(socket.recv()).is_none());
    };
    expect_error("without the client's Close", |peer, _| peer.hang_up());
    expect_error("message_size", |peer, _| peer.send_text("too long"));
    expect_error("1007", |peer, _| peer.write(&masked(FIN | TEXT, b"\xff")));
    expect_error("idle_timeout", |peer, server| {
        server.clock().advance_until_input(peer);
        peer.expect_close(1001);
    });
}

#[test]
fn a_send_that_waits_fails_although_the_other_half_sees_the_loss_first() {
    let (_server, mut peer, socket) = connect(options());
    let (mut sink, mut stream) = socket.split();
    block_on(sink.feed(vec![0; 16 << 20].into())).expect("open");
    assert!(poll_once(pin!(sink.flush())).is_none());
    peer.peek_frame();
    peer.reset();
    block_on(stream.next()).expect("an item").expect_err("lost");
    block_on(sink.flush()).expect_err("lost");
}

#[test]
fn a_forbidden_close_code_becomes_1011() {
    let (_server, mut peer, mut socket) = connect(options());
    block_on(socket.send(Message::Close(Some(CloseFrame { code: 1006, reason: "".into() })))).expect("open");
    peer.expect_close(1011);
}

#[test]
fn a_send_writes_before_it_returns() {
    let (sender, blocks) = channel();
    let server = serve_with(options(), |mut socket| async move {
        socket.send("started".into()).await.expect("open");
        block(&sender);
    });
    let mut peer = server.open("/");
    let _blocked = next(&blocks);
    assert_eq!(peer.recv_text(), "started");
}

#[test]
fn cancelled_sends_do_not_fill_the_queue() {
    const PICTURES: usize = 2000;
    let (sender, has_skipped) = channel();
    let server = serve_with(options(), |mut socket| async move {
        let picture = Message::from(vec![7; 100_000]);
        for _ in 0..PICTURES {
            poll_once(pin!(socket.send(picture.clone())));
            tokio::task::yield_now().await;
        }
        sender.send(()).expect("the test waits");
        socket.close().await.expect("open");
    });
    let mut peer = server.open("/");
    next(&has_skipped);
    let mut count = 0;
    while peer.peek_frame()[0] == 0x82 {
        peer.frame();
        count += 1;
    }
    peer.expect_close(1005);
    assert!(count < PICTURES / 10, "{count} pictures");
}

#[test]
fn a_handler_may_select_only_an_offered_subprotocol() {
    let handler = async |mut upgrade: WebSocketUpgrade| {
        upgrade.set_selected_protocol("v2".parse().expect("a value"));
        upgrade.on_upgrade_axum(async |_| {})
    };
    let server = start(Router::new().route("/", any(handler)));
    for (offer, status) in [("v2", 101), ("v1", 500), ("v2, a=b", 400)] {
        let request = upgrade("/", server.addr(), &format!("Sec-WebSocket-Protocol: {offer}\r\n"));
        assert_eq!(server.connect().ask(&request).status, status);
    }
}

#[test]
fn the_extractor_of_axum_still_works_in_an_attached_router() {
    let handler = async |upgrade: axum::extract::WebSocketUpgrade| {
        upgrade.on_upgrade(async |mut socket| socket.send("from axum".into()).await.expect("open"))
    };
    let (mounted, running) = Server::new(config()).into_service().expect("workers");
    let _workers = TestServer::of(running);
    let app = mounted.attach(Router::new().route("/", any(handler)));
    let (addr, _axum) = Background::listen(|listener| async { axum::serve(listener, app).await.expect("it serves") });
    assert_eq!(Peer::open(addr, "/").recv_text(), "from axum");
}
