use std::sync::Arc;
use std::time::SystemTime;

use proptest::prelude::*;
use serde_json::{Value, json};
use wingbeat_phoenix::IntoPayload as _;

use crate::delivery::Stamp;
use crate::history::memory::*;

/// A history with its clock and its log.
struct Chats {
    memory: HistoryMemory,
    now: Instant,
    offset: u64,
    evicted: u64,
}

impl Chats {
    fn new(limits: History) -> Self {
        let now = Instant::now();
        Self { memory: HistoryMemory::new(limits, LogPlace::default(), now), now, offset: 0, evicted: 0 }
    }

    /// Returns the offset of the message.
    fn send(&mut self, topic: &str, event: &str, payload: &Value) -> u64 {
        self.offset += 1;
        let position = Position { mark: 7, place: LogPlace { offset: self.offset, index: 1 } };
        let stamp = Stamp { position, author: None, sent_at: SystemTime::UNIX_EPOCH };
        let payload = payload.into_payload().expect("JSON");
        let broadcast = Broadcast::stamped(Arc::default(), topic.into(), event, payload, None, stamp);
        self.evicted += self.memory.add(&broadcast, Duration::ZERO, self.now).map_or(0, |it| it.messages.get());
        self.offset
    }

    fn piece(&mut self, topic: &str, payload: &Value) -> u64 {
        self.send(topic, "piece", payload)
    }

    /// Sends `count` pieces of about 1 KB each, and returns their offsets.
    fn write(&mut self, topic: &str, answer: u8, count: usize) -> Vec<u64> {
        let piece = json!({ "answer": id(answer), "attempt": id(1), "n": 1, "text": "x".repeat(850) });
        (0..count).map(|_| self.piece(topic, &piece)).collect()
    }

    fn finish(&mut self, topic: &str, answer: u8) -> u64 {
        self.piece(topic, &json!({ "answer": id(answer), "attempt": id(1), "n": 9, "text": "", "end": "ok" }))
    }

    fn wait(&mut self, seconds: u64) {
        self.now += Duration::from_secs(seconds);
        self.memory.expire(self.now);
    }

    fn kept(&self, topic: &str) -> Vec<u64> {
        self.memory.all(topic, LogPlace::end_of(self.offset)).map(|record| record.place().offset).collect()
    }

    /// The offsets that a client at the offset `after` recovers; `None` for a gap.
    fn missed(&self, topic: &str, after: u64) -> Option<Vec<u64>> {
        let records = self.memory.between(topic, LogPlace::end_of(after), LogPlace::end_of(self.offset))?;
        Some(records.map(|record| record.place().offset).collect())
    }

    fn state(&self, topic: &str) -> Value {
        json!(self.memory.answer_report(topic, self.now))
    }
}

fn id(number: u8) -> String {
    format!("{number:020x}")
}

#[test]
fn another_applications_piece_event_changes_nothing() {
    let mut chats = Chats::new(History::new().with_max_messages(2));
    let ask = json!({ "answer": id(1) });
    for (event, payload) in
        [("piece", json!({ "n": 1, "text": "Nf3", "by": "ann" })), ("peace", ask.clone()), ("pieces", ask)]
    {
        let sent = [(); 3].map(|()| chats.send("chess", event, &payload));
        assert_eq!(chats.kept("chess"), sent[1..]);
        assert_eq!(chats.state("chess"), Value::Null);
    }
}

#[test]
fn an_answer_ignores_the_message_limit_and_expires_with_its_newest_piece() {
    for max_messages in [0, 1, 100] {
        let mut chats = Chats::new(History::new().with_max_messages(max_messages));
        let mut sent = chats.write("chat", 1, 150);
        chats.wait(299);
        sent.extend(chats.write("chat", 1, 1));
        chats.wait(299);
        assert_eq!(chats.kept("chat"), sent);
        assert_eq!(chats.memory.oldest_offset(), Some(1));

        chats.wait(2);
        assert_eq!(chats.state("chat"), Value::Null);
        assert_eq!(chats.missed("chat", 150), None);
        assert_eq!((chats.memory.topics.len(), chats.memory.oldest_offset(), chats.evicted), (0, None, 0));
    }
}

