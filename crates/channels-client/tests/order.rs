//! A push between a join and a leave or a disconnect is sent.

use std::time::Duration;

use serde_json::json;
use tokio::io::AsyncWriteExt as _;
use tokio::time::{Instant, sleep};
use wingbeat_channels_client::{Channel, Push, PushError, Socket, Transport};
use wingbeat_websocket::Received;

use crate::support::{NEW_SESSION, Server, connect, read_request, respond};

const SECOND: Duration = Duration::from_secs(1);

/// Joins with a payload function that takes `delay` to return, and sends one push.
fn notify(socket: &Socket, delay: Duration) -> (Channel, Push) {
    let room = socket.channel_with("room:1", move || async move {
        sleep(delay).await;
        Ok::<_, String>(json!({}))
    });
    room.join();
    let push = room.push("notice", json!({}));
    (room, push)
}

#[tokio::test(start_paused = true)]
async fn pushes_go_before_the_leave_and_before_the_next_join_of_their_topic() {
    let (mut server, options) = Server::start();
    let socket = connect(options);
    // The first payload is the slowest, and there is no connection yet.
    notify(&socket, 2 * SECOND).0.leave();
    drop(notify(&socket, SECOND));
    let _last = notify(&socket, Duration::ZERO);
    let mut client = server.accept().await;
    for event in ["phx_join", "notice", "phx_leave", "phx_join", "notice", "phx_leave"] {
        client.expect(event).await;
    }
    client.accept_join().await;
    client.expect("notice").await;
}

#[tokio::test(start_paused = true)]
async fn a_push_goes_before_the_leave_while_the_join_has_no_reply() {
    let (_server, mut client, socket) = Server::with_client().await;
    let (room, push) = notify(&socket, Duration::ZERO);
    client.expect("phx_join").await;
    let left = room.leave();
    for event in ["notice", "phx_leave"] {
        let message = client.expect(event).await;
        client.reply(&message, "ok", json!({})).await;
    }
    push.await.unwrap();
    left.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_connection_stays_until_the_join_of_a_push_is_answered() {
    for is_dropped in [false, true] {
        let (mut server, options) = Server::start();
        let socket = connect(options);
        let (room, _) = notify(&socket, SECOND);
        tokio::spawn(async move {
            if !is_dropped {
                socket.disconnect().await;
            }
            drop(room);
        });
        let mut client = server.accept().await;
        let join = client.expect("phx_join").await;
        if is_dropped {
            client.expect("notice").await;
            client.expect("phx_leave").await;
        }
        assert!(tokio::time::timeout(SECOND, client.0.recv()).await.is_err());
        let begin = Instant::now();
        client.reply(&join, "ok", json!({})).await;
        if !is_dropped {
            client.expect("notice").await;
        }
        assert!(matches!(client.0.recv().await, Some(Received::Close(_))));
        assert_eq!(begin.elapsed(), Duration::ZERO);
    }
}

#[tokio::test(start_paused = true)]
async fn a_leave_and_a_disconnect_wait_only_for_the_running_attempt() {
    let (server, options) = Server::start();
    drop(server);
    let (socket, begin) = (
        connect(options.with_params_from(|| async {
            sleep(SECOND).await;
            Ok::<_, String>(json!({}))
        })),
        Instant::now(),
    );
    let (room, push) = notify(&socket, Duration::ZERO);
    let (left, ()) = tokio::join!(room.leave(), socket.disconnect());
    assert!(left.is_ok() && matches!(push.await, Err(PushError::Closed)));
    assert_eq!(begin.elapsed().as_secs(), 1);
}

#[tokio::test(start_paused = true)]
async fn long_poll_goes_on_polling_until_its_last_post_is_answered() {
    let (mut server, options) = Server::start();
    let socket = connect(options.with_transport(Transport::LongPoll));
    let mut polls = server.next_stream().await;
    respond(&mut polls, "200 OK", NEW_SESSION).await;
    read_request(&mut polls).await;
    let room = socket.channel("room:1", json!({}));
    room.join();
    let mut posts = server.next_stream().await;
    let disconnecting = tokio::spawn(async move { socket.disconnect().await });
    sleep(SECOND).await;
    polls.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 14\r\n\r\n{\"status\":204}").await.unwrap();
    respond(&mut polls, "200 OK", r#"{"status":500}"#).await;
    sleep(SECOND).await;
    assert!(!disconnecting.is_finished(), "a failed poll does not cancel the POST");
    let begin = Instant::now();
    respond(&mut posts, "200 OK", r#"{"status":200}"#).await;
    disconnecting.await.unwrap();
    assert_eq!(begin.elapsed(), Duration::ZERO);
}
