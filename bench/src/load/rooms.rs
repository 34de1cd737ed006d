//! Loads for the server of `bench rooms`: rooms without members, idle members, and members that receive ticks.

use std::io::{self, Error, ErrorKind};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use mio::{Events, Poll};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::channels::SOCKET_PATH;
use super::flow::{DiscardBuffer, Flow};
use super::idle::{MemorySlope, slope};
use super::phoenix::{Answer, ask, join, push_frame};
use super::report::{Meter, Report, histogram};
use super::target::Target;

/// The topic to which the load generator pushes its [`ControlCommand`]s for the server.
pub const CONTROL_TOPIC: &str = "control";

/// The most rooms that one command to the server loads. With more, the connection could time out before the reply
/// arrives.
const ROOMS_PER_ORDER: usize = 1000;
const WARM_UP: Duration = Duration::from_secs(1);
const MAX_EVENTS: usize = 1024;

/// A command from the load generator to the server. The server replies with its [`Counts`].
#[derive(Debug, Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
pub enum ControlCommand {
    /// Loads the room of each topic, by calling it.
    Load {
        /// The part of the topics before the colon.
        prefix: String,
        /// The numbers of the topics.
        numbers: std::ops::Range<usize>,
    },
    /// Makes the rooms broadcast their ticks from now on. They do not at first, because that would slow the joins down.
    BroadcastTicks {},
    /// Changes nothing, and only asks for the counts in the reply.
    Count {},
}

/// The numbers of rooms and ticks that the server reports.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Counts {
    /// Rooms in memory.
    pub rooms: usize,
    /// Ticks of all rooms since the start.
    pub ticks: u64,
}

/// The topic with this number. All topics of a prefix have the same length, so that their messages have equal lengths,
/// too.
pub fn topic(prefix: &str, number: usize) -> String {
    format!("{prefix}:{number:06}")
}

/// The connection on which the load generator sends commands to the server.
#[derive(Debug)]
pub struct Control([TcpStream; 1]);

impl Control {
    /// Connects, and joins [`CONTROL_TOPIC`].
    pub fn open(target: &Target) -> io::Result<Self> {
        let mut streams = [target.open(SOCKET_PATH, 1)?.remove(0)];
        join(&mut streams, |_| CONTROL_TOPIC.to_owned())?;
        Ok(Self(streams))
    }

    /// Loads the rooms with the numbers `from..to`, and checks that the server then has `to` rooms.
    pub fn load(&mut self, prefix: &str, from: usize, to: usize) -> io::Result<()> {
        for start in (from..to).step_by(ROOMS_PER_ORDER) {
            self.order("load", &json!({ "prefix": prefix, "numbers": start..to.min(start + ROOMS_PER_ORDER) }))?;
        }
        self.expect_rooms(to)
    }

    /// Fails unless the server has this many rooms in memory.
    pub fn expect_rooms(&mut self, expected: usize) -> io::Result<()> {
        match self.rooms()? {
            found if found == expected => Ok(()),
            found => Err(Error::other(format!("expected {expected} rooms in memory, found {found}"))),
        }
    }

    /// The number of rooms that the server has in memory.
    pub fn rooms(&mut self) -> io::Result<usize> {
        Ok(self.count()?.rooms)
    }

    fn count(&mut self) -> io::Result<Counts> {
        self.order("count", &json!({}))
    }

    fn order(&mut self, event: &str, payload: &Value) -> io::Result<Counts> {
        let mut reply = Value::Null;
        let frame = |_| push_frame(CONTROL_TOPIC, event, payload);
        ask(&mut self.0, frame, |_, answer| {
            reply = answer.message().unwrap_or_default();
            answer.check_reply(CONTROL_TOPIC, None)
        })?;
        Ok(Counts::deserialize(&reply[4]["response"])?)
    }
}

/// Measures the memory of rooms without members, between two numbers of them.
pub fn memory_of_rooms(target: &Target, prefix: &str, (from, to): (usize, usize)) -> io::Result<MemorySlope> {
    let mut control = Control::open(target)?;
    slope(target, from, to, |already, count| control.load(prefix, already, already + count).map(|()| vec![()]))
}

/// Measures the memory of connections that have each joined their own topic, between two numbers of them.
pub fn memory_of_members(target: &Target, prefix: &str, (from, to): (usize, usize)) -> io::Result<MemorySlope> {
    slope(target, from, to, |already, count| members(target, prefix, already, count))
}

fn members(target: &Target, prefix: &str, already: usize, count: usize) -> io::Result<Vec<TcpStream>> {
    let mut streams = target.open_from(SOCKET_PATH, already, count)?;
    join(&mut streams, |index| topic(prefix, already + index))?;
    Ok(streams)
}

/// Loads rooms without members. The report counts their ticks.
pub fn ticks(target: &Target, prefix: &str, rooms: usize, duration: Duration) -> io::Result<Report> {
    let mut control = Control::open(target)?;
    control.load(prefix, 0, rooms)?;
    std::thread::sleep(WARM_UP);
    let meter = Meter::start(target.pid, control.count()?.ticks)?;
    std::thread::sleep(duration);
    meter.stop(control.count()?.ticks, &histogram())
}

/// Gives each room a member. The report counts the broadcasts that they receive; the first of each is checked.
pub fn received_ticks(target: &Target, prefix: &str, rooms: usize, duration: Duration) -> io::Result<Report> {
    let mut poll = Poll::new()?;
    let (mut flows, mut frame_len) = (Vec::new(), 0);
    let streams = members(target, prefix, 0, rooms)?;
    Control::open(target)?.order("broadcast_ticks", &json!({}))?;
    for (index, mut stream) in streams.into_iter().enumerate() {
        let first = Answer::receive(&mut stream)?;
        first.check_event("tick")?;
        frame_len = first.0.len();
        flows.push(Flow::new(stream, poll.registry(), index)?);
    }
    let (mut events, mut discard_buffer) = (Events::with_capacity(MAX_EVENTS), DiscardBuffer::new());
    let mut receive_for = |duration: Duration| -> io::Result<u64> {
        let (end, mut received) = (Instant::now() + duration, 0);
        while let Some(left) = end.checked_duration_since(Instant::now()) {
            match poll.poll(&mut events, Some(left)) {
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                polled => polled?,
            }
            for event in events.iter().filter(|event| event.is_readable()) {
                received += flows[event.token().0].receive(&mut discard_buffer, frame_len)? as u64;
            }
        }
        Ok(received)
    };
    receive_for(WARM_UP)?;
    let meter = Meter::start(target.pid, 0)?;
    meter.stop(receive_for(duration)?, &histogram())
}
