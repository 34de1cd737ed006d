//! Stores the frames of one connection, and removes the oldest ones when memory is needed.

use std::collections::VecDeque;
use std::ops::Range;

use wingbeat_websocket::{MessageKind, RawFrame};

use super::payloads::{PayloadLocation, Payloads};
use crate::record::{Frame, Message, Origin, Side, Timestamp};

/// The allocator's overhead for each allocation.
pub(super) const ALLOCATION_BYTES: usize = 16;

/// The bit of a frame's first byte that is set in the opcodes of control frames (RFC 6455 §5.5).
const CONTROL_BIT: u8 = 0x08;

/// A stored frame.
pub(super) struct StoredFrame {
    at: Timestamp,
    payload_bytes: u64,
    /// Where the payload is stored. A payload above the recorder's limit is cut. [`Ring::push`] sets this field.
    payload: PayloadLocation,
    mask: [u8; 4],
    /// The first byte on the wire: FIN, the reserved bits and the opcode.
    first_byte: u8,
    header_bytes: u8,
    from: Side,
    is_masked: bool,
    /// Whether the payload may contain a part of a secret, so that it must not be shown.
    pub(super) is_withheld: bool,
    pub(super) origin: Origin,
    /// Data that only few frames have.
    pub(super) extra: Option<Box<Extra>>,
}

/// Keeps `StoredFrame` small, because each frame needs this memory in addition to its payload.
const _: () = assert!(size_of::<StoredFrame>() <= 48);

#[derive(Default)]
pub(super) struct Extra {
    /// The complete message that ends with this frame, if that message was fragmented or compressed.
    pub(super) message: Option<Message>,
    /// The parts of the content that were masked before it was stored.
    pub(super) masked: Vec<Range<usize>>,
    pub(super) violation: Option<String>,
}

impl Extra {
    fn bytes(&self) -> usize {
        let message = self.message.as_ref().map_or(0, |message| message.payload.len());
        let masked = self.masked.capacity() * size_of::<Range<usize>>();
        2 * ALLOCATION_BYTES + size_of::<Self>() + message + masked + self.violation.as_ref().map_or(0, String::len)
    }
}

impl StoredFrame {
    pub(super) fn new(from: Side, at: Timestamp, frame: &RawFrame<'_>) -> Self {
        Self {
            at,
            payload_bytes: frame.payload_bytes,
            payload: PayloadLocation::default(),
            mask: frame.mask.unwrap_or_default(),
            first_byte: u8::from(frame.fin) << 7 | frame.reserved << 4 | frame.opcode,
            header_bytes: frame.header_bytes as u8,
            from,
            is_masked: frame.mask.is_some(),
            is_withheld: false,
            origin: Origin::Wire,
            extra: None,
        }
    }

    fn is_fin(&self) -> bool {
        self.first_byte & 0x80 != 0
    }

    /// Whether this is a data frame of `from`.
    fn is_data_of(&self, from: Side) -> bool {
        self.from == from && self.first_byte & CONTROL_BIT == 0
    }

    /// The memory of the frame without its payload.
    fn bytes(&self) -> usize {
        // Count a quarter more, because the ring allocates up to a quarter more slots than it needs.
        size_of::<Self>() * 5 / 4 + self.extra.as_ref().map_or(0, |extra| extra.bytes())
    }
}

/// The frames of one connection.
#[derive(Default)]
pub(super) struct Ring {
    frames: VecDeque<StoredFrame>,
    payloads: Payloads,
    forgotten: u64,
    /// The memory of the frames without their payloads.
    frame_bytes: usize,
}

/// A copy of a frame. Secrets in its payload are not masked yet.
pub(super) struct CopiedFrame {
    pub(super) frame: Frame,
    pub(super) payload: Option<Vec<u8>>,
}

