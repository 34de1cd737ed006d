//! A ready-made logger that writes to standard error.
//!
//! Wingbeat logs through [`tracing`](https://docs.rs/tracing), so you see no output until your program installs a
//! subscriber. If you don't have one of your own, call [`init`].

mod fields;
mod filter;
mod json;
mod panics;
mod queue;
mod system;

use std::io::{self, IsTerminal as _};
use std::sync::OnceLock;

use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime as _, SystemTime};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

use fields::EscapedFields;
use json::{JsonFields, JsonLines};
use queue::LogQueue;

static QUEUE: LogQueue = LogQueue::new();
/// The format of the log lines. It is set when `init` has installed the subscriber.
static FORMAT: OnceLock<LogFormat> = OnceLock::new();

#[derive(Clone, Copy, PartialEq, Eq)]
enum LogFormat {
    Text,
    Json,
}

/// Installs a logger that writes to standard error. Call this at the start of `main`.
///
/// If the program has already installed a subscriber, this function does nothing.
///
/// # Choose what to log
/// Set the `RUST_LOG` environment variable to a filter such as `debug` or `info,wingbeat_transport=debug`. The default
/// is `info`. If the filter only names specific crates, all other crates log their warnings and errors. An invalid
/// directive is reported in the log, and the remaining directives still apply. The brokers' client libraries log only
/// if the level is `debug` or `trace`, or if `RUST_LOG` names them.
///
/// # Choose the format
/// The default format is `text`, with colors if standard error is a terminal and `NO_COLOR` isn't set. With
/// `WINGBEAT_LOG_FORMAT=json`, each line is a JSON object that contains `timestamp`, `level`, `target`, `message`, and
/// the fields of the event and its spans.
///
/// Line breaks and other control characters in messages, fields and panic messages are escaped, so text from a client
/// can't forge a log line.
///
/// # Buffering
/// A separate thread writes the log, so a slow or broken standard error doesn't stall the program. Up to 4 MiB can be
/// queued for this thread. Above that limit, lines are dropped and counted. Panic messages go through the same queue,
/// unless the program has its own panic hook.
///
/// When `main` returns or the program calls [`std::process::exit`], the process waits up to 0.8 s for the queued lines
/// to be written. On Windows, `exit` doesn't wait, so a thread that logs an error instead waits up to 0.1 s for that
/// line to be written.
///
/// # Panics
/// Panics if the operating system can't start a thread.
pub fn init() {
    let (filter, mut mistakes) = filter::parse(&std::env::var_os("RUST_LOG").unwrap_or_default().to_string_lossy());
    let format = match std::env::var_os("WINGBEAT_LOG_FORMAT").unwrap_or_default().to_string_lossy().trim() {
        "" | "text" => LogFormat::Text,
        "json" => LogFormat::Json,
        other => {
            mistakes.push(format!("WINGBEAT_LOG_FORMAT is {other:?}, expected text or json: writing text"));
            LogFormat::Text
        }
    };
    // `try_init` fails if the program already has a subscriber. It also fails if the program has a logger of the crate
    // `log`, but in that case our subscriber has been installed.
    let installed = match format {
        LogFormat::Text => {
            let subscriber = tracing_subscriber::fmt().with_env_filter(filter).with_writer(LineWriterFactory);
            subscriber.with_ansi(has_colours()).fmt_fields(EscapedFields).finish().try_init()
        }
        LogFormat::Json => tracing_subscriber::registry().with(JsonLines).with(filter).try_init(),
    };
    let is_ours = |dispatch: &tracing::Dispatch| dispatch.is::<LineWriterFactory>() || dispatch.is::<JsonLines>();
    let is_installed = installed.is_ok() || tracing::dispatcher::get_default(is_ours);
    if is_installed && FORMAT.set(format).is_ok() {
        start(&mistakes);
    }
}

fn has_colours() -> bool {
    let wants_colours = io::stderr().is_terminal() && !anstyle_query::no_color();
    // A console of Windows must be told to interpret colour codes.
    wants_colours && anstyle_query::windows::enable_ansi_colors().unwrap_or(true)
}

fn is_json() -> bool {
    FORMAT.get() == Some(&LogFormat::Json)
}

/// The time at the start of a line.
fn now() -> String {
    let mut time = String::new();
    let _ = SystemTime.format_time(&mut Writer::new(&mut time));
    time
}

/// Formats a warning about the log itself, with the number of `lost` lines. The warning bypasses the `RUST_LOG` filter,
/// which could hide it.
fn warning(message: &str, lost: Option<u64>) -> String {
    if !is_json() {
        let lost = lost.map(|lost| format!(" lost={lost}")).unwrap_or_default();
        return format!("{}  WARN wingbeat::log: {message}{lost}\n", now());
    }
    let mut fields = JsonFields::default();
    fields.set("message", message);
    if let Some(lost) = lost {
        fields.set("lost", lost);
    }
    fields.into_line(Level::WARN, "wingbeat::log")
}

fn start(mistakes: &[String]) {
    extern "C" fn finish() {
        QUEUE.finish();
    }
    for mistake in mistakes {
        QUEUE.push(warning(mistake, None).as_bytes());
    }
    let thread = std::thread::Builder::new().name("wingbeat-log".to_owned());
    thread.spawn(|| QUEUE.write_to(io::stderr())).expect("cannot start the thread of the log");
    wingbeat_transport::hooks::at_exit(finish);
    panics::send_to(&QUEUE);
}

/// Passes the lines of the subscriber to the queue.
struct LineWriterFactory;

/// The writer for one log line. The subscriber passes the whole line in one call of `write`.
struct QueuedLineWriter {
    may_be_last: bool,
}

impl MakeWriter<'_> for LineWriterFactory {
    type Writer = QueuedLineWriter;

    fn make_writer(&self) -> QueuedLineWriter {
        QueuedLineWriter { may_be_last: false }
    }

    fn make_writer_for(&self, metadata: &Metadata<'_>) -> QueuedLineWriter {
        QueuedLineWriter { may_be_last: system::EXIT_SKIPS_HANDLERS && *metadata.level() == Level::ERROR }
    }
}

impl io::Write for QueuedLineWriter {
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
