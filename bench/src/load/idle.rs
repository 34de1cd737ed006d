//! Memory of idle connections: the difference between two numbers of connections, so that the fixed memory of a server
//! does not count.

use std::fmt;
use std::io;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde::Serialize;

use super::echo::check;
use super::http2::Multiplexed;
use super::payload::Payload;
use super::target::Target;
use super::tls;
use crate::process::resident_bytes;

/// A reading of the server's memory is accepted once it has not changed for this time.
const SETTLED: Duration = Duration::from_millis(300);
/// The longest wait for stable memory.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The payload size, in bytes, of the one message that each connection has echoed before it becomes idle.
const ECHO_BYTES: usize = 20;

/// A measurement of idle connections.
#[derive(Clone, Debug)]
pub struct IdleLoad {
    /// The path that echoes.
    pub path: String,
    /// Connections at the first measurement.
    pub from: usize,
    /// Connections at the second measurement.
    pub to: usize,
    /// Whether each connection first echoes a message of 20 bytes. Over TLS and HTTP/2 each always does.
    pub is_echoed: bool,
    /// How the connections are made.
    pub lane: IdleTransport,
}

/// How a WebSocket is connected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IdleTransport {
    /// HTTP/1.1 over TCP.
    Plain,
    /// HTTP/1.1 over TLS.
    Tls,
    /// HTTP/2 over TCP, with this many WebSockets per connection.
    Http2(usize),
}

/// The memory per connection.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct MemorySlope {
    /// Connections at the first measurement.
    pub from: usize,
    /// Connections at the second measurement.
    pub to: usize,
    /// Resident memory at the first measurement.
    pub from_bytes: u64,
    /// Resident memory at the second measurement.
    pub to_bytes: u64,
    /// Bytes per connection between the two measurements.
    pub bytes_each: f64,
}

impl fmt::Display for MemorySlope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.0} bytes per connection between {} and {}", self.bytes_each, self.from, self.to)
    }
}

impl IdleLoad {
    /// Opens the connections, and measures the server's memory with `from` and with `to` of them.
    pub fn run(&self, target: &Target) -> io::Result<MemorySlope> {
        let pid = known_pid(target)?;
        let (from_bytes, to_bytes) = self.watch(target, || settled_bytes(pid))?;
        Ok(MemorySlope::new(self.from, from_bytes, self.to, to_bytes))
    }

    /// Opens the connections, and calls `read` when `from` and when `to` of them are open.
    pub fn watch<R>(&self, target: &Target, read: impl FnMut() -> io::Result<R>) -> io::Result<(R, R)> {
        let kind = Payload::Binary;
        let (frame, answer) = (kind.client_frame(ECHO_BYTES), kind.server_frame(ECHO_BYTES));
        match self.lane {
            IdleTransport::Plain => measure_twice(self.from, self.to, read, |already, count| {
                let mut streams = target.open_from(&self.path, already, count)?;
                if self.is_echoed {
                    check(&mut streams, &frame, &answer)?;
                }
                Ok(streams)
            }),
            IdleTransport::Tls => measure_twice(self.from, self.to, read, |already, count| {
                let mut streams = tls::open(target, &target.request(&self.path), already, count)?;
                check(&mut streams, &frame, &answer)?;
                Ok(streams)
            }),
            IdleTransport::Http2(per_connection) => {
                let mut multiplexed = Multiplexed::new(per_connection)?;
                measure_twice(self.from, self.to, read, |_, count| {
                    multiplexed.open(target, &self.path, count, &frame, &answer)
                })
            }
        }
    }
}

impl MemorySlope {
    fn new(from: usize, from_bytes: u64, to: usize, to_bytes: u64) -> Self {
        let bytes_each = (to_bytes as f64 - from_bytes as f64) / (to - from) as f64;
        Self { from, to, from_bytes, to_bytes, bytes_each }
    }
}

fn known_pid(target: &Target) -> io::Result<u32> {
    target.pid.ok_or_else(|| io::Error::other("memory needs the server's process: --pid"))
}

/// Calls `read` when `from` and when `to` connections are open. `open` gets the number of connections that are already
/// open, and the number that it must add.
fn measure_twice<S, R>(
    from: usize,
    to: usize,
    mut read: impl FnMut() -> io::Result<R>,
    mut open: impl FnMut(usize, usize) -> io::Result<Vec<S>>,
) -> io::Result<(R, R)> {
    let mut streams = open(0, from)?;
    let first = read()?;
    streams.extend(open(from, to - from)?);
    Ok((first, read()?))
}

/// Measures the server's memory with `from` and with `to` connections, which `open` opens.
pub(super) fn slope<S>(
    target: &Target,
    from: usize,
    to: usize,
    open: impl FnMut(usize, usize) -> io::Result<Vec<S>>,
) -> io::Result<MemorySlope> {
    let pid = known_pid(target)?;
    let (from_bytes, to_bytes) = measure_twice(from, to, || settled_bytes(pid), open)?;
    Ok(MemorySlope::new(from, from_bytes, to, to_bytes))
}

fn settled_bytes(pid: u32) -> io::Result<u64> {
    let begun = Instant::now();
    let mut bytes = resident_bytes(pid)?;
    let mut since = Instant::now();
    while since.elapsed() < SETTLED && begun.elapsed() < TIMEOUT {
        sleep(Duration::from_millis(20));
        let now = resident_bytes(pid)?;
        if now != bytes {
            bytes = now;
            since = Instant::now();
        }
    }
    Ok(bytes)
}
