//! Caches the messages that were lately replayed to clients that were away. After a restart, many clients ask for the
//! same messages. They get the same [`Broadcast`], so each message is encoded once, and their connections share its
//! frame. This file does no IO.

use std::collections::HashMap;
use std::sync::Arc;

use wingbeat_phoenix::Topic;

use super::memory::KeptRecord;
use crate::delivery::{Broadcast, BroadcastContext, LogPlace};

/// The most memory for cached messages, in bytes. Beyond it, the cache is cleared.
const MAX_BYTES: usize = 8 << 20;

/// The cache is cleared after the node has received this many new messages without a replay.
const MAX_UNUSED: usize = 1_000;

/// The messages that were lately replayed to clients, kept as [`Broadcast`]s so that each is encoded only once.
#[derive(Debug)]
pub(super) struct ReplayCache {
    context: Arc<BroadcastContext>,
    broadcasts: HashMap<LogPlace, Broadcast>,
    bytes: usize,
    unused_for: usize,
}

impl ReplayCache {
    pub(super) fn new(context: Arc<BroadcastContext>) -> Self {
        Self { context, broadcasts: HashMap::new(), bytes: 0, unused_for: 0 }
    }

    pub(super) fn broadcast(&mut self, topic: &Topic, record: &KeptRecord) -> Broadcast {
        self.unused_for = 0;
        if let Some(known) = self.broadcasts.get(&record.place()) {
            return known.clone();
        }
        if self.bytes > MAX_BYTES {
            self.clear();
        }
        let broadcast = record.to_broadcast(&self.context, topic);
        // The cache also keeps the frame that the replay encodes.
        self.bytes += broadcast.memory_bytes() + broadcast.len();
        self.broadcasts.insert(record.place(), broadcast.clone());
        broadcast
    }

    /// Counts a new message of the log. Clears the cache after [`MAX_UNUSED`] messages without a replay.
    pub(super) fn handle_message(&mut self) {
        self.unused_for = self.unused_for.saturating_add(1);
        if self.unused_for == MAX_UNUSED {
            self.clear();
        }
    }

    fn clear(&mut self) {
        self.broadcasts = HashMap::new();
        self.bytes = 0;
    }
}
