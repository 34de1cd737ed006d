//! The shared log of a node that subscribes by topic: each append waits for the node's earlier subscriptions.
//!
//! A broadcast to a topic with history may be a request whose answer comes in a topic without history. If the request
//! overtook the subscription to that second topic, the answer would be lost.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use wingbeat_channels::pubsub::{
    AdapterError, BoxFuture, LogBounds, LogCapacity, LogEntry, LogLimits, NewEntry, SharedLog,
};

use crate::subscriptions::Subscriptions;

/// A wrapper of a shared log that delays each append until the broker has the node's earlier subscriptions. It must
/// forward every method of `SharedLog`, also those with a default.
pub(crate) struct OrderedLog {
    pub(crate) log: Arc<dyn SharedLog>,
    pub(crate) subscriptions: Arc<Subscriptions>,
}

impl SharedLog for OrderedLog {
    fn append(&self, id: u64, entry: Bytes) -> BoxFuture<'_, Result<(), AdapterError>> {
        Box::pin(async move { self.append_many(vec![NewEntry::new(id, entry)]).await.map(drop) })
    }

    fn append_many(&self, entries: Vec<NewEntry>) -> BoxFuture<'_, Result<Vec<bool>, AdapterError>> {
        Box::pin(async move {
            self.subscriptions.wait_for_unawaited().await;
            self.log.append_many(entries).await
        })
    }

    fn trim(&self, first: u64) -> BoxFuture<'_, Result<(), AdapterError>> {
        self.log.trim(first)
    }

    fn capacity(&self) -> BoxFuture<'_, Result<LogCapacity, AdapterError>> {
        self.log.capacity()
    }

    fn bounds(&self) -> BoxFuture<'_, Result<LogBounds, AdapterError>> {
        self.log.bounds()
    }

    fn read(&self, after: u64) -> BoxFuture<'_, Result<Vec<LogEntry>, AdapterError>> {
        self.log.read(after)
    }

    fn set_limits(&self, limits: Option<LogLimits>) {
        self.log.set_limits(limits);
    }

    fn max_election_time(&self) -> Duration {
        self.log.max_election_time()
    }
}
