//! The costs of rooms: CPU time of a call and memory, compared with plain channels on the same server; ticks; the
//! requests that idle rooms send to the broker; and the time in which a crowd of rooms moves to other nodes.

mod app;
mod broker;
mod crowd;

use std::io::{self, Error};
use std::thread::sleep;
use std::time::{Duration, Instant};

use clap::ValueEnum;

use super::Format;
use super::measurements::median;
use super::programs::{Kind, Program};
use super::server::{Placement, Server};
use super::table::Table;
use super::verdict::Goal;
use crate::load::channels::{ChannelFanoutLoad, SOCKET_PATH};
use crate::load::rooms::{self as load, Control};
use crate::nodes::BrokerKind;
use crate::process::raise_open_files;
use broker::Broker;
use crowd::End;

pub use app::serve;

const MEMBERS: usize = 10;
const PAYLOAD_BYTES: usize = 64;
const CALLS_IN_FLIGHT: [usize; 2] = [1, 16];
/// The largest CPU time of a call, relative to the broadcast of a plain channel.
const MAX_CPU_RATIO: f64 = 1.5;

/// The numbers of rooms at which memory is measured.
const IDLE_ROOMS: (usize, usize) = (20_000, 100_000);
const IDLE_MEMBERS: (usize, usize) = (4000, 16_000);
const MAX_ROOM_BYTES: f64 = 1024.0;

const TICKING_ROOMS: usize = 10_000;
/// The smallest share of the scheduled ticks that the server must actually run.
const MIN_TICKS: f64 = 0.99;
/// How long ticks are counted. This is so much longer than the interval of the ticks that it matters little where in an
/// interval the measurement begins and ends.
const TICK_TIME: Duration = Duration::from_secs(10);

const BROKER_ROOMS: usize = 100_000;
/// The wait before requests to the broker are counted, so that those from starting the node and loading the rooms are
/// left out.
const SETTLE_TIME: Duration = Duration::from_secs(3);
/// How long requests to the broker are counted. This is a multiple of the 15 s between the heartbeats of presence,
/// which every node sends.
const BROKER_TIME: Duration = Duration::from_secs(30);
/// The limit of the requests to the broker with many idle rooms, relative to those with one room. It allows the counts
/// to differ by one heartbeat and one renewal of the lease.
const MAX_REQUEST_RATIO: f64 = 1.15;

/// A part of the benchmark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Part {
    /// CPU time of a call with its broadcast, compared with the broadcast of a plain channel.
    Calls,
    /// Memory of idle rooms, without and with a member.
    Memory,
    /// Many rooms that tick, without and with a member.
    Ticks,
    /// Requests of idle rooms to Redis and NATS, and the time of their drain.
    Broker,
    /// 20,000 rooms whose members join at once, and whose owner is then killed.
    Kill,
    /// The same, with an owner that drains.
    Drain,
}

/// A run of the benchmark of rooms. It starts this program again, with the argument `serve`, for each server that it
/// measures.
#[derive(Debug)]
pub struct RoomsBench {
    program: Program,
    placement: Placement,
    rounds: usize,
    duration: Duration,
}

impl RoomsBench {
    /// Prepares a run. `duration` is the length of each measurement of calls; the other parts have fixed durations.
    pub fn new(rounds: usize, duration: Duration) -> io::Result<Self> {
        raise_open_files()?;
        let program = Program::new(Kind::Ours, "rooms", std::env::current_exe()?).with("rooms", &["serve"]);
        Ok(Self { program, placement: Placement::of(1)?, rounds, duration })
    }

    /// Measures these parts, and prints each goal with its result. Returns false if a measurement has failed; the
    /// others still run.
    pub fn run(&self, parts: &[Part], format: Format) -> io::Result<bool> {
        self.placement.pin_generator()?;
        let table = Table::without_header("rooms", format);
        let (mut goals, mut has_succeeded) = (Vec::new(), true);
        for part in parts {
            eprintln!("measuring {part:?}");
            let results = match part {
                Part::Calls => CALLS_IN_FLIGHT.map(|window| self.calls(window)),
                Part::Memory => [self.memory_without_members(), self.memory_with_members()],
                Part::Ticks => [false, true].map(|has_members| self.ticks(has_members)),
                Part::Broker => [BrokerKind::Redis, BrokerKind::Nats].map(|kind| self.broker(kind)),
                Part::Kill => self.crowd(End::Kill),
                Part::Drain => self.crowd(End::Drain),
            };
            for result in results {
                has_succeeded &= result.is_ok();
                goals.extend(result.inspect_err(|error| table.fail(&format!("{part:?}"), error)));
            }
        }
        let met = goals.iter().filter(|goal| goal.is_met).count();
        table.judge(&goals, &format!("{met} of {} goals met", goals.len()));
        Ok(has_succeeded)
    }

