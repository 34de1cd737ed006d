//! Statistics of frames: rates, sizes, events, savings of compression, and intervals of heartbeats. Peers choose the
//! names of events and the number of connections, so both are counted up to a limit.

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use wingbeat_websocket::Opcode;

use super::Decoded;
use crate::record::{Frame, Side, Tally, Timestamp};

/// The number of different events that are counted by name. Others are counted together.
const MAX_EVENTS: usize = 256;

/// The longest name of an event that is counted separately, in bytes.
const MAX_EVENT_BYTES: usize = 128;

/// The maximum number of connections that have a [`SideState`]. For further connections, the intervals between
/// heartbeats are not measured, and fragmented messages do not count as compressed.
const MAX_CONNECTIONS: usize = 16_384;

/// Statistics of one or more connections, from the timestamps of their frames. Their memory does not grow with time.
#[derive(Debug, Default)]
pub struct Statistics {
    /// Counters for each second with frames, in order.
    seconds: VecDeque<Second>,
    client: SideStatistics,
    server: SideStatistics,
    /// Frames by opcode.
    frames: [u64; 16],
    /// Events by protocol and name.
    events: HashMap<(&'static str, String), u64>,
    other_events: u64,
    states: HashMap<(u64, Side), SideState>,
}

#[derive(Debug, Default)]
struct Second {
    /// Seconds since 1970.
    at: u64,
    client: Tally,
    server: Tally,
}

/// Statistics of one side over all connections.
#[derive(Debug, Default)]
struct SideStatistics {
    tally: Tally,
    compression: Compression,
    gaps: Gaps,
}

/// What the statistics must remember from one frame to the next, for one side of a connection.
#[derive(Debug, Default)]
struct SideState {
    /// Whether the current message is compressed: its first frame had RSV1 (RFC 7692 §6).
    is_compressed: bool,
    last_heartbeat: Option<Timestamp>,
}

/// Average rates.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Rates {
    /// Frames per second.
    pub frames: f64,
    /// Complete messages per second.
    pub messages: f64,
    /// Bytes per second, including frame headers.
    pub wire_bytes: f64,
}

/// How much compression has saved.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Compression {
    /// The number of compressed messages.
    pub messages: u64,
    /// Their compressed size including frame headers, in bytes.
    pub wire_bytes: u64,
    /// Their uncompressed size in bytes.
    pub message_bytes: u64,
}

impl Compression {
    /// The part that was saved, from 0 to 1. Below 0 if compression made the messages larger. `None` without compressed
    /// messages.
    #[must_use]
    pub fn gain(&self) -> Option<f64> {
        (self.message_bytes > 0).then(|| 1.0 - self.wire_bytes as f64 / self.message_bytes as f64)
    }
}

/// The intervals between the heartbeats or Pings of one side of a connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Gaps {
    /// The number of intervals.
    pub count: u32,
    /// The shortest interval.
    pub min: Duration,
    /// The longest interval.
    pub max: Duration,
    /// The sum of all intervals.
    pub sum: Duration,
}

impl Gaps {
    /// The average interval. `None` if there were none.
    #[must_use]
    pub fn mean(&self) -> Option<Duration> {
        self.sum.checked_div(self.count)
    }

    fn add(&mut self, gap: Duration) {
        self.min = if self.count == 0 { gap } else { self.min.min(gap) };
        self.max = self.max.max(gap);
        self.sum = self.sum.saturating_add(gap);
        self.count = self.count.saturating_add(1);
    }
}

impl Statistics {
    /// The time for which rates are available: ten minutes.
    pub const WINDOW: Duration = Duration::from_secs(600);

    /// Counts a frame and its decoded message.
    pub fn observe(&mut self, frame: &Frame, decoded: Option<&Decoded>) {
        self.frames[usize::from(frame.opcode & 0xf)] += 1;
        for event in decoded.into_iter().flat_map(Decoded::each) {
            self.count_event(event);
        }
        if let Some(second) = self.second(frame.at.micros() / 1_000_000) {
            count(second.of(frame.from), frame);
        }
        let is_heartbeat =
            frame.known_opcode() == Some(Opcode::Ping) || decoded.is_some_and(|decoded| decoded.is_heartbeat);
        let (gap, is_compressed) = self.update_state(frame, is_heartbeat);
        let side = if frame.from == Side::Client { &mut self.client } else { &mut self.server };
        count(&mut side.tally, frame);
        if let Some(gap) = gap {
            side.gaps.add(gap);
        }
        if is_compressed && let Some(message) = &frame.message {
            side.compression.messages += 1;
            side.compression.wire_bytes += message.wire_bytes;
            side.compression.message_bytes += message.message_bytes;
        }
    }

    /// Frees the memory for a connection that has ended. Its frames stay counted in the statistics.
    pub fn forget(&mut self, connection: u64) {
        self.states.remove(&(connection, Side::Client));
        self.states.remove(&(connection, Side::Server));
    }

    /// The counters of one side.
    #[must_use]
    pub const fn tally(&self, from: Side) -> Tally {
        self.side(from).tally
    }

    /// How much compression has saved for the messages of one side.
    #[must_use]
    pub const fn compression(&self, from: Side) -> Compression {
        self.side(from).compression
    }

