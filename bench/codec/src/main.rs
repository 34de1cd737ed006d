//! Compares the protocol crate with other crates in one process: nanoseconds per message on one core.
//!
//! - [`pipe`]: a connection in memory that always has input.
//! - [`peers`]: one file per crate, with how it reads and echoes through its public API.
//! - [`kernels`]: masking and UTF-8 checks.
//! - [`cells`]: the measurements. [`comparison`]: rounds, medians and ratios.

extern crate alloc;

mod cells;
mod comparison;
mod frames;
mod kernels;
mod peers;
mod pipe;

// Private modules of `wingbeat-websocket`. They are included as source files, so that they can be measured directly.
#[allow(dead_code, unreachable_pub)]
#[path = "../../../crates/websocket/src/mask.rs"]
mod mask;
#[allow(dead_code, unreachable_pub)]
#[path = "../../../crates/websocket/src/partial_frame.rs"]
mod partial_frame;
#[allow(dead_code, unreachable_pub)]
#[path = "../../../crates/websocket/src/utf8.rs"]
mod utf8;
#[allow(dead_code, unreachable_pub)]
#[path = "../../../crates/websocket/src/utf8_check.rs"]
mod utf8_check;

/// The fields that `partial_frame` reads of a frame's header.
mod header {
    pub(crate) struct Header {
        pub(crate) mask: crate::mask::Mask,
        pub(crate) fin: bool,
    }
}

/// A constant that wtx's `unmask` needs from its crate, as it is for x86-64 without further options.
const _SIMD_LEN: usize = 16;

use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;

/// Compares the protocol crate with other crates. Needs one idle core.
#[derive(Parser)]
struct Arguments {
    /// Print one JSON object per line instead of a table.
    #[arg(long)]
    json: bool,
    /// Rounds per cell. Each round measures every crate once.
    #[arg(long, default_value_t = 15, value_parser = clap::value_parser!(u16).range(1..))]
    rounds: u16,
    /// Milliseconds of each measurement.
    #[arg(long, default_value_t = 20)]
    millis: u64,
    /// Measure only cells whose name contains this text.
    #[arg(long, default_value = "")]
    only: String,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let duration = Duration::from_millis(arguments.millis);
    let comparison =
        comparison::Comparison { rounds: usize::from(arguments.rounds), duration, is_json: arguments.json };
    comparison::stay_on_one_core();
    let cells = cells::all().into_iter().filter(|cell| cell.name.contains(&arguments.only));
    match comparison.run(cells) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}
