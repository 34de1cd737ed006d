mod answers;

use std::sync::Arc;
use std::time::SystemTime;

use proptest::prelude::*;
use wingbeat_phoenix::Payload;

use super::*;
use crate::delivery::{Author, Stamp};

fn place(offset: u64) -> LogPlace {
    LogPlace { offset, index: 1 }
}

fn broadcast(topic: &str, offset: u64, payload: Payload) -> Broadcast {
    let position = Position { mark: 7, place: place(offset) };
    let stamp = Stamp { position, author: None, sent_at: SystemTime::UNIX_EPOCH };
    Broadcast::stamped(Arc::default(), topic.into(), "said", payload, None, stamp)
}

fn add(memory: &mut HistoryMemory, topic: &str, offset: u64) {
    memory.add(&broadcast(topic, offset, Payload::Binary(vec![0; 200].into())), Duration::ZERO, memory.epoch);
}

fn memory(limits: History) -> HistoryMemory {
    HistoryMemory::new(limits, LogPlace::default(), Instant::now())
}

/// The offsets of the messages of `topic` after the offset `after`.
fn missed(memory: &HistoryMemory, topic: &str, after: u64) -> Option<Vec<u64>> {
    let records = memory.between(topic, place(after), place(u64::MAX))?;
    Some(records.map(|record| record.place().offset).collect())
}

#[test]
fn the_tables_take_what_is_counted_for_them() {
    assert_eq!([size_of::<TopicHistory>(), size_of::<OldestMessage>(), size_of::<KeptRecord>()], [32, 16, 16]);
}

#[test]
fn a_message_of_200_bytes_counts_less_than_350() {
    for (messages_per_topic, most_bytes) in [(1, 350), (100, 290)] {
        let mut memory = memory(History::new());
        (0..1_000).for_each(|n| add(&mut memory, &format!("user:{}", n / messages_per_topic), n + 1));
        assert!((256_000..1_000 * most_bytes).contains(&memory.bytes()), "{}", memory.bytes());
    }
}

#[test]
fn a_quiet_topic_has_no_gap_when_other_topics_lose_their_messages() {
    let mut memory = memory(History::new().with_max_bytes(1 << 20));
    (1..=4_000).for_each(|offset| add(&mut memory, &format!("user:{offset}"), offset));
    assert_eq!([missed(&memory, "user:5", 4), missed(&memory, "user:5", 5)], [None, Some(vec![])]);
    add(&mut memory, "new", 4_001);
    assert_eq!([missed(&memory, "quiet", 1), missed(&memory, "new", 1)], [Some(vec![]), Some(vec![4_001])]);

    memory.expire(memory.epoch + Duration::from_secs(301));
    assert_eq!((memory.topics.len(), memory.bytes, missed(&memory, "new", 1)), (0, 0, None));
}

#[test]
fn dropped_topics_take_an_eighth_of_the_memory_and_then_count_for_all() {
    let mut memory = memory(History::new().with_max_bytes(80_000));
    for offset in 1..=1_000 {
        add(&mut memory, &format!("user:{offset}"), offset);
        assert!(memory.bytes() <= 80_000 && memory.dropped.bytes() <= 10_000);
    }
    assert_eq!([missed(&memory, "quiet", 1), missed(&memory, "quiet", 750)], [None, Some(vec![])]);
}

#[test]
fn only_messages_that_the_memory_limit_drops_before_their_time_are_evicted() {
    let small = History::new().with_max_bytes(10_000);
    for (limits, seconds_apart, expected) in [
        (small, 0, true),
        (small.with_max_messages(3), 0, false),
        (small, 100, false),
        // Each message expires just when the next one needs its space.
        (History::new().with_max_bytes(1_900), 301, false),
    ] {
        let mut memory = memory(limits);
        let mut evicted = 0;
        for offset in 1..=50 {
            let now = memory.epoch + Duration::from_secs(offset * seconds_apart);
            let message = broadcast("t", offset, Payload::Binary(vec![0; 1_000].into()));
            evicted += memory.add(&message, Duration::ZERO, now).map_or(0, |eviction| eviction.messages.get());
        }
        let dropped = 50 - memory.all("t", place(50)).count() as u64;
        assert!(dropped > 0);
        assert_eq!(evicted, if expected { dropped } else { 0 }, "{limits:?}");
    }
}

#[test]
fn the_key_of_a_topic_stays_the_same() {
    assert_eq!(Losses::key("a"), 0xaf63_dc4c_8601_ec8c);
}

#[test]
fn the_stored_form_of_a_record() {
    let sent_at = SystemTime::UNIX_EPOCH + Duration::from_nanos(100);
    let stamp = Stamp { position: Position { mark: 7, place: place(2) }, author: Author::from_bits(5), sent_at };
    let record = KeptRecord::new(&broadcast("t", 0, Payload::empty()), stamp, Duration::MAX);
    let expected = b"\0\0\0\0\0\0\0\x02\0\0\0\x01\0\0\0\x07\0\0\0\0\0\0\0\x64\x02\0\0\0\x04\
                     \0\0\0\0\0\0\0\x05\0\0\0\0\0\0\0\0said{}";
    assert_eq!(record.stored(), expected);
    let read = KeptRecord::decode(expected).expect("a record").to_broadcast(&Arc::default(), &"t".into());
    assert_eq!((read.event(), read.payload().as_json(), read.sent_at()), ("said", Some("{}"), Some(sent_at)));
    assert!((0..expected.len()).all(|end| KeptRecord::decode(&expected[..end]).is_none()));
}

proptest! {
    /// Whatever the limits make a history drop, a client gets either all messages that it has missed, or a gap.
    #[test]
    fn a_memory_never_hides_a_dropped_message(
        topics in prop::collection::vec(0..12_u8, 0..150),
        max_messages in 0..6_usize,
        max_bytes in 0..9_000_usize,
    ) {
        let mut memory = memory(History::new().with_max_messages(max_messages).with_max_bytes(max_bytes));
        (1..).zip(&topics).for_each(|(offset, topic)| add(&mut memory, &topic.to_string(), offset));
        prop_assert_eq!(memory.bytes, memory.topics.iter().map(|(_, recent)| recent.bytes()).sum::<usize>());
        prop_assert_eq!([memory.slots.len(), memory.oldest.len()], [memory.topics.len(); 2]);
        for (topic, after) in (0..12).flat_map(|topic| (0..=topics.len() as u64).map(move |after| (topic, after))) {
            let sent = (1..).zip(&topics).filter(|(offset, other)| *offset > after && **other == topic);
            let sent = Vec::from_iter(sent.map(|(offset, _)| offset));
            prop_assert!(missed(&memory, &topic.to_string(), after).is_none_or(|missed| missed == sent));
        }
    }
}
