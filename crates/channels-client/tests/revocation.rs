//! Tests what a channel does after a close that says `revoked`, with a paused clock.

use std::convert::Infallible;
use std::future::ready;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::{Instant, sleep, timeout};
use wingbeat_channels_client::{Channel, ChannelState, Presence, Socket};

use crate::support::{Client, Server, connect};

const SECOND: Duration = Duration::from_secs(1);

/// A client whose socket and channel get their tokens from functions. Each token says whether it is fresh.
struct Member {
    server: Server,
    client: Client,
    socket: Socket,
    channel: Channel,
    join_ref: Value,
}

impl Member {
    /// The first `failures` calls for a fresh token of the socket fail, and as many for one of the channel.
    async fn join(failures: u32) -> Self {
        let function = || {
            let fresh_calls = AtomicU32::new(0);
            move |skip_cache: bool| {
                let fails = skip_cache && fresh_calls.fetch_add(1, Ordering::Relaxed) < failures;
                let token = if skip_cache { "fresh" } else { "cached" };
                ready(if fails { Err("the backend is down") } else { Ok(json!({ "token": token })) })
            }
        };
        let (mut server, options) = Server::start();
        let socket = connect(options.with_heartbeat(Duration::MAX, Duration::MAX).with_cached_params_from(function()));
        let mut client = server.accept().await;
        let channel = socket.channel_with_cached("team:1", function());
        let (_, (join_ref, _)) = tokio::join!(channel.join(), client.accept_join());
        Self { server, client, socket, channel, join_ref }
    }

    async fn revoke(&mut self) {
        revoke(&mut self.client, &self.join_ref, "team:1").await;
    }

    async fn accept_renewal(&mut self) {
        let reauth = self.client.expect("reauth").await;
        assert!(reauth[4].to_string().contains("token=fresh"), "{reauth:?}");
        self.client.reply(&reauth, "ok", json!({})).await;
    }

    async fn answer_join(&mut self, status: &str, response: Value) {
        let join = self.client.expect("phx_join").await;
        assert_eq!(join[4]["token"], "fresh");
        self.client.reply(&join, status, response).await;
        self.join_ref = join[0].clone();
    }

    async fn assert_stays(&mut self, state: ChannelState) {
        assert!(timeout(3600 * SECOND, self.client.recv()).await.is_err());
        assert_eq!(self.channel.state(), state);
    }
}

async fn revoke(client: &mut Client, join_ref: &Value, topic: &str) {
    client.send(json!([join_ref, null, topic, "phx_close", { "reason": "revoked" }])).await;
}

/// What the channel's callbacks are told.
fn watch(channel: &Channel) -> UnboundedReceiver<String> {
    let (tell, told) = unbounded_channel();
    let on_error = tell.clone();
    channel.on_error(move |error| _ = on_error.send(error.to_string()));
    let on_join = tell.clone();
    channel.on_join(move |answer| _ = on_join.send(if answer.is_ok() { "joined" } else { "rejected" }.to_owned()));
    channel.on_close(move || _ = tell.send("closed".to_owned()));
    told
}

fn drain(told: &mut UnboundedReceiver<String>) -> Vec<String> {
    Vec::from_iter(std::iter::from_fn(|| told.try_recv().ok()))
}

const REVOKED: &str = "the server revoked the tokens for this topic";

#[tokio::test(start_paused = true)]
async fn each_revocation_leads_to_one_join_with_fresh_tokens_after_its_second() {
    let mut member = Member::join(0).await;
    let mut told = watch(&member.channel);
    for _ in 0..5 {
        let begin = Instant::now();
        member.revoke().await;
        member.accept_renewal().await;
        assert!((1_100..=1_501).contains(&begin.elapsed().as_millis()), "{:?}", begin.elapsed());
        member.answer_join("ok", json!({})).await;
        member.assert_stays(ChannelState::Joined).await;
        assert_eq!(drain(&mut told), [REVOKED, "joined"]);
    }
}

