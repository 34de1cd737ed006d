//! Tests `ConnectInfo::login`, and the renewal of a socket without `reauth`. The clock is paused. `expiry.rs` has the
//! protocol of a renewal.

use std::time::{Duration, SystemTime};

use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use wingbeat_channels::hooks::memory_client;
use wingbeat_channels::testing::{
    TestChannel, TestEndpoint, TestSocket, assert_push, assert_reply, refute_push, wall_time,
};
use wingbeat_channels::token::{SignOptions, VerifyOptions};
use wingbeat_channels::*;

use crate::support::clock::PRECISION;

const SECOND: Duration = Duration::from_secs(1);
const LIFETIME: Duration = Duration::from_secs(600);
const SALT: &str = "user socket";

/// The data of its token is the role.
#[derive(PartialEq)]
struct User {
    role: String,
    own_expiry: Option<SystemTime>,
}

impl Socket for User {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Counter>("count:*");
    }

    async fn connect(params: &Params, cx: &ConnectInfo<()>) -> Result<Self, Refusal> {
        let token = cx.tokens().verify_dated::<String>(SALT, params.get("token"), VerifyOptions::DEFAULT)?;
        let own_expiry = params.get("for").map(|seconds| wall_time() + SECOND * seconds.parse().expect("a number"));
        let user = Self { role: token.data.clone(), own_expiry };
        if user.role == "without login" { Ok(user) } else { cx.login(&token, user) }
    }

    fn id(&self) -> Option<String> {
        Some("ada".into())
    }

    fn expires_at(&self) -> Option<SystemTime> {
        self.own_expiry.or_else(|| (self.role == "without login").then(|| wall_time() + LIFETIME))
    }
}

/// Logs in through the socket that it wraps, and so cannot be compared.
struct Wrapper(User);

impl Socket for Wrapper {
    type State = ();

    fn channels(_: &mut Routes<Self>) {}

    async fn connect(params: &Params, cx: &ConnectInfo<()>) -> Result<Self, Refusal> {
        User::connect(params, cx).await.map(Self)
    }

    fn id(&self) -> Option<String> {
        self.0.id()
    }

    fn reauth(&self, renewed: Self) -> Result<(), Refusal> {
        self.0.reauth(renewed.0)
    }
}

/// Accepts every renewal, although no two of its sockets are equal.
#[derive(PartialEq)]
struct Lenient(SystemTime);

impl Socket for Lenient {
    type State = ();

    fn channels(_: &mut Routes<Self>) {}

    async fn connect(params: &Params, cx: &ConnectInfo<()>) -> Result<Self, Refusal> {
        let token = cx.tokens().verify_dated::<String>(SALT, params.get("token"), VerifyOptions::DEFAULT)?;
        cx.login(&token, Self(token.signed_at))
    }

    fn id(&self) -> Option<String> {
        Some("ada".into())
    }

    fn reauth(&self, _: Self) -> Result<(), Refusal> {
        Ok(())
    }
}

struct Counter(u64);

impl Channel for Counter {
    type Socket = User;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Joined::with(Self(0), json!({ "role": cx.socket().role })))
    }

    async fn handle_in(&mut self, push: RawEvent, cx: &mut Context<Self>) -> Outcome {
        match &*push.event {
            "wait" => sleep(2 * SECOND).await,
            "hang" => sleep(10 * LIFETIME).await,
            "follow" => cx.subscribe("news").expect("subscribed"),
            _ => {}
        }
        self.0 += 1;
        Outcome::ok(json!({ "count": self.0 }))
    }

    async fn handle_info(&mut self, _: Info, cx: &mut Context<Self>) -> Outcome {
        cx.push("news", json!({}));
        Outcome::NoReply
    }

    async fn handle_socket_renewal(&mut self, _: &mut Context<Self>) -> Outcome {
        panic!("the socket has no reauth")
    }

    async fn terminate(&mut self, reason: Reason, cx: &mut Context<Self>) {
        cx.endpoint().broadcast(cx.topic().clone(), "ended", json!({ "reason": reason.to_string() })).expect("sent");
    }
}

