//! Tests the client with a full send buffer.

use std::assert_matches;
use std::time::Duration;

use futures_util::future::OptionFuture;
use serde_json::json;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use wingbeat_channels_client::{Channel, ChannelState, PushError, Socket};

use crate::support::{Client, Server, connect};

const SECOND: Duration = Duration::from_secs(1);

async fn joined(max_bytes: usize) -> (Client, Socket, Channel) {
    let (mut server, options) = Server::start();
    let socket = connect(options.with_max_buffered(100, max_bytes));
    let (mut client, room) = (server.accept().await, socket.channel("room:1", json!({})));
    tokio::join!(room.join(), client.accept_join()).0.unwrap();
    (client, socket, room)
}

#[tokio::test(start_paused = true)]
async fn earlier_pushes_get_their_replies_and_later_ones_are_refused_until_the_channel_joins_again() {
    // Without a pause between the pushes, the socket's inbox fills first. With a pause, the output of the connection
    // does.
    for (max_bytes, pause) in [(16 << 20, None), (16 << 20, Some(SECOND / 100)), (13 << 20, None)] {
        let (mut client, _socket, room) = joined(max_bytes).await;
        let (tell, mut errors) = mpsc::unbounded_channel();
        room.on_error(move |error| _ = tell.send(error.to_string()));
        let mut pushes = Vec::new();
        for _ in 0..3 {
            pushes.push(room.push("large", "x".repeat(6_000_000)));
            OptionFuture::from(pause.map(sleep)).await;
        }
        assert!(matches!(pushes.pop().unwrap().await, Err(PushError::BufferFull)));
        for push in pushes {
            let large = client.expect("large").await;
            assert!(matches!(room.push("later", json!({})).await, Err(PushError::BufferFull)));
            assert_eq!(room.state(), ChannelState::Joined);
            client.reply(&large, "ok", json!({})).await;
            push.await.unwrap();
        }
        let begin = Instant::now();
        room.push("again", json!({}));
        client.accept_join().await;
        client.send(json!(["1", "1", "room:1", "phx_close", {}])).await;
        client.expect("again").await;
        assert_eq!(begin.elapsed(), Duration::ZERO);
        assert!(errors.recv().await.unwrap().starts_with("a push was refused"));
    }
}

#[tokio::test(start_paused = true)]
async fn pushes_that_waited_for_the_join_do_not_overtake_a_refused_one() {
    let (mut client, socket, _room) = joined(1000).await;
    let room = socket.channel("room:2", json!({}));
    room.join();
    let mut pushes = Vec::new();
    for bytes in [600, 600, 1] {
        pushes.push(room.push("say", "x".repeat(bytes)));
        sleep(SECOND).await;
    }
    client.accept_join().await;
    let first = client.expect("say").await;
    client.reply(&first, "ok", json!({})).await;
    let answers = futures_util::future::join_all(pushes).await;
    assert_matches!(answers[..], [Ok(_), Err(PushError::BufferFull), Err(PushError::BufferFull)]);
    client.expect("phx_join").await;
}

#[tokio::test(start_paused = true)]
async fn the_old_channel_is_left_if_the_new_join_fails_or_is_given_up() {
    for is_refused in [true, false] {
        let (mut client, _socket, room) = joined(1000).await;
        room.push("sent", "x".repeat(600));
        room.push("refused", "x".repeat(600));
        let sent = client.expect("sent").await;
        client.reply(&sent, "ok", json!({})).await;
        let join = client.expect("phx_join").await;
        if is_refused {
            client.reply(&join, "error", json!({ "reason": "rate_limited" })).await;
        } else {
            room.leave();
        }
        assert_eq!(client.expect("phx_leave").await[0], sent[0]);
    }
}

#[tokio::test(start_paused = true)]
async fn leaves_joins_and_renewals_are_sent_although_the_buffer_is_full() {
    let (mut client, socket, room) = joined(1000).await;
    room.push("large", "x".repeat(2 << 20));
    sleep(SECOND).await;
    assert!(matches!(room.push("refused", json!({})).await, Err(PushError::BufferFull)));
    room.leave();
    let other = socket.channel("room:2", json!({}));
    other.join();
    sleep(SECOND).await;
    client.send(json!([null, null, "phoenix", "phx_expiring", {}])).await;
    sleep(SECOND).await;
    for event in ["large", "phx_leave", "phx_join", "reauth"] {
        client.expect(event).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_asks_for_renewals_and_reads_none_loses_the_connection() {
    let (mut server, options) = Server::start();
    let token = || std::future::ready(Ok::<_, String>("x".repeat(1 << 20)));
    let is_first = std::sync::atomic::AtomicBool::new(true);
    let socket = connect(options.with_max_buffered(100, 1000).with_auth_token_from(move || {
        let is_first = is_first.swap(false, std::sync::atomic::Ordering::Relaxed);
        if is_first { std::future::ready(Ok("short".into())) } else { token() }
    }));
    let (tell, mut ends) = mpsc::unbounded_channel();
    socket.on_close(move |end| _ = tell.send(end.reason.clone()));
    let mut client = server.accept().await;
    for _ in 0..20 {
        client.send(json!([null, null, "phoenix", "phx_expiring", {}])).await;
        sleep(SECOND / 100).await;
        if let Ok(reason) = ends.try_recv() {
            return assert_eq!(reason, "the server does not read");
        }
    }
    panic!("the connection is still open");
}
