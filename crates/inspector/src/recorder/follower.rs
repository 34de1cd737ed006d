//! Reads a recording while it grows.
//!
//! The recorder keeps one `Tape` for each connection. A follower remembers how far it has read each of them.

use std::collections::HashMap;

use super::{Recorder, Tape};
use crate::record::{Connection, Entry};

/// The maximum number of frames that a follower copies while it holds the lock on a connection's recording.
const FRAMES_AT_ONCE: usize = 256;

/// Reads all recorded entries once and in order, then new ones. A reader that is too slow misses the frames that were
/// removed meanwhile. Gaps in their [numbers](crate::record::Frame::number) show this, and [`missed`](Self::missed)
/// counts them.
#[derive(Debug)]
pub struct Follower {
    recorder: Recorder,
    positions: HashMap<u64, ReadProgress>,
    /// The id of the connection that the next call of `take` reads first.
    first: u64,
    missed: u64,
}

/// How much of a connection was read.
#[derive(Clone, Copy, Debug, Default)]
struct ReadProgress {
    /// The number of the next frame.
    next: u64,
    violations: usize,
    has_ended: bool,
}

impl Follower {
    pub(super) fn new(recorder: Recorder) -> Self {
        Self { recorder, positions: HashMap::new(), first: 0, missed: 0 }
    }

    /// Returns the new entries: about `max` at most. If there are none, wait until the follower is
    /// [ready](Self::ready).
    pub fn take(&mut self, max: usize) -> Vec<Entry> {
        let mut entries = Vec::new();
        let mut tapes = self.recorder.tapes();
        // Now and then, drop the `ReadProgress` of connections that the recorder has removed.
        if self.positions.len() > 2 * tapes.len() + 16 {
            let tapes = self.recorder.0.tapes.read();
            self.positions.retain(|id, _| tapes.contains_key(id));
        }
        // Begin with the connection after the one at which the last call reached `max`, so that a busy connection does
        // not keep the others from being read.
        let before = tapes.partition_point(|tape| tape.id() < self.first);
        tapes.rotate_left(before);
        self.first = 0;
        for tape in tapes {
            // Read only up to the current last frame. Later frames wait for the next call, or a connection that never
            // pauses would keep the other connections from being read.
            let last = tape.0.content.lock().ring.last();
            while entries.len() < max {
                let before = entries.len();
                self.read(&tape, (max - before).min(FRAMES_AT_ONCE), &mut entries);
                if entries.len() == before
                    || self.positions.get(&tape.id()).is_some_and(|position| position.next > last)
                {
                    break;
                }
            }
            if entries.len() >= max {
                self.first = tape.id() + 1;
                break;
            }
        }
        Entry::sorted_by_time(entries)
    }

    fn read(&mut self, tape: &Tape, max: usize, entries: &mut Vec<Entry>) {
        let id = tape.id();
        let content = tape.0.content.lock();
        let is_new = !self.positions.contains_key(&id);
        let position = self.positions.entry(id).or_insert(ReadProgress { next: 1, ..ReadProgress::default() });
        if is_new {
            // The `Open` entry describes the connection as it was when it opened, without later counters, topics and
            // end.
            let Connection { opened_at, client, handshake, lacks_headers, .. } = &content.connection;
            let client = *client;
            let handshake = handshake.clone();
            entries.push(Entry::Open(Box::new(Connection {
                id,
                opened_at: *opened_at,
                client,
                handshake,
                lacks_headers: *lacks_headers,
                ..Connection::default()
            })));
        }
        let first = content.ring.forgotten() + 1;
        self.missed += first.saturating_sub(position.next);
        position.next = position.next.max(first);
        let copied: Vec<_> = content.ring.copy(id, position.next, max).collect();
        position.next += copied.len() as u64;

        // Violations and the end are reported only after all frames have been read.
        let has_read_all_frames = position.next > content.ring.last();
        let violations =
            if has_read_all_frames { content.violations[position.violations..].to_vec() } else { Vec::new() };
        position.violations += violations.len();
        let end = if has_read_all_frames && !position.has_ended { content.connection.end.clone() } else { None };
        position.has_ended |= end.is_some();
        drop(content);
        entries.extend(
            copied.into_iter().map(|copied| Entry::Frame(Box::new(self.recorder.0.resources.masked_frame(copied)))),
        );
        let violation = |(at, from, what)| Entry::Violation { connection: id, at, from, what };
        entries.extend(violations.into_iter().map(violation));
        if let Some(end) = end {
            entries.push(Entry::End { connection: id, end });
        }
    }

    /// The number of frames that were removed before they were read.
    #[must_use]
    pub fn missed(&self) -> u64 {
        self.missed
    }

    /// Waits until there are entries to [take](Self::take). Cancel-safe.
    pub async fn ready(&mut self) {
        loop {
            let resources = self.recorder.0.resources.clone();
            let mut news = std::pin::pin!(resources.news.notified());
            news.as_mut().enable();
            // `Relaxed` is enough: `has_news` takes the locks that writers take. So either `has_news` sees a writer's
            // new entry, or that writer sees this flag and wakes the follower.
            resources.is_awaited.store(true, std::sync::atomic::Ordering::Relaxed);
            if self.has_news() {
                return;
            }
            news.await;
        }
    }

    fn has_news(&self) -> bool {
        self.recorder.tapes().iter().any(|tape| {
            let content = tape.0.content.lock();
            self.positions.get(&tape.id()).is_none_or(|position| {
                let has_ended = content.connection.end.is_some();
                position.next <= content.ring.last()
                    || position.violations < content.violations.len()
                    || position.has_ended != has_ended
            })
        })
    }
}
