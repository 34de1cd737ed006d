//! The last messages of a connection, and a silent peer, with default options.

use std::time::Duration;

use wingbeat_testkit::frame::{CLOSE, FIN, PING, TEXT, close_payload, masked};
use wingbeat_testkit::{block_on, eventually};
use wingbeat_transport::options::RateLimit;
use wingbeat_transport::{Cause, CloseCode, Drain, EncodedMessage, Message, SocketOptions, WebSocket};
use wingbeat_websocket::Received;

use crate::support::clock::poll_once;
use crate::support::log::{Callbacks, log_server};
use crate::support::{in_turn, probe_server, silent};
use crate::websocket_loop::{next, serve_with, sockets};

const SECOND: Duration = Duration::from_secs(1);

fn numbers(count: usize) -> Vec<u8> {
    (0..count).flat_map(|number| masked(FIN | TEXT, number.to_string().as_bytes())).collect()
}

fn numbers_and_close(count: usize) -> Vec<u8> {
    [numbers(count), masked(FIN | CLOSE, &close_payload(4000, ""))].concat()
}

/// Receives until the end, and returns how many numbers came in order.
fn count_numbers(socket: &mut WebSocket) -> usize {
    let mut count = 0;
    while let Some(message) = block_on(socket.recv()) {
        assert_eq!(message.as_text(), Some(&*count.to_string()));
        count += 1;
    }
    count
}

#[test]
fn a_loop_answers_the_messages_before_a_close_or_a_fin() {
    let echo = async |mut socket: WebSocket| {
        for number in 0.. {
            let Some(_) = socket.recv_any().await else { return };
            socket.send(Message::Text(&number.to_string())).await.expect("open");
        }
    };
    let plain = SocketOptions::default;
    for options in [plain(), plain().with_fragments(true), plain().with_rate_limit(RateLimit::default())] {
        let server = serve_with(options, echo);
        for count in [1, 16, 40] {
            let mut closing = server.open("/").rude();
            closing.write(&numbers_and_close(count));
            let mut leaving = server.open("/");
            leaving.write(&numbers(count));
            leaving.hang_up();
            for number in 0..count {
                assert_eq!([closing.recv_text(), leaving.recv_text()], [number.to_string(), number.to_string()]);
            }
            closing.expect_close(4000);
            leaving.expect_fin();
        }
    }
}

#[test]
fn a_close_is_answered_once_a_loop_has_sent_for_a_second_or_drops_its_socket() {
    let (server, sockets) = sockets(SocketOptions::default());
    for is_dropped in [false, true] {
        let mut peer = server.open("/").rude();
        let mut socket = next(&sockets);
        peer.write(&numbers_and_close(3));
        eventually("they are queued", || socket.waiting_messages() == 3);
        assert_eq!(block_on(socket.send(Message::Text("hello"))), Ok(()));
        assert_eq!(peer.recv_text(), "hello");
        server.clock().advance(20 * SECOND);
        assert!(!peer.has_input(), "the loop may only start late");
        if is_dropped {
            drop(socket);
            peer.expect_close(4000);
        } else {
            assert_eq!(block_on(socket.send(Message::Text("news"))), Ok(()));
            assert_eq!(peer.recv_text(), "news");
            server.clock().advance(SECOND / 5);
            peer.expect_close(4000);
            assert_eq!(count_numbers(&mut socket), 3);
        }
    }
}

#[test]
fn a_slow_loop_has_a_minute_for_each_message_before_a_close() {
    let (server, sockets) = sockets(SocketOptions::default());
    let mut peer = server.open("/").rude();
    let mut socket = next(&sockets);
    peer.write(&numbers_and_close(5));
    for _ in 0..3 {
        block_on(socket.recv()).expect("a message");
        server.clock().advance(59 * SECOND);
        assert_eq!(block_on(socket.send(Message::Text("stored"))), Ok(()));
        assert_eq!(peer.recv_text(), "stored");
    }
    server.clock().advance(2 * SECOND);
    peer.expect_close(4000);
    assert_eq!(block_on(socket.closed()).limit(), Some("close_timeout"));
}

