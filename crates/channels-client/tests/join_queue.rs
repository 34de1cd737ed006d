//! Tests a socket with more topics than the server's join rate or channel limit allows, with a paused clock.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::json;
use tokio::time::{Instant, timeout, timeout_at};
use wingbeat_channels_client::{Channel, ChannelState, Socket};

use crate::support::{Client, Server};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

/// The server's limits for one connection, and what the client has done within them.
struct Limits {
    /// The time in which the client earns one join.
    interval: Duration,
    burst: u32,
    max_channels: usize,
    /// When the client has its full burst again.
    full_at: Instant,
    topics: BTreeSet<String>,
    joins: usize,
    too_fast: usize,
}

impl Limits {
    fn new(per_second: u32, burst: u32, max_channels: usize) -> Self {
        let interval = SECOND / per_second;
        Self { interval, burst, max_channels, full_at: Instant::now(), topics: BTreeSet::new(), joins: 0, too_fast: 0 }
    }

    /// Answers the client for this long.
    async fn serve(&mut self, client: &mut Client, time: Duration) {
        let end = Instant::now() + time;
        while let Ok(message) = timeout_at(end, client.recv()).await {
            let topic = message[2].as_str().unwrap();
            let refusal = if message[3] == "phx_join" { self.refuse_join(topic) } else { None };
            if message[3] == "phx_leave" {
                self.topics.remove(topic);
            }
            match refusal {
                Some(refusal) => client.reply(&message, "error", refusal).await,
                None => client.reply(&message, "ok", json!({})).await,
            }
        }
    }

    fn refuse_join(&mut self, topic: &str) -> Option<serde_json::Value> {
        self.joins += 1;
        let full_at = self.full_at.max(Instant::now()) + self.interval;
        let wait = (full_at - Instant::now()).saturating_sub(self.interval * self.burst);
        if !wait.is_zero() {
            self.too_fast += 1;
            return Some(json!({ "reason": "rate_limited", "retry_after_ms": wait.as_micros().div_ceil(1000) }));
        }
        self.full_at = full_at;
        if self.topics.len() == self.max_channels {
            return Some(json!({ "reason": "too many channels joined" }));
        }
        self.topics.insert(topic.to_owned());
        None
    }
}

fn join_many(socket: &Socket, count: usize) -> Vec<Channel> {
    let channels = Vec::from_iter((0..count).map(|n| socket.channel(format!("room:{n}").as_str(), json!({}))));
    for channel in &channels {
        channel.join();
    }
    channels
}

fn count_joined(channels: &[Channel]) -> usize {
    channels.iter().filter(|channel| channel.state() == ChannelState::Joined).count()
}

#[tokio::test(start_paused = true)]
async fn joins_keep_to_the_rate_of_the_server_and_do_not_time_out_in_the_queue() {
    for (count, per_second, burst) in [(2_000, 50, 500), (200, 5, 1)] {
        let (_server, mut client, socket) = Server::with_client().await;
        let channels = join_many(&socket, count);
        let mut limits = Limits::new(per_second, burst, usize::MAX);
        limits.serve(&mut client, MINUTE).await;
        assert_eq!(count_joined(&channels), count);
        assert!(limits.too_fast <= count.min(500) + 20, "{}", limits.too_fast);
        assert_eq!(limits.joins, count + limits.too_fast, "no join is repeated without a rejection");
    }
}

#[tokio::test(start_paused = true)]
async fn surplus_topics_are_quiet_until_a_topic_is_left_or_the_socket_reconnects() {
    let (mut server, mut client, socket) = Server::with_client().await;
    let channels = join_many(&socket, 700);
    let mut limits = Limits::new(50, 500, 100);
    limits.serve(&mut client, MINUTE).await;
    assert_eq!(count_joined(&channels), 100);

    // Leaving a surplus topic frees no place.
    let joins = limits.joins;
    channels[699].leave();
    limits.serve(&mut client, 10 * MINUTE).await;
    assert_eq!(limits.joins, joins);

    // The first surplus topic gets a place, and passes it on.
    channels[0].leave();
    channels[1].leave();
    limits.serve(&mut client, SECOND / 2).await;
    channels[100].leave();
    limits.serve(&mut client, MINUTE).await;
    assert_eq!((count_joined(&channels), limits.joins), (100, joins + 2));

    drop(client);
    let mut client = server.accept().await;
    let mut limits = Limits::new(50, 500, 1_000);
    limits.serve(&mut client, MINUTE).await;
    assert_eq!(count_joined(&channels), 696);
}

#[tokio::test(start_paused = true)]
async fn a_channel_gets_the_place_of_one_that_ends_slowly() {
    let (_server, mut client, socket) = Server::with_client().await;
    let channels = join_many(&socket, 2);
    let mut limits = Limits::new(50, 500, 1);
    limits.serve(&mut client, SECOND).await;
    channels[0].leave();
    limits.max_channels = 0;
    limits.serve(&mut client, 5 * SECOND).await;
    limits.max_channels = 1;
    limits.serve(&mut client, MINUTE).await;
    assert_eq!(channels[1].state(), ChannelState::Joined);
}

#[tokio::test(start_paused = true)]
async fn a_channel_gets_the_place_of_a_join_that_is_rejected_later() {
    let (_server, mut client, socket) = Server::with_client().await;
    let channels = join_many(&socket, 2);
    let slow = client.expect("phx_join").await;
    let surplus = client.expect("phx_join").await;
    client.reply(&surplus, "error", json!({ "reason": "too many channels joined" })).await;
    assert!(timeout(5 * SECOND, client.recv()).await.is_err());
    client.reply(&slow, "error", json!({ "reason": "no", "retry_after_ms": 60_000 })).await;
    Limits::new(50, 500, 1).serve(&mut client, 5 * SECOND).await;
    assert_eq!(channels[1].state(), ChannelState::Joined);
}

#[tokio::test(start_paused = true)]
async fn a_new_topic_goes_before_retries_and_sends_its_push_before_a_leave() {
    let (_server, mut client, socket) = Server::with_client().await;
    let _channels = join_many(&socket, 100);
    Limits::new(2, 1, usize::MAX).serve(&mut client, 3 * SECOND).await;
    let [dropped, brief] = ["dropped", "brief"].map(|topic| socket.channel(topic, json!({})));
    dropped.join();
    brief.join();
    dropped.leave();
    brief.push("say", json!({}));
    brief.leave();
    for event in ["phx_join", "say", "phx_leave"] {
        assert_eq!(client.expect(event).await[2], "brief");
    }
}
