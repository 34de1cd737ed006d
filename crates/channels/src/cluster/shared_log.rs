//! The interface with which a broker keeps the messages of topics with history. Applications can implement it for their
//! own brokers, so a new method needs a default.

use bytes::Bytes;

use super::adapter::{AdapterError, BoxFuture};
use crate::history::{LogBounds, LogCapacity, LogEntry, LogLimits, NewEntry};

/// A log in a broker: every node reads what any node appends, in the same order. It carries the messages of topics with
/// [history](crate::Endpoint::with_history).
///
/// Workers do not call these methods, so they may wait. After an error the caller tries again later, except after
/// [`AdapterError::TooLarge`].
pub trait SharedLog: Send + Sync + 'static {
    /// Appends an entry, unless one with the same `id` was appended within the last two minutes. Returns `Ok` in both
    /// cases. If a node waits for each answer before it appends again, its entries must keep their order.
    ///
    /// # Errors
    /// The broker did not confirm the entry, but may have appended it.
    fn append(&self, id: u64, entry: Bytes) -> BoxFuture<'_, Result<(), AdapterError>>;

    /// Appends the first of `entries`, and as many of the next ones as can share its round trip and its commit. Nodes
    /// call only this method. The default passes the first entry to [`append`](Self::append), and returns `[false]`.
    ///
    /// Returns one value for each entry that the log now has: `true` if it is certain that this call has appended it.
    /// That matters for calls of the HTTP API with the same `Idempotency-Key`, which have the same `id` on all nodes. A
    /// node expects to read such an entry back only after `true`. If the broker then loses the entry before the node
    /// has read it, the node tells its clients of a gap.
    ///
    /// The caller passes the remaining entries again. The broker may already have some of them. But entries with a
    /// [private id](NewEntry::has_private_id) must keep their order, also after a failure.
    ///
    /// # Errors
    /// The broker did not confirm the first entry. The error is [`AdapterError::TooLarge`] if the broker can never
    /// store that entry, and [`AdapterError::BrokerFull`] if it has no space now.
    fn append_many(&self, entries: Vec<NewEntry>) -> BoxFuture<'_, Result<Vec<bool>, AdapterError>> {
        Box::pin(async move {
            let Some(NewEntry { id, entry, .. }) = entries.into_iter().next() else { return Ok(Vec::new()) };
            self.append(id, entry).await?;
            Ok(vec![false])
        })
    }

    /// Drops the entries before the offset `first`, which no node needs any more. Their ids stay known. This should
    /// also work while the broker is full. The default drops nothing, so the log then grows up to its limits.
    ///
    /// Does nothing if the log has no entry at `first`. The log therefore never becomes empty, and a late call spares
    /// a shorter log that has replaced this one.
    ///
    /// # Errors
    /// The broker is unreachable. It may have dropped some of the entries.
    fn trim(&self, first: u64) -> BoxFuture<'_, Result<(), AdapterError>> {
        let _ = first;
        Box::pin(std::future::ready(Ok(())))
    }

    /// How much the broker can store. Nodes choose the [limits](Self::set_limits) of the log to fit, and ask again from
    /// time to time. The default knows no limit.
    ///
    /// # Errors
    /// The broker is unreachable.
    fn capacity(&self) -> BoxFuture<'_, Result<LogCapacity, AdapterError>> {
        Box::pin(std::future::ready(Ok(LogCapacity::default())))
    }

    /// The range of entries that the broker has now.
    ///
    /// # Errors
    /// The broker is unreachable.
    fn bounds(&self) -> BoxFuture<'_, Result<LogBounds, AdapterError>>;

    /// Returns some entries after the offset `after`, oldest first. Waits until there is one, but may return an empty
    /// list after a while.
    ///
    /// # Errors
    /// The connection is lost, or the log was replaced since the last read: entries of the new log must not look like
    /// the next ones of the old. The caller then checks the [bounds](Self::bounds), and reads its newest entry again to
    /// compare it. It also checks the bounds after an empty list.
    fn read(&self, after: u64) -> BoxFuture<'_, Result<Vec<LogEntry>, AdapterError>>;

    /// Replaces the limits with which this node [opened](crate::Adapter::log) the log. Must not block.
    ///
    /// Other nodes may need higher limits than this node. So a node first sets `None`. While the limits are `None`, the
    /// adapter must not make the log drop anything that the limits of other nodes keep. Once the node has read the log,
    /// it sets the limits that all nodes need together. The default ignores the call, so all nodes then need the same
    /// histories. A node also sets `None` while its broadcasts wait for a new copy of a revocation.
    ///
    /// [`LogLimits::keep_from`] can change with each append, so compare only the other fields before you ask the broker.
    fn set_limits(&self, limits: Option<LogLimits>) {
        let _ = limits;
    }
}
