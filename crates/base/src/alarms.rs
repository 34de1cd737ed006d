//! Deadlines that share one task. A task for each would double the memory of an idle room, and take a fifth of an idle
//! client's memory.

use std::collections::BTreeMap;
use std::time::Instant;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::yield_now;
use tokio::time::sleep_until;

/// After this many alarms in a row, the alarm task yields, so that the worker can do other work.
const ALARMS_PER_YIELD: usize = 64;

/// A point in time on some clock.
pub trait AlarmTime: Copy + Ord {
    /// Whether the clock has reached this time.
    fn has_passed(self) -> bool;

    /// Waits until the clock has reached this time.
    fn wait(self) -> impl Future<Output = ()> + Send;
}

/// A time on tokio's clock.
impl AlarmTime for Instant {
    fn has_passed(self) -> bool {
        self <= tokio::time::Instant::now().into_std()
    }

    fn wait(self) -> impl Future<Output = ()> + Send {
        sleep_until(self.into())
    }
}

/// Values that each wait for a deadline. A key is the deadline, and a number that distinguishes equal deadlines.
pub struct Alarms<T, Time = Instant> {
    waiting: Mutex<BTreeMap<(Time, u64), T>>,
    /// Wakes the alarm task when a new alarm is earlier than all others.
    changed: Notify,
}

impl<T, Time> Default for Alarms<T, Time> {
    fn default() -> Self {
        Self { waiting: Mutex::default(), changed: Notify::new() }
    }
}

impl<T, Time: AlarmTime> Alarms<T, Time> {
    /// Lets `value` wait for the deadline in `key`.
    pub fn set(&self, key: (Time, u64), value: T) {
        let mut waiting = self.waiting.lock();
        if waiting.first_key_value().is_none_or(|(first, _)| key < *first) {
            self.changed.notify_one();
        }
        waiting.insert(key, value);
    }

    /// Drops the value of `key`, if it still waits.
    pub fn cancel(&self, key: (Time, u64)) {
        self.waiting.lock().remove(&key);
    }

    /// Calls `ring` with each value when its deadline has passed. Never returns.
    pub async fn run(&self, ring: impl Fn(T)) {
        loop {
            for _ in 0..ALARMS_PER_YIELD {
                ring(self.next().await);
            }
            yield_now().await;
        }
    }

    async fn next(&self) -> T {
        loop {
            let next_deadline = match self.waiting.lock().first_entry() {
                Some(first) if first.key().0.has_passed() => return first.remove(),
                first => first.map(|first| first.key().0),
            };
            match next_deadline {
                Some(at) => {
                    // The deadline and a new, earlier alarm both lead to another look at the first entry.
                    tokio::select! {
                        biased;
                        () = self.changed.notified() => {}
                        () = at.wait() => {}
                    }
                }
                None => self.changed.notified().await,
            }
        }
    }
}
