//! The benchmark suite as a program, which `cargo xtask bench` builds and runs: it starts the servers, loads them
//! alternately, and prints medians, ratios and goals.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use wingbeat_bench::suite::{Format, Name, Other, Peers, Suite};

/// Compares Wingbeat with other crates and with the floor, a server that does only what the kernel requires. Needs two
/// idle cores.
#[derive(Parser)]
#[command(name = "bench")]
struct Arguments {
    /// What to measure.
    name: Name,
    /// Print one JSON object per line instead of a table.
    #[arg(long)]
    json: bool,
    /// Print one Markdown table at the end.
    #[arg(long, conflicts_with = "json")]
    markdown: bool,
    /// Rounds per cell. Each round runs every server once. `notifications` and `client` have 21 by default,
    /// `compression` and `handshakes` have 11, and `growth` has 3.
    #[arg(default_value_if("name", "notifications", "21"), default_value_if("name", "client", "21"))]
    #[arg(default_value_if("name", "compression", "11"), default_value_if("name", "growth", "3"))]
    #[arg(default_value_if("name", "handshakes", "11"))]
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u16).range(1..))]
    rounds: u16,
    /// Seconds of each measurement. `notifications` has 0.1 by default, and `client` and `compression` have 0.2.
    #[arg(default_value_if("name", "client", "0.2"), default_value_if("name", "compression", "0.2"))]
    #[arg(long, default_value_t = 1.0, default_value_if("name", "notifications", "0.1"))]
    seconds: f64,
    /// Measure only cells whose name contains this text. Repeat it to select more cells.
    #[arg(long)]
    only: Vec<String>,
    /// Threads of each server.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    threads: u16,
    /// Include the other crates in every cell. Default: only in selected cells.
    #[arg(long)]
    peers: bool,
    /// Leave out the other crates, and do not build them.
    #[arg(long, conflicts_with = "peers")]
    no_peers: bool,
    /// Path of the reference app for cells with channels, or of `overloaded` for `overload`. Default: built by cargo.
    #[arg(long)]
    app: Option<PathBuf>,
    /// Path of the program `wingbeat` for `notifications`, `handshakes` and `growth`. Default: built by cargo.
    #[arg(long)]
    wingbeat: Option<PathBuf>,
    /// The servers that `notifications` and `handshakes` measure beside the builds of Wingbeat, separated by commas.
    /// Default: all except Sockudo, which cargo has to build first.
    #[arg(long, value_delimiter = ',', ignore_case = true)]
    #[arg(value_parser = ["bun", "nchan", "socket.io", "sockudo", "floor"])]
    beside: Vec<String>,
    /// Path of the program `sockudo`, which `notifications` then measures too.
    #[arg(long, conflicts_with_all = ["no_peers", "redis"])]
    sockudo: Option<PathBuf>,
    /// In `notifications`, give each build of Wingbeat a Redis, and also measure that. Leaves out the other servers.
    #[arg(long, conflicts_with = "beside")]
    redis: bool,
    /// Another server to compare: "NAME=PROGRAM ARGUMENTS". The program must accept `--listen ADDRESS`, print
    /// `listening on ADDRESS`, and serve in its own process. For `channels` and `presence` it must have the channels
    /// of the reference app. For `notifications` it is another build of `wingbeat`, which gets the same arguments as
    /// ours if it has none.
    #[arg(long, value_parser = other)]
    other: Vec<Other>,
    /// A folder with the programs `echo`, `reference-app`, `typed` and `wingbeat` of another version of Wingbeat. Each
    /// cell is then compared with that version.
    #[arg(long)]
    baseline: Option<PathBuf>,
}

fn other(text: &str) -> Result<Other, String> {
    let (name, command) = text.split_once('=').ok_or("not of the form NAME=PROGRAM")?;
    let mut words = command.split_whitespace().map(String::from);
    let program = words.next().ok_or("no program")?.into();
    Ok(Other { name: name.into(), program, arguments: words.collect() })
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let Ok(duration) = Duration::try_from_secs_f64(arguments.seconds) else {
        eprintln!("{} is not a length of time", arguments.seconds);
        return ExitCode::FAILURE;
    };
    let suite = Suite {
        rounds: usize::from(arguments.rounds),
        duration,
        only: arguments.only,
        format: match (arguments.json, arguments.markdown) {
            (true, _) => Format::Json,
            (_, true) => Format::Markdown,
            _ => Format::Table,
        },
        threads: usize::from(arguments.threads),
        peers: match (arguments.peers, arguments.no_peers) {
            (true, _) => Peers::All,
            (_, true) => Peers::None,
            _ => Peers::Selected,
        },
        app: arguments.app,
        wingbeat: arguments.wingbeat,
        beside: arguments.beside,
        sockudo: arguments.sockudo,
        has_redis: arguments.redis,
        others: arguments.other,
        baseline: arguments.baseline,
    };
    match suite.run(arguments.name) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}
