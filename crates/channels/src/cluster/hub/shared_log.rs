//! The shared log of a [`Hub`](super::Hub), in memory. Tests use it in place of a broker, so it must keep all rules of
//! [`SharedLog`].

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::cluster::{AdapterError, BoxFuture, LogBounds, LogEntry, LogLimits, NewEntry, SharedLog};

/// How long the log remembers the id of an entry, to ignore a retry with the same id, as [`SharedLog::append`]
/// requires.
const KNOWN_FOR: Duration = Duration::from_mins(2);

/// The entries of all nodes.
#[derive(Debug, Default)]
pub(super) struct HubEntries {
    kept: Mutex<HubLogState>,
    appended: Notify,
}

#[derive(Debug, Default)]
struct HubLogState {
    entries: VecDeque<Bytes>,
    /// The size of the entries.
    bytes: usize,
    /// The ids of the latest entries.
    ids: HashSet<u64>,
    /// The contents of `ids`, each with the time when its entry was appended, oldest first.
    known: VecDeque<(Instant, u64)>,
    /// The offset of the newest entry.
    last: u64,
}

impl HubLogState {
    /// Appends an entry, unless its id is known. Returns whether it has appended the entry.
    fn append(&mut self, id: u64, entry: Bytes, now: Instant) -> bool {
        while let Some((_, oldest)) = self.known.pop_front_if(|(since, _)| now.duration_since(*since) > KNOWN_FOR) {
            self.ids.remove(&oldest);
        }
        if !self.ids.insert(id) {
            return false;
        }
        self.known.push_back((now, id));
        self.last += 1;
        self.bytes += entry.len();
        self.entries.push_back(entry);
        true
    }

    /// Drops the oldest entries beyond `max_bytes`. The newest always stays.
    fn shrink_to(&mut self, max_bytes: usize) {
        while self.bytes > max_bytes && self.entries.len() > 1 {
            self.drop_oldest();
        }
    }

    fn drop_oldest(&mut self) {
        self.bytes -= self.entries.pop_front().map_or(0, |entry| entry.len());
    }

    fn first(&self) -> u64 {
        self.last + 1 - self.entries.len() as u64
    }
}

/// The log as one node sees it.
pub(super) struct HubLog {
    pub(super) entries: Arc<HubEntries>,
    /// Whether the node is connected to the hub.
    pub(super) is_connected: Arc<AtomicBool>,
    pub(super) max_bytes: AtomicUsize,
}

impl HubEntries {
    /// Wakes all readers: there is a new entry, or a node was shut down.
    pub(super) fn wake(&self) {
        self.appended.notify_waiters();
    }

    /// The kept entries whose offset is greater than `after`.
    fn after(&self, after: u64) -> Vec<LogEntry> {
        let kept = self.kept.lock();
        let first = kept.first();
        let skipped = (after + 1).saturating_sub(first) as usize;
        (first + skipped as u64..)
            .zip(kept.entries.range(skipped.min(kept.entries.len())..))
            .map(|(offset, entry)| LogEntry { offset, entry: entry.clone() })
            .collect()
    }
}

impl HubLog {
    fn check_connected(&self) -> Result<(), AdapterError> {
        if self.is_connected.load(Ordering::Acquire) { Ok(()) } else { Err(AdapterError::Closed) }
    }
}

impl SharedLog for HubLog {
    fn append(&self, id: u64, entry: Bytes) -> BoxFuture<'_, Result<(), AdapterError>> {
        Box::pin(async move { self.append_many(vec![NewEntry::new(id, entry)]).await.map(drop) })
    }

    fn append_many(&self, entries: Vec<NewEntry>) -> BoxFuture<'_, Result<Vec<bool>, AdapterError>> {
        Box::pin(async move {
            self.check_connected()?;
            let mut kept = self.entries.kept.lock();
            let are_new = entries.into_iter().map(|new| kept.append(new.id, new.entry, Instant::now())).collect();
            kept.shrink_to(self.max_bytes.load(Ordering::Relaxed));
            drop(kept);
            self.entries.wake();
            Ok(are_new)
        })
    }

    fn trim(&self, first: u64) -> BoxFuture<'_, Result<(), AdapterError>> {
        Box::pin(async move {
            self.check_connected()?;
            let mut kept = self.entries.kept.lock();
            // A trim beyond the newest entry drops nothing.
            while kept.first() < first && first <= kept.last {
                kept.drop_oldest();
            }
            Ok(())
        })
    }

    fn bounds(&self) -> BoxFuture<'_, Result<LogBounds, AdapterError>> {
        Box::pin(async move {
            self.check_connected()?;
            let kept = self.entries.kept.lock();
            Ok(LogBounds { first: kept.first(), last: kept.last })
        })
    }

    fn read(&self, after: u64) -> BoxFuture<'_, Result<Vec<LogEntry>, AdapterError>> {
        Box::pin(async move {
            loop {
                // Create the future before reading the entries, so that it also completes for an entry that is appended
                // right after the read.
                let appended = self.entries.appended.notified();
                self.check_connected()?;
                let entries = self.entries.after(after);
                if !entries.is_empty() {
                    return Ok(entries);
                }
                appended.await;
            }
        })
    }

    fn set_limits(&self, limits: Option<LogLimits>) {
        self.max_bytes.store(limits.map_or(usize::MAX, |limits| limits.max_bytes), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_known_for_two_minutes_and_then_forgotten() {
        let (mut kept, start) = (HubLogState::default(), Instant::now());
        let mut append = |id, after| {
            kept.append(id, Bytes::new(), start + after);
            (kept.last, kept.ids.len(), kept.known.len())
        };
        assert_eq!(append(1, Duration::ZERO), (1, 1, 1));
        assert_eq!(append(2, KNOWN_FOR), (2, 2, 2));
        assert_eq!(append(1, KNOWN_FOR), (2, 2, 2), "a retry");
        assert_eq!(append(3, KNOWN_FOR + Duration::from_millis(1)), (3, 2, 2));
    }
}
