//! A join that times out starts a short test of the connection, and a push a long one.

use std::time::Duration;

use serde_json::json;
use tokio::io::AsyncWriteExt as _;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use wingbeat_channels_client::{Socket, Transport};

use crate::support::{NEW_SESSION, Server, connect, read_request, respond};

const SECOND: Duration = Duration::from_secs(1);

/// The seconds until the socket gives up its connection.
async fn patience(socket: &Socket) -> u64 {
    let (begin, (tell, mut closed)) = (Instant::now(), mpsc::unbounded_channel());
    socket.on_close(move |_| _ = tell.send(()));
    closed.recv().await;
    begin.elapsed().as_secs()
}

#[tokio::test(start_paused = true)]
async fn a_silent_server_gets_3_s_and_more_if_the_link_may_be_slow() {
    for (bytes, heartbeat_timeout, seconds) in [(0, 30, 13), (40_000, 30, 23), (500_000, 30, 60), (0, 100, 20)] {
        let (mut server, options) = Server::start();
        let socket = connect(options.with_heartbeat(30 * SECOND, heartbeat_timeout * SECOND));
        let (mut client, room) = (server.accept().await, socket.channel("room:1", json!({})));
        tokio::join!(room.join(), client.accept_join()).0.unwrap();
        room.push("say", "x".repeat(bytes));
        let other = socket.channel("room:2", json!({}));
        other.join();
        assert_eq!(patience(&socket).await, seconds, "{bytes} bytes");
    }
}

#[tokio::test(start_paused = true)]
async fn a_reply_confirms_the_output_before_its_push_and_no_later_output() {
    for (answered, seconds) in [(2, 13), (1, 23)] {
        let (_server, mut client, socket) = Server::with_client().await;
        let room = socket.channel("room:1", json!({}));
        tokio::join!(room.join(), client.accept_join()).0.unwrap();
        let mut pushes = Vec::new();
        for _ in 0..3 {
            room.push("draw", "x".repeat(40_000));
            pushes.push(client.expect("draw").await);
        }
        client.reply(&pushes[answered], "ok", json!({})).await;
        room.leave();
        assert_eq!(patience(&socket).await, seconds);
    }
}

#[tokio::test(start_paused = true)]
async fn a_push_without_a_reply_leaves_the_server_the_full_timeout_of_a_heartbeat() {
    let (_server, mut client, socket) = Server::with_client().await;
    let room = socket.channel("room:1", json!({}));
    tokio::join!(room.join(), client.accept_join()).0.unwrap();
    room.push("typing", json!({}));
    assert_eq!(patience(&socket).await, 40);
}

#[tokio::test(start_paused = true)]
async fn a_large_message_on_a_slow_link_outlasts_all_timeouts() {
    let (_server, mut client, socket) = Server::with_client().await;
    let room = socket.channel("room:1", json!({}));
    room.join();
    let download = async {
        client.0.stream.write_all(&[0x81, 126, 0xFF, 0xFF]).await.unwrap();
        for _ in 0..100 {
            sleep(2 * SECOND).await;
            client.0.stream.write_all(&[b' '; 500]).await.unwrap();
        }
    };
    tokio::select! {
        seconds = patience(&socket) => panic!("the client gave up after {seconds} s"),
        () = download => {}
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_probe_has_failed_the_next_connection_gets_the_full_time() {
    let (mut server, _silent, socket) = Server::with_client().await;
    let room = socket.channel("room:1", json!({}));
    room.join();
    assert_eq!(patience(&socket).await, 13);
    let _also_silent = server.accept().await;
    assert_eq!(patience(&socket).await, 60);
    // The reply to a regular heartbeat allows probes again.
    let mut client = server.accept().await;
    client.accept_join().await;
    let heartbeat = client.expect("heartbeat").await;
    client.reply(&heartbeat, "ok", json!({})).await;
    room.leave();
    assert_eq!(patience(&socket).await, 13);
}

#[tokio::test(start_paused = true)]
async fn pushes_that_get_no_reply_by_design_cause_few_probes() {
    let (_server, mut client, socket) = Server::with_client().await;
    let room = socket.channel("room:1", json!({}));
    tokio::join!(room.join(), client.accept_join()).0.unwrap();
    let mut probes = 0;
    for _ in 0..200 {
        room.push("typing", json!({}));
        let mut message = client.recv().await;
        while message[3] == "heartbeat" {
            probes += 1;
            client.reply(&message, "ok", json!({})).await;
            message = client.recv().await;
        }
        sleep(SECOND / 10).await;
    }
    assert_eq!(probes, 4);
}

#[tokio::test(start_paused = true)]
async fn long_poll_is_tested_too_and_a_part_of_a_response_is_a_sign_of_life() {
    // The join times out after 10 s, and again after 21 s.
    for (parts, seconds) in [(0, 13), (15, 24)] {
        let (mut server, options) = Server::start();
        let socket = connect(options.with_transport(Transport::LongPoll));
        let mut polls = server.next_stream().await;
        respond(&mut polls, "200 OK", NEW_SESSION).await;
        read_request(&mut polls).await;
        let room = socket.channel("room:1", json!({}));
        room.join();
        let mut posts = server.next_stream().await;
        let serve_posts = async {
            loop {
                respond(&mut posts, "200 OK", r#"{"status":200}"#).await;
            }
        };
        let serve_poll = async {
            polls.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 1000\r\n\r\n").await.unwrap();
            for _ in 0..parts {
                sleep(SECOND).await;
                polls.write_all(b" ").await.unwrap();
            }
            std::future::pending::<()>().await;
        };
        tokio::select! {
            biased;
            waited = patience(&socket) => assert_eq!(waited, seconds),
            _ = async { tokio::join!(serve_posts, serve_poll) } => {}
        }
    }
}
