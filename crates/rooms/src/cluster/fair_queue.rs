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
use wingbeat_transport::hooks::QueueAccount;

use super::message::{BodyKind, WireMessage};

/// The most memory of one room's queue (a lane), in bytes. A server that is short of memory allows less.
const MAX_LANE_BYTES: usize = 64 << 20;

/// A message's memory, excluding its body.
const MESSAGE_BYTES: usize = 256;

/// The number of long messages whose parts are sent alternately. Further long messages wait.
const SIDE_BY_SIDE: usize = 4;

/// Identifies a queue of messages that must keep their order. It is a hash of the room's topic, so two rooms may share
/// a lane by chance. They then only delay each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SendLane(u64);

impl SendLane {
    /// The lane of all messages about a room, except for large snapshots.
    pub(crate) fn of(topic: &str) -> Self {
        let mut hasher = DefaultHasher::new();
        topic.hash(&mut hasher);
        // Clear the lowest bit, which marks the lane for snapshots.
        Self(hasher.finish() & !1)
    }

    /// The separate lane for the room's large snapshots, so that many joins do not delay the messages of the members.
    pub(crate) fn for_snapshots(self) -> Self {
        Self(self.0 | 1)
    }
}

/// A number that a sender attaches to a message, and gets back once the message has left this node.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Receipt(pub(super) u64);

/// A message, or a part of its body.
#[derive(Debug, PartialEq)]
pub(super) struct MessagePiece {
    pub(super) message: WireMessage<'static>,
    pub(super) kind: Option<BodyKind>,
    pub(super) body: Bytes,
    /// An id that all pieces of one split body share. `None` if the body is not split.
    pub(super) stream: Option<u64>,
    /// Only the last piece of a message has its receipt.
    pub(super) receipt: Option<Receipt>,
}

/// The messages that wait to be sent to one other node. Each room has its own queue, and these queues are served round
/// robin.
#[derive(Debug)]
pub(super) struct FairQueue {
    part_bytes: usize,
    lanes: BTreeMap<SendLane, LaneQueue>,
    /// The rooms' queues (lanes) whose first message is short, in the order in which they are served. `long` has the
    /// other lanes.
    short: VecDeque<SendLane>,
    long: VecDeque<SendLane>,
    /// The bytes of short messages that were sent since the last part of a long message.
    short_bytes: usize,
    account: QueueAccount,
    /// Counts the bodies that were split, to give each its `MessagePiece::stream` id.
    streams: u64,
}

#[derive(Debug, Default)]
struct LaneQueue {
    pieces: VecDeque<MessagePiece>,
    bytes: usize,
}

impl MessagePiece {
    fn bytes(&self) -> usize {
        MESSAGE_BYTES + self.body.len()
    }
}

