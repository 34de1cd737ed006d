//! The log of a program, on standard error.
//!
//! Wingbeat logs through [`tracing`](https://docs.rs/tracing): nothing is shown until a program installs a subscriber.
//! [`init`] installs one, for programs that have none of their own.

use std::io::{self, IsTerminal as _};

use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::util::SubscriberInitExt as _;

/// Writes log lines to standard error from now on. Call it first in `main`.
///
/// The environment variable `RUST_LOG` selects what is logged: `debug`, or `info,wingbeat_transport=debug`. The default
/// is `info`. An invalid directive is reported on standard error, and the others apply.
///
/// Colours are used if standard error is a terminal, unless `NO_COLOR` is set.
///
/// If the program has installed another subscriber before, that one stays, and this function does nothing.
pub fn init() {
    let filter = EnvFilter::builder().with_default_directive(LevelFilter::INFO.into()).from_env_lossy();
    let wants_colours = io::stderr().is_terminal() && !anstyle_query::no_color();
    // A console of Windows must be told to interpret colour codes.
    let has_colours = wants_colours && anstyle_query::windows::enable_ansi_colors().unwrap_or(true);
    let subscriber = tracing_subscriber::fmt().with_env_filter(filter).with_writer(io::stderr).with_ansi(has_colours);
    // This fails only if the program already has a subscriber, or a logger of the crate `log`.
    let _ = subscriber.finish().try_init();
}
