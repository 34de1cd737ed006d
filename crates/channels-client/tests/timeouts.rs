//! The timeouts of joins and pushes, and `disconnect`, hold in every state of the connection.

use std::future::pending;
use std::time::Duration;

use serde_json::json;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};
use wingbeat_channels_client::{Channel, CloseCode, PushError, Socket};

use crate::support::{Server, connect, respond};

const BROADCAST: &str = r#"[null,null,"room:1","price",{}]"#;
const SECOND: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug)]
enum State {
    Handshaking,
    /// Every attempt gets a 403.
    Refused,
    /// The server has asked for a delay of one minute.
    WaitingToReconnect,
    /// The server sends nothing.
    Silent,
    /// The server drops each connection when it has read the join.
    Flapping,
    /// The server has sent a Close, and keeps its side open.
    ServerCloses,
}

/// Each state, and how many seconds `disconnect` takes in it if the call comes after 0.7 s, between two attempts.
const STATES: [(State, u64); 6] = [
    (State::Handshaking, 0),
    (State::Refused, 0),
    (State::WaitingToReconnect, 0),
    (State::Silent, 5),
    (State::Flapping, 0),
    (State::ServerCloses, 4),
];

async fn serve(state: State, server: &mut Server) {
    loop {
        match state {
            State::Handshaking => {
                let _stream = server.next_stream().await;
                pending::<()>().await;
            }
            State::Refused => respond(&mut server.next_stream().await, "403 Forbidden", "").await,
            State::WaitingToReconnect => {
                respond(&mut server.next_stream().await, "503 No\r\nRetry-After: 60", "").await;
            }
            State::Flapping => _ = server.accept().await.0.recv().await,
            State::Silent | State::ServerCloses => {
                let mut client = server.accept().await;
                if matches!(state, State::ServerCloses) {
                    client.0.close(1012, "").await;
                }
                pending::<()>().await;
            }
        }
    }
}

/// Runs `calls` on a socket in `state`. Then returns the server.
async fn run(state: State, calls: impl AsyncFnOnce(&Socket, &Channel)) -> (Server, Socket) {
    let (mut server, options) = Server::start();
    let socket = connect(options);
    let room = socket.channel("room:1", json!({}));
    tokio::select! {
        () = serve(state, &mut server) => {}
        done = timeout(100 * SECOND, calls(&socket, &room)) => assert!(done.is_ok(), "{state:?}: it hangs"),
    }
    (server, socket)
}

