//! `wingbeat inspect`: shows every frame between clients and a server, and replays or compares recordings.

mod access;
mod attached;
mod lines;
mod page;
mod proxy;
mod refused;
mod replay;
mod tui;

use std::fs::File;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use wingbeat::inspector::hooks::{Entry, Recorder, Rule, Rules, Variable};
use wingbeat::inspector::{RecorderOptions, hooks};

pub(crate) use self::access::{Access, access, address, mount};
use self::attached::AttachedFiles;
use self::lines::Printer;
use crate::connection_args::ConnectionArgs;
use crate::exit::Failure;
use crate::{files, output};

/// The part of `--help` below the options.
const HELP: &str = "\
Point clients at the --listen address instead of the server. Pages, requests,
and frames pass through unchanged. If the server URL has a path, all requests
are sent to that path. Requests keep their query string unless the URL has one.
Secrets such as tokens and passwords are masked in the output. Masking can miss
some, so check a recording before you share it.

A --fault rule is an action followed by conditions, which select messages by
sender, type, percentage, count, or content.
  Actions:     drop, delay 50ms..1s, duplicate, reorder, replace \"a\" \"b\",
               inject \"a\", fragment 16, throttle 10k, hold,
               close 1012 \"later\", cut, half-open
  Conditions:  client, server, text, binary, ping, pong, close, 10%, every 3,
               \"a\", /a|b/

Examples:
  wingbeat inspect http://127.0.0.1:4000
  wingbeat inspect session.har
  wingbeat inspect wss://example.org --json >session.ndjson
  wingbeat inspect ws://127.0.0.1:4000 --fault 'delay 1s server 10%'
  wingbeat inspect session.ndjson --replay ws://127.0.0.1:4000 --ignore at

Exit status:
  0    interrupted by Ctrl-C, or a replay or comparison found no differences
  1    a file could not be used, or a replay or comparison found differences or
       had no messages to compare
  2    invalid command-line arguments
  3    the replay connection failed
  4    the server rejected the replay connection";

/// Inspect every frame between clients and a server
#[derive(Args, Debug)]
#[command(after_help = HELP)]
pub(crate) struct Inspect {
    /// Server URL (http://, https://, ws:// or wss://HOST[:PORT][/PATH]) or path to a recording
    what: String,
    /// Address that clients connect to instead of the server
    #[arg(short, long, value_name = "ADDR", default_value = "127.0.0.1:4001")]
    listen: SocketAddr,
    /// Accept requests for this hostname in addition to localhost, IP addresses, and the server's hostname; can be
    /// repeated
    #[arg(long, value_name = "HOST")]
    name: Vec<String>,
    #[command(flatten)]
    show: OutputArgs,
    #[command(flatten)]
    faults: FaultArgs,
    #[command(flatten)]
    replay: ReplayArgs,
    #[command(flatten)]
    connection_args: ConnectionArgs,
}

/// Options for the output. The default is a web page.
#[derive(Args, Debug)]
#[command(next_help_heading = "Output")]
struct OutputArgs {
    /// Show frames on a web page at this address [default: 127.0.0.1:4040, unless another output is selected]
    #[arg(long, value_name = "ADDR")]
    page: Option<SocketAddr>,
    /// Print frames as JSON lines, which this command can open as a recording
    #[arg(long, conflicts_with = "text")]
    json: bool,
    /// Print frames as human-readable text
    #[arg(long)]
    text: bool,
    /// Show frames in a terminal UI with scrolling and filters; press ? for key bindings
    #[arg(long, conflicts_with_all = ["json", "text"])]
    tui: bool,
    /// Show and export tokens, passwords, and other secrets instead of masking them
    #[arg(long)]
    show_secrets: bool,
}

/// Options for faults that are injected into the messages.
#[derive(Args, Debug)]
#[command(next_help_heading = "Fault injection")]
struct FaultArgs {
    /// Apply a fault rule to messages, such as 'delay 200ms client 10%'; can be repeated
    #[arg(long, value_name = "RULE")]
    fault: Vec<Rule>,
    /// Read rules from a file, one per line; these apply before any --fault rules
    #[arg(long, value_name = "FILE")]
    faults: Option<PathBuf>,
    /// Random seed for percentages and delays; the same seed produces the same faults
    #[arg(long, value_name = "NUMBER", default_value = "0")]
    seed: u64,
}

/// Options for replaying and comparing a recording.
#[derive(Args, Debug)]
#[command(next_help_heading = "Replay and comparison")]
struct ReplayArgs {
    /// Replay the client's recorded messages against this server and print how the responses differ; if the URL has no
    /// path, the recorded path is used
    #[arg(long, value_name = "URL", conflicts_with = "compare")]
    replay: Option<String>,
    /// Compare with another recording and print the differences
    #[arg(long, value_name = "FILE")]
    compare: Option<PathBuf>,
    /// Connection number to replay or compare [default: the first connection that the server accepted]
    #[arg(long, value_name = "NUMBER")]
    connection: Option<u64>,
    /// Replay with the recorded timing, optionally sped up by a factor of TIMES [default: before each message, wait for
    /// as many responses as in the recording]
    #[arg(long, value_name = "TIMES", value_parser = speed, num_args = 0..=1, require_equals = true, default_missing_value = "1")]
    speed: Option<f64>,
    /// Set every field or parameter called NAME to VALUE or, if VALUE is omitted, to the value that the server sends
    /// for NAME during the replay; can be repeated
    #[arg(long, value_name = "NAME[=VALUE]")]
    set: Vec<Variable>,
    /// Ignore differences in fields called NAME; can be repeated
    #[arg(long, value_name = "NAME")]
    ignore: Vec<String>,
}

