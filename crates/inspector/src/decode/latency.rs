//! Measures how long answers take. Requests are matched to replies by their name (an id such as Phoenix's ref), Pings
//! to Pongs by their payload (RFC 6455 §5.5.3). Some requests never get an answer, so only a limited number of them is
//! stored.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use hdrhistogram::Histogram;
use wingbeat_websocket::Opcode;

use super::Decoded;
use crate::record::{Frame, Origin, Side, Timestamp};

/// The longest name of a request (its id in the protocol, such as Phoenix's ref), in bytes. Requests with longer names
/// are not measured.
const MAX_NAME_BYTES: usize = 256;

/// The largest latency that is recorded. A slower answer is recorded with this latency.
const MAX_LATENCY: Duration = Duration::from_hours(1);

/// The kind of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Exchange {
    /// A request of the application's protocol, matched by [`Decoded::request`] and [`Decoded::reply_to`]. If there are
    /// several answers, the first counts.
    Request,
    /// A Ping. A Pong also answers earlier Pings, because a peer may skip them.
    Ping,
}

/// Measures how long answers take, from the timestamps of frames of one or more connections.
///
/// If two unanswered requests have the same name (their id in the protocol), only the later request is measured.
#[derive(Debug)]
pub(crate) struct Latencies {
    max_unanswered: usize,
    /// For each unanswered request, its key in the map `unanswered`. Both maps always contain the same requests.
    numbers: HashMap<RequestKey, u64>,
    /// The unanswered requests, oldest first. The key is a counter that grows with each request.
    unanswered: BTreeMap<u64, Unanswered>,
    next: u64,
    /// Latencies in microseconds, by the side that answered and the kind of request.
    measured: HashMap<(Side, Exchange), Histogram<u32>>,
}

/// Identifies a request. `name` is the request's id in the protocol, or a Ping's payload. The answer repeats it, which
/// is how the two are matched.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct RequestKey {
    connection: u64,
    from: Side,
    exchange: Exchange,
    name: Vec<u8>,
}

/// A request without an answer so far. Some never get one, for example pushes without a reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Unanswered {
    key: RequestKey,
    /// The [number](Frame::number) of its frame.
    pub(crate) frame: u64,
    /// The time of the request.
    pub(crate) at: Timestamp,
}

/// Latencies with three significant digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Percentiles {
    /// 50 % of the answers took at most this time.
    pub(crate) p50: Duration,
    /// 95 % of the answers took at most this time.
    pub(crate) p95: Duration,
    /// 99 % of the answers took at most this time.
    pub(crate) p99: Duration,
    /// The longest time.
    pub(crate) max: Duration,
}

impl Latencies {
    /// The default number of unanswered requests: 4096, which take at most 2 MiB.
    pub(crate) const DEFAULT_MAX_UNANSWERED: usize = 4096;

    /// Stores at most `max_unanswered` requests without an answer. Beyond that the oldest is dropped.
    #[must_use]
    pub(crate) fn new(max_unanswered: usize) -> Self {
        Self { max_unanswered, numbers: HashMap::new(), unanswered: BTreeMap::new(), next: 0, measured: HashMap::new() }
    }

    /// Processes a frame and its decoded message. If the frame answers a request, returns the latency. If it answers
    /// several, returns the latency of the first. Frames that a proxy dropped are ignored.
    pub(crate) fn observe(&mut self, frame: &Frame, decoded: Option<&Decoded>) -> Option<Duration> {
        if frame.origin == Origin::Dropped {
            return None;
        }
        match (frame.known_opcode(), &frame.payload) {
            (Some(Opcode::Ping), Some(payload)) => {
                self.add_request(frame, Exchange::Ping, payload);
                None
            }
            (Some(Opcode::Pong), Some(payload)) => self.match_answer(frame, Exchange::Ping, payload),
            _ => {
                let mut first = None;
                for decoded in decoded.into_iter().flat_map(Decoded::each) {
                    if let Some(name) = &decoded.reply_to {
                        first = first.or(self.match_answer(frame, Exchange::Request, name.as_bytes()));
                    }
                    if let Some(name) = &decoded.request {
                        self.add_request(frame, Exchange::Request, name.as_bytes());
                    }
                }
                first
            }
        }
    }

