//! Tests that the client fetches a token when it needs one, and reports a refused one, with a paused clock.

use std::convert::Infallible;
use std::future::{Ready, pending, ready};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::sync::mpsc::unbounded_channel;
use tokio::time::{Instant, advance, sleep, timeout};
use wingbeat_channels_client::{PushError, SocketError, Transport};

use crate::support::{Client, Server, connect, respond};

/// Records the argument of each call for a token.
#[derive(Clone, Default)]
struct Backend(Arc<Mutex<Vec<bool>>>);

impl Backend {
    fn function(&self) -> impl Fn(bool) -> Ready<Result<Value, Infallible>> + use<> {
        let calls = self.0.clone();
        move |skip_cache| {
            let mut calls = calls.lock().unwrap();
            calls.push(skip_cache);
            ready(Ok(json!({ "token": calls.len() })))
        }
    }

    fn calls(&self) -> Vec<bool> {
        self.0.lock().unwrap().clone()
    }
}

async fn answer(client: &mut Client, event: &str, status: &str) -> [Value; 5] {
    let message = client.expect(event).await;
    client.reply(&message, status, json!({ "right": "join" })).await;
    message
}

#[tokio::test(start_paused = true)]
async fn a_channel_renews_its_token_and_skips_the_cache_after_a_refusal_or_near_the_end() {
    let (_server, mut client, socket) = Server::with_client().await;
    let backend = Backend::default();
    let (report, mut errors) = unbounded_channel();
    socket.on_error(move |error| report.send(error.to_string()).unwrap());
    let channel = socket.channel_with_cached("doc:1", backend.function());
    let fixed = socket.channel("doc:2", json!({}));
    let (_, (join_ref, _)) = tokio::join!(channel.join(), client.accept_join());
    let _ = tokio::join!(fixed.join(), client.accept_join());
    for (token, millis, status) in [(2, 150_000, "error"), (3, 75_000, "ok"), (4, 37_000, "ok"), (5, 18_000, "ok")] {
        for topic in ["doc:2", "doc:1"] {
            let notice = json!({ "topic": topic, "expires_in_ms": millis });
            client.send(json!([null, null, "phoenix", "phx_channel_expiring", notice])).await;
        }
        let reauth = answer(&mut client, "reauth", status).await;
        assert_eq!((&reauth[0], &reauth[4]), (&join_ref, &json!({ "token": token })));
    }
    assert_eq!(backend.calls(), [false, false, true, false, true]);
    assert!(errors.try_recv().unwrap().starts_with("cannot renew the channel \"doc:1\""));
    assert!(errors.is_empty());
}

#[tokio::test(start_paused = true)]
async fn joins_that_lack_a_right_share_one_renewal_and_report_only_the_second_reply() {
    let (mut server, options) = Server::start();
    let backend = Backend::default();
    let socket = connect(options.with_cached_params_from(backend.function()));
    let mut client = server.accept().await;
    let [first, second] = ["team:1", "team:2"].map(|topic| socket.channel(topic, json!({})));
    let script = async {
        answer(&mut client, "phx_join", "error").await;
        answer(&mut client, "phx_join", "error").await;
        for event in ["reauth", "phx_join", "phx_join"] {
            answer(&mut client, event, "ok").await;
        }
    };
    let (first, second, ()) = tokio::join!(first.join(), second.join(), script);
    assert!(first.is_ok() && second.is_ok());
    assert_eq!(backend.calls(), [false, true]);
}

#[tokio::test(start_paused = true)]
async fn a_join_that_stays_refused_calls_the_backend_rarely_and_tries_again_after_reauth() {
    let (mut server, options) = Server::start();
    let logins = Backend::default();
    let tickets = Backend::default();
    let options = options.with_heartbeat(Duration::MAX, Duration::MAX);
    let socket = connect(options.with_cached_params_from(logins.function()));
    let mut client = server.accept().await;
    let channel = socket.channel_with_cached("team:1", tickets.function());
    let refuse = async {
        answer(&mut client, "phx_join", "error").await;
        answer(&mut client, "reauth", "ok").await;
        for _ in 0..100 {
            answer(&mut client, "phx_join", "error").await;
        }
    };
    let (joined, _) = tokio::join!(channel.join(), timeout(Duration::from_hours(1), refuse));
    assert!(matches!(joined, Err(PushError::Refused { .. })));
    assert_eq!(logins.calls().len(), 2);
    assert!((14..=20).contains(&tickets.calls().len()), "{:?}", tickets.calls());

    let start = Instant::now();
    tokio::join!(socket.reauth(), answer(&mut client, "reauth", "ok")).0.unwrap();
    client.accept_join().await;
    assert!(start.elapsed() < Duration::from_secs(1));
}

