//! Keeps a node from delivering a call of the HTTP API twice, if the backend has retried it on another node.
//!
//! A call with an idempotency key has an id, which is a hash of the key and the messages. The id travels in the call's
//! [bundle](super::bundle). Each node that gets the call sends that bundle, because it cannot know which nodes an
//! earlier attempt has reached. Each node delivers only the first bundle with an id.

use std::time::Instant;

use parking_lot::Mutex;
use wingbeat_base::warn_throttled;

use super::recent::{RecentHashes, held_at_rate};

/// How many calls a node can deliver in each second, and still remember each for the whole time. Their ids then take
/// about 50 MiB.
const MAX_CALLS_PER_SECOND: usize = 30_000;

/// The ids of the calls that this node has delivered lately.
pub(crate) struct DeliveredCalls {
    ids: Mutex<RecentHashes<()>>,
    max_ids: usize,
}

impl DeliveredCalls {
    /// Returns whether the node must deliver the messages of the call with this `id`, and counts them as delivered. A
    /// call without an id is always delivered.
    pub(crate) fn admit(&self, id: Option<u64>) -> bool {
        id.is_none_or(|id| self.admit_at(id, Instant::now()))
    }

    fn admit_at(&self, id: u64, now: Instant) -> bool {
        let mut ids = self.ids.lock();
        if ids.find(id, now).is_some() {
            return false;
        }
        // The sender has its response already, so the node cannot reject the call. Most retries come within seconds,
        // so forgetting the oldest ids does the least harm.
        if ids.len() >= self.max_ids {
            ids.forget_oldest();
            warn_throttled!(
                max_calls_per_second = MAX_CALLS_PER_SECOND,
                "the cluster gets more API calls with an Idempotency-Key than this node can remember for two minutes, \
                 so a late retry may be delivered twice: send the messages in batches"
            );
        }
        ids.insert(id, (), now);
        true
    }
}

impl Default for DeliveredCalls {
    fn default() -> Self {
        Self { ids: Mutex::default(), max_ids: held_at_rate(MAX_CALLS_PER_SECOND) }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use wingbeat_base::SeededRandom;

    use super::*;

    /// The limit is 10 calls a second here.
    #[test]
    fn beyond_its_limit_a_node_delivers_every_new_call_and_remembers_the_latest() {
        for (per_second, remembered_seconds) in [(10, 119), (15, 60), (30, 29), (1_000, 0)] {
            let calls = DeliveredCalls { max_ids: held_at_rate(10), ..DeliveredCalls::default() };
            let (start, mut random, mut ids) = (Instant::now(), SeededRandom::new(1), Vec::new());
            for step in 0..5_000 {
                let now = start + Duration::from_secs(step as u64) / per_second;
                ids.push(random.next_u64());
                assert!(calls.admit_at(ids[step], now));
                assert!(!calls.admit_at(ids[step.saturating_sub(remembered_seconds * per_second as usize)], now));
                assert!(calls.ids.lock().len() <= calls.max_ids);
            }
        }
    }
}
