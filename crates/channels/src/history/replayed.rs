//! Caches the messages that were lately replayed to clients that were away. After a restart, many clients ask for the
//! same messages. They get the same [`Broadcast`], so their connections share its frames, also the compressed ones.
//! This file does no IO.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use wingbeat_phoenix::Topic;

use super::memory::KeptRecord;
use crate::delivery::{Broadcast, BroadcastContext, LogPlace};
use crate::maps::shrink;

/// The memory of a message in the two tables of the cache, which may be half empty.
const ENTRY_BYTES: usize = 80;

/// The memory of a message's frames besides their content, roughly.
const FRAMES_OVERHEAD_BYTES: usize = 400;

/// The cache keeps no copy of a message for this many replays. Otherwise it would fill up with private messages, which
/// only the tabs of one user ask for.
const PRIVATE_REPLAYS: u8 = 2;

/// The messages that were lately replayed. Each leaves at its second timeout.
///
/// A full cache takes no more. If it dropped its oldest messages instead, topics whose clients alternate would all
/// displace each other.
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
    /// The number of replays so far.
    Seldom(u8),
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
        let free_bytes = self.context.memory.replay_bytes().saturating_sub(self.bytes);
        match known {
            Some(Replayed::Seldom(count)) if *count < PRIVATE_REPLAYS => *count += 1,
            Some(known) if cached_bytes(&broadcast) <= free_bytes => {
                *known = Replayed::Often(broadcast.clone());
                self.bytes += cached_bytes(&broadcast);
            }
            None if ENTRY_BYTES <= free_bytes => {
                self.messages.insert(record.place(), Replayed::Seldom(1));
                self.order.push_back(record.place());
                self.bytes += ENTRY_BYTES;
            }
            _ => {}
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
        for place in self.order.drain(..self.old_count) {
            self.bytes -= ENTRY_BYTES;
            if let Some(Replayed::Often(broadcast)) = self.messages.remove(&place) {
                self.bytes -= cached_bytes(&broadcast);
            }
        }
        self.old_count = self.order.len();
        self.order.shrink_to_fit();
        shrink(&mut self.messages);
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

    fn replay_often(cache: &mut ReplayCache, offset: u64) -> Broadcast {
        (0..=PRIVATE_REPLAYS).map(|_| replay(cache, offset)).reduce(|_, later| later).unwrap()
    }

    fn is_shared(cache: &mut ReplayCache, earlier: &Broadcast) -> bool {
        let again = replay(cache, earlier.stamp().unwrap().position.place.offset);
        std::ptr::eq(again.payload(), earlier.payload())
    }

    #[test]
    fn messages_that_take_turns_are_shared_as_far_as_the_memory_allows() {
        for (mib, expected) in [(8, 15..25), (80, 150..250), (1024, 1000..1001)] {
            let mut cache = cache(mib);
            let replays = Vec::from_iter((0..3000).map(|number| replay(&mut cache, number % 1000)));
            let shared = replays[2000..].iter().filter(|earlier| is_shared(&mut cache, earlier)).count();
            assert!(expected.contains(&shared), "{shared} messages with {mib} MiB");
        }
    }

    #[test]
    fn the_messages_of_users_with_two_tabs_leave_space_for_a_shared_one() {
        let mut cache = cache(8);
        for number in 0..2000 {
            replay(&mut cache, number / 2);
        }
        let shared = replay_often(&mut cache, 1000);
        assert!(is_shared(&mut cache, &shared));
    }

    #[test]
    fn the_second_timeout_frees_a_message_and_an_empty_cache_needs_no_timer() {
        let mut cache = cache(8);
        let shared = replay_often(&mut cache, 0);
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
