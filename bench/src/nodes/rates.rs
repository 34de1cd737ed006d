//! Broadcasts per second from one node to another, and their delay. At most `WINDOW` messages are in flight, so that no
//! queue overflows.

use std::error::Error;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use serde_json::{Value, json};
use tokio::time::{interval, sleep};
use wingbeat_channels::pubsub::Adapter;
use wingbeat_channels::{Config, Endpoint, EndpointHandle, History, Payload, Running, not_found};

/// Any error.
pub type Failure = Box<dyn Error + Send + Sync>;

/// The largest number of messages in flight. A subscription can hold more.
const WINDOW: u64 = 512;

/// The rate for measuring the delay, in messages per second.
const LOW_RATE: u32 = 1000;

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
}

/// The state that the sender and the receiver share.
pub(super) struct RateRun {
    started: Instant,
    duration: Duration,
    bytes: usize,
    received: AtomicU64,
    /// Whether delays are recorded: only at the lower rate.
    records_delays: AtomicBool,
    delays: Mutex<Histogram<u64>>,
}

impl RateRun {
    pub(super) fn new(duration: Duration, bytes: usize) -> Arc<Self> {
        Arc::new(Self {
            started: Instant::now(),
            duration,
            bytes,
            received: AtomicU64::new(0),
            records_delays: AtomicBool::new(false),
            delays: Mutex::new(Histogram::new_with_bounds(1, 60_000_000_000, 3).expect("a minute is enough")),
        })
    }

    fn received(&self) -> u64 {
        self.received.load(Ordering::Relaxed)
    }

    fn payload(&self) -> Value {
        let at = self.started.elapsed().as_nanos() as u64;
        json!({ "at": at, "pad": "x".repeat(self.bytes.saturating_sub(40)) })
    }

    fn receive(&self, payload: &Value) {
        if self.records_delays.load(Ordering::Relaxed) {
            let sent = payload["at"].as_u64().unwrap_or_default();
            let delay = (self.started.elapsed().as_nanos() as u64).saturating_sub(sent);
            self.delays.lock().unwrap_or_else(PoisonError::into_inner).saturating_record(delay);
        }
        self.received.fetch_add(1, Ordering::Relaxed);
    }

    /// Measures the rate with `WINDOW` messages in flight, and then the delay at the rate [`LOW_RATE`].
    async fn play(&self, send: impl AsyncFn(Value) -> Result<(), Failure>) -> Result<RateMeasurement, Failure> {
        let (since, mut sent) = (Instant::now(), 0);
        while since.elapsed() < self.duration {
            if sent - self.received() < WINDOW {
                send(self.payload()).await?;
                sent += 1;
            } else {
                tokio::task::yield_now().await;
            }
        }
        let per_second = self.received() as f64 / since.elapsed().as_secs_f64();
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
        while self.received() < sent {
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
    let other = InProcessNode::start(adapter())?;
    other.handle.ready().await;
    let mut subscription = other.handle.subscribe(topic);
    let receiver = run.clone();
    let receiving = tokio::spawn(async move {
        while let Some(Ok(broadcast)) = subscription.recv().await {
            receiver.receive(&broadcast.payload().parse().unwrap_or_default());
        }
    });
    handle.ready().await;
    let figures = run.play(async |payload| Ok(handle.broadcast(topic, "said", Payload::json(&payload)?)?)).await;
    receiving.abort();
    figures
}
