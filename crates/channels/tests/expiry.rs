//! Tests the expiry of a whole socket and its renewal, with a paused clock. `transports/expiries.rs` has long polling.

use std::time::{Duration, SystemTime};

use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};
use wingbeat_channels::hooks::memory_client;
use wingbeat_channels::testing::{TestEndpoint, TestSocket, wall_time};
use wingbeat_channels::{Config, ConnectInfo, Endpoint, MountOptions, Params, Refusal, Routes, Socket};

use crate::support::clock::PRECISION;

const HOUR: u64 = 3600;

struct User {
    name: Option<String>,
    role: Option<String>,
    expires_at: Option<SystemTime>,
}

impl Socket for User {
    type State = ();

    fn channels(_: &mut Routes<Self>) {}

    async fn connect(params: &Params, cx: &ConnectInfo<()>) -> Result<Self, Refusal> {
        match params.get("do") {
            Some("refuse") => return Err(Refusal::reason("banned")),
            Some("panic") => panic!("asked for"),
            Some("tell") => {
                return Err(Refusal::with(json!({
                    "params": params, "token": cx.auth_token(), "uri": cx.uri().to_string(), "peer": cx.peer_addr(),
                    "authorization": cx.authorization(), "x": cx.x_headers().count(), "value": cx.value::<u8>(),
                    "session": cx.session::<u8>(),
                })));
            }
            _ => {}
        }
        let seconds = |name| params.get(name).map(|seconds| Duration::from_secs(seconds.parse().expect("a number")));
        if let Some(wait) = seconds("wait") {
            sleep(wait).await;
        }
        let expires_at = seconds("for").map(|lifetime| wall_time() + lifetime);
        let text = |name| params.get(name).map(str::to_owned);
        Ok(Self { name: text("name"), role: text("role"), expires_at })
    }

    fn id(&self) -> Option<String> {
        self.name.clone()
    }

    fn expires_at(&self) -> Option<SystemTime> {
        self.expires_at
    }

    fn reauth(&self, renewed: Self) -> Result<(), Refusal> {
        if renewed.role == self.role { Ok(()) } else { Err(Refusal::reason("another role")) }
    }
}

fn start(options: MountOptions) -> TestEndpoint {
    TestEndpoint::start(Endpoint::new(Config::new()).socket_with::<User>("/:team", options.with_timeout(None)))
}

async fn connect(params: Value) -> TestSocket {
    start(MountOptions::new()).connecting::<User>().at("/red/websocket").params(params).await.expect("let in")
}

fn ada(seconds: u64) -> Value {
    json!({ "name": "ada", "for": seconds })
}

/// Checks that the server closes the connection after `seconds`.
async fn expect_lifetime(socket: &TestSocket, seconds: u64) {
    let begun = Instant::now();
    assert_eq!(socket.closed().await.value(), 1001);
    let lifetime = begun.elapsed();
    let difference = lifetime.abs_diff(Duration::from_secs(seconds));
    assert!(difference <= PRECISION, "expected {seconds} s, got {lifetime:?}");
}

async fn refusal(socket: &TestSocket, params: Value) -> Value {
    socket.reauth(params, None).await.expect_err("refused").parse().expect("JSON")
}

