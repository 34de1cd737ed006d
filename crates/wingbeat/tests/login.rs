//! Tests the login of the tutorial, the logout of `docs/guide/tokens.md`, and the clock that both follow in tests.

use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::time::{Instant, sleep};
use wingbeat::jwt::{self, Verifier};
use wingbeat::prelude::*;
use wingbeat::testing::{Refused, TestEndpoint, TestSocket, assert_reply, refute_push, wall_time};
use wingbeat::token::{SignOptions, TokenError, VerifyOptions};
use wingbeat_testkit::Folder;

const SECRET: &str = "a secret of the tests, which is long enough for a JWT";
const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(60 * 60);
const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// The purpose of the tokens. A token that was signed for another purpose is rejected.
const SALT: &str = "user socket";

#[derive(PartialEq, Deserialize, Serialize)]
struct User {
    name: String,
}

/// A single user connection.
#[derive(PartialEq)]
struct UserSocket {
    user: User,
}

impl Socket for UserSocket {
    type State = Poll;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<PollChannel>("poll:lunch");
    }

    async fn connect(params: &Params, cx: &ConnectInfo<Poll>) -> Result<Self, Refusal> {
        let tokens = cx.tokens();
        let token = tokens.verify_dated(SALT, params.get("token"), VerifyOptions::DEFAULT)?;
        cx.login(&token.validity, Self { user: token.data })
    }

    fn id(&self) -> Option<String> {
        Some(format!("users:{}", self.user.name))
    }
}

struct Poll;

/// Unlike the channel of the tutorial, this one keeps a vote in its own state. It replies with the previous vote.
struct PollChannel {
    vote: Option<String>,
}

impl Channel for PollChannel {
    type Socket = UserSocket;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Joined::with(Self { vote: None }, &cx.socket().user))
    }

    async fn handle_in(&mut self, push: RawEvent, _: &mut Context<Self>) -> Outcome {
        Outcome::ok(json!({ "previous": self.vote.replace(push.event.to_string()) }))
    }
}

#[derive(PartialEq, Deserialize)]
struct JwtSocket {
    sub: String,
}

impl Socket for JwtSocket {
    type State = Poll;

    fn channels(_: &mut Routes<Self>) {}

    async fn connect(params: &Params, cx: &ConnectInfo<Poll>) -> Result<Self, Refusal> {
        let token = Verifier::from_secret(SECRET).unwrap().verify::<Self>(params.get("token")).await?;
        cx.login(&token, Self { sub: token.claims.sub.clone() })
    }

    fn id(&self) -> Option<String> {
        Some(format!("users:{}", self.sub))
    }
}

fn endpoint() -> Endpoint<Poll> {
    let config = Config::new().with_secret_key_base(SECRET);
    Endpoint::new(config).with_state(Poll).socket::<UserSocket>("/socket").socket::<JwtSocket>("/jwt")
}

/// The two kinds of tokens, each with its socket.
#[derive(Clone, Copy, Debug)]
enum TokenKind {
    Wingbeat,
    Jwt,
}

impl TokenKind {
    const ALL: [Self; 2] = [Self::Wingbeat, Self::Jwt];

    /// Returns the params with a new token for Ada, which is valid for an hour.
    fn login(self, endpoint: &TestEndpoint, session: Option<&str>) -> Value {
        let token = match self {
            Self::Wingbeat => {
                let options = SignOptions::DEFAULT.with_max_age(HOUR);
                let options = session.map_or(options, |session| options.with_session(session));
                endpoint.handle().tokens().sign_with(SALT, &User { name: "Ada".into() }, options).unwrap()
            }
            Self::Jwt => jwt::sign(SECRET, &json!({ "sub": "Ada", "sid": session }), HOUR).unwrap(),
        };
        json!({ "token": token })
    }

    async fn connect(self, endpoint: &TestEndpoint, params: &Value) -> Result<TestSocket, Refused> {
        let connecting = match self {
            Self::Wingbeat => endpoint.connecting::<UserSocket>(),
            Self::Jwt => endpoint.connecting::<JwtSocket>(),
        };
        connecting.params(params).heartbeats().await
    }

    async fn assert_refused(self, endpoint: &TestEndpoint, params: &Value, reason: &str) {
        let refused = self.connect(endpoint, params).await.unwrap_err();
        assert_eq!(refused.status, 403, "{self:?}");
        assert!(refused.to_string().contains(reason), "{self:?}: {refused}");
    }
}

#[test]
fn the_socket_is_that_of_the_tutorial() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/guide/tutorial.md");
    let tutorial = std::fs::read_to_string(path).unwrap().replace("\r\n", "\n");
    let socket = &tutorial[tutorial.find("const SALT").unwrap()..tutorial.find("async fn login(").unwrap()];
    assert!(include_str!("login.rs").replace("\r\n", "\n").contains(socket), "copy this into the test:\n{socket}");
}