#[tokio::test(start_paused = true)]
async fn no_presence_list_outlasts_the_permission_to_see_it() {
    let mut member = Member::join(0).await;
    let presence = Presence::new(&member.channel);
    let list = json!({ "ada": { "metas": [{ "phx_ref": "a" }] } });
    for _ in 0..2 {
        member.client.send(json!([member.join_ref, null, "team:1", "presence_state", list])).await;
        member.assert_stays(ChannelState::Joined).await;
        assert_eq!(presence.list().len(), 1);
        member.revoke().await;
        member.accept_renewal().await;
        member.answer_join("ok", json!({})).await;
        member.assert_stays(ChannelState::Joined).await;
        assert!(presence.list().is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn a_rejected_join_closes_the_channel() {
    for refusal in [json!({ "right": "join" }), json!({ "reason": "unauthorized" }), json!({ "reason": "kicked" })] {
        let mut member = Member::join(0).await;
        let mut told = watch(&member.channel);
        member.revoke().await;
        member.accept_renewal().await;
        member.answer_join("error", refusal).await;
        member.assert_stays(ChannelState::Closed).await;
        assert_eq!(drain(&mut told), [REVOKED, "rejected", "closed"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_fresh_token_that_is_revoked_too_is_replaced_twice() {
    for (last_status, state) in [("ok", ChannelState::Joined), ("error", ChannelState::Closed)] {
        let mut member = Member::join(0).await;
        member.revoke().await;
        for status in ["error", "error", last_status] {
            member.accept_renewal().await;
            member.answer_join(status, json!({ "right": "join", "stale": "socket" })).await;
        }
        member.assert_stays(state).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_fixed_token_is_tried_once() {
    let (_server, mut client, socket) = Server::with_client().await;
    let channel = socket.channel("team:1", json!({}));
    let (_, (join_ref, _)) = tokio::join!(channel.join(), client.accept_join());
    revoke(&mut client, &join_ref, "team:1").await;
    let join = client.expect("phx_join").await;
    client.reply(&join, "error", json!({ "right": "join", "stale": "socket" })).await;
    client.expect("heartbeat").await;
    assert_eq!(channel.state(), ChannelState::Closed);
}

#[tokio::test(start_paused = true)]
async fn temporary_failures_do_not_use_up_the_join() {
    let mut member = Member::join(2).await;
    member.revoke().await;
    let reauth = member.client.expect("reauth").await;
    member.client.reply(&reauth, "error", json!({ "reason": "rate_limited", "retry_after_ms": 2_000 })).await;
    let _unanswered = member.client.expect("reauth").await;
    member.accept_renewal().await;
    member.answer_join("error", json!({ "reason": "rate_limited", "retry_after_ms": 20 })).await;
    member.answer_join("error", json!({ "reason": "join crashed" })).await;
    let _unanswered = member.client.expect("phx_join").await;
    member.client.expect("phx_leave").await;

    // A revocation that interrupts the join is a new one.
    member.answer_join("error", json!({ "reason": "revoked" })).await;
    member.revoke().await;
    member.accept_renewal().await;
    member.answer_join("ok", json!({})).await;
    member.assert_stays(ChannelState::Joined).await;
}

#[tokio::test(start_paused = true)]
async fn a_new_connection_neither_shortens_the_wait_nor_skips_the_fresh_token() {
    for unanswered in [None, Some("reauth"), Some("phx_join")] {
        let mut member = Member::join(0).await;
        let begin = Instant::now();
        member.revoke().await;
        if unanswered == Some("phx_join") {
            member.accept_renewal().await;
        }
        if let Some(event) = unanswered {
            member.client.expect(event).await;
        }
        sleep(SECOND / 100).await;
        drop(member.client);
        member.client = member.server.accept().await;
        member.accept_renewal().await;
        assert!(begin.elapsed() > SECOND, "{unanswered:?}");
        member.answer_join("ok", json!({})).await;
        member.assert_stays(ChannelState::Joined).await;
    }
}

#[tokio::test(start_paused = true)]
async fn topics_that_are_revoked_together_share_a_renewal() {
    let mut member = Member::join(0).await;
    let payload = || ready(Ok::<_, Infallible>(json!({ "token": "fresh" })));
    let other = member.socket.channel_with("team:2", payload);
    let (_, (join_ref, _)) = tokio::join!(other.join(), member.client.accept_join());
    member.revoke().await;
    revoke(&mut member.client, &join_ref, "team:2").await;
    member.accept_renewal().await;
    member.answer_join("ok", json!({})).await;
    member.answer_join("ok", json!({})).await;
    member.assert_stays(ChannelState::Joined).await;
    assert_eq!(other.state(), ChannelState::Joined);
}

#[tokio::test(start_paused = true)]
async fn a_kick_and_a_leave_during_the_wait_are_final() {
    let mut kicked = Member::join(0).await;
    kicked.client.send(json!([kicked.join_ref, kicked.join_ref, "team:1", "phx_close", {}])).await;
    kicked.assert_stays(ChannelState::Closed).await;

    let mut leaving = Member::join(0).await;
    leaving.revoke().await;
    sleep(SECOND / 2).await;
    leaving.channel.leave();
    leaving.assert_stays(ChannelState::Closed).await;
}
