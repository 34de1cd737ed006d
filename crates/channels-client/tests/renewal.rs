//! Tests that the client renews a socket when the server asks, with a paused clock.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use serde_json::json;
use tokio::sync::mpsc::unbounded_channel;
use tokio::time::sleep;
use wingbeat_channels_client::SocketError;

use crate::support::{Client, Server, connect};

async fn ask(client: &mut Client, topic: &str) {
    client.send(json!([null, null, topic, "phx_expiring", { "expires_in_ms": 1000 }])).await;
}

#[tokio::test(start_paused = true)]
async fn the_client_sends_fresh_credentials_each_time_the_server_asks() {
    let ((mut server, options), calls) = (Server::start(), AtomicU32::new(0));
    let token = move || std::future::ready(Ok::<_, String>(format!("t{}", calls.fetch_add(1, Ordering::Relaxed))));
    let _socket = connect(options.with_params(json!({ "user": { "id": 7 } })).with_auth_token_from(token));
    let mut client = server.accept().await;
    for token in ["t1", "t2"] {
        ask(&mut client, "phoenix").await;
        let reauth = client.expect("reauth").await;
        assert_eq!((&reauth[0], &reauth[2]), (&json!(null), &json!("phoenix")));
        assert_eq!(reauth[4], json!({ "auth_query": "user%5Bid%5D=7&vsn=2.0.0", "auth_token": token }));
        client.reply(&reauth, "error", json!({ "reason": "banned" })).await;
    }
    ask(&mut client, "room:1").await;
    client.expect("heartbeat").await;
}

#[tokio::test(start_paused = true)]
async fn a_function_that_fails_or_hangs_ends_neither_the_connection_nor_later_renewals() {
    let ((mut server, options), calls) = (Server::start(), AtomicU32::new(0));
    let socket = connect(options.with_params_from(move || {
        let call = calls.fetch_add(1, Ordering::Relaxed);
        async move {
            match call {
                1 => Err("no network"),
                2 => panic!("asked for"),
                3 => std::future::pending().await,
                _ => Ok(json!({ "call": call })),
            }
        }
    }));
    let (report, mut errors) = unbounded_channel();
    socket.on_error(move |error| report.send(matches!(error, SocketError::Params(_))).unwrap());
    let mut client = server.accept().await;
    for _ in 1..=3 {
        ask(&mut client, "phoenix").await;
        assert_eq!(errors.recv().await, Some(true));
    }
    ask(&mut client, "phoenix").await;
    assert_eq!(client.expect("reauth").await[4]["auth_query"], "call=4&vsn=2.0.0");
}

#[tokio::test(start_paused = true)]
async fn a_refused_renewal_is_reported_and_an_accepted_one_is_not() {
    let (_server, mut client, socket) = Server::with_client().await;
    let (report, mut errors) = unbounded_channel();
    socket.on_error(move |error| match error {
        SocketError::Reauth(error) => report.send(error.reason()).unwrap(),
        _ => report.send(None).unwrap(),
    });
    for (status, response) in [("ok", json!({ "expires_in_ms": 5000 })), ("error", json!({ "reason": "banned" }))] {
        ask(&mut client, "phoenix").await;
        let reauth = client.expect("reauth").await;
        client.reply(&reauth, status, response).await;
    }
    client.expect("heartbeat").await;
    assert_eq!(errors.try_recv().unwrap().as_deref(), Some("banned"));
    assert!(errors.is_empty());
}

#[tokio::test(start_paused = true)]
async fn up_to_four_calls_run_side_by_side() {
    let ((mut server, options), calls) = (Server::start(), AtomicU32::new(0));
    let _socket = connect(options.with_auth_token_from(move || {
        let call = calls.fetch_add(1, Ordering::Relaxed);
        async move {
            match call {
                0 => {}
                1 => std::future::pending().await,
                _ => sleep(Duration::from_secs(8)).await,
            }
            Ok::<_, String>(format!("t{call}"))
        }
    }));
    let mut client = server.accept().await;
    for _ in 0..6 {
        ask(&mut client, "phoenix").await;
        sleep(Duration::from_secs(1)).await;
    }
    // The call for `t1` hangs, and must not delay the later calls. The later calls are slow, and must not cancel each
    // other.
    for token in ["t2", "t3", "t4"] {
        assert_eq!(client.expect("reauth").await[4]["auth_token"], token);
    }
    client.expect("heartbeat").await;
}

#[tokio::test(start_paused = true)]
async fn credentials_that_come_after_their_connection_has_ended_are_dropped() {
    let ((mut server, options), calls) = (Server::start(), AtomicU32::new(0));
    let _socket = connect(options.with_params_from(move || {
        let seconds = if calls.fetch_add(1, Ordering::Relaxed) == 1 { 5 } else { 0 };
        async move {
            sleep(Duration::from_secs(seconds)).await;
            Ok::<_, String>(json!({}))
        }
    }));
    let mut client = server.accept().await;
    ask(&mut client, "phoenix").await;
    sleep(Duration::from_secs(1)).await;
    drop(client);
    server.accept().await.expect("heartbeat").await;
}