#[tokio::test(start_paused = true)]
async fn a_socket_ends_when_its_token_expires() {
    for kind in TokenKind::ALL {
        let endpoint = TestEndpoint::start(endpoint());
        let params = kind.login(&endpoint, None);
        let signed_at = Instant::now();
        endpoint.run(sleep(10 * MINUTE)).await;
        let ada = kind.connect(&endpoint, &params).await.unwrap();
        assert_eq!(u16::from(ada.closed().await), 1001);
        let lifetime = signed_at.elapsed();
        assert!(lifetime.abs_diff(HOUR) <= Duration::from_secs(1), "{kind:?}: {lifetime:?}");
        endpoint.run(sleep(Duration::from_secs(1))).await;
        kind.assert_refused(&endpoint, &params, "token has expired").await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_channel_keeps_what_a_push_has_set_through_ten_renewals() {
    let kind = TokenKind::Wingbeat;
    let endpoint = TestEndpoint::start(endpoint());
    let ada = kind.connect(&endpoint, &kind.login(&endpoint, None)).await.unwrap();
    let (_, poll) = ada.join("poll:lunch", json!({})).await.unwrap();
    let vote = poll.push("soup", json!({}));
    assert_reply!(poll, vote, "ok", { "previous": null });
    for _ in 0..10 {
        endpoint.run(sleep(HOUR - MINUTE)).await;
        ada.reauth(kind.login(&endpoint, None), None).await.unwrap();
    }
    refute_push!(poll, "phx_error");
    let vote = poll.push("salad", json!({}));
    assert_reply!(poll, vote, "ok", { "previous": "soup" });
}

/// The clock isn't paused, because another thread writes the state file.
#[tokio::test]
async fn a_session_stays_out_after_a_logout_and_a_restart() {
    for kind in TokenKind::ALL {
        let folder = Folder::new("logout");
        let start = || TestEndpoint::start(endpoint().with_revocations(DAY).with_state_file(folder.arg("wingbeat.db")));
        let endpoint = start();
        let (laptop, phone) = (kind.login(&endpoint, Some("laptop")), kind.login(&endpoint, Some("phone")));
        let without_session = kind.login(&endpoint, None);
        let on_laptop = kind.connect(&endpoint, &laptop).await.unwrap();
        let on_phone = kind.connect(&endpoint, &phone).await.unwrap();

        endpoint.run(endpoint.handle().revoke_session("users:Ada", "laptop")).await.unwrap();
        let late = kind.login(&endpoint, Some("laptop"));
        on_laptop.closed().await;
        on_phone.heartbeat().await;
        let assert_logged_out = async |endpoint: &TestEndpoint| {
            for params in [&laptop, &late, &without_session] {
                kind.assert_refused(endpoint, params, "token is revoked").await;
            }
            kind.connect(endpoint, &phone).await.unwrap();
            kind.connect(endpoint, &kind.login(endpoint, Some("next login"))).await.unwrap();
        };
        assert_logged_out(&endpoint).await;

        drop((on_laptop, on_phone, endpoint));
        assert_logged_out(&start()).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_login_right_after_a_logout_is_accepted_on_a_paused_clock() {
    for kind in TokenKind::ALL {
        let endpoint = TestEndpoint::start(endpoint().with_revocations(DAY));
        for pause in [0, 0, 1, 499, 999, 1000, 3_600_000].map(Duration::from_millis) {
            endpoint.run(sleep(pause)).await;
            let before = kind.login(&endpoint, None);
            endpoint.run(endpoint.handle().revoke("users:Ada")).await.unwrap();
            let after = kind.login(&endpoint, None);
            kind.assert_refused(&endpoint, &before, "token is revoked").await;
            kind.connect(&endpoint, &after).await.unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_wall_time_follows_only_the_clock_of_its_own_test() {
    let first = TestEndpoint::start(endpoint());
    let tokens = first.handle().tokens().clone();
    let token = tokens.encrypt(SALT, &7).unwrap();
    let started_at = wall_time();
    drop(first);
    sleep(2 * DAY).await;
    let _second = TestEndpoint::start(endpoint());
    assert_eq!(wall_time(), started_at + 2 * DAY, "a restart doesn't set the time back");
    assert_eq!(tokio::task::spawn_blocking(wall_time).await.unwrap(), wall_time());
    assert_eq!(tokens.decrypt::<u8>(SALT, token.as_str()), Err(TokenError::Expired));

    let other_test = std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        runtime.block_on(async {
            sleep(2 * DAY).await;
            assert!(wall_time() < SystemTime::now() + HOUR);
            assert_eq!(tokens.decrypt(SALT, token.as_str()), Ok(7));
        });
    });
    other_test.join().unwrap();
}
