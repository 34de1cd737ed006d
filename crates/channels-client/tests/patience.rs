//! When the client stops waiting, and when it comes back: pauses of the process, slow links, attempts that hang, and
//! `Retry-After`.

mod support;

use std::time::Duration;

use serde_json::json;
use support::{Server, connect};
use tokio::io::AsyncWriteExt as _;
use tokio::time::{advance, sleep};
use wingbeat_channels_client::SocketState;

const SECOND: Duration = Duration::from_secs(1);

/// Stands still for ten minutes. Then the timers fire, before anything that the server sends next is known.
async fn pause() {
    advance(600 * SECOND).await;
    sleep(Duration::from_millis(2)).await;
}

#[tokio::test(start_paused = true)]
async fn replies_that_arrived_during_a_pause_are_in_time() {
    let (mut server, options) = Server::start();
    let socket = connect(options.with_long_poll_fallback(2 * SECOND).with_heartbeat(3_600 * SECOND, 30 * SECOND));
    let mut client = server.accept().await;
    let mut reply_after_pause = async |event| {
        let message = client.expect(event).await;
        pause().await;
        client.reply(&message, "ok", json!({})).await;
    };
    reply_after_pause("heartbeat").await;
    let room = socket.channel("room:1", json!({}));
    tokio::join!(room.join(), reply_after_pause("phx_join")).0.unwrap();
    tokio::join!(room.push("say", json!({})), reply_after_pause("say")).0.unwrap();
    reply_after_pause("heartbeat").await;
    tokio::join!(room.push("say", json!({})), reply_after_pause("say")).0.unwrap();
}

#[tokio::test(start_paused = true)]
async fn each_byte_of_a_large_message_is_a_sign_of_life() {
    let (mut server, options) = Server::start();
    let socket = connect(options.with_long_poll_fallback(2 * SECOND));
    let (tell, closed) = std::sync::mpsc::channel();
    socket.on_close(move |end| _ = tell.send(end.clone()));
    let mut client = server.accept().await;
    // The header of a text frame with 1,000 bytes.
    client.0.stream.write_all(&[0x81, 126, 3, 232]).await.unwrap();
    for _ in 0..200 {
        sleep(SECOND).await;
        client.0.stream.write_all(b" ").await.unwrap();
    }
    assert_eq!((socket.state(), closed.try_recv().ok()), (SocketState::Open, None));
}