#[tokio::test(start_paused = true)]
async fn a_function_that_keeps_failing_is_called_less_and_less_often() {
    let (mut server, options) = Server::start();
    let socket = connect(options.with_heartbeat(Duration::MAX, Duration::MAX));
    let _client = server.accept().await;
    let (note, calls) = unbounded_channel();
    let channel = socket.channel_with("team:1", move || {
        note.send(()).unwrap();
        ready(Err::<Value, _>("403"))
    });
    assert!(matches!(channel.join().await, Err(PushError::Params(_))));
    sleep(Duration::from_hours(1)).await;
    assert!((25..50).contains(&calls.len()), "{}", calls.len());
}

#[tokio::test(start_paused = true)]
async fn a_join_with_a_slow_function_shares_a_renewal_that_has_ended_meanwhile() {
    let (mut server, options) = Server::start();
    let socket = connect(options.with_cached_params_from(Backend::default().function()));
    let mut client = server.accept().await;
    let slow = socket.channel_with("team:1", || async {
        sleep(Duration::from_secs(1)).await;
        Ok::<_, Infallible>(json!({}))
    });
    let fast = socket.channel("team:2", json!({}));
    let script = async {
        answer(&mut client, "phx_join", "error").await;
        answer(&mut client, "reauth", "ok").await;
        for status in ["ok", "error", "ok"] {
            answer(&mut client, "phx_join", status).await;
        }
    };
    assert!(tokio::join!(slow.join(), fast.join(), script).1.is_ok());
}

#[tokio::test(start_paused = true)]
async fn an_unchanged_jwt_is_not_sent_again() {
    let (mut server, options) = Server::start();
    let socket = connect(options);
    let mut client = server.accept().await;
    let channel = socket.channel_with("doc:1", || ready(Ok::<_, Infallible>(json!({ "token": "eyJ.a.b" }))));
    let (joined, _) = tokio::join!(channel.join(), answer(&mut client, "phx_join", "error"));
    assert!(matches!(joined, Err(PushError::Refused { .. })));
    client.accept_join().await;
    client.send(json!([null, null, "phoenix", "phx_channel_expiring", { "topic": "doc:1" }])).await;
    client.expect("heartbeat").await;
}

#[tokio::test(start_paused = true)]
async fn reauth_also_renews_the_channels_that_have_a_token_if_the_server_offers_that() {
    let (_server, mut client, socket) = Server::with_client().await;
    let plain = socket.channel_with("doc:1", || ready(Ok::<_, Infallible>(json!({}))));
    let token = |skip_cache: bool| ready(Ok::<_, Infallible>(json!({ "token": skip_cache.to_string() })));
    let with_token = socket.channel_with_cached("doc:2", token);
    for channel in [&plain, &with_token] {
        tokio::join!(channel.join(), client.accept_join()).0.unwrap();
    }
    tokio::join!(socket.reauth(), answer(&mut client, "reauth", "ok")).0.unwrap();
    answer(&mut client, "heartbeat", "ok").await;
    let offer = async {
        let reauth = client.expect("reauth").await;
        client.reply(&reauth, "ok", json!({ "renews_channels": true })).await;
    };
    tokio::join!(socket.reauth(), offer).0.unwrap();
    assert_eq!(answer(&mut client, "reauth", "ok").await[4]["token"], "true");
    let overdue = json!({ "topic": "doc:1", "expires_in_ms": 0 });
    client.send(json!([null, null, "phoenix", "phx_channel_expiring", overdue])).await;
    assert_eq!(client.expect("reauth").await[2], "phoenix");
}

#[tokio::test(start_paused = true)]
async fn reauth_ends_without_a_reply_or_a_connection() {
    let (_server, _client, socket) = Server::with_client().await;
    socket.opened().await;
    assert!(matches!(socket.reauth().await, Err(PushError::Timeout)));
    socket.disconnect().await;
    assert!(matches!(socket.reauth().await, Err(PushError::Disconnected)));
}

