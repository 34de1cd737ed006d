//! Finds callbacks that block a worker. A separate thread observes all workers for this.
//!
//! Before each run of callbacks, a worker stores what it is about to do. This is a store and needs no clock. The thread
//! checks 50 times a second what each worker is doing, and sleeps while all are idle.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::thread::Thread;
use std::time::Duration;

/// The time between two checks of the thread.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// After this many checks without any activity, the thread sleeps until a worker wakes it.
const MAX_IDLE_CHECKS: u32 = 50;

/// What a worker is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Activity {
    /// None of the below.
    Other,
    /// A mount answers a request.
    Request,
    Open,
    Message,
    Info,
    Drained,
    Close,
    /// A job from `Workers::run`.
    Job,
}

impl Activity {
    /// In the order of their numbers, because `suspect` uses these as indices.
    const ALL: [Self; 8] =
        [Self::Other, Self::Request, Self::Open, Self::Message, Self::Info, Self::Drained, Self::Close, Self::Job];

    /// Whether this is a callback of a handler.
    pub(crate) const fn is_of_handler(self) -> bool {
        !matches!(self, Self::Other | Self::Request | Self::Job)
    }

    /// The name of the callback in the log, and in the metric `wingbeat_slow_turns_total`, on which users' dashboards
    /// depend.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Other => "no callback",
            Self::Request => "handle_request",
            Self::Open => "handle_open",
            Self::Message => "handle_message",
            Self::Info => "handle_info",
            Self::Drained => "handle_drained",
            Self::Close => "handle_close",
            Self::Job => "a job",
        }
    }
}

/// Packs an activity and the index of its connection into one number.
fn packed(activity: Activity, index: u32) -> u64 {
    (activity as u64) << 32 | u64::from(index)
}

#[derive(Debug, Default)]
struct Observed {
    /// Odd while the worker handles a batch.
    batch: AtomicU64,
    doing: AtomicU64,
    /// The activity that the thread has seen for the longest time in `suspect_batch`.
    suspect: AtomicU64,
    suspect_batch: AtomicU64,
}

/// The worker's end. By default, no thread observes it.
#[derive(Debug, Default)]
pub(crate) struct Watchdog {
    observed: Arc<Observed>,
    watchdog_thread: Arc<WatchdogThread>,
    batch: u64,
}

impl Watchdog {
    #[inline]
    pub(crate) fn begin(&mut self) {
        self.batch += 1;
        self.observed.batch.store(self.batch, Ordering::Relaxed);
        if self.watchdog_thread.sleeps.load(Ordering::Relaxed) {
            self.watchdog_thread.wake();
        }
    }

    #[inline]
    pub(crate) fn end(&mut self) {
        self.batch += 1;
        self.observed.batch.store(self.batch, Ordering::Relaxed);
    }

    /// Stores what the worker is about to do for the connection at `index`.
    #[inline]
    pub(crate) fn note(&self, activity: Activity, index: u32) {
        self.observed.doing.store(packed(activity, index), Ordering::Relaxed);
    }

    /// The longest activity of the current batch, if the thread has seen one.
    pub(crate) fn suspect(&self) -> Option<(Activity, u32)> {
        let observed = &self.observed;
        let is_of_this_batch = observed.suspect_batch.load(Ordering::Acquire) == self.batch;
        let suspect = observed.suspect.load(Ordering::Relaxed);
        let activity = Activity::ALL.get((suspect >> 32) as usize).copied()?;
        is_of_this_batch.then_some((activity, suspect as u32))
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        // The thread must notice when the last worker ends, because it ends, too.
        self.watchdog_thread.wake();
    }
}

/// The thread, as the workers see it.
#[derive(Debug, Default)]
struct WatchdogThread {
    sleeps: AtomicBool,
    thread: OnceLock<Thread>,
}

impl WatchdogThread {
    #[cold]
    fn wake(&self) {
        self.sleeps.store(false, Ordering::Relaxed);
        if let Some(thread) = self.thread.get() {
            thread.unpark();
        }
    }
}

