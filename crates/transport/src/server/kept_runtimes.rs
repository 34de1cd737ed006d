//! Keeps the runtimes of a service's workers for the application, after the drain that a signal began. A *service* is a
//! server from `into_service`, which runs inside a *host server*: the application's own HTTP server in this process. A
//! *drain* is a graceful shutdown.
//!
//! A socket or a task belongs to the runtime on which it was created, and callbacks create both unseen, for example
//! through a database pool. The host server still needs them, because its own shutdown follows the drain. So the
//! workers' runtimes end when the application's runtime does, as if the callbacks had run there.

use std::future::pending;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use tokio::runtime::Handle;
use tokio::sync::watch;

use crate::server::running::END_TIME;

/// How long the wait for the end of a runtime occupies one of its blocking threads at a time.
const WAIT_SLICE: Duration = Duration::from_millis(20);

/// The state of the workers' runtimes, which the workers of one service and their [`Running`](crate::Running) share.
#[derive(Debug)]
pub(crate) struct KeptRuntimes {
    are_kept: watch::Sender<bool>,
    /// The runtime on which the application has created the service.
    application: Option<Handle>,
    /// The number of workers whose runtime has not ended.
    running: Mutex<usize>,
    ended: Condvar,
}

impl KeptRuntimes {
    pub(crate) fn new(workers: usize) -> Self {
        Self {
            are_kept: watch::Sender::new(false),
            application: Handle::try_current().ok(),
            running: Mutex::new(workers),
            ended: Condvar::new(),
        }
    }

    /// Keeps the runtimes until the caller's runtime has ended, and also the one that has created the service. `within`
    /// is the time of the drain that begins now.
    pub(crate) fn keep(self: &Arc<Self>, within: Duration) {
        self.are_kept.send_replace(true);
        let keeper = Arc::new(RuntimeKeeper { runtimes: self.clone(), begun: Instant::now(), within });
        for runtime in self.application.iter().chain([&Handle::current()]) {
            drop_at_end_of(runtime, keeper.clone());
        }
    }

    /// Lets each runtime end with its worker. Returns whether the runtimes were kept.
    pub(crate) fn release(&self) -> bool {
        self.are_kept.send_replace(false)
    }

    pub(crate) fn are_kept(&self) -> bool {
        *self.are_kept.borrow()
    }

    pub(crate) async fn released(&self) {
        // This cannot fail: `self` keeps the sender.
        let _ = self.are_kept.subscribe().wait_for(|are_kept| !are_kept).await;
    }

    /// Each worker calls this when it has dropped its runtime.
    pub(crate) fn handle_runtime_end(&self) {
        *self.running.lock() -= 1;
        self.ended.notify_all();
    }
}

/// Ends the runtimes when it is dropped, and waits for them. Otherwise the process would exit without running the
/// destructors of their tasks, and in the middle of a `spawn_blocking`.
struct RuntimeKeeper {
    runtimes: Arc<KeptRuntimes>,
    begun: Instant,
    within: Duration,
}

impl Drop for RuntimeKeeper {
    fn drop(&mut self) {
        // After a second signal, the process must not wait any more.
        if self.runtimes.release() {
            let limit = self.within.saturating_sub(self.begun.elapsed()).saturating_add(END_TIME);
            self.runtimes.ended.wait_while_for(&mut self.runtimes.running.lock(), |running| *running > 0, limit);
        }
    }
}

/// A runtime that ends first drops its tasks, and then waits for its blocking threads. `keeper` is dropped on such a
/// thread, because the work that it waits for may itself wait until one of those tasks is gone.
fn drop_at_end_of(runtime: &Handle, keeper: Arc<RuntimeKeeper>) {
    // Nothing is ever sent. The channel closes when the runtime drops the endless task below, which shows its end.
    let (alive, ended) = mpsc::channel::<()>();
    runtime.spawn(async move {
        let _alive = alive;
        pending::<()>().await;
    });
    hold_until(ended, runtime, keeper);
}

/// Waits in slices, because the application may need its only blocking thread to finish its own shutdown. A runtime
/// that ends drops the next slice, and `keeper` with it.
fn hold_until(ended: mpsc::Receiver<()>, runtime: &Handle, keeper: Arc<RuntimeKeeper>) {
    runtime.spawn_blocking(move || {
        if ended.recv_timeout(WAIT_SLICE) == Err(RecvTimeoutError::Timeout) {
            // If tokio refuses the task, it drops it under a lock. The clone keeps the keeper's wait out of that lock.
            hold_until(ended, &Handle::current(), keeper.clone());
        }
    });
}

#[cfg(test)]
mod tests {
    use tokio::runtime::Builder;
    use wingbeat_testkit::PATIENCE;

    use super::*;

    #[test]
    fn the_application_can_still_use_its_only_blocking_thread() {
        let application = Builder::new_current_thread().max_blocking_threads(1).build().expect("a runtime");
        let runtimes = application.block_on(async { Arc::new(KeptRuntimes::new(0)) });
        application.block_on(async { runtimes.keep(Duration::ZERO) });
        let (sender, saved) = mpsc::channel();
        application.spawn_blocking(move || sender.send(()));
        assert_eq!(saved.recv_timeout(PATIENCE), Ok(()));
        assert!(runtimes.are_kept());
        drop(application);
        assert!(!runtimes.are_kept());
    }
}
