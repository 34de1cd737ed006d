//! The allocator of the program, and its settings for a server that runs for a long time in little memory.

mod plain;
mod system;

use std::time::Duration;

#[global_allocator]
static ALLOCATOR: plain::PlainAllocator = plain::PlainAllocator;

/// How often the allocator gets the chance to return free memory to the system.
const COLLECT_INTERVAL: Duration = Duration::from_secs(5);

// SAFETY: this is the declaration in `mimalloc.h`. The function has no preconditions, and any thread may call it.
#[allow(unsafe_code, reason = "the crate `mimalloc` has no safe form of this function")]
unsafe extern "C" {
    safe fn mi_collect(force: bool);
}

/// Keeps the resident memory of the process close to what it uses. Call this before the workers start.
pub(crate) fn keep_small() {
    system::avoid_huge_pages();
    // Collect on a timer: mimalloc returns free memory only when it is called, and an idle server does not call it.
    let collect = || {
        loop {
            std::thread::sleep(COLLECT_INTERVAL);
            // Allocate one byte first, because `mi_collect` does nothing on a thread that has never allocated.
            drop(std::hint::black_box(Box::new(0_u8)));
            mi_collect(true);
        }
    };
    if let Err(error) = std::thread::Builder::new().name("allocator".into()).spawn(collect) {
        crate::output::remark(format_args!("wingbeat: cannot start the thread that returns free memory: {error}"));
    }
}
