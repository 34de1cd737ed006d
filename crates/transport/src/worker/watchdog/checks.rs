//! The thread that observes the workers. It counts its checks instead of reading a clock, so that a process that was
//! stopped as a whole does not look stuck afterwards.
//!
//! A worker has two counters: `turns` is odd during a turn of its event loop, and `wakes` is odd while its thread is
//! awake. If neither has changed since the last check, an awake worker has made no progress.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::{ConnectionActivity, SLOW, Suspect, Watchdog, WatchdogThread, WorkerActivity, WorkerStatus};
use crate::clock;
use crate::id::WorkerId;
use crate::worker::turn::Turn;
use crate::worker::workers::Workers;

/// How often the watchdog thread checks what each worker is doing.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// After this many checks at which all workers slept, the thread sleeps until a worker wakes it.
const MAX_IDLE_CHECKS: u32 = 50;
/// A callback or other work counts as blocking its worker if the watchdog thread sees it at this many checks in a row.
const BLOCKING_CHECKS: u32 = 3;
/// A worker is stuck if it stays in one `WorkerActivity`, such as one callback, for this time. The callbacks for all
/// messages of one read count as one.
pub(crate) const STUCK: Duration = Duration::from_secs(5);

/// Starts the watchdog thread, and returns a [`Watchdog`] for each of the `workers`. If the thread cannot start, the
/// server runs on, but does not report the code that blocks a worker.
pub(crate) fn start(workers: &Workers) -> Vec<Watchdog> {
    let shared = Arc::new(WatchdogThread::default());
    let own = shared.clone();
    let watched = workers.clone();
    match std::thread::Builder::new().name("wingbeat-watchdog".to_owned()).spawn(move || own.run(&watched)) {
        Ok(thread) => {
            let _ = shared.thread.set(thread.thread().clone());
        }
        Err(error) => tracing::warn!(%error, "cannot start the thread that reports blocked workers"),
    }
    let watchdog = |id| Watchdog { observed: workers.inbox(id).observed().clone(), thread: shared.clone(), turns: 0 };
    workers.ids().map(watchdog).collect()
}

impl WatchdogThread {
    fn run(&self, workers: &Workers) {
        let mut watched: Vec<_> = workers.ids().map(|id| (id, WorkerSample::default())).collect();
        let mut idle_checks = 0;
        while !watched.is_empty() {
            std::thread::sleep(CHECK_INTERVAL);
            idle_checks += 1;
            watched.retain_mut(|(id, seen)| {
                let observed = workers.inbox(*id).observed();
                if observed.has_ended.load(Ordering::Relaxed) {
                    set_stuck(observed, false);
                    return false;
                }
                let finding = seen.check(observed);
                if finding != Finding::Idle {
                    idle_checks = 0;
                }
                report(finding, workers, *id);
                true
            });
            if idle_checks >= MAX_IDLE_CHECKS {
                self.sleep(workers, &watched);
                idle_checks = 0;
            }
        }
    }

    /// Parks the watchdog thread until a worker wakes or ends. A worker stores its change and then reads `sleeps`. This
    /// thread stores `sleeps` and then reads the workers' state. With `SeqCst`, at least one side sees the other's
    /// store, so no wake-up is lost.
    fn sleep(&self, workers: &Workers, watched: &[(WorkerId, WorkerSample)]) {
        self.sleeps.store(true, Ordering::SeqCst);
        let sleeps = |status: &WorkerStatus| {
            status.wakes.load(Ordering::SeqCst).is_multiple_of(2) && !status.has_ended.load(Ordering::SeqCst)
        };
        if !watched.is_empty() && watched.iter().all(|(id, _)| sleeps(workers.inbox(*id).observed())) {
            std::thread::park();
        }
        self.sleeps.store(false, Ordering::Relaxed);
    }
}

/// The result of one check of a worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Finding {
    Idle,
    Working,
    /// The worker runs tasks, and has begun no turn since the last check. Either one task blocks it, or many short
    /// tasks follow each other.
    InTasks,
    /// The worker continues after a task has blocked it for this time. Slow turns are not reported in this way, because
    /// a worker measures them itself.
    TaskWasSlow(ConnectionActivity, Duration),
    Stuck(ConnectionActivity),
    StillStuck,
}

