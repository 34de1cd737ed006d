//! The send queue of one session: the messages that wait for space in its window.
//!
//! Each room has its own queue, called a lane, which keeps the order of the room's messages. The lanes are served round
//! robin, so a room with much to send delays only itself.
//!
//! A long message is split into parts. Short messages have priority, but after as many bytes as one part has, a part of
//! a long message is sent. Only a few long messages are sent at once. If many of them shared the link, none would
//! arrive before its timeout.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use bytes::Bytes;

use super::message::{BodyKind, Message};

/// The memory limit of one room's queue (a lane), in bytes. `MAX_BYTES` is the limit of all lanes together. An empty
/// lane always accepts a short message.
const MAX_LANE_BYTES: usize = 64 << 20;
const MAX_BYTES: usize = 256 << 20;

/// The memory that a message takes beside its body.
const MESSAGE_BYTES: usize = 256;

/// The number of long messages whose parts are sent alternately. Further long messages wait.
const SIDE_BY_SIDE: usize = 4;

/// Identifies a queue of messages that must keep their order. It is a hash of the room's topic, so two rooms may share
/// a lane by chance. They then only delay each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Lane(u64);

impl Lane {
    /// The lane of all messages about a room, except for large snapshots.
    pub(crate) fn of(topic: &str) -> Self {
        let mut hasher = DefaultHasher::new();
        topic.hash(&mut hasher);
        Self(hasher.finish() & !1)
    }

    /// The separate lane for the room's large snapshots, so that many joins do not delay the messages of the members.
    pub(crate) fn for_snapshots(self) -> Self {
        Self(self.0 | 1)
    }
}

/// A message, or a part of its body.
#[derive(Debug, PartialEq)]
pub(super) struct Piece {
    pub(super) message: Message<'static>,
    pub(super) kind: Option<BodyKind>,
    pub(super) body: Bytes,
    /// An id that all pieces of one split body share. `None` if the body is not split.
    pub(super) stream: Option<u64>,
}

/// The send queue of one session, which serves the rooms round robin. See the [module](self).
#[derive(Debug)]
pub(super) struct Turns {
    part_bytes: usize,
    lanes: BTreeMap<Lane, Queue>,
    /// The lanes whose first message is short, in the order in which they are served. `long` has the other lanes.
    short: VecDeque<Lane>,
    long: VecDeque<Lane>,
    /// The bytes of short messages that were sent since the last part of a long message.
    short_bytes: usize,
    bytes: usize,
    streams: u64,
}

#[derive(Debug, Default)]
struct Queue {
    pieces: VecDeque<Piece>,
    bytes: usize,
}

impl Piece {
    fn bytes(&self) -> usize {
        MESSAGE_BYTES + self.body.len()
    }
}

impl Turns {
    pub(super) fn new(part_bytes: usize) -> Self {
        let (lanes, short, long) = Default::default();
        Self { part_bytes, lanes, short, long, short_bytes: 0, bytes: 0, streams: 0 }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.lanes.is_empty()
    }

    pub(super) fn has(&self, lane: Lane) -> bool {
        self.lanes.contains_key(&lane)
    }

    /// Queues a message, or returns `false` if its lane is full. A message without a body is always accepted, but is
    /// not queued again if it equals the last message of the lane.
    pub(super) fn push(&mut self, lane: Lane, piece: Piece) -> bool {
        let (bytes, is_short) = (piece.bytes(), piece.body.len() <= self.part_bytes);
        let fits = match self.lanes.get(&lane) {
            Some(queue) if piece.kind.is_none() && queue.pieces.back() == Some(&piece) => return true,
            Some(queue) => queue.bytes + bytes <= MAX_LANE_BYTES && self.bytes + bytes <= MAX_BYTES,
            None => is_short || self.bytes + bytes <= MAX_BYTES,
        };
        if !fits && piece.kind.is_some() {
            return false;
        }
        let queue = self.lanes.entry(lane).or_default();
        queue.pieces.push_back(piece);
        queue.bytes += bytes;
        self.bytes += bytes;
        if queue.pieces.len() == 1 {
            self.line_up(lane);
        }
        true
    }

    /// Drops the unsent part of the body of the answer to the request `id`.
    pub(super) fn cut_answer(&mut self, lane: Lane, id: u64) {
        let Some(queue) = self.lanes.get_mut(&lane) else { return };
        let is_due = |piece: &&mut Piece| matches!(piece.message, Message::Answer { id: other, .. } if other == id);
        if let Some(piece) = queue.pieces.iter_mut().find(is_due) {
            let bytes = std::mem::take(&mut piece.body).len();
            queue.bytes -= bytes;
            self.bytes -= bytes;
        }
    }

