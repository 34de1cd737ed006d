//! Ends the process if a thread of the server fails. If the process went on without that thread, it would look healthy
//! but serve only some of its clients, and no supervisor would restart it.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Runs the loop of a thread. If it fails or panics, the process exits with status 1.
pub(super) fn run_or_exit(run: impl FnOnce() -> io::Result<()>) {
    let outcome = catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|_| Err(io::Error::other("it panicked")));
    let Err(error) = outcome else { return };
    let thread = std::thread::current();
    // Logging may panic, too, if the log's subscriber has caused the first panic.
    let _ = catch_unwind(AssertUnwindSafe(|| {
        tracing::error!(%error, thread = thread.name(), "ending the process: a thread of the server has failed");
    }));
    std::process::exit(1);
}
