//! Messages per second and their delay: from one node to all others, and between clients of the broker itself. At most
//! `WINDOW` messages are in flight, so that no queue overflows.

use std::error::Error;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::StreamExt as _;
use hdrhistogram::Histogram;
use serde_json::{Value, json};
use tokio::time::{interval, sleep};
use wingbeat_channels::pubsub::Adapter;
use wingbeat_channels::{Config, Endpoint, EndpointHandle, History, Payload, Running, not_found};
use wingbeat_engine::testing::Server;

use super::BrokerKind;

/// Any error.
pub type Failure = Box<dyn Error + Send + Sync>;

/// The largest number of messages in flight. A subscription can hold more.
const WINDOW: u64 = 512;

/// The rate for measuring the delay, in messages per second.
const LOW_RATE: u32 = 1000;

/// The numbers of nodes to measure. One sends, and all others receive. A single node receives its own messages.
const NODES: std::ops::RangeInclusive<usize> = 1..=4;

/// Prints a row for each broker, number of nodes, and way to send: with the broker's own clients, as a broadcast, or
/// with a history.
pub async fn run(brokers: &[BrokerKind], duration: Duration, bytes: usize) -> Result<(), Failure> {
    println!("| broker | way | nodes | messages a second | of the broker | median ms | p99 ms |");
    println!("| --- | --- | --- | --- | --- | --- | --- |");
    for &broker in brokers {
        let Some(server) = broker.start() else { continue };
        for count in NODES {
            let run = || RateRun::new(count, duration, bytes);
            let own = match broker {
                BrokerKind::Nats => nats(&server, run()).await?,
                BrokerKind::Redis => redis(&server, run()).await?,
            };
            own.print(broker, "publish and subscribe", count, &own);
            let adapter = || broker.adapter(&server);
            nodes(adapter, "room:1", run()).await?.print(broker, "broadcast", count, &own);
            nodes(adapter, "log:1", run()).await?.print(broker, "with history", count, &own);
        }
    }
    Ok(())
}

/// The result of a run.
pub(super) struct RateMeasurement {
    pub(super) per_second: f64,
    delays: Histogram<u64>,
}

impl RateMeasurement {
    /// A quantile of the delays.
    pub(super) fn millis(&self, quantile: f64) -> f64 {
        self.delays.value_at_quantile(quantile) as f64 / 1e6
    }

    fn print(&self, broker: BrokerKind, way: &str, nodes: usize, own: &Self) {
        let (rate, share) = (self.per_second, self.per_second / own.per_second);
        let (median, p99) = (self.millis(0.5), self.millis(0.99));
        println!("| {broker:?} | {way} | {nodes} | {rate:.0} | {share:.2} | {median:.2} | {p99:.2} |");
    }
}

/// The state that the sender and the receivers share.
pub(super) struct RateRun {
    started: Instant,
    duration: Duration,
    bytes: usize,
    /// Whether the sender is the only receiver.
    is_single: bool,
    /// The number of messages that each receiver has received.
    received: Vec<AtomicU64>,
    /// Whether delays are recorded: only at the lower rate.
    records_delays: AtomicBool,
    delays: Mutex<Histogram<u64>>,
}

impl RateRun {
    pub(super) fn new(nodes: usize, duration: Duration, bytes: usize) -> Arc<Self> {
        let receivers = nodes.saturating_sub(1).max(1);
        Arc::new(Self {
            started: Instant::now(),
            duration,
            bytes,
            is_single: nodes == 1,
            received: (0..receivers).map(|_| AtomicU64::new(0)).collect(),
            records_delays: AtomicBool::new(false),
            delays: Mutex::new(Histogram::new_with_bounds(1, 60_000_000_000, 3).expect("a minute is enough")),
        })
    }

    /// The number of messages that all receivers have received.
    fn slowest(&self) -> u64 {
        self.received.iter().map(|count| count.load(Ordering::Relaxed)).min().unwrap_or(0)
    }

    fn payload(&self) -> Value {
        let at = self.started.elapsed().as_nanos() as u64;
        json!({ "at": at, "pad": "x".repeat(self.bytes.saturating_sub(40)) })
    }

    fn receive(&self, receiver: usize, payload: &Value) {
        if self.records_delays.load(Ordering::Relaxed) {
            let sent = payload["at"].as_u64().unwrap_or_default();
            let delay = (self.started.elapsed().as_nanos() as u64).saturating_sub(sent);
            self.delays.lock().unwrap_or_else(PoisonError::into_inner).saturating_record(delay);
        }
        self.received[receiver].fetch_add(1, Ordering::Relaxed);
    }

