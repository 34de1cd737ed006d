//! The load generator as a program: one measurement of a server that already runs.

use std::error::Error;
use std::fmt::Display;
use std::io;
use std::net::SocketAddr;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};
use serde::Serialize;
use wingbeat_bench::load::channels::{ChannelEchoLoad, ChannelFanoutLoad, ChannelIdleLoad, SHARED_TOPIC, SOCKET_PATH};
use wingbeat_bench::load::echo::EchoLoad;
use wingbeat_bench::load::fanout::FanoutLoad;
use wingbeat_bench::load::idle::{IdleLoad, IdleTransport};
use wingbeat_bench::load::notifications::{API_KEY, Calls, JWT_SECRET, Protocol, Users};
use wingbeat_bench::load::payload::Payload;
use wingbeat_bench::load::presence::PresenceLoad;
use wingbeat_bench::load::report::{Meter, Report, histogram};
use wingbeat_bench::load::storm::StormLoad;
use wingbeat_bench::load::target::Target;
use wingbeat_bench::load::windows::Pace;
use wingbeat_bench::process;

/// Loads a WebSocket server, and prints what it costs.
#[derive(Parser)]
struct Arguments {
    /// The address of the server.
    #[arg(long, global = true, default_value = "127.0.0.1:4000")]
    target: SocketAddr,
    /// The process ID of the server, to read its CPU time and memory from /proc.
    #[arg(long, global = true)]
    pid: Option<u32>,
    /// The core for the load generator.
    #[arg(long, global = true)]
    core: Option<usize>,
    /// Print one JSON object instead of a sentence.
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    mode: Mode,
}

#[derive(Subcommand)]
enum Mode {
    /// Messages that the server echoes.
    Echo {
        #[arg(long, default_value = "/")]
        path: String,
        /// Payload bytes.
        #[arg(long, default_value_t = 20)]
        size: usize,
        /// The kind of payload.
        #[arg(long, value_enum, default_value = "binary")]
        text: Payload,
        #[arg(long, default_value_t = 100)]
        connections: usize,
        /// Messages in flight on each connection.
        #[arg(long, default_value_t = 1)]
        window: usize,
        /// Messages per second over all connections, sent at fixed times. Needs a window of 1. Default: as many as
        /// possible.
        #[arg(long)]
        rate: Option<f64>,
        #[command(flatten)]
        length: Length,
    },
    /// Messages to `/pub` that go to all clients on `/sub`.
    Fanout {
        /// Payload bytes.
        #[arg(long, default_value_t = 64)]
        size: usize,
        /// The kind of payload.
        #[arg(long, value_enum, default_value = "binary")]
        text: Payload,
        #[arg(long, default_value_t = 100)]
        subscribers: usize,
        /// Each subscriber first sends one message and receives it back.
        #[arg(long)]
        asking: bool,
        /// Messages per burst.
        #[arg(long, default_value_t = 1)]
        window: usize,
        #[command(flatten)]
        length: Length,
    },
    /// Memory per idle connection.
    Idle {
        #[arg(long, default_value = "/")]
        path: String,
        /// The two numbers of connections at which to measure: FROM,TO.
        #[arg(long, value_delimiter = ',', num_args = 1, default_value = "4000,16000")]
        connections: Vec<usize>,
        /// Skip the one message that each connection otherwise echoes first.
        #[arg(long)]
        silent: bool,
    },
    /// Pushes with replies in channels of the reference app.
    ChanEcho {
        #[arg(long, default_value = SOCKET_PATH)]
        path: String,
        /// Size of the JSON payload in bytes.
        #[arg(long, default_value_t = 64)]
        size: usize,
        #[arg(long, default_value_t = 100)]
        connections: usize,
        /// Pushes in flight on each connection.
        #[arg(long, default_value_t = 1)]
        window: usize,
        /// Pushes per second over all connections, sent at fixed times. Needs a window of 1. Default: as many as
        /// possible.
        #[arg(long)]
        rate: Option<f64>,
        #[command(flatten)]
        length: Length,
    },
    /// Broadcasts to the members of one topic of the reference app.
    ChanFanout {
        #[arg(long, default_value = SOCKET_PATH)]
        path: String,
        /// Size of the JSON payload in bytes.
        #[arg(long, default_value_t = 64)]
        size: usize,
        #[arg(long, default_value_t = 100)]
        members: usize,
        /// Broadcasts per burst.
        #[arg(long, default_value_t = 1)]
        window: usize,
        #[command(flatten)]
        length: Length,
    },
    /// Memory per connection with one joined channel.
    ChanIdle {
        #[arg(long, default_value = SOCKET_PATH)]
        path: String,
        /// The two numbers of connections at which to measure: FROM,TO.
        #[arg(long, value_delimiter = ',', num_args = 1, default_value = "4000,18000")]
        connections: Vec<usize>,
        /// All clients join the same topic. Default: one topic each.
        #[arg(long)]
        shared: bool,
        /// Each client first pushes one message and receives its reply.
        #[arg(long)]
        pushed: bool,
    },
    /// Clients that join one presence topic of the reference app at the same time, until each sees all others.
    Presence {
        #[arg(long, default_value = SOCKET_PATH)]
        path: String,
        #[arg(long, default_value_t = 1000)]
        members: usize,
    },
    /// Notifications through the HTTP API of `wingbeat serve --allow 'inbox:{sub}' --history 'inbox:*'`.
    #[command(after_help = format!(
        "The server needs WINGBEAT_JWT_SECRET={JWT_SECRET} WINGBEAT_API_KEY={API_KEY} WINGBEAT_API_RATE=1000000/s"
    ))]
    Notifications {
        /// How the backend calls the API.
        #[arg(long, value_enum, default_value = "single")]
        calls: Calls,
        #[arg(long, default_value_t = 2000)]
        users: usize,
        /// Notifications in all.
        #[arg(long, default_value_t = 20_000)]
        count: usize,
    },
    /// Many clients that connect and join at the same time.
    JoinStorm {
        #[arg(long, default_value = SOCKET_PATH)]
        path: String,
        #[arg(long, default_value_t = 5000)]
        connections: usize,
        /// Clients that connect and join at the same time.
        #[arg(long, default_value_t = 100)]
        in_flight: usize,
        /// Accept any answer as a reply, to measure an echo server.
        #[arg(long)]
        unchecked: bool,
    },
}

