//! Tests that clients of the test kit connect as real ones do: with an auth token and heartbeats, or with a refusal.

use std::time::Duration;

use serde_json::json;
use wingbeat_channels::testing::{TestEndpoint, assert_push};
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, Joined, MountOptions, Outcome, Params, Payload, Rate, RateLimits,
    RawEvent, Refusal, Routes, Socket, Topic,
};

const TOKEN: &str = "tök>?~";

struct User;

impl Socket for User {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Sleepy>("room");
    }

    async fn connect(_: &Params, cx: &ConnectInfo<()>) -> Result<Self, Refusal> {
        if cx.auth_token() == Some(TOKEN) { Ok(Self) } else { Err(Refusal::reason("log in")) }
    }
}

/// Pushes after five minutes without an event.
struct Sleepy;

impl Channel for Sleepy {
    type Socket = User;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        cx.set_timeout(Duration::from_mins(5));
        Ok(Self.into())
    }

    async fn handle_in(&mut self, _: RawEvent, _: &mut Context<Self>) -> Outcome {
        Outcome::NoReply
    }

    async fn handle_timeout(&mut self, cx: &mut Context<Self>) -> Outcome {
        cx.push("away", json!({}));
        Outcome::NoReply
    }
}

fn start(options: MountOptions) -> TestEndpoint {
    TestEndpoint::start(Endpoint::new(Config::new()).socket_with::<User>("/socket", options))
}

#[tokio::test(start_paused = true)]
async fn a_refusal_is_the_same_error_whether_it_is_told_or_not() {
    for is_told in [false, true] {
        let limits = RateLimits::default().with_connects(Some(Rate::per_minute(2)));
        let endpoint = start(MountOptions::new().with_told_refusals(is_told).with_rate_limits(limits));
        let connecting = || endpoint.connecting::<User>().peer_addr(([192, 0, 2, 1], 1).into());
        let refused = connecting().auth_token("wrong").await.expect_err("refused");
        assert_eq!(refused.to_string(), "refused with 403 Forbidden: log in");
        connecting().auth_token(TOKEN).await.expect("let in");
        let limited = connecting().auth_token(TOKEN).await.expect_err("limited");
        assert_eq!((limited.status.as_u16(), limited.refusal.is_some()), (429, false), "told: {is_told}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_client_with_heartbeats_outlasts_the_idle_timeout() {
    let endpoint = start(MountOptions::new());
    let silent = endpoint.connecting::<User>().auth_token(TOKEN).await.expect("let in");
    let beating = endpoint.connecting::<User>().auth_token(TOKEN).heartbeats().await.expect("let in");
    let (_, room) = beating.join("room", json!({})).await.expect("admitted");
    assert_push!(room, "away", {}, within = Duration::from_secs(301));
    assert_eq!(silent.close_code().map(u16::from), Some(1002));
    tokio::time::advance(Duration::from_hours(1)).await;
    endpoint.run(tokio::time::sleep(Duration::from_secs(1))).await;
    assert_eq!(beating.close_code(), None, "the clock may also jump");
}
