//! Tests what follows a `reauth` whose first attempt fails, and the wait for its token, with a paused clock.

use std::assert_matches;
use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::BoxFuture;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};
use wingbeat_channels_client::{PushError, Socket};

use crate::support::{Client, Server, connect};

const SECOND: Duration = Duration::from_secs(1);

/// The argument of each call of a function.
type Calls = Arc<Mutex<Vec<bool>>>;

/// A function that gives `tokens` in turn, and then repeats the last. `fails`, `hangs` and `slow` do as they say.
fn function(tokens: &'static [&str]) -> (impl Fn(bool) -> BoxFuture<'static, Result<Value, &'static str>>, Calls) {
    let calls = Calls::default();
    let noted = calls.clone();
    let function = move |skip_cache| -> BoxFuture<'static, _> {
        let mut calls = noted.lock().unwrap();
        let token = tokens[calls.len().min(tokens.len() - 1)];
        calls.push(skip_cache);
        Box::pin(async move {
            match token {
                "fails" => return Err("the backend is down"),
                "hangs" => pending().await,
                "slow" => sleep(15 * SECOND).await,
                _ => {}
            }
            Ok(json!({ "token": token }))
        })
    };
    (function, calls)
}

async fn log_in(tokens: &'static [&str]) -> (Server, Client, Socket, Calls) {
    let (mut server, options) = Server::start();
    let (function, calls) = function(tokens);
    let socket = connect(options.with_cached_params_from(function));
    let client = server.accept().await;
    socket.opened().await;
    (server, client, socket, calls)
}

async fn answer_reauth(client: &mut Client, token: &str, status: &str, response: Value) {
    let reauth = client.expect("reauth").await;
    assert_eq!(reauth[4]["auth_query"], format!("token={token}&vsn=2.0.0"));
    client.reply(&reauth, status, response).await;
}

#[tokio::test(start_paused = true)]
async fn a_failed_function_is_called_again_and_renewed_waits_for_the_next_user() {
    let (mut server, mut bob, socket, calls) = log_in(&["bob", "fails", "fails", "cleo"]).await;
    socket.renewed().await.unwrap();
    let begin = Instant::now();
    assert!(matches!(socket.reauth().await, Err(PushError::Params(_))));
    assert_eq!(begin.elapsed(), Duration::ZERO);
    let script = async {
        answer_reauth(&mut bob, "cleo", "error", json!({ "other_user": true })).await;
        sleep(SECOND).await;
        server.accept().await
    };
    let ((renewed, elapsed), _cleo) = tokio::join!(async { (socket.renewed().await, begin.elapsed()) }, script);
    renewed.unwrap();
    assert!(elapsed > SECOND, "{elapsed:?}");
    assert_eq!(*calls.lock().unwrap(), [false, true, true, true, true]);
}

#[tokio::test(start_paused = true)]
async fn a_slow_function_is_awaited_and_one_that_hangs_is_called_again() {
    for (tokens, token, seconds) in [(&["bob", "slow", "new"], "slow", 15), (&["bob", "hangs", "new"], "new", 20)] {
        let (_server, mut client, socket, _) = log_in(tokens).await;
        let begin = Instant::now();
        let (first, waited) = tokio::join!(biased; socket.reauth(), socket.renewed());
        assert!(matches!((first, waited), (Err(PushError::Timeout), Err(PushError::Timeout))));
        assert_eq!(begin.elapsed().as_secs(), 10);
        answer_reauth(&mut client, token, "ok", json!({})).await;
        socket.renewed().await.unwrap();
        assert_eq!(begin.elapsed().as_secs(), seconds);
    }
}

