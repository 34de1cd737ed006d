//! Commands that one HTTP connection sends to the admin routes, one at a time. A client that a command removes joins
//! again before the next command, so the load stays the same. The measured CPU time includes the HTTP request, and the
//! client's new connection or join.

use std::io::{self, Error, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::slice;
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;

use super::{TopicMeter, TopicReport};
use crate::load::channels::SOCKET_PATH;
use crate::load::phoenix::{Answer, join};
use crate::load::report::histogram;
use crate::load::target::Target;

/// The number of clients that the commands address, one after the other. Each client has its own id and topic.
const CLIENTS: usize = 100;
/// The duration of the warm-up. A worker that has accepted a client wakes 0.1 s later to publish its statistics, and
/// that wake-up must not be counted for a command.
const WARM_UP: Duration = Duration::from_millis(250);
/// The first byte of a Close frame (RFC 6455 §5.5.1).
const CLOSE: u8 = 0x88;

/// A command of the reference app.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Command {
    /// Broadcasts to a topic without members.
    BroadcastToNobody,
    /// Closes the connection of a client, which then connects and joins again.
    Disconnect,
    /// Removes a client from its topic, which it then joins again.
    Kick,
}

/// A measurement of one command.
#[derive(Clone, Copy, Debug)]
pub struct CommandLoad {
    /// The command.
    pub command: Command,
    /// Commands per second. The actual rate is lower if the server needs longer for a command.
    pub rate: f64,
    /// The duration of the measurement.
    pub duration: Duration,
}

impl CommandLoad {
    /// Runs the measurement. The report counts commands; its latency is the time from a request until the response and
    /// the message to the client have arrived.
    pub fn run(&self, target: &Target) -> io::Result<TopicReport> {
        let mut clients = (0..CLIENTS).map(|number| connect(target, number)).collect::<io::Result<Vec<_>>>()?;
        let mut admin = target.connect(0)?;
        Self { duration: WARM_UP, ..*self }.send(target, &mut admin, &mut clients)?;
        let meter = TopicMeter::start(target)?;
        let latency = self.send(target, &mut admin, &mut clients)?;
        meter.stop(latency.len(), &latency)
    }

    /// Sends commands at the fixed rate for the whole duration, and returns their latencies.
    fn send(&self, target: &Target, admin: &mut TcpStream, clients: &mut [TcpStream]) -> io::Result<Histogram<u64>> {
        let (mut latency, start) = (histogram(), Instant::now());
        while latency.is_empty() || start.elapsed() < self.duration {
            // Spins until the next command is due, because a sleep would end too late, by a varying time.
            while start.elapsed().as_secs_f64() * self.rate < latency.len() as f64 {
                std::hint::spin_loop();
            }
            let number = latency.len() as usize % CLIENTS;
            let (client, since) = (&mut clients[number], Instant::now());
            post(admin, &self.command.path(number))?;
            self.command.check_effect(client)?;
            latency.saturating_record(since.elapsed().as_nanos() as u64);
            match self.command {
                Command::BroadcastToNobody => {}
                Command::Disconnect => *client = connect(target, number)?,
                Command::Kick => join(slice::from_mut(client), |_| topic(number))?,
            }
        }
        Ok(latency)
    }
}

impl Command {
    fn path(self, client: usize) -> String {
        match self {
            Self::BroadcastToNobody => format!("/admin/broadcast?topic=room:empty{client}&event=shout"),
            Self::Disconnect => format!("/admin/disconnect?id=user_socket:{client}"),
            Self::Kick => format!("/admin/kick?id=user_socket:{client}&topic={}", topic(client)),
        }
    }

    /// Receives the effect of the command on the client: a Close frame after a disconnect, or `phx_close` after a kick.
    fn check_effect(self, client: &mut TcpStream) -> io::Result<()> {
        let (expected, is_expected): (_, fn(&Answer) -> bool) = match self {
            Self::BroadcastToNobody => return Ok(()),
            Self::Disconnect => ("a Close frame", |answer| answer.0[0] == CLOSE),
            Self::Kick => ("phx_close", |answer| answer.message().is_some_and(|message| message[3] == "phx_close")),
        };
        match Answer::receive(client)? {
            answer if is_expected(&answer) => Ok(()),
            answer => Err(unexpected(expected, &answer.0)),
        }
    }
}

fn topic(client: usize) -> String {
    format!("room:user{client}")
}

/// Connects with the id of this client, and joins its topic.
fn connect(target: &Target, client: usize) -> io::Result<TcpStream> {
    let mut streams = target.open(&format!("{SOCKET_PATH}&uid={client}"), 1)?;
    join(&mut streams, |_| topic(client))?;
    Ok(streams.remove(0))
}

/// Sends a request without a body, and waits until the app confirms it.
fn post(stream: &mut TcpStream, path: &str) -> io::Result<()> {
    const STATUS: &[u8] = b"HTTP/1.1 200";
    stream.write_all(format!("POST {path} HTTP/1.1\r\nHost: localhost\r\n\r\n").as_bytes())?;
    let (mut response, mut chunk) = (Vec::new(), [0; 1024]);
    while !response.ends_with(b"\r\n\r\nsent") {
        let len = stream.read(&mut chunk)?;
        response.extend_from_slice(&chunk[..len]);
        if len == 0 || response.iter().zip(STATUS).any(|(got, expected)| got != expected) {
            return Err(unexpected("status 200", &response));
        }
    }
    Ok(())
}

fn unexpected(expected: &str, got: &[u8]) -> Error {
    Error::new(ErrorKind::InvalidData, format!("expected {expected}, got {:?}", String::from_utf8_lossy(got)))
}
