//! The items that one worker has not delivered yet, in the order of the log.

use std::collections::VecDeque;

use super::position::{Place, Position};
use crate::pubsub::Broadcast;

/// The number of items that may wait for one worker, and the size of their messages in bytes. Beyond it, a node stops
/// reading the log of its cluster. Without one, a broadcast is refused, and no client gets it.
const MAX_ITEMS: usize = 1 << 20;
const MAX_BYTES: usize = 256 << 20;

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Queue {
    items: VecDeque<Item>,
    bytes: usize,
}

#[derive(Clone, Debug)]
pub(super) enum Item {
    Message(Broadcast),
    /// An entry without messages.
    Empty(Position),
    /// The node cannot read the next messages, up to this position.
    Gap(Position),
    /// The node reads the log from the start. Until the next `Resume`, clients cannot recover messages.
    Pause,
    /// The next message comes after this position. Members may have missed messages.
    Resume(Position),
}

impl Queue {
    pub(super) fn push(&mut self, item: Item) {
        match (self.items.back_mut(), &item) {
            // Gaps without a message in between become one, because each is told to all members.
            (Some(Item::Gap(last)), Item::Gap(upto)) => return *last = *upto,
            (_, Item::Message(broadcast)) => self.bytes += broadcast.len(),
            _ => {}
        }
        self.items.push_back(item);
    }

    pub(super) fn is_full(&self) -> bool {
        self.items.len() >= MAX_ITEMS || self.bytes >= MAX_BYTES
    }

    /// Removes the items before the first message that comes after `last`; all of them if `last` is `None`.
    pub(super) fn take_items(&mut self, last: Option<Place>) -> VecDeque<Item> {
        let is_later = |item: &Item, last| {
            item.message().and_then(Broadcast::as_logged).is_some_and(|logged| logged.position.place > last)
        };
        let Some(count) = last.and_then(|last| self.items.iter().position(|item| is_later(item, last))) else {
            return std::mem::take(self).items;
        };
        let taken: VecDeque<_> = self.items.drain(..count).collect();
        self.bytes -= taken.iter().filter_map(Item::message).map(Broadcast::len).sum::<usize>();
        taken
    }
}

impl Item {
    fn message(&self) -> Option<&Broadcast> {
        if let Self::Message(broadcast) = self { Some(broadcast) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use wingbeat_phoenix::Payload;

    use super::*;

    #[test]
    fn a_few_large_messages_fill_the_queue() {
        let payload = Payload::Binary(vec![0; 1 << 20].into());
        let large = Item::Message(Broadcast::new(Arc::default(), "t".into(), "e", payload, None));
        let mut queue = Queue::default();
        (0..255).for_each(|_| queue.push(large.clone()));
        assert!(!queue.is_full());
        queue.push(large);
        assert!(queue.is_full());
        assert_eq!((queue.take_items(None).len(), queue.is_full()), (256, false));
    }
}