#[tokio::test(start_paused = true)]
async fn a_renewal_is_repeated_after_a_temporary_refusal() {
    for (refusal, seconds) in [
        (json!({ "stale": "token" }), 4..=4),
        (json!({ "reason": "token cannot be verified yet", "retry_after_ms": 2000 }), 2..=3),
        (json!({ "reason": "rate_limited", "retry_after_ms": 6000 }), 6..=9),
        (json!({ "reason": "reauth timeout" }), 0..=0),
        (json!({ "reason": "reauth crashed" }), 0..=0),
    ] {
        let (_server, mut client, socket, _) = log_in(&["bob"]).await;
        let begin = Instant::now();
        tokio::join!(socket.reauth(), answer_reauth(&mut client, "bob", "error", refusal.clone())).0.unwrap_err();
        tokio::join!(socket.renewed(), answer_reauth(&mut client, "bob", "ok", json!({}))).0.unwrap();
        assert!(seconds.contains(&begin.elapsed().as_secs()), "{refusal}: {:?}", begin.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn renewed_fails_with_a_final_refusal_until_the_next_reauth() {
    for (tokens, refusal, count) in [
        (&["bob", "bob"], json!({ "reason": "banned" }), 1),
        (&["bob", "cleo"], json!({ "reason": "unmatched topic" }), 1),
        (&["bob", ""], json!({ "reason": "token is missing", "stale": "token" }), 1),
        (&["", ""], json!({ "reason": "unmatched topic" }), 1),
        (&["bob", "cleo"], json!({ "reason": "token has expired", "stale": "token" }), 2),
    ] {
        let (_server, mut client, socket, _) = log_in(tokens).await;
        let refuse = async {
            for _ in 0..count {
                answer_reauth(&mut client, tokens[1], "error", refusal.clone()).await;
            }
            Instant::now()
        };
        let (_, waited, refused_at) = tokio::join!(biased; socket.reauth(), socket.renewed(), refuse);
        for result in [waited, socket.renewed().await] {
            assert_eq!(result.unwrap_err().reason().as_deref(), refusal["reason"].as_str(), "{tokens:?}");
        }
        assert_eq!(refused_at.elapsed(), Duration::ZERO);
        let accept = answer_reauth(&mut client, tokens[1], "ok", json!({}));
        tokio::join!(biased; socket.reauth(), socket.renewed(), accept).1.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_final_refusal_is_not_repeated_and_ends_when_a_connection_has_the_new_token() {
    let (mut server, mut client, socket, calls) = log_in(&["bob", "cleo"]).await;
    let refuse = answer_reauth(&mut client, "cleo", "error", json!({ "reason": "unmatched topic" }));
    tokio::join!(socket.reauth(), refuse).0.unwrap_err();
    client.expect("heartbeat").await;
    assert_eq!(*calls.lock().unwrap(), [false, true]);
    assert!(matches!(socket.renewed().await, Err(PushError::Refused { .. })));
    drop(client);
    let _cleo = server.accept().await;
    socket.opened().await;
    socket.renewed().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_fetch_that_outlives_its_call_does_not_bring_the_former_user_back() {
    // The client cancels Bob's call at the logout, or has given it up before.
    for (logout_after, lifetime) in [(SECOND, 20 * SECOND), (15 * SECOND, 14 * SECOND)] {
        let (mut server, options) = Server::start();
        let user = Arc::new(Mutex::new(("bob", Duration::ZERO)));
        let cache = Arc::new(Mutex::new(None));
        let calls = Calls::default();
        let (logged_in, noted) = (user.clone(), calls.clone());
        let socket = connect(options.with_cached_params_from(move |skip_cache| {
            noted.lock().unwrap().push(skip_cache);
            let (user, delay) = *logged_in.lock().unwrap();
            let cache = cache.clone();
            tokio::spawn(async move {
                if skip_cache || cache.lock().unwrap().is_none() {
                    sleep(delay).await;
                    *cache.lock().unwrap() = Some(user);
                }
                json!({ "token": *cache.lock().unwrap() })
            })
        }));
        let bob = server.accept().await;
        socket.opened().await;
        *user.lock().unwrap() = ("bob", 50 * SECOND);
        let _ = timeout(Duration::ZERO, socket.reauth()).await;
        sleep(SECOND / 2).await;
        *user.lock().unwrap() = ("cleo", Duration::ZERO);
        sleep(logout_after).await;
        drop(bob);
        socket.disconnect().await;
        socket.reauth().await.unwrap_err();
        socket.reconnect();
        // Bob's fetch ends during Cleo's third connection.
        for expected in [&[true][..], &[false], &[false], &[false, true], &[false]] {
            calls.lock().unwrap().clear();
            let cleo = server.accept().await;
            assert!(cleo.0.request.uri().query().unwrap().contains("token=cleo"));
            assert_eq!(*calls.lock().unwrap(), expected);
            sleep(lifetime).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_disconnect_ends_the_wait_and_no_connection_uses_the_cache_afterwards() {
    let (mut server, client, socket, calls) = log_in(&["bob", "hangs", "fails", "fails", "cleo"]).await;
    let log_out = async {
        sleep(SECOND).await;
        drop(client);
        socket.disconnect().await;
    };
    let (_, renewed, ()) = tokio::join!(biased; socket.reauth(), socket.renewed(), log_out);
    assert_matches!(renewed, Err(PushError::Disconnected));
    socket.reconnect();
    tokio::join!(socket.renewed(), server.accept()).0.unwrap();
    assert_eq!(*calls.lock().unwrap(), [false, true, true, true, true]);
}

#[tokio::test(start_paused = true)]
async fn a_channel_whose_function_fails_in_a_reauth_is_asked_again() {
    let (_server, mut client, socket, _) = log_in(&["bob"]).await;
    let (function, calls) = function(&["old", "fails", "fails", "new"]);
    let channel = socket.channel_with_cached("doc:1", function);
    tokio::join!(channel.join(), client.accept_join()).0.unwrap();
    let renew = answer_reauth(&mut client, "bob", "ok", json!({ "renews_channels": true }));
    tokio::join!(socket.reauth(), renew).0.unwrap();
    let reauth = client.expect("reauth").await;
    assert_eq!((&reauth[2], &reauth[4]), (&json!("doc:1"), &json!({ "token": "new" })));
    client.reply(&reauth, "ok", json!({})).await;
    client.expect("heartbeat").await;
    assert_eq!(*calls.lock().unwrap(), [false, true, true, true]);
}
