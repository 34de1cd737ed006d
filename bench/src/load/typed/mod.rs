//! Loads for applications that decode their payloads and track presence: ours in `bench/src/bin/typed`, and the one on
//! socketioxide. The loads also run against the reference app, which passes the payloads on without decoding them.

pub(super) mod dialect;
mod order;

use std::io::{self, Write};
use std::net::TcpStream;
use std::ops::Range;
use std::thread::{self, sleep};
use std::time::Duration;

use serde_json::{Value, json};

pub use dialect::Dialect;

use super::bursts::{Bursts, RunLength};
use super::channels::{SHARED_TOPIC, same_len};
use super::flow::RepeatedFrame;
use super::idle::{MemorySlope, slope};
use super::link::{DiscardBuffer, Link};
use super::phoenix::{Answer, ask, own_topic};
use super::report::Report;
use super::target::Target;
use super::windows::{self, Pace};

/// All presences have arrived when no client has received anything for this time.
const SETTLED: Duration = Duration::from_millis(200);
/// The pushes of all quiet clients together in each second.
const QUIET_RATE: f64 = 1000.0;
/// The number of clients whose reply time is measured. Each waits for its reply before it pushes again. With a single
/// client, replies that take a little over 1 ms would add up to a backlog, and the result would show that backlog
/// instead of the reply time.
const QUIET_CLIENTS: usize = 10;
const SECOND: Duration = Duration::from_secs(1);

/// Clients whose payloads are shop orders, all of one size.
#[derive(Clone, Debug)]
pub struct TypedLoad {
    dialect: Dialect,
    order: Value,
}

/// Which topic the clients join, and whether they have a presence in it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum JoinPattern {
    /// Each client has its own topic, and a presence there.
    Alone,
    /// All clients have a presence in the same topic.
    Together,
    /// All clients are in the same topic, without a presence.
    Audience,
}

impl TypedLoad {
    /// Creates a load whose orders have `size` bytes of JSON.
    pub fn new(dialect: Dialect, size: usize) -> Self {
        Self { dialect, order: order::order(size) }
    }

    /// Measures pushes with replies. Each connection has its own topic.
    pub fn echo(&self, target: &Target, connections: usize, pace: Pace) -> io::Result<Report> {
        self.echo_on(self.join(target, 0..connections, JoinPattern::Alone)?, target, pace)
    }

    /// Measures the deliveries of broadcasts, which one of the `members` sends in bursts of `pace.window`.
    pub fn broadcast(&self, target: &Target, members: usize, pace: Pace) -> io::Result<Report> {
        let mut streams = self.join(target, 0..members, JoinPattern::Together)?;
        let frame = self.dialect.shout_frame(SHARED_TOPIC, &self.order);
        streams[0].write_all(&frame)?;
        let (delivery_len, window) = (self.check_shout(&mut streams)?, pace.window);
        let bursts = Bursts { streams, receivers: members, sender: 0, frame: frame.clone(), window, delivery_len };
        let (report, mut streams) = bursts.run(target, RunLength::Time(pace.duration))?;
        streams[0].write_all(&frame)?;
        self.check_shout(&mut streams)?;
        Ok(report)
    }

    /// Measures the reply time of a few quiet clients, while `others` more clients get one broadcast a second, for
    /// `seconds` seconds. These others read their broadcasts only afterwards, so that the generator is free to read
    /// each reply at once.
    pub fn quiet(&self, target: &Target, others: usize, seconds: u32) -> io::Result<Report> {
        let quiet = self.join(target, 0..QUIET_CLIENTS, JoinPattern::Alone)?;
        let mut audience = self.join(target, QUIET_CLIENTS..QUIET_CLIENTS + others, JoinPattern::Audience)?;
        let (mut sender, frame) = (&audience[0], self.dialect.shout_frame(SHARED_TOPIC, &self.order));
        let report = thread::scope(|scope| {
            // This thread's errors are ignored: if a write fails, the check below does not get that broadcast, and
            // fails.
            scope.spawn(|| {
                (0..seconds).try_for_each(|_| {
                    sleep(SECOND / 2);
                    sender.write_all(&frame).map(|()| sleep(SECOND / 2))
                })
            });
            self.echo_on(quiet, target, Pace { window: 1, duration: SECOND * seconds, rate: Some(QUIET_RATE) })
        })?;
        (0..seconds).try_for_each(|_| self.check_shout(&mut audience).map(drop))?;
        // The CPU time per push is left out, because nearly all CPU time was spent on the broadcasts.
        Ok(Report { cpu_ns: None, ..report })
    }

