//! The interface with which a broker keeps the messages of topics with history. Applications can implement it for their
//! own brokers, so a new method needs a default.

use bytes::Bytes;

use super::adapter::{AdapterError, BoxFuture};
use crate::history::{LogBounds, LogEntry, LogLimits};

/// A log in a broker: every node reads what any node appends, in the same order. It carries the messages of topics with
/// [history](crate::Endpoint::with_history).
///
/// Workers do not call these methods, so they may wait. An error means that the broker is unreachable: the caller tries
/// again later.
pub trait SharedLog: Send + Sync + 'static {
    /// Appends an entry, unless one with the same `id` was appended within the last two minutes. Returns `Ok` in both
    /// cases. If a node waits for each answer before it appends again, its entries must keep their order.
    ///
    /// # Errors
    /// The broker did not confirm the entry, but may have appended it.
    fn append(&self, id: u64, entry: Bytes) -> BoxFuture<'_, Result<(), AdapterError>>;

    /// As [`append`](Self::append), and returns `true` if it is certain that this call has appended the entry. The
    /// default returns `false`.
    ///
    /// The result matters for calls of the HTTP API with the same `Idempotency-Key`, which have the same `id` on all
    /// nodes. A node expects to read such an entry back only if this method has returned `true`. If the broker then
    /// loses the entry before the node has read it, the node tells its clients of a gap.
    ///
    /// # Errors
    /// As [`append`](Self::append).
    fn append_new(&self, id: u64, entry: Bytes) -> BoxFuture<'_, Result<bool, AdapterError>> {
        Box::pin(async move { self.append(id, entry).await.map(|()| false) })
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
    /// histories.
    fn set_limits(&self, limits: Option<LogLimits>) {
        let _ = limits;
    }
}