    /// Measures the rate with `WINDOW` messages in flight, and then the delay at the rate [`LOW_RATE`].
    async fn play(&self, send: impl AsyncFn(Value) -> Result<(), Failure>) -> Result<RateMeasurement, Failure> {
        let (since, mut sent) = (Instant::now(), 0);
        while since.elapsed() < self.duration {
            if sent - self.slowest() < WINDOW {
                send(self.payload()).await?;
                sent += 1;
            } else {
                tokio::task::yield_now().await;
            }
        }
        let per_second = self.slowest() as f64 / since.elapsed().as_secs_f64();
        self.wait_for(sent).await;
        self.records_delays.store(true, Ordering::Relaxed);
        let (since, mut clock) = (Instant::now(), interval(Duration::from_secs(1) / LOW_RATE));
        while since.elapsed() < self.duration {
            clock.tick().await;
            send(self.payload()).await?;
            sent += 1;
        }
        self.wait_for(sent).await;
        let delays = self.delays.lock().unwrap_or_else(PoisonError::into_inner).clone();
        Ok(RateMeasurement { per_second, delays })
    }

    async fn wait_for(&self, sent: u64) {
        while self.slowest() < sent {
            sleep(Duration::from_millis(1)).await;
        }
    }
}

/// A node without sockets. Dropping it closes its adapter, so that it does not disturb later measurements.
pub(super) struct InProcessNode {
    pub(super) handle: EndpointHandle,
    adapter: Arc<dyn Adapter>,
    _running: Running,
}

impl InProcessNode {
    pub(super) fn start(adapter: Arc<dyn Adapter>) -> Result<Self, Failure> {
        let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
        let endpoint = Endpoint::new(config).with_history("log:*", History::new()).with_adapter(adapter.clone());
        Ok(Self { handle: endpoint.handle(), adapter, _running: endpoint.start(not_found())? })
    }
}

impl Drop for InProcessNode {
    fn drop(&mut self) {
        self.adapter.shutdown();
    }
}

pub(super) async fn nodes(
    adapter: impl Fn() -> Arc<dyn Adapter>,
    topic: &str,
    run: Arc<RateRun>,
) -> Result<RateMeasurement, Failure> {
    let InProcessNode { handle, .. } = &InProcessNode::start(adapter())?;
    let mut others = Vec::new();
    for index in 0..run.received.len() {
        let node = (!run.is_single).then(|| InProcessNode::start(adapter())).transpose()?;
        let other = node.as_ref().map_or(handle, |node| &node.handle);
        other.ready().await;
        let (run, mut subscription) = (run.clone(), other.subscribe(topic));
        let receiving = tokio::spawn(async move {
            while let Ok(broadcast) = subscription.recv().await {
                run.receive(index, &broadcast.payload().parse().unwrap_or_default());
            }
        });
        others.push((node, receiving));
    }
    handle.ready().await;
    let figures = run.play(async |payload| Ok(handle.broadcast(topic, "said", Payload::json(&payload)?)?)).await;
    others.iter().for_each(|(.., receiving)| receiving.abort());
    figures
}

async fn nats(server: &Server, run: Arc<RateRun>) -> Result<RateMeasurement, Failure> {
    let client = async_nats::connect(server.url()).await?;
    for index in 0..run.received.len() {
        let other = if run.is_single { client.clone() } else { async_nats::connect(server.url()).await? };
        let mut subscriber = other.subscribe("bench").await?;
        other.flush().await?;
        let run = run.clone();
        tokio::spawn(async move {
            while let Some(message) = subscriber.next().await {
                run.receive(index, &serde_json::from_slice(&message.payload).unwrap_or_default());
            }
            // Dropping the client would close the connection.
            drop(other);
        });
    }
    run.play(async |payload| Ok(client.publish("bench", Bytes::from(payload.to_string())).await?)).await
}

async fn redis(server: &Server, run: Arc<RateRun>) -> Result<RateMeasurement, Failure> {
    let client = redis::Client::open(server.url())?;
    for index in 0..run.received.len() {
        let mut other = client.get_async_pubsub().await?;
        other.subscribe("bench").await?;
        let run = run.clone();
        tokio::spawn(async move {
            let mut messages = other.into_on_message();
            while let Some(message) = messages.next().await {
                run.receive(index, &serde_json::from_slice(message.get_payload_bytes()).unwrap_or_default());
            }
        });
    }
    let connection = client.get_multiplexed_async_connection().await?;
    run.play(async |payload| {
        // Sends without waiting for the previous answer, as the adapter does.
        let mut connection = connection.clone();
        tokio::spawn(async move {
            let command = redis::cmd("PUBLISH").arg("bench").arg(payload.to_string()).to_owned();
            command.query_async::<u64>(&mut connection).await
        });
        Ok(())
    })
    .await
}
