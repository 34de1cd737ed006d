//! The benchmark suite: it starts servers on one core, loads them from another, and prints results and goals. Each
//! round measures every server once (A B A B ..), so that noise from other programs affects all alike. Results are
//! medians of the ratios within each round.

mod awaiting;
mod cells;
mod channels;
mod client;
mod comparison;
mod crowd;
mod flood;
mod history;
mod inspector;
mod log;
mod markdown;
pub(crate) mod measurements;
mod notifications;
mod overload;
mod presence;
mod programs;
mod rates;
mod raw;
#[cfg(feature = "rooms")]
pub mod rooms;
mod server;
mod slow;
mod sse;
mod table;
mod tls;
mod topics;
mod typed;
mod verdict;

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use clap::ValueEnum;

use comparison::Comparison;
use server::Placement;

pub use cells::Peers;
pub use slow::LIMIT_BYTES as SLOW_LIMIT_BYTES;

use crate::process::raise_open_files;

/// A benchmark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Name {
    /// Echoed messages, without channels.
    Echo,
    /// Messages from one connection to many, without channels.
    Fanout,
    /// Echo, fan-out, compressed fan-out and handshakes over TLS, compared with the servers of `--other`.
    Tls,
    /// Memory per idle connection.
    Idle,
    /// Clients that do not read, next to others that do.
    Slow,
    /// Many tiny frames, and decompression bombs.
    Flood,
    /// Ten times the load that fits into the server's memory: finished work, peak memory, and the delay of other clients.
    Overload,
    /// Channels: replies, broadcasts, joins and memory, compared with the floor, socketioxide and the servers of `--other`.
    Channels,
    /// Broadcasts to one topic at rising rates: CPU time per delivery, and delay.
    Rates,
    /// Topics with history, compared with topics without: CPU time, memory, and clients that rejoin.
    History,
    /// Server-sent events, compared with WebSockets: memory, CPU time per delivery, and the time of a drain.
    Sse,
    /// Logins with a JWT, and notifications through the HTTP API, compared with Bun, Nchan, Socket.IO and the floor.
    Notifications,
    /// Many clients that join one topic with presence, compared with `--baseline` and the servers of `--other`.
    Presence,
    /// Many small topics, with 1 to 32 workers on one core: CPU time and wake-ups per broadcast.
    Topics,
    /// Clients that receive as fast as they can, compared with another crate.
    Client,
    /// An echo server with the inspector, compared with one without.
    Inspector,
    /// All benchmarks.
    All,
}

impl Name {
    const ALL: [Self; 16] = [
        Self::Echo,
        Self::Fanout,
        Self::Tls,
        Self::Idle,
        Self::Slow,
        Self::Flood,
        Self::Overload,
        Self::Channels,
        Self::Rates,
        Self::History,
        Self::Sse,
        Self::Notifications,
        Self::Presence,
        Self::Topics,
        Self::Client,
        Self::Inspector,
    ];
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
    /// Messages that [`Name::Slow`] publishes. Default: 10,000.
    pub messages: Option<u64>,
    /// The cells in which other crates are measured.
    pub peers: Peers,
    /// The path of the reference app. If `None`, cargo builds it.
    pub app: Option<PathBuf>,
    /// The path of the program `wingbeat`. If `None`, cargo builds it.
    pub wingbeat: Option<PathBuf>,
    /// The servers that [`Name::Notifications`] measures beside the builds of Wingbeat. Without names, it measures all.
    pub beside: Vec<String>,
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
        let names = if name == Name::All { &Name::ALL[..] } else { &[name] };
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
        let mut has_succeeded = true;
        for &name in names {
            if name == Name::Flood {
                has_succeeded &= flood::run(self, placement)?;
                crowd::run(self, crowd::PUSHES, placement)?;
            }
            if name == Name::Overload {
                has_succeeded &= overload::run(self, placement)?;
            }
            if name == Name::Client {
                has_succeeded &= client::run(self, placement.with_one_thread())?;
            }
            if name == Name::Inspector {
                has_succeeded &= inspector::run(self, placement.with_one_thread())?;
            }
            if name == Name::Slow {
                // The server gets one thread, because each worker reports only the messages that it has dropped itself.
                slow::run(self, placement.with_one_thread())?;
                crowd::run(self, crowd::BROADCASTS, placement)?;
            }
            if name == Name::Rates {
                rates::run(self, placement)?;
            }
            if name == Name::History {
                history::run(self, placement)?;
            }
            if name == Name::Sse {
                sse::run(self, placement)?;
            }
            if name == Name::Notifications {
                notifications::run(self, placement.with_one_thread())?;
            }
            if name == Name::Presence {
                presence::run(self, placement)?;
            }
            if name == Name::Topics {
                topics::run(self, placement.with_one_thread())?;
            }
            if let Some(comparison) = self.comparison(name)? {
                has_succeeded &= comparison.run(self, placement)?;
            }
            if name == Name::Channels {
                let cells = typed::cells(self.duration);
                if cells.iter().any(|cell| self.selects(&cell.name)) {
                    has_succeeded &= Comparison::typed(self, cells)?.run(self, placement)?;
                }
                awaiting::run(self, placement)?;
                log::run(self, placement)?;
            }
        }
        Ok(has_succeeded)
    }

    /// Whether the cell with this name is to be measured.
    fn selects(&self, cell: &str) -> bool {
        self.only.is_empty() || self.only.iter().any(|text| cell.contains(text))
    }

    /// The comparison for a benchmark; `None` if the benchmark has its own module.
    fn comparison(&self, name: Name) -> io::Result<Option<Comparison>> {
        Ok(Some(match name {
            Name::Echo => Comparison::raw("echo", self, raw::echo(self.duration))?.judged_by(verdict::echo),
            Name::Fanout => Comparison::raw("fanout", self, raw::fanout(self.duration))?.judged_by(verdict::fanout),
            Name::Tls => Comparison::tls(self)?,
            Name::Idle => {
                let comparison = Comparison::raw("idle", self, raw::idle())?;
                comparison.with_lean_peers().with_variants(&raw::VARIANTS).judged_by(verdict::idle)
            }
            Name::Channels if !channels::cells(self).iter().any(|cell| self.selects(&cell.name)) => return Ok(None),
            Name::Channels => Comparison::channels("channels", self, channels::cells(self))?,
            Name::Slow
            | Name::Flood
            | Name::Overload
            | Name::Rates
            | Name::History
            | Name::Sse
            | Name::Notifications
            | Name::Presence
            | Name::Topics
            | Name::Client
            | Name::Inspector
            | Name::All => {
                return Ok(None);
            }
        }))
    }
}
