//! Sends panic messages through the queue of the log. The default hook writes to standard error itself, so a panic in
//! one channel would block its worker while nobody reads the log.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::{panic, ptr, thread};

use tracing::Level;
use wingbeat_base::escaped::Escaped;

use super::is_json;
use super::json::JsonFields;
use super::queue::LogQueue;

/// Replaces the default panic hook. If the application has installed its own hook, that hook is kept.
pub(super) fn send_to(queue: &'static LogQueue) {
    // The first `take_hook` installs the default hook, so the second one returns the default for comparison. If the
    // comparison ever fails to recognize the default hook, the only effect is that the default hook stays.
    let current = panic::take_hook();
    let default = panic::take_hook();
    if !ptr::eq(&*current, &*default) {
        panic::set_hook(current);
        return;
    }
    panic::set_hook(Box::new(|panic| {
        // The standard library puts a line break between the location and the message. Replace it with a space.
        queue.push(line(&panic.to_string().replacen('\n', " ", 1)).as_bytes());
        // Wait for the line to be written, because a panic may abort the process, which then calls no exit handler.
        if cfg!(panic = "abort") { queue.finish() } else { queue.wait_unless_behind() }
    }));
}

fn line(panic: &str) -> String {
    let thread = thread::current();
    let thread = thread.name().unwrap_or("<unnamed>");
    let backtrace = Some(Backtrace::capture()).filter(|backtrace| backtrace.status() == BacktraceStatus::Captured);
    if !is_json() {
        let backtrace = backtrace.map(|backtrace| format!("stack backtrace:\n{backtrace}")).unwrap_or_default();
        // Escape the message: it may quote a client's text, which must not be able to forge a log line.
        return format!("thread '{thread}' {}\n{backtrace}", Escaped(panic));
    }
    let mut fields = JsonFields::default();
    fields.set("message", panic);
    fields.set("thread", thread);
    if let Some(backtrace) = backtrace {
        fields.set("backtrace", backtrace.to_string());
    }
    fields.into_line(Level::ERROR, "panic")
}
