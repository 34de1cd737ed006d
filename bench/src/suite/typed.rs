//! The cells of the typed application. It is compared with the same application on socketioxide, and with the reference
//! app, which passes payloads on without decoding them and has neither presence nor metrics. The floor moves messages
//! of the payload's size.
//!
//! Each measurement starts a new server. A reused server would still be sending the presence diffs for the clients of
//! the previous measurement, which have left.

use std::io;
use std::time::Duration;

use super::cells::{Cell, Outcome};
use super::channels::IDLE;
use super::raw::{name, raw_echo, raw_fanout};
use crate::load::fanout::FanoutLoad;
use crate::load::payload::Payload;
use crate::load::target::Target;
use crate::load::typed::{Dialect, TypedLoad};
use crate::load::windows::Pace;

/// The sizes of a small and of a large payload, in bytes of JSON.
const SMALL: usize = 200;
const LARGE: usize = 4 << 10;
/// The size of a payload, and the messages in flight.
const GRID: [(usize, usize); 4] = [(SMALL, 1), (SMALL, 16), (LARGE, 1), (LARGE, 16)];

const CONNECTIONS: usize = 100;
const MEMBERS: usize = 1000;
/// The number of clients that get a broadcast each second while the reply time of a few other clients is measured, and
/// the number of seconds.
const AUDIENCE: (usize, u32) = (15_000, 5);

pub(super) fn cells(duration: Duration) -> Vec<Cell> {
    let pace = move |window| Pace { window, duration, rate: None };
    let replies = GRID.map(|(size, window)| {
        let raw = raw_echo(size, Payload::Ascii, CONNECTIONS, window, duration);
        cell(format!("typed reply {}", name(size, "", CONNECTIONS, window)), size, move |load, target| {
            load.echo(target, CONNECTIONS, pace(window)).map(Outcome::Load)
        })
        .with_floor(move |target| raw.run(target).map(Outcome::Load))
    });
    let broadcasts = GRID.map(|(size, window)| {
        let raw = FanoutLoad { sends_first: true, ..raw_fanout(size, MEMBERS, window, duration) };
        cell(format!("typed broadcast {}", name(size, "", MEMBERS, window)), size, move |load, target| {
            load.broadcast(target, MEMBERS, pace(window)).map(Outcome::Load)
        })
        .with_floor(move |target| raw.run(target).map(Outcome::Load))
    });
    let quiet = cell(format!("typed quiet client beside {}", AUDIENCE.0), SMALL, |load, target| {
        load.quiet(target, AUDIENCE.0, AUDIENCE.1).map(Outcome::Load)
    });
    let idle =
        cell("typed idle client".into(), SMALL, |load, target| load.idle(target, IDLE.0, IDLE.1).map(Outcome::Memory));
    replies.into_iter().chain(broadcasts).chain([quiet, idle]).collect()
}

fn cell(name: String, size: usize, run: impl Fn(&TypedLoad, &Target) -> io::Result<Outcome> + Copy + 'static) -> Cell {
    let load = |dialect| move |target: &Target| run(&TypedLoad::new(dialect, size), target);
    Cell::new(name, load(Dialect::Phoenix)).with_peers(load(Dialect::SocketIo)).with_fresh_servers()
}
