//! Decides when the workers of a service and their runtimes end. A *service* is a server from `into_service`, which
//! runs inside the application's own HTTP server. A *drain* is a graceful shutdown.
//!
//! A socket or a task belongs to the runtime on which it was created, and callbacks create both unseen, for example
//! through a database pool. So the workers' runtimes last as long as the application can use them:
//!
//! - while a runtime of the application runs that has created, served or drained the service;
//! - while the application has a handle, and the workers still serve.
//!
//! When neither holds, the workers stop and drop their runtimes, and the application's thread waits for the
//! destructors, as if the callbacks had run on its own runtime. Only `Running::drain`, `Running::shutdown` and a second
//! signal end the runtimes sooner.
//!
//! A worker takes a plain TCP socket over at the upgrade, so it keeps serving that connection after the application's
//! runtime has ended. A connection for which the application's server speaks TLS or HTTP/2 ends with that runtime.
//!
//! The application waits for a blocked callback or a task of `spawn_blocking` without a limit, as tokio does for its
//! own. In these cases, the wait has a limit:
//!
//! | if | the application waits |
//! |---|---|
//! | a drain or shutdown has begun | for the rest of its time, and 2 s more; not at all after a second signal |
//! | a handle outlives the runtime | 3 s, when it drops the last handle or the process exits |
//! | a current-thread runtime ends by `shutdown_timeout` or `shutdown_background` | 3 s, whatever the timeout is |
//! | a multi-thread runtime has only one worker thread | 3 s, and 3 s more when the process exits |
//!
//! In the last three cases, the waiting thread may hold something that the blocked work needs, so a wait without a
//! limit could be a deadlock. [`EndWait`] tells the last two apart by the order in which tokio shuts a runtime down.
//! It may wait twice, so with less than 3 s of a drain left, the 2 s can become 4 s.
//! `tests/program_ends.rs` compares the ends of programs with those on axum.

use std::future::pending;
use std::sync::{Arc, Once, Weak};
use std::thread::{self, ThreadId};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, MutexGuard};
use tokio::runtime::{self, Handle, RuntimeFlavor};
use tokio::sync::watch;

use crate::recv_loop::last_writes::wait_for_posted;
use crate::server::abandon::{TIME_TO_SAVE, abandon};
use crate::server::running::END_TIME;
use crate::server::state::ServerState;
use crate::system;

/// The longest wait of a thread that the workers' destructors may be waiting for themselves.
const SHORT_WAIT: Duration = TIME_TO_SAVE.saturating_add(END_TIME);

/// The services of this process, for `end_at_exit`.
static SERVICES: Mutex<Vec<Weak<KeptRuntimes>>> = Mutex::new(Vec::new());

/// The runtimes of the workers of one service, and what keeps them.
#[derive(Debug)]
pub(crate) struct KeptRuntimes {
    are_kept: watch::Sender<bool>,
    state: Mutex<KeepState>,
    /// Notified when the runtime of a worker has ended.
    ended: Condvar,
}

#[derive(Debug, Default)]
struct KeepState {
    server: Weak<ServerState>,
    /// The workers' runtimes that have not ended.
    workers: Vec<runtime::Id>,
    /// The application's runtimes that have used the service, and have not ended.
    applications: Vec<runtime::Id>,
    /// Whether the application has a handle to workers that still serve.
    is_held: bool,
    patience: Patience,
}

/// How long the application waits for a worker that is blocked, or for its tasks of `spawn_blocking`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Patience {
    /// For as long as it takes, as tokio does.
    #[default]
    Unlimited,
    /// For the time of a drain or shutdown that has begun, and `END_TIME` more.
    Within { begun: Instant, within: Duration },
    /// Not at all: a thread has begun to wait already, or a second signal has come.
    Spent,
}

impl KeptRuntimes {
    pub(crate) fn new() -> Self {
        Self { are_kept: watch::Sender::new(true), state: Mutex::default(), ended: Condvar::new() }
    }

