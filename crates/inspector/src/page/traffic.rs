//! Statistics of topics, rates and latencies for the page. Clients choose the names of topics, so only a limited number
//! is counted.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use serde_json::{Value, json};
use wingbeat_websocket::Opcode;

use super::presences::TopicPresences;
use crate::decode::{Exchange, Latencies, Protocol, Statistics};
use crate::record::{Connection, Entry, Frame, Side, Tally, Timestamp};
use crate::recorder::{Follower, Recorder};
use crate::view::meaning;

/// The number of topics that are counted. Others are ignored.
const MAX_TOPICS: usize = 10_000;
/// The maximum number of unanswered requests that a reply to the page lists.
const MAX_UNANSWERED: usize = 100;
/// The number of recorded events, such as frames, that are taken from the recorder at once.
const ENTRIES_AT_ONCE: usize = 10_000;

/// Statistics of the recorded frames, for the page. They begin with the oldest frame that the recorder still has when
/// they are created.
pub(super) struct Traffic {
    recorder: Recorder,
    follower: Follower,
    only: Option<u64>,
    protocols: HashMap<u64, Option<Protocol>>,
    statistics: Statistics,
    latencies: Latencies,
    /// The latency of each client's last Pong.
    round_trips: HashMap<u64, Duration>,
    topics: BTreeMap<String, TopicStatistics>,
}

/// The statistics of a topic.
#[derive(Default)]
struct TopicStatistics {
    messages: u64,
    /// The last two seconds that had messages, the latest first.
    seconds: [MessagesInSecond; 2],
    presences: TopicPresences,
}

#[derive(Clone, Copy, Default)]
struct MessagesInSecond {
    /// Seconds since 1970.
    second: u64,
    messages: u64,
}

impl Traffic {
    /// Statistics of connection `only`, or of all if it is `None`.
    pub(super) fn new(recorder: &Recorder, only: Option<u64>) -> Self {
        Self {
            recorder: recorder.clone(),
            follower: recorder.follow(),
            only,
            protocols: HashMap::new(),
            statistics: Statistics::default(),
            latencies: Latencies::default(),
            round_trips: HashMap::new(),
            topics: BTreeMap::new(),
        }
    }

    /// Adds the frames that were recorded since the last call to the statistics.
    pub(super) fn updated(&mut self) -> &Self {
        // Read at most about twice as many entries as are stored now. Without a bound, the loop might never end,
        // because new entries can arrive faster than they are read.
        let frames = |connection: &Connection| {
            let seen = connection.from_client.frames + connection.from_server.frames;
            2 * seen.saturating_sub(connection.forgotten_frames) as usize
        };
        let mut entries_left: usize = self.recorder.connections().iter().map(frames).sum::<usize>() + ENTRIES_AT_ONCE;
        loop {
            let entries = self.follower.take(ENTRIES_AT_ONCE);
            if entries.is_empty() || entries_left == 0 {
                return self;
            }
            entries_left = entries_left.saturating_sub(entries.len());
            let only = self.only;
            for entry in entries.into_iter().filter(|entry| only.is_none_or(|only| only == entry.connection())) {
                match entry {
                    Entry::Open(connection) => {
                        self.protocols.insert(connection.id, Protocol::recognise(&connection.handshake));
                    }
                    Entry::Frame(frame) => self.observe(&frame),
                    Entry::Violation { .. } => {}
                    Entry::End { connection, .. } => {
                        self.protocols.remove(&connection);
                        self.round_trips.remove(&connection);
                        self.statistics.forget(connection);
                        self.latencies.forget(connection);
                    }
                }
            }
        }
    }

    fn observe(&mut self, frame: &Frame) {
        let protocol = self.protocols.entry(frame.connection).or_default();
        if protocol.is_none()
            && let Some(message) = &frame.message
        {
            *protocol = Protocol::sniff(frame.from, message);
        }
        let decoded = meaning(*protocol, frame);
        self.statistics.observe(frame);
        let latency = self.latencies.observe(frame, Some(&decoded));
        let is_pong_of_client = frame.opcode == Opcode::Pong as u8 && frame.from == Side::Client;
        if is_pong_of_client && let Some(latency) = latency {
            self.round_trips.insert(frame.connection, latency);
        }

        if decoded.is_heartbeat {
            return;
        }
        let Some(topic) = decoded.topic else { return };
        if self.topics.len() >= MAX_TOPICS && !self.topics.contains_key(&topic) {
            return;
        }
        let figures = self.topics.entry(topic).or_default();
        figures.count(frame.at);
        if let (Some(event), Some(body)) = (&decoded.event, &decoded.body) {
            figures.presences.handle_event(event, body);
        }
    }

