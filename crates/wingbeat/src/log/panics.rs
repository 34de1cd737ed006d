//! Sends panic messages through the queue of the log. The default hook writes to standard error itself, so a panic in
//! one channel would block its worker while nobody reads the log.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::{panic, ptr, thread};

use wingbeat_channels::hooks::Escaped;

use super::queue::Queue;

/// Replaces the default panic hook. A hook of the application stays.
pub(super) fn send_to(queue: &'static Queue) {
    // Taking a hook installs the default one. If the comparison ever misses that both are equal, the default stays.
    let (current, default) = (panic::take_hook(), panic::take_hook());
    if !ptr::eq(&*current, &*default) {
        return panic::set_hook(current);
    }
    panic::set_hook(Box::new(|panic| {
        // The message may quote a client, so it must not begin a line. The first line break is that after the location.
        let panic = Escaped(panic.to_string().replacen('\n', " ", 1));
        let mut message = format!("thread '{}' {panic}\n", thread::current().name().unwrap_or("<unnamed>"));
        let backtrace = Backtrace::capture();
        if backtrace.status() == BacktraceStatus::Captured {
            message += &format!("stack backtrace:\n{backtrace}");
        }
        queue.push(message.as_bytes());
        // A panic may abort the process, which then calls no exit handler.
        if cfg!(panic = "abort") { queue.finish() } else { queue.wait_unless_behind() }
    }));
}
