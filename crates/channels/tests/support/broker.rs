//! An adapter whose shared log a test can empty or trim, or make refuse or lose entries. Its `read` reports no error if
//! the log has been replaced.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::watch;
use wingbeat_channels::pubsub::{
    Adapter, AdapterError, BoxFuture, Inbound, LogBounds, LogEntry, LogLimits, SharedLog, TooLarge,
};

/// How long a read waits for an entry.
const READ_TIMEOUT: Duration = Duration::from_millis(50);

#[derive(Clone, Default)]
pub struct Broker(Arc<watch::Sender<State>>);

#[derive(Default)]
pub struct State {
    pub entries: Vec<Bytes>,
    /// How many of the oldest entries the log has dropped.
    pub dropped: u64,
    /// Whether the adapter claims to add messages of its own to the log, as PostgreSQL does.
    pub has_messages_in_log: bool,
    pub is_away: bool,
    pub is_full: bool,
    pub max_entry_bytes: Option<usize>,
    /// Whether a read waits, as on a slow link.
    pub holds_reads: bool,
    /// Whether a flush waits, although the adapter seems connected.
    pub hangs: bool,
    /// The connection is lost during this flush, counted from 1.
    pub lost_in_flush: Option<usize>,
    /// Whether the broker confirms the next entry without storing it.
    pub loses_next: bool,
    /// How many more envelopes the broker accepts outside of the log; `None` for any number.
    pub room: Option<usize>,
    ids: Vec<u64>,
    is_closed: bool,
}

impl Broker {
    pub fn change(&self, change: impl FnOnce(&mut State)) {
        self.0.send_modify(change);
    }

    /// Whether no node refers to this broker any more.
    pub fn is_unused(&self) -> bool {
        Arc::strong_count(&self.0) == 1
    }

    fn check(&self) -> Result<(), AdapterError> {
        match *self.0.borrow() {
            State { is_closed: true, .. } => Err(AdapterError::Closed),
            State { is_away: true, .. } => Err(AdapterError::Engine("no connection".into())),
            _ => Ok(()),
        }
    }
}

impl Adapter for Broker {
    fn node_name(&self) -> &str {
        "one"
    }

    fn start(&self, _: Inbound) -> Result<(), AdapterError> {
        Ok(())
    }

    fn broadcast(&self, topic: &str, _: Bytes) -> Result<(), AdapterError> {
        self.check()?;
        let mut is_full = false;
        // Do not count the envelopes of presence and of node announcements, because a test cannot control when they are
        // sent.
        if !topic.starts_with("phx_presence") && !topic.starts_with("phx_node") {
            self.change(|state| {
                (is_full, state.room) = (state.room == Some(0), state.room.map(|it| it.saturating_sub(1)));
            });
        }
        if is_full { Err(AdapterError::Full) } else { Ok(()) }
    }

    fn direct_broadcast(&self, _: &str, _: &str, _: Bytes) -> Result<(), AdapterError> {
        self.check()
    }

    fn shutdown(&self) {
        self.change(|state| state.is_closed = true);
    }

    fn log(&self, _: LogLimits) -> Option<Arc<dyn SharedLog>> {
        Some(Arc::new(self.clone()))
    }

    fn has_messages_in_log(&self) -> bool {
        self.0.borrow().has_messages_in_log
    }

    fn is_connected(&self) -> bool {
        self.check().is_ok()
    }

    fn flush(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            drop(self.0.subscribe().wait_for(|state| !state.hangs).await);
            self.change(|state| {
                state.is_away |= state.lost_in_flush == Some(1);
                state.lost_in_flush = state.lost_in_flush.and_then(|left| left.checked_sub(1));
            });
        })
    }
}

impl SharedLog for Broker {
    fn append(&self, id: u64, entry: Bytes) -> BoxFuture<'_, Result<(), AdapterError>> {
        Box::pin(async move {
            self.check()?;
            TooLarge::check("an entry", entry.len(), self.0.borrow().max_entry_bytes.unwrap_or(usize::MAX))?;
            if self.0.borrow().is_full {
                return Err(AdapterError::Engine("out of memory".into()));
            }
            self.change(|state| {
                if !std::mem::take(&mut state.loses_next) && !state.ids.contains(&id) {
                    state.ids.push(id);
                    state.entries.push(entry);
                }
            });
            Ok(())
        })
    }

    fn bounds(&self) -> BoxFuture<'_, Result<LogBounds, AdapterError>> {
        Box::pin(async move {
            self.check()?;
            let state = self.0.borrow();
            Ok(LogBounds { first: state.dropped + 1, last: state.entries.len() as u64 })
        })
    }

    fn read(&self, after: u64) -> BoxFuture<'_, Result<Vec<LogEntry>, AdapterError>> {
        Box::pin(async move {
            let mut changes = self.0.subscribe();
            let has_more = changes.wait_for(|state| state.entries.len() as u64 > after);
            drop(tokio::time::timeout(READ_TIMEOUT, has_more).await);
            drop(changes.wait_for(|state| !state.holds_reads).await);
            self.check()?;
            let state = self.0.borrow();
            let entries = (1..).zip(state.entries.clone()).skip(after.max(state.dropped) as usize);
            Ok(entries.map(|(offset, entry)| LogEntry { offset, entry }).collect())
        })
    }
}
