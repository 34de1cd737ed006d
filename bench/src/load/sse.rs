//! Loads for server-sent events, with the topics of the reference app: idle memory, fan-out, and a drain.

use std::io::{self, BufRead, BufReader, Error, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::ops::Range;
use std::thread;
use std::time::{Duration, Instant};

use rustix::net::RecvFlags;
use serde_json::Value;

use super::bursts::{Bursts, RunLength};
use super::channels::{ChannelFanoutLoad, SHOUT, SOCKET_PATH};
use super::frame::{Opcode, client_frame, read_server_frame};
use super::idle::{MemorySlope, slope};
use super::link::{DiscardBuffer, Link};
use super::phoenix::{join, own_topic, payload, push_frame};
use super::report::Report;
use super::target::{BATCH, Target};

/// The end of the data and the start of the id, which only events without a name have. So keep-alives do not count.
const EVENT_END: [u8; 3] = *b"}\ni";
/// The line that ends a chunked response (RFC 9112 §7.1).
const LAST_CHUNK: &str = "0\r\n";
/// The first byte of a Close frame.
const CLOSE: u8 = 0x80 | Opcode::Close as u8;

/// Measures the server's memory at two numbers of streams. Each stream follows a topic of its own.
pub fn idle(target: &Target, from: usize, to: usize) -> io::Result<MemorySlope> {
    let mut oldest = None;
    let slope = slope(target, from, to, |already, count| {
        let mut streams = open(target, already..already + count, own_topic)?;
        oldest.get_or_insert_with(|| streams.remove(0));
        Ok(streams)
    })?;
    // Checks that the oldest stream still works. Streams that the server has ended take little memory, and would make
    // the result too low.
    let topic = own_topic(0);
    check(&mut members(target, 1, |_| topic.clone())?[0], oldest.as_mut_slice(), &topic, &payload(0))?;
    Ok(slope)
}

/// Runs `load` with event streams as its members. One more member, a WebSocket, sends the broadcasts. That member does
/// not read its own copies, which stay in the kernel's buffer.
pub fn fanout(load: &ChannelFanoutLoad, target: &Target) -> io::Result<Report> {
    let (topic, count, measured) = (load.topic, load.members, payload(load.size));
    let mut streams = open(target, 0..count, |_| topic.to_owned())?;
    let mut sender = members(target, 1, |_| topic.to_owned())?.remove(0);
    check(&mut sender, &mut streams, topic, &measured)?;
    streams.push(EventStream::new(sender.try_clone()?));
    let frame = push_frame(topic, SHOUT, &measured);
    let bursts = Bursts { streams, receivers: count, sender: count, frame, window: load.window, delivery_len: 1 };
    let (report, mut streams) = bursts.run(target, RunLength::Time(load.duration))?;
    // This check uses a different payload than the measurement, so it also fails if a stream still has an event that
    // was not counted.
    check(&mut sender, &mut streams[..count], topic, &payload(load.size + 1))?;
    Ok(report)
}

/// Opens `count` streams, and returns how long `stop` takes. Each stream must end with the last chunk of its response.
/// As a browser does, the client keeps its connection open afterwards.
pub fn drain_streams(target: &Target, count: usize, stop: impl FnOnce() -> io::Result<()>) -> io::Result<Duration> {
    drain(open(target, 0..count, own_topic)?, stop, |stream| {
        while stream.line()? != LAST_CHUNK {}
        Ok(())
    })
}

/// The same as [`drain_streams`] with WebSockets, which answer the server's Close.
pub fn drain_websockets(target: &Target, count: usize, stop: impl FnOnce() -> io::Result<()>) -> io::Result<Duration> {
    drain(members(target, count, own_topic)?, stop, |socket| {
        while read_server_frame(socket)?[0] != CLOSE {}
        socket.write_all(&client_frame(Opcode::Close, &[]))?;
        socket.shutdown(std::net::Shutdown::Write)
    })
}

/// Times `stop`, while each client runs `finish` on a thread of its own.
fn drain<C: Send>(
    mut clients: Vec<C>,
    stop: impl FnOnce() -> io::Result<()>,
    finish: fn(&mut C) -> io::Result<()>,
) -> io::Result<Duration> {
    thread::scope(|scope| {
        let threads: Vec<_> = clients.iter_mut().map(|client| scope.spawn(move || finish(client))).collect();
        let since = Instant::now();
        stop()?;
        let duration = since.elapsed();
        threads.into_iter().try_for_each(|thread| thread.join().unwrap_or_else(|_| Err(ErrorKind::Other.into())))?;
        Ok(duration)
    })
}

/// Opens a stream for each number, and waits for the reply to its join.
fn open(target: &Target, numbers: Range<usize>, topic: impl Fn(usize) -> String) -> io::Result<Vec<EventStream>> {
    let mut streams = Vec::with_capacity(numbers.len());
    for first in numbers.clone().step_by(BATCH) {
        let opened = streams.len();
        for number in first..numbers.end.min(first + BATCH) {
            let mut socket = target.connect(number)?;
            let (topic, host) = (topic(number), target.address);
            socket.write_all(format!("GET /socket/sse?topic={topic} HTTP/1.1\r\nHost: {host}\r\n\r\n").as_bytes())?;
            streams.push(EventStream::new(socket));
        }
        for stream in &mut streams[opened..] {
            let status = stream.line()?;
            expect(status.starts_with("HTTP/1.1 200"), "the status 200", &status)?;
            let reply = stream.event()?;
            expect(reply["event"] == "phx_reply" && reply["payload"]["status"] == "ok", "an accepted join", &reply)?;
        }
    }
    Ok(streams)
}

/// Opens WebSockets that have each joined a topic.
fn members(target: &Target, count: usize, topic: impl Fn(usize) -> String) -> io::Result<Vec<TcpStream>> {
    let mut sockets = target.open(SOCKET_PATH, count)?;
    join(&mut sockets, topic)?;
    Ok(sockets)
}

/// Sends one broadcast, and checks it on all streams.
fn check(sender: &mut TcpStream, streams: &mut [EventStream], topic: &str, payload: &Value) -> io::Result<()> {
    sender.write_all(&push_frame(topic, SHOUT, payload))?;
    streams.iter_mut().try_for_each(|stream| {
        let event = stream.event()?;
        let is_right = event["topic"] == topic && event["event"] == SHOUT && event["payload"] == *payload;
        expect(is_right, "the last broadcast", &event)
    })
}

fn expect(holds: bool, expected: &str, got: &impl std::fmt::Display) -> io::Result<()> {
    if holds { Ok(()) } else { Err(Error::new(ErrorKind::InvalidData, format!("expected {expected}, got {got}"))) }
}

/// The connection of one stream. Its reader skips the lines with the sizes of chunks, so no chunk may end within an
/// event.
struct EventStream {
    reader: BufReader<TcpStream>,
    /// The last three bytes that were discarded. They show the end of an event even if it is split between two reads.
    tail: [u8; 3],
}

impl EventStream {
    fn new(socket: TcpStream) -> Self {
        Self { reader: BufReader::new(socket), tail: [0; 3] }
    }

    /// Reads one line, with its end. Blocks.
    fn line(&mut self) -> io::Result<String> {
        let mut line = String::new();
        if self.reader.read_line(&mut line)? == 0 { Err(ErrorKind::UnexpectedEof.into()) } else { Ok(line) }
    }

    /// Reads the next event that is neither `phx_history` nor a keep-alive. Blocks.
    fn event(&mut self) -> io::Result<Value> {
        loop {
            let Some(event) = self.line()?.strip_prefix("data:").map(serde_json::from_str::<Value>) else { continue };
            let event = event?;
            if event["event"] != "phx_history" && event["event"] != "phx_stream" {
                return Ok(event);
            }
        }
    }
}

impl Link for EventStream {
    fn socket(&self) -> &TcpStream {
        self.reader.get_ref()
    }

    /// Discards the available input, and returns the number of events in it instead of its length. The events cannot be
    /// counted by length, because ids and chunk headers make their lengths differ.
    fn discard(&mut self, buffer: &mut DiscardBuffer) -> io::Result<usize> {
        let (mut events, tail) = (0, &mut self.tail);
        buffer.drain(self.reader.get_ref(), RecvFlags::empty(), |piece| {
            for &byte in piece {
                *tail = [tail[1], tail[2], byte];
                events += usize::from(*tail == EVENT_END);
            }
        })?;
        Ok(events)
    }
}

impl Read for EventStream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.reader.read(buffer)
    }
}

impl Write for EventStream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.socket().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