    fn calls(&self, window: usize) -> io::Result<Goal> {
        let server = self.start()?;
        let cpu_us = |topic| -> io::Result<f64> {
            let (path, duration) = (SOCKET_PATH.into(), self.duration);
            let load = ChannelFanoutLoad { path, topic, size: PAYLOAD_BYTES, members: MEMBERS, window, duration };
            Ok(known(load.run(&server.target())?.cpu_ns)? * MEMBERS as f64 / 1000.0)
        };
        let [plain, room, ratio] = self.medians(|| {
            let (plain, room) = (cpu_us("bare:shared")?, cpu_us("room:shared")?);
            Ok([plain, room, room / plain])
        })?;
        let what = format!("a call: at most {MAX_CPU_RATIO} times the CPU, {window} in flight");
        Ok(Goal::new(what, format!("{ratio:.2} ({room:.1} us, plain {plain:.1} us)"), ratio <= MAX_CPU_RATIO))
    }

    fn memory_without_members(&self) -> io::Result<Goal> {
        let [bytes] = self.medians(|| {
            let slope = load::memory_of_rooms(&self.start()?.target(), app::ROOM, IDLE_ROOMS)?;
            Ok([slope.bytes_each - app::STATE_BYTES as f64])
        })?;
        let what = format!("a room without members: at most {MAX_ROOM_BYTES} bytes");
        Ok(Goal::new(what, format!("{bytes:.0}"), bytes <= MAX_ROOM_BYTES))
    }

    fn memory_with_members(&self) -> io::Result<Goal> {
        let bytes = |prefix| -> io::Result<f64> {
            Ok(load::memory_of_members(&self.start()?.target(), prefix, IDLE_MEMBERS)?.bytes_each)
        };
        let [plain, room, extra] = self.medians(|| {
            let (plain, room) = (bytes(app::PLAIN)?, bytes(app::ROOM)? - app::STATE_BYTES as f64);
            Ok([plain, room, room - plain])
        })?;
        let what = format!("a room with a member: at most {MAX_ROOM_BYTES} bytes more");
        Ok(Goal::new(what, format!("{extra:.0} ({room:.0}, plain {plain:.0})"), extra <= MAX_ROOM_BYTES))
    }

    fn ticks(&self, has_members: bool) -> io::Result<Goal> {
        let measure = if has_members { load::received_ticks } else { load::ticks };
        let [rate, core, waited] = self.medians(|| {
            let report = measure(&self.start()?.target(), app::TICKING, TICKING_ROOMS, TICK_TIME)?;
            Ok([report.rate, known(report.utilisation)?, known(report.waited)?])
        })?;
        let due = TICKING_ROOMS as f64 / app::TICK.as_secs_f64();
        let what = format!("{due:.0} ticks a second{}", if has_members { ", each sent to a member" } else { "" });
        Ok(Goal::new(what, format!("{rate:.0} on {core:.2} cores (wait {waited:.2})"), rate >= MIN_TICKS * due))
    }

    fn broker(&self, kind: BrokerKind) -> io::Result<Goal> {
        let broker = Broker::start(kind)?;
        let node = Server::start(&self.program.with("rooms", &["--broker", &broker.url()]), self.placement)?;
        // Each step opens its own control connection, because the server closes a connection that is silent for long.
        let control = || Control::open(&node.target());
        let idle_requests = |from, to| -> io::Result<u64> {
            control()?.load(app::ROOM, from, to)?;
            sleep(SETTLE_TIME);
            let before = broker.requests()?;
            sleep(BROKER_TIME);
            let requests = broker.requests()? - before;
            control()?.expect_rooms(to).map(|()| requests)
        };
        let (one, many) = (idle_requests(0, 1)?, idle_requests(1, BROKER_ROOMS)?);
        let since = Instant::now();
        node.terminate()?;
        let figure = format!("{many} and {one} in {BROKER_TIME:?}; the drain takes {:.2?}", since.elapsed());
        let what = format!("{kind:?}: {BROKER_ROOMS} idle rooms make as many requests as one");
        Ok(Goal::new(what, figure, many as f64 <= MAX_REQUEST_RATIO * one as f64))
    }

    fn crowd(&self, end: End) -> [io::Result<Goal>; 2] {
        [BrokerKind::Redis, BrokerKind::Nats].map(|kind| crowd::measure(&self.program, self.placement, kind, end))
    }

    fn start(&self) -> io::Result<Server> {
        Server::start(&self.program, self.placement)
    }

    /// Runs all rounds, and returns the median of each figure.
    fn medians<const N: usize>(&self, round: impl Fn() -> io::Result<[f64; N]>) -> io::Result<[f64; N]> {
        let rounds = (0..self.rounds).map(|_| round()).collect::<io::Result<Vec<_>>>()?;
        Ok(std::array::from_fn(|index| median(rounds.iter().map(|round| round[index]).collect()).unwrap_or(f64::NAN)))
    }
}

fn known(figure: Option<f64>) -> io::Result<f64> {
    figure.ok_or_else(|| Error::other("the server's CPU time is not known"))
}
