//! Broadcasts at fixed times: the sender does not wait for the deliveries of one broadcast before it sends the next.
//! Deliveries are counted by their length, which must be the same for all.

use std::io::{self, ErrorKind};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use mio::{Events, Poll};

use super::flow::{DiscardBuffer, Flow, RepeatedFrame};
use super::report::{Meter, Report, histogram};
use super::target::Target;

/// The longest wait for the last deliveries.
const TIMEOUT: Duration = Duration::from_secs(30);
const MAX_EVENTS: usize = 1024;

/// A measurement of broadcasts at a fixed rate. All connections receive, and the first one also sends.
pub(super) struct PacedBroadcasts {
    /// The frame that the sender repeats.
    pub(super) frame: Vec<u8>,
    /// The length of the frame that each connection gets, in bytes.
    pub(super) delivery_len: usize,
    pub(super) per_second: u32,
    pub(super) duration: Duration,
}

impl PacedBroadcasts {
    /// Runs the measurement, and returns the connections with nothing in flight. The report counts deliveries. Its
    /// latency has one value for each read: the time since the oldest broadcast in that read was due.
    pub(super) fn run(&self, target: &Target, streams: Vec<TcpStream>) -> io::Result<(Report, Vec<TcpStream>)> {
        let (mut poll, mut events) = (Poll::new()?, Events::with_capacity(MAX_EVENTS));
        let flows = streams.into_iter().enumerate().map(|(index, stream)| Flow::new(stream, poll.registry(), index));
        let flows: Vec<_> = flows.collect::<io::Result<_>>()?;
        let meter = Meter::start(target.pid, 0)?;
        let mut run = PacedRun {
            received: vec![0; flows.len()],
            flows,
            frames: RepeatedFrame::new(&self.frame, 1),
            start: meter.since(),
            interval: Duration::from_secs(1) / self.per_second,
            broadcasts: (self.duration.as_secs_f64() * f64::from(self.per_second)).ceil() as u32,
            sent: 0,
            discard_buffer: DiscardBuffer::new(),
            latency: histogram(),
        };
        let (expected, mut delivered) = (u64::from(run.broadcasts) * run.flows.len() as u64, 0);
        while delivered < expected || run.start.elapsed() < self.duration {
            if run.start.elapsed() > self.duration + TIMEOUT {
                return Err(io::Error::other(format!("{} deliveries are missing", expected - delivered)));
            }
            run.send_due()?;
            // The timeout of a poll counts in milliseconds, which is too coarse for the times of the broadcasts.
            match poll.poll(&mut events, Some(Duration::ZERO)) {
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                polled => polled?,
            }
            for event in events.iter().filter(|event| event.is_readable()) {
                delivered += u64::from(run.receive(event.token().0, self.delivery_len)?);
                // Reading all connections takes milliseconds. Without this call, the broadcasts would leave in bursts.
                run.send_due()?;
            }
        }
        let report = meter.stop(delivered, &run.latency)?;
        let streams: io::Result<_> = run.flows.into_iter().map(|flow| flow.into_stream(poll.registry())).collect();
        Ok((report, streams?))
    }
}

struct PacedRun {
    flows: Vec<Flow>,
    /// The number of broadcasts that each connection has received.
    received: Vec<u32>,
    frames: RepeatedFrame,
    start: Instant,
    interval: Duration,
    /// The number of broadcasts in the whole measurement.
    broadcasts: u32,
    sent: u32,
    discard_buffer: DiscardBuffer,
    latency: Histogram<u64>,
}

impl PacedRun {
    fn due_at(&self, broadcast: u32) -> Instant {
        self.start + self.interval * broadcast
    }

    fn send_due(&mut self) -> io::Result<()> {
        while self.sent < self.broadcasts && self.due_at(self.sent) <= Instant::now() {
            self.sent += 1;
            self.flows[0].send(&self.frames, 1)?;
        }
        self.flows[0].flush(&self.frames)
    }

    /// Reads from one connection, and returns the number of broadcasts that have arrived.
    fn receive(&mut self, index: usize, delivery_len: usize) -> io::Result<u32> {
        let count = self.flows[index].receive(&mut self.discard_buffer, delivery_len)? as u32;
        if count > 0 {
            self.latency.saturating_record(self.due_at(self.received[index]).elapsed().as_nanos() as u64);
            self.received[index] += count;
        }
        Ok(count)
    }
}