#[tokio::test(start_paused = true)]
async fn each_join_and_push_ends_at_its_own_timeout() {
    for (state, _) in STATES {
        run(state, async |_, room| {
            let begin = Instant::now();
            // The second call of `join_within` waits for the same join, with a shorter timeout.
            let (first, second) = (room.join_within(3 * SECOND), room.join_within(SECOND));
            let push = room.push_within("say", json!({}), 2 * SECOND);
            let late = async { room.join_within(SECOND / 2).await };
            let results = [
                (second.await, begin.elapsed()),
                (push.await, begin.elapsed()),
                (first.await, begin.elapsed()),
                (late.await, begin.elapsed()),
            ];
            for (half_seconds, (result, elapsed)) in [2, 4, 6, 7].into_iter().zip(results) {
                let is_right = matches!(result, Err(PushError::Timeout | PushError::NotSent(_)))
                    && elapsed.as_millis() / 500 == half_seconds;
                assert!(is_right, "{state:?}: {result:?} after {elapsed:?}, not {half_seconds} half seconds");
            }
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn disconnect_ends_at_its_timeout_and_no_attempt_follows() {
    for (state, seconds) in STATES {
        let (mut server, _socket) = run(state, async |socket, room| {
            let join = room.join();
            sleep(SECOND * 7 / 10).await;
            let begin = Instant::now();
            socket.disconnect().await;
            assert!(matches!(join.await, Err(PushError::Disconnected)), "{state:?}");
            assert_eq!(begin.elapsed().as_secs(), seconds, "{state:?}");
        })
        .await;
        assert!(timeout(200 * SECOND, server.next_stream()).await.is_err(), "{state:?}");
    }
}

/// Drops the last handles, and returns after how many seconds the socket's task has ended.
async fn drop_handles(socket: Socket, room: Channel) -> u64 {
    // The task drops its callbacks when it ends.
    let (alive, ended) = oneshot::channel::<()>();
    socket.on_open(move || assert!(!alive.is_closed()));
    let begin = Instant::now();
    drop((socket, room));
    timeout(1000 * SECOND, ended).await.expect("the task ends").unwrap_err();
    begin.elapsed().as_secs()
}

#[tokio::test(start_paused = true)]
async fn dropping_the_last_handle_takes_as_long_as_disconnect() {
    for (state, seconds) in STATES {
        let (mut server, options) = Server::start();
        let socket = connect(options);
        let room = socket.channel("room:1", json!({}));
        drop(room.join());
        let dropping = async {
            sleep(SECOND * 7 / 10).await;
            drop_handles(socket, room).await
        };
        tokio::select! {
            biased;
            took = dropping => assert_eq!(took, seconds, "{state:?}"),
            () = serve(state, &mut server) => unreachable!(),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn blocked_output_delays_the_end_by_15_s_even_after_the_servers_close() {
    for server_closes in [false, true] {
        let (_server, mut client, socket) = Server::with_client().await;
        let room = socket.channel("room:1", json!({}));
        tokio::join!(room.join(), client.accept_join()).0.unwrap();
        drop(room.push("say", json!({ "text": "x".repeat(2 << 20) })));
        sleep(SECOND / 10).await;
        // The 15 s count from the server's last input.
        if server_closes {
            client.0.close(1012, "").await;
        } else {
            client.send(json!([null, null, "room:1", "news", {}])).await;
        }
        sleep(SECOND).await;
        assert_eq!(drop_handles(socket, room).await, 14, "the server closes: {server_closes}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_channel_still_joins_after_its_caller_has_timed_out() {
    let (mut server, options) = Server::start();
    let room = connect(options).channel("room:1", json!({}));
    let refuse = async { respond(&mut server.next_stream().await, "503 No\r\nRetry-After: 60", "").await };
    assert!(matches!(tokio::join!(room.join(), refuse).0, Err(PushError::NotSent(_))));
    let mut client = server.accept().await;
    assert!(tokio::join!(room.join(), client.accept_join()).0.is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_server_that_only_sends_does_not_hold_a_disconnect_with_another_code_than_1000() {
    let (_server, mut client, socket) = Server::with_client().await;
    let room = socket.channel("room:1", json!({}));
    tokio::join!(room.join(), client.accept_join()).0.unwrap();
    tokio::spawn(async move {
        while client.0.try_send_text(BROADCAST).await.is_ok() {
            sleep(SECOND / 2).await;
        }
    });
    let begin = Instant::now();
    socket.disconnect_with(CloseCode::GOING_AWAY, "").await;
    assert_eq!(begin.elapsed().as_secs(), 5);
}

#[tokio::test(start_paused = true)]
async fn a_slow_server_that_broadcasts_gets_all_pushes_before_a_close_with_1000() {
    for goodbye in ["disconnect", "reconnect", "leave", "drop"] {
        let (_server, mut client, socket) = Server::with_client().await;
        let room = socket.channel("room:1", json!({}));
        tokio::join!(room.join(), client.accept_join()).0.unwrap();
        for number in 0..12 {
            drop(room.push("say", json!(number)));
        }
        let _kept = (goodbye != "drop").then(|| (socket.clone(), room.clone()));
        tokio::spawn(async move {
            if goodbye == "leave" {
                drop(room.leave());
            }
            if goodbye != "drop" {
                let _ = timeout(SECOND / 10, socket.disconnect()).await;
            }
            if goodbye == "reconnect" {
                socket.reconnect();
            }
        });
        for number in 0..12 {
            for _ in 0..15 {
                sleep(SECOND / 5).await;
                // Over TCP, a write to a client that has gone destroys the pushes that the server has not read.
                assert!(client.0.try_send_text(BROADCAST).await.is_ok(), "{goodbye}: gone before push {number}");
            }
            assert_eq!(client.expect("say").await[4], number);
        }
    }
}
