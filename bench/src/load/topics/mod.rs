//! Loads for many small topics of the reference app: broadcasts that members push, and commands of the admin routes.
//! The server has to find the few workers that a message concerns, so these loads also count how often its threads
//! wake.

mod commands;
mod members;

use std::io;

use hdrhistogram::Histogram;

use super::report::{Meter, Report};
use super::target::Target;
use crate::process::wake_ups;

pub use commands::{Command, CommandLoad};
pub use members::{SmallTopics, TopicKind};

/// The result of a measurement.
#[derive(Clone, Debug)]
pub struct TopicReport {
    /// The rate, CPU time and latency. Its messages are deliveries to members, or commands.
    pub report: Report,
    /// Wake-ups of the server's threads per broadcast or command, if its process is known.
    pub wake_ups: Option<f64>,
}

/// A [`Meter`] that also counts wake-ups.
struct TopicMeter {
    pid: Option<u32>,
    wake_ups: Option<u64>,
    meter: Meter,
}

impl TopicMeter {
    fn start(target: &Target) -> io::Result<Self> {
        let pid = target.pid;
        Ok(Self { pid, wake_ups: pid.map(wake_ups).transpose()?, meter: Meter::start(pid, 0)? })
    }

    /// Ends the measurement. `latency` must have one value for each broadcast or command, because the wake-ups are
    /// divided by that number.
    fn stop(self, messages: u64, latency: &Histogram<u64>) -> io::Result<TopicReport> {
        let report = self.meter.stop(messages, latency)?;
        let counts = self.pid.map(wake_ups).transpose()?.zip(self.wake_ups);
        let wake_ups = counts.map(|(now, then)| now.saturating_sub(then) as f64 / latency.len().max(1) as f64);
        Ok(TopicReport { report, wake_ups })
    }
}
