//! The paused clock of a server. The server keeps its threads and its sockets, but its time passes only when the test
//! says so. However long a thread is delayed, no timeout ends early, and none needs to be waited for.
//!
//! The tests of `wingbeat-channels` and `wingbeat-supabase` use this file, too.

use std::future::pending;
use std::pin::{Pin, pin};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use tokio::runtime::{EnterGuard, Handle};
use tokio::task::yield_now;
use tokio::time::Instant;
use wingbeat_testkit::{PATIENCE, Peer, eventually};
use wingbeat_transport::workers::Workers;

/// The step by which the clock advances. A worker would mistake a large jump for a pause of the process, and postpone
/// its timeouts.
pub(crate) const STEP: Duration = Duration::from_millis(10);

/// The longest delay with which a worker handles an expired deadline.
pub(crate) const PRECISION: Duration = Duration::from_millis(50);

/// The clocks of all workers of a server.
#[derive(Clone)]
pub(crate) struct Clock(Vec<Handle>);

impl Clock {
    /// Pauses the clocks of all workers. Workers publish their statistics on a timer, so from now on the statistics
    /// change only when the clock advances.
    pub(crate) fn pause(workers: &Workers) -> Self {
        let (paused, runtimes) = channel();
        let job = move |_: &mut _| {
            tokio::time::pause();
            // tokio advances a paused clock whenever it has nothing to do, unless a blocking task runs. So start a
            // blocking task that runs until the runtime drops its other tasks.
            let (alive, ended) = channel::<()>();
            tokio::task::spawn_blocking(move || ended.recv());
            tokio::spawn(async move {
                let _alive = alive;
                pending::<()>().await;
            });
            paused.send(Handle::current()).expect("the test waits");
        };
        workers.ids().for_each(|worker| workers.run_always(worker, job.clone()).expect("a worker"));
        let clock = Self(workers.ids().map(|_| runtimes.recv_timeout(PATIENCE).expect("it runs")).collect());
        clock.align();
        clock
    }

    /// Sets the clocks of all workers to the latest of their times, because the workers share deadlines, such as that
    /// of a shutdown.
    pub(crate) fn align(&self) {
        let now = |runtime: &Handle| {
            let _runtime = runtime.enter();
            Instant::now()
        };
        let latest = self.0.iter().map(now).max().expect("a worker");
        self.on_each(|| async move { tokio::time::advance(latest - Instant::now()).await });
    }

    /// Lets `time` pass. The workers first handle the input that has arrived, and then each timer at its time.
    pub(crate) fn advance(&self, time: Duration) {
        // Each part has its own guard against a worker that hangs, so that a long time needs no fast machine.
        const PART: Duration = Duration::from_secs(30);
        if time > PART {
            self.advance(PART);
            return self.advance(time - PART);
        }
        self.on_each(settle);
        self.on_each(move || async move {
            let mut left = time;
            while !left.is_zero() {
                let step = left.min(STEP);
                left -= step;
                tokio::time::advance(step).await;
                yield_now().await;
            }
            settle().await;
        });
    }

    /// Moves the clocks by `time` in one step. Timers that were due meanwhile fire late.
    pub(crate) fn jump(&self, time: Duration) {
        self.on_each(settle);
        self.on_each(move || async move {
            tokio::time::advance(time).await;
            settle().await;
        });
    }

    /// Lets time pass until `is_true` returns `true`, but no more than [`PATIENCE`]. Returns how much has passed.
    #[track_caller]
    pub(crate) fn advance_until(&self, what: &str, mut is_true: impl FnMut() -> bool) -> Duration {
        let mut passed = Duration::ZERO;
        eventually(what, || {
            let has_happened = is_true();
            if !has_happened && passed < PATIENCE {
                self.advance(2 * STEP);
                passed += 2 * STEP;
            }
            has_happened
        });
        passed
    }

    /// Lets time pass until the server sends something to `peer`. Returns how much has passed.
    #[track_caller]
    pub(crate) fn advance_until_input(&self, peer: &Peer) -> Duration {
        self.advance_until("input", || peer.has_input())
    }

    /// Lets time pass until `look` finds something, and returns that.
    #[track_caller]
    pub(crate) fn advance_to<T>(&self, what: &str, mut look: impl FnMut() -> Option<T>) -> T {
        let mut found = None;
        self.advance_until(what, || {
            found = look();
            found.is_some()
        });
        found.expect("the wait has ended")
    }

    /// Lets time pass until `future` has finished.
    #[track_caller]
    pub(crate) fn finish<F: Future>(&self, future: F) -> F::Output {
        let mut future = pin!(future);
        self.advance_to("the future finishes", || poll_once(future.as_mut()))
    }

    /// Makes this clock that of the current thread, until the guard is dropped.
    pub(crate) fn enter(&self) -> EnterGuard<'_> {
        self.0[0].enter()
    }

    /// Runs a task on each worker, and waits until the task or the worker has ended.
    fn on_each<F: Future<Output = ()> + Send + 'static>(&self, task: impl Fn() -> F) {
        for runtime in &self.0 {
            let ((alive, ended), task) = (channel::<()>(), task());
            runtime.spawn(async move {
                let _alive = alive;
                task.await;
            });
            assert_eq!(ended.recv_timeout(PATIENCE), Err(RecvTimeoutError::Disconnected), "a worker hangs");
        }
    }
}

/// Lets all ready tasks run, and also the tasks that they wake.
async fn settle() {
    for _ in 0..20 {
        yield_now().await;
    }
}

/// For a callback of a server with a paused clock: `time` passes while the callback blocks its worker.
pub(crate) fn block_for(time: Duration) {
    // The clock advances at the first poll.
    poll_once(pin!(tokio::time::advance(time)));
}

/// Polls `future` once, and returns a future that finishes it. After that first poll, a shutdown or a drain has sent
/// its order to the workers.
pub(crate) fn begin<F: Future>(future: F) -> impl Future<Output = F::Output> {
    let mut future = Box::pin(future);
    let output = poll_once(future.as_mut());
    async move {
        match output {
            Some(output) => output,
            None => future.await,
        }
    }
}

/// The output of `future`, if it has finished.
pub(crate) fn poll_once<F: Future>(future: Pin<&mut F>) -> Option<F::Output> {
    match future.poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(output) => Some(output),
        Poll::Pending => None,
    }
}
