//! Caches the messages that were lately replayed to clients that were away. After a restart, many clients ask for the
//! same messages. They get the same [`Broadcast`], so their connections share its frames, also the compressed ones.
//! This file does no IO.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use wingbeat_phoenix::Topic;

use super::memory::KeptRecord;
use crate::delivery::{Broadcast, BroadcastContext, LogPlace, shrink};

/// The memory of a message in the two tables of the cache, which may be half empty.
const ENTRY_BYTES: usize = 80;

/// The memory of a message's frames besides their content, roughly.
const FRAMES_OVERHEAD_BYTES: usize = 400;

/// The messages that were lately replayed. The oldest leave when the cache is full, and each at its second timeout.
#[derive(Debug)]
pub(crate) struct ReplayCache {
    context: Arc<BroadcastContext>,
    messages: HashMap<LogPlace, Replayed>,
    /// The keys of `messages`, in the order of their first replay.
    order: VecDeque<LogPlace>,
    /// How many of them were there at the last timeout.
    old_count: usize,
    bytes: usize,
    has_timer: bool,
}

#[derive(Debug)]
enum Replayed {
    /// The cache keeps no copy yet. Otherwise private messages, which nobody asks for again, would fill it.
    Once,
    Often(Broadcast),
}

impl ReplayCache {
    pub(super) fn new(context: Arc<BroadcastContext>) -> Self {
        Self { context, messages: HashMap::new(), order: VecDeque::new(), old_count: 0, bytes: 0, has_timer: false }
    }

    /// The broadcast for a replay of `record`.
    pub(super) fn broadcast(&mut self, topic: &Topic, record: &KeptRecord) -> Broadcast {
        let known = self.messages.get_mut(&record.place());
        if let Some(Replayed::Often(broadcast)) = known {
            return broadcast.clone();
        }
        let broadcast = record.to_broadcast(&self.context, topic);
        if let Some(known) = known {
            *known = Replayed::Often(broadcast.clone());
            self.bytes += cached_bytes(&broadcast);
        } else {
            self.messages.insert(record.place(), Replayed::Once);
            self.order.push_back(record.place());
            self.bytes += ENTRY_BYTES;
        }
        while self.bytes > self.context.memory.replay_bytes() {
            self.drop_oldest();
        }
        broadcast
    }

    /// Whether the caller must start a timer that calls [`handle_timeout`](Self::handle_timeout). Call this after each
    /// replay and each timeout.
    pub(crate) fn take_timer(&mut self) -> bool {
        !self.order.is_empty() && !std::mem::replace(&mut self.has_timer, true)
    }

    /// Drops the messages that were already there at the last timeout.
    pub(crate) fn handle_timeout(&mut self) {
        self.has_timer = false;
        while self.old_count > 0 {
            self.drop_oldest();
        }
        self.old_count = self.order.len();
        self.order.shrink_to_fit();
        shrink(&mut self.messages);
    }

    fn drop_oldest(&mut self) {
        let place = self.order.pop_front().expect("only messages are counted");
        self.old_count = self.old_count.saturating_sub(1);
        self.bytes -= ENTRY_BYTES;
        if let Some(Replayed::Often(broadcast)) = self.messages.remove(&place) {
            self.bytes -= cached_bytes(&broadcast);
        }
    }
}

/// The memory of a broadcast with its frame, and with a compressed frame of half that size.
fn cached_bytes(broadcast: &Broadcast) -> usize {
    broadcast.memory_bytes() + broadcast.len() * 3 / 2 + FRAMES_OVERHEAD_BYTES
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use wingbeat_phoenix::PayloadRef;
    use wingbeat_transport::hooks::ServerMemory;

    use super::*;
    use crate::delivery::{Position, Stamp};

    /// The cache of a server with this much memory.
    fn cache(mib: usize) -> ReplayCache {
        ReplayCache::new(Arc::new(BroadcastContext { memory: ServerMemory::new(mib << 20), ..Default::default() }))
    }

    fn replay(cache: &mut ReplayCache, offset: u64) -> Broadcast {
        let position = Position { mark: 0, place: LogPlace { offset, index: 0 } };
        let stamp = Stamp { position, author: None, sent_at: SystemTime::UNIX_EPOCH };
        cache.broadcast(&"doc:1".into(), &KeptRecord::from_parts("edit", PayloadRef::Binary(&[7; 20_000]), None, stamp))
    }

    fn replay_twice(cache: &mut ReplayCache, offset: u64) -> Broadcast {
        replay(cache, offset);
        replay(cache, offset)
    }

    fn is_shared(cache: &mut ReplayCache, earlier: &Broadcast) -> bool {
        let again = replay(cache, earlier.stamp().unwrap().position.place.offset);
        std::ptr::eq(again.payload(), earlier.payload())
    }

    #[test]
    fn a_full_cache_drops_only_its_oldest_messages_and_more_memory_keeps_more() {
        for (mib, expected) in [(8, 15..25), (80, 150..250), (1024, 1000..1001)] {
            let mut cache = cache(mib);
            let all = Vec::from_iter((0..1000).map(|offset| replay_twice(&mut cache, offset)));
            let kept = all.iter().rev().take_while(|earlier| is_shared(&mut cache, earlier)).count();
            assert!(expected.contains(&kept), "{kept} messages with {mib} MiB");
        }
    }

    #[test]
    fn private_messages_do_not_displace_a_shared_one() {
        let mut cache = cache(8);
        let shared = replay_twice(&mut cache, 0);
        for offset in 1..1000 {
            replay(&mut cache, offset);
        }
        assert!(is_shared(&mut cache, &shared));
    }

    #[test]
    fn the_second_timeout_frees_a_message_and_an_empty_cache_needs_no_timer() {
        let mut cache = cache(8);
        let shared = replay_twice(&mut cache, 0);
        for _ in 0..2 {
            assert!(is_shared(&mut cache, &shared));
            assert!(cache.take_timer());
            assert!(!cache.take_timer());
            cache.handle_timeout();
        }
        assert_eq!(cache.bytes, 0);
        assert!(!cache.take_timer());
    }
}