#[test]
fn a_long_answer_does_not_keep_other_topics_from_expiring() {
    let mut chats = Chats::new(History::new());
    chats.write("long", 1, 1);
    chats.send("news", "said", &json!({}));
    chats.write("short", 1, 1);
    chats.wait(200);
    chats.write("long", 1, 1);
    chats.wait(200);
    assert_eq!(["long", "news", "short"].map(|topic| chats.kept(topic).len()), [2, 0, 0]);
}

#[test]
fn a_piece_does_not_revive_an_answer_that_has_expired_unnoticed() {
    let mut chats = Chats::new(History::new());
    chats.piece("chat", &json!({ "answer": id(2), "end": "stopped" }));
    chats.now += Duration::from_secs(301);
    let sent = chats.write("chat", 1, 1);
    assert_eq!(chats.kept("chat"), sent);
    assert_eq!(chats.state("chat")["end"], Value::Null);
}

#[test]
fn a_higher_answer_removes_earlier_pieces_without_a_gap_unless_it_may_continue_them() {
    let write = |n, continues| json!({ "answer": id(3), "attempt": id(1), "n": n, "text": "", "continues": continues });
    for (next, removes) in [
        (json!({ "answer": id(3) }), true),
        (write(0, None), true),
        (json!({ "answer": id(3), "continues": id(2) }), false),
        (write(0, Some(id(2))), false),
        (write(1, None), false),
        (json!({ "answer": id(3), "end": "stopped" }), false),
        (json!({ "answer": id(2) }), false),
        (json!({ "answer": id(1) }), false),
    ] {
        let mut chats = Chats::new(History::new());
        chats.write("chat", 2, 2);
        chats.send("chat", "title", &json!({}));
        chats.finish("chat", 2);
        chats.piece("chat", &next);
        let expected = if removes { vec![3, 5] } else { vec![2, 3, 4, 5] };
        assert_eq!(chats.missed("chat", 1), Some(expected), "{next}");
        assert_eq!(chats.evicted, 0);
    }
}

#[test]
fn the_other_messages_of_a_topic_return_to_their_limits_after_an_answer() {
    for is_superseded in [false, true] {
        let mut chats = Chats::new(History::new().with_max_messages(2));
        chats.write("chat", 1, 1);
        chats.wait(200);
        let mut sent = Vec::from_iter((0..3).map(|_| chats.send("chat", "title", &json!({}))));
        if is_superseded {
            sent.push(chats.piece("chat", &json!({ "answer": id(2) })));
        }
        chats.wait(200);
        assert_eq!(chats.kept("chat"), sent[1..]);
        assert_eq!(chats.missed("chat", 1), None);
    }
}

#[test]
fn one_topic_takes_half_of_the_memory_and_then_loses_only_its_oldest_pieces() {
    let mut chats = Chats::new(History::new().with_max_bytes(100_000));
    let other = chats.write("other", 1, 10);
    let sent = chats.write("chat", 1, 200);
    let kept = chats.kept("chat");
    assert!((45..50).contains(&kept.len()), "{}", kept.len());
    assert!(sent.ends_with(&kept));
    assert_eq!(chats.evicted, 200 - kept.len() as u64);
    assert_eq!(chats.kept("other"), other);
}

#[test]
fn finished_answers_are_evicted_first_and_as_a_whole() {
    let mut chats = Chats::new(History::new().with_max_bytes(100_000));
    chats.send("news", "said", &json!({}));
    chats.write("running", 1, 20);
    chats.write("newer", 1, 20);
    chats.write("older", 1, 20);
    for topic in ["older", "newer"] {
        chats.finish(topic, 1);
        chats.wait(1);
    }
    chats.write("latest", 1, 40);
    let kept = ["news", "running", "older", "newer", "latest"].map(|topic| chats.kept(topic).len());
    assert_eq!((kept, chats.evicted), ([1, 20, 0, 21, 40], 21));
    assert_eq!(chats.missed("older", 45), None);
}

#[test]
fn an_evicted_running_answer_keeps_its_last_seconds_for_open_pages() {
    let mut chats = Chats::new(History::new().with_max_bytes(100_000));
    chats.write("oldest", 1, 30);
    chats.wait(20);
    let recent = chats.write("oldest", 1, 10);
    chats.write("second", 1, 30);
    chats.write("third", 1, 30);
    assert_eq!(chats.missed("oldest", 30), Some(recent));
    assert_eq!(["oldest", "second", "third"].map(|topic| chats.kept(topic).len()), [10, 30, 30]);
}

