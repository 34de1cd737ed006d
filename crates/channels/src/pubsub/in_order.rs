//! Delivers broadcasts in the order in which they were made, even if different threads make them. A worker runs its own
//! jobs ahead of its inbox, so each job first delivers the earlier broadcasts whose jobs still wait there.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use wingbeat_transport::{SendError, Workers};

use super::broadcast::Broadcast;
use super::fastlane;

/// A queue for each worker. The limit of the worker's inbox also limits its queue.
#[derive(Default)]
pub(super) struct InOrder(OnceLock<Box<[Arc<Queue>]>>);

#[derive(Default)]
struct Queue(Mutex<Numbered>);

#[derive(Default)]
struct Numbered {
    last: u64,
    broadcasts: VecDeque<(u64, Broadcast)>,
}

impl InOrder {
    /// Tries all workers, and then returns the first error.
    pub(super) fn deliver(&self, broadcast: &Broadcast, workers: &Workers) -> Result<(), SendError> {
        let queues = self.0.get_or_init(|| workers.ids().map(|_| Arc::default()).collect());
        let post = |(worker, queue): (_, &Arc<Queue>)| {
            let (number, waiting) = (queue.push(broadcast.clone()), queue.clone());
            let posted = workers.run(worker, move |turn| {
                while let Some(broadcast) = waiting.take_up_to(number) {
                    fastlane::deliver(&broadcast, turn);
                }
            });
            posted.inspect_err(|_| queue.remove(number))
        };
        workers.ids().zip(queues).map(post).fold(Ok(()), Result::and)
    }
}

impl Queue {
    fn lock(&self) -> MutexGuard<'_, Numbered> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a broadcast, and returns its number.
    fn push(&self, broadcast: Broadcast) -> u64 {
        let Numbered { last, broadcasts } = &mut *self.lock();
        *last += 1;
        broadcasts.push_back((*last, broadcast));
        *last
    }

    /// The oldest broadcast, unless it is newer than `number`.
    fn take_up_to(&self, number: u64) -> Option<Broadcast> {
        let broadcasts = &mut self.lock().broadcasts;
        broadcasts.front().filter(|(oldest, _)| *oldest <= number)?;
        broadcasts.pop_front().map(|(_, broadcast)| broadcast)
    }

    fn remove(&self, number: u64) {
        let broadcasts = &mut self.lock().broadcasts;
        if let Ok(place) = broadcasts.binary_search_by_key(&number, |(number, _)| *number) {
            broadcasts.remove(place);
        }
    }
}
