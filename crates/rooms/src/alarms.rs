//! The deadlines of all rooms of one worker. One task waits for all these deadlines, because a task for each room would
//! double the memory of an idle room.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::yield_now;
use tokio::time::timeout_at;

/// After this many alarms in a row, the alarm task yields, so that the worker can do other work.
const ALARMS_PER_YIELD: usize = 64;

/// Values that each wait for a deadline. A key is the deadline, and a number that distinguishes equal deadlines.
pub(crate) struct Alarms<T> {
    waiting: Mutex<BTreeMap<(Instant, u64), Arc<T>>>,
    /// Wakes the alarm task when a new alarm is earlier than all others.
    changed: Notify,
}

impl<T> Alarms<T> {
    pub(crate) fn new() -> Self {
        Self { waiting: Mutex::default(), changed: Notify::new() }
    }

    pub(crate) fn set(&self, key: (Instant, u64), value: Arc<T>) {
        let mut waiting = self.waiting.lock();
        if waiting.first_key_value().is_none_or(|(first, _)| key < *first) {
            self.changed.notify_one();
        }
        waiting.insert(key, value);
    }

    pub(crate) fn cancel(&self, key: (Instant, u64)) {
        self.waiting.lock().remove(&key);
    }

    /// Calls `ring` with each value when its deadline has passed. Never returns.
    pub(crate) async fn run(&self, ring: impl Fn(&T)) {
        loop {
            for _ in 0..ALARMS_PER_YIELD {
                ring(&*self.next().await);
            }
            yield_now().await;
        }
    }

    async fn next(&self) -> Arc<T> {
        loop {
            let first = match self.waiting.lock().first_entry() {
                Some(first) if first.key().0 <= tokio::time::Instant::now().into_std() => return first.remove(),
                first => first.map(|first| first.key().0),
            };
            match first {
                Some(at) => drop(timeout_at(at.into(), self.changed.notified()).await),
                None => self.changed.notified().await,
            }
        }
    }
}
