//! Measures a node that routes many topics: their memory, and the time from a restart of the broker until the node has
//! subscribed to all of them again.

use std::process;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::json;
use tokio::time::{sleep, timeout};
use wingbeat_channels::pubsub::Adapter;
use wingbeat_channels::{Config, Endpoint, EndpointHandle, Running, not_found};
use wingbeat_engine::Routing;
use wingbeat_engine::testing::Server;

use super::rates::{Failure, InProcessNode};
use super::{BrokerKind, Rounds, median, verdict};
use crate::process::resident_bytes;

const TOPICS: usize = 100_000;

/// After each restart, a broadcast of another node checks every topic whose number is a multiple of this.
const SAMPLE: usize = 100;

const GOAL: Duration = Duration::from_secs(5);

/// The time limit for one round. A round takes this long only if something has failed.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Prints a row for each broker. In each round, the broker is stopped for the duration in `rounds`.
pub async fn run(rounds: &Rounds) -> Result<(), Failure> {
    println!("| broker | topics | bytes a topic | subscribed again after s | slowest round |");
    println!("| --- | --- | --- | --- | --- |");
    // All nodes start before the first round. A node that started later would reuse memory that a round has freed, so
    // its topics would seem to take less.
    let mut subscribers = Vec::new();
    for broker in BrokerKind::ALL {
        let Some(server) = broker.start() else { continue };
        subscribers.push((SubscribedNode::start(broker, server).await?, Vec::new()));
    }
    for _ in 0..rounds.rounds {
        for (subscriber, seconds) in &mut subscribers {
            seconds.push(timeout(TIMEOUT, subscriber.restart(rounds.duration())).await??.as_secs_f64());
        }
    }
    let mut goals = Vec::new();
    for (SubscribedNode { broker, topic_bytes, .. }, seconds) in subscribers {
        let (slowest, seconds) = (seconds.iter().copied().fold(0.0, f64::max), median(seconds));
        println!("| {broker:?} | {TOPICS} | {topic_bytes} | {seconds:.2} | {slowest:.2} |");
        goals.push(seconds <= GOAL.as_secs_f64());
    }
    verdict(&format!("all topics are subscribed again within {GOAL:?}"), &goals);
    Ok(())
}

/// A node whose adapter has subscribed to all topics, and its broker.
struct SubscribedNode {
    broker: BrokerKind,
    server: Server,
    handle: EndpointHandle,
    topic_bytes: u64,
    _running: Running,
}

impl SubscribedNode {
    async fn start(broker: BrokerKind, server: Server) -> Result<Self, Failure> {
        let adapter: Arc<dyn Adapter> = broker.adapter(&server, "default", Routing::ByTopic);
        let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
        let endpoint = Endpoint::new(config).with_adapter(adapter.clone());
        let (handle, running) = (endpoint.handle(), endpoint.start(not_found())?);
        let before = resident_bytes(process::id())?;
        (0..TOPICS).for_each(|index| drop(adapter.subscribe(&topic(index))));
        adapter.flush().await;
        let topic_bytes = resident_bytes(process::id())?.saturating_sub(before) / TOPICS as u64;
        Ok(Self { broker, server, handle, topic_bytes, _running: running })
    }

    /// Stops the broker for `away`, and starts it again. Returns the time from that start until the node has renewed
    /// its subscriptions.
    async fn restart(&mut self, away: Duration) -> Result<Duration, Failure> {
        self.server.kill();
        self.until_available(false).await;
        sleep(away).await;
        let since = Instant::now();
        self.server.start();
        self.until_available(true).await;
        let took = since.elapsed();
        let sender = InProcessNode::start(self.broker.adapter(&self.server, "default", Routing::ByTopic))?;
        for topic in (0..TOPICS).step_by(SAMPLE).map(topic) {
            // The adapter is already subscribed to the topic, so this call sends nothing to the broker. The broadcast
            // therefore arrives only if the adapter has renewed its subscription.
            let mut subscription = self.handle.subscribe(topic.as_str());
            sender.handle.broadcast(topic, "said", json!({}))?;
            subscription.recv().await?;
        }
        Ok(took)
    }

    async fn until_available(&self, is_available: bool) {
        while self.handle.is_broker_available() != is_available {
            sleep(Duration::from_millis(5)).await;
        }
    }
}

fn topic(index: usize) -> String {
    format!("room:{index}")
}
