//! Our client beside tokio-tungstenite's: the CPU time to send a message and to receive its echo. Each cell starts both
//! clients anew. They stay connected and take short turns, so that a change of the machine's speed affects both alike.

use std::io::{self, BufRead as _, BufReader, Error, Write as _};
use std::process::{ChildStdin, ChildStdout, Command, Stdio};
use std::time::Duration;

use wingbeat_testkit::Process;

use super::Suite;
use super::costs::{Results, Series};
use super::programs::{self, Kind, Program};
use super::raw::bytes;
use super::server::{Placement, Server};
use crate::process::CpuMeter;

const SIZES: [usize; 7] = [128, 1 << 10, 4 << 10, 16 << 10, 64 << 10, 256 << 10, 1 << 20];
const WARM_UP: Duration = Duration::from_millis(100);

pub(super) fn run(suite: &Suite, placement: Placement) -> io::Result<()> {
    let echo = Program::new(Kind::Ours, "echo", programs::build("echo", &["wingbeat-bench/servers"])?);
    let program = Program::new(Kind::Ours, "client", programs::build("client", &["wingbeat-bench/clients"])?);
    let server = Server::start(&echo, placement)?;
    let address = server.target().address.to_string();
    let results = Results::begin("client", suite.format);
    for payload in ["json", "binary"] {
        for size in SIZES {
            let cell = format!("{payload} {}", bytes(size));
            if suite.selects(&cell) {
                let clients = ["wingbeat", "tungstenite"]
                    .map(|name| program.with(name, &[name, &address, payload, &size.to_string()]));
                results.push(&cell, "µs", &measure(&clients, suite)?);
            }
        }
    }
    Ok(())
}

fn measure(programs: &[Program], suite: &Suite) -> io::Result<Vec<Series>> {
    let mut clients = Vec::new();
    for program in programs {
        let mut client = RunningClient::start(program)?;
        client.echo_for(WARM_UP)?;
        clients.push((client, Series::new(program)));
    }
    for round in 0..suite.rounds {
        for index in 0..clients.len() {
            let (client, series) = &mut clients[(round + index) % programs.len()];
            series.rounds.push(client.take_turn(suite.duration)?);
        }
    }
    Ok(clients.into_iter().map(|(_, series)| series).collect())
}

/// The program `client`, on the core of the load generator. Dropping this ends the process.
struct RunningClient {
    child: Process,
    stdin: ChildStdin,
    stdout: BufReader<ChildStdout>,
}

impl RunningClient {
    fn start(program: &Program) -> io::Result<Self> {
        let mut command = Command::new(&program.path);
        let mut child = Process::start(command.args(&program.arguments).stdin(Stdio::piped()).stdout(Stdio::piped()))?;
        let stdin = child.stdin.take().expect("the input is a pipe");
        let stdout = BufReader::new(child.stdout.take().expect("the output is a pipe"));
        Ok(Self { child, stdin, stdout })
    }

    /// Returns the microseconds of CPU time for one echo.
    fn take_turn(&mut self, duration: Duration) -> io::Result<f64> {
        let meter = CpuMeter::start(self.child.id())?;
        let count = self.echo_for(duration)?;
        Ok(meter.stop()?.as_secs_f64() * 1e6 / f64::from(count))
    }

    /// Returns the number of echoes.
    fn echo_for(&mut self, duration: Duration) -> io::Result<u32> {
        writeln!(self.stdin, "{}", duration.as_secs_f64())?;
        let mut line = String::new();
        self.stdout.read_line(&mut line)?;
        line.trim().parse().map_err(|_| Error::other(format!("expected a client's number of echoes, got {line:?}")))
    }
}
