//! Tests that a socket follows its user, with a paused clock. The browser client has the same tests in `user.test.js`.
//! A token is its user's name.

use std::assert_matches;
use std::convert::Infallible;
use std::future::ready;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{sleep, timeout};
use wingbeat_channels_client::{HistoryOptions, PushError, Socket};

use crate::support::{Client, Server, connect};

const REFUSALS: &str = include_str!("../../../js/tests/refusals.json");

/// A connected application, whose function gives some tokens in turn. It needs 5 s for the token `late`.
struct Application {
    socket: Socket,
    /// The argument of each call.
    calls: Arc<Mutex<Vec<bool>>>,
    /// Each error, and the reason of each close.
    seen: Arc<Mutex<Vec<String>>>,
}

impl Application {
    async fn log_in(tokens: &'static [&str]) -> (Self, Server, Client) {
        let (mut server, options) = Server::start();
        let calls = Arc::new(Mutex::new(Vec::new()));
        let noted = calls.clone();
        let socket = connect(options.with_cached_params_from(move |skip_cache| {
            let mut calls = noted.lock().unwrap();
            let token = tokens[calls.len() % tokens.len()];
            calls.push(skip_cache);
            async move {
                if token == "late" {
                    sleep(Duration::from_secs(5)).await;
                }
                Ok::<_, Infallible>(json!({ "token": token }))
            }
        }));
        let seen = Arc::new(Mutex::new(Vec::new()));
        let errors = seen.clone();
        socket.on_error(move |error| errors.lock().unwrap().push(error.to_string()));
        let closes = seen.clone();
        socket.on_close(move |end| closes.lock().unwrap().push(end.reason.clone()));
        let client = server.accept().await;
        socket.opened().await;
        (Self { socket, calls, seen }, server, client)
    }

    fn calls(&self) -> Vec<bool> {
        self.calls.lock().unwrap().clone()
    }

    fn seen(&self) -> Vec<String> {
        self.seen.lock().unwrap().clone()
    }
}

fn refusal(name: &str) -> Value {
    serde_json::from_str::<Value>(REFUSALS).unwrap()[name].take()
}

async fn refuse(client: &mut Client, event: &str, name: &str) {
    let message = client.expect(event).await;
    client.reply(&message, "error", refusal(name)).await;
}

async fn renew(client: &mut Client) {
    let reauth = client.expect("reauth").await;
    client.reply(&reauth, "ok", json!({})).await;
}

async fn ask(client: &mut Client, expires_in_ms: u64) {
    client.send(json!([null, null, "phoenix", "phx_expiring", { "expires_in_ms": expires_in_ms }])).await;
}

#[tokio::test(start_paused = true)]
async fn a_refused_join_leads_to_a_connection_as_the_next_user_and_reports_no_error() {
    let (application, mut server, mut bob) = Application::log_in(&["bob", "cleo", "cleo"]).await;
    let inbox = application.socket.channel("inbox:cleo", json!({}));
    let script = async {
        refuse(&mut bob, "phx_join", "no right").await;
        refuse(&mut bob, "reauth", "other user").await;
        let mut cleo = server.accept().await;
        cleo.accept_join().await;
        cleo
    };
    let (joined, _cleo) = tokio::join!(inbox.join(), script);
    joined.unwrap();
    assert_eq!(application.calls(), [false, true, true]);
    assert_eq!(application.seen(), ["user changed"]);
}

#[tokio::test(start_paused = true)]
async fn the_pushes_of_the_former_user_fail_and_are_never_sent_for_the_next_user() {
    let (application, mut server, mut bob) = Application::log_in(&["bob", "cleo", "cleo"]).await;
    let channel = application.socket.channel("room:1", json!({}));
    let (_, (join_ref, _)) = tokio::join!(channel.join(), bob.accept_join());
    bob.send(json!([join_ref, join_ref, "room:1", "phx_error", {}])).await;
    sleep(Duration::from_millis(1)).await;
    let (buffered, renewed, ()) = tokio::join!(
        channel.push("buffered", json!({})),
        application.socket.reauth(),
        refuse(&mut bob, "reauth", "other user")
    );
    assert_matches!(buffered, Err(PushError::UserChanged));
    assert_matches!(renewed, Err(PushError::UserChanged));
    let script = async {
        let mut cleo = server.accept().await;
        cleo.accept_join().await;
        cleo.expect("new").await;
    };
    let _ = tokio::join!(channel.push("new", json!({})), script);
}