    /// Removes the requests of a connection that has ended.
    pub(crate) fn forget(&mut self, connection: u64) {
        self.numbers.retain(|key, _| key.connection != connection);
        self.unanswered.retain(|_, unanswered| unanswered.key.connection != connection);
    }

    /// The unanswered requests, the oldest first.
    pub(crate) fn unanswered(&self) -> impl ExactSizeIterator<Item = &Unanswered> {
        self.unanswered.values()
    }

    /// The latencies of answers by this side. `None` if there were none.
    #[must_use]
    pub(crate) fn percentiles(&self, by: Side, exchange: Exchange) -> Option<Percentiles> {
        let measured = self.measured.get(&(by, exchange))?;
        let at = |quantile| Duration::from_micros(measured.value_at_quantile(quantile));
        Some(Percentiles { p50: at(0.5), p95: at(0.95), p99: at(0.99), max: at(1.0) })
    }

    fn add_request(&mut self, frame: &Frame, exchange: Exchange, name: &[u8]) {
        if name.len() > MAX_NAME_BYTES || self.max_unanswered == 0 {
            return;
        }
        let key = RequestKey { connection: frame.connection, from: frame.from, exchange, name: name.to_vec() };
        let number = self.next;
        self.next += 1;
        if let Some(earlier) = self.numbers.insert(key.clone(), number) {
            self.unanswered.remove(&earlier);
        }
        self.unanswered.insert(number, Unanswered { key, frame: frame.number, at: frame.at });
        if self.unanswered.len() > self.max_unanswered
            && let Some((_, oldest)) = self.unanswered.pop_first()
        {
            self.numbers.remove(&oldest.key);
        }
    }

    fn match_answer(&mut self, frame: &Frame, exchange: Exchange, name: &[u8]) -> Option<Duration> {
        let from = frame.from.peer();
        let key = RequestKey { connection: frame.connection, from, exchange, name: name.to_vec() };
        let number = self.numbers.remove(&key)?;
        let request = self.unanswered.remove(&number)?;
        if exchange == Exchange::Ping {
            self.skip_pings(&key, number);
        }
        let took = frame.at.since(request.at);
        let micros = took.min(MAX_LATENCY).as_micros() as u64;
        let measured = self.measured.entry((frame.from, exchange));
        let measured = measured.or_insert_with(|| Histogram::new(3).expect("three digits are within its bounds"));
        // Ignore the error: the histogram grows as needed, and fails only if `usize` cannot count the buckets for
        // `MAX_LATENCY`.
        let _ = measured.record(micros);
        Some(took)
    }

    /// Removes the earlier Pings of the same side and connection, because a Pong answers them as well. `number` is the
    /// answered Ping's key in `unanswered`.
    fn skip_pings(&mut self, answered: &RequestKey, number: u64) {
        let is_skipped = |key: &RequestKey| {
            (key.connection, key.from, key.exchange) == (answered.connection, answered.from, answered.exchange)
        };
        let skipped = self.unanswered.range(..number).filter(|(_, unanswered)| is_skipped(&unanswered.key));
        for number in skipped.map(|(number, _)| *number).collect::<Vec<_>>() {
            if let Some(skipped) = self.unanswered.remove(&number) {
                self.numbers.remove(&skipped.key);
            }
        }
    }
}

impl Default for Latencies {
    fn default() -> Self {
        Self::new(Self::DEFAULT_MAX_UNANSWERED)
    }
}

impl Unanswered {
    /// The id of the connection.
    #[must_use]
    pub(crate) const fn connection(&self) -> u64 {
        self.key.connection
    }

    /// The request's id in its protocol, such as Phoenix's ref, or the payload of the Ping.
    #[must_use]
    pub(crate) fn name(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(&self.key.name)
    }

    /// The time since the request.
    #[must_use]
    pub(crate) const fn age(&self, now: Timestamp) -> Duration {
        now.since(self.at)
    }
}
