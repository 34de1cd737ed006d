//! Histograms of how long callbacks take. Their labels are the socket and the pattern of the route, so clients cannot
//! add series. Without a metrics recorder, the only cost for a callback is reading one flag.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use metrics::{IntoF64, Key, Label, Level, Metadata, Unit, describe_histogram, gauge, with_recorder};
use tokio::time::Instant;

const CONNECT: &str = "wingbeat_channels_connect_duration_seconds";
const JOIN: &str = "wingbeat_channels_join_duration_seconds";
const HANDLE_IN: &str = "wingbeat_channels_handle_in_duration_seconds";

/// How long a thread uses its cached handle of a histogram before it asks the metrics recorder for a new one. The
/// recorder may drop an idle histogram, after which the old handle records nothing.
const LOOKUP_LASTS: Duration = Duration::from_millis(100);

thread_local! {
    /// The histograms that this thread has recently got from the recorder. Asking the recorder for each value would
    /// take a lock that all workers share.
    static LOOKUPS: RefCell<Vec<Arc<Lookup>>> = const { RefCell::new(Vec::new()) };
}

/// The name and labels of a histogram.
#[derive(Clone, Debug)]
pub(crate) struct Histogram(Arc<Key>);

impl Histogram {
    pub(crate) fn of_connect(socket: &'static str) -> Self {
        Self(Arc::new(Key::from_parts(CONNECT, vec![Label::new("socket", socket)])))
    }

    /// Returns the recorder's handle for this histogram, from the thread's cache unless the cached handle has expired
    /// at `now`.
    fn look_up(&self, now: Instant) -> Arc<Lookup> {
        let is_usable = |lookup: &&Arc<Lookup>| Arc::ptr_eq(&lookup.histogram.0, &self.0) && lookup.is_fresh(now);
        let known = LOOKUPS.try_with(|lookups| lookups.borrow().iter().find(is_usable).cloned());
        known.ok().flatten().unwrap_or_else(|| self.ask_recorder(now))
    }

    #[cold]
    fn ask_recorder(&self, now: Instant) -> Arc<Lookup> {
        static METADATA: Metadata<'_> = Metadata::new(module_path!(), Level::INFO, Some(module_path!()));
        let values = with_recorder(|recorder| recorder.register_histogram(&self.0, &METADATA));
        let lookup = Arc::new(Lookup { histogram: self.clone(), values, until: now + LOOKUP_LASTS });
        // `try_with` fails only while the thread ends, when the cache is no longer needed.
        let _ = LOOKUPS.try_with(|lookups| {
            let mut lookups = lookups.borrow_mut();
            lookups.retain(|lookup| lookup.is_fresh(now));
            lookups.push(lookup.clone());
        });
        lookup
    }
}

/// The recorder's handle for a histogram, which a thread may use up to the time `until`.
#[derive(Debug)]
struct Lookup {
    histogram: Histogram,
    values: metrics::Histogram,
    until: Instant,
}

impl Lookup {
    fn is_fresh(&self, now: Instant) -> bool {
        now < self.until
    }

    fn record_since(&self, begun: Instant) {
        let now = Instant::now();
        if self.is_fresh(now) {
            self.values.record(now - begun);
        } else {
            self.histogram.look_up(now).values.record(now - begun);
        }
    }
}

/// The histograms of one route.
#[derive(Debug)]
pub(crate) struct RouteHistograms {
    pub(crate) join: Histogram,
    pub(crate) handle_in: Histogram,
}

impl RouteHistograms {
    pub(crate) fn new(socket: &'static str, route: &str) -> Self {
        let labels = vec![Label::new("socket", socket), Label::new("route", route.to_owned())];
        let histogram = |name: &'static str| Histogram(Arc::new(Key::from_parts(name, labels.clone())));
        Self { join: histogram(JOIN), handle_in: histogram(HANDLE_IN) }
    }
}

/// Whether the application has installed a recorder.
#[derive(Debug, Default)]
pub(crate) struct RecorderDetector(AtomicBool);

impl RecorderDetector {
    /// Checks whether the application has installed a recorder, which it may do at any time. The crate `metrics` has no
    /// function for that, but it calls `into_f64` on a gauge's value only if there is a recorder.
    pub(crate) fn detect(&self) {
        if !self.0.load(Ordering::Relaxed) {
            gauge!("wingbeat_channels_joined").increment(self);
        }
    }

    /// Starts to measure, if there is a recorder.
    #[inline]
    pub(crate) fn stopwatch<'a>(&self, histogram: impl FnOnce() -> Option<&'a Histogram>) -> Stopwatch {
        if !self.0.load(Ordering::Relaxed) {
            return Stopwatch(None);
        }
        let now = Instant::now();
        Stopwatch(histogram().map(|histogram| (histogram.look_up(now), now)))
    }
}

/// Lets `detect` find out whether a metrics recorder is installed: the crate `metrics` calls `into_f64` only if there
/// is one. The call sets the detector's flag, and returns 0, so that the gauge in `detect` does not change.
impl IntoF64 for &RecorderDetector {
    fn into_f64(self) -> f64 {
        describe_histogram!(CONNECT, Unit::Seconds, "How long connect takes, by socket");
        describe_histogram!(JOIN, Unit::Seconds, "How long join takes, by route");
        describe_histogram!(HANDLE_IN, Unit::Seconds, "How long handle_in takes, by route");
        self.0.store(true, Ordering::Relaxed);
        0.0
    }
}

/// Records the time since its start in a histogram when it is dropped. So a callback that times out or is cancelled is
/// measured, too.
#[derive(Debug)]
pub(crate) struct Stopwatch(Option<(Arc<Lookup>, Instant)>);

impl Drop for Stopwatch {
    #[inline]
    fn drop(&mut self) {
        if let Some((lookup, begun)) = &self.0 {
            lookup.record_since(*begun);
        }
    }
}

#[cfg(test)]
mod tests {
    use metrics_exporter_prometheus::PrometheusBuilder;

    use super::*;

    /// The second recorder simulates a recorder that has dropped the idle histogram.
    #[tokio::test(start_paused = true)]
    async fn values_after_a_pause_reach_a_recorder_that_has_forgotten_the_histogram() {
        let (recorder, histogram) = (RecorderDetector(true.into()), Histogram::of_connect("User"));
        let start = || recorder.stopwatch(|| Some(&histogram));
        let [before, after] = [(); 2].map(|()| PrometheusBuilder::new().build_recorder());
        let running = metrics::with_local_recorder(&before, start);
        tokio::time::advance(LOOKUP_LASTS).await;
        metrics::with_local_recorder(&after, || drop((running, start())));
        let metrics = after.handle().render();
        assert!(metrics.contains(&format!("{CONNECT}_count{{socket=\"User\"}} 2")), "{metrics}");
        assert_eq!(LOOKUPS.take().len(), 1);
    }
}
