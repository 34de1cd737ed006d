//! Follows a recording and returns decoded rows that match a filter. Frames that do not match are decoded too, because
//! latencies and the protocol of a connection depend on all frames.

use std::borrow::Cow;
use std::cell::LazyCell;
use std::collections::HashMap;

use wingbeat_websocket::Opcode;

use super::{Row, meaning};
use crate::decode::{Decoded, Latencies, Protocol};
use crate::query::{Candidate, Query, Subject};
use crate::record::{Connection, Entry, Frame, Timestamp};
use crate::recorder::{Follower, Recorder};

/// Follows a recording and returns decoded rows that match a filter. Built on a [`Follower`].
pub struct Watcher {
    recorder: Recorder,
    follower: Follower,
    query: Query,
    only: Option<u64>,
    connections: HashMap<u64, WatchedConnection>,
    latencies: Latencies,
}

/// The state of a connection that the watcher has read.
struct WatchedConnection {
    connection: Connection,
    protocol: Option<Protocol>,
    previous: Timestamp,
    /// The reserved bits of the first frame in the current message of each side.
    reserved: [u8; 2],
}

impl WatchedConnection {
    /// Whether `query` matches the beginning or the end of the connection.
    fn matches(&self, query: &Query, subject: Subject<'_>) -> bool {
        query.matches(&Candidate { connection: &self.connection, subject, decoded: &&Decoded::default() })
    }

    /// The frame as filters see it. The last frame stands for its message, so it gets RSV1 from the first one, which
    /// alone has that bit if the message is compressed (RFC 7692 §6).
    fn filtered<'f>(&mut self, frame: &'f Frame) -> Cow<'f, Frame> {
        let reserved = &mut self.reserved[frame.from as usize];
        if matches!(frame.known_opcode(), Some(Opcode::Text | Opcode::Binary)) {
            *reserved = frame.reserved;
        } else if frame.message.is_some() && *reserved != 0 {
            return Cow::Owned(Frame { reserved: *reserved, ..frame.clone() });
        }
        Cow::Borrowed(frame)
    }
}

impl Watcher {
    /// Returns rows that match `query`, beginning with the oldest stored frame. If `only` is set, only rows of that
    /// connection.
    #[must_use]
    pub fn new(recorder: &Recorder, query: Query, only: Option<u64>) -> Self {
        let follower = recorder.follow();
        Self {
            recorder: recorder.clone(),
            follower,
            query,
            only,
            connections: HashMap::new(),
            latencies: Latencies::default(),
        }
    }

    /// Reads up to about `max` new entries of the recording, and returns the rows of those that match the filter. The
    /// result is empty only if there are no new entries, or none of them matches.
    pub fn take(&mut self, max: usize) -> Vec<Row> {
        let entries = self.follower.take(max);
        self.rows(entries)
    }

    /// The rows of those `entries` that match the filter.
    pub(crate) fn rows(&mut self, entries: Vec<Entry>) -> Vec<Row> {
        self.refresh(&entries);
        entries.into_iter().filter_map(|entry| self.row(entry)).collect()
    }

    /// The number of frames that were removed before they were read.
    #[must_use]
    pub fn missed(&self) -> u64 {
        self.follower.missed()
    }

    /// Waits for new entries, matching or not. Cancel-safe.
    pub async fn ready(&mut self) {
        self.follower.ready().await;
    }

    /// Fetches from the recorder the current state of each connection in `entries`, because a filter can test that
    /// state.
    fn refresh(&mut self, entries: &[Entry]) {
        let mut last = 0;
        for id in entries.iter().map(Entry::connection) {
            if id != last
                && let Some(connection) = self.recorder.connection(id)
            {
                if let Some(watched) = self.connections.get_mut(&id) {
                    watched.connection = connection;
                } else {
                    let protocol = Protocol::recognise(&connection.handshake);
                    let previous = connection.opened_at;
                    let watched = WatchedConnection { connection, protocol, previous, reserved: [0; 2] };
                    self.connections.insert(id, watched);
                }
            }
            last = id;
        }
    }

    fn row(&mut self, entry: Entry) -> Option<Row> {
        let id = entry.connection();
        let at = entry.at();
        let is_wanted = self.only.is_none_or(|only| only == id);
        let watched = self.connections.get_mut(&id)?;
        let has_ended = matches!(entry, Entry::End { .. });
        let row = match entry {
            Entry::Frame(frame) => row_of_frame(watched, &mut self.latencies, &self.query, is_wanted, &frame),
            Entry::Open(opened) => watched.matches(&self.query, Subject::Open).then(|| Row::of_open(&opened)),
            // Show this violation whatever the filter is, because it belongs to no frame that the filter could check.
            Entry::Violation { from, what, .. } => Some(Row::of_violation(id, at, from, what)),
            Entry::End { end, .. } => {
                watched.matches(&self.query, Subject::End(&end)).then(|| Row::of_end(&watched.connection, &end))
            }
        };
        let since_previous = at.since(watched.previous).as_secs_f64();
        let since_open = at.since(watched.connection.opened_at).as_secs_f64();
        watched.previous = at;
        if has_ended {
            self.connections.remove(&id);
            self.latencies.forget(id);
        }
        if !is_wanted {
            return None;
        }
        row.map(|row| Row { since_open, since_previous, ..row })
    }
}

fn row_of_frame(
    watched: &mut WatchedConnection,
    latencies: &mut Latencies,
    query: &Query,
    is_wanted: bool,
    frame: &Frame,
) -> Option<Row> {
    // Guess the protocol only until it is known. A later guess could be wrong, because some messages look like several
    // protocols.
    if watched.protocol.is_none()
        && let Some(message) = &frame.message
    {
        watched.protocol = Protocol::sniff(frame.from, message);
    }
    let protocol = watched.protocol;
    let decoded: LazyCell<Decoded, _> = LazyCell::new(|| meaning(protocol, frame));
    // Latencies need all requests, even if they do not match the filter.
    let latency = latencies.observe(frame, Some(&decoded));
    let filtered = watched.filtered(frame);
    let candidate = Candidate::of_frame(&watched.connection, &filtered, &decoded);
    if !is_wanted || !query.matches(&candidate) {
        return None;
    }
    let latency = latency.map(|latency| latency.as_secs_f64());
    Some(Row { latency, ..Row::of_frame(frame, &decoded) })
}

impl std::fmt::Debug for Watcher {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Watcher").field("query", &self.query).field("only", &self.only).finish_non_exhaustive()
    }
}
