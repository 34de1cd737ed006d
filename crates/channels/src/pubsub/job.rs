//! The job that makes one worker deliver its queue of the log. A later message shares the job that waits already, so
//! that a busy worker's inbox does not fill, unless a broadcast without history has come in between.

use std::sync::{Arc, OnceLock, Weak};
use std::thread::{self, ThreadId};

use parking_lot::Mutex;

use crate::delivery::Place;

/// The messages that a job delivers.
#[derive(Clone, Copy, Debug)]
pub(super) struct Batch {
    /// The number of broadcasts without history before them.
    pub(super) plain_broadcasts: u64,
    /// The last of them; `None` for the whole queue.
    pub(super) last: Option<Place>,
}

impl Batch {
    /// No other batch has this number of broadcasts before it, so none shares its job.
    pub(super) const WHOLE_QUEUE: Self = Self { plain_broadcasts: u64::MAX, last: None };
}

/// A job that waits for its worker.
pub(super) type Job = Arc<Mutex<Batch>>;

/// The jobs of one worker.
#[derive(Debug, Default)]
pub(super) struct Jobs {
    /// The newest job, until it begins or its worker ends.
    newest: Mutex<Weak<Mutex<Batch>>>,
    thread: OnceLock<ThreadId>,
}

impl Jobs {
    /// Adds `batch` to the newest job, or calls `post` with a new one.
    pub(super) fn add<E>(&self, batch: Batch, post: impl FnOnce(&Job) -> Result<(), E>) -> Result<(), E> {
        let mut newest = self.newest.lock();
        // A worker's own broadcast must come before its reply, so it cannot wait for a job in the inbox.
        let is_own = || self.thread.get().is_some_and(|thread| *thread == thread::current().id());
        if let Some(job) = newest.upgrade().filter(|_| !is_own()) {
            let mut waiting = job.lock();
            if waiting.plain_broadcasts == batch.plain_broadcasts {
                waiting.last = waiting.last.max(batch.last);
                return Ok(());
            }
        }
        let job = Arc::new(Mutex::new(batch));
        *newest = Arc::downgrade(&job);
        post(&job)
    }

    /// The worker begins `job`, so no message can be added any more. Returns its last one.
    pub(super) fn begin(&self, job: Job) -> Option<Place> {
        self.thread.get_or_init(|| thread::current().id());
        let _newest = self.newest.lock();
        let last = job.lock().last;
        drop(job);
        last
    }
}