fn report(finding: Finding, workers: &Workers, id: WorkerId) {
    let observed = workers.inbox(id).observed();
    match finding {
        Finding::Idle | Finding::Working | Finding::StillStuck => {}
        // Post an empty job. If the tasks are short, the worker runs the job between them, and that turn counts as
        // progress.
        Finding::InTasks => {
            let _ = workers.inbox(id).post_anytime_job(Box::new(|_| {}), 0);
        }
        Finding::TaskWasSlow(doing, spent) => {
            let warn = move |turn: &mut Turn| turn.note_slow(Some(Suspect { doing, blocks: true }), spent);
            let _ = workers.inbox(id).post_anytime_job(Box::new(warn), 0);
        }
        Finding::Stuck(doing) => tracing::error!(
            worker = id.index(),
            since = ?STUCK,
            callback = observed.describe(doing),
            "a worker is stuck, and all its clients wait; the server is not ready until the worker goes on"
        ),
    }
    set_stuck(observed, matches!(finding, Finding::Stuck(_) | Finding::StillStuck));
}

impl Turn {
    /// Logs and counts that `suspect` has kept the worker from its other work.
    #[cold]
    pub(crate) fn note_slow(&mut self, suspect: Option<Suspect>, spent: Duration) {
        // A test that has paused the clock must see the same log and statistics, however busy its machine is.
        if !clock::is_real() {
            return;
        }
        let worker = self.worker().index();
        let callback = match suspect {
            Some(suspect) => self.watchdog.observed.describe(suspect.doing),
            None => "unknown".to_owned(),
        };
        if suspect.is_some_and(|suspect| suspect.blocks && suspect.doing.activity != WorkerActivity::Other) {
            tracing::warn!(worker, ?spent, callback, "a callback blocks its worker");
        } else {
            tracing::warn!(worker, ?spent, "a turn of a worker was slow; the machine may be overloaded");
        }
        *self.state.stats.slow_turns.entry(callback).or_default() += 1;
    }
}

fn set_stuck(observed: &WorkerStatus, is_stuck: bool) {
    if observed.is_stuck() != is_stuck {
        observed.is_stuck.store(is_stuck, Ordering::Relaxed);
        #[cfg(feature = "metrics")]
        metrics::gauge!("wingbeat_workers_stuck").increment(if is_stuck { 1.0 } else { -1.0 });
    }
}

/// The state of a worker at the last check.
#[derive(Debug, Default)]
struct WorkerSample {
    turns: u64,
    wakes: u64,
    doing: Option<ConnectionActivity>,
    /// How long the worker has been awake without beginning or ending a turn.
    standing: Duration,
    /// The number of checks in a row with the same activity.
    times: u32,
    /// The activity that was seen at the most checks in a row since the worker's last progress, and the number of those
    /// checks.
    longest: Option<(ConnectionActivity, u32)>,
}

impl WorkerSample {
    fn check(&mut self, observed: &WorkerStatus) -> Finding {
        let turns = observed.turns.load(Ordering::Relaxed);
        let wakes = observed.wakes.load(Ordering::Relaxed);
        let is_in_turn = turns % 2 == 1;
        let has_progressed = turns != self.turns || wakes != self.wakes;
        if has_progressed {
            let before = std::mem::replace(self, Self { turns, wakes, ..Self::default() });
            self.sample(observed, is_in_turn);
            let was_in_tasks = before.turns.is_multiple_of(2);
            if was_in_tasks
                && before.standing >= SLOW
                && let Some((doing, _)) = before.longest
            {
                return Finding::TaskWasSlow(doing, before.standing);
            }
            return Finding::Working;
        }

        let is_asleep = wakes.is_multiple_of(2);
        if is_asleep {
            return Finding::Idle;
        }

        self.standing += CHECK_INTERVAL;
        let doing = self.sample(observed, is_in_turn);
        if self.standing == CHECK_INTERVAL && !is_in_turn {
            return Finding::InTasks;
        }
        let time_in_activity = CHECK_INTERVAL * (self.times - 1);
        match time_in_activity {
            STUCK => Finding::Stuck(doing),
            time if time > STUCK => Finding::StillStuck,
            _ => Finding::Working,
        }
    }

