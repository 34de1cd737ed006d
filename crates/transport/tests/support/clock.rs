//! The paused clock of a server. The server keeps its threads and its sockets, but its time passes only when the test
//! says so. However long a thread is delayed, no timeout ends early, and none needs to be waited for.

use std::future::pending;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use futures_util::FutureExt;
use tokio::runtime::Handle;
use tokio::task::yield_now;
use wingbeat_transport::Workers;

use super::{PATIENCE, Peer, begin, eventually};

/// The clock advances in steps. A worker would take a jump for a pause of the process, and postpone its timeouts.
const STEP: Duration = Duration::from_millis(10);

/// A deadline of a worker is over this long after its time at the latest.
pub(crate) const PRECISION: Duration = Duration::from_millis(50);

/// The clocks of all workers of a server.
#[derive(Clone)]
pub(crate) struct Clock(Vec<Handle>);

impl Clock {
    pub(crate) fn pause(workers: &Workers) -> Self {
        let (paused, runtimes) = channel();
        let job = move |_: &mut _| {
            tokio::time::pause();
            // tokio advances a paused clock whenever it has nothing to do, unless a blocking task runs. This one runs
            // until the runtime drops its other tasks.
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
            yield_now().await;
            while !left.is_zero() {
                let step = left.min(STEP);
                left -= step;
                tokio::time::advance(step).await;
                yield_now().await;
            }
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

    /// From now on, time passes by itself again.
    pub(crate) fn resume(&self) {
        self.on_each(|| async { tokio::time::resume() });
    }

    /// Begins a shutdown or a drain, so that its time counts from what this clock shows.
    pub(crate) fn begin<F: Future>(&self, future: F) -> impl Future<Output = F::Output> + use<F> {
        let _runtime = self.0[0].enter();
        begin(future)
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

/// For a callback of a server with a paused clock: `time` passes while the callback blocks its worker.
pub(crate) fn block_for(time: Duration) {
    // The clock advances at the first poll.
    let _ = tokio::time::advance(time).now_or_never();
}
