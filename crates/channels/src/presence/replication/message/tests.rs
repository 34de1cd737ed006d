//! Tests that messages are decoded as they were encoded, that invalid messages are refused, and that the parts of a
//! split message stay within the size limit.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::super::parts::split;
use super::*;
use crate::presence::clock::MAX_CLOCK;
use crate::presence::delta::SentPresence;
use crate::presence::state::PresenceSet;

#[derive(Clone, Debug, PartialEq, Eq)]
struct FallibleMeta(String);

impl WireMeta for FallibleMeta {
    fn bytes(&self) -> &[u8] {
        self.0.as_bytes()
    }

    fn read(bytes: &[u8]) -> Option<Self> {
        // Text that begins with `!` is invalid, so that this meta can fail to decode, as a real meta can.
        str::from_utf8(bytes).ok().filter(|text| !text.starts_with('!')).map(|text| Self(text.into()))
    }
}

fn replicas() -> impl Strategy<Value = Replica> {
    ("[a-zż]{1,5}", any::<u64>()).prop_map(|(name, vsn)| Replica::new(&name, vsn))
}

fn sections() -> impl Strategy<Value = Section<FallibleMeta>> {
    let removed = prop::collection::btree_set(1..=50_u64, 0..5);
    let values = prop::collection::btree_map(51..=99_u64, ("[tż]{0,2}", ".{0,4}", "[^!].{0,5}"), 0..8);
    (replicas(), removed, values).prop_map(|(replica, removed, values)| {
        let value = |(clock, (topic, key, meta)): (u64, (String, String, String))| SentPresence {
            clock,
            topic: topic.into(),
            key: key.into(),
            meta: FallibleMeta(meta),
        };
        let values = values.into_iter().map(value).collect();
        Section { replica, from: 50, to: 99, removed: removed.into_iter().collect(), values }
    })
}

fn bodies() -> impl Strategy<Value = ReplicationBody<FallibleMeta>> {
    let clocks = || prop::collection::vec((replicas(), 0..=MAX_CLOCK), 0..4);
    let sections = || prop::collection::vec(sections(), 0..3);
    let part = || {
        (any::<u64>(), any::<u64>(), any::<bool>()).prop_map(|(id, index, is_last)| MessagePart { id, index, is_last })
    };
    prop_oneof![
        (part(), clocks(), sections()).prop_map(|(part, clocks, sections)| ReplicationBody::Heartbeat {
            part,
            clocks,
            sections
        }),
        (any::<u64>(), clocks()).prop_map(|(id, clocks)| ReplicationBody::Request { id, clocks }),
        (any::<u64>(), part(), sections()).prop_map(|(vsn, part, sections)| ReplicationBody::Answer {
            vsn,
            part,
            sections
        }),
        Just(ReplicationBody::Permdown),
    ]
}

proptest! {
    #[test]
    fn what_is_written_is_read(shards in any::<u64>(), from in replicas(), body in bodies()) {
        let message = ReplicationMessage { shards, from, body };
        assert_eq!(ReplicationMessage::decode(&message.encode()), Ok(message));
    }

    #[test]
    fn hostile_bytes_are_an_error(bytes in prop::collection::vec(any::<u8>(), 0..80), kind in 0..6_u8) {
        let _ = ReplicationMessage::<FallibleMeta>::decode(&bytes);
        let _ = ReplicationMessage::<FallibleMeta>::decode(&[&[VERSION, kind, 1][..], &bytes].concat());
    }

    /// Almost valid messages are the hardest to refuse.
    #[test]
    fn a_message_that_was_changed_or_cut_is_read_as_one_or_refused(
        from in replicas(),
        body in bodies(),
        at in any::<prop::sample::Index>(),
        flip in 1..=255_u8,
    ) {
        let good = ReplicationMessage { shards: 1, from, body }.encode();
        let at = at.index(good.len());
        assert!(ReplicationMessage::<FallibleMeta>::decode(&good[..at]).is_err());
        let mut bad = good.clone();
        bad[at] ^= flip;
        if let Ok(message) = ReplicationMessage::<FallibleMeta>::decode(&bad) {
            // An accepted message is valid, so it can be encoded again.
            assert_eq!(ReplicationMessage::decode(&message.encode()), Ok(message));
        }
        let trailing = ReplicationMessage::<FallibleMeta>::decode(&[&good[..], &[0]].concat());
        assert!(trailing.is_err());
    }

    #[test]
    fn parts_fit_and_are_together_what_they_were(
        sections in prop::collection::vec(sections(), 0..4),
        max_bytes in 80..400_usize,
    ) {
        let sections: BTreeMap<Replica, Section<FallibleMeta>> =
            sections.into_iter().map(|section| (section.replica.clone(), section)).collect();
        let sections: Vec<_> = sections.into_values().collect();
        let (parts, left_out) = split(sections.clone(), max_bytes);
        let from = Replica::new("n", 1);
        let (mut whole, mut cut) = (PresenceSet::<FallibleMeta>::new(from.clone()), PresenceSet::<FallibleMeta>::new(from.clone()));
        for section in &sections {
            // Give both states 50 earlier presences, so that `section` has some to remove.
            let replica = &section.replica;
            let value = |clock| SentPresence { clock, topic: "t".into(), key: "k".into(), meta: FallibleMeta(clock.to_string()) };
            let before =
                Section { replica: replica.clone(), from: 0, to: 50, removed: vec![], values: (1..=50).map(value).collect() };
            for state in [&mut whole, &mut cut] {
                state.replica_up(replica);
                state.merge(before.clone());
            }
            whole.merge(section.clone());
        }
        for (index, sections) in parts.into_iter().enumerate() {
            let part = MessagePart { id: u64::MAX, index: index as u64, is_last: true };
            let body = ReplicationBody::Answer { vsn: 0, part, sections: sections.clone() };
            let bytes = ReplicationMessage { shards: 1, from: from.clone(), body }.encode().len();
            assert!(bytes <= head_bytes(&from) + max_bytes.max(100), "{bytes}");
            sections.into_iter().for_each(|section| drop(cut.merge(section)));
        }
        if left_out == 0 {
            let list = |state: &PresenceSet<FallibleMeta>| {
                let topics = state.topics().map(|topic| {
                    let keys = state.list(topic).map(|(key, members)| {
                        // Sort the metas, because their order depends on how the changes were split into messages.
                        let mut metas: Vec<_> = members.iter().map(|member| member.meta.0.clone()).collect();
                        metas.sort_unstable();
                        (key.clone(), metas)
                    });
                    (topic.to_string(), keys.collect::<BTreeMap<_, _>>())
                });
                topics.collect::<BTreeMap<_, _>>()
            };
            assert_eq!(list(&whole), list(&cut));
        }
        for section in &sections {
            assert_eq!(cut.context(&section.replica), Some(99));
        }
    }
}

