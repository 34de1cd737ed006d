//! The costs of server-sent events, each beside a WebSocket in the same round: memory of an idle stream, CPU time per
//! delivery, and the time of a drain.

use std::io;
use std::time::Duration;

use super::Suite;
use super::measurements::median;
use super::programs::{self, Kind, Program};
use super::server::{Placement, Server};
use super::table::Table;
use super::verdict::{self, Goal};
use crate::load::channels::{ChannelFanoutLoad, ChannelIdleLoad, SHARED_HISTORY_TOPIC, SHARED_TOPIC, SOCKET_PATH};
use crate::load::report::Report;
use crate::load::sse;

/// The numbers of connections at which memory is measured.
const IDLE: (usize, usize) = (1000, 4000);
const MAX_IDLE_BYTES: f64 = 16_000.0;

/// The clients of a fan-out, and of a drain.
const CLIENTS: usize = 1000;
const BYTES: usize = 64;
/// The name of a cell, its topic, and the messages in flight.
const FANOUTS: [(&str, &str, usize); 3] = [
    ("delivery, 1 in flight", SHARED_TOPIC, 1),
    ("delivery, 16 in flight", SHARED_TOPIC, 16),
    ("delivery with a history, 1 in flight", SHARED_HISTORY_TOPIC, 1),
];
const MAX_CPU_RATIO: f64 = 1.5;

/// A drain of streams may take as long as one of WebSockets. The margin is for the noise of the measurement.
const MAX_DRAIN_RATIO: f64 = 1.05;

/// The medians of all rounds.
struct Medians {
    stream: f64,
    websocket: f64,
    ratio: f64,
}

pub(super) fn run(suite: &Suite, placement: Placement) -> io::Result<()> {
    let ours = Program::new(Kind::Ours, "wingbeat", programs::reference_app(suite)?);
    let start = || Server::start(&ours, placement);
    let mut goals = Vec::new();
    if suite.selects("idle") {
        let (path, (from, to)) = (SOCKET_PATH.into(), IDLE);
        let load = ChannelIdleLoad { path, from, to, is_shared: false, is_pushed: false, rest: Duration::ZERO };
        let bytes = Medians::of(
            suite,
            || Ok(sse::idle(&start()?.target(), from, to)?.bytes_each),
            || Ok(load.run(&start()?.target())?.bytes_each),
        )?;
        goals.push(bytes.goal(format!("idle: at most {MAX_IDLE_BYTES} bytes"), "B", bytes.stream <= MAX_IDLE_BYTES));
    }
    for (name, topic, window) in FANOUTS.into_iter().filter(|(name, ..)| suite.selects(name)) {
        // Event streams and WebSockets each get half of the time of one measurement.
        let (server, path, duration) = (start()?, SOCKET_PATH.into(), suite.duration / 2);
        let load = ChannelFanoutLoad { path, topic, size: BYTES, members: CLIENTS, window, duration };
        let cpu = Medians::of(
            suite,
            || server.measure(|target| sse::fanout(&load, target)).and_then(cpu_ns),
            || server.measure(|target| load.run(target)).and_then(cpu_ns),
        )?;
        goals.push(cpu.goal(format!("{name}: at most {MAX_CPU_RATIO} times"), "ns", cpu.ratio <= MAX_CPU_RATIO));
    }
    if suite.selects("drain") {
        let millis = |duration: Duration| duration.as_secs_f64() * 1000.0;
        let time = Medians::of(
            suite,
            || start().and_then(|it| sse::drain_streams(&it.target(), CLIENTS, || it.terminate())).map(millis),
            || start().and_then(|it| sse::drain_websockets(&it.target(), CLIENTS, || it.terminate())).map(millis),
        )?;
        let what = format!("drain of {CLIENTS} clients: at most {MAX_DRAIN_RATIO} times");
        goals.push(time.goal(what, "ms", time.ratio <= MAX_DRAIN_RATIO));
    }
    Table::without_header("sse", suite.format).judge(&goals, &verdict::summary(&goals));
    Ok(())
}

fn cpu_ns(report: Report) -> io::Result<f64> {
    report.cpu_ns.ok_or_else(|| io::Error::other("the server's CPU time is not known"))
}

impl Medians {
    /// Measures event streams and WebSockets alternately, once in each round, and returns the medians.
    fn of(
        suite: &Suite,
        stream: impl Fn() -> io::Result<f64>,
        websocket: impl Fn() -> io::Result<f64>,
    ) -> io::Result<Self> {
        let rounds: Vec<[f64; 2]> =
            (0..suite.rounds).map(|_| Ok([stream()?, websocket()?])).collect::<io::Result<_>>()?;
        let of = |figure: fn(&[f64; 2]) -> f64| median(rounds.iter().map(figure).collect()).unwrap_or(f64::NAN);
        Ok(Self { stream: of(|it| it[0]), websocket: of(|it| it[1]), ratio: of(|it| it[0] / it[1]) })
    }

    fn goal(&self, what: String, unit: &str, is_met: bool) -> Goal {
        let Self { stream, websocket, ratio } = self;
        Goal::new(what, format!("{stream:.0} {unit}, WebSocket {websocket:.0} {unit}, {ratio:.2} times"), is_met)
    }
}
