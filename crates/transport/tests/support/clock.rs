//! The paused clock of a server. The server keeps its threads and its sockets, but its time passes only when the test
//! says so. However long a thread is delayed, no timeout ends early, and none needs to be waited for.
//!
//! The tests of `wingbeat-channels` and `wingbeat-supabase` use this file, too.

use std::future::pending;
use std::pin::pin;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::task::{Context, Waker};
use std::time::Duration;

use tokio::runtime::{EnterGuard, Handle};
use tokio::task::yield_now;
use wingbeat_testkit::PATIENCE;
use wingbeat_transport::Workers;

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
        workers.run_everywhere(job).expect("workers");
        Self(workers.ids().map(|_| runtimes.recv_timeout(PATIENCE).expect("it runs")).collect())
    }

    /// Lets `time` pass. The workers first handle the input that has arrived, and then each timer at its time.
    pub(crate) fn advance(&self, time: Duration) {
        self.on_each(move || async move {
            let mut left = time;
            settle().await;
            while !left.is_zero() {
                let step = left.min(STEP);
                left -= step;
                tokio::time::advance(step).await;
                yield_now().await;
            }
            settle().await;
        });
    }

    /// From now on, time passes by itself again.
    pub(crate) fn resume(&self) {
        self.on_each(|| async { tokio::time::resume() });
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
    let _ = pin!(tokio::time::advance(time)).poll(&mut Context::from_waker(Waker::noop()));
}
