//! Runs the work of a subsystem in the background.
//!
//! | work | runs on | ends | why |
//! |---|---|---|---|
//! | a lease, online reports | a thread | with the workers | busy clients must not delay a renewal |
//! | the shared log | a thread | with the adapter | the last broadcasts leave after the workers have ended |
//! | announcements, surveys | the first worker | by itself | a delay of seconds does no harm |
//!
//! The testing kit runs leases and online reports on its worker, because its clock may be paused.

use std::cell::RefCell;
use std::io;
use std::sync::mpsc::{SendError, sync_channel};
use std::thread::{Builder, JoinHandle};

use tokio::sync::oneshot;
use wingbeat_transport::workers::Workers;

use super::adapter::BoxFuture;
use crate::worker::post;

type Thread = JoinHandle<io::Result<()>>;

/// Runs `work` until it ends: on a thread with this name, or else on the first worker. Returns the thread, which the
/// caller need not keep.
pub(crate) fn start(workers: &Workers, thread: Option<&str>, mut work: BoxFuture<'static, ()>) -> Option<Thread> {
    if let Some(name) = thread {
        // If the thread or its runtime cannot be created, this channel gives the work back.
        let (sender, receiver) = sync_channel(0);
        let thread = Builder::new().name(name.into()).spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            // The work is a task, because tokio makes a system call each time that a task wakes the future of `block_on`.
            for work in receiver {
                let _ = runtime.block_on(runtime.spawn(work));
            }
            Ok(())
        });
        let Err(SendError(returned)) = sender.send(work) else { return thread.ok() };
        let error = match thread {
            Ok(thread) => thread.join().unwrap_or(Ok(())).err(),
            Err(error) => Some(error),
        };
        let error = error.map(tracing::field::display);
        tracing::warn!(error, name, "cannot start a thread; a worker does its work, and busy clients can delay that");
        work = returned;
    }
    post::task(workers, post::first(workers), work);
    None
}

/// As [`start`], but cancels `work` when the workers end.
pub(crate) fn start_with_workers(workers: &Workers, thread: Option<&str>, work: BoxFuture<'static, ()>) {
    let (stop, stopped) = oneshot::channel();
    let work = Box::pin(async {
        tokio::select! {
            biased;
            _ = stopped => {}
            () = work => {}
        }
    });
    let guard = WorkGuard { stop: Some(stop), thread: start(workers, thread, work) };
    // A worker that has ended drops the guard.
    let _ = post::job(workers, post::first(workers), |turn| turn.local::<RefCell<Vec<_>>>().borrow_mut().push(guard));
}

/// Cancels the work when it is dropped, and waits until its thread has ended.
struct WorkGuard {
    stop: Option<oneshot::Sender<()>>,
    thread: Option<Thread>,
}

impl Drop for WorkGuard {
    fn drop(&mut self) {
        self.stop = None;
        // Ignore a panic of the thread: the panic hook has already printed its message.
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}
