//! When the client stops waiting, and when it comes back: pauses of the process, slow links, attempts that hang, and
//! `Retry-After`.

mod support;

use std::future::pending;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use support::{Server, connect};
use tokio::io::{AsyncWriteExt as _, DuplexStream};
use tokio::sync::mpsc;
use tokio::time::{Instant, advance, sleep, timeout};
use wingbeat_channels_client::{SocketState, Transport};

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

/// A function that never returns. It reports each call.
fn hanging<T>(calls: &mpsc::UnboundedSender<()>) -> impl Fn() -> std::future::Pending<io::Result<T>> + use<T> {
    let calls = calls.clone();
    move || {
        let _ = calls.send(());
        pending()
    }
}

#[tokio::test(start_paused = true)]
async fn a_function_that_never_returns_fails_the_attempt_and_the_next_one_follows() {
    for transport in [Transport::WebSocket, Transport::LongPoll] {
        for function in ["params", "token", "dialer"] {
            let (called, mut calls) = mpsc::unbounded_channel();
            let options = Server::start().1.with_transport(transport);
            let socket = connect(match function {
                "params" => options.with_params_from(hanging(&called)),
                "token" => options.with_auth_token_from(hanging(&called)),
                _ => options.with_dialer(hanging::<DuplexStream>(&called)),
            });
            let (tell, mut errors) = mpsc::unbounded_channel();
            socket.on_error(move |error| _ = tell.send(error.to_string()));
            calls.recv().await;
            let begin = Instant::now();
            timeout(600 * SECOND, calls.recv()).await.expect("a second attempt");
            assert_eq!(begin.elapsed().as_secs(), 20, "{transport:?} {function}");
            assert!(errors.recv().await.unwrap().ends_with("within 20s"));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_does_not_answer_the_first_request_gets_another_attempt() {
    for (transport, seconds) in [(Transport::WebSocket, 10), (Transport::LongPoll, 20)] {
        let (mut server, options) = Server::start();
        let _socket = connect(options.with_transport(transport));
        let (_silent, begin) = (server.next_stream().await, Instant::now());
        timeout(600 * SECOND, server.next_stream()).await.expect("a second attempt");
        assert_eq!(begin.elapsed().as_secs(), seconds);
    }
}

#[tokio::test(start_paused = true)]
async fn calls_for_a_join_payload_that_never_return_do_not_pile_up() {
    let (_server, _client, socket) = Server::with_client().await;
    let calls = Arc::new(());
    let counted = Arc::downgrade(&calls);
    let room = socket.channel_with("room:1", move || {
        let call = counted.upgrade();
        async move {
            let _call = call;
            pending::<io::Result<Value>>().await
        }
    });
    room.join();
    sleep(50 * SECOND).await;
    assert_eq!(Arc::strong_count(&calls) - 1, 1);
}
