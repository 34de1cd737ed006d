//! The benchmark suite: it starts servers on one core, loads them from another, and prints results and goals. Each
//! round measures every server once (A B A B ..), so that noise from other programs affects all alike. Results are
//! medians of the ratios within each round.

mod cells;
mod channels;
mod client;
mod comparison;
mod compression;
mod costs;
mod growth;
mod loops;
mod markdown;
pub(crate) mod measurements;
mod notifications;
mod overload;
mod presence;
mod programs;
mod rates;
mod raw;
mod server;
mod table;
mod typed;
mod verdict;

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use clap::ValueEnum;

use comparison::Comparison;
use server::Placement;

pub use cells::Peers;

use crate::process::raise_open_files;

/// A benchmark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Name {
    /// Echoed messages, without channels, with callbacks.
    Echo,
    /// Programs as people write them for axum: an echo in a loop, and a broadcast over a `Mutex` of sinks. The
    /// broadcast awaits a send of 128 bytes to each of 300 clients. The application's runtime has as many threads as
    /// Wingbeat has workers. With `--threads 2`, the load generator shares a core with the server.
    Loops,
    /// Memory per idle connection.
    Idle,
    /// Ten times the load that fits into the server's memory: finished work, peak memory, and the delay of other clients.
    Overload,
    /// Channels: replies, broadcasts, joins and memory, compared with the floor, socketioxide and the servers of `--other`.
    Channels,
    /// Broadcasts to one topic at rising rates: CPU time per delivery, and delay.
    Rates,
    /// Logins with a JWT, and notifications through the HTTP API, compared with Bun, Nchan, Socket.IO and the floor.
    Notifications,
    /// Full and resumed TLS handshakes, each with a login, compared with Bun and Nchan.
    Handshakes,
    /// Storms on the standalone server at two sizes: CPU time per client, peak memory, and the wait of a bystander.
    Growth,
    /// Many clients that join one topic with presence, compared with `--baseline` and the servers of `--other`.
    Presence,
    /// The Rust client: CPU time to send a message and receive its echo, compared with tokio-tungstenite.
    Client,
    /// Echoed JSON with compression in both directions, compared with Bun and ws.
    Compression,
    /// All benchmarks.
    All,
}

/// The output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// A text table with a row for each server and cell, printed as they finish.
    Table,
    /// One JSON object per line for each server and cell.
    Json,
    /// A Markdown table with a row for each cell, printed at the end.
    Markdown,
}

/// Another server to compare. Its program accepts `--listen ADDRESS` and prints `listening on ADDRESS`.
#[derive(Clone, Debug)]
pub struct Other {
    /// The name in the table.
    pub name: String,
    /// The path of the program.
    pub program: PathBuf,
    /// Further arguments.
    pub arguments: Vec<String>,
}

/// The options of a run.
#[derive(Clone, Debug)]
pub struct Suite {
    /// Rounds per cell. Each round measures every server once; more rounds give better medians.
    pub rounds: usize,
    /// The duration of each measurement.
    pub duration: Duration,
    /// Only cells whose name contains one of these texts are measured. Without texts, all are.
    pub only: Vec<String>,
    /// The output format.
    pub format: Format,
    /// Threads of each server.
    pub threads: usize,
    /// The cells in which other crates are measured.
    pub peers: Peers,
    /// The path of the reference app. If `None`, cargo builds it.
    pub app: Option<PathBuf>,
    /// The path of the program `wingbeat`. If `None`, cargo builds it.
    pub wingbeat: Option<PathBuf>,
    /// The servers that [`Name::Notifications`] measures beside the builds of Wingbeat. Without names, it measures all
    /// except Sockudo.
    pub beside: Vec<String>,
    /// The path of the program `sockudo`, which [`Name::Notifications`] then measures too.
    pub sockudo: Option<PathBuf>,
    /// Whether [`Name::Notifications`] measures only builds of Wingbeat, each with its own Redis.
    pub has_redis: bool,
    /// More servers to compare.
    pub others: Vec<Other>,
    /// A folder with the programs of another version of Wingbeat, to compare each cell with.
    pub baseline: Option<PathBuf>,
}

impl Suite {
    /// Runs a benchmark and prints its results. Returns false if a cell failed; the other cells are still measured.
    pub fn run(&self, name: Name) -> io::Result<bool> {
        raise_open_files()?;
        let placement = Placement::of(self.threads)?;
        placement.pin_generator()?;
        if !placement.has_own_core() {
            eprintln!(
                "{} server threads and no core left: the generator shares the last one with them. CPU ns says what a \
                 message costs; rates say what the machine gives to both, and only their ratios mean something.",
                self.threads
            );
        }
        self.measure(name, placement)
    }

    fn measure(&self, name: Name, placement: Placement) -> io::Result<bool> {
        match name {
            Name::Echo => {
                let callbacks = Comparison::raw("echo", self, raw::echo(self.duration))?.with_lean_peers();
                callbacks.judged_by(verdict::echo).run(self, placement)
            }
            Name::Loops => {
                let has_succeeded = Comparison::loops(self)?.run(self, placement)?;
                Ok(Comparison::sinks(self)?.run(self, placement)? && has_succeeded)
            }
            Name::Idle => {
                let comparison = Comparison::raw("idle", self, raw::idle())?;
                comparison.with_lean_peers().with_variants(&raw::VARIANTS).judged_by(verdict::idle).run(self, placement)
            }
            Name::Overload => overload::run(self, placement),
            Name::Channels => self.measure_channels(placement),
            Name::Rates => rates::run(self, placement).map(|()| true),
            Name::Notifications => notifications::run(self, placement.with_one_thread()).map(|()| true),
            Name::Handshakes => notifications::handshakes::run(self, placement.with_one_thread()).map(|()| true),
            Name::Growth => growth::run(self, placement),
            Name::Presence => presence::run(self, placement).map(|()| true),
            Name::Client => client::run(self, placement.with_one_thread()).map(|()| true),
            Name::Compression => compression::run(self, placement.with_one_thread()).map(|()| true),
            Name::All => {
                let mut has_succeeded = true;
                for &name in Name::value_variants().iter().filter(|name| **name != Name::All) {
                    has_succeeded &= self.measure(name, placement)?;
                }
                Ok(has_succeeded)
            }
        }
    }

    /// Measures the reference app and the typed application. Each is built only if one of its cells is selected.
    fn measure_channels(&self, placement: Placement) -> io::Result<bool> {
        let mut has_succeeded = true;
        let cells = channels::cells(self);
        if cells.iter().any(|cell| self.selects(&cell.name)) {
            has_succeeded &= Comparison::channels("channels", self, cells)?.run(self, placement)?;
        }
        let cells = typed::cells(self.duration);
        if cells.iter().any(|cell| self.selects(&cell.name)) {
            has_succeeded &= Comparison::typed(self, cells)?.run(self, placement)?;
        }
        Ok(has_succeeded)
    }

    /// Whether the cell with this name is to be measured.
    fn selects(&self, cell: &str) -> bool {
        self.only.is_empty() || self.only.iter().any(|text| cell.contains(text))
    }
}
