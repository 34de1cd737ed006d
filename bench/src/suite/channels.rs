//! Cells with channels, and their limits.
//!
//! Each subscriber of the floor first sends one message, because a member of a channel sends a join. Afterwards the
//! kernel probably delays its acknowledgements, which costs the server more.

use std::time::Duration;

use super::Suite;
use super::cells::{Cell, Criteria, Limit, Measure, Outcome};
use super::raw::{bytes, raw_echo, raw_fanout};
use crate::load::channels::{ChannelEchoLoad, ChannelFanoutLoad, ChannelIdleLoad, SHARED_TOPIC, SOCKET_PATH};
use crate::load::fanout::FanoutLoad;
use crate::load::payload::Payload;
use crate::load::storm::StormLoad;
use crate::load::windows::Pace;

/// The JSON payload of a push, in bytes.
const ECHO_BYTES: usize = 64;
/// The cells with replies: connections, pushes in flight on each, and the limit of CPU time per push and reply.
const ECHO: [(usize, usize, Limit); 3] = [(100, 1, ECHO_ALONE), (1000, 1, ECHO_ALONE), (100, 16, ECHO_QUEUED)];
const ECHO_ALONE: Limit = limit("CPU per push and reply, one in flight, in floors", Measure::CpuRatio, 1.5);
const ECHO_QUEUED: Limit = limit("CPU ns per push and reply, sixteen in flight", Measure::CpuNs, 1000.0);

const FANOUT_MEMBERS: [usize; 3] = [100, 1000, 10_000];
const FANOUT_BYTES: [usize; 2] = [64, 1024];
/// The broadcasts in each burst of a fan-out, and the limit of CPU time per delivery.
const FANOUT_WINDOWS: [(usize, Limit); 2] = [
    (1, limit("CPU per delivery, one in flight, in floors", Measure::CpuRatio, 1.15)),
    (16, limit("CPU per delivery, sixteen in flight, in floors", Measure::CpuRatio, 2.0)),
];

/// The two numbers of connections at which memory is measured.
pub(super) const IDLE: (usize, usize) = (4000, 18_000);
/// The time without messages before each reading of memory, if other servers are compared. Phoenix frees memory of a
/// channel after 15 s without messages.
const IDLE_REST: Duration = Duration::from_secs(17);
const IDLE_MOST: Limit = limit("bytes of an idle joined connection", Measure::Bytes, 900.0);

/// The number of joins, and how many run at the same time.
const STORM: (usize, usize) = (5000, 100);
const STORM_MOST: Limit = limit("CPU per connect and join, in floors", Measure::CpuRatio, 2.0);

const fn limit(what: &'static str, measure: Measure, most: f64) -> Limit {
    Limit { what, measure, most }
}

pub(super) fn cells(suite: &Suite) -> Vec<Cell> {
    cells_with(suite.duration, if suite.others.is_empty() { Duration::ZERO } else { IDLE_REST })
}

fn cells_with(duration: Duration, rest: Duration) -> Vec<Cell> {
    let echo = ECHO.into_iter().map(|(connections, window, most)| echo(connections, window, most, duration));
    let fanout = FANOUT_BYTES.into_iter().flat_map(move |size| {
        FANOUT_MEMBERS.into_iter().flat_map(move |members| {
            FANOUT_WINDOWS.into_iter().map(move |(window, most)| fanout(size, members, window, most, duration))
        })
    });
    let idle =
        [false, true].into_iter().flat_map(|is_shared| [false, true].map(|is_pushed| idle(is_shared, is_pushed, rest)));
    echo.chain(fanout).chain(idle).chain([storm()]).collect()
}

fn echo(connections: usize, window: usize, most: Limit, duration: Duration) -> Cell {
    let raw = raw_echo(ECHO_BYTES, Payload::Ascii, connections, window, duration);
    let pace = Pace { window, duration, rate: None };
    let load = ChannelEchoLoad { path: SOCKET_PATH.into(), size: ECHO_BYTES, connections, pace };
    Cell::new(format!("push and reply x {connections} x {window}"), move |target| load.run(target).map(Outcome::Load))
        .with_floor(move |target| raw.run(target).map(Outcome::Load))
        .with_criteria(Criteria { limit: Some(most), ..Criteria::default() })
}

/// A cell with broadcasts. The floor sends frames of the same length as the broadcasts. Each of its subscribers first
/// gets one answer, as a member of a channel gets the reply to its join.
fn fanout(size: usize, members: usize, window: usize, most: Limit, duration: Duration) -> Cell {
    let load = ChannelFanoutLoad { path: SOCKET_PATH.into(), topic: SHARED_TOPIC, size, members, window, duration };
    let raw = FanoutLoad { sends_first: true, ..raw_fanout(load.delivery_bytes(), members, window, duration) };
    let name = format!("broadcast {} x {members} x {window}", bytes(size));
    Cell::new(name, move |target| load.run(target).map(Outcome::Load))
        .with_floor(move |target| raw.run(target).map(Outcome::Load))
        .with_criteria(Criteria { limit: Some(most), ..Criteria::default() })
}

fn idle(is_shared: bool, is_pushed: bool, rest: Duration) -> Cell {
    let load = ChannelIdleLoad { path: SOCKET_PATH.into(), from: IDLE.0, to: IDLE.1, is_shared, is_pushed, rest };
    let topic = if is_shared { "shared topic" } else { "own topic" };
    let name = format!("joined, {topic}{}", if is_pushed { ", one push" } else { "" });
    Cell::new(name, move |target| load.run(target).map(Outcome::Memory))
        .with_fresh_servers()
        .with_criteria(Criteria { limit: Some(IDLE_MOST), ..Criteria::default() })
}

/// A cell in which many clients connect and join at once. The floor only accepts the upgrade and echoes the join.
fn storm() -> Cell {
    let (connections, in_flight) = STORM;
    let load = |is_checked| StormLoad { path: SOCKET_PATH.into(), connections, in_flight, is_checked };
    let (raw, load) = (load(false), load(true));
    let name = format!("{connections} joins, {in_flight} at a time");
    Cell::new(name, move |target| load.run(target).map(Outcome::Load))
        .with_floor(move |target| raw.run(target).map(Outcome::Load))
        .with_fresh_servers()
        .with_criteria(Criteria { limit: Some(STORM_MOST), ..Criteria::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_cell_of_channels_is_judged() {
        let cells = cells_with(Duration::ZERO, Duration::ZERO);
        assert_eq!(cells.len(), 3 + 12 + 4 + 1);
        assert!(cells.iter().all(|cell| cell.criteria.limit.is_some()));
        assert_eq!(cells.iter().filter(|cell| cell.is_fresh).count(), 5);
    }
}
