//! The cells without channels: echo and idle memory.
//!
//! Other crates are measured only in cells in which they differ. In 16 KiB x 100 x 16 the goal is the faster of the
//! floor and yawc.

use std::time::Duration;

use super::cells::{Cell, Criteria, Outcome};
use crate::load::echo::EchoLoad;
use crate::load::fanout::FanoutLoad;
use crate::load::idle::{IdleLoad, IdleTransport};
use crate::load::payload::Payload;
use crate::load::windows::Pace;

/// Message size, connections and window: thirteen cells of the grid, bursts of small messages, and messages larger than
/// any buffer.
const ECHO: [(usize, usize, usize); 15] = [
    (20, 1, 1),
    (20, 100, 1),
    (20, 100, 16),
    (20, 1000, 1),
    (128, 100, 1),
    (128, 1000, 16),
    (1024, 100, 1),
    (1024, 100, 16),
    (1024, 1000, 16),
    (16_384, 1, 16),
    (16_384, 100, 1),
    (16_384, 100, 16),
    (16_384, 1000, 16),
    (20, 50, 256),
    (1 << 20, 10, 1),
];
/// The cells in which other crates are measured, because they differ there: batches of each size, bursts, and many
/// connections with one message in flight. With few such connections, the kernel limits all good servers alike.
const ECHO_NAMED: [(usize, usize, usize); 6] =
    [(20, 100, 16), (20, 1000, 1), (128, 1000, 16), (1024, 1000, 16), (16_384, 100, 16), (20, 50, 256)];
/// A cell in which another crate has been faster than the floor.
const ECHO_RIVAL: ((usize, usize, usize), &str) = ((16_384, 100, 16), "yawc");
/// Cells with non-ASCII text.
const ECHO_TEXT: [(usize, usize, usize); 4] = [(1024, 100, 1), (1024, 100, 16), (16_384, 100, 1), (16_384, 100, 16)];

/// The two numbers of connections at which memory is measured.
const IDLE: (usize, usize) = (4000, 16_000);

pub(super) fn echo(duration: Duration) -> Vec<Cell> {
    let binary = ECHO.into_iter().map(|cell| {
        let (size, connections, window) = cell;
        let load = raw_echo(size, Payload::Binary, connections, window, duration);
        let rival = (cell == ECHO_RIVAL.0).then_some(ECHO_RIVAL.1);
        Cell::with_same_floor(name(size, "", connections, window), move |target| load.run(target).map(Outcome::Load))
            .with_criteria(Criteria {
                has_peers: ECHO_NAMED.contains(&cell),
                is_large: size >= 1 << 20,
                rival,
                ..Criteria::default()
            })
    });
    let text = ECHO_TEXT.into_iter().map(|(size, connections, window)| {
        let load = |payload| raw_echo(size, payload, connections, window, duration);
        let (binary, text) = (load(Payload::Binary), load(Payload::Nonascii));
        Cell::new(name(size, " text", connections, window), move |target| text.run(target).map(Outcome::Load))
            .with_floor(move |target| binary.run(target).map(Outcome::Load))
            .with_criteria(Criteria { is_text: true, ..Criteria::default() })
    });
    binary.chain(text).collect()
}

/// Variants of our server: name, arguments, and how clients connect.
pub(super) const VARIANTS: [(&str, &[&str], IdleTransport); 5] = [
    ("received in a loop", &["--lane", "loop"], IdleTransport::Plain),
    ("over TLS", &["--lane", "tls"], IdleTransport::Tls),
    ("over HTTP/2, 100 together", &[], IdleTransport::Http2(100)),
    ("over HTTP/2, alone", &[], IdleTransport::Http2(1)),
    ("mounted in axum", &["--lane", "axum"], IdleTransport::Plain),
];

pub(super) fn idle() -> Vec<Cell> {
    let load = |lane| IdleLoad { path: "/".into(), from: IDLE.0, to: IDLE.1, is_echoed: true, lane };
    let plain = load(IdleTransport::Plain);
    let plain = Cell::with_same_floor("after one message".into(), move |target| plain.run(target).map(Outcome::Memory))
        .with_fresh_servers()
        .with_criteria(Criteria { has_peers: true, ..Criteria::default() });
    let variants = VARIANTS.into_iter().map(|(name, _, lane)| {
        let load = load(lane);
        Cell::new(name.into(), move |target| load.run(target).map(Outcome::Memory))
            .with_fresh_servers()
            .for_variant(name)
    });
    std::iter::once(plain).chain(variants).collect()
}

pub(super) fn raw_echo(
    size: usize,
    payload: Payload,
    connections: usize,
    window: usize,
    duration: Duration,
) -> EchoLoad {
    let pace = Pace { window, duration, rate: None };
    EchoLoad { path: "/".into(), size, payload, connections, pace }
}

pub(super) fn raw_fanout(size: usize, subscribers: usize, window: usize, duration: Duration) -> FanoutLoad {
    let (subscribe_path, publish_path) = ("/sub".into(), "/pub".into());
    let (payload, sends_first) = (Payload::Binary, false);
    FanoutLoad { subscribe_path, publish_path, size, payload, subscribers, sends_first, window, duration }
}

/// The name of a cell.
pub(super) fn name(size: usize, kind: &str, connections: usize, window: usize) -> String {
    format!("{}{kind} x {connections} x {window}", bytes(size))
}

/// Formats a size.
pub(super) fn bytes(size: usize) -> String {
    match size {
        0..1024 => format!("{size} B"),
        1024..1_048_576 => format!("{} KiB", size >> 10),
        _ => format!("{} MiB", size >> 20),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn named_cells_are_cells() {
        assert!(ECHO_NAMED.iter().all(|cell| ECHO.contains(cell)));
        let cells = echo(Duration::ZERO);
        let count = |is: fn(&Criteria) -> bool| cells.iter().filter(|cell| is(&cell.criteria)).count();
        assert_eq!(count(|cell| !cell.is_text), 15);
        assert_eq!(count(|cell| cell.has_peers), 6);
        assert_eq!(count(|cell| cell.rival.is_some()), 1);
        let mut names: Vec<_> = cells.iter().map(|cell| &cell.name).collect();
        names.dedup();
        assert_eq!(names.len(), cells.len());
    }
}
