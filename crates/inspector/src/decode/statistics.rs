//! Statistics of frames for the page: traffic per second, kinds of frames, and the savings of compression.

use std::collections::{HashSet, VecDeque};
use std::time::Duration;

use wingbeat_websocket::Opcode;

use crate::record::{Frame, Side, Tally};

/// The time for which the traffic of each second is kept: ten minutes.
const WINDOW: Duration = Duration::from_mins(10);

/// The most senders that are tracked in the middle of a compressed message. The fragmented messages of further senders
/// do not count as compressed.
const MAX_SENDERS: usize = 32_768;

/// Statistics of one or more connections, from the timestamps of their frames. Their memory does not grow with time.
#[derive(Debug, Default)]
pub(crate) struct Statistics {
    /// Counters for each second with frames, in order.
    seconds: VecDeque<Second>,
    /// Frames by opcode.
    frames: [u64; 16],
    compression: Compression,
    /// The connections and sides that have begun a compressed message, and have not ended it. Only the first frame of
    /// such a message has RSV1 (RFC 7692 §6).
    compressing: HashSet<(u64, Side)>,
}

#[derive(Debug, Default)]
struct Second {
    /// Seconds since 1970.
    at: u64,
    client: Tally,
    server: Tally,
}

/// The total size of all compressed messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Compression {
    /// Their compressed size including frame headers, in bytes.
    pub(crate) wire_bytes: u64,
    /// Their uncompressed size in bytes.
    pub(crate) message_bytes: u64,
}

impl Statistics {
    /// Counts a frame.
    pub(crate) fn observe(&mut self, frame: &Frame) {
        self.frames[usize::from(frame.opcode & 0xf)] += 1;
        if let Some(second) = self.second(frame.at.micros() / 1_000_000) {
            count(second.of(frame.from), frame);
        }
        self.count_compression(frame);
    }

    /// Frees the memory for a connection that has ended. Its frames stay counted in the statistics.
    pub(crate) fn forget(&mut self, connection: u64) {
        self.compressing.remove(&(connection, Side::Client));
        self.compressing.remove(&(connection, Side::Server));
    }

    pub(crate) const fn compression(&self) -> Compression {
        self.compression
    }

    /// The number of frames with this opcode. Only its lower four bits count.
    pub(crate) const fn frames(&self, opcode: u8) -> u64 {
        self.frames[(opcode & 0xf) as usize]
    }

    /// For each second of the [`WINDOW`] with frames: seconds since 1970, and the counters of the client and the server.
    pub(crate) fn seconds(&self) -> impl ExactSizeIterator<Item = (u64, Tally, Tally)> {
        self.seconds.iter().map(|second| (second.at, second.client, second.server))
    }

    /// The counters for the second `at`, which are created if needed. `None` if `at` is more than `WINDOW` before the
    /// latest second with frames.
    fn second(&mut self, at: u64) -> Option<&mut Second> {
        let latest = self.seconds.back().map_or(at, |second| second.at.max(at));
        let oldest = latest.saturating_sub(WINDOW.as_secs());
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

    fn count_compression(&mut self, frame: &Frame) {
        if frame.is_control() {
            return;
        }
        let sender = (frame.connection, frame.from);
        let was_compressing = self.compressing.remove(&sender);
        let is_first = matches!(frame.known_opcode(), Some(Opcode::Text | Opcode::Binary));
        let is_compressed = if is_first { frame.reserved & 4 != 0 } else { was_compressing };
        if !is_compressed {
            return;
        }
        if let Some(message) = &frame.message {
            self.compression.wire_bytes += message.wire_bytes;
            self.compression.message_bytes += message.message_bytes;
        } else if self.compressing.len() < MAX_SENDERS {
            self.compressing.insert(sender);
        }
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