    /// Measures the server's memory with `from` and with `to` clients. Each has its own topic, and has pushed once.
    pub fn idle(&self, target: &Target, from: usize, to: usize) -> io::Result<MemorySlope> {
        slope(target, from, to, |already, count| {
            let mut streams = self.join(target, already..already + count, JoinPattern::Alone)?;
            self.check_echo(&mut streams, already)?;
            Ok(streams)
        })
    }

    fn join(&self, target: &Target, clients: Range<usize>, place: JoinPattern) -> io::Result<Vec<TcpStream>> {
        let mut streams = self.dialect.open(target, clients.start, clients.len())?;
        let topic =
            |index| if place == JoinPattern::Alone { own_topic(clients.start + index) } else { SHARED_TOPIC.into() };
        let user = |index| (place != JoinPattern::Audience).then(|| format!("user-{:06}", clients.start + index));
        let frame = |index| self.dialect.join_frame(&topic(index), &json!({ "user": user(index) }));
        ask(&mut streams, frame, |index, answer| self.dialect.check_joined(&answer, &topic(index)))?;
        discard_presences(&mut streams)?;
        Ok(streams)
    }

    fn echo_on(&self, mut streams: Vec<TcpStream>, target: &Target, pace: Pace) -> io::Result<Report> {
        let reply_len = self.check_echo(&mut streams, 0)?;
        let repeated =
            |index| RepeatedFrame::new(&self.dialect.echo_frame(&own_topic(index), &self.order), pace.window);
        let frames = (0..streams.len()).map(repeated).collect();
        let (report, mut streams) = windows::run(target, pace, streams, frames, reply_len)?;
        self.check_echo(&mut streams, 0)?;
        Ok(report)
    }

    /// Pushes once for each client, from number `first` on. Returns the length of the replies.
    fn check_echo(&self, streams: &mut [TcpStream], first: usize) -> io::Result<usize> {
        let (mut len, topic) = (0, |index| own_topic(first + index));
        let frame = |index| self.dialect.echo_frame(&topic(index), &self.order);
        ask(streams, frame, |index, answer| {
            self.dialect.check_echo(&answer, &topic(index), &self.order)?;
            same_len(&mut len, &answer)
        })?;
        Ok(len)
    }

    /// Receives one broadcast for each client. Returns its length.
    fn check_shout(&self, streams: &mut [TcpStream]) -> io::Result<usize> {
        let mut len = 0;
        for stream in streams {
            let answer = Answer::receive(stream)?;
            self.dialect.check_shout(&answer, SHARED_TOPIC, &self.order)?;
            same_len(&mut len, &answer)?;
        }
        Ok(len)
    }
}

/// Discards input until the server is silent. A presence that arrives later fails the next check of an answer.
fn discard_presences(streams: &mut [TcpStream]) -> io::Result<()> {
    let mut buffer = DiscardBuffer::new();
    streams.iter().try_for_each(|stream| stream.set_nonblocking(true))?;
    loop {
        sleep(SETTLED);
        if streams.iter_mut().map(|stream| stream.discard(&mut buffer)).sum::<io::Result<usize>>()? == 0 {
            return streams.iter().try_for_each(|stream| stream.set_nonblocking(false));
        }
    }
}