impl FairQueue {
    pub(super) fn new(part_bytes: usize, account: QueueAccount) -> Self {
        Self {
            part_bytes,
            lanes: BTreeMap::new(),
            short: VecDeque::new(),
            long: VecDeque::new(),
            short_bytes: 0,
            account,
            streams: 0,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.lanes.is_empty()
    }

    pub(super) fn has(&self, lane: SendLane) -> bool {
        self.lanes.contains_key(&lane)
    }

    /// Queues a message, or returns `false` if its lane is full. A message without a body is always accepted, but is
    /// not queued again if it equals the last message of the lane, unless the receiver adds such messages up.
    pub(super) fn push(&mut self, lane: SendLane, piece: MessagePiece) -> bool {
        let bytes = piece.bytes();
        let is_short = piece.body.len() <= self.part_bytes;
        let has_body = piece.kind.is_some();
        let is_idempotent = match piece.message {
            // The receiver adds up these messages, so each one counts.
            WireMessage::Delivered { .. } => false,
            _ => !has_body,
        };
        let fits = match self.lanes.get(&lane) {
            Some(queue) if is_idempotent && queue.pieces.back() == Some(&piece) => return true,
            Some(queue) => self.has_space_in(queue, bytes),
            None => is_short || !self.account.is_full(),
        };
        if has_body && !fits {
            return false;
        }
        let queue = self.lanes.entry(lane).or_default();
        queue.pieces.push_back(piece);
        queue.bytes += bytes;
        self.account.add(bytes);
        if queue.pieces.len() == 1 {
            self.line_up(lane);
        }
        true
    }

    /// In addition to its first message, a lane may take half of the queue. It may always take the size of one part, so
    /// that the members of a quiet room need not join again when other rooms fill the queue.
    fn has_space_in(&self, queue: &LaneQueue, bytes: usize) -> bool {
        let waiting_bytes = queue.bytes - queue.pieces.front().map_or(0, MessagePiece::bytes);
        let has_memory = !self.account.is_full() && waiting_bytes < self.account.max_bytes() / 2;
        queue.bytes + bytes <= MAX_LANE_BYTES && (has_memory || waiting_bytes + bytes <= self.part_bytes)
    }

    /// If the answer to the request `id` is still queued, drops the part of its body that was not sent yet.
    pub(super) fn cut_answer(&mut self, lane: SendLane, id: u64) {
        let Some(queue) = self.lanes.get_mut(&lane) else { return };
        let is_answer =
            |piece: &&mut MessagePiece| matches!(piece.message, WireMessage::Answer { id: other, .. } if other == id);
        if let Some(piece) = queue.pieces.iter_mut().find(is_answer) {
            let bytes = std::mem::take(&mut piece.body).len();
            queue.bytes -= bytes;
            self.account.remove(bytes);
        }
    }

    /// Cancels the queued call `id`, unless a part of it was already sent. Returns whether the call was cancelled.
    ///
    /// The call of a member is replaced by a `Leave`, because the member's later calls may depend on it and must not
    /// run. The call of a route is replaced by a message without effect.
    pub(super) fn cut_call(&mut self, lane: SendLane, id: u64) -> bool {
        let Some(queue) = self.lanes.get_mut(&lane) else { return false };
        let found = queue.pieces.iter_mut().find_map(|piece| match piece.message {
            WireMessage::Call { id: other, member, .. } if other == id && piece.stream.is_none() => {
                Some((piece, member))
            }
            _ => None,
        });
        let Some((piece, member)) = found else { return false };
        queue.bytes -= piece.body.len();
        self.account.remove(piece.body.len());
        let message = match member {
            Some(member) => WireMessage::Leave { member },
            None => WireMessage::Miss { id },
        };
        *piece = MessagePiece { message, kind: None, body: Bytes::new(), stream: None, receipt: None };
        true
    }

    /// The next piece to send.
    pub(super) fn pop(&mut self) -> Option<MessagePiece> {
        let is_long = !self.long.is_empty() && (self.short.is_empty() || self.short_bytes >= self.part_bytes);
        let lane = if is_long { self.long.pop_front() } else { self.short.pop_front() }?;
        let queue = self.lanes.get_mut(&lane)?;
        let first = queue.pieces.front_mut()?;

        let (piece, bytes) = if first.body.len() > self.part_bytes {
            if first.stream.is_none() {
                self.streams += 1;
                first.stream = Some(self.streams);
            }
            let stream = first.stream;
            // The lane goes back behind the other long messages that are being sent, but before those that wait.
            self.long.insert(self.long.len().min(SIDE_BY_SIDE - 1), lane);
            let body = first.body.split_to(self.part_bytes);
            (MessagePiece { message: WireMessage::Part, kind: None, body, stream, receipt: None }, self.part_bytes)
        } else {
            let piece = queue.pieces.pop_front()?;
            let bytes = piece.bytes();
            (piece, bytes)
        };
        queue.bytes -= bytes;
        self.account.remove(bytes);
        self.short_bytes = if is_long { 0 } else { self.short_bytes.saturating_add(bytes) };
        if piece.message != WireMessage::Part {
            self.line_up(lane);
        }
        Some(piece)
    }

    /// Schedules the next message of a room's queue: appends `lane` to the list `short` or `long`, by the size of that
    /// message. Removes the lane if it has no message.
    fn line_up(&mut self, lane: SendLane) {
        match self.lanes.get(&lane).and_then(|queue| queue.pieces.front()) {
            Some(first) if first.body.len() > self.part_bytes => self.long.push_back(lane),
            Some(_) => self.short.push_back(lane),
            None => {
                self.lanes.remove(&lane);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use wingbeat_transport::hooks::ServerMemory;

    use super::*;

    const PART: usize = 1024;

    fn answer(id: u64, bytes: usize) -> MessagePiece {
        let message = WireMessage::Answer { id, status: None, stop: None, sent_bytes: 0 };
        MessagePiece {
            message,
            kind: Some(BodyKind::Binary),
            body: vec![id as u8; bytes].into(),
            stream: None,
            receipt: None,
        }
    }

    /// Pops all pieces. Returns the id of each answer in the order of completion, with the total bytes of bodies that
    /// were sent until then.
    fn send_all(queue: &mut FairQueue) -> Vec<(u64, usize)> {
        let (mut sent, mut done) = (0, Vec::new());
        while let Some(piece) = queue.pop() {
            assert!(piece.body.len() <= PART);
            sent += piece.body.len();
            if let WireMessage::Answer { id, .. } = piece.message {
                done.push((id, sent));
            }
        }
        assert_eq!((queue.is_empty(), queue.account.bytes()), (true, 0));
        done
    }

    #[test]
    fn a_room_keeps_its_order_and_delays_no_other() {
        let mut queue = FairQueue::new(PART, QueueAccount::default());
        for (id, topic, bytes) in [(1, "a", 100 * PART), (2, "a", 1), (3, "b", 1), (4, "c", 3 * PART)] {
            assert!(queue.push(SendLane::of(topic), answer(id, bytes)));
        }
        assert_eq!(send_all(&mut queue), [(3, 1), (4, 6 * PART + 1), (1, 103 * PART + 1), (2, 103 * PART + 2)]);
    }

    #[test]
    fn a_receipt_leaves_with_the_last_piece_of_its_message() {
        let mut queue = FairQueue::new(PART, QueueAccount::default());
        assert!(queue.push(SendLane::of("a"), MessagePiece { receipt: Some(Receipt(7)), ..answer(1, 3 * PART) }));
        let receipts: Vec<_> = std::iter::from_fn(|| queue.pop()).map(|piece| piece.receipt).collect();
        assert_eq!(receipts, [None, None, Some(Receipt(7))]);
    }

    #[test]
    fn the_first_of_many_long_messages_does_not_wait_for_all() {
        let mut queue = FairQueue::new(PART, QueueAccount::default());
        (0..100).for_each(|id| assert!(queue.push(SendLane::of(&id.to_string()), answer(id, 10 * PART))));
        assert_eq!(send_all(&mut queue)[0], (0, 37 * PART));
    }

    #[test]
    fn short_messages_do_not_starve_a_long_one() {
        let mut queue = FairQueue::new(PART, QueueAccount::default());
        queue.push(SendLane::of("long"), answer(0, 4 * PART));
        (1..1000).for_each(|id| assert!(queue.push(SendLane::of("short"), answer(id, PART / 2))));
        assert!(send_all(&mut queue).contains(&(0, 8 * PART)));
    }

    #[test]
    fn a_full_lane_refuses_only_its_own_messages_with_a_body() {
        let (mut queue, lane) = (FairQueue::new(PART, QueueAccount::default()), SendLane::of("a"));
        assert!(queue.push(lane, answer(1, MAX_LANE_BYTES - MESSAGE_BYTES)));
        assert!(!queue.push(lane, answer(2, 1)));
        assert!(queue.push(SendLane::of("b"), answer(3, 2 * PART)));
        for _ in 0..3 {
            assert!(queue.push(lane, MessagePiece { kind: None, ..answer(4, 0) }));
        }
        queue.cut_answer(lane, 1);
        assert_eq!(send_all(&mut queue), [(1, 0), (4, 0), (3, 2 * PART)]);
    }

    #[test]
    fn busy_rooms_fill_the_queue_of_a_small_server_and_a_quiet_room_still_sends() {
        let mut queue = FairQueue::new(PART, ServerMemory::new(64 << 20).queue());
        let mut fill = |topic, bytes| (0..9).filter(|id| queue.push(SendLane::of(topic), answer(*id, bytes))).count();
        assert_eq!([fill("a", 1 << 20), fill("b", 1 << 20), fill("c", 1 << 20), fill("quiet", 1)], [5, 3, 0, 4]);
        assert_eq!(send_all(&mut queue).len(), 12);
    }
}
