//! Fan-out: one connection publishes messages to all subscribers, and continues when each has received them.

use std::io::{self};
use std::time::Duration;

use super::bursts::{Bursts, RunLength};
use super::deflate::read_compressed;
use super::echo;
use super::flow::expect;
use super::link::Link;
use super::payload::Payload;
use super::report::Report;
use super::target::Target;
use super::tls;

/// A fan-out measurement.
#[derive(Clone, Debug)]
pub struct FanoutLoad {
    /// The path for subscribers.
    pub subscribe_path: String,
    /// The path for the publisher.
    pub publish_path: String,
    /// The payload of a message in bytes.
    pub size: usize,
    /// The kind of payload.
    pub payload: Payload,
    /// The number of subscribers.
    pub subscribers: usize,
    /// Whether each subscriber first sends one message and receives it back, like a client that joins a channel. After
    /// that the kernel acknowledges received data less often, which changes what sending costs the server.
    pub sends_first: bool,
    /// Messages per burst. The next burst begins when all subscribers have received this one.
    pub window: usize,
    /// The duration of the measurement.
    pub duration: Duration,
}

impl FanoutLoad {
    /// Runs the measurement. One message before and one after it are compared byte by byte. The report counts
    /// deliveries; its latency is the time from the start of a burst to its last receipt.
    pub fn run(&self, target: &Target) -> io::Result<Report> {
        let subscribers = target.open(&self.subscribe_path, self.subscribers)?;
        let publisher = target.open_from(&self.publish_path, self.subscribers, 1)?;
        self.run_on(target, subscribers, publisher, false)
    }

    /// The same as [`run`](Self::run), over TLS. If `is_compressed`, the subscribers offer permessage-deflate, and the
    /// server must compress its messages to them.
    pub fn run_over_tls(&self, target: &Target, is_compressed: bool) -> io::Result<Report> {
        let path = &self.subscribe_path;
        let request = if is_compressed { target.deflating_request(path) } else { target.request(path) };
        let subscribers = tls::open(target, &request, 0, self.subscribers)?;
        let publisher = tls::open(target, &target.request(&self.publish_path), self.subscribers, 1)?;
        self.run_on(target, subscribers, publisher, is_compressed)
    }

    fn run_on<L: Link>(
        &self,
        target: &Target,
        mut streams: Vec<L>,
        mut publisher: Vec<L>,
        is_compressed: bool,
    ) -> io::Result<Report> {
        let frame = self.payload.client_frame(self.size);
        let mut delivery = self.payload.server_frame(self.size);
        if self.sends_first {
            echo::check(&mut streams, &frame, &delivery)?;
        }
        if is_compressed {
            publisher[0].write_all(&frame)?;
            for subscriber in &mut streams {
                delivery = read_compressed(subscriber, &self.payload.bytes(self.size))?;
            }
        }
        streams.append(&mut publisher);
        check(&mut streams, &frame, &delivery)?;
        let bursts = Bursts {
            streams,
            receivers: self.subscribers,
            sender: self.subscribers,
            frame: frame.clone(),
            window: self.window,
            delivery_len: delivery.len(),
        };
        let (report, mut streams) = bursts.run(target, RunLength::Time(self.duration))?;
        check(&mut streams, &frame, &delivery)?;
        Ok(report)
    }
}

/// Sends one message from the last connection, and compares it byte by byte on all others.
pub(super) fn check(streams: &mut [impl Link], frame: &[u8], delivery: &[u8]) -> io::Result<()> {
    let Some((publisher, subscribers)) = streams.split_last_mut() else { return Ok(()) };
    let mut received = Vec::new();
    publisher.write_all(frame)?;
    subscribers.iter_mut().try_for_each(|subscriber| expect(subscriber, delivery, &mut received))
}
