//! Writes the frames whose sends have returned, before the program ends.
//!
//! A send from another thread returns while its frame is still in the worker's inbox; see `posted_send.rs`. A shutdown
//! comes after that frame in the same inbox. Two other ends do not, and so must wait: the exit of the process, and the
//! end of the application's runtime, on which a stream with TLS may depend.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Once, mpsc};

use parking_lot::Mutex;

use crate::recv_loop::direct_send::with_worker;
use crate::system;
use crate::worker::command::Command;
use crate::worker::inbox::{Inbox, WeakInbox};
use crate::worker::turn::Turn;
use crate::worker::watchdog::checks::STUCK;

/// The workers of this process.
static INBOXES: Mutex<Vec<WeakInbox>> = Mutex::new(Vec::new());

/// Makes the exit of the process wait for the frames in `inbox`.
pub(crate) fn write_at_exit(inbox: &Inbox) {
    static AT_EXIT: Once = Once::new();
    AT_EXIT.call_once(|| system::at_exit(handle_exit));
    let mut inboxes = INBOXES.lock();
    inboxes.retain(|inbox| inbox.upgrade().is_some());
    inboxes.push(inbox.downgrade());
}

/// Blocks until the workers have written the frames that are posted now. It gives up on a worker that is stuck, which
/// may be waiting for the caller.
pub(crate) fn wait_for_posted(inboxes: impl Iterator<Item = Inbox>) {
    // Nothing is sent on this channel. It closes when the last worker drops its sender.
    let (unfinished, finished) = mpsc::channel::<()>();
    for inbox in inboxes {
        let is_own = inbox.is_current() || inbox.is_between_turns();
        if is_own || !inbox.credits().has_posted() {
            continue;
        }
        let unfinished = unfinished.clone();
        let job = move |turn: &mut Turn| {
            turn.flush(usize::MAX);
            // Tasks run in order, so this one comes after those that write for HTTP/2.
            tokio::spawn(async move { drop(unfinished) });
        };
        // An error only means that the worker has ended.
        let _ = inbox.post_always(Command::Run(Box::new(job)));
    }
    drop(unfinished);
    let _ = finished.recv_timeout(STUCK);
}

extern "C" fn handle_exit() {
    // If a task calls `exit`, its own worker gets no further turn. An observer may panic here, because its
    // thread-locals are gone.
    let _ = catch_unwind(AssertUnwindSafe(|| {
        with_worker(|worker| {
            worker.turn().apply_last_commands();
            worker.turn().flush(usize::MAX);
            Some(())
        })
    }));
    let inboxes: Vec<_> = INBOXES.lock().iter().filter_map(WeakInbox::upgrade).collect();
    wait_for_posted(inboxes.into_iter());
}
