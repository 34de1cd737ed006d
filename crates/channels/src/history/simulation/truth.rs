//! Every entry that was ever appended, also to logs that are lost. Each entry links to the one before it, so the
//! entries form trees. A client has missed nothing only if all its positions are on one branch.

use std::collections::HashMap;

use super::*;

#[derive(Default)]
pub(super) struct EntryTree {
    /// All entries, by their mark (their random identifier) and offset.
    entries: HashMap<(u32, u64), TreeEntry>,
    /// The newest entry of the log that exists now.
    pub(super) head: Option<(u32, u64)>,
}

struct TreeEntry {
    before: Option<(u32, u64)>,
    /// The numbers of the messages, with their index in the entry.
    messages: Vec<(u32, u64)>,
}

impl EntryTree {
    pub(super) fn add(&mut self, mark: u32, offset: u64, messages: Vec<(u32, u64)>) {
        let before = self.head.replace((mark, offset));
        self.entries.insert((mark, offset), TreeEntry { before, messages });
    }

    /// The position after all messages of the log that exists now.
    pub(super) fn end(&self) -> Option<Position> {
        self.head.map(|(mark, offset)| Position { mark, place: LogPlace::end_of(offset) })
    }

    /// The numbers of the messages after `from` and up to `to`. `None` if `to` does not continue `from`.
    pub(super) fn between(&self, from: Position, to: Position) -> Option<Vec<u64>> {
        let (mut key, mut numbers) = ((to.mark, to.place.offset), Vec::new());
        loop {
            let TreeEntry { before, messages } = self.entries.get(&key)?;
            let places = messages.iter().map(|(index, number)| (LogPlace { offset: key.1, index: *index }, *number));
            numbers.extend(places.filter(|(place, _)| from.place < *place && *place <= to.place).map(|(_, n)| n));
            if key == (from.mark, from.place.offset) {
                return (from.place <= to.place).then_some(numbers);
            }
            key = (*before)?;
        }
    }
}