/// What the thread has last seen of a worker.
#[derive(Debug, Default)]
struct Seen {
    batch: u64,
    doing: u64,
    /// The number of checks in a row with the same activity.
    times: u32,
    /// The maximum of `times` in this batch.
    most: u32,
}

impl Seen {
    /// Checks a worker. Returns whether it has done anything since the last check.
    fn check(&mut self, observed: &Observed) -> bool {
        let (batch, doing) = (observed.batch.load(Ordering::Relaxed), observed.doing.load(Ordering::Relaxed));
        let is_same_batch = batch == self.batch;
        if batch % 2 == 1 {
            self.times = if is_same_batch && doing == self.doing { self.times + 1 } else { 1 };
            self.most = if is_same_batch { self.most } else { 0 };
            if self.times > self.most {
                self.most = self.times;
                observed.suspect.store(doing, Ordering::Relaxed);
                observed.suspect_batch.store(batch, Ordering::Release);
            }
        }
        (self.batch, self.doing) = (batch, doing);
        !is_same_batch || batch % 2 == 1
    }
}

/// Starts the thread, and returns the ends of `count` workers. If the thread cannot start, the callbacks that block a
/// worker are not found.
pub(crate) fn start(count: usize) -> Vec<Watchdog> {
    let watchdog_thread = Arc::new(WatchdogThread::default());
    let watchdogs: Vec<_> = (0..count)
        .map(|_| Watchdog { observed: Arc::default(), watchdog_thread: watchdog_thread.clone(), batch: 0 })
        .collect();
    let workers: Vec<_> =
        watchdogs.iter().map(|watchdog| (Arc::downgrade(&watchdog.observed), Seen::default())).collect();
    let run = {
        let watchdog_thread = watchdog_thread.clone();
        move || watch(&watchdog_thread, workers)
    };
    match std::thread::Builder::new().name("wingbeat-watchdog".to_owned()).spawn(run) {
        Ok(thread) => drop(watchdog_thread.thread.set(thread.thread().clone())),
        Err(error) => tracing::warn!(%error, "cannot start the thread that reports blocked workers"),
    }
    watchdogs
}

fn watch(watchdog_thread: &WatchdogThread, mut workers: Vec<(Weak<Observed>, Seen)>) {
    let mut idle = 0;
    loop {
        std::thread::sleep(CHECK_INTERVAL);
        idle += 1;
        workers.retain_mut(|(observed, seen)| {
            let Some(observed) = observed.upgrade() else { return false };
            if seen.check(&observed) {
                idle = 0;
            }
            true
        });
        if workers.is_empty() {
            return;
        }
        if idle >= MAX_IDLE_CHECKS {
            watchdog_thread.sleeps.store(true, Ordering::Relaxed);
            // A wake-up that comes before `park` is not lost: `park` then returns at once.
            while watchdog_thread.sleeps.load(Ordering::Relaxed) {
                std::thread::park();
            }
            idle = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_stands_longest_is_to_blame() {
        let mut watchdog = Watchdog::default();
        let (observed, mut seen) = (watchdog.observed.clone(), Seen::default());
        assert!(!seen.check(&observed));
        watchdog.begin();
        watchdog.note(Activity::Info, 7);
        assert!(seen.check(&observed));
        watchdog.note(Activity::Message, 8);
        assert!(seen.check(&observed) && seen.check(&observed) && seen.check(&observed));
        watchdog.note(Activity::Close, 9);
        assert!(seen.check(&observed) && seen.check(&observed));
        assert_eq!(watchdog.suspect(), Some((Activity::Message, 8)));
        watchdog.end();
        assert!(seen.check(&observed), "it has ended a batch");
        assert!(!seen.check(&observed));
        watchdog.begin();
        assert_eq!(watchdog.suspect(), None, "that was another batch");
    }
}
