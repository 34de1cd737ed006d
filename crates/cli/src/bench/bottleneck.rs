//! Detects whether this program, and not the server, was the bottleneck of a benchmark.

use std::fmt;
use std::time::{Duration, Instant};

use cpu_time::ProcessTime;
use serde::Serialize;

use super::measurements::micros;

/// The share of the available CPU time above which this program counts as the bottleneck. Some messages then wait for
/// this program and not for the server.
const MAX_CPU_SHARE: f64 = 0.9;
/// This program counts as the bottleneck if it sends more than 1 % of the messages later than this after their
/// scheduled time.
const MAX_LAG: Duration = Duration::from_millis(1);

/// How this program, and not the server, has limited the results. Do not rename the fields: they are part of the JSON
/// report.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
#[serde(tag = "kind", rename_all = "lowercase")]
pub(super) enum Bottleneck {
    /// This program used almost all CPU time. `share` is the used fraction of `threads` cores.
    Cpu { share: f64, threads: usize },
    /// This program sent messages too late.
    Schedule { late_us: f64 },
}

impl fmt::Display for Bottleneck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cpu { share, threads } => write!(
                f,
                "This program was the limit, not the server: it used {:.0} % of {threads} cores.\n\
                 The server may handle more messages than this, and answer faster.",
                share * 100.0
            ),
            Self::Schedule { late_us } => write!(
                f,
                "This program did not keep its schedule: it sent one message in a hundred\n\
                 more than {:.1} ms late. The latency includes this delay.",
                late_us / 1e3
            ),
        }
    }
}

/// Measures the CPU time of this process since [`begin`](Self::begin).
pub(super) struct CpuUsage {
    begin: Instant,
    cpu: ProcessTime,
}

impl CpuUsage {
    pub(super) fn begin() -> Self {
        Self { begin: Instant::now(), cpu: ProcessTime::now() }
    }

    /// Returns how this program has limited the results, if it has. `lag` is the 99th percentile of how long after its
    /// scheduled time a message was sent.
    pub(super) fn bottleneck(&self, threads: usize, lag: Duration) -> Option<Bottleneck> {
        find_bottleneck(self.cpu.elapsed(), self.begin.elapsed(), threads, lag)
    }
}

fn find_bottleneck(cpu: Duration, elapsed: Duration, threads: usize, lag: Duration) -> Option<Bottleneck> {
    let share = cpu.as_secs_f64() / (elapsed.as_secs_f64() * threads as f64);
    if share > MAX_CPU_SHARE {
        return Some(Bottleneck::Cpu { share, threads });
    }
    (lag > MAX_LAG).then(|| Bottleneck::Schedule { late_us: micros(lag) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn high_cpu_use_and_late_messages_are_bottlenecks() {
        let [little, much, second] = [100, 1_900, 1_000].map(Duration::from_millis);
        assert_eq!(find_bottleneck(little, second, 2, Duration::from_micros(80)), None);
        assert!(matches!(find_bottleneck(much, second, 2, little), Some(Bottleneck::Cpu { threads: 2, .. })));
        assert_eq!(find_bottleneck(little, second, 2, little), Some(Bottleneck::Schedule { late_us: 100_000.0 }));
    }
}
