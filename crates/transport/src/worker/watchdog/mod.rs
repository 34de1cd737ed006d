//! Finds the code that blocks a worker. A separate thread observes all workers for this, because a worker that is stuck
//! cannot report anything.
//!
//! Before each run of callbacks, a worker records what it is about to do. That takes one atomic store, and no clock.
//! The thread checks 50 times a second what each worker is doing, and sleeps while all workers sleep.

mod activity;
pub(crate) mod checks;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::Thread;
use std::time::Duration;

use parking_lot::Mutex;

pub(crate) use activity::WorkerActivity;
use activity::{ConnectionActivity, HandlerNames};

/// If a turn or a task takes longer than this, the worker logs a warning.
pub(crate) const SLOW: Duration = Duration::from_millis(100);

/// The state of a worker that other threads can see.
#[derive(Debug, Default)]
pub(crate) struct WorkerStatus {
    /// A counter that grows at the beginning and at the end of each turn, so it is odd during a turn.
    turns: AtomicU64,
    /// A counter that grows whenever the worker's thread wakes or goes to sleep, so it is odd while the thread is
    /// awake.
    wakes: AtomicU64,
    doing: AtomicU64,
    /// The activity that the watchdog thread has seen for the longest time in the turn with the number `suspect_turn`.
    suspect: AtomicU64,
    suspect_turn: AtomicU64,
    /// Whether the watchdog thread has seen `suspect` at several checks in a row.
    suspect_blocks: AtomicBool,
    handlers: Mutex<HandlerNames>,
    is_stuck: AtomicBool,
    has_ended: AtomicBool,
}

impl WorkerStatus {
    /// Stores what the worker is about to do for the connection at `index`.
    #[inline]
    pub(crate) fn note_activity(&self, activity: WorkerActivity, index: u32) {
        self.doing.store(ConnectionActivity { activity, index }.pack(), Ordering::Relaxed);
    }

    pub(crate) fn is_stuck(&self) -> bool {
        self.is_stuck.load(Ordering::Relaxed)
    }

    fn describe(&self, doing: ConnectionActivity) -> String {
        self.handlers.lock().describe(doing)
    }
}

/// The activity that has most likely made a worker slow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Suspect {
    doing: ConnectionActivity,
    /// Whether the activity was seen long enough to count as blocking. If not, it may be just one of many short
    /// activities.
    blocks: bool,
}

/// The handle through which a worker reports its activity to the watchdog thread. No thread observes the default value.
#[derive(Debug, Default)]
pub(crate) struct Watchdog {
    observed: Arc<WorkerStatus>,
    thread: Arc<WatchdogThread>,
    /// The worker's own copy of `WorkerStatus::turns`.
    turns: u64,
}

impl Watchdog {
    /// Makes the worker's runtime report when it sleeps and wakes. Tasks run outside of turns, so the watchdog thread
    /// could not otherwise distinguish a blocked task from an idle worker.
    pub(crate) fn observe(&self, runtime: &mut tokio::runtime::Builder) {
        let observed = self.observed.clone();
        let thread = self.thread.clone();
        let count = move || {
            // `SeqCst` ensures that the watchdog thread misses no wake-up; see `WatchdogThread::sleep`.
            if observed.wakes.fetch_add(1, Ordering::SeqCst).is_multiple_of(2) {
                thread.wake_if_asleep();
            }
        };
        // Count one wake-up now, because the thread is awake from the start and the runtime reports only changes.
        count();
        runtime.on_thread_park(count.clone()).on_thread_unpark(count);
    }

    #[inline]
    pub(crate) fn begin(&mut self) {
        self.turns += 1;
        self.observed.turns.store(self.turns, Ordering::Relaxed);
    }

    #[inline]
    pub(crate) fn end(&mut self) {
        self.turns += 1;
        self.observed.turns.store(self.turns, Ordering::Relaxed);
    }

    /// As [`WorkerStatus::note_activity`].
    #[inline]
    pub(crate) fn note_activity(&self, activity: WorkerActivity, index: u32) {
        self.observed.note_activity(activity, index);
    }

    /// The connection at `index` has a handler with this name from now on.
    pub(crate) fn note_handler(&self, index: u32, name: &'static str) {
        self.observed.handlers.lock().set(index, name);
    }

    /// The longest activity of the current turn, if the watchdog thread has seen one.
    pub(crate) fn suspect(&self) -> Option<Suspect> {
        let is_of_this_turn = self.observed.suspect_turn.load(Ordering::Acquire) == self.turns;
        let doing = ConnectionActivity::unpack(self.observed.suspect.load(Ordering::Relaxed));
        is_of_this_turn.then(|| Suspect { doing, blocks: self.observed.suspect_blocks.load(Ordering::Relaxed) })
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        // Wake the watchdog thread, so that it can end when the last worker has ended.
        self.observed.has_ended.store(true, Ordering::SeqCst);
        self.thread.wake_if_asleep();
    }
}

/// The workers' handle to the watchdog thread, with which they wake it.
#[derive(Debug, Default)]
struct WatchdogThread {
    sleeps: AtomicBool,
    thread: OnceLock<Thread>,
}

impl WatchdogThread {
    fn wake_if_asleep(&self) {
        if self.sleeps.load(Ordering::SeqCst)
            && let Some(thread) = self.thread.get()
        {
            thread.unpark();
        }
    }
}
