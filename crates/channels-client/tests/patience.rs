//! Tests the client's timeouts and its delays before reconnecting: with pauses of the process, slow links, attempts
//! that hang, and `Retry-After`.

use std::future::pending;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::{AsyncWriteExt as _, DuplexStream};
use tokio::sync::mpsc;
use tokio::time::{Instant, advance, sleep, timeout};
use wingbeat_channels_client::{SocketState, Transport};

use crate::support::{NEW_SESSION, Server, connect, read_request, respond};

const SECOND: Duration = Duration::from_secs(1);

/// Simulates a pause of the process for ten minutes. The timers then fire before the client reads anything that the
/// server sends next.
async fn pause() {
    advance(600 * SECOND).await;
    sleep(Duration::from_millis(2)).await;
}

#[tokio::test(start_paused = true)]
async fn replies_that_arrived_during_a_pause_are_not_late() {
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
    for (transport, seconds) in [(Transport::WebSocket, 30), (Transport::LongPoll, 20)] {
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

/// The seconds until the client connects again.
async fn absence(server: &mut Server) -> u64 {
    let begin = Instant::now();
    server.next_stream().await;
    begin.elapsed().as_secs()
}

#[tokio::test(start_paused = true)]
async fn a_refused_client_stays_away_as_long_as_retry_after_says() {
    let dated = "503 Busy\r\nDate: Wed, 21 Oct 2015 07:27:00 GMT\r\nRetry-After: Wed, 21 Oct 2015 07:29:00 GMT";
    for (head, body, seconds) in [
        ("429 Too Many\r\nRetry-After: 100", "", 100),
        (dated, "<p>Busy</p>", 120),
        ("403 Forbidden\r\nRetry-After: 60", r#"{"status":403}"#, 60),
        ("503 Busy\r\nRetry-After: 99999999999999999999999", "", 3_600),
        ("503 Busy\r\nRetry-After: soon", "", 0),
        ("503 Busy", "", 0),
    ] {
        for way in ["websocket", "fallback", "long poll"] {
            let (mut server, options) = Server::start();
            let _socket = connect(match way {
                "websocket" => options,
                "fallback" => options.with_long_poll_fallback(2 * SECOND),
                _ => options.with_transport(Transport::LongPoll),
            });
            respond(&mut server.next_stream().await, head, body).await;
            let away = absence(&mut server).await;
            assert!((seconds..=seconds * 3 / 2).contains(&away), "{away} s after {head} by {way}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn retry_after_spreads_clients_and_holds_for_one_attempt_of_the_same_transport() {
    let mut absences = Vec::new();
    for seed in 0..20 {
        let (mut server, options) = Server::start();
        let _socket = connect(options.with_seed(seed).with_long_poll_fallback(2 * SECOND));
        respond(&mut server.next_stream().await, "429 Too Many\r\nRetry-After: 100", "").await;
        let begin = Instant::now();
        let client = server.accept().await;
        absences.push(begin.elapsed().as_secs());
        drop(client);
        assert_eq!(absence(&mut server).await, 0);
    }
    assert!(absences.iter().any(|away| *away < 115) && absences.iter().any(|away| *away > 135), "{absences:?}");
}

#[tokio::test(start_paused = true)]
async fn a_refused_poll_or_batch_and_a_close_can_name_a_time() {
    for refused in ["poll", "batch", "close"] {
        let (mut server, options) = Server::start();
        let socket = connect(if refused == "close" { options } else { options.with_transport(Transport::LongPoll) });
        if refused == "close" {
            server.accept().await.0.close(4429, "retry_after_ms=100000; rate_limited").await;
        } else {
            let mut polls = server.next_stream().await;
            respond(&mut polls, "200 OK", NEW_SESSION).await;
            let refusal = "503 Busy\r\nRetry-After: 100";
            if refused == "poll" {
                respond(&mut polls, refusal, "").await;
            } else {
                read_request(&mut polls).await;
                socket.channel("room:1", json!({})).join();
                respond(&mut server.next_stream().await, refusal, "").await;
                sleep(Duration::from_millis(1)).await;
            }
        }
        let away = absence(&mut server).await;
        assert!((100..=150).contains(&away), "{away} s after a {refused}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_poll_that_gets_403_has_lost_its_session() {
    let (mut server, options) = Server::start();
    let socket = connect(options.with_transport(Transport::LongPoll));
    let (tell, mut ends) = mpsc::unbounded_channel();
    socket.on_close(move |end| _ = tell.send((end.code.value(), end.reason.clone())));
    let mut stream = server.next_stream().await;
    respond(&mut stream, "200 OK", NEW_SESSION).await;
    respond(&mut stream, "200 OK", r#"{"status":403}"#).await;
    assert_eq!(ends.recv().await.unwrap(), (3410, "session_gone".to_owned()));
    assert_eq!(absence(&mut server).await, 0);
}

#[tokio::test(start_paused = true)]
async fn a_long_poll_survives_a_pause_and_a_slow_response() {
    let (mut server, options) = Server::start();
    let socket = connect(options.with_transport(Transport::LongPoll));
    let (tell, mut events) = mpsc::unbounded_channel();
    socket.on_message(move |message| _ = tell.send(message.event.to_string()));
    let mut stream = server.next_stream().await;
    respond(&mut stream, "200 OK", NEW_SESSION).await;
    read_request(&mut stream).await;
    pause().await;
    let body = json!({ "status": 200, "messages": [r#"[null,null,"room:1","news",{}]"#] }).to_string();
    stream.write_all(format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", body.len()).as_bytes()).await.unwrap();
    for byte in body.bytes() {
        sleep(5 * SECOND).await;
        stream.write_all(&[byte]).await.expect("the client still reads");
    }
    assert_eq!(events.recv().await.unwrap(), "news");
}

#[tokio::test(start_paused = true)]
async fn a_poll_without_a_response_is_repeated_on_a_new_connection() {
    let (mut server, options) = Server::start();
    let socket = connect(options.with_transport(Transport::LongPoll));
    let mut first = server.next_stream().await;
    let channel = socket.channel("room:1", json!({}));
    let _joining = channel.join();
    respond(&mut first, "200 OK", NEW_SESSION).await;
    // The poll and the POST with the join have a connection each. After their responses, both connections go silent.
    let mut streams = [first, server.next_stream().await];
    for stream in &mut streams {
        let body = if read_request(stream).await.0.method() == "GET" {
            let joined = r#"["1","1","room:1","phx_reply",{"status":"ok","response":{}}]"#;
            json!({ "status": 200, "cursor": 1, "messages": [joined] }).to_string()
        } else {
            json!({ "status": 200 }).to_string()
        };
        let response = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        stream.write_all(response.as_bytes()).await.unwrap();
    }
    let begun = Instant::now();
    let (repeat, _) = read_request(&mut server.next_stream().await).await;
    assert!(repeat.uri().to_string().contains("&token=t&_wingbeat_cursor=1"), "{repeat:?}");
    assert_eq!(begun.elapsed().as_secs(), 20);
}

#[tokio::test(start_paused = true)]
async fn a_post_has_a_number_and_the_time_that_its_body_needs_on_a_slow_link() {
    let (mut server, options) = Server::start();
    let socket = connect(options.with_transport(Transport::LongPoll));
    let (tell, mut ends) = mpsc::unbounded_channel();
    socket.on_close(move |end| _ = tell.send(end.reason.clone()));
    let mut first = server.next_stream().await;
    let channel = socket.channel("room:1", json!({ "x": "x".repeat(20_000) }));
    let _joining = channel.join();
    respond(&mut first, "200 OK", NEW_SESSION).await;
    let begun = Instant::now();
    let mut streams = [first, server.next_stream().await];
    let mut accepted = Vec::new();
    for stream in &mut streams {
        let (request, _) = read_request(stream).await;
        accepted.push(request.headers()["accept"].to_str().unwrap().to_owned());
        if request.method() == "GET" {
            stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\n").await.unwrap();
        }
    }
    let poll = accepted.iter().position(|accept| accept == "application/json").unwrap();
    assert_eq!(accepted[1 - poll], "application/json; post=1");
    // The server never answers the POST. It sends a byte of its response to the poll, so that the poll does not time
    // out first.
    sleep(15 * SECOND).await;
    streams[poll].write_all(b" ").await.unwrap();
    assert_eq!(ends.recv().await.unwrap(), "a message was not taken");
    assert_eq!(begun.elapsed().as_secs(), 20 + 10);
}

#[tokio::test(start_paused = true)]
async fn a_refused_join_is_repeated_after_the_time_that_the_server_names() {
    let (_server, mut client, socket) = Server::with_client().await;
    let room = socket.channel("room:1", json!({}));
    room.join();
    let join = client.expect("phx_join").await;
    client.reply(&join, "error", json!({ "reason": "rate_limited", "retry_after_ms": 15_000 })).await;
    let begin = Instant::now();
    client.expect("phx_join").await;
    assert!((16..=23).contains(&begin.elapsed().as_secs()), "{:?}", begin.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_slow_or_failing_token_changes_nothing_about_the_transport() {
    for (fails, is_blocked) in [(false, false), (true, false), (true, true)] {
        let ((mut server, options), calls) = (Server::start(), std::sync::atomic::AtomicU32::new(0));
        let _socket = connect(options.with_long_poll_fallback(2 * SECOND).with_auth_token_from(move || {
            let is_odd = calls.fetch_add(1, std::sync::atomic::Ordering::Relaxed) == u32::from(is_blocked);
            async move {
                if is_odd && !fails {
                    sleep(3 * SECOND).await;
                }
                if is_odd && fails { Err("the login service restarts") } else { Ok("token".to_owned()) }
            }
        }));
        if is_blocked {
            drop(server.next_stream().await);
        }
        let mut start = [0; 20];
        tokio::io::AsyncReadExt::read_exact(&mut server.next_stream().await, &mut start).await.unwrap();
        assert_eq!(&start, if is_blocked { b"GET /socket/longpoll" } else { b"GET /socket/websocke" });
    }
}