fn endpoint() -> Endpoint {
    let options = || MountOptions::new().with_timeout(None);
    Endpoint::new(Config::new().with_secret_key_base("s".repeat(64)))
        .socket_with::<User>("/socket", options())
        .socket_with::<Wrapper>("/wrapper", options())
        .socket_with::<Lenient>("/lenient", options())
}

fn start() -> TestEndpoint {
    TestEndpoint::start(endpoint())
}

fn start_with_revocations() -> TestEndpoint {
    TestEndpoint::start(endpoint().with_revocations(100 * LIFETIME))
}

fn sign(endpoint: &TestEndpoint, role: &str, options: SignOptions) -> Value {
    json!({ "token": endpoint.handle().tokens().sign_with(SALT, role, options.with_max_age(LIFETIME)).expect("signed") })
}

/// The params with a new token.
fn token(endpoint: &TestEndpoint, role: &str) -> Value {
    sign(endpoint, role, SignOptions::DEFAULT)
}

async fn enter(endpoint: &TestEndpoint, role: &str) -> (TestSocket, TestChannel) {
    let socket = endpoint.connect::<User>(token(endpoint, role)).await.expect("let in");
    let (reply, channel) = socket.join("count:1", json!({})).await.expect("joined");
    assert_eq!(reply.parse::<Value>().expect("JSON"), json!({ "role": role }));
    (socket, channel)
}

async fn renew(socket: &TestSocket, role: &str) {
    socket.reauth(token(&socket.endpoint(), role), None).await.expect("accepted");
}

