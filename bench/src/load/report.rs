//! The result of a measurement, and the meter that takes it: messages, time, and CPU time of the server.

use std::fmt;
use std::io;
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use serde::Serialize;

use crate::process::Usage;

/// The result of a measurement.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Report {
    /// Echoed messages, deliveries of a fan-out, or joins.
    pub messages: u64,
    /// The duration in seconds.
    pub seconds: f64,
    /// Messages per second.
    pub rate: f64,
    /// CPU time of the server per message in nanoseconds, if its process is known.
    pub cpu_ns: Option<f64>,
    /// The number of cores that the server used. With one thread this must be near 1; otherwise the load generator is
    /// the bottleneck.
    pub utilisation: Option<f64>,
    /// The time that the server waited for a core, divided by the duration. Above 0.02, other programs disturbed the
    /// measurement.
    pub waited: Option<f64>,
    /// The latency of messages, if it was measured.
    pub latency: Option<Latency>,
}

/// Percentiles in microseconds.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Latency {
    /// The median latency: 50 % of the messages were faster.
    pub p50: f64,
    /// The 90th percentile: 90 % of the messages were faster.
    pub p90: f64,
    /// The 99th percentile: 99 % of the messages were faster.
    pub p99: f64,
    /// The 99.9th percentile: 99.9 % of the messages were faster.
    pub p999: f64,
    /// The latency of the slowest message.
    pub max: f64,
}

impl From<&Histogram<u64>> for Latency {
    /// Takes the percentiles from a histogram of nanoseconds.
    fn from(histogram: &Histogram<u64>) -> Self {
        let micros = |quantile| histogram.value_at_quantile(quantile) as f64 / 1000.0;
        Self { p50: micros(0.5), p90: micros(0.9), p99: micros(0.99), p999: micros(0.999), max: micros(1.0) }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} messages in {:.2} s, {:.0} a second", self.messages, self.seconds, self.rate)?;
        if let (Some(cpu_ns), Some(utilisation)) = (self.cpu_ns, self.utilisation) {
            write!(f, "; server: {cpu_ns:.0} ns CPU each, {:.0} % of a core", utilisation * 100.0)?;
        }
        if let Some(waited) = self.waited.filter(|&waited| waited > 0.02) {
            write!(f, ", kept from it for {:.0} %", waited * 100.0)?;
        }
        if let Some(Latency { p50, p90, p99, p999, max }) = self.latency {
            write!(f, "; latency in us: p50 {p50:.1}, p90 {p90:.1}, p99 {p99:.1}, p99.9 {p999:.1}, max {max:.1}")?;
        }
        Ok(())
    }
}

/// Measures the messages, the elapsed time and the server's CPU time between `start` and `stop`.
#[derive(Debug)]
pub struct Meter {
    pid: Option<u32>,
    usage: Usage,
    since: Instant,
    messages: u64,
}

impl Meter {
    /// Starts the measurement. `messages` is the current value of the caller's counter.
    pub fn start(pid: Option<u32>, messages: u64) -> io::Result<Self> {
        let usage = pid.map_or(Ok(Usage::default()), Usage::of)?;
        Ok(Self { pid, usage, since: Instant::now(), messages })
    }

    /// The start time.
    pub fn since(&self) -> Instant {
        self.since
    }

    /// Ends the measurement. `messages` is the new value of the counter.
    pub fn stop(self, messages: u64, latency: &Histogram<u64>) -> io::Result<Report> {
        let seconds = self.since.elapsed().as_secs_f64();
        let messages = messages - self.messages;
        let usage = self.pid.map(Usage::of).transpose()?;
        let since = |now: Duration, then: Duration| now.saturating_sub(then).as_secs_f64();
        let cpu = usage.map(|usage| since(usage.ran, self.usage.ran));
        Ok(Report {
            messages,
            seconds,
            rate: messages as f64 / seconds,
            cpu_ns: cpu.map(|cpu| cpu * 1e9 / messages.max(1) as f64),
            utilisation: cpu.map(|cpu| cpu / seconds),
            waited: usage.map(|usage| since(usage.waited, self.usage.waited) / seconds),
            latency: (!latency.is_empty()).then(|| latency.into()),
        })
    }
}

/// A histogram of nanoseconds with three significant digits, up to one minute.
pub fn histogram() -> Histogram<u64> {
    // The bounds are constants, so this cannot fail.
    Histogram::new_with_bounds(1, 60_000_000_000, 3).or_else(|_| Histogram::new(3)).unwrap_or_else(|_| unreachable!())
}