    /// Reads the worker's current activity, updates `times` and `longest`, and returns the activity.
    fn sample(&mut self, observed: &WorkerStatus, is_in_turn: bool) -> ConnectionActivity {
        let mut doing = ConnectionActivity::unpack(observed.doing.load(Ordering::Relaxed));
        // Ordinary tasks record no activity. So outside of a turn, the stored activity is left over from the last turn,
        // unless it is `AfterAwait`.
        if !is_in_turn && doing.activity != WorkerActivity::AfterAwait {
            doing = ConnectionActivity { activity: WorkerActivity::Task, index: 0 };
        }

        let is_unchanged = self.doing.replace(doing) == Some(doing);
        self.times = if is_unchanged { self.times + 1 } else { 1 };
        let (longest, longest_times) = match self.longest {
            Some((earlier, times)) if times >= self.times => (earlier, times),
            _ => (doing, self.times),
        };
        self.longest = Some((longest, longest_times));

        if is_in_turn {
            observed.suspect.store(longest.pack(), Ordering::Relaxed);
            observed.suspect_blocks.store(longest_times >= BLOCKING_CHECKS, Ordering::Relaxed);
            observed.suspect_turn.store(self.turns, Ordering::Release);
        }
        doing
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a worker that is awake, and a function that checks it `count` times and returns the findings without
    /// repetitions.
    fn awake() -> (Watchdog, impl FnMut(u32) -> Vec<Finding>) {
        let watchdog = Watchdog::default();
        let (observed, mut seen) = (watchdog.observed.clone(), WorkerSample::default());
        assert_eq!(seen.check(&observed), Finding::Idle);
        observed.wakes.store(1, Ordering::Relaxed);
        let check = move |count| {
            let mut findings: Vec<_> = (0..count).map(|_| seen.check(&observed)).collect();
            findings.dedup();
            findings
        };
        (watchdog, check)
    }

    #[test]
    fn the_longest_activity_of_a_turn_is_the_suspect() {
        let (mut watchdog, mut check) = awake();
        watchdog.begin();
        for (activity, index, checks) in
            [(WorkerActivity::Info, 7, 1), (WorkerActivity::Message, 8, 9), (WorkerActivity::Close, 9, 2)]
        {
            watchdog.note_activity(activity, index);
            assert_eq!(check(checks), [Finding::Working]);
        }
        let doing = ConnectionActivity { activity: WorkerActivity::Message, index: 8 };
        assert_eq!(watchdog.suspect(), Some(Suspect { doing, blocks: true }));
        watchdog.end();
        assert_eq!(check(1), [Finding::Working], "the worker reports a slow turn itself");
        watchdog.begin();
        assert_eq!(watchdog.suspect(), None, "that was another turn");
    }

    #[test]
    fn many_short_callbacks_neither_block_nor_are_stuck() {
        let (mut watchdog, mut check) = awake();
        watchdog.begin();
        for index in 0..1_000 {
            watchdog.note_activity(WorkerActivity::Message, index);
            assert_eq!(check(2), [Finding::Working]);
        }
        assert!(watchdog.suspect().is_some_and(|suspect| !suspect.blocks));
    }

    #[test]
    fn a_worker_is_stuck_after_five_seconds_and_until_it_goes_on() {
        let (mut watchdog, mut check) = awake();
        watchdog.begin();
        watchdog.note_activity(WorkerActivity::Message, 8);
        assert_eq!(check(250), [Finding::Working]);
        let doing = ConnectionActivity { activity: WorkerActivity::Message, index: 8 };
        assert_eq!(check(1_000), [Finding::Stuck(doing), Finding::StillStuck]);
        watchdog.end();
        assert_eq!(check(1), [Finding::Working]);
    }

    #[test]
    fn a_task_that_blocks_is_reported_and_a_worker_that_sleeps_is_not() {
        for (noted, expected) in [
            ((WorkerActivity::AfterAwait, 3), (WorkerActivity::AfterAwait, 3)),
            ((WorkerActivity::Close, 3), (WorkerActivity::Task, 0)),
        ] {
            let (watchdog, mut check) = awake();
            watchdog.note_activity(noted.0, noted.1);
            assert_eq!(check(11), [Finding::Working, Finding::InTasks, Finding::Working]);
            watchdog.observed.wakes.store(2, Ordering::Relaxed);
            let doing = ConnectionActivity { activity: expected.0, index: expected.1 };
            assert_eq!(check(1_000), [Finding::TaskWasSlow(doing, Duration::from_millis(200)), Finding::Idle]);
            watchdog.observed.wakes.store(3, Ordering::Relaxed);
            assert_eq!(check(1), [Finding::Working]);
        }
    }
}