#[test]
fn what_is_wrong_is_said() {
    let from = Replica::new("n", 1);
    let value = |clock| SentPresence { clock, topic: "t".into(), key: "k".into(), meta: FallibleMeta("m".into()) };
    let with = |section: Section<FallibleMeta>| {
        let part = MessagePart { id: 1, index: 0, is_last: true };
        let body = ReplicationBody::Heartbeat { part, clocks: vec![], sections: vec![section] };
        ReplicationMessage::<FallibleMeta>::decode(&ReplicationMessage { shards: 1, from: from.clone(), body }.encode())
            .unwrap_err()
            .to_string()
    };
    let good = Section { replica: from.clone(), from: 5, to: 9, removed: vec![3], values: vec![value(7)] };
    for (section, expected) in [
        (Section { removed: vec![6], ..good.clone() }, "the removed of the message is out of range"),
        (Section { removed: vec![0], ..good.clone() }, "the removed of the message is out of range"),
        (Section { removed: vec![3, 3], ..good.clone() }, "the removed of the message is out of range"),
        (Section { values: vec![value(5)], ..good.clone() }, "the value of the message is out of range"),
        (Section { values: vec![value(7), value(7)], ..good.clone() }, "the value of the message is out of range"),
        (Section { values: vec![value(10)], ..good.clone() }, "the value of the message is out of range"),
        (Section { to: MAX_CLOCK + 1, ..good.clone() }, "the section of the message is out of range"),
        (Section { replica: Replica::new("", 1), ..good.clone() }, "the node's name of the message is out of range"),
        (
            Section { values: vec![SentPresence { meta: FallibleMeta("!".into()), ..value(7) }], ..good.clone() },
            "a meta of the message is malformed",
        ),
    ] {
        assert_eq!(with(section), expected);
    }
    let decode = |bytes: &[u8]| ReplicationMessage::<FallibleMeta>::decode(bytes).unwrap_err().to_string();
    assert_eq!(decode(&[]), "the message is cut short in its head");
    assert_eq!(decode(&[2, 1]), "expected a message of version 1, got version 2");
    let kind = [&[VERSION, 9, 1, 1, b'n'][..], &[0; 8]].concat();
    assert_eq!(decode(&kind), "expected a kind from 1 to 4, got 9");
    let text = [&[VERSION, 4, 1, 1, 0xFF][..], &[0; 8]].concat();
    assert_eq!(decode(&text), "the node's name of the message is not UTF-8");
    // A number of eleven bytes, with seven bits each, does not fit into 64 bits.
    assert_eq!(decode(&[&[VERSION, 4][..], &[0xFF; 11]].concat()), "the shards of the message is out of range");
    let trailing = [&[VERSION, 4, 1, 1, b'n'][..], &[0; 9]].concat();
    assert_eq!(decode(&trailing), "1 bytes follow the message");
}