#[test]
fn an_unread_ping_does_not_delay_the_answer_to_a_close() {
    let (server, sockets) = sockets(SocketOptions::default().with_control_frames(true));
    let mut peer = server.open("/").rude();
    let mut socket = next(&sockets);
    peer.write(&[numbers(1), masked(FIN | PING, b""), numbers_and_close(0)].concat());
    block_on(socket.recv()).expect("a message");
    assert!(matches!(peer.recv(), Received::Pong(_)));
    server.clock().advance(2 * SECOND);
    peer.expect_close(4000);
}

#[test]
fn a_drain_gives_a_slow_loop_half_of_its_time_for_the_messages_before_a_close() {
    let (mut server, sockets) = sockets(SocketOptions::default());
    let mut peer = server.open("/").rude();
    let mut socket = next(&sockets);
    peer.write(&numbers_and_close(5));
    block_on(socket.recv()).expect("a message");
    server.clock().advance(2 * SECOND);
    let drain = Drain::default();
    let _draining = server.drain(drain.clone());
    server.clock().advance(drain.within() / 2 - SECOND);
    assert_eq!(block_on(socket.send(Message::Text("stored"))), Ok(()));
    assert_eq!(peer.recv_text(), "stored");
    server.clock().advance(2 * SECOND);
    peer.expect_close(1012);
    assert_eq!(block_on(socket.closed()).limit(), Some("shutdown_timeout"));
}

#[test]
fn a_drain_closes_a_loop_after_its_earlier_input_and_an_idle_one_at_once() {
    let (mut server, sockets) = sockets(SocketOptions::default());
    let mut busy = server.open("/").rude();
    let mut socket = next(&sockets);
    let mut idle = server.open("/");
    let _idle_socket = next(&sockets);
    busy.write(&numbers(40));
    block_on(socket.recv()).expect("a message");
    let _draining = server.drain(Drain::default());
    idle.expect_close(1012);
    server.clock().advance(SECOND);
    for _ in 1..40 {
        block_on(socket.recv()).expect("a message");
        assert_eq!(block_on(socket.send(Message::Text("stored"))), Ok(()));
        assert_eq!(busy.recv_text(), "stored");
    }

    // Later input does not delay the Close, and still arrives.
    busy.write(&numbers_and_close(40));
    assert_eq!(count_numbers(&mut socket), 40);
    busy.expect_close(1012);
    assert_eq!(block_on(socket.closed()).limit(), None);
}

#[test]
fn a_loop_that_has_closed_loses_only_a_tail_and_learns_of_it() {
    let (server, sockets) = sockets(SocketOptions::default());
    for (wait, count, limit) in [(4 * SECOND, 100, None), (6 * SECOND, 16, Some("close_timeout"))] {
        let mut peer = server.open("/").rude();
        let mut socket = next(&sockets);
        socket.close(CloseCode::NORMAL, "");
        peer.expect_close(1000);
        peer.write(&numbers_and_close(100));
        eventually("the queue is full", || socket.waiting_messages() == 16);
        server.clock().advance(wait);
        assert_eq!(count_numbers(&mut socket), count);
        assert_eq!(block_on(socket.closed()).limit(), limit);
    }
}

/// Other systems discard unread input at a reset.
#[cfg(target_os = "linux")]
#[test]
fn a_failed_write_discards_no_input_however_slow_the_loop_is() {
    let (server, sockets) = sockets(SocketOptions::default());
    let mut peer = server.open("/");
    let mut socket = next(&sockets);
    peer.write(&numbers_and_close(3000));
    eventually("the queue is full", || socket.waiting_messages() == 16);
    drop(peer);
    eventually("a write fails", || block_on(socket.send(Message::Text("stored"))).is_err());
    server.clock().advance(70 * SECOND);
    assert_eq!(count_numbers(&mut socket), 3000);
    let closed = block_on(socket.closed());
    assert_eq!((closed.code.value(), closed.cause, closed.limit()), (4000, Cause::Peer, None));
}

