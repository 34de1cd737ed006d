//! Loads each connection with a fixed number of messages in flight, its window: each answer triggers the next message.
//! With a rate, messages have fixed times instead, and a late answer counts from the planned time, so a stall of the
//! server is not hidden.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::io::{self, ErrorKind};
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use mio::{Events, Poll};

use super::flow::{DiscardBuffer, Flow, RepeatedFrame};
use super::link::Link;
use super::report::{Meter, Report, histogram};
use super::target::Target;

/// The warm-up before the measurement.
const WARM_UP: Duration = Duration::from_millis(200);
/// The longest wait for the last answers.
const TIMEOUT: Duration = Duration::from_secs(30);
const MAX_EVENTS: usize = 1024;
/// The number of connections that are returned for another check.
const CHECKED_AFTERWARDS: usize = 100;

/// The amount of load.
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    /// Messages in flight on each connection.
    pub window: usize,
    /// The duration of the measurement.
    pub duration: Duration,
    /// Messages per second over all connections, sent at fixed times. Latency then counts from the planned time, so it
    /// includes delays of the generator. Needs a window of 1. `None`: as many as possible.
    pub rate: Option<f64>,
}

/// Sends the frames in `frames` (one for each connection, or one for all), whose answers have `answer_len` bytes.
/// Returns some of the connections with nothing in flight.
pub(super) fn run<L: Link>(
    target: &Target,
    pace: Pace,
    streams: Vec<L>,
    frames: Vec<RepeatedFrame>,
    answer_len: usize,
) -> io::Result<(Report, Vec<L>)> {
    let mut run = WindowRun::new(pace, streams, frames, answer_len)?;
    let report = run.measure(pace.duration, target)?;
    run.drain()?;
    Ok((report, run.into_streams()?))
}

struct WindowRun<L> {
    poll: Poll,
    flows: Vec<Flow<L>>,
    /// The planned time of the message in flight, for a window of 1.
    intended: Vec<Instant>,
    /// Connections that wait for the time of their next message.
    waiting: BinaryHeap<Reverse<(Instant, usize)>>,
    interval: Option<Duration>,
    window: usize,
    /// One frame for each connection, or one for all.
    frames: Vec<RepeatedFrame>,
    answer_len: usize,
    discard_buffer: DiscardBuffer,
    echoed: u64,
    sent: u64,
    latency: Histogram<u64>,
}

impl<L: Link> WindowRun<L> {
    fn new(pace: Pace, streams: Vec<L>, frames: Vec<RepeatedFrame>, answer_len: usize) -> io::Result<Self> {
        let poll = Poll::new()?;
        let flows = streams
            .into_iter()
            .enumerate()
            .map(|(index, stream)| Flow::new(stream, poll.registry(), index))
            .collect::<io::Result<Vec<_>>>()?;
        let interval = pace.rate.map(|rate| Duration::from_secs_f64(flows.len() as f64 / rate));
        Ok(Self {
            poll,
            intended: vec![Instant::now(); flows.len()],
            waiting: BinaryHeap::new(),
            interval,
            window: pace.window,
            flows,
            frames,
            answer_len,
            discard_buffer: DiscardBuffer::new(),
            echoed: 0,
            sent: 0,
            latency: histogram(),
        })
    }

    fn measure(&mut self, duration: Duration, target: &Target) -> io::Result<Report> {
        let mut events = Events::with_capacity(MAX_EVENTS);
        self.begin()?;
        let warm = Instant::now() + WARM_UP;
        while Instant::now() < warm {
            self.poll_once(&mut events, true)?;
        }
        self.latency.clear();
        let meter = Meter::start(target.pid, self.echoed)?;
        let (end, before) = (meter.since() + duration, self.echoed);
        // Runs until the end, but at least until one answer has arrived. A stall of the server can outlast a short
        // measurement, which would otherwise have no result.
        while Instant::now() < end || self.echoed == before && Instant::now() < end + TIMEOUT {
            self.poll_once(&mut events, true)?;
        }
        meter.stop(self.echoed, &self.latency)
    }

    /// Sends the first messages, or plans them evenly if there is a rate.
    fn begin(&mut self) -> io::Result<()> {
        let now = Instant::now();
        for index in 0..self.flows.len() {
            match self.interval {
                Some(interval) => {
                    let due = now + interval.mul_f64(index as f64 / self.flows.len() as f64);
                    self.waiting.push(Reverse((due, index)));
                }
                None => {
                    self.intended[index] = Instant::now();
                    self.sent += self.window as u64;
                    self.flows[index].send(frame_of(&self.frames, index), self.window)?;
                }
            }
        }
        Ok(())
    }

    /// Handles one batch of events. If `again` is true, each answer triggers the next message.
    fn poll_once(&mut self, events: &mut Events, again: bool) -> io::Result<()> {
        self.send_due(again)?;
        let patience = if self.waiting.is_empty() { Duration::from_millis(100) } else { Duration::ZERO };
        match self.poll.poll(events, Some(patience)) {
            Err(error) if error.kind() == ErrorKind::Interrupted => return Ok(()),
            polled => polled?,
        }
        for event in &*events {
            let index = event.token().0;
            let flow = &mut self.flows[index];
            if event.is_readable() {
                let whole = flow.receive(&mut self.discard_buffer, self.answer_len)?;
                self.echoed += whole as u64;
                if whole > 0 {
                    self.answer(index, whole, again)?;
                }
            }
            self.flows[index].flush(frame_of(&self.frames, index))?;
        }
        Ok(())
    }

    fn answer(&mut self, index: usize, whole: usize, again: bool) -> io::Result<()> {
        if self.window == 1 {
            let now = Instant::now();
            self.latency.saturating_record((now - self.intended[index]).as_nanos() as u64);
            if let (Some(interval), true) = (self.interval, again) {
                self.waiting.push(Reverse((self.intended[index] + interval, index)));
                return Ok(());
            }
            self.intended[index] = now;
        }
        if again {
            self.sent += whole as u64;
            self.flows[index].send(frame_of(&self.frames, index), whole)?;
        }
        Ok(())
    }

    fn send_due(&mut self, again: bool) -> io::Result<()> {
        if !again {
            self.waiting.clear();
        }
        while let Some(&Reverse((due, index))) = self.waiting.peek()
            && due <= Instant::now()
        {
            self.waiting.pop();
            self.intended[index] = due;
            self.sent += 1;
            self.flows[index].send(frame_of(&self.frames, index), 1)?;
        }
        Ok(())
    }

    /// Waits for the answers to all messages, for as long as some arrive.
    fn drain(&mut self) -> io::Result<()> {
        let mut events = Events::with_capacity(MAX_EVENTS);
        let mut end = Instant::now() + TIMEOUT;
        while self.echoed < self.sent {
            if Instant::now() > end {
                let missing = self.sent - self.echoed;
                return Err(io::Error::other(format!("{missing} messages did not come back")));
            }
            let before = self.echoed;
            self.poll_once(&mut events, false)?;
            if self.echoed > before {
                end = Instant::now() + TIMEOUT;
            }
        }
        Ok(())
    }

    fn into_streams(self) -> io::Result<Vec<L>> {
        let flows = self.flows.into_iter().take(CHECKED_AFTERWARDS);
        flows.map(|flow| flow.into_stream(self.poll.registry())).collect()
    }
}

fn frame_of(frames: &[RepeatedFrame], index: usize) -> &RepeatedFrame {
    &frames[index.min(frames.len() - 1)]
}