    /// Call this when the workers have started, and the application gets its first handle.
    pub(crate) fn handle_start(self: &Arc<Self>, server: &Arc<ServerState>) {
        let mut state = self.state.lock();
        state.server = Arc::downgrade(server);
        state.is_held = true;
        self.keep_for_caller(state);

        static AT_EXIT: Once = Once::new();
        AT_EXIT.call_once(|| system::at_exit(end_at_exit));
        let mut services = SERVICES.lock();
        services.retain(|service| service.strong_count() > 0);
        services.push(Arc::downgrade(self));
    }

    /// Keeps the runtimes at least until the caller's runtime ends.
    pub(crate) fn handle_use(self: &Arc<Self>) {
        self.keep_for_caller(self.state.lock());
    }

    /// Call this when the application has dropped its last handle. It blocks only outside of a running runtime.
    pub(crate) fn handle_last_handle_drop(self: &Arc<Self>) {
        let mut state = self.state.lock();
        state.is_held = false;
        if !state.applications.is_empty() {
            return;
        }
        match Handle::try_current() {
            // A worker cannot wait for itself.
            Ok(runtime) if state.workers.contains(&runtime.id()) => _ = self.end_if_unused(state),
            Ok(_) => self.keep_for_caller(state),
            Err(_) => {
                self.end_if_unused(state);
                self.wait(Some(SHORT_WAIT));
            }
        }
    }

    /// Records that the application has begun a drain or shutdown with the time `within`.
    pub(crate) fn handle_shutdown(&self, within: Duration) {
        self.state.lock().patience = Patience::Within { begun: Instant::now(), within };
    }

    /// Lets each runtime end with its worker.
    pub(crate) fn release(&self) {
        self.are_kept.send_replace(false);
    }

    /// As [`release`](Self::release), and the application will not wait for the runtimes.
    pub(crate) fn give_up(&self) {
        self.state.lock().patience = Patience::Spent;
        self.release();
    }

    /// Does nothing outside of a runtime, and on the runtime of one of the workers.
    fn keep_for_caller(self: &Arc<Self>, mut state: MutexGuard<'_, KeepState>) {
        let Ok(runtime) = Handle::try_current() else { return };
        let id = runtime.id();
        if state.applications.contains(&id) || state.workers.contains(&id) {
            return;
        }
        state.applications.push(id);
        // A runtime that is ending drops a new task at once, and the task's destructor takes the lock.
        drop(state);
        let end = ApplicationEnd { runtimes: self.clone(), application: runtime.clone() };
        runtime.spawn(async move {
            let _end = end;
            pending::<()>().await;
        });
    }

    /// Stops the workers and releases their runtimes, unless the application can still use them. Returns whether it has
    /// done so.
    fn end_if_unused(&self, state: MutexGuard<'_, KeepState>) -> bool {
        if state.is_held || !state.applications.is_empty() {
            return false;
        }
        let server = state.server.upgrade();
        drop(state);
        self.release();
        if let Some(server) = server {
            abandon(&server);
        }
        true
    }

    /// Waits until the workers have dropped their runtimes, for at most `limit`. Otherwise the process could exit
    /// before the destructors of their tasks have run, or in the middle of a `spawn_blocking`.
    ///
    /// Later calls return at once, so that the exit does not wait for what a `shutdown_timeout` has given up.
    fn wait(&self, limit: Option<Duration>) {
        let patience = self.take_patience();
        self.wait_with(patience, limit);
    }

    fn take_patience(&self) -> Patience {
        std::mem::replace(&mut self.state.lock().patience, Patience::Spent)
    }

    fn wait_with(&self, patience: Patience, limit: Option<Duration>) {
        let time_left = match patience {
            Patience::Unlimited => None,
            Patience::Within { begun, within } => Some(within.saturating_sub(begun.elapsed()).saturating_add(END_TIME)),
            Patience::Spent => return,
        };
        let mut state = self.state.lock();
        let is_running = |state: &mut KeepState| !state.workers.is_empty();
        match limit.into_iter().chain(time_left).min() {
            Some(limit) => _ = self.ended.wait_while_for(&mut state, is_running, limit),
            None => self.ended.wait_while(&mut state, is_running),
        }
    }
}

