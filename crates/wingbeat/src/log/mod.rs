//! The log of a program, on standard error.
//!
//! Wingbeat logs through [`tracing`](https://docs.rs/tracing): nothing is shown until a program installs a subscriber.
//! [`init`] installs one, for programs that have none of their own.

mod fields;
mod filter;
mod panics;
mod queue;
mod system;

use std::io::{self, IsTerminal as _};

use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::util::SubscriberInitExt as _;

use fields::EscapedFields;
use queue::Queue;

static QUEUE: Queue = Queue::new();

/// Writes log lines to standard error from now on. Call it first in `main`.
///
/// The environment variable `RUST_LOG` selects what is logged: `debug`, or `info,wingbeat_transport=debug`. The default
/// is `info`. An invalid directive is reported in the log, and the others apply. The client libraries of brokers log
/// only with `debug` or `trace`, or if `RUST_LOG` names them.
///
/// A separate thread writes the lines, so a slow or broken standard error does not stop the program. Up to 4 MiB wait
/// for this thread; further lines are dropped and counted. Panic messages take the same way, unless the program has its
/// own panic hook.
///
/// When `main` ends or the program calls [`std::process::exit`], the process waits for up to 0.8 s until the queued
/// lines are written. On Windows, `exit` does not wait. So there, a thread that logs an error waits for up to 0.1 s
/// until the line is written.
///
/// Line breaks and other control characters are escaped in messages, fields and panic messages, so that a client's text
/// cannot forge a line.
///
/// Colours are used if standard error is a terminal, unless `NO_COLOR` is set.
///
/// If the program has installed another subscriber before, that one stays, and this function does nothing.
///
/// # Panics
/// The operating system cannot start a thread.
pub fn init() {
    let (filter, mistakes) = filter::parse(&std::env::var_os("RUST_LOG").unwrap_or_default().to_string_lossy());
    let wants_colours = io::stderr().is_terminal() && !anstyle_query::no_color();
    // A console of Windows must be told to interpret colour codes.
    let has_colours = wants_colours && anstyle_query::windows::enable_ansi_colors().unwrap_or(true);
    let subscriber = tracing_subscriber::fmt().with_env_filter(filter).with_writer(Lines).with_ansi(has_colours);
    // This fails if the program already has a subscriber. It also fails if the program has a logger of the crate `log`,
    // but our subscriber is installed then.
    let is_installed = subscriber.fmt_fields(EscapedFields).finish().try_init().is_ok();
    if is_installed || tracing::dispatcher::get_default(tracing::Dispatch::is::<Lines>) {
        static STARTED: std::sync::Once = std::sync::Once::new();
        STARTED.call_once(|| start(&mistakes));
    }
}

fn start(mistakes: &[String]) {
    extern "C" fn finish() {
        QUEUE.finish();
    }
    for mistake in mistakes {
        QUEUE.push(queue::warning(mistake).as_bytes());
    }
    let thread = std::thread::Builder::new().name("wingbeat-log".to_owned());
    thread.spawn(|| QUEUE.write_to(io::stderr())).expect("cannot start the thread of the log");
    system::at_exit(finish);
    panics::send_to(&QUEUE);
}

/// Passes the lines of the subscriber to the queue.
struct Lines;

/// The subscriber writes each line with one call.
struct Line {
    may_be_last: bool,
}

impl MakeWriter<'_> for Lines {
    type Writer = Line;

    fn make_writer(&self) -> Line {
        Line { may_be_last: false }
    }

    fn make_writer_for(&self, metadata: &Metadata<'_>) -> Line {
        Line { may_be_last: system::EXIT_SKIPS_HANDLERS && *metadata.level() == Level::ERROR }
    }
}

impl io::Write for Line {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        QUEUE.push(line);
        if self.may_be_last {
            QUEUE.wait_unless_behind();
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
