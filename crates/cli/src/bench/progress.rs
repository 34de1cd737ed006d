//! Shows the progress of a benchmark in the terminal.

use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use tokio::time::sleep;

const INTERVAL: Duration = Duration::from_millis(200);

/// A progress bar on standard error. It is hidden if standard error is not a terminal.
pub(super) struct BenchProgress(ProgressBar);

impl BenchProgress {
    pub(super) fn new(duration: Duration) -> Self {
        let bar = ProgressBar::new(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX));
        let style = ProgressStyle::with_template("{bar:30} {msg}").expect("a template");
        Self(bar.with_style(style))
    }

    /// Shows how many connections are open.
    pub(super) fn show_open(&self, connections: usize) {
        self.0.set_message(format!("{connections} connections"));
    }

    /// Waits until the next update. Cancel-safe, but each call starts a new interval.
    pub(super) async fn tick(&self) {
        sleep(INTERVAL).await;
    }

    pub(super) fn show(&self, elapsed: Duration, answered: u64) {
        self.0.set_position(u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX));
        let rate = answered as f64 / elapsed.as_secs_f64();
        self.0.set_message(format!("{:.0} s, {answered} answers, {rate:.0} a second", elapsed.as_secs_f64()));
    }

    /// Removes the bar.
    pub(super) fn end(&self) {
        self.0.finish_and_clear();
    }
}
