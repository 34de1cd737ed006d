//! The items that each worker has not delivered yet, in the order of the log. This file does no IO.
//!
//! A worker with an empty queue gets only the messages of its topics. It learns how far the log has advanced meanwhile
//! from its next item, or by calling [`FeedQueues::passed`]. A worker whose queue is not empty has to run anyway, and
//! gets all messages. So the messages that a worker has skipped always come before its queue, and a client that joins
//! can get each message either from a replay or from the queue.

use std::collections::VecDeque;
use std::sync::Arc;

use wingbeat_phoenix::Topic;
use wingbeat_transport::hooks::QueueAccount;

use crate::delivery::{Broadcast, Position, WorkerSet};

/// The number of items that may wait for one worker. Beyond it, or beyond the memory for the queues, a node stops
/// reading the shared log. A node without a shared log refuses the broadcast, and no client gets it.
const MAX_ITEMS: usize = 1 << 20;

/// For each worker, the queue of the messages and gaps of histories that it has not delivered yet; see the
/// [module](self).
#[derive(Debug)]
pub(super) struct FeedQueues {
    by_worker: Box<[FeedQueue]>,
    /// The indexes of the queues that are not empty.
    busy: Vec<usize>,
    /// The position after the newest queued item; `None` before the first item, and after a [`FeedItem::Pause`].
    last: Option<Position>,
    /// The serial number of the item that was queued last.
    newest: Serial,
    /// Counts only the largest queue. The other queues hold its newest messages, and share their memory.
    account: QueueAccount,
}

/// The serial number of a message or another item in the workers' queues, counted over all workers. Unlike a position,
/// it keeps growing when the log is replaced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Serial(u64);

impl Serial {
    /// A number that is higher than that of any queued item.
    pub(super) const MAX: Self = Self(u64::MAX);

    /// The number of the item that comes `count` items later.
    pub(crate) fn plus(self, count: u64) -> Self {
        Self(self.0 + count)
    }
}

/// The items in the queues of all workers.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct WaitingItems {
    /// The workers whose queue is not empty.
    pub(crate) workers: WorkerSet,
    pub(crate) oldest: Serial,
    pub(crate) newest: Serial,
}

#[derive(Debug, Default)]
struct FeedQueue {
    items: VecDeque<(Serial, FeedItem)>,
    bytes: usize,
}

#[derive(Clone, Debug)]
pub(super) enum FeedItem {
    Message(Broadcast),
    /// The log has no further messages for the worker up to this position.
    Passed(Position),
    /// The node cannot read the next messages, up to this position.
    Gap(Position),
    /// A node has given up broadcasts.
    Lost(Arc<LostTopics>),
    /// The node reads the log from the start. Until the next `Resume`, clients cannot recover messages.
    Pause,
    /// The next message comes after this position. Members may have missed messages.
    Resume(Position),
}

/// The topics whose members must get a gap at this position.
#[derive(Debug)]
pub(super) struct LostTopics {
    pub(super) topics: Vec<Topic>,
    pub(super) at: Position,
}

impl FeedQueues {
    pub(super) fn new(workers: usize, account: QueueAccount) -> Self {
        let by_worker = (0..workers).map(|_| FeedQueue::default()).collect();
        Self { by_worker, busy: Vec::new(), last: None, newest: Serial::default(), account }
    }

    /// Adds `item` to the queues of the workers in `to`, and to all that are not empty.
    pub(super) fn push(&mut self, item: &FeedItem, to: WorkerSet) {
        self.newest.0 += 1;
        for worker in (0..self.by_worker.len()).filter(|worker| to.contains(*worker)) {
            let queue = &mut self.by_worker[worker];
            if queue.items.is_empty() {
                // The worker may have skipped messages while its queue was empty, so first tell it where the log is.
                if let Some(last) = self.last {
                    queue.items.push_back((self.newest, FeedItem::Passed(last)));
                }
                self.busy.push(worker);
            }
        }
        for &worker in &self.busy {
            self.by_worker[worker].push(self.newest, item.clone());
        }
        self.last = item.position();
        self.update_account();
    }

