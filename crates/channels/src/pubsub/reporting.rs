//! Publishes the metrics of an endpoint once a second. Workers also publish the metrics, but not while they are idle or
//! stuck, and other threads keep changing the counters in that time.

use std::sync::{Arc, Weak};
use std::time::Duration;

use wingbeat_transport::workers::Workers;

use super::PubSub;
use crate::telemetry::TOKEN_CUTOFF;
use crate::worker::post;

const INTERVAL: Duration = Duration::from_secs(1);

impl PubSub {
    /// Publishes the metrics now, and then until the endpoint is dropped.
    pub(crate) fn start_reporting(self: &Arc<Self>, workers: &Workers, has_threads: bool) {
        let pubsub = Arc::downgrade(self);
        report(&pubsub);
        if has_threads {
            let keep_reporting = move || {
                while report(&pubsub) {
                    std::thread::sleep(INTERVAL);
                }
            };
            if let Err(error) = std::thread::Builder::new().name("wingbeat-metrics".into()).spawn(keep_reporting) {
                tracing::warn!(%error, "cannot start the thread for metrics; they will be late on a quiet server");
            }
        } else if self.cluster().is_some() {
            // In the testing kit, run this timer only if there is a broker, because each tick slows down a test with a
            // paused clock.
            let keep_reporting = async move {
                while report(&pubsub) {
                    tokio::time::sleep(INTERVAL).await;
                }
            };
            post::task(workers, post::first(workers), keep_reporting);
        }
    }
}

/// Publishes the metrics. Returns `false` if the endpoint no longer exists.
fn report(pubsub: &Weak<PubSub>) -> bool {
    let Some(pubsub) = pubsub.upgrade() else { return false };
    pubsub.telemetry().publish_with_broker(pubsub.cluster().map(|cluster| !cluster.is_broker_available()));
    if let Some(revocations) = pubsub.access().revocations() {
        let cutoff = revocations.cutoff(wingbeat_base::wall_time()).unwrap_or_default();
        metrics::gauge!(TOKEN_CUTOFF).set(cutoff.time().as_secs_f64());
    }
    true
}
