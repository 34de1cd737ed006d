//! Numbered messages at a steady pace. After a delay, a feed catches up.

use std::time::Duration;

use clap::ValueEnum;
use tokio::time::{Interval, interval};

#[derive(Clone, Copy, ValueEnum)]
pub(crate) enum Pace {
    /// One message, and then none for a day.
    Quiet,
    /// A few bytes ten times a second, which fill no buffer.
    Light,
    /// A kilobyte ten times a second.
    Busy,
}

pub(crate) struct Feed {
    ticks: Interval,
    padding: String,
    count: u64,
}

impl Feed {
    pub(crate) fn new(pace: Pace) -> Self {
        let (period, padding_bytes) = match pace {
            Pace::Quiet => (Duration::from_hours(24), 0),
            Pace::Light => (Duration::from_millis(100), 0),
            Pace::Busy => (Duration::from_millis(100), 1000),
        };
        Self { ticks: interval(period), padding: "x".repeat(padding_bytes), count: 0 }
    }

    /// Waits for the next message. Cancel-safe.
    pub(crate) async fn next(&mut self) -> String {
        self.ticks.tick().await;
        self.count += 1;
        format!("#{} {}", self.count, self.padding)
    }
}
