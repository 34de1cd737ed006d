//! Finds the member or subscriber that sent a message, so that it does not get its own message. This is needed because
//! messages come back from the log, which stores only an [`Author`] for their sender. This file does no IO.

use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

use crate::delivery::Author;

/// How long the sender id of a message is remembered. This must be longer than a node tries to append a message
/// (`GIVE_UP_AFTER` in `outbox.rs`), because the node can read a message back from the log that late.
const KNOWN_FOR: Duration = Duration::from_secs(60);

/// The number of sender ids that are remembered. Beyond it the oldest is forgotten, and that client may get a message
/// of its own.
const MAX_KNOWN: usize = 65_536;

/// Maps the sender ids of recent messages to the member or subscriber on this node that uses the id.
#[derive(Debug)]
pub(crate) struct Authors<T> {
    targets: HashMap<Author, (Instant, T)>,
    /// The sender ids in the order in which they were added, oldest first. An id that was added again appears twice.
    order: VecDeque<(Instant, Author)>,
}

impl<T> Default for Authors<T> {
    fn default() -> Self {
        Self { targets: HashMap::new(), order: VecDeque::new() }
    }
}

impl<T: Copy> Authors<T> {
    /// Remembers that the member or subscriber `target` uses the sender id `author`.
    pub(crate) fn add(&mut self, author: Author, target: T, now: Instant) {
        self.targets.insert(author, (now, target));
        self.order.push_back((now, author));
        while let Some((since, author)) = self.order.front().copied()
            && (self.order.len() > MAX_KNOWN || now.saturating_duration_since(since) > KNOWN_FOR)
        {
            self.order.pop_front();
            if self.targets.get(&author).is_some_and(|(latest, _)| *latest == since) {
                self.targets.remove(&author);
            }
        }
    }

    /// The member or subscriber that uses the sender id `author`.
    pub(crate) fn get(&self, author: Author) -> Option<T> {
        self.targets.get(&author).map(|(_, target)| *target)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_forgotten_a_minute_after_they_came_up_last() {
        let (mut authors, start) = (Authors::default(), Instant::now());
        let name = |number| Author::from_bits(number).expect("a number above 0");
        authors.add(name(1), 'a', start);
        authors.add(name(2), 'b', start);
        authors.add(name(1), 'c', start + KNOWN_FOR);
        assert_eq!([1, 2].map(|number| authors.get(name(number))), [Some('c'), Some('b')]);
        authors.add(name(3), 'd', start + KNOWN_FOR + Duration::from_secs(1));
        assert_eq!([1, 2, 3].map(|number| authors.get(name(number))), [Some('c'), None, Some('d')]);
        (10..10 + MAX_KNOWN as u64).for_each(|number| authors.add(name(number), 'x', start + KNOWN_FOR));
        assert_eq!((authors.get(name(1)), authors.get(name(10)), authors.order.len()), (None, Some('x'), MAX_KNOWN));
    }
}
