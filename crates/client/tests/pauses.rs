//! Timeouts after a pause of the process. tokio's `advance` simulates the pause: timers fire late, and the client reads
//! the server's input only after they have fired.

use std::time::Duration;

use tokio::io::{AsyncReadExt as _, DuplexStream, duplex};
use tokio::time::{Instant, advance, sleep};
use wingbeat_client::{CloseCode, EndCause, Message, OwnedMessage, WebSocket, WebSocketOptions};

use crate::support::Peer;

const SECOND: Duration = Duration::from_secs(1);

/// Simulates a pause of the process for `time`, then lets the timers fire.
pub(crate) async fn pause(time: Duration) {
    advance(time).await;
    sleep(Duration::from_millis(2)).await;
}

async fn open() -> (WebSocket, Peer<DuplexStream>) {
    let ((ours, theirs), options) = (duplex(1 << 10), WebSocketOptions::default());
    let (socket, peer) = tokio::join!(WebSocket::open(ours, "ws://test", &options), Peer::accept(theirs));
    (socket.unwrap(), peer)
}

#[tokio::test(start_paused = true)]
async fn input_that_arrived_during_a_pause_answers_a_ping() {
    // The first pause ends exactly at the deadline.
    for time in [270 * SECOND, 3_600 * SECOND] {
        let (mut socket, mut peer) = open().await;
        let received = tokio::spawn(async move { socket.recv().await });
        peer.stream.read_u8().await.expect("the Ping begins");
        pause(time).await;
        peer.send_text("alive").await;
        assert_eq!(received.await.unwrap(), Some(OwnedMessage::Text("alive".to_owned())));
    }
}

#[tokio::test(start_paused = true)]
async fn a_dead_server_is_detected_five_seconds_after_a_long_pause() {
    let (mut socket, mut peer) = open().await;
    let cause = tokio::spawn(async move { socket.closed().await.cause });
    peer.stream.read_u8().await.expect("the Ping begins");
    pause(3_600 * SECOND).await;
    let resumed = Instant::now();
    assert_eq!((cause.await.unwrap(), resumed.elapsed().as_secs_f64().round()), (EndCause::Silent, 5.0));
}

#[tokio::test(start_paused = true)]
async fn a_pause_fails_neither_the_handshake_nor_a_write_nor_the_close() {
    let (ours, theirs) = duplex(1 << 10);
    let client = tokio::spawn(async move {
        let mut socket = WebSocket::open(ours, "ws://test", &WebSocketOptions::default()).await.unwrap();
        socket.send(Message::Text(&"x".repeat(10_000))).await.unwrap();
        socket.close(CloseCode::NORMAL, "");
        socket.closed().await.code
    });
    let wait_then_pause = || async {
        sleep(SECOND).await;
        pause(600 * SECOND).await;
    };
    wait_then_pause().await;
    let mut peer = Peer::accept(theirs).await;
    wait_then_pause().await;
    assert_eq!(peer.recv_text().await.len(), 10_000);
    wait_then_pause().await;
    peer.recv().await.expect("the Close");
    drop(peer);
    assert_eq!(client.await.unwrap(), CloseCode::NORMAL);
}
