//! With the default options, a client keeps a server that is slow or busy, and loses nothing at the end.

use std::time::Duration;

use tokio::io::{AsyncWriteExt as _, DuplexStream};
use tokio::time::{Instant, sleep};
use wingbeat_client::connection::Connection;
use wingbeat_client::{CloseCode, EndCause, Message, OwnedMessage, Received, WebSocket, WebSocketOptions};

use super::link::{Link, Listener};
use crate::support::Peer;

const SECOND: Duration = Duration::from_secs(1);
const LINKS: [Link; 4] = [Link::Plain, Link::Buffered, Link::Http1, Link::Http2];
/// More than any link buffers.
const LARGE_BYTES: usize = 3 << 20;

/// The parts of a link that must live as long as its WebSocket.
type LinkGuard = (Listener, Option<Connection>);

async fn open(link: Link) -> (WebSocket, Peer<DuplexStream>, LinkGuard) {
    open_with(link, WebSocketOptions::default()).await
}

async fn open_with(link: Link, options: WebSocketOptions) -> (WebSocket, Peer<DuplexStream>, LinkGuard) {
    let (mut route, mut listener, _) = link.start();
    route.target.options.socket = options;
    let ((socket, connection), peer) = tokio::join!(route.websocket(), listener.accept());
    (socket, peer, (listener, connection))
}

/// Sends a message after each `pause`, and reads nothing.
fn keep_sending(mut peer: Peer<DuplexStream>, pause: Duration) {
    tokio::spawn(async move {
        while peer.stream.write_all(b"\x81\x02hi").await.is_ok() {
            sleep(pause).await;
        }
    });
}

