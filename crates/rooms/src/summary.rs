//! Keeps the log short when something happens to many rooms at once, as in an outage. In each period, the first rooms
//! get a log line each. Further rooms are logged only at the level `debug`, and one line at the end of the period
//! counts them.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::sleep;

/// How many rooms get their own log line in one period, for each kind of event.
const MAX_LINES: u64 = 10;

const PERIOD: Duration = Duration::from_secs(5);

/// Logs a line about one room at `$level`. If too many rooms have had this event in the current period, it logs at the
/// level `debug`.
macro_rules! report {
    ($summary:expr, $event:ident, $level:ident, $($line:tt)+) => {
        if $summary.admit($crate::summary::RoomEvent::$event) {
            tracing::$level!($($line)+);
        } else {
            tracing::debug!($($line)+);
        }
    };
}

pub(crate) use report;

/// The events of a room that get a log line.
#[derive(Clone, Copy, Debug)]
pub(crate) enum RoomEvent {
    Loaded,
    Unloaded,
    NotLoaded,
    NotSaved,
    Lost,
    ChangesLost,
    Panicked,
    Hung,
    NoSnapshot,
    TasksCancelled,
}

const EVENTS: [RoomEvent; 10] = {
    use RoomEvent::{
        ChangesLost, Hung, Loaded, Lost, NoSnapshot, NotLoaded, NotSaved, Panicked, TasksCancelled, Unloaded,
    };
    [Loaded, Unloaded, NotLoaded, NotSaved, Lost, ChangesLost, Panicked, Hung, NoSnapshot, TasksCancelled]
};

/// Counts how often each `RoomEvent` has happened in the current `PERIOD`, so that only the first rooms get their own
/// log lines.
#[derive(Default)]
pub(crate) struct RoomLogSummary {
    counts: [AtomicU64; EVENTS.len()],
    begun: Notify,
}

impl RoomLogSummary {
    /// Counts an event. Returns whether it gets a line of its own.
    pub(crate) fn admit(&self, event: RoomEvent) -> bool {
        let earlier = self.counts[event as usize].fetch_add(1, Ordering::Relaxed);
        if earlier == 0 {
            self.begun.notify_one();
        }
        earlier < MAX_LINES
    }

    /// Calls `end_period` whenever `PERIOD` has passed since the first event of a period. Never returns.
    pub(crate) async fn run(&self) {
        loop {
            self.begun.notified().await;
            sleep(PERIOD).await;
            self.end_period();
        }
    }

    /// Logs how many rooms have got no line of their own.
    pub(crate) fn end_period(&self) {
        for event in EVENTS {
            let rooms = self.counts[event as usize].swap(0, Ordering::Relaxed).saturating_sub(MAX_LINES);
            if rooms == 0 {
                continue;
            }
            match event {
                RoomEvent::Loaded => tracing::info!(rooms, "more rooms were loaded on this node"),
                RoomEvent::Unloaded => tracing::info!(rooms, "more rooms were saved and unloaded"),
                RoomEvent::NotLoaded => tracing::error!(rooms, "more rooms could not be loaded"),
                RoomEvent::NotSaved => tracing::error!(rooms, "more rooms could not be saved"),
                RoomEvent::Lost => tracing::warn!(rooms, "this node has lost the lease for more rooms"),
                RoomEvent::ChangesLost => {
                    tracing::error!(rooms, "more rooms ended without a save, and lost their last changes");
                }
                RoomEvent::Panicked => tracing::error!(rooms, "more rooms panicked"),
                RoomEvent::Hung => tracing::error!(rooms, "more rooms had a callback that did not return"),
                RoomEvent::NoSnapshot => tracing::error!(rooms, "more rooms could not make a snapshot"),
                RoomEvent::TasksCancelled => tracing::warn!(rooms, "the drain has cancelled the tasks of more rooms"),
            }
        }
    }
}

/// Logs the counts that are not logged yet. A drain can cancel rooms after the task that normally logs the counts has
/// ended.
impl Drop for RoomLogSummary {
    fn drop(&mut self) {
        self.end_period();
    }
}
