//! The measurements of a benchmark, and the report that is printed.

use std::fmt;
use std::time::Duration;

use hdrhistogram::Histogram;
use serde::Serialize;
use wingbeat_base::bucket::nanos;

use super::bottleneck::Bottleneck;
use crate::exit::Failure;

/// Maximum latency that is recorded: an hour. A longer one counts as an hour.
const MAX_NANOS: u64 = 3_600_000_000_000;

/// The measurements of all connections.
pub(super) struct Measurements {
    /// Time from when a message was due until its answer came, in nanoseconds.
    latency: Histogram<u64>,
    /// Time from when a message was due until it was sent, in nanoseconds.
    lag: Histogram<u64>,
    sent: u64,
    pub(super) answered: u64,
    /// Replies with an error status.
    refused: u64,
    pub(super) missing: u64,
    /// Received messages that are not an answer.
    pub(super) others: u64,
    /// Number of connections that ended too early, and the reason of the first one.
    lost: u64,
    end: String,
}

impl Measurements {
    pub(super) fn new() -> Self {
        let histogram = || Histogram::new_with_bounds(1, MAX_NANOS, 3).expect("good bounds");
        let latency = histogram();
        let lag = histogram();
        Self { latency, lag, sent: 0, answered: 0, refused: 0, missing: 0, others: 0, lost: 0, end: String::new() }
    }

    pub(super) fn note_sent(&mut self, lag: Duration, is_sent: bool) {
        self.sent += 1;
        if is_sent {
            self.lag.saturating_record(nanos(lag));
        } else {
            self.missing += 1;
        }
    }

    pub(super) fn note_answered(&mut self, latency: Duration, is_good: bool) {
        self.answered += 1;
        if !is_good {
            self.refused += 1;
        }
        self.latency.saturating_record(nanos(latency));
    }

    pub(super) fn note_end(&mut self, end: String) {
        if self.lost == 0 {
            self.end = end;
        }
        self.lost += 1;
    }

    /// The 99th percentile of how long after its scheduled time this program sent a message.
    pub(super) fn lag(&self) -> Duration {
        Duration::from_nanos(self.lag.value_at_quantile(0.99))
    }
}

/// Microseconds with three decimal places.
pub(super) fn micros(time: Duration) -> f64 {
    nanos(time) as f64 / 1e3
}

/// The result of a benchmark, as text or as JSON. Users parse the JSON, so do not rename the fields.
#[derive(Debug, Serialize)]
pub(super) struct BenchReport {
    connections: u32,
    /// The requested number of messages a second. `None`: each connection sends when its last message is answered.
    rate: Option<f64>,
    opening_us: f64,
    duration_us: f64,
    sent: u64,
    answered: u64,
    refused: u64,
    missing: u64,
    others: u64,
    lost_connections: u64,
    #[serde(skip)]
    end: String,
    answered_per_second: f64,
    latency_us: Percentiles,
    lag_us: Percentiles,
    bottleneck: Option<Bottleneck>,
}

/// Percentiles of a duration, in microseconds.
#[derive(Debug, Serialize)]
struct Percentiles {
    mean: f64,
    p50: f64,
    p90: f64,
    p99: f64,
    #[serde(rename = "p99.9")]
    p999: f64,
    max: f64,
}

impl Percentiles {
    fn new(nanos: &Histogram<u64>) -> Self {
        let at = |quantile| nanos.value_at_quantile(quantile) as f64 / 1e3;
        let max = nanos.max() as f64 / 1e3;
        Self { mean: nanos.mean().round() / 1e3, p50: at(0.5), p90: at(0.9), p99: at(0.99), p999: at(0.999), max }
    }
}

impl BenchReport {
    pub(super) fn new(
        connections: u32,
        rate: Option<f64>,
        opening: Duration,
        duration: Duration,
        measurements: &Measurements,
        bottleneck: Option<Bottleneck>,
    ) -> Self {
        Self {
            connections,
            rate,
            opening_us: micros(opening),
            duration_us: micros(duration),
            sent: measurements.sent,
            answered: measurements.answered,
            refused: measurements.refused,
            missing: measurements.missing,
            others: measurements.others,
            lost_connections: measurements.lost,
            end: measurements.end.clone(),
            answered_per_second: measurements.answered as f64 / duration.as_secs_f64(),
            latency_us: Percentiles::new(&measurements.latency),
            lag_us: Percentiles::new(&measurements.lag),
            bottleneck,
        }
    }

    /// Fails if a connection was lost, or if a message was not answered or was answered with an error.
    pub(super) fn check(&self) -> Result<(), Failure> {
        if self.lost_connections > 0 {
            return Err(Failure::lost(format!("{} connections were lost: {}", self.lost_connections, self.end)));
        }
        match (self.missing, self.refused) {
            (0, 0) => Ok(()),
            (0, refused) => Err(Failure::lost(format!("the server answered {refused} messages with an error"))),
            _ if self.answered == 0 && self.others > 0 => Err(Failure::lost(format!(
                "the server does not echo messages: {} came, and none was a copy of a sent one",
                self.others
            ))),
            (missing, _) => Err(Failure::lost(format!("{missing} messages were not answered"))),
        }
    }
}

impl fmt::Display for BenchReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = |micros: f64| micros / 1e6;
        writeln!(f, "connections  {}, open after {:.2} s", self.connections, seconds(self.opening_us))?;
        writeln!(
            f,
            "messages     {} sent, {} answered in {:.1} s",
            self.sent,
            self.answered,
            seconds(self.duration_us)
        )?;
        write!(f, "answers      {:.0} a second", self.answered_per_second)?;
        match self.rate {
            Some(rate) => writeln!(f, " of {rate} asked for")?,
            None => writeln!(f, ", each connection waiting for its last answer")?,
        }
        writeln!(f, "             {:>9} {:>9} {:>9} {:>9} {:>9}", "p50", "p90", "p99", "p99.9", "max")?;
        row(f, "latency", &self.latency_us)?;
        if self.rate.is_some() {
            row(f, "sent late by", &self.lag_us)?;
        }
        if self.others > 0 {
            writeln!(f, "others       {} received messages were not answers", self.others)?;
        }
        if let Some(bottleneck) = &self.bottleneck {
            writeln!(f, "\n{bottleneck}")?;
        }
        Ok(())
    }
}

fn row(f: &mut fmt::Formatter<'_>, name: &str, times: &Percentiles) -> fmt::Result {
    let millis = |micros: f64| format!("{:.3}", micros / 1e3);
    let [p50, p90, p99, p999, max] = [times.p50, times.p90, times.p99, times.p999, times.max].map(millis);
    writeln!(f, "{name:<12} {p50:>9} {p90:>9} {p99:>9} {p999:>9} {max:>9} ms")
}