#[tokio::test(start_paused = true)]
async fn after_a_logout_that_leaves_and_disconnects_the_next_user_connects_without_the_pushes_of_the_former_user() {
    let (application, mut server, mut bob) = Application::log_in(&["bob", "cleo"]).await;
    let socket = &application.socket;
    let channel = socket.channel("room:1", json!({}));
    tokio::join!(channel.join(), bob.accept_join()).0.unwrap();
    drop(bob);
    socket.disconnect().await;
    let buffered = channel.push("buffered", json!({}));
    channel.leave().await.unwrap();
    socket.reauth().await.unwrap_err();
    socket.reconnect();
    server.accept().await.expect("heartbeat").await;
    let buffered = buffered.await;
    assert_matches!(buffered, Err(PushError::Closed));
    assert_eq!(application.calls(), [false, true]);
}

#[tokio::test(start_paused = true)]
async fn a_channel_joins_again_with_a_fresh_token_at_its_position_in_the_history() {
    let (application, mut server, mut bob) = Application::log_in(&["bob", "cleo", "cleo"]).await;
    let payload = |skip_cache: bool| ready(Ok::<_, Infallible>(json!({ "skip_cache": skip_cache })));
    let channel = application.socket.channel_with_cached("doc:1", payload).with_history(HistoryOptions::default());
    let (_, (join_ref, _)) = tokio::join!(channel.join(), bob.accept_join());
    bob.send(json!([join_ref, null, "doc:1", "phx_history", { "state": "new", "at": "@1" }])).await;
    ask(&mut bob, 150_000).await;
    refuse(&mut bob, "reauth", "other user").await;
    refuse(&mut bob, "reauth", "other user").await;
    let (_, payload) = server.accept().await.accept_join().await;
    assert_eq!(payload, json!({ "skip_cache": true, "phx_history": { "at": "@1" } }));
}

#[tokio::test(start_paused = true)]
async fn a_cached_token_of_another_user_changes_nothing_unless_a_fresh_one_confirms_it() {
    let (application, _server, mut cleo) = Application::log_in(&["cleo", "cleo", "bob", "cleo"]).await;
    tokio::join!(application.socket.reauth(), renew(&mut cleo)).0.unwrap();
    ask(&mut cleo, 150_000).await;
    refuse(&mut cleo, "reauth", "other user").await;
    renew(&mut cleo).await;
    cleo.expect("heartbeat").await;
    assert_eq!(application.calls(), [false, true, false, true]);
    assert_eq!(application.seen(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_late_token_of_another_user_changes_nothing() {
    let (application, _server, mut cleo) = Application::log_in(&["cleo", "late", "cleo"]).await;
    ask(&mut cleo, 1000).await;
    sleep(Duration::from_secs(1)).await;
    ask(&mut cleo, 1000).await;
    renew(&mut cleo).await;
    refuse(&mut cleo, "reauth", "other user").await;
    cleo.expect("heartbeat").await;
    assert_eq!(application.calls(), [false, true, true]);
    assert_eq!(application.seen(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_cached_token_does_not_take_the_place_of_the_newest_one() {
    let (application, _server, mut bob) = Application::log_in(&["bob", "cleo", "bob", "cleo"]).await;
    let script = async {
        let reauth = bob.expect("reauth").await;
        ask(&mut bob, 150_000).await;
        sleep(Duration::from_secs(1)).await;
        bob.reply(&reauth, "error", refusal("other user")).await;
    };
    let (renewed, ()) = tokio::join!(application.socket.reauth(), script);
    assert_matches!(renewed, Err(PushError::UserChanged));
}

#[tokio::test(start_paused = true)]
async fn an_invalid_token_and_credentials_without_an_id_keep_the_connection() {
    for refusal in [refusal("expired"), json!({ "reason": "reauth needs credentials with the id of this socket" })] {
        let (application, _server, mut bob) = Application::log_in(&["bob", "cleo"]).await;
        ask(&mut bob, 1000).await;
        let reauth = bob.expect("reauth").await;
        bob.reply(&reauth, "error", refusal).await;
        bob.expect("heartbeat").await;
        let seen = application.seen();
        assert_matches!(&seen[..], [error] if error.starts_with("cannot renew the socket"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_function_that_alternates_between_two_users_gets_the_growing_delays_of_a_failing_connection() {
    let (application, mut server, mut client) = Application::log_in(&["bob", "cleo"]).await;
    // A new channel has no pause yet, so its refusal causes a renewal at once.
    let mount = || {
        let inbox = application.socket.channel("inbox:cleo", json!({}));
        tokio::spawn(async move { inbox.join().await });
    };
    mount();
    let mut connections = 1;
    let script = async {
        while connections <= 1000 {
            let message = client.recv().await;
            let is_renewal = message[3] == "reauth";
            client.reply(&message, "error", refusal(if is_renewal { "other user" } else { "no right" })).await;
            if is_renewal {
                client = server.accept().await;
                connections += 1;
                mount();
            }
        }
    };
    let _ = timeout(Duration::from_mins(10), script).await;
    assert!((2..=600 / 4).contains(&connections), "{connections} connections");
}
