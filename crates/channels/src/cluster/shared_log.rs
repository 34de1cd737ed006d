//! The interface with which a broker keeps the messages of topics with history. Applications can implement it for their
//! own brokers, so a new method needs a default.

use std::time::Duration;

use bytes::Bytes;

use super::adapter::{AdapterError, BoxFuture};
use crate::history::{LogBounds, LogCapacity, LogEntry, LogLimits, NewEntry};

/// A log, stored in the broker, that carries the messages of topics with [history](crate::Endpoint::with_history). Any
/// node can append entries, and every node reads them in the same order.
///
/// Workers never call these methods, so it's fine for them to wait. The caller retries after any error except
/// [`AdapterError::TooLarge`].
pub trait SharedLog: Send + Sync + 'static {
    /// Appends an entry, unless an entry with the same `id` was appended in the last two minutes. Returns `Ok` in
    /// either case.
    ///
    /// If a node waits for each call to finish before making the next, its entries must stay in order.
    ///
    /// # Errors
    /// Returns an error if the broker didn't confirm the entry. The broker may have appended it anyway.
    fn append(&self, id: u64, entry: Bytes) -> BoxFuture<'_, Result<(), AdapterError>>;

    /// Appends the first of `entries`, plus as many of the following ones as fit in the same round trip and commit.
    ///
    /// This is the only method that nodes call to append. The default passes the first entry to
    /// [`append`](Self::append) and returns `[false]`.
    ///
    /// The caller passes the remaining entries to a later call, and the broker may already have some of them by then.
    /// Entries with a [private ID](NewEntry::has_private_id) must stay in order, even after a failure.
    ///
    /// # Return value
    /// Returns one value for each entry that's now in the log. The value is `true` if this call is certain to have
    /// appended the entry, as opposed to finding a duplicate.
    ///
    /// The difference matters for HTTP API requests with the same `Idempotency-Key`, which have the same `id` on all
    /// nodes. A node expects to read such an entry back only if the value was `true`. If the broker then loses the
    /// entry before the node has read it, the node reports a gap to its clients.
    ///
    /// # Errors
    /// Returns an error if the broker didn't confirm the first entry. The error is [`AdapterError::TooLarge`] if the
    /// broker can never store that entry, or [`AdapterError::BrokerFull`] if it's currently out of space.
    fn append_many(&self, entries: Vec<NewEntry>) -> BoxFuture<'_, Result<Vec<bool>, AdapterError>> {
        Box::pin(async move {
            let Some(NewEntry { id, entry, .. }) = entries.into_iter().next() else { return Ok(Vec::new()) };
            self.append(id, entry).await?;
            Ok(vec![false])
        })
    }

    /// Drops the entries before the offset `first`, because no node needs them anymore. The default drops nothing, so
    /// the log grows until it reaches its limits.
    ///
    /// The broker must still recognize the IDs of the dropped entries. Trimming should work even while the broker is
    /// full.
    ///
    /// If the log has no entry at `first`, this method must do nothing. That way, the log never becomes empty, and a
    /// delayed call can't damage a shorter log that has replaced this one.
    ///
    /// # Errors
    /// Returns an error if the broker is unreachable. It may have dropped some of the entries.
    fn trim(&self, first: u64) -> BoxFuture<'_, Result<(), AdapterError>> {
        let _ = first;
        Box::pin(std::future::ready(Ok(())))
    }

    /// Returns how much the broker can store. The default reports no limit.
    ///
    /// Nodes call this method periodically and choose the log's [limits](Self::set_limits) to fit.
    ///
    /// # Errors
    /// Returns an error if the broker is unreachable.
    fn capacity(&self) -> BoxFuture<'_, Result<LogCapacity, AdapterError>> {
        Box::pin(std::future::ready(Ok(LogCapacity::default())))
    }

    /// Returns the range of entries that the broker currently stores.
    ///
    /// # Errors
    /// Returns an error if the broker is unreachable.
    fn bounds(&self) -> BoxFuture<'_, Result<LogBounds, AdapterError>>;

    /// Returns a batch of entries after the offset `after`, oldest first.
    ///
    /// This method waits until an entry is available, but may return an empty list after a while. The caller then
    /// checks the [bounds](Self::bounds).
    ///
    /// # Errors
    /// Returns an error if the connection is lost. It must also return an error if the log has been replaced since the
    /// last read, so that the new log's entries aren't mistaken for a continuation of the old one. After an error, the
    /// caller checks the bounds and rereads its newest entry to compare it.
    fn read(&self, after: u64) -> BoxFuture<'_, Result<Vec<LogEntry>, AdapterError>>;

    /// Replaces the limits that this node [opened](crate::Adapter::log) the log with. This method must not block. The
    /// default ignores the call, in which case all nodes must have the same histories.
    ///
    /// Other nodes may need higher limits than this one, so a node starts by passing `None`. While the limits are
    /// `None`, the adapter must not make the log drop anything that other nodes' limits would keep. Once the node has
    /// read the log, it passes limits that are high enough for all nodes. A node also passes `None` while its
    /// broadcasts are waiting for a new copy of a revocation.
    ///
    /// [`LogLimits::keep_from`] can change with every append, so contact the broker only if one of the other fields has
    /// changed.
    fn set_limits(&self, limits: Option<LogLimits>) {
        let _ = limits;
    }

    /// Returns how long the other methods may keep failing while the adapter is connected and the broker's servers
    /// elect a leader. Default: zero, for a broker without elections.
    ///
    /// Requests to the HTTP API wait for the log until it has been failing for this long, and for at least a second.
    /// After that, the API returns 503. [`AdapterError::BrokerFull`] never counts as an election.
    fn max_election_time(&self) -> Duration {
        Duration::ZERO
    }
}