    fn update_account(&self) {
        self.account.set(self.busy.iter().map(|worker| self.by_worker[*worker].bytes).max().unwrap_or(0));
    }

    pub(super) fn waiting(&self) -> WaitingItems {
        let fronts = self.busy.iter().filter_map(|worker| self.by_worker[*worker].items.front());
        WaitingItems {
            workers: self.busy.iter().fold(WorkerSet::NONE, |all, worker| all | WorkerSet::of(*worker)),
            oldest: fronts.map(|(serial, _)| *serial).min().unwrap_or(self.newest),
            newest: self.newest,
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.account.is_full() || self.busy.iter().any(|worker| self.by_worker[*worker].items.len() >= MAX_ITEMS)
    }

    /// Removes the items of `worker` up to `last`.
    pub(super) fn take_items(&mut self, worker: usize, last: Serial) -> VecDeque<(Serial, FeedItem)> {
        let queue = &mut self.by_worker[worker];
        let items = queue.take_items(last);
        if queue.items.is_empty() {
            self.busy.retain(|busy| *busy != worker);
        }
        self.update_account();
        items
    }

    /// The position that `worker` can skip to without delivering a message, because the log has no message for it up to
    /// there.
    pub(super) fn passed(&self, worker: usize) -> Option<Position> {
        match self.by_worker[worker].items.front() {
            None => self.last,
            Some((_, FeedItem::Passed(position))) => Some(*position),
            Some(_) => None,
        }
    }
}

impl FeedQueue {
    fn push(&mut self, serial: Serial, item: FeedItem) {
        match (self.items.back_mut(), &item) {
            // Merge consecutive gaps into one, because each gap is sent to all members.
            (Some((_, FeedItem::Gap(last))), FeedItem::Gap(upto)) => {
                *last = *upto;
                return;
            }
            _ => self.bytes += item.memory_bytes(),
        }
        self.items.push_back((serial, item));
    }

    fn take_items(&mut self, last: Serial) -> VecDeque<(Serial, FeedItem)> {
        let count = self.items.partition_point(|(serial, _)| *serial <= last);
        if count == self.items.len() {
            return std::mem::take(self).items;
        }
        let taken: VecDeque<_> = self.items.drain(..count).collect();
        self.bytes -= taken.iter().map(|(_, item)| item.memory_bytes()).sum::<usize>();
        taken
    }
}

impl FeedItem {
    /// The position of a worker that has delivered this item.
    fn position(&self) -> Option<Position> {
        match self {
            Self::Message(broadcast) => Some(broadcast.stamp()?.position),
            Self::Passed(position) | Self::Gap(position) | Self::Resume(position) => Some(*position),
            Self::Lost(lost) => Some(lost.at),
            Self::Pause => None,
        }
    }

    fn memory_bytes(&self) -> usize {
        match self {
            Self::Message(broadcast) => broadcast.memory_bytes(),
            Self::Lost(lost) => lost.topics.iter().map(|topic| size_of::<Topic>() + topic.len()).sum(),
            Self::Passed(_) | Self::Gap(_) | Self::Pause | Self::Resume(_) => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use wingbeat_phoenix::Payload;
    use wingbeat_transport::hooks::ServerMemory;

    use super::*;

    #[test]
    fn a_few_large_messages_fill_the_queue() {
        let payload = Payload::Binary(vec![0; 1 << 20].into());
        let large = FeedItem::Message(Broadcast::new(Arc::default(), "t".into(), "e", payload, None));
        let memory = ServerMemory::new(128 << 20);
        let mut queues = FeedQueues::new(2, memory.queue());
        for _ in 0..16 {
            assert!(!queues.is_full());
            queues.push(&large, WorkerSet::of(0) | WorkerSet::of(1));
        }
        for worker in 0..2 {
            assert_eq!((queues.is_full(), memory.queued_bytes()), (true, 16 << 20));
            assert_eq!(queues.take_items(worker, Serial::MAX).len(), 16);
        }
        assert_eq!((queues.is_full(), memory.queued_bytes()), (false, 0));
    }
}
