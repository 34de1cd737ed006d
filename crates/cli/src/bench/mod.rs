//! `wingbeat bench`: measures the throughput and latency of any WebSocket server.
//!
//! `schedule` triggers messages at a fixed rate. Each `connection` sends them and measures the time until the answer;
//! `protocol` encodes messages and recognizes answers. `measurements` collects the results, and `bottleneck` detects
//! whether this program was the limit instead of the server.

mod bottleneck;
mod connection;
mod measurements;
mod progress;
mod protocol;
mod schedule;

use std::process::ExitCode;
use std::sync::Arc;
use std::thread::available_parallelism;
use std::time::{Duration, Instant};

use clap::Args;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;
use wingbeat::client::{ConnectOptions, WebSocket};

use self::bottleneck::CpuUsage;
use self::connection::{BenchConnection, Trigger};
use self::measurements::{BenchReport, Measurements};
use self::progress::BenchProgress;
use self::protocol::BenchProtocol;
use crate::connection_args::ConnectionArgs;
use crate::exit::Failure;
use crate::output;
use crate::seconds::timeout_seconds;

/// Maximum number of connections that are being opened at the same time.
const MAX_OPENING: usize = 64;

const HELP: &str = "\
Without --rate, each connection waits for a response before sending its next
message, which measures the server's throughput. With --rate, messages are sent
on schedule even if the server falls behind, and latency is measured from the
scheduled time, which reflects how long users would wait.

Exit status:
  0  every message received a response
  1  a file could not be used
  2  invalid command-line arguments
  3  a connection failed
  4  the server rejected a connection or a join; see standard error for details
  5  responses are missing, or a connection was lost";

/// Benchmark an echo server, or a Phoenix channel that replies to pushes
#[derive(Args, Debug)]
#[command(after_help = HELP)]
pub(crate) struct Bench {
    /// URL of an echo server or, with --topic, of a Phoenix socket such as ws://localhost:4000/socket
    url: String,
    /// Number of connections
    #[arg(short, long, value_name = "N", default_value = "1", value_parser = clap::value_parser!(u32).range(1..))]
    connections: u32,
    /// Total messages per second across all connections [default: as fast as the server responds]
    #[arg(short, long, value_name = "N", value_parser = rate)]
    rate: Option<f64>,
    /// Message size, at least 8 bytes; with --topic, the payload size
    #[arg(short, long, value_name = "SIZE", default_value = "64", value_parser = size)]
    size: usize,
    /// How long to send messages
    #[arg(short, long, value_name = "TIME", default_value = "10", value_parser = duration)]
    duration: Duration,
    /// Join this Phoenix channel and push to it; {} in the topic is replaced with the connection number
    #[arg(short, long)]
    topic: Option<String>,
    /// Event to push; the channel must reply to it
    #[arg(short, long, default_value = "echo", requires = "topic")]
    event: String,
    /// Print the results as JSON, with times in microseconds
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection_args: ConnectionArgs,
}

impl Bench {
    pub(crate) fn run(self) -> Result<ExitCode, Box<dyn std::error::Error>> {
        let threads = available_parallelism().map_or(1, usize::from);
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(threads).enable_all().build()?;
        let report = runtime.block_on(self.measure(threads))?;
        if self.json {
            output::print(serde_json::to_string(&report)?)?;
        } else {
            output::print(report.to_string().trim_end())?;
        }
        report.check()?;
        Ok(ExitCode::SUCCESS)
    }

    async fn measure(&self, threads: usize) -> Result<BenchReport, Failure> {
        let mut options = self.connection_args.options(&self.url)?;
        // The measurement is over at the close, so the report does not wait for a server that is behind.
        options.socket = options.socket.with_normal_close_timeout(Duration::from_secs(5));
        let progress = BenchProgress::new(self.duration);
        let begin = Instant::now();
        let connections = self.open(options, &progress).await?;
        let opening = begin.elapsed();
        let usage = CpuUsage::begin();
        let measurements = self.send_all(connections, &progress).await;
        let bottleneck = usage.bottleneck(threads, measurements.lock().lag());
        progress.end();
        let report =
            BenchReport::new(self.connections, self.rate, opening, self.duration, &measurements.lock(), bottleneck);
        Ok(report)
    }

    /// Opens all connections, and joins the channels.
    async fn open(&self, options: ConnectOptions, progress: &BenchProgress) -> Result<Vec<BenchConnection>, Failure> {
        let options = Arc::new(options);
        let permits = Arc::new(Semaphore::new(MAX_OPENING));
        let url = if self.topic.is_some() { protocol::socket_url(&self.url) } else { self.url.clone() };
        let mut opening = JoinSet::new();
        for number in 0..self.connections {
            let options = options.clone();
            let permits = permits.clone();
            let url = url.clone();
            let protocol = match &self.topic {
                Some(topic) => {
                    BenchProtocol::channel(&topic.replace("{}", &number.to_string()), &self.event, self.size)
                }
                None => BenchProtocol::echo(self.size),
            };
            opening.spawn(async move {
                let _permit = permits.acquire().await;
                let socket = WebSocket::connect(&url, &options).await?;
                BenchConnection::open(socket, protocol).await
            });
        }
        let mut connections = Vec::with_capacity(self.connections as usize);
        while let Some(opened) = opening.join_next().await {
            connections.push(opened.map_err(|error| Failure::input(error.to_string()))??);
            progress.show_open(connections.len());
        }
        Ok(connections)
    }

    /// Sends on all connections until the duration is over, and waits for the last answers.
    async fn send_all(&self, connections: Vec<BenchConnection>, progress: &BenchProgress) -> Arc<Mutex<Measurements>> {
        let measurements = Arc::new(Mutex::new(Measurements::new()));
        let begin = Instant::now();
        let until = begin + self.duration;
        let mut running = JoinSet::new();
        let mut dues = Vec::new();
        for connection in connections {
            let trigger = if self.rate.is_some() {
                let (sender, receiver) = mpsc::unbounded_channel();
                dues.push(sender);
                Trigger::Due(receiver)
            } else {
                Trigger::Answered { until }
            };
            running.spawn(connection.run(trigger, measurements.clone()));
        }
        if let Some(rate) = self.rate {
            schedule::start(rate, begin, until, dues);
        }
        loop {
            tokio::select! {
                ended = running.join_next() => match ended {
                    Some(Ok(())) => {}
                    Some(Err(error)) => measurements.lock().note_end(error.to_string()),
                    None => return measurements,
                },
                () = progress.tick() => progress.show(begin.elapsed(), measurements.lock().answered),
            }
        }
    }
}

fn duration(text: &str) -> Result<Duration, String> {
    let time = timeout_seconds(text)?;
    if time.is_zero() {
        return Err("expected more than 0".to_owned());
    }
    Ok(time)
}

fn size(text: &str) -> Result<usize, &'static str> {
    wingbeat_base::setting::size(text).ok_or("expected a number of bytes, or a size such as 16KiB")
}

fn rate(text: &str) -> Result<f64, String> {
    let rate = text.parse().ok().filter(|rate: &f64| rate.is_finite() && *rate > 0.0);
    rate.ok_or_else(|| "expected a number above 0".to_owned())
}