/// Checks that the server closes the connection with `reason`, at `time` after `start`.
async fn expect_close(socket: &TestSocket, reason: &str, start: Instant, time: Duration) {
    assert_eq!(socket.closed().await.value(), 1001);
    assert_eq!(memory_client(socket).closed().expect("a Close").reason(), reason);
    assert!(start.elapsed().abs_diff(time) <= 5 * PRECISION, "expected {time:?}, got {:?}", start.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_socket_ends_at_the_earlier_of_its_tokens_expiry_and_its_own() {
    let endpoint = start();
    for (own_seconds, lifetime) in [(None, LIFETIME), (Some(60), 60 * SECOND), (Some(6000), LIFETIME)] {
        let mut params = token(&endpoint, "user");
        if let Some(seconds) = own_seconds {
            params["for"] = seconds.into();
        }
        let start = Instant::now();
        let socket = endpoint.connect::<User>(params).await.expect("let in");
        expect_close(&socket, "token_expired", start, lifetime).await;
    }
}

#[tokio::test(start_paused = true)]
async fn what_a_push_has_set_survives_ten_renewals() {
    let endpoint = start();
    let (socket, channel) = enter(&endpoint, "user").await;
    let followed = channel.push("follow", json!({}));
    assert_reply!(channel, followed, "ok", { "count": 1 });
    for _ in 0..10 {
        endpoint.run(sleep(LIFETIME * 3 / 4)).await;
        renew(&socket, "user").await;
    }
    let renewed_at = Instant::now();
    let counted = channel.push("count", json!({}));
    assert_reply!(channel, counted, "ok", { "count": 2 });
    endpoint.handle().broadcast("news", "news", json!({})).expect("sent");
    assert_push!(channel, "news", {});
    refute_push!(channel, "phx_error");
    expect_close(&socket, "token_expired", renewed_at, LIFETIME).await;
}

#[tokio::test(start_paused = true)]
async fn a_changed_socket_reconnects_once_its_pushes_have_their_replies() {
    let endpoint = start();
    endpoint.subscribe("count:1");
    let (socket, channel) = enter(&endpoint, "admin").await;
    let start = Instant::now();
    let running = channel.push("wait", json!({}));
    let queued = channel.push("wait", json!({}));
    let push_meanwhile = async {
        sleep(SECOND).await;
        channel.push("count", json!({}))
    };
    let ((), late) = tokio::join!(renew(&socket, "user"), push_meanwhile);
    expect_close(&socket, "socket_changed", start, 4 * SECOND).await;
    assert_reply!(channel, running, "ok", { "count": 1 });
    assert_reply!(channel, queued, "ok", { "count": 2 });
    assert_reply!(channel, late, "ok", { "count": 3 });
    testing::assert_broadcast!(channel, "ended", { "reason": "closed" });
    enter(&endpoint, "user").await;
}

#[tokio::test(start_paused = true)]
async fn a_push_that_hangs_delays_the_reconnect_by_ten_seconds_but_not_beyond_the_expiry() {
    for (age, reason, delay) in [(SECOND, "socket_changed", 10 * SECOND), (LIFETIME - SECOND, "token_expired", SECOND)]
    {
        let endpoint = start();
        let (socket, channel) = enter(&endpoint, "admin").await;
        channel.push("hang", json!({}));
        endpoint.run(sleep(age)).await;
        let start = Instant::now();
        let query = format!("token={}", token(&endpoint, "user")["token"].as_str().expect("a token"));
        socket.send_text(&json!([null, "9", "phoenix", "reauth", { "auth_query": query }]).to_string());
        endpoint.run(sleep(SECOND / 2)).await;
        let again = socket.reauth(token(&endpoint, "admin"), None).await.expect_err("the reconnect is decided");
        assert_eq!(again.parse::<Value>().expect("JSON"), json!({ "reason": "busy" }));
        expect_close(&socket, reason, start, delay).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_socket_that_cannot_be_compared_reconnects() {
    let endpoint = start();
    let without_login = endpoint.connect::<User>(token(&endpoint, "without login")).await.expect("let in");
    let wrapper = endpoint.connect::<Wrapper>(token(&endpoint, "user")).await.expect("let in");
    for (socket, role) in [(without_login, "without login"), (wrapper, "user")] {
        let start = Instant::now();
        renew(&socket, role).await;
        expect_close(&socket, "socket_changed", start, Duration::ZERO).await;
    }
}

#[tokio::test(start_paused = true)]
async fn reauth_alone_decides_if_the_socket_has_it() {
    let endpoint = start();
    let socket = endpoint.connect::<Lenient>(token(&endpoint, "user")).await.expect("let in");
    endpoint.run(sleep(LIFETIME / 2)).await;
    renew(&socket, "user").await;
    expect_close(&socket, "token_expired", Instant::now(), LIFETIME).await;
}

#[tokio::test(start_paused = true)]
async fn a_revoked_token_neither_connects_nor_renews() {
    let endpoint = start_with_revocations();
    let revoked = token(&endpoint, "user");
    let (socket, _) = enter(&endpoint, "user").await;
    endpoint.run(endpoint.handle().revoke("ada")).await.expect("revoked");
    assert_eq!(socket.closed().await.value(), 1001);
    let refused = endpoint.connect::<User>(&revoked).await.expect_err("revoked");
    assert!(refused.refusal.expect("a refusal").is_revoked());

    let (socket, _) = enter(&endpoint, "user").await;
    let refusal = socket.reauth(&revoked, None).await.expect_err("revoked");
    assert_eq!(refusal.parse::<Value>().expect("JSON")["reason"], "token is revoked");
    socket.heartbeat().await;
}

#[tokio::test(start_paused = true)]
async fn a_connection_belongs_to_the_session_of_its_newest_token() {
    let endpoint = start_with_revocations();
    let token_of = |session| sign(&endpoint, "user", SignOptions::DEFAULT.with_session(session));
    let renewed = endpoint.connect::<User>(token_of("first")).await.expect("let in");
    let unrenewed = endpoint.connect::<User>(token_of("first")).await.expect("let in");
    renewed.reauth(token_of("second"), None).await.expect("renewed");

    endpoint.run(endpoint.handle().revoke_session("ada", "first")).await.expect("revoked");
    assert_eq!(unrenewed.closed().await.value(), 1001);
    renewed.heartbeat().await;
    let refusal = renewed.reauth(token_of("first"), None).await.expect_err("revoked");
    assert_eq!(refusal.parse::<Value>().expect("JSON")["reason"], "token is revoked");

    endpoint.run(endpoint.handle().revoke_session("ada", "second")).await.expect("revoked");
    assert_eq!(renewed.closed().await.value(), 1001);
    let refused = endpoint.connect::<User>(token_of("second")).await.expect_err("revoked");
    assert!(refused.refusal.expect("a refusal").is_revoked());
    endpoint.connect::<User>(token_of("third")).await.expect("let in");
}
