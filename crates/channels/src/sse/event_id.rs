//! The id of an event, with one position for each topic: `1c9d7a02@9f3c.50.0,e40c292c@none`.
//!
//! The topics replay their histories one after another, so a single position would lose messages if the stream broke
//! between two replays. Before each position stands the hash of its topic. So an id stays short, and keeps its meaning
//! if the client reconnects with other topics or another order. Clients may send an id to a newer release, so the hash
//! must never change.

use std::hash::Hasher as _;

use fnv::FnvHasher;

/// The position of a client that may have missed messages, and cannot recover them. A join with this position gets a
/// gap. Topics without a history have this position, too (protocol.md, "Read the answer").
pub(super) const UNKNOWN: &str = "none";

const KEY_BYTES: usize = 8;
const MAX_POSITION_BYTES: usize = 64;

/// The id of a server-sent event: the client's position in the history of each topic, in the order of the stream's
/// topics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EventId(Box<[IdEntry]>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct IdEntry {
    /// The hash of the topic, as hexadecimal digits.
    key: [u8; KEY_BYTES],
    /// The client's position in the topic's history. Empty if the client has not been in the topic yet.
    position: String,
}

impl EventId {
    /// Reads the id that a client has sent, which is empty if it has none. If the id is malformed, the position of each
    /// topic is [`UNKNOWN`].
    pub(crate) fn read(text: &[u8], topics: &[Box<str>]) -> Self {
        let mut id = Self(topics.iter().map(|topic| IdEntry { key: key_of(topic), position: String::new() }).collect());
        if !text.is_empty() && id.fill(text).is_none() {
            for entry in &mut id.0 {
                entry.position = UNKNOWN.into();
            }
        }
        id
    }

    /// Sets the positions that `text` has for the topics of this id. Returns `None` if `text` is malformed.
    fn fill(&mut self, text: &[u8]) -> Option<()> {
        for part in str::from_utf8(text).ok()?.split(',') {
            let (key, position) = part.split_at_checked(KEY_BYTES)?;
            let is_hex = key.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
            if !is_hex || !is_position(position) {
                return None;
            }
            for entry in self.0.iter_mut().filter(|entry| entry.key == key.as_bytes()) {
                // If the event id has the same topic hash twice, two topics share that hash. Their positions cannot be
                // told apart, so both count as unknown.
                let is_unknown = !entry.position.is_empty() || position[1..] == *UNKNOWN;
                entry.position = if is_unknown { UNKNOWN.into() } else { position.into() };
            }
        }
        Some(())
    }

    pub(super) fn position(&self, topic: usize) -> Option<&str> {
        let position = self.0[topic].position.as_str();
        if position.is_empty() { None } else { Some(position) }
    }

    /// Sets the position of the topic with the index `topic`. Text that does not have the form of a position becomes
    /// [`UNKNOWN`], so that it cannot inject a field into the stream. Returns whether the id has changed.
    pub(super) fn set(&mut self, topic: usize, position: &str) -> bool {
        let old = &mut self.0[topic].position;
        let new = if is_position(position) { position } else { UNKNOWN };
        let has_changed = old != new;
        old.clear();
        old.push_str(new);
        has_changed
    }

    /// Writes the line with the field `id`, unless no topic has a position.
    pub(crate) fn write(&self, output: &mut Vec<u8>) {
        let start = output.len();
        for IdEntry { key, position } in self.0.iter().filter(|entry| !entry.position.is_empty()) {
            output.extend_from_slice(if output.len() == start { b"id: " } else { b"," });
            output.extend_from_slice(key);
            output.push(b'@');
            output.extend_from_slice(position.strip_prefix('@').unwrap_or(position).as_bytes());
        }
        if output.len() > start {
            output.push(b'\n');
        }
    }
}

/// Whether `text` has the form of a position. Only the history checks whether the position is valid.
fn is_position(text: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b'_');
    (2..=MAX_POSITION_BYTES).contains(&text.len())
        && text.strip_prefix('@').is_some_and(|rest| rest.bytes().all(is_plain))
}

fn key_of(topic: &str) -> [u8; KEY_BYTES] {
    let mut hasher = FnvHasher::default();
    hasher.write(topic.as_bytes());
    let hash = hasher.finish();
    let key = format!("{:08x}", (hash ^ (hash >> 32)) as u32);
    key.into_bytes().try_into().expect("32 bits have eight digits")
}

#[cfg(test)]
mod tests {
    use wingbeat_base::SeededRandom;

    use super::*;

    fn topics(names: &[&str]) -> Vec<Box<str>> {
        names.iter().map(|name| (*name).into()).collect()
    }

    fn text(id: &EventId) -> Vec<u8> {
        let mut line = Vec::new();
        id.write(&mut line);
        line.strip_prefix(b"id: ").map_or_else(Vec::new, |id| id.strip_suffix(b"\n").unwrap().to_vec())
    }

    #[test]
    fn the_ids_of_this_release_stay_readable() {
        let none = Some(UNKNOWN);
        for (id, expected) in [
            ("", [None, None]),
            ("296230c0@9f3c.50.0", [Some("@9f3c.50.0"), None]),
            ("00000000@1.2.3,296230c0@none", [none, None]),
            ("296230c0@1.2.3,296230c0@1.2.4", [none, None]),
            ("296230c0@1.2.3,", [none, none]),
            ("296230c0@", [none, none]),
            ("296230c0@1 2", [none, none]),
            ("296230cé@1", [none, none]),
            ("17", [none, none]),
        ] {
            let read = EventId::read(id.as_bytes(), &topics(&["a", "b"]));
            assert_eq!([read.position(0), read.position(1)], expected, "{id}");
        }
    }

    #[test]
    fn each_topic_gets_its_own_position_back_in_any_other_list_of_topics() {
        for seed in 0..500 {
            let mut random = SeededRandom::new(seed);
            let [old, new] = [(); 2].map(|()| {
                let mut all: Vec<Box<str>> = (0..20).map(|number| format!("t:{number}").into()).collect();
                Vec::from_iter((0..=random.index(16)).map(|_| all.swap_remove(random.index(all.len()))))
            });
            let mut id = EventId::read(b"", &old);
            for _ in 0..old.len() {
                let position = format!("@{seed:x}.{}.0", random.index(1000));
                id.set(random.index(old.len()), [&position, UNKNOWN, "@1\nid: 2"][random.index(3)]);
            }
            let read = EventId::read(&text(&id), &new);
            for (index, topic) in new.iter().enumerate() {
                let expected = old.iter().position(|other| other == topic).and_then(|index| id.position(index));
                assert_eq!(read.position(index), expected, "seed {seed}");
            }
        }
    }

    #[test]
    fn a_damaged_id_is_written_back_as_one_plain_line() {
        let topics = topics(&["a", "b"]);
        for seed in 0..2000 {
            let (mut random, mut id) = (SeededRandom::new(seed), b"296230c0@9f3c.50.0,00000000@none".to_vec());
            for _ in 0..=random.index(3) {
                id.insert(random.index(id.len() + 1), b"\n\r\0,@ :1a\xc3\xff"[random.index(11)]);
            }
            let read = EventId::read(&id, &topics);
            assert!(text(&read).iter().all(u8::is_ascii_graphic), "seed {seed}");
            assert_eq!(EventId::read(&text(&read), &topics), read, "seed {seed}");
        }
    }
}