impl Inspect {
    pub(crate) fn run(self) -> Result<ExitCode, Box<dyn std::error::Error>> {
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
        Ok(runtime.block_on(self.inspect())?)
    }

    async fn inspect(self) -> Result<ExitCode, Failure> {
        let is_url = self.what.contains("://");
        let wants_recording = self.replay.replay.is_some() || self.replay.compare.is_some();
        let path = Path::new(&self.what);
        let looks_like_host_and_port = !is_url && self.what.contains(':') && !path.is_absolute();
        if looks_like_host_and_port && !path.exists() {
            let what = &self.what;
            return Err(Failure::input(format!("there is no file {what}; for a server, write ws://{what}")));
        }

        if is_url {
            if wants_recording {
                return Err(Failure::usage("--replay and --compare need a file with a recording, not a server"));
            }
            self.run_proxy().await?;
            Ok(ExitCode::SUCCESS)
        } else if wants_recording {
            self.replay.run(&read(Path::new(&self.what))?, &self.connection_args, self.show.show_secrets).await
        } else {
            self.open().await
        }
    }

    /// Shows the recording in a file.
    async fn open(self) -> Result<ExitCode, Failure> {
        let mut entries = read(Path::new(&self.what))?;
        let mut printer = self.show.printer();
        if let Some(printer) = &mut printer {
            if !self.show.show_secrets {
                hooks::mask(&mut entries);
            }
            printer.print(&entries)?;
        }
        if printer.is_some() && !self.show.wants_page() {
            return Ok(ExitCode::SUCCESS);
        }
        let recorder = Recorder::new(unlimited(self.show.recorder_options()));
        recorder.load(entries);
        let inspector = || hooks::recording_inspector(recorder.clone()).with_title(&self.what);
        let _page = if self.show.wants_page() { Some(page::serve(inspector, self.show.page)?) } else { None };
        if self.show.tui {
            tui::run(recorder, &self.what).await?;
        } else {
            let _ = tokio::signal::ctrl_c().await;
        }
        Ok(ExitCode::SUCCESS)
    }
}

impl OutputArgs {
    fn printer(&self) -> Option<Printer> {
        if self.json {
            Some(Printer::json())
        } else if self.text {
            Some(Printer::text())
        } else {
            None
        }
    }

    fn recorder_options(&self) -> RecorderOptions {
        let options = RecorderOptions::default();
        if self.show_secrets { options.with_redaction(None) } else { options }
    }

    const fn wants_page(&self) -> bool {
        self.page.is_some() || !(self.json || self.text || self.tui)
    }
}

/// Removes the limits of a recorder. A recording must be shown completely, and the size of its file is already
/// limited.
fn unlimited(options: RecorderOptions) -> RecorderOptions {
    options
        .with_max_bytes(usize::MAX)
        .with_max_connection_bytes(usize::MAX)
        .with_max_connection_frames(usize::MAX)
        .with_max_payload_bytes(usize::MAX)
        .with_max_connections(usize::MAX)
}

impl FaultArgs {
    fn rules(&self) -> Result<Rules, Failure> {
        let mut rules = Rules::default();
        if let Some(path) = &self.faults {
            let failed = |error: &dyn std::fmt::Display| Failure::input(format!("{}: {error}", path.display()));
            let text = files::read_text(path).map_err(|error| failed(&error))?;
            rules = text.parse().map_err(|error| failed(&error))?;
        }
        Ok(self.fault.iter().cloned().fold(rules, Rules::with).with_seed(self.seed))
    }
}

/// Reads the recording in a file.
fn read(path: &Path) -> Result<Vec<Entry>, Failure> {
    let failed = |error: &dyn std::fmt::Display| Failure::input(format!("{}: {error}", path.display()));
    let file = File::open(path).and_then(|file| files::read(file, hooks::MAX_FILE_BYTES));
    let bytes = file.map_err(|error| failed(&error))?;
    let mut attached = AttachedFiles::new(path, bytes.len());
    let mut load = |name: &str| attached.read(name).map_err(|error| error.to_string());
    let recording = hooks::read_recording(&bytes, &mut load).map_err(|error| failed(&error))?;
    if recording.entries.is_empty() {
        return Err(failed(&"expected a recording with a WebSocket, found an empty one"));
    }
    if let Some(line) = recording.cut_in_line {
        output::remark(format_args!(
            "{} ends in the middle of line {line}; all frames before it were read",
            path.display()
        ));
    }
    Ok(recording.entries)
}

fn speed(text: &str) -> Result<f64, String> {
    let speed = text.parse().ok().filter(|speed: &f64| *speed > 0.0 && speed.is_finite());
    speed.ok_or_else(|| format!("expected a number over 0, such as 10 or 0.5, found {text:?}"))
}