    /// The intervals between the heartbeats of one side.
    #[must_use]
    pub const fn heartbeat_gaps(&self, from: Side) -> Gaps {
        self.side(from).gaps
    }

    /// The number of frames with this opcode. Only its lower four bits count.
    #[must_use]
    pub const fn frames(&self, opcode: u8) -> u64 {
        self.frames[(opcode & 0xf) as usize]
    }

    /// Protocol, event and count of each event, the most frequent first. At most 256 events are counted separately; the
    /// others, and those with long names, are in [`other_events`](Self::other_events).
    #[must_use]
    pub fn events(&self) -> Vec<(&'static str, &str, u64)> {
        let events = self.events.iter().map(|((protocol, event), count)| (*protocol, event.as_str(), *count));
        let mut events: Vec<_> = events.collect();
        events.sort_unstable_by(|one, other| other.2.cmp(&one.2).then(one.cmp(other)));
        events
    }

    /// The number of events that are not in [`events`](Self::events).
    #[must_use]
    pub const fn other_events(&self) -> u64 {
        self.other_events
    }

    /// The average rates of one side over the complete seconds of `window` before `now`. The window has at least one
    /// second and at most [`WINDOW`](Self::WINDOW).
    #[must_use]
    pub fn rates(&self, from: Side, now: Timestamp, window: Duration) -> Rates {
        let seconds = window.min(Self::WINDOW).as_secs().max(1);
        let now = now.micros() / 1_000_000;
        let within = self.seconds.iter().filter(|second| (now.saturating_sub(seconds)..now).contains(&second.at));
        let sum = within.fold(Tally::default(), |sum, second| {
            let tally = if from == Side::Client { &second.client } else { &second.server };
            Tally {
                frames: sum.frames + tally.frames,
                messages: sum.messages + tally.messages,
                wire_bytes: sum.wire_bytes + tally.wire_bytes,
            }
        });
        let a_second = |count: u64| count as f64 / seconds as f64;
        Rates { frames: a_second(sum.frames), messages: a_second(sum.messages), wire_bytes: a_second(sum.wire_bytes) }
    }

    /// For each second of the [window](Self::WINDOW) with frames: seconds since 1970, and the counters of the client
    /// and the server.
    pub fn seconds(&self) -> impl ExactSizeIterator<Item = (u64, Tally, Tally)> {
        self.seconds.iter().map(|second| (second.at, second.client, second.server))
    }

    const fn side(&self, from: Side) -> &SideStatistics {
        match from {
            Side::Client => &self.client,
            Side::Server => &self.server,
        }
    }

    /// The counters for the second `at`, which are created if needed. `None` if `at` is more than `WINDOW` before the
    /// latest second with frames.
    fn second(&mut self, at: u64) -> Option<&mut Second> {
        let latest = self.seconds.back().map_or(at, |second| second.at.max(at));
        let oldest = latest.saturating_sub(Self::WINDOW.as_secs());
        if at < oldest {
            return None;
        }
        while self.seconds.front().is_some_and(|second| second.at < oldest) {
            self.seconds.pop_front();
        }
        // Search for the second instead of taking the last one: frames of different connections can arrive slightly out
        // of order.
        let index = match self.seconds.binary_search_by_key(&at, |second| second.at) {
            Ok(index) => index,
            Err(index) => {
                self.seconds.insert(index, Second { at, ..Second::default() });
                index
            }
        };
        self.seconds.get_mut(index)
    }

    fn count_event(&mut self, decoded: &Decoded) {
        let Some(event) = &decoded.event else { return };
        let key = (decoded.protocol, event.clone());
        if let Some(count) = self.events.get_mut(&key) {
            *count += 1;
        } else if self.events.len() < MAX_EVENTS && event.len() <= MAX_EVENT_BYTES {
            self.events.insert(key, 1);
        } else {
            self.other_events += 1;
        }
    }

    /// Updates the state of the frame's sender. Returns the time since the previous heartbeat if this frame is a
    /// heartbeat, and whether the frame's message is compressed.
    fn update_state(&mut self, frame: &Frame, is_heartbeat: bool) -> (Option<Duration>, bool) {
        let key = (frame.connection, frame.from);
        let begins_compressed = frame.reserved & 4 != 0;
        if self.states.len() >= MAX_CONNECTIONS * 2 && !self.states.contains_key(&key) {
            return (None, begins_compressed);
        }
        let state = self.states.entry(key).or_default();
        if matches!(frame.known_opcode(), Some(Opcode::Text | Opcode::Binary)) {
            state.is_compressed = begins_compressed;
        }
        let last = if is_heartbeat { state.last_heartbeat.replace(frame.at) } else { None };
        (last.map(|last| frame.at.since(last)), state.is_compressed)
    }
}

impl Second {
    const fn of(&mut self, from: Side) -> &mut Tally {
        match from {
            Side::Client => &mut self.client,
            Side::Server => &mut self.server,
        }
    }
}

fn count(tally: &mut Tally, frame: &Frame) {
    tally.frames += 1;
    if frame.message.is_some() {
        tally.messages += 1;
    }
    tally.wire_bytes = tally.wire_bytes.saturating_add(frame.wire_bytes());
}