#[test]
fn stop_works_in_a_history_that_others_fill_many_times_over() {
    let mut chats = Chats::new(History::new().with_max_bytes(50_000));
    let flood = |chats: &mut Chats| {
        for number in 0..200 {
            chats.write(&format!("running:{}", number % 4), 1, 1);
            chats.send("news", "said", &json!({ "text": "x".repeat(1_000) }));
            chats.finish(&format!("finished:{number}"), 1);
        }
    };
    chats.write("quiet", 1, 5);
    flood(&mut chats);
    assert_eq!(chats.kept("quiet"), [0; 0]);
    assert_eq!(chats.state("quiet"), json!({ "answer": id(1), "attempt": id(1), "end": null, "reason": null }));
    for topic in ["quiet", "queued"] {
        chats.piece(topic, &json!({ "answer": id(1), "end": "stopped" }));
        flood(&mut chats);
        chats.write(topic, 1, 1);
        assert_eq!(chats.state(topic)["end"], "stopped");
    }
}

#[test]
fn questions_without_workers_leave_half_of_the_memory_to_answers() {
    let mut chats = Chats::new(History::new().with_max_bytes(200_000));
    (0..2_000).for_each(|number| _ = chats.piece(&format!("queued:{number}"), &json!({ "answer": id(1) })));
    let sent = chats.write("chat", 1, 30);
    assert_eq!(chats.kept("chat"), sent);
}

proptest! {
    /// A client gets a gap, or all that it has missed except the pieces that a higher answer has replaced.
    #[test]
    fn a_history_with_answers_keeps_its_limits_and_hides_no_loss(
        steps in prop::collection::vec((0..4_u8, 0..8_u8, 1..5_u8, 0..60_u64), 0..100),
        max_messages in 0..6_usize,
        max_bytes in 1_000..20_000_usize,
    ) {
        let mut chats = Chats::new(History::new().with_max_messages(max_messages).with_max_bytes(max_bytes));
        // The topic and the offset of each message, and whether a later question may have replaced it.
        let mut sent: Vec<(String, u64, Option<bool>)> = Vec::new();
        for (topic, kind, answer, seconds) in steps {
            let topic = topic.to_string();
            chats.wait(seconds);
            let former = chats.state(&topic)["answer"].as_str().map(str::to_owned);
            if kind == 0 && former.is_some_and(|former| former < id(answer)) {
                sent.iter_mut().filter(|it| it.0 == topic).for_each(|it| it.2 = it.2.map(|_| true));
            }
            let offset = match kind {
                0 => chats.piece(&topic, &json!({ "answer": id(answer) })),
                1 => chats.piece(&topic, &json!({ "answer": id(answer), "end": "stopped" })),
                2 => chats.finish(&topic, answer),
                3..6 => chats.write(&topic, answer, 1)[0],
                _ => chats.send(&topic, "said", &json!({})),
            };
            sent.push((topic, offset, (kind < 6).then_some(false)));

            chats.wait(0);
            let memory = &chats.memory;
            prop_assert!(memory.bytes() <= max_bytes);
            prop_assert_eq!(memory.bytes, memory.topics.iter().map(|(_, recent)| recent.bytes()).sum::<usize>());
            let oldest = memory.topics.iter().filter_map(|(_, recent)| Some(recent.get(0)?.place().offset)).min();
            prop_assert_eq!(memory.oldest_offset(), oldest);
        }
        for (topic, after) in (0..4).flat_map(|topic| (0..=chats.offset).map(move |after| (topic.to_string(), after))) {
            let due = sent.iter().filter(|it| it.0 == topic && it.1 > after && it.2 != Some(true));
            let due = Vec::from_iter(due.map(|it| it.1));
            prop_assert!(chats.missed(&topic, after).is_none_or(|missed| missed == due));
        }
        chats.wait(301);
        prop_assert_eq!([chats.memory.topics.len(), chats.memory.oldest.len(), chats.memory.answers.bytes()], [0; 3]);
    }
}
