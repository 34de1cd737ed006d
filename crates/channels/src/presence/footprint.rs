//! Counts presences in the memory of their server. A presence does not store its size, because that would make it
//! larger. This file does no IO.

use wingbeat_transport::hooks::{Newcomer, ServerMemory};

/// The estimated memory of a presence, excluding its topic, key and meta. A presence in a crowded topic takes less.
const PRESENCE_BYTES: usize = 448;

/// Counts the presences of one set, whose metas have the type `M`.
#[derive(Debug)]
pub(super) struct PresenceFootprint<M> {
    pub(super) memory: ServerMemory,
    pub(super) meta_bytes: fn(&M) -> usize,
}

impl<M> PresenceFootprint<M> {
    pub(super) fn has_space(&self) -> bool {
        self.memory.has_space_for(Newcomer::Presence)
    }

    pub(super) fn keep(&self, topic: &str, key: &str, meta: &M) {
        self.memory.keep(self.bytes(topic, key, meta));
    }

    pub(super) fn release(&self, topic: &str, key: &str, meta: &M) {
        self.memory.release(self.bytes(topic, key, meta));
    }

    fn bytes(&self, topic: &str, key: &str, meta: &M) -> usize {
        PRESENCE_BYTES + topic.len() + key.len() + (self.meta_bytes)(meta)
    }
}
