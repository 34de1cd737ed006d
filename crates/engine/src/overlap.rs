//! Merges what two connections receive while a node moves from one server of its broker to another. This file does no
//! IO.
//!
//! Both connections get the same packets for a while, and either can be ahead. Packets have no sequence number, so a
//! copy is recognised by its content. Each connection gets the packets of one sender in order. So once a packet has
//! come on both, neither will bring an earlier packet of that sender.
//!
//! Until the *switch*, the node delivers the packets of the old connection, and holds those that only the new one has
//! brought. At the switch it delivers what it holds. From then on, it delivers the packets of the new connection, except
//! those that the old one has brought before.
//!
//! If a sender repeats a packet byte for byte, the repetition can be taken for a copy, and is then lost.

use std::collections::{HashMap, VecDeque};
use std::hash::{BuildHasher as _, RandomState};
use std::time::{Duration, Instant};

use wingbeat_channels::pubsub::Envelope;

use crate::packet::unpack;

/// How much later a packet may reach one server of a broker than another.
pub const MAX_SERVER_LAG: Duration = Duration::from_millis(250);

/// The limit for the packets that have come on only one connection, in bytes.
const MAX_BYTES: usize = 32 << 20;

/// What each such packet counts beside a held payload. It is more than its memory, which keeps the searches short.
const PACKET_BYTES: usize = 512;