#[tokio::test(start_paused = true)]
async fn only_a_refusal_that_lasts_is_reported() {
    for (transport, head, body, skips_cache, is_reported) in [
        (Transport::WebSocket, "403 Forbidden", "", true, true),
        (Transport::LongPoll, "200 OK", r#"{"status":403}"#, true, true),
        (Transport::WebSocket, "403 Forbidden\r\nRetry-After: 1", "", true, false),
        (Transport::WebSocket, "502 Bad Gateway", "", false, false),
    ] {
        let (mut server, options) = Server::start();
        let backend = Backend::default();
        let socket = connect(options.with_transport(transport).with_cached_params_from(backend.function()));
        let start = Instant::now();
        let (report, mut refusals) = unbounded_channel();
        socket.on_error(move |error| {
            if matches!(error, SocketError::TokenRefused) {
                report.send(start.elapsed()).unwrap();
            }
        });
        for _ in 0..6 {
            respond(&mut server.next_stream().await, head, body).await;
        }
        sleep(Duration::from_millis(1)).await;
        let calls = backend.calls();
        assert_eq!([calls[0], calls[1], calls[5]], [false, skips_cache, skips_cache && !is_reported], "{head}");
        let is_late = refusals.try_recv().ok().map(|after| after >= Duration::from_secs(4));
        assert_eq!(is_late, is_reported.then_some(true), "{head}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_demand_for_a_fresh_token_lasts_beyond_its_connection_until_it_is_met() {
    let cases: [(&str, &[bool]); 5] = [
        ("running", &[true]),
        ("unanswered", &[true]),
        ("error", &[true]),
        ("failed", &[false, true]),
        ("ok", &[false]),
    ];
    for (state, later_calls) in cases {
        for is_by_application in [false, true] {
            let (mut server, options) = Server::start();
            let backend = Backend::default();
            let function = backend.function();
            let socket = connect(options.with_cached_params_from(move |skip_cache| {
                let params = function(skip_cache).into_inner().unwrap();
                async move {
                    match state {
                        "running" if params["token"] == 2 => pending().await,
                        "failed" if params["token"] == 2 => Err("no network"),
                        _ => Ok(params),
                    }
                }
            }));
            let mut client = server.accept().await;
            socket.opened().await;
            let _ = timeout(Duration::from_secs(1), socket.reauth()).await;
            if matches!(state, "ok" | "error") {
                answer(&mut client, "reauth", state).await;
                sleep(Duration::from_millis(1)).await;
            }
            if is_by_application {
                let _ = timeout(Duration::from_millis(1), socket.disconnect()).await;
                socket.reconnect();
            }
            drop(client);
            let _client = server.accept().await;
            sleep(Duration::from_secs(1)).await;
            // After a `disconnect`, the cache may hold the token of a former user.
            let expected = if state == "failed" && is_by_application { &[true] } else { later_calls };
            assert_eq!(&backend.calls()[2..], expected, "{state}, {is_by_application}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_demand_for_a_fresh_token_of_a_channel_lasts_beyond_its_connection() {
    let (mut server, mut client, socket) = Server::with_client().await;
    let backend = Backend::default();
    let function = backend.function();
    let channel = socket.channel_with_cached("doc:1", move |skip_cache| {
        let payload = function(skip_cache).into_inner();
        async move {
            sleep(Duration::from_secs(2)).await;
            payload
        }
    });
    tokio::join!(channel.join(), client.accept_join()).0.unwrap();
    let notice = json!({ "topic": "doc:1", "expires_in_ms": 1000 });
    client.send(json!([null, null, "phoenix", "phx_channel_expiring", notice])).await;
    sleep(Duration::from_secs(1)).await;
    drop(client);
    server.accept().await.accept_join().await;
    assert_eq!(backend.calls(), [false, true, true]);
}

#[tokio::test(start_paused = true)]
async fn a_sleep_between_two_failures_of_a_function_does_not_count_as_an_outage() {
    let (mut server, options) = Server::start();
    let socket = connect(options.with_heartbeat(Duration::MAX, Duration::MAX));
    let _client = server.accept().await;
    let (note, calls) = unbounded_channel();
    let channel = socket.channel_with("team:1", move || {
        note.send(()).unwrap();
        ready(Err::<Value, _>("offline"))
    });
    assert!(matches!(channel.join().await, Err(PushError::Params(_))));
    advance(Duration::from_hours(1)).await;
    // The second rejoin has a delay of 2 s, and the pause adds 2 to 2.5 s.
    sleep(Duration::from_secs(5)).await;
    assert_eq!(calls.len(), 3);
}