#[tokio::test(start_paused = true)]
async fn a_busy_server_gets_the_messages_before_a_normal_close() {
    for link in LINKS {
        for bytes in [10, LARGE_BYTES] {
            let (mut socket, mut peer, _guard) = open(link).await;
            socket.feed(Message::Text(&"x".repeat(bytes))).unwrap();
            socket.close(CloseCode::NORMAL, "");
            let server = async move {
                sleep(280 * SECOND).await;
                peer.say(|connection, output| connection.send_ping(b"", output).unwrap()).await;
                sleep(280 * SECOND).await;
                assert_eq!(peer.recv_text().await.len(), bytes);
                peer.recv().await;
            };
            let end = tokio::join!(server, socket.closed()).1;
            assert_eq!((end.code, end.is_clean, end.timeout), (CloseCode::NORMAL, true, None), "{link:?} {bytes}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_has_closed_its_side_still_gets_the_waiting_output() {
    for link in LINKS {
        let (mut socket, mut peer, _guard) = open(link).await;
        socket.feed(Message::Text(&"x".repeat(LARGE_BYTES))).unwrap();
        let server = async {
            peer.close(1000, "").await;
            peer.stream.shutdown().await.unwrap();
            sleep(200 * SECOND).await;
            assert_eq!(peer.recv_text().await.len(), LARGE_BYTES, "{link:?}");
        };
        assert_eq!(tokio::join!(server, socket.closed()).1.timeout, None);
    }
}

#[tokio::test(start_paused = true)]
async fn each_timeout_names_its_option() {
    let default = WebSocketOptions::default;
    let mut by_field = default();
    by_field.close_timeout = 2 * SECOND;
    let (normal, other) = (Some(CloseCode::NORMAL), Some(CloseCode::GOING_AWAY));
    // Each case has the options, the size of a message, the close code, and the server's pause between its messages.
    for (options, bytes, code, pause, expected) in [
        (default(), 1, None, 1000, (300, "keep_alive")),
        (default(), 1, normal, 1000, (300, "keep_alive")),
        (default(), 1, normal, 70, (600, "delivery_timeout")),
        (default(), 1, other, 1, (5, "close_timeout")),
        (default(), 1, other, 1000, (5, "close_timeout")),
        (default(), LARGE_BYTES, None, 1000, (300, "keep_alive")),
        (default(), LARGE_BYTES, None, 70, (600, "write_timeout")),
        (default(), LARGE_BYTES, other, 1000, (15, "write_timeout")),
        (default().with_write_timeout(15 * SECOND), LARGE_BYTES, None, 2, (15, "write_timeout")),
        (default().with_write_timeout(600 * SECOND), LARGE_BYTES, None, 1000, (300, "keep_alive")),
        (default().with_close_timeout(5 * SECOND), 1, normal, 1000, (300, "keep_alive")),
        (default().with_normal_close_timeout(5 * SECOND), 1, normal, 1000, (5, "normal_close_timeout")),
        (by_field, 1, other, 1000, (2, "close_timeout")),
    ] {
        let (mut socket, peer, _guard) = open_with(Link::Plain, options).await;
        keep_sending(peer, pause * SECOND);
        socket.feed(Message::Binary(&vec![0; bytes])).unwrap();
        if let Some(code) = code {
            socket.close(code, "");
        }
        let begin = Instant::now();
        let end = socket.closed().await;
        assert_eq!((begin.elapsed().as_secs(), end.timeout.unwrap()), expected);
        assert!(end.to_string().contains(expected.1), "{end}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_silent_server_gets_pings_and_then_a_close_that_says_why() {
    let (mut socket, mut peer, _guard) = open(Link::Plain).await;
    assert_eq!(socket.closed().await.cause, EndCause::Silent);
    for _ in 0..9 {
        assert!(matches!(peer.recv().await, Some(Received::Ping(_))));
    }
    assert!(matches!(peer.recv().await, Some(Received::Close(Some(frame))) if frame.reason().contains("keep_alive")));
}

#[tokio::test(start_paused = true)]
async fn a_dismissed_server_is_heard_only_for_the_close_timeout() {
    let (mut socket, peer, _guard) = open(Link::Plain).await;
    keep_sending(peer, 2 * SECOND);
    socket.close(CloseCode::POLICY, "");
    assert_eq!(futures_util::StreamExt::count(socket).await, 3);
}

#[tokio::test(start_paused = true)]
async fn a_slow_loop_answers_the_messages_before_a_close() {
    for link in LINKS {
        let (mut socket, mut peer, _guard) = open(link).await;
        let server = async move {
            peer.send_text("one").await;
            peer.send_text("two").await;
            peer.close(1000, "").await;
            for expected in ["one", "one", "one", "two", "two", "two"] {
                assert_eq!(peer.recv_text().await, expected, "{link:?}");
            }
            assert!(matches!(peer.recv().await, Some(Received::Close(_))));
        };
        let client = async {
            while let Some(message) = socket.recv().await {
                sleep(2 * SECOND).await;
                for _ in 0..3 {
                    socket.send(message.as_message()).await.unwrap();
                }
            }
        };
        tokio::join!(server, client);
    }
}

#[tokio::test(start_paused = true)]
async fn a_loop_that_speaks_first_answers_the_messages_before_a_close() {
    for link in LINKS {
        let (mut socket, mut peer, _guard) = open(link).await;
        peer.send_text("job").await;
        peer.close(1000, "").await;
        sleep(SECOND).await;
        socket.send(Message::Text("hello")).await.unwrap();
        let job = socket.recv().await.unwrap();
        socket.send(job.as_message()).await.unwrap();
        assert_eq!([peer.recv_text().await, peer.recv_text().await], ["hello", "job"], "{link:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_loop_that_no_longer_receives_still_answers_a_close() {
    for link in LINKS {
        let (mut socket, mut peer, _guard) = open(link).await;
        peer.send_text("welcome").await;
        socket.recv().await.unwrap();
        peer.close(1000, "").await;
        let begin = Instant::now();
        while socket.send(Message::Text("21.5")).await.is_ok() {
            sleep(SECOND / 10).await;
            assert!(begin.elapsed() < 2 * SECOND, "{link:?}");
        }
        assert_eq!(socket.closed().await.cause, EndCause::Peer);
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_write_discards_no_input() {
    let (mut socket, mut peer, _guard) = open(Link::Plain).await;
    let record = "x".repeat(1000);
    for _ in 0..500 {
        peer.send_text(&record).await;
    }
    drop(peer);
    for _ in 0..500 {
        socket.recv().await.unwrap();
        socket.send(Message::Text("stored")).await.unwrap_err();
        sleep(SECOND).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_full_queue_is_no_silence_and_a_timeout_keeps_the_input_that_was_read() {
    let (mut socket, mut peer, _guard) = open(Link::Plain).await;
    let server = async {
        // The first of the small messages fill the queue, so the others stay in the input buffer.
        peer.say(|connection, output| connection.send_binary(&vec![0; (16 << 20) - 200], output).unwrap()).await;
        sleep(SECOND).await;
        peer.stream.write_all(&b"\x81\x02hi".repeat(10)).await.unwrap();
    };
    let large = vec![0; LARGE_BYTES];
    tokio::join!(server, socket.send(Message::Binary(&large))).1.unwrap_err();
    assert_eq!(socket.outcome().unwrap().timeout, Some("write_timeout"));
    assert_eq!(futures_util::StreamExt::count(socket).await, 11);
}

#[tokio::test(start_paused = true)]
async fn the_limits_allow_16_384_fragments_and_are_reported_as_the_clients_own() {
    let fragments = |count: usize| [&b"\x02\x01x"[..], &b"\x00\x01x".repeat(count - 2), b"\x80\x01x"].concat();
    let too_large = [&b"\x82\x7f"[..], &((64_u64 << 20) + 1).to_be_bytes()].concat();
    for (frames, limit) in [(fragments(16_385), "max_fragments"), (too_large, "max_message_bytes")] {
        let (mut socket, mut peer, _guard) = open(Link::Plain).await;
        peer.stream.write_all(&[fragments(16_384), frames].concat()).await.unwrap();
        assert_eq!(socket.recv().await, Some(OwnedMessage::Binary(vec![b'x'; 16_384])));
        let end = socket.closed().await.to_string();
        assert!(end.starts_with(&format!("the server exceeded this client's limit {limit}")), "{end}");
    }
}