/// The packets that have come on only one of the two connections.
pub(crate) struct Overlap {
    hasher: RandomState,
    senders: HashMap<u64, Unmatched>,
    /// Before this time, the new connection can bring a packet that the old one had delivered before the overlap.
    trusted_from: Instant,
    bytes: usize,
    /// How many packets have been held so far.
    held_count: u64,
    stage: OverlapStage,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum OverlapStage {
    Holding,
    /// The limit was exceeded, so copies can no longer be recognised.
    Overrun,
    Switched,
}

/// The packets of one sender, in order.
#[derive(Default)]
struct Unmatched {
    /// The hashes of those that only the old connection has brought.
    delivered: VecDeque<u64>,
    /// Those that only the new connection has brought.
    held: VecDeque<HeldPacket>,
}

struct HeldPacket {
    hash: u64,
    /// The position among the held packets of all senders.
    position: u64,
    /// `None` if the packet has come too early to be delivered.
    payload: Option<Box<[u8]>>,
}

impl HeldPacket {
    fn bytes(&self) -> usize {
        PACKET_BYTES + self.payload.as_ref().map_or(0, |payload| payload.len())
    }
}

impl Overlap {
    /// Call this before the new connection subscribes.
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            hasher: RandomState::new(),
            senders: HashMap::new(),
            trusted_from: now + MAX_SERVER_LAG,
            bytes: 0,
            held_count: 0,
            stage: OverlapStage::Holding,
        }
    }

    /// Handles a packet of the old connection. Returns whether to deliver it.
    pub(crate) fn handle_old(&mut self, payload: &[u8]) -> bool {
        if self.stage != OverlapStage::Holding {
            return self.stage == OverlapStage::Overrun;
        }
        let hash = self.hasher.hash_one(payload);
        let sender = self.senders.entry(self.sender_of(payload).unwrap_or(hash)).or_default();
        if let Some(index) = sender.held.iter().position(|held| held.hash == hash) {
            self.bytes -= sender.held.drain(..=index).map(|held| held.bytes()).sum::<usize>();
        } else {
            sender.delivered.push_back(hash);
            self.count(PACKET_BYTES);
        }
        true
    }

    /// Handles a packet of the new connection. Returns whether to deliver it.
    pub(crate) fn handle_new(&mut self, payload: &[u8], now: Instant) -> bool {
        if self.stage == OverlapStage::Overrun {
            return false;
        }
        let hash = self.hasher.hash_one(payload);
        let key = self.sender_of(payload).unwrap_or(hash);
        let sender = self.senders.entry(key).or_default();
        if let Some(index) = sender.delivered.iter().position(|delivered| *delivered == hash) {
            self.bytes -= sender.delivered.drain(..=index).len() * PACKET_BYTES;
            self.bytes -= sender.held.drain(..).map(|held| held.bytes()).sum::<usize>();
            return false;
        }
        if self.stage == OverlapStage::Switched {
            // The new connection has passed the last packet that the old one has brought from this sender.
            self.senders.remove(&key);
            return true;
        }
        let payload = (now >= self.trusted_from).then(|| payload.into());
        let held = HeldPacket { hash, position: self.held_count, payload };
        let bytes = held.bytes();
        sender.held.push_back(held);
        self.held_count += 1;
        self.count(bytes);
        false
    }

    /// Switches to the new connection, and returns the packets to deliver now. Returns `None` if the limit was
    /// exceeded. The node must then stay with the old connection.
    pub(crate) fn switch(&mut self) -> Option<Vec<Box<[u8]>>> {
        if self.stage == OverlapStage::Overrun {
            return None;
        }
        self.stage = OverlapStage::Switched;
        let mut held = Vec::from_iter(self.senders.values_mut().flat_map(|sender| sender.held.drain(..)));
        held.sort_unstable_by_key(|held| held.position);
        Some(held.into_iter().filter_map(|held| held.payload).collect())
    }

    fn count(&mut self, bytes: usize) {
        self.bytes += bytes;
        if self.bytes + self.senders.len() * PACKET_BYTES > MAX_BYTES {
            self.stage = OverlapStage::Overrun;
            self.senders = HashMap::new();
        }
    }

    /// The hash of the name of the node that has sent a packet. `None` if the packet does not begin with that name.
    fn sender_of(&self, payload: &[u8]) -> Option<u64> {
        let envelope = Envelope::decode(unpack(payload).next()?.ok()?, usize::MAX).ok()?;
        (!envelope.origin().starts_with('\0')).then(|| self.hasher.hash_one(envelope.origin()))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use wingbeat_channels::Payload;

    use super::*;
    use crate::packet::{Outgoing, pack};

    fn packet(sender: &str, event: &str) -> Vec<u8> {
        let envelope = Envelope::encode(sender, "topic", event, Payload::empty().borrow(), usize::MAX).unwrap();
        pack(&[Outgoing { node: None, envelope }], usize::MAX)[0].payload.to_vec()
    }

    /// The old connection brings `sent[..old_end]`, and the new one `sent[new_start..]`. Each of `turns` says whether
    /// the old one is next, and the switch follows the last. Returns what is delivered.
    fn merge(sent: &[Vec<u8>], new_start: usize, old_end: usize, turns: &[bool]) -> Vec<Vec<u8>> {
        let start = Instant::now();
        let (mut overlap, now) = (Overlap::new(start), start + MAX_SERVER_LAG);
        let (mut old, mut new) = (sent[..old_end].iter(), sent[new_start..].iter());
        let mut delivered = Vec::new();
        for is_old in turns.iter().copied().chain(vec![true; old_end]) {
            if is_old {
                delivered.extend(old.next().filter(|packet| overlap.handle_old(packet)).cloned());
            } else {
                delivered.extend(new.next().filter(|packet| overlap.handle_new(packet, now)).cloned());
            }
        }
        delivered.extend(overlap.switch().unwrap().into_iter().map(Vec::from));
        assert!(!overlap.handle_old(&packet("a", "late")));
        delivered.extend(new.filter(|packet| overlap.handle_new(packet, now)).cloned());
        delivered
    }

    proptest! {
        #[test]
        fn different_packets_arrive_once_and_in_order(
            senders in prop::collection::vec("[ab\0]", 20),
            new_start in 0..10_usize,
            old_end in 10..20_usize,
            turns in prop::collection::vec(any::<bool>(), 0..40),
        ) {
            let sent = Vec::from_iter(senders.iter().enumerate().map(|(n, sender)| packet(sender, &n.to_string())));
            prop_assert_eq!(merge(&sent, new_start, old_end, &turns), sent);
        }

        #[test]
        fn equal_packets_are_never_doubled_or_reordered(
            events in prop::collection::vec("[xyz]", 20),
            new_start in 0..20_usize,
            old_end in 0..20_usize,
            turns in prop::collection::vec(any::<bool>(), 0..40),
        ) {
            let sent = Vec::from_iter(events.iter().map(|event| packet("a", event)));
            let mut rest = sent.iter();
            for delivered in merge(&sent, new_start, old_end, &turns) {
                prop_assert!(rest.any(|packet| *packet == delivered));
            }
        }
    }

    #[test]
    fn a_late_copy_of_a_packet_from_before_the_overlap_is_dropped() {
        let start = Instant::now();
        let mut overlap = Overlap::new(start);
        overlap.handle_new(&packet("quiet", "before"), start);
        overlap.handle_new(&packet("busy", "before"), start + 2 * MAX_SERVER_LAG);
        overlap.handle_old(&packet("busy", "during"));
        overlap.handle_new(&packet("busy", "during"), start + 2 * MAX_SERVER_LAG);
        assert_eq!(overlap.switch(), Some(Vec::new()));
    }

    #[test]
    fn beyond_the_limit_the_old_connection_stays_in_use() {
        let start = Instant::now();
        let mut overlap = Overlap::new(start);
        assert!(!overlap.handle_new(&vec![0; MAX_BYTES], start + MAX_SERVER_LAG));
        assert_eq!(overlap.switch(), None);
        assert!(overlap.handle_old(&packet("a", "next")));
    }
}
