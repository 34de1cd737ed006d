//! The kept messages of one topic, oldest first. If an application has a topic for each user, most topics have a single
//! message, so such a topic allocates no list.

use std::collections::VecDeque;

use super::record::Record;
use crate::delivery::Place;

/// The memory of a topic in the tables of a [`Memory`](super::Memory), in bytes.
const TOPIC_BYTES: usize = 60;

/// The memory that a record takes in its topic's list, without its content, in bytes. It allows for a list that is half
/// empty.
const ITEM_BYTES: usize = 24;

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Recent {
    name: Box<str>,
    records: Records,
}

#[derive(Debug)]
enum Records {
    One(Record),
    List(Box<List>),
}

#[derive(Debug, Default)]
struct List {
    records: VecDeque<Record>,
    /// The memory of the records, in bytes.
    bytes: usize,
    dropped: Place,
}

impl Recent {
    /// A topic with this message, or without messages.
    pub(super) fn new(name: &str, record: Option<Record>) -> Self {
        Self { name: name.into(), records: record.map_or_else(|| Records::List(Box::default()), Records::One) }
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// The place of the newest message that the topic has dropped since this `Recent` was created.
    pub(crate) fn dropped(&self) -> Place {
        match &self.records {
            Records::One(_) => Place::default(),
            Records::List(list) => list.dropped,
        }
    }

    /// The approximate memory of the topic and its messages, in bytes.
    pub(super) fn bytes(&self) -> usize {
        let records = match &self.records {
            Records::One(record) => allocated(record.len()),
            Records::List(list) => allocated(size_of::<List>()) + allocated(0) + list.bytes,
        };
        TOPIC_BYTES + allocated(self.name.len()) + records
    }

    pub(super) fn len(&self) -> usize {
        match &self.records {
            Records::One(_) => 1,
            Records::List(list) => list.records.len(),
        }
    }

    pub(super) fn get(&self, index: usize) -> Option<&Record> {
        match &self.records {
            Records::One(record) => (index == 0).then_some(record),
            Records::List(list) => list.records.get(index),
        }
    }

    /// The number of messages up to `place`.
    pub(super) fn count_upto(&self, place: Place) -> usize {
        match &self.records {
            Records::One(record) => usize::from(record.place() <= place),
            Records::List(list) => list.records.partition_point(|record| record.place() <= place),
        }
    }

    /// The messages after the place `after` and up to `upto`.
    pub(crate) fn between(&self, after: Place, upto: Place) -> impl Iterator<Item = &Record> + use<'_> {
        (self.count_upto(after)..self.count_upto(upto)).filter_map(|index| self.get(index))
    }

    /// Adds the newest message, and keeps at most `max_messages`. Ignores a message that is not the newest, which only a
    /// damaged checkpoint can contain.
    pub(super) fn push(&mut self, record: Record, max_messages: usize) {
        let list = self.list();
        if record.place() <= list.records.back().map_or(list.dropped, Record::place) {
            return;
        }
        list.push(record);
        if let Some(oldest) = list.records.front().map(Record::place).filter(|_| list.records.len() > max_messages) {
            self.drop_upto(oldest);
        }
    }

    /// Drops the messages up to `place`. Messages up to there that were never added count as dropped, too.
    pub(super) fn drop_upto(&mut self, place: Place) {
        let count = (0..).take_while(|index| self.get(*index).is_some_and(|record| record.place() <= place)).count();
        let list = self.list();
        list.bytes -= list.records.drain(..count).map(|record| in_list(&record)).sum::<usize>();
        list.dropped = list.dropped.max(place);
        if list.records.capacity() > 4 * list.records.len() {
            list.records.shrink_to(2 * list.records.len());
        }
    }

    /// Removes and returns all messages.
    pub(super) fn take_records(&mut self) -> VecDeque<Record> {
        std::mem::take(self.list()).records
    }

    fn list(&mut self) -> &mut List {
        if let Records::One(_) = self.records
            && let Records::One(record) = std::mem::replace(&mut self.records, Records::List(Box::default()))
        {
            self.list().push(record);
        }
        match &mut self.records {
            Records::List(list) => list,
            Records::One(_) => unreachable!("it has just become a list"),
        }
    }
}

impl List {
    fn push(&mut self, record: Record) {
        self.bytes += in_list(&record);
        self.records.push_back(record);
    }
}

fn in_list(record: &Record) -> usize {
    ITEM_BYTES + allocated(record.len())
}

/// The memory that a usual allocator takes for this many bytes.
fn allocated(bytes: usize) -> usize {
    (bytes + 8).next_multiple_of(16).max(32)
}
