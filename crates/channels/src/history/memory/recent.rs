//! The kept messages of one topic, oldest first. If an application has a topic for each user, most topics have a single
//! message, so such a topic allocates no list.

use std::collections::VecDeque;

use super::record::KeptRecord;
use crate::delivery::LogPlace;

/// The memory of a topic in the tables of a [`HistoryMemory`](super::HistoryMemory), in bytes.
const TOPIC_BYTES: usize = 60;

/// The memory that a message takes in its topic's list, without its content, in bytes. It allows for a list that is
/// half empty.
const ITEM_BYTES: usize = 24;

/// The kept messages of one topic, oldest first.
#[derive(Debug)]
pub(crate) struct TopicHistory {
    name: Box<str>,
    records: TopicRecords,
}

#[derive(Debug)]
enum TopicRecords {
    One(KeptRecord),
    List(Box<RecordList>),
}

#[derive(Debug, Default)]
struct RecordList {
    records: VecDeque<KeptRecord>,
    /// The memory of the records, in bytes.
    bytes: usize,
    dropped: LogPlace,
}

impl TopicHistory {
    /// A topic with this message, or without messages.
    pub(super) fn new(name: &str, record: Option<KeptRecord>) -> Self {
        Self {
            name: name.into(),
            records: record.map_or_else(|| TopicRecords::List(Box::default()), TopicRecords::One),
        }
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// The place of the newest message that the topic has dropped since this `TopicHistory` was created.
    pub(crate) fn dropped(&self) -> LogPlace {
        match &self.records {
            TopicRecords::One(_) => LogPlace::default(),
            TopicRecords::List(list) => list.dropped,
        }
    }

    /// The approximate memory of the topic and its messages, in bytes.
    pub(super) fn bytes(&self) -> usize {
        let records = match &self.records {
            TopicRecords::One(record) => allocated(record.len()),
            // `allocated(0)` is the allocator's overhead for the list's buffer. `list.bytes` counts the buffer's items.
            TopicRecords::List(list) => allocated(size_of::<RecordList>()) + allocated(0) + list.bytes,
        };
        TOPIC_BYTES + allocated(self.name.len()) + records
    }

    pub(super) fn len(&self) -> usize {
        match &self.records {
            TopicRecords::One(_) => 1,
            TopicRecords::List(list) => list.records.len(),
        }
    }

    pub(super) fn get(&self, index: usize) -> Option<&KeptRecord> {
        match &self.records {
            TopicRecords::One(record) => (index == 0).then_some(record),
            TopicRecords::List(list) => list.records.get(index),
        }
    }

    /// The number of messages up to `place`.
    pub(super) fn count_upto(&self, place: LogPlace) -> usize {
        match &self.records {
            TopicRecords::One(record) => usize::from(record.place() <= place),
            TopicRecords::List(list) => list.records.partition_point(|record| record.place() <= place),
        }
    }

    /// The messages after the place `after` and up to `upto`.
    pub(crate) fn between(&self, after: LogPlace, upto: LogPlace) -> impl Iterator<Item = &KeptRecord> + use<'_> {
        (self.count_upto(after)..self.count_upto(upto)).filter_map(|index| self.get(index))
    }

    /// Adds the newest message, and keeps at most `max_messages`. Ignores a message that is not the newest, which only
    /// a damaged checkpoint can contain.
    pub(super) fn push(&mut self, record: KeptRecord, max_messages: usize) {
        let list = self.make_list();
        if record.place() <= list.records.back().map_or(list.dropped, KeptRecord::place) {
            return;
        }
        list.push(record);
        self.keep_newest(max_messages);
    }

    /// Drops all but the newest `count` messages.
    pub(super) fn keep_newest(&mut self, count: usize) {
        if self.len() > count
            && let Some(last) = self.get(self.len() - count - 1)
        {
            self.drop_upto(last.place());
        }
    }

    /// The place of the last message in the series of oldest messages for which `is_early` returns `true`.
    pub(super) fn last_while(&self, is_early: impl Fn(&KeptRecord) -> bool) -> Option<LogPlace> {
        (0..).map_while(|index| self.get(index)).take_while(|record| is_early(record)).last().map(KeptRecord::place)
    }

    /// Drops the oldest messages for as long as `is_due` accepts them.
    pub(super) fn drop_while(&mut self, is_due: impl Fn(&KeptRecord) -> bool) {
        if let Some(place) = self.last_while(is_due) {
            self.drop_upto(place);
        }
    }

    /// Removes the messages that `is_useless` accepts. They do not count as dropped, so no client is told of a gap.
    pub(super) fn remove_silently(&mut self, is_useless: impl Fn(&KeptRecord) -> bool) {
        let list = self.make_list();
        list.records.retain(|record| !is_useless(record));
        list.records.shrink_to_fit();
        list.bytes = list.records.iter().map(bytes_in_list).sum();
    }

    /// Drops the messages up to `place`. Messages up to there that were never added count as dropped, too.
    pub(super) fn drop_upto(&mut self, place: LogPlace) {
        let count = (0..).take_while(|index| self.get(*index).is_some_and(|record| record.place() <= place)).count();
        let list = self.make_list();
        list.bytes -= list.records.drain(..count).map(|record| bytes_in_list(&record)).sum::<usize>();
        list.dropped = list.dropped.max(place);
        if list.records.capacity() > 4 * list.records.len() {
            list.records.shrink_to(2 * list.records.len());
        }
    }

    /// Removes and returns all messages.
    pub(super) fn take_records(&mut self) -> VecDeque<KeptRecord> {
        std::mem::take(self.make_list()).records
    }

    /// The list of records. A topic with a single record gets a list first.
    fn make_list(&mut self) -> &mut RecordList {
        if let TopicRecords::One(_) = self.records
            && let TopicRecords::One(record) = std::mem::replace(&mut self.records, TopicRecords::List(Box::default()))
        {
            self.make_list().push(record);
        }
        match &mut self.records {
            TopicRecords::List(list) => list,
            TopicRecords::One(_) => unreachable!("it has just become a list"),
        }
    }
}

impl RecordList {
    fn push(&mut self, record: KeptRecord) {
        self.bytes += bytes_in_list(&record);
        self.records.push_back(record);
    }
}

fn bytes_in_list(record: &KeptRecord) -> usize {
    ITEM_BYTES + allocated(record.len())
}

/// The memory that a usual allocator takes for this many bytes.
fn allocated(bytes: usize) -> usize {
    (bytes + 8).next_multiple_of(16).max(32)
}