    /// Cancels the queued call `id`, unless a part of it was already sent. Returns whether the call was cancelled.
    ///
    /// The call of a member is replaced by a `Leave`, because the member's later calls may depend on it and must not
    /// run. The call of a route is replaced by a message without effect.
    pub(super) fn cut_call(&mut self, lane: Lane, id: u64) -> bool {
        let Some(queue) = self.lanes.get_mut(&lane) else { return false };
        let found = queue.pieces.iter_mut().find_map(|piece| match piece.message {
            Message::Call { id: other, member, .. } if other == id && piece.stream.is_none() => Some((piece, member)),
            _ => None,
        });
        let Some((piece, member)) = found else { return false };
        queue.bytes -= piece.body.len();
        self.bytes -= piece.body.len();
        let message = member.map_or(Message::Miss { id }, |member| Message::Leave { member });
        *piece = Piece { message, kind: None, body: Bytes::new(), stream: None };
        true
    }

    /// The next piece to send.
    pub(super) fn pop(&mut self) -> Option<Piece> {
        let is_long = !self.long.is_empty() && (self.short.is_empty() || self.short_bytes >= self.part_bytes);
        let lane = if is_long { self.long.pop_front() } else { self.short.pop_front() }?;
        let queue = self.lanes.get_mut(&lane)?;
        let first = queue.pieces.front_mut()?;
        let (piece, bytes) = if first.body.len() > self.part_bytes {
            let stream = Some(*first.stream.get_or_insert_with(|| {
                self.streams += 1;
                self.streams
            }));
            self.long.insert(self.long.len().min(SIDE_BY_SIDE - 1), lane);
            let body = first.body.split_to(self.part_bytes);
            (Piece { message: Message::Part, kind: None, body, stream }, self.part_bytes)
        } else {
            let piece = queue.pieces.pop_front()?;
            let bytes = piece.bytes();
            (piece, bytes)
        };
        queue.bytes -= bytes;
        self.bytes -= bytes;
        self.short_bytes = if is_long { 0 } else { self.short_bytes.saturating_add(bytes) };
        if piece.message != Message::Part {
            self.line_up(lane);
        }
        Some(piece)
    }

    /// Puts `lane` at the end of `short` or `long`, by the size of its first message. Removes the lane if it is empty.
    fn line_up(&mut self, lane: Lane) {
        match self.lanes.get(&lane).and_then(|queue| queue.pieces.front()) {
            Some(first) if first.body.len() > self.part_bytes => self.long.push_back(lane),
            Some(_) => self.short.push_back(lane),
            None => drop(self.lanes.remove(&lane)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PART: usize = 1024;

    fn answer(id: u64, bytes: usize) -> Piece {
        let message = Message::Answer { id, status: None, stop: None };
        Piece { message, kind: Some(BodyKind::Binary), body: vec![id as u8; bytes].into(), stream: None }
    }

    /// Pops all pieces. Returns the id of each answer in the order of completion, with the total bytes of bodies that
    /// were sent until then.
    fn send_all(turns: &mut Turns) -> Vec<(u64, usize)> {
        let (mut sent, mut done) = (0, Vec::new());
        while let Some(piece) = turns.pop() {
            assert!(piece.body.len() <= PART);
            sent += piece.body.len();
            if let Message::Answer { id, .. } = piece.message {
                done.push((id, sent));
            }
        }
        assert_eq!((turns.is_empty(), turns.bytes), (true, 0));
        done
    }

    #[test]
    fn a_room_keeps_its_order_and_delays_no_other() {
        let mut turns = Turns::new(PART);
        for (id, topic, bytes) in [(1, "a", 100 * PART), (2, "a", 1), (3, "b", 1), (4, "c", 3 * PART)] {
            assert!(turns.push(Lane::of(topic), answer(id, bytes)));
        }
        assert_eq!(send_all(&mut turns), [(3, 1), (4, 6 * PART + 1), (1, 103 * PART + 1), (2, 103 * PART + 2)]);
    }

    #[test]
    fn the_first_of_many_long_messages_does_not_wait_for_all() {
        let mut turns = Turns::new(PART);
        (0..100).for_each(|id| assert!(turns.push(Lane::of(&id.to_string()), answer(id, 10 * PART))));
        assert_eq!(send_all(&mut turns)[0], (0, 37 * PART));
    }

    #[test]
    fn short_messages_do_not_starve_a_long_one() {
        let mut turns = Turns::new(PART);
        turns.push(Lane::of("long"), answer(0, 4 * PART));
        (1..1000).for_each(|id| assert!(turns.push(Lane::of("short"), answer(id, PART / 2))));
        assert!(send_all(&mut turns).contains(&(0, 8 * PART)));
    }

    #[test]
    fn a_full_lane_refuses_only_its_own_messages_with_a_body() {
        let (mut turns, lane) = (Turns::new(PART), Lane::of("a"));
        assert!(turns.push(lane, answer(1, MAX_LANE_BYTES - MESSAGE_BYTES)));
        assert!(!turns.push(lane, answer(2, 1)));
        assert!(turns.push(Lane::of("b"), answer(3, 2 * PART)));
        for _ in 0..3 {
            assert!(turns.push(lane, Piece { kind: None, ..answer(4, 0) }));
        }
        turns.cut_answer(lane, 1);
        assert_eq!(send_all(&mut turns), [(1, 0), (4, 0), (3, 2 * PART)]);
    }
}