impl Ring {
    /// The memory that the ring uses, in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.frame_bytes + self.payloads.memory_bytes()
    }

    pub(super) fn len(&self) -> usize {
        self.frames.len()
    }

    /// How many frames were removed. The oldest stored frame therefore has the number `forgotten() + 1`.
    pub(super) fn forgotten(&self) -> u64 {
        self.forgotten
    }

    /// The number of the last frame; 0 if there was none.
    pub(super) fn last(&self) -> u64 {
        self.forgotten + self.frames.len() as u64
    }

    /// Adds a frame with `payload`, which may be cut.
    pub(super) fn push(&mut self, mut frame: StoredFrame, payload: &[u8]) {
        frame.payload = self.payloads.push(payload);
        self.frame_bytes += frame.bytes();
        if self.frames.len() == self.frames.capacity() {
            // Grow by a quarter. `push_back` would double the capacity, and half of it could stay unused.
            self.frames.reserve_exact(self.frames.len() / 4 + 4);
        }
        self.frames.push_back(frame);
    }

    /// Removes the oldest frame. Returns false if there was none.
    pub(super) fn forget_first(&mut self) -> bool {
        let Some(frame) = self.frames.pop_front() else { return false };
        self.frame_bytes -= frame.bytes();
        self.payloads.remove(frame.payload);
        self.forgotten += 1;
        // Release the capacity that is left over from an earlier burst of frames.
        if self.frames.is_empty() {
            self.frames = VecDeque::new();
            self.payloads = Payloads::default();
        } else if self.frames.capacity() > self.frames.len() * 3 / 2 + 4 {
            self.frames.shrink_to(self.frames.len() * 9 / 8);
        }
        true
    }

    /// Removes the oldest frames until `space` bytes are freed, but frees at most half of the ring's memory.
    pub(super) fn forget(&mut self, space: usize) {
        let target_bytes = self.bytes() - space.min(self.bytes() / 2 + 1);
        while self.bytes() > target_bytes && self.forget_first() {}
    }

    /// Changes the frame with this number, if it is still stored.
    pub(super) fn update(&mut self, number: u64, update: impl FnOnce(&mut StoredFrame)) {
        let index = number.checked_sub(self.forgotten + 1);
        let frame = index.and_then(|index| self.frames.get_mut(usize::try_from(index).ok()?));
        if let Some(frame) = frame {
            self.frame_bytes -= frame.bytes();
            update(frame);
            self.frame_bytes += frame.bytes();
        }
    }

    /// Lets readers see the payloads of a message's fragments. They were hidden until the complete message could be
    /// searched for secrets. `first` is the number of the message's first frame.
    pub(super) fn release(&mut self, from: Side, first: u64) {
        let skipped = first.saturating_sub(self.forgotten + 1) as usize;
        // A dropped frame is no part of the message, so it has not been searched.
        let is_fragment = |frame: &&mut StoredFrame| frame.is_data_of(from) && frame.origin != Origin::Dropped;
        for frame in self.frames.iter_mut().skip(skipped).filter(is_fragment) {
            frame.is_withheld = frame.payload.is_empty() && frame.payload_bytes > 0;
        }
    }

    /// Copies up to `max` frames, beginning with number `from`.
    pub(super) fn copy(&self, connection: u64, from: u64, max: usize) -> impl Iterator<Item = CopiedFrame> {
        let skipped = from.saturating_sub(self.forgotten + 1) as usize;
        let frames = self.frames.iter().enumerate().skip(skipped).take(max);
        frames.map(move |(index, frame)| {
            copied(connection, self.forgotten + 1 + index as u64, frame, self.payloads.get(frame.payload))
        })
    }
}

fn copied(connection: u64, number: u64, frame: &StoredFrame, payload: &[u8]) -> CopiedFrame {
    let payload = (!frame.is_withheld).then(|| payload.to_vec());
    let fin = frame.is_fin();
    let reserved = (frame.first_byte >> 4) & 0b111;
    let opcode = frame.first_byte & 0x0F;
    let extra = frame.extra.as_deref();
    let frame = Frame {
        connection,
        number,
        at: frame.at,
        from: frame.from,
        fin,
        reserved,
        opcode,
        mask: frame.is_masked.then_some(frame.mask),
        header_bytes: frame.header_bytes,
        payload_bytes: frame.payload_bytes,
        payload: None,
        message: extra.and_then(|extra| extra.message.clone()),
        masked: extra.map(|extra| extra.masked.clone()).unwrap_or_default(),
        violation: extra.and_then(|extra| extra.violation.clone()),
        origin: frame.origin,
    };
    CopiedFrame { frame, payload }
}

/// The kind of the message, if the frame is a complete and uncompressed one.
pub(super) fn unfragmented_kind(frame: &Frame) -> Option<MessageKind> {
    // Compression sets a reserved bit. The opcodes 1 and 2 are text and binary.
    match (frame.fin, frame.reserved, frame.opcode) {
        (true, 0, 1) => Some(MessageKind::Text),
        (true, 0, 2) => Some(MessageKind::Binary),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_forgotten_costs_nothing_and_keeps_its_number() {
        let mut ring = Ring::default();
        for number in 0..100_u8 {
            let payload = vec![number; usize::from(number)];
            let payload_bytes = u64::from(number);
            let frame = RawFrame {
                fin: true,
                reserved: 0,
                opcode: 2,
                mask: None,
                payload_bytes,
                header_bytes: 2,
                payload: &payload,
            };
            ring.push(StoredFrame::new(Side::Client, Timestamp::default(), &frame), &payload);
        }
        let before = ring.bytes();
        ring.forget(before / 4);
        assert!((before / 2..=before * 3 / 4).contains(&ring.bytes()), "{} of {before}", ring.bytes());
        let first = ring.copy(1, 0, 1).next().unwrap();
        assert_eq!(first.frame.number, ring.forgotten() + 1);
        assert_eq!(first.payload.unwrap().len() as u64, ring.forgotten());
        while ring.bytes() > 0 {
            ring.forget(usize::MAX);
        }
        assert_eq!((ring.len(), ring.forgotten(), ring.last()), (0, 100, 100));
    }
}
