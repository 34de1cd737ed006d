//! Keeps the output that waits in a worker within its budget, by ending the readers that are furthest behind.
//!
//! A *reader* is a client for which output waits: a connection whose socket accepts no more data, or a long-poll
//! session. Its *arrears* say how much output waits, and for how long it has read nothing. `ReaderRank` turns the arrears
//! into the order in which readers are ended.

use std::collections::BinaryHeap;
use std::sync::Weak;
use std::time::{Duration, Instant};

use crate::budget::output::{Arrears, KeepsOutput};
use crate::clock;
use crate::connection::deadlines::duration;
use crate::worker::turn::Turn;

/// A client that has read nothing for this long has stopped. The server sees a slow client's progress only in steps, so
/// a shorter silence means nothing.
const MAX_SILENCE: Duration = Duration::from_secs(5);

/// The order in which readers are ended: the greatest rank goes first. The fields are compared in their order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ReaderRank {
    /// How long the reader has read nothing; zero below `MAX_SILENCE`.
    stopped: Duration,
    /// The reader has read nothing since it fell behind. This field and the next end new downloads before begun ones,
    /// so that clients that retry do not evict each other.
    is_new: bool,
    /// The bytes that the reader has yet to read, but at most its part of the budget.
    bytes: usize,
    reader: SlowReader,
}

impl ReaderRank {
    /// Ranks a reader. Returns `None` if the reader is spared, because it takes less than `costly_bytes` of the budget.
    fn new(reader: SlowReader, arrears: &Arrears, costly_bytes: usize) -> Option<Self> {
        if arrears.charged_bytes < costly_bytes {
            return None;
        }
        Some(Self {
            stopped: if arrears.silence >= MAX_SILENCE { arrears.silence } else { Duration::ZERO },
            is_new: !arrears.has_read,
            bytes: arrears.bytes.min(arrears.charged_bytes),
            reader,
        })
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum SlowReader {
    /// `is_probed` says that a write was just tried, to see whether the peer has read more.
    Connection { index: u32, is_probed: bool },
    /// A long-poll session, by its index in the list that `end_furthest_behind` makes.
    Session(usize),
}

impl Turn {
    /// Drops slow connections if the queued output exceeds the worker's budget. Call this after writes, because a write
    /// stores the output that the socket has not accepted.
    #[inline]
    pub(crate) fn keep_budget(&mut self) {
        if self.state.store.used_bytes() > self.state.output_budget.min_bytes {
            self.check_budget();
        }
    }

    #[cold]
    fn check_budget(&mut self) {
        let max_bytes = self.state.output_budget.max_bytes();
        if self.counted_bytes() > max_bytes {
            // Free more than is needed, so that the next write does not have to rank the readers again.
            self.end_furthest_behind(max_bytes / 8 * 7);
        }
    }

    /// The memory for output that counts against the budget.
    fn counted_bytes(&self) -> usize {
        self.state.store.used_bytes().saturating_sub(self.state.store.ledger.exempt_bytes())
    }

    /// Cleans up the list of connections whose socket has refused data: removes duplicates, and connections that are
    /// gone or whose socket accepts data again.
    pub(crate) fn prune_stalled(&mut self) {
        let stalled = &mut self.state.stalled;
        let slots = &self.slots;
        stalled.sort_unstable();
        stalled.dedup();
        stalled.retain(|index| slots.get(*index as usize).is_some_and(|slot| slot.connection.output.is_blocked));
    }

    /// Ends connections and long-poll sessions until the output takes at most `goal_bytes`. The connections get no
    /// Close, which would have to wait behind their output.
    ///
    /// The last reader that takes much memory is never ended, because its own limits allow one message of any size.
    fn end_furthest_behind(&mut self, goal_bytes: usize) {
        self.prune_stalled();
        self.state.store.forget_cork();

        let now = clock::now();
        let sessions: Vec<_> = self.state.store.ledger.sessions.lock().iter().map(|(_, weak)| weak.clone()).collect();
        let readers = self.slow_readers(&sessions, now);

        // Spare the readers whose end would free little, such as the many who share one broadcast. Together they hold at
        // most a quarter of the budget.
        let costly_bytes = goal_bytes / 4 / readers.len().max(1);
        let mut ranking: BinaryHeap<_> = readers
            .into_iter()
            .filter_map(|(reader, arrears)| ReaderRank::new(reader, &arrears, costly_bytes))
            .collect();

        // End the readers, the one with the greatest rank first.
        while ranking.len() > 1
            && self.counted_bytes() > goal_bytes
            && let Some(ReaderRank { reader, .. }) = ranking.pop()
        {
            match reader {
                SlowReader::Session(index) => {
                    if let Some(session) = sessions[index].upgrade() {
                        session.end_for_output();
                    }
                }
                SlowReader::Connection { index, is_probed } => {
                    let Some(mut connection) = self.connection(index) else { continue };
                    // Try a write first: the operating system reports a slow reader's progress only after many seconds.
                    let has_read_more = !is_probed && connection.probe_progress();
                    if !has_read_more {
                        connection.give_up_for_output();
                    } else if let Some(new_rank) = self.rank_after_probe(index, costly_bytes) {
                        ranking.push(new_rank);
                    }
                }
            }
        }
    }

    /// All readers for which output waits, each with how far it is behind.
    #[inline]
    fn slow_readers(&self, sessions: &[Weak<dyn KeepsOutput>], now: Instant) -> Vec<(SlowReader, Arrears)> {
        let mut readers = Vec::new();
        for &index in &self.state.stalled {
            if let Some(arrears) = self.arrears_of_connection(index) {
                readers.push((SlowReader::Connection { index, is_probed: false }, arrears));
            }
        }
        for (index, session) in sessions.iter().enumerate() {
            if let Some(arrears) = session.upgrade().and_then(|session| session.arrears(now)) {
                readers.push((SlowReader::Session(index), arrears));
            }
        }
        readers
    }

    /// Ranks a connection again, because a write has shown that its peer has read more. It gets this chance only once.
    #[inline]
    fn rank_after_probe(&self, index: u32, costly_bytes: usize) -> Option<ReaderRank> {
        let arrears = self.arrears_of_connection(index)?;
        ReaderRank::new(SlowReader::Connection { index, is_probed: true }, &arrears, costly_bytes)
    }

    /// How far a connection is behind; `None` if its socket has refused none of its queued output.
    #[inline]
    fn arrears_of_connection(&self, index: u32) -> Option<Arrears> {
        let output = &self.slots[index as usize].connection.output;
        let silence = duration(self.state.deadlines.now.saturating_sub(output.progressed_at()?));
        let has_read = output.progressed_at() != output.blocked_at();
        Some(Arrears { silence, has_read, bytes: output.held(), charged_bytes: output.charged_bytes() })
    }
}
