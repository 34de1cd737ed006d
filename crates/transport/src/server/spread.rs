//! Closes the connections evenly over a given time, ahead of a drain. See `Drain::with_spread`.
//!
//! During such a *spread*, the server accepts no connection, but serves the open ones as usual. The drain begins as soon
//! as no connection is open, and finishes the remaining work within its own time.
//!
//! The workers share one schedule, because three clients on three workers must not be closed at the same moment.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::clock;
use crate::options::drain::Drain;
use crate::server::state::ServerState;
use crate::worker::turn::Turn;

/// How often a worker closes the connections that are due.
const STEP: Duration = Duration::from_millis(20);

/// The time that is set aside for the last task. Only a slow disk makes that task take longer.
const LAST_TASK_TIME: Duration = Duration::from_secs(1);

/// The time that a process needs to exit after its last task.
const EXIT_TIME: Duration = Duration::from_millis(200);

/// The state of a spread that all workers share.
pub(crate) struct Spread {
    server: Arc<ServerState>,
    /// The drain that follows. Its code and reason also apply during the spread.
    drain: Drain,
    begun_at: Instant,
    /// The schedule of the connections that the server can still serve.
    served: Schedule,
    /// The schedule of the connections that need a listener, which are the long-poll sessions. It is as short as
    /// that of a drain, because their clients can no longer reach this server.
    cut_off: Schedule,
    /// The number of workers that still accept connections. Nothing is closed until this is 0, because a closed client
    /// could reconnect to such a worker.
    listening: AtomicUsize,
    /// The number of workers that have open connections; `None` once the drain has begun.
    serving: Mutex<Option<usize>>,
}

/// Says when the connections of one kind are due. Clients that leave by themselves shorten it, and keep its pace.
struct Schedule {
    time: Duration,
    /// The number of connections at the beginning.
    total: AtomicUsize,
    closed: AtomicUsize,
}

/// One worker's part in a spread.
pub(crate) struct WorkerSpread {
    spread: Arc<Spread>,
    /// For each schedule, the slab index before which no connection waits for it.
    served_cursor: u32,
    cut_off_cursor: u32,
    is_serving: bool,
    /// When the worker must call [`proceed`](Self::proceed) again.
    pub(crate) next: Instant,
}

impl Spread {
    pub(crate) fn new(server: Arc<ServerState>, drain: Drain) -> Self {
        let workers = server.workers.len();
        Self {
            begun_at: clock::now(),
            served: Schedule::new(drain.spread),
            cut_off: Schedule::new(drain.spread.min(drain.within / 2)),
            listening: AtomicUsize::new(workers),
            serving: Mutex::new(Some(workers)),
            server,
            drain,
        }
    }

    fn schedule(&self, needs_listener: bool) -> &Schedule {
        if needs_listener { &self.cut_off } else { &self.served }
    }

    /// Begins the drain, once, if no worker has an open connection or the time is over.
    fn drain_if_due(&self, now: Instant) {
        let end = self.begun_at + self.served.time;
        if self.serving.lock().take_if(|workers| *workers == 0 || end <= now).is_none() {
            return;
        }
        // The last task may outlast the drain, and must also be over `within` after the end of the spread.
        let time_left = (end + self.drain.within).saturating_duration_since(now + LAST_TASK_TIME + EXIT_TIME);
        self.server.begin_drain(self.drain.clone().with_within(time_left.min(self.drain.within)));
    }
}

impl Schedule {
    fn new(time: Duration) -> Self {
        Self { time, total: AtomicUsize::new(0), closed: AtomicUsize::new(0) }
    }

    /// Counts one more close if it is due after `elapsed`. Each connection has an equal share of the time, and is due
    /// in the middle of it.
    fn take_close(&self, elapsed: Duration) -> bool {
        let due = (self.total.load(Ordering::Relaxed) as f64 * elapsed.div_duration_f64(self.time)).round() as usize;
        let count_if_due = |closed| (closed < due).then_some(closed + 1);
        self.closed.try_update(Ordering::Relaxed, Ordering::Relaxed, count_if_due).is_ok()
    }
}

impl WorkerSpread {
    /// Counts the worker's connections. The worker must have stopped accepting before.
    pub(crate) fn begin(spread: Arc<Spread>, turn: &Turn) -> Self {
        for index in 0..turn.slots.capacity() as u32 {
            if let Some(needs_listener) = needs_listener(turn, index) {
                spread.schedule(needs_listener).total.fetch_add(1, Ordering::Relaxed);
            }
        }
        spread.listening.fetch_sub(1, Ordering::Release);
        Self { spread, served_cursor: 0, cut_off_cursor: 0, is_serving: true, next: clock::now() }
    }

    pub(crate) fn drain(&self) -> &Drain {
        &self.spread.drain
    }

    /// Closes the connections that are due.
    pub(crate) fn proceed(&mut self, turn: &mut Turn, now: Instant) {
        if now < self.next {
            return;
        }
        self.next = now + STEP;
        let spread = &*self.spread;
        if self.is_serving && spread.listening.load(Ordering::Acquire) == 0 {
            let has_cut_off = close_due(spread, true, &mut self.cut_off_cursor, turn, now);
            let has_served = close_due(spread, false, &mut self.served_cursor, turn, now);
            self.is_serving = has_cut_off || has_served;
            if !self.is_serving
                && let Some(workers) = &mut *spread.serving.lock()
            {
                *workers -= 1;
            }
        }
        spread.drain_if_due(now);
    }
}

/// Closes the due connections of one schedule, from `cursor` on. Returns whether this worker has more of them.
fn close_due(spread: &Spread, of_listener: bool, cursor: &mut u32, turn: &mut Turn, now: Instant) -> bool {
    let elapsed = now.saturating_duration_since(spread.begun_at);
    while (*cursor as usize) < turn.slots.capacity() {
        if needs_listener(turn, *cursor) == Some(of_listener) {
            if !spread.schedule(of_listener).take_close(elapsed) {
                return true;
            }
            if let Some(mut connection) = turn.connection(*cursor) {
                connection.drain(spread.drain.code, &spread.drain.reason);
            }
            // Let the handler of a loop look at its queue, so that an idle loop is closed now.
            turn.carry_out();
        }
        *cursor += 1;
    }
    false
}

/// Whether the connection at `index` needs a listener; `None` unless it is open.
fn needs_listener(turn: &Turn, index: u32) -> Option<bool> {
    let slot = turn.slots.get(index as usize).filter(|slot| slot.connection.life.is_open())?;
    Some(slot.connection.stream.is_long_poll())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_close_is_due_in_the_middle_of_its_share_of_the_time() {
        for (total, expected) in [(1, vec![10]), (3, vec![4, 10, 17]), (5, vec![2, 6, 10, 14, 18])] {
            let schedule = Schedule::new(Duration::from_secs(20));
            schedule.total.store(total, Ordering::Relaxed);
            let seconds = (0..=20).filter(|second| schedule.take_close(Duration::from_millis(second * 1000 + 1)));
            assert_eq!(Vec::from_iter(seconds), expected);
        }
    }
}
