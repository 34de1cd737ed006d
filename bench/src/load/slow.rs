//! Subscribers that do not read, next to others that do. A test checks the server's memory with them, and how many
//! messages the server delivered and dropped. It needs our echo server, which has the paths `/slow` and `/dropped`,
//! newly started, because the peak of its memory counts from its start.

use std::io::{self, Error, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use mio::{Events, Poll};

use super::bursts::{Bursts, RunLength};
use super::fanout::check;
use super::flow::{DiscardBuffer, Flow};
use super::frame::{Opcode, client_frame, server_frame_len, server_header_len};
use super::payload::Payload;
use super::target::Target;
use crate::process::{narrow_listeners, peak_bytes, resident_bytes};

/// Messages to `/pub` go to clients on `/sub` and `/slow`; `/dropped` returns the number of dropped messages.
const HEALTHY_PATH: &str = "/sub";
const STUCK_PATH: &str = "/slow";
const PUBLISH_PATH: &str = "/pub";
const COUNT_PATH: &str = "/dropped";

/// The longest wait for a message that the server has not reported as dropped.
const TIMEOUT: Duration = Duration::from_secs(30);
/// How long the subscribers then read on, to find any surplus messages.
const SILENCE: Duration = Duration::from_secs(1);

/// A measurement with slow readers.
#[derive(Clone, Debug)]
pub struct SlowLoad {
    /// Subscribers that read.
    pub healthy: usize,
    /// Subscribers that do not read.
    pub stuck: usize,
    /// The payload of a message in bytes.
    pub size: usize,
    /// Messages to publish. Each waits until all healthy subscribers have the previous one.
    pub messages: u64,
    /// The size of the kernel's buffers for a stuck connection, on both sides, in bytes.
    pub buffer_bytes: usize,
}

/// The result of the measurement.
#[derive(Clone, Copy, Debug)]
pub struct SlowResult {
    /// Messages to stuck subscribers, counted once for each of them.
    pub sent: u64,
    /// How many of these messages the stuck subscribers received when they read in the end.
    pub delivered: u64,
    /// How many messages the server reports as dropped.
    pub dropped: u64,
    /// Growth of the server's memory: its peak minus the value before.
    pub grown_bytes: u64,
}

impl SlowLoad {
    /// Runs the measurement. One message before and one after it are compared byte by byte.
    pub fn run(&self, target: &Target) -> io::Result<SlowResult> {
        let pid = target.pid.ok_or_else(|| Error::other("memory needs the server's process id"))?;
        let frame = Payload::Binary.client_frame(self.size);
        let delivery = Payload::Binary.server_frame(self.size);
        let mut streams = target.open(HEALTHY_PATH, self.healthy)?;
        streams.extend(target.open(PUBLISH_PATH, 1)?);
        let mut counter = target.open(COUNT_PATH, 1)?;
        narrow_listeners(pid, self.buffer_bytes)?;
        let stuck = target.open_narrow(STUCK_PATH, self.stuck, self.buffer_bytes)?;
        let before = resident_bytes(pid)?;
        check(&mut streams, &frame, &delivery)?;
        let bursts = Bursts {
            streams,
            receivers: self.healthy,
            sender: self.healthy,
            frame: frame.clone(),
            window: 1,
            delivery_len: delivery.len(),
        };
        let (_, mut streams) = bursts.run(target, RunLength::Bursts(self.messages))?;
        check(&mut streams, &frame, &delivery)?;
        let grown_bytes = peak_bytes(pid)?.saturating_sub(before);
        let dropped = ask(&mut counter[0])?;
        let sent = (self.messages + 2) * self.stuck as u64;
        let delivered = receive_all(stuck, delivery.len(), sent.saturating_sub(dropped))?;
        Ok(SlowResult { sent, delivered, dropped, grown_bytes })
    }
}

/// Sends a message on a connection to `/dropped`, and returns the number of dropped messages that the server answers.
fn ask(stream: &mut TcpStream) -> io::Result<u64> {
    stream.write_all(&client_frame(Opcode::Text, b"?"))?;
    let mut answer = [0; 64];
    let mut received = 0;
    while server_frame_len(&answer[..received]).is_none_or(|len| received < len) {
        match stream.read(&mut answer[received..])? {
            0 => return Err(ErrorKind::UnexpectedEof.into()),
            count => received += count,
        }
    }
    let text = &answer[server_header_len(answer[1])..received];
    let number = std::str::from_utf8(text).ok().and_then(|text| text.parse().ok());
    number.ok_or_else(|| Error::new(ErrorKind::InvalidData, "the server tells no number"))
}

/// Reads `streams` to the end, and returns the number of frames of `frame_len` bytes. Fails if one is incomplete.
fn receive_all(streams: Vec<TcpStream>, frame_len: usize, expected: u64) -> io::Result<u64> {
    let mut poll = Poll::new()?;
    let flow = |(index, stream)| Flow::new(stream, poll.registry(), index);
    let mut flows = streams.into_iter().enumerate().map(flow).collect::<io::Result<Vec<_>>>()?;
    let (mut discard_buffer, mut events, mut whole) = (DiscardBuffer::new(), Events::with_capacity(1024), 0);
    loop {
        poll.poll(&mut events, Some(if whole < expected { TIMEOUT } else { SILENCE }))?;
        if events.is_empty() {
            break;
        }
        for event in events.iter().filter(|event| event.is_readable()) {
            whole += flows[event.token().0].receive(&mut discard_buffer, frame_len)? as u64;
        }
    }
    match flows.iter().filter(|flow| !flow.is_between_frames()).count() {
        0 => Ok(whole),
        broken => Err(Error::new(ErrorKind::InvalidData, format!("{broken} connections end within a message"))),
    }
}