/// Methods that the workers call.
impl KeptRuntimes {
    pub(crate) fn handle_runtime_start(&self, runtime: runtime::Id) {
        self.state.lock().workers.push(runtime);
    }

    /// The worker serves no more, so the application's handles have lost their use.
    pub(crate) fn handle_loop_end(&self) {
        let mut state = self.state.lock();
        state.is_held = false;
        if state.applications.is_empty() {
            self.release();
        }
    }

    pub(crate) fn are_kept(&self) -> bool {
        *self.are_kept.borrow()
    }

    pub(crate) async fn released(&self) {
        // This cannot fail: `self` keeps the sender.
        let _ = self.are_kept.subscribe().wait_for(|are_kept| !are_kept).await;
    }

    pub(crate) fn handle_runtime_end(&self, runtime: runtime::Id) {
        self.state.lock().workers.retain(|id| *id != runtime);
        self.ended.notify_all();
    }
}

/// An endless task on a runtime of the application owns this value, so the end of that runtime drops it. Unlike a
/// waiting `spawn_blocking`, such a task takes no thread and lets a paused clock advance.
struct ApplicationEnd {
    runtimes: Arc<KeptRuntimes>,
    application: Handle,
}

impl Drop for ApplicationEnd {
    fn drop(&mut self) {
        let server = self.runtimes.state.lock().server.upgrade();
        if let Some(server) = server {
            wait_for_posted(server.workers.ids().map(|worker| server.workers.inbox(worker).clone()));
        }
        let mut state = self.runtimes.state.lock();
        state.applications.retain(|id| *id != self.application.id());
        if self.runtimes.end_if_unused(state) {
            let wait = EndWait {
                runtimes: self.runtimes.clone(),
                application: self.application.clone(),
                task_thread: thread::current().id(),
            };
            self.application.spawn_blocking(move || drop(wait));
        }
    }
}

/// Makes the end of the application's runtime wait for the workers, when it is dropped.
///
/// Work on a worker may itself wait until one of the application's tasks is gone. So the wait belongs on a blocking
/// thread, which the runtime awaits after it has dropped its tasks. But tokio may refuse new blocking tasks by now, and
/// then drops this value on the thread that drops the tasks.
struct EndWait {
    runtimes: Arc<KeptRuntimes>,
    application: Handle,
    task_thread: ThreadId,
}

impl Drop for EndWait {
    fn drop(&mut self) {
        if thread::current().id() != self.task_thread {
            return self.runtimes.wait(None);
        }
        // Such a runtime refuses blocking tasks only in `shutdown_timeout` and `shutdown_background`. They drop its
        // tasks on the caller's thread, which must not wait without a limit.
        if self.application.runtime_flavor() == RuntimeFlavor::CurrentThread {
            return self.runtimes.wait(Some(SHORT_WAIT));
        }
        let patience = self.runtimes.take_patience();
        self.runtimes.wait_with(patience, Some(SHORT_WAIT));
        if self.application.metrics().num_alive_tasks() == 0 {
            self.runtimes.wait_with(patience, None);
        } else {
            // No other thread has dropped the remaining tasks, so this one must go on. The exit will wait again.
            self.runtimes.state.lock().patience = patience;
        }
    }
}

/// Ends the services that only handles keep when the process exits. Such a handle is never dropped if it is in a
/// static, or if a callback owns it. While a runtime of the application runs, `process::exit` drops no tasks, as in
/// tokio.
extern "C" fn end_at_exit() {
    let mut services: Vec<_> = SERVICES.lock().iter().filter_map(Weak::upgrade).collect();
    services.retain(|runtimes| {
        let mut state = runtimes.state.lock();
        state.is_held = false;
        runtimes.end_if_unused(state)
    });
    for runtimes in services {
        runtimes.wait(Some(SHORT_WAIT));
    }
}