/// The next message as it is on the wire; `None` after the Close.
async fn next(socket: &TestSocket) -> Option<Value> {
    loop {
        if let Some(message) = memory_client(socket).try_recv() {
            return serde_json::from_slice(message.as_message().as_bytes()).ok();
        }
        if socket.close_code().is_some() {
            return None;
        }
        socket.endpoint().run(sleep(Duration::from_millis(100))).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_socket_ends_at_its_expiry_unless_it_is_renewed() {
    let socket = connect(ada(HOUR)).await;
    expect_lifetime(&socket, HOUR).await;
    assert_eq!(memory_client(&socket).closed().expect("a Close").reason(), "token_expired");
    for renewed in [2 * HOUR, 60] {
        let socket = connect(ada(HOUR)).await;
        assert!(timeout(Duration::from_secs(HOUR - 30), socket.closed()).await.is_err());
        socket.reauth(ada(renewed), None).await.expect("renewed");
        expect_lifetime(&socket, renewed).await;
    }
}

#[tokio::test(start_paused = true)]
async fn sockets_of_one_worker_expire_each_at_its_own_time() {
    let endpoint = start(MountOptions::new());
    let mut sockets = Vec::new();
    for seconds in [3 * HOUR, HOUR, 2 * HOUR, 2 * HOUR, 600] {
        sockets.push(endpoint.connecting::<User>().at("/red/websocket").params(ada(seconds)).await.expect("let in"));
    }
    // This socket expires first, so its renewal cancels the timer that the worker is waiting for.
    sockets[4].reauth(ada(4 * HOUR), None).await.expect("renewed");
    for (index, after_previous) in [(1, HOUR), (2, HOUR), (3, 0), (0, HOUR), (4, HOUR)] {
        expect_lifetime(&sockets[index], after_previous).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_client_is_asked_each_time_the_rest_has_halved() {
    // A socket without an id cannot be renewed, so the server does not ask its client.
    assert_eq!(next(&connect(json!({ "for": 60 })).await).await, None);
    for (lifetime, first_notice) in [(600, 150), (60, 30)] {
        let socket = connect(ada(lifetime)).await;
        let mut expected = Duration::from_secs(first_notice);
        while let Some(mut notice) = next(&socket).await {
            let rest = Duration::from_millis(notice[4]["expires_in_ms"].take().as_u64().expect("a number"));
            assert_eq!(notice, json!([null, null, "phoenix", "phx_expiring", { "expires_in_ms": null }]));
            assert!(rest.abs_diff(expected) <= PRECISION, "expected {expected:?}, got {rest:?}");
            // Two notices are at least 500 ms apart.
            expected = (rest / 2).min(rest.saturating_sub(Duration::from_millis(500)));
        }
        assert!(expected <= PRECISION, "no notice {expected:?} before the expiry");
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_refusal_the_old_expiry_holds() {
    let other_id = "reauth needs credentials with the id of this socket";
    for (first, then, reason) in [
        (ada(60), json!({ "name": "bob", "for": HOUR }), other_id),
        (ada(60), json!({ "for": HOUR }), other_id),
        (json!({ "for": 60 }), json!({ "for": HOUR }), other_id),
        (ada(60), json!({ "name": "ada", "for": HOUR, "role": "guest" }), "another role"),
        (ada(60), ada(0), "token has expired"),
        (ada(60), json!({ "do": "refuse" }), "banned"),
        (ada(60), json!({ "do": "panic" }), "reauth crashed"),
        (ada(60), json!({ "a": "x".repeat(65_536) }), "expected at most 65536 bytes, got 65583"),
    ] {
        let socket = connect(first).await;
        assert_eq!(refusal(&socket, then).await["reason"], reason);
        expect_lifetime(&socket, 60).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_refusal_names_another_user_only_if_both_credentials_are_valid_and_have_an_id() {
    for (first, then, other_user) in [
        (ada(60), json!({ "name": "bob", "for": HOUR }), json!(true)),
        (ada(60), json!({ "name": "bob", "for": 0 }), Value::Null),
        (ada(60), json!({ "name": "bob", "do": "refuse" }), Value::Null),
        (ada(60), json!({ "for": HOUR }), Value::Null),
        (json!({ "for": 60 }), ada(HOUR), Value::Null),
        (ada(60), json!({ "name": "ada", "for": HOUR, "role": "guest" }), Value::Null),
    ] {
        let socket = connect(first).await;
        assert_eq!(refusal(&socket, then.clone()).await["other_user"], other_user, "{then}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_malformed_renewal_is_refused_and_not_quoted() {
    let (socket, expected) =
        (connect(ada(HOUR)).await, "expected an object with the strings auth_query and auth_token");
    for (payload, reason) in [
        (json!("secret"), expected),
        (json!({ "auth_query": { "token": "secret" } }), expected),
        (json!({ "auth_query": "token=secret%" }), "the query has a broken percent escape"),
    ] {
        socket.send_text(&json!([null, "7", "phoenix", "reauth", payload]).to_string());
        let reply = json!({ "status": "error", "response": { "reason": reason } });
        assert_eq!(next(&socket).await, Some(json!([null, "7", "phoenix", "phx_reply", reply])));
    }
}

#[tokio::test(start_paused = true)]
async fn a_check_may_wait_but_not_beyond_its_limit_or_the_expiry() {
    let socket = connect(ada(60)).await;
    socket.reauth(json!({ "name": "ada", "for": 15, "wait": 9 }), None).await.expect("renewed");
    assert_eq!(refusal(&socket, json!({ "name": "ada", "for": HOUR, "wait": 11 })).await["reason"], "reauth timeout");
    socket.send_text(r#"[null,"a","phoenix","reauth",{"auth_query":"name=ada&for=3600&wait=9"}]"#);
    socket.heartbeat().await;
    assert_eq!(refusal(&socket, ada(HOUR)).await["reason"], "busy");
    expect_lifetime(&socket, 5).await;
}

#[tokio::test(start_paused = true)]
async fn renewals_have_a_rate_limit() {
    let socket = connect(ada(HOUR)).await;
    for _ in 0..10 {
        socket.reauth(ada(HOUR), None).await.expect("within the burst");
    }
    assert_eq!(refusal(&socket, ada(HOUR)).await, json!({ "reason": "rate_limited", "retry_after_ms": 1000 }));
    sleep(Duration::from_secs(1)).await;
    socket.reauth(ada(HOUR), None).await.expect("one a second");
}

#[tokio::test(start_paused = true)]
async fn a_renewal_keeps_the_path_but_no_old_credentials() {
    for takes_tokens in [true, false] {
        let options = MountOptions::new().with_auth_token(takes_tokens).with_value(7_u8).with_session(|_| Some(1_u8));
        let connecting = start(options).connecting::<User>().at("/red/websocket").params(ada(HOUR));
        let connecting = connecting.params(json!({ "_csrf_token": "t" })).auth_token("old");
        let socket = connecting.header("authorization", "Bearer old").header("x-user", "ada").await.expect("let in");
        let told = socket.reauth(json!({ "do": "tell", "team": "blue" }), Some("new")).await.expect_err("it tells");
        let expected = json!({
            "params": { "vsn": "2.0.0", "do": "tell", "team": "red" }, "token": takes_tokens.then_some("new"),
            "uri": "http://localhost/red/websocket", "peer": "127.0.0.1:40000",
            "authorization": null, "x": 0, "value": 7, "session": null,
        });
        assert_eq!(told.parse::<Value>().expect("JSON"), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn each_socket_renews_with_its_own_host_and_path() {
    let (endpoint, mut sockets) = (start(MountOptions::new()), Vec::new());
    for (host, team) in [("one", "red"), ("one", "blue"), ("one", "blue"), ("two", "blue"), ("one", "red")] {
        let uri = format!("http://{host}/{team}/websocket");
        sockets.push((team, endpoint.connecting::<User>().at(&uri).params(ada(HOUR)).await.expect("let in"), uri));
    }
    for (team, socket, uri) in sockets {
        let told = refusal(&socket, json!({ "do": "tell" })).await;
        assert_eq!(told["params"]["team"], team);
        assert_eq!(told["uri"], uri);
    }
}

#[tokio::test(start_paused = true)]
async fn an_expiry_in_the_past_refuses_the_client() {
    let connecting = start(MountOptions::new()).connecting::<User>().at("/red/websocket").params(ada(0));
    assert_eq!(connecting.await.expect_err("refused").to_string(), "refused with 403 Forbidden: token has expired");
}

#[tokio::test(start_paused = true)]
async fn a_socket_stays_if_its_expiry_is_far_away_or_lifted() {
    let (far, lifted) = (connect(ada(20_000 * 365 * 24 * HOUR)).await, connect(ada(60)).await);
    lifted.reauth(json!({ "name": "ada" }), None).await.expect("renewed");
    for socket in [far, lifted] {
        assert!(timeout(Duration::from_secs(2 * HOUR), socket.closed()).await.is_err());
    }
}

#[tokio::test(start_paused = true)]
async fn a_socket_without_an_expiry_answers_as_phoenix_does() {
    let socket = connect(json!({ "name": "ada" })).await;
    assert_eq!(refusal(&socket, ada(60)).await["reason"], "unmatched topic");
}