#[test]
fn a_failed_write_ends_a_paused_connection_without_input_at_once() {
    let (server, events) = probe_server(SocketOptions::default(), |_, cx| cx.pause());
    let mut peer = server.open("/");
    let id = events.opened().id();
    peer.send_text("pause");
    events.text();
    peer.reset();
    eventually("a write fails", || !in_turn(&server, move |turn| turn.send_to(id, &EncodedMessage::text("hello"))));
    assert!(matches!(events.closed().cause, Cause::Io(_)));
}

#[test]
fn a_silent_peer_gets_a_ping_whose_pong_the_handler_does_not_see() {
    let (server, log) = log_server(SocketOptions::default(), Callbacks::default());
    let mut peer = server.open("/");
    log.next();
    server.clock().advance(31 * SECOND);
    assert!(matches!(peer.recv(), Received::Ping(_)));
    peer.send_text("after the pong");
    assert!(log.next().contains("after the pong"));
}

#[test]
fn without_pings_the_idle_timeout_closes_a_peer_that_only_listens() {
    let (server, events) = probe_server(SocketOptions::default().with_keep_alive(None), silent);
    let mut peer = server.open("/");
    events.opened();
    peer.send_text("the last message");
    events.text();
    server.clock().advance(61 * SECOND);
    assert!(matches!(peer.recv(), Received::Close(Some(frame)) if frame.reason() == "idle timeout"));
    assert_eq!(events.closed().limit(), Some("idle_timeout"));
}

#[test]
fn a_peer_that_waits_for_a_loop_gets_a_ping_only_after_minutes() {
    let (server, sockets) = sockets(SocketOptions::default());
    let mut peer = server.open("/");
    let socket = next(&sockets);
    peer.write(&numbers(100));
    eventually("the queue is full", || socket.waiting_messages() == 16);
    server.clock().advance(200 * SECOND);
    assert!(!peer.has_input());
    server.clock().advance(80 * SECOND);
    assert!(matches!(peer.recv(), Received::Ping(_)));
}

#[test]
fn a_close_ends_the_wait_of_a_send() {
    let (server, sockets) = sockets(SocketOptions::default());
    let _peer = server.open("/");
    let socket = next(&sockets);
    let large = vec![7; 20 << 20];
    let mut send = std::pin::pin!(socket.send(Message::Binary(&large)));
    assert_eq!(poll_once(send.as_mut()), None);
    socket.close(CloseCode::SERVICE_RESTART, "");
    assert_eq!(block_on(send), Ok(()));
}

#[cfg(target_os = "linux")]
#[test]
fn a_handler_that_waits_for_handle_drained_gets_its_input_after_a_failed_write() {
    let (server, events) = probe_server(SocketOptions::default(), |_, cx| {
        let _ = cx.send(Message::Binary(&vec![7; 20 << 20]));
        if cx.is_congested() {
            cx.pause();
        }
    });
    let mut peer = server.open("/");
    let id = events.opened().id();
    peer.write(&numbers(3));
    assert_eq!(events.text(), "0");
    in_turn(&server, |_| ());
    peer.reset();
    eventually("the write fails", || in_turn(&server, move |turn| turn.waiting_bytes(id)) == Some(0));
    server.clock().advance(6 * SECOND);
    assert_eq!([events.text(), events.text()], ["1", "2"]);
    assert_eq!(events.closed().limit(), None);
}

#[test]
fn a_drain_does_not_wait_for_a_silent_peer_of_an_orderly_close() {
    let (mut server, events) = probe_server(SocketOptions::default(), silent);
    let mut peer = server.open("/").rude();
    events.opened().close(CloseCode::NORMAL, "").expect("a worker");
    peer.expect_close(1000);
    let _draining = server.drain(Drain::default());
    assert_eq!(events.advance_until_closed(&server.clock()).limit(), Some("close_timeout"));
}