#[derive(Args)]
struct Length {
    /// Seconds to measure.
    #[arg(long, default_value_t = 2.0)]
    seconds: f64,
}

impl Length {
    fn duration(&self) -> Duration {
        Duration::from_secs_f64(self.seconds)
    }

    fn pace(&self, window: usize, rate: Option<f64>) -> io::Result<Pace> {
        if rate.is_some() && window != 1 {
            return Err(io::Error::other("a rate needs a window of 1"));
        }
        Ok(Pace { window, duration: self.duration(), rate })
    }
}

fn main() -> ExitCode {
    match measure(Arguments::parse()) {
        Ok(outcome) => {
            println!("{outcome}");
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

fn measure(arguments: Arguments) -> Result<String, Box<dyn Error>> {
    process::raise_open_files()?;
    if let Some(core) = arguments.core {
        process::pin(&[core])?;
    }
    let target = Target { address: arguments.target, pid: arguments.pid };
    let (sentence, json) = match arguments.mode {
        Mode::Idle { path, connections, silent } => {
            let (from, to) = from_to(&connections)?;
            render(IdleLoad { path, from, to, is_echoed: !silent, lane: IdleTransport::Plain }.run(&target)?)?
        }
        Mode::ChanIdle { path, connections, shared, pushed } => {
            let (from, to) = from_to(&connections)?;
            let load = ChannelIdleLoad { path, from, to, is_shared: shared, is_pushed: pushed, rest: Duration::ZERO };
            render(load.run(&target)?)?
        }
        Mode::Presence { path, members } => render(PresenceLoad { path, members }.run(&target)?)?,
        mode => render(run(mode, &target)?)?,
    };
    Ok(if arguments.json { json } else { sentence })
}

fn run(mode: Mode, target: &Target) -> io::Result<Report> {
    match mode {
        Mode::Echo { path, size, text, connections, window, rate, length } => {
            let pace = length.pace(window, rate)?;
            EchoLoad { path, size, payload: text, connections, pace }.run(target)
        }
        Mode::Fanout { size, text, subscribers, asking, window, length } => {
            let (subscribe_path, publish_path) = ("/sub".into(), "/pub".into());
            let (payload, sends_first, duration) = (text, asking, length.duration());
            FanoutLoad { subscribe_path, publish_path, size, payload, subscribers, sends_first, window, duration }
                .run(target)
        }
        Mode::ChanEcho { path, size, connections, window, rate, length } => {
            ChannelEchoLoad { path, size, connections, pace: length.pace(window, rate)? }.run(target)
        }
        Mode::ChanFanout { path, size, members, window, length } => {
            ChannelFanoutLoad { path, topic: SHARED_TOPIC, size, members, window, duration: length.duration() }
                .run(target)
        }
        Mode::JoinStorm { path, connections, in_flight, unchecked } => {
            StormLoad { path, connections, in_flight, is_checked: !unchecked }.run(target)
        }
        Mode::Notifications { calls, users, count } => {
            let mut load = Users::new(*target, Protocol::Wingbeat);
            load.connect(users)?;
            let meter = Meter::start(target.pid, 0)?;
            meter.stop(load.notify(calls, count, Duration::MAX)? as u64, &histogram())
        }
        Mode::Idle { .. } | Mode::ChanIdle { .. } => Err(io::Error::other("memory is not a load")),
        Mode::Presence { .. } => Err(io::Error::other("it ends when all see all")),
    }
}

fn from_to(counts: &[usize]) -> io::Result<(usize, usize)> {
    match *counts {
        [from, to] if from < to => Ok((from, to)),
        _ => Err(io::Error::other("--connections takes two counts, the smaller first: FROM,TO")),
    }
}

fn render<T: Display + Serialize>(outcome: T) -> io::Result<(String, String)> {
    Ok((outcome.to_string(), serde_json::to_string(&outcome)?))
}
