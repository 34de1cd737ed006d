//! Bursts: one connection sends several messages in one write. It sends the next burst when every receiver has got the
//! whole burst. Deliveries are counted by their length, so all must have the same length.

use std::io::{self, ErrorKind};
use std::net;
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use mio::{Events, Poll};

use super::flow::{DiscardBuffer, Flow, RepeatedFrame};
use super::link::Link;
use super::report::{Meter, Report, histogram};
use super::target::Target;

const WARM_UP: Duration = Duration::from_millis(200);
/// The longest time that a burst may take to reach all receivers.
const TIMEOUT: Duration = Duration::from_secs(30);
const MAX_EVENTS: usize = 1024;

/// The length of a measurement.
#[derive(Clone, Copy, Debug)]
pub(super) enum RunLength {
    /// The measurement lasts for this duration, after a warm-up that is not measured.
    Time(Duration),
    /// The measurement lasts for this number of bursts, without a warm-up.
    Bursts(u64),
}

/// A measurement of bursts.
pub(super) struct Bursts<L = net::TcpStream> {
    /// All connections, the receivers first.
    pub(super) streams: Vec<L>,
    /// The number of receivers.
    pub(super) receivers: usize,
    /// The index of the sender. It may also be a receiver.
    pub(super) sender: usize,
    /// The frame that the sender repeats.
    pub(super) frame: Vec<u8>,
    /// Messages per burst.
    pub(super) window: usize,
    /// The length of the frame that each receiver gets, in bytes.
    pub(super) delivery_len: usize,
}

impl<L: Link> Bursts<L> {
    /// Runs the measurement, and returns the connections with nothing in flight. The report counts deliveries; its
    /// latency is the time from the start of a burst to its last receipt.
    pub(super) fn run(self, target: &Target, run_length: RunLength) -> io::Result<(Report, Vec<L>)> {
        let poll = Poll::new()?;
        let mut flows = Vec::with_capacity(self.streams.len());
        for (index, stream) in self.streams.into_iter().enumerate() {
            flows.push(Flow::new(stream, poll.registry(), index)?);
        }
        let mut run = BurstRun {
            poll,
            flows,
            receivers: self.receivers,
            sender: self.sender,
            frames: RepeatedFrame::new(&self.frame, self.window),
            delivery_len: self.delivery_len,
            window: self.window,
            discard_buffer: DiscardBuffer::new(),
            delivered: 0,
            latency: histogram(),
        };
        let report = run.measure(run_length, target)?;
        let registry = run.poll.registry();
        let streams: io::Result<_> = run.flows.into_iter().map(|flow| flow.into_stream(registry)).collect();
        Ok((report, streams?))
    }
}

struct BurstRun<L> {
    poll: Poll,
    flows: Vec<Flow<L>>,
    receivers: usize,
    sender: usize,
    frames: RepeatedFrame,
    delivery_len: usize,
    window: usize,
    discard_buffer: DiscardBuffer,
    delivered: u64,
    latency: Histogram<u64>,
}

impl<L: Link> BurstRun<L> {
    fn measure(&mut self, run_length: RunLength, target: &Target) -> io::Result<Report> {
        let mut events = Events::with_capacity(MAX_EVENTS);
        if let RunLength::Time(_) = run_length {
            let warm = Instant::now() + WARM_UP;
            while Instant::now() < warm {
                self.burst(&mut events)?;
            }
            self.latency.clear();
        }
        let meter = Meter::start(target.pid, self.delivered)?;
        match run_length {
            RunLength::Bursts(count) => (0..count).try_for_each(|_| self.burst(&mut events))?,
            RunLength::Time(duration) => {
                let end = meter.since() + duration;
                // Send at least one burst, because a pause of this process can outlast a short measurement.
                self.burst(&mut events)?;
                while Instant::now() < end {
                    self.burst(&mut events)?;
                }
            }
        }
        meter.stop(self.delivered, &self.latency)
    }

    /// Sends a burst and waits until all receivers have all of it.
    fn burst(&mut self, events: &mut Events) -> io::Result<()> {
        let begun = Instant::now();
        let expected = self.delivered + (self.window * self.receivers) as u64;
        self.flows[self.sender].send(&self.frames, self.window)?;
        while self.delivered < expected {
            match self.poll.poll(events, Some(TIMEOUT)) {
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                polled => polled?,
            }
            if events.is_empty() {
                return Err(io::Error::other(format!("{} deliveries are missing", expected - self.delivered)));
            }
            for event in &*events {
                let index = event.token().0;
                if index == self.sender {
                    self.flows[index].flush(&self.frames)?;
                }
                if index < self.receivers && event.is_readable() {
                    self.delivered += self.flows[index].receive(&mut self.discard_buffer, self.delivery_len)? as u64;
                }
            }
        }
        self.latency.saturating_record(begun.elapsed().as_nanos() as u64);
        Ok(())
    }
}