    pub(super) fn round_trips(&self) -> HashMap<u64, Duration> {
        self.round_trips.clone()
    }

    /// All topics with members or messages.
    pub(super) fn topics(&self) -> Value {
        let mut members: BTreeMap<String, Vec<u64>> = BTreeMap::new();
        for connection in self.recorder.connections() {
            for topic in connection.topics {
                members.entry(topic).or_default().push(connection.id);
            }
        }
        let silent = members.keys().filter(|topic| !self.topics.contains_key(*topic)).cloned();
        let names: Vec<_> = silent.chain(self.topics.keys().cloned()).collect();
        let now = Timestamp::now();
        let topics = names.into_iter().map(|topic| {
            let figures = self.topics.get(&topic);
            json!({
                "members": members.get(&topic).map_or(&[][..], Vec::as_slice),
                "messages": figures.map_or(0, |figures| figures.messages),
                "perSecond": figures.map_or(0, |figures| figures.per_second(now)),
                "presences": figures.map(|figures| figures.presences.to_json()).filter(|presences| !presences.is_empty()),
                "topic": topic,
            })
        });
        json!({ "topics": topics.collect::<Vec<_>>() })
    }

    pub(super) fn statistics(&self) -> Value {
        let tally = |tally: Tally| json!({ "frames": tally.frames, "bytes": tally.wire_bytes });
        let seconds = self.statistics.seconds();
        let seconds = seconds
            .map(|(at, client, server)| json!({ "at": at, "fromClient": tally(client), "fromServer": tally(server) }));
        let kinds = [("text", 1), ("binary", 2), ("continuation", 0), ("close", 8), ("ping", 9), ("pong", 10)];
        let kinds: serde_json::Map<_, _> =
            kinds.iter().map(|(name, opcode)| ((*name).to_owned(), self.statistics.frames(*opcode).into())).collect();
        let compression = self.statistics.compression();
        json!({
            "seconds": seconds.collect::<Vec<_>>(),
            "latency": self.latency(),
            "kinds": kinds,
            "compression": {
                "wire": compression.wire_bytes,
                "message": compression.message_bytes,
            },
        })
    }

    /// How long the server takes to answer requests, and the unanswered requests, as JSON.
    fn latency(&self) -> Value {
        let seconds = |duration: Duration| duration.as_secs_f64();
        let measured = self.latencies.percentiles(Side::Server, Exchange::Request);
        let now = Timestamp::now();
        let unanswered = self.latencies.unanswered().take(MAX_UNANSWERED).map(|unanswered| {
            json!({
                "connection": unanswered.connection(),
                "number": unanswered.frame,
                "request": unanswered.name(),
                // The request of an imported connection has not been waiting until now.
                "age": self.recorder.is_live(unanswered.connection()).then(|| seconds(unanswered.age(now))),
            })
        });
        json!({
            "p50": measured.map(|measured| seconds(measured.p50)),
            "p95": measured.map(|measured| seconds(measured.p95)),
            "p99": measured.map(|measured| seconds(measured.p99)),
            "max": measured.map(|measured| seconds(measured.max)),
            "unanswered": unanswered.collect::<Vec<_>>(),
        })
    }
}

impl TopicStatistics {
    fn count(&mut self, at: Timestamp) {
        self.messages += 1;
        let second = at.micros() / 1_000_000;
        if second > self.seconds[0].second {
            self.seconds = [MessagesInSecond { second, messages: 0 }, self.seconds[0]];
        }
        // Older messages, such as those of an import, do not belong to the current rate.
        if let Some(counted) = self.seconds.iter_mut().find(|counted| counted.second == second) {
            counted.messages += 1;
        }
    }

    /// The messages in the last complete second.
    fn per_second(&self, now: Timestamp) -> u64 {
        let last = now.micros() / 1_000_000 - 1;
        self.seconds.iter().find(|counted| counted.second == last).map_or(0, |counted| counted.messages)
    }
}
