//! Bursts and large messages in both directions, with default limits.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use wingbeat_channels_client::{Channel, ConnectOptions, EventError, Events, PushError, RawEvent, Socket, Transport};

use crate::support::{Client, NEW_SESSION, Server, connect, read_request, respond};

const SECOND: Duration = Duration::from_secs(1);
/// The capacity of the queue of an `Events` stream.
const QUEUE: u64 = 16_384;

async fn joined() -> (Client, Socket, Channel, Events) {
    let (_, mut client, socket) = Server::with_client().await;
    let room = socket.channel("room:1", json!({}));
    let events = room.events();
    tokio::join!(room.join(), client.accept_join()).0.unwrap();
    (client, socket, room, events)
}

/// Sends events whose payloads count from 0.
async fn send_events(client: &mut Client, count: u64) {
    let event = |number| format!(r#"[null,null,"room:1","price",{number}]"#);
    client.0.say(|connection, output| (0..count).for_each(|n| connection.send_text(&event(n), output).unwrap())).await;
}

/// The number of the next event, or how many were lost.
async fn next(events: &mut Events) -> Result<u64, u64> {
    match events.recv().await.unwrap() {
        Ok(RawEvent { payload, .. }) => Ok(payload.parse().unwrap()),
        Err(EventError::Lagged(count)) => Err(count),
        Err(error) => panic!("{error}"),
    }
}

/// Pushes, and returns how many seconds the reply took, which the server sends after `count` events.
async fn push_behind(count: u64, client: &mut Client, room: &Channel) -> u64 {
    let (begin, push) = (Instant::now(), room.push("say", json!({})));
    let said = client.expect("say").await;
    send_events(client, count).await;
    client.reply(&said, "ok", json!({})).await;
    push.await.unwrap();
    begin.elapsed().as_secs()
}

#[tokio::test(start_paused = true)]
async fn a_reader_that_keeps_up_slows_the_server_down_and_loses_nothing() {
    let (mut client, _socket, _room, mut events) = joined().await;
    let (begin, count) = (Instant::now(), 5 * QUEUE);
    let server = async {
        send_events(&mut client, count).await;
        begin.elapsed()
    };
    let reader = async {
        for number in 0..count {
            assert_eq!(next(&mut events).await, Ok(number));
            if number % 200 == 0 {
                sleep(SECOND / 2).await;
            }
        }
    };
    let (took, ()) = tokio::join!(server, reader);
    assert!(took > 60 * SECOND, "the server was done after {took:?}");
}

#[tokio::test(start_paused = true)]
async fn one_burst_delays_no_reply_and_waits_for_any_reader() {
    let (mut client, _socket, room, mut events) = joined().await;
    assert_eq!(push_behind(16_000, &mut client, &room).await, 0);
    for number in 0..16_000 {
        assert_eq!(next(&mut events).await, Ok(number));
    }
}

#[tokio::test(start_paused = true)]
async fn a_reader_that_waits_for_a_reply_delays_the_socket_once_until_it_has_caught_up() {
    let (mut client, _socket, room, mut events) = joined().await;
    for _ in 0..2 {
        assert_eq!(push_behind(QUEUE + 10, &mut client, &room).await, 2);
        assert_eq!([next(&mut events).await, next(&mut events).await], [Err(10), Ok(10)]);
        assert_eq!(push_behind(QUEUE, &mut client, &room).await, 0);
        assert_eq!(next(&mut events).await, Err(QUEUE - 1));
        for number in 0..QUEUE {
            assert_eq!(next(&mut events).await, Ok(number));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_reader_does_not_hold_up_the_socket() {
    let (mut client, _socket, room, mut events) = joined().await;
    tokio::spawn(async move {
        while events.recv().await.is_some() {
            sleep(SECOND / 10).await;
        }
    });
    assert_eq!(push_behind(2 * QUEUE, &mut client, &room).await, 2);
}

#[tokio::test(start_paused = true)]
async fn dropping_a_full_stream_lets_the_socket_go_on() {
    let (mut client, _socket, room, events) = joined().await;
    tokio::spawn(async move {
        sleep(SECOND).await;
        drop(events);
    });
    assert_eq!(push_behind(QUEUE + 10, &mut client, &room).await, 1);
}

#[tokio::test(start_paused = true)]
async fn the_largest_payload_of_a_server_arrives_by_both_transports() {
    // Each of these characters takes two bytes in the message, and four in the response to a poll.
    let payload = "\"".repeat(8 << 20);
    let message = json!([null, null, "room:1", "snapshot", payload]);
    for transport in [Transport::WebSocket, Transport::LongPoll] {
        let (mut server, options) = Server::start();
        let socket = connect(options.with_transport(transport));
        let (tell, mut sizes) = mpsc::unbounded_channel();
        let tell_end = tell.clone();
        socket.on_message(move |message| _ = tell.send(message.payload.parse::<String>().unwrap().len()));
        socket.on_close(move |_| _ = tell_end.send(0));
        if transport == Transport::WebSocket {
            server.accept().await.send(message.clone()).await;
        } else {
            let mut stream = server.next_stream().await;
            respond(&mut stream, "200 OK", NEW_SESSION).await;
            let body = json!({ "status": 200, "messages": [message.to_string()] });
            respond(&mut stream, "200 OK", &body.to_string()).await;
        }
        assert_eq!(sizes.recv().await, Some(payload.len()), "{transport:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_full_buffer_is_sent_in_order_with_the_largest_push_in_it() {
    let (_server, mut client, socket) = Server::with_client().await;
    let room = socket.channel("room:1", json!({}));
    room.join();
    let payloads: Vec<Value> =
        (0..100).map(|n| if n == 50 { "x".repeat(9_999_900).into() } else { n.into() }).collect();
    for payload in &payloads {
        room.push("say", payload);
    }
    client.accept_join().await;
    for payload in &payloads {
        assert!(client.expect("say").await[4] == *payload);
    }
}

/// Pushes 9 MB, and calls `serve` as the server every five seconds. Returns the seconds until the push is lost or times
/// out.
async fn patience_with(mut serve: impl AsyncFnMut(&mut Client)) -> u64 {
    let (mut server, options) = Server::start();
    let socket = connect(options.with_connect(ConnectOptions::default()));
    let mut client = server.accept().await;
    let room = socket.channel("room:1", json!({}));
    tokio::join!(room.join(), client.accept_join()).0.unwrap();
    let (begin, push) = (Instant::now(), room.push_within("say", "x".repeat(9_000_000), 300 * SECOND));
    let serving = async {
        loop {
            sleep(5 * SECOND).await;
            serve(&mut client).await;
        }
    };
    tokio::select! {
        biased;
        answer = push => assert!(matches!(answer, Err(PushError::Lost | PushError::Timeout))),
        () = serving => {}
    }
    begin.elapsed().as_secs()
}

#[tokio::test(start_paused = true)]
async fn a_heartbeat_may_wait_behind_pushes_while_the_server_sends_or_reads() {
    let sends = async |client: &mut Client| client.send(json!([null, null, "room:1", "news", {}])).await;
    let reads = async |client: &mut Client| _ = client.0.stream.read(&mut [0; 1000]).await;
    assert_eq!(
        [patience_with(sends).await, patience_with(reads).await, patience_with(async |_| {}).await],
        [300, 300, 60]
    );
}

#[tokio::test(start_paused = true)]
async fn output_that_never_had_to_wait_is_no_sign_of_life() {
    let (_client, _socket, room, _) = joined().await;
    let begin = Instant::now();
    while begin.elapsed() < 300 * SECOND
        && matches!(room.push_within("say", 1, 7 * SECOND).await, Err(PushError::Timeout))
    {}
    // The first timeout starts a probe of 30 s.
    assert_eq!(begin.elapsed().as_secs(), 37);
}

#[tokio::test(start_paused = true)]
async fn a_message_that_is_too_big_for_long_poll_closes_with_1009() {
    for (bytes, code) in [(8_000_000, 1009), (7_999_000, 1011)] {
        let (mut server, options) = Server::start();
        let socket = connect(options.with_transport(Transport::LongPoll));
        let (tell, mut codes) = mpsc::unbounded_channel();
        socket.on_close(move |end| _ = tell.send(end.code.value()));
        let mut polls = server.next_stream().await;
        respond(&mut polls, "200 OK", NEW_SESSION).await;
        read_request(&mut polls).await;
        let room = socket.channel("room:1", json!({ "text": "x".repeat(bytes) }));
        room.join();
        let mut post = server.next_stream().await;
        post.read_exact(&mut [0; 1000]).await.unwrap();
        post.write_all(b"HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n").await.unwrap();
        assert_eq!(codes.recv().await, Some(code));
    }
}
