//! Frames as they are on the wire, for programs that inspect a connection: finds them in the bytes of one direction,
//! and encodes them to the same bytes again. Nothing is checked, so that such programs also see invalid frames.

use alloc::vec::Vec;

use crate::Opcode;
use crate::mask::Mask;

/// The direction of a frame, from the point of view of this side of the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Direction {
    /// The peer sent the frame.
    Received,
    /// This side sent the frame.
    Sent,
}

/// A frame as it appears on the wire (§5.2), which may be invalid.
///
/// To get complete, uncompressed messages instead, [encode](Self::encode) the frames and pass them to one
/// [`Connection`](crate::Connection) per direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RawFrame<'a> {
    /// The FIN bit: set in the last frame of a message, or in its only one.
    pub fin: bool,
    /// The reserved bits: RSV1 is 4, RSV2 is 2, RSV3 is 1.
    pub reserved: u8,
    /// The opcode, four bits.
    pub opcode: u8,
    /// The masking key, or `None` if the payload was not masked.
    pub mask: Option<[u8; 4]>,
    /// The size of the payload in bytes, as the header gives it.
    pub payload_bytes: u64,
    /// The size of the header in bytes, masking key included. With `payload_bytes` it shows whether the length has its
    /// shortest form.
    pub header_bytes: usize,
    /// The unmasked payload, still compressed if [`is_compressed`](Self::is_compressed). Shorter than
    /// [`payload_bytes`](Self::payload_bytes) if the connection ended within the frame, or if the payload exceeds
    /// [`FrameFinder::with_max_payload_bytes`].
    pub payload: &'a [u8],
}

impl<'a> RawFrame<'a> {
    /// A frame with this header, as [`FrameFinder`] has read it.
    const fn new(header: RawHeader, payload: &'a [u8]) -> Self {
        let RawHeader { first, mask, payload_bytes, header_bytes } = header;
        let fin = first & 0x80 != 0;
        let reserved = first >> 4 & 7;
        let opcode = first & 0xF;
        Self { fin, reserved, opcode, mask, payload_bytes, header_bytes, payload }
    }

    /// Returns the opcode, or `None` if it is reserved.
    pub fn known_opcode(&self) -> Option<Opcode> {
        Opcode::from_bits(self.opcode)
    }

    /// Returns whether RSV1 is set. If permessage-deflate was negotiated, the frame begins a compressed message (RFC
    /// 7692 §6).
    pub const fn is_compressed(&self) -> bool {
        self.reserved & 4 != 0
    }

    /// Returns the size of the whole frame in bytes, header included.
    pub const fn wire_bytes(&self) -> u64 {
        self.payload_bytes.saturating_add(self.header_bytes as u64)
    }

    /// Appends the frame to `output`, byte for byte as it was on the wire.
    pub fn encode(&self, output: &mut Vec<u8>) {
        let masked = if self.mask.is_some() { 0x80 } else { 0 };
        output.push(u8::from(self.fin) << 7 | self.reserved << 4 | self.opcode);
        // The size of the header shows which form the length had: in the second byte, or in two or eight more bytes.
        let key_bytes = if self.mask.is_some() { 4 } else { 0 };
        match self.header_bytes - key_bytes {
            2 => output.push(masked | self.payload_bytes as u8),
            4 => {
                output.push(masked | 126);
                output.extend((self.payload_bytes as u16).to_be_bytes());
            }
            _ => {
                output.push(masked | 127);
                output.extend(self.payload_bytes.to_be_bytes());
            }
        }
        if let Some(key) = self.mask {
            output.extend(key);
        }
        // A key of zeros leaves the payload unchanged.
        let key = self.mask.unwrap_or_default();
        output.extend(self.payload.iter().zip(key.iter().cycle()).map(|(byte, key)| byte ^ key));
    }
}

/// Finds the frames in the bytes of one direction of a connection.
///
/// It stores the payload of the incomplete frame. Its size has no limit by default; set one with
/// [`with_max_payload_bytes`](Self::with_max_payload_bytes) if the bytes have not passed the limits of a
/// [`Connection`](crate::Connection).
///
/// ```
/// use wingbeat_websocket::hooks::FrameFinder;
///
/// let mut payloads = Vec::new();
/// let mut finder = FrameFinder::default();
/// finder.find_all(b"\x81\x02hi\x89", |frame| payloads.push(frame.payload.to_vec()));
/// assert_eq!(payloads, [b"hi"]);
/// assert!(!finder.is_between(), "the next frame has begun");
/// ```
#[derive(Debug)]
pub struct FrameFinder {
    unfinished: Option<PartialRawFrame>,
    /// The bytes of an incomplete header.
    header: [u8; MAX_HEADER_BYTES],
    header_bytes: u8,
    /// The unmasked payload of the incomplete frame.
    payload: Vec<u8>,
    /// Whether the buffer of `payload` came from `exchange_buffer`.
    is_lent: bool,
    max_payload_bytes: usize,
}

impl Default for FrameFinder {
    fn default() -> Self {
        Self {
            unfinished: None,
            header: [0; MAX_HEADER_BYTES],
            header_bytes: 0,
            payload: Vec::new(),
            is_lent: false,
            max_payload_bytes: usize::MAX,
        }
    }
}

/// A frame whose payload is incomplete. The part that has arrived is in [`FrameFinder::payload`].
#[derive(Debug)]
struct PartialRawFrame {
    header: RawHeader,
    /// The masking key, rotated so that its first byte belongs to the next byte of the payload.
    mask: Mask,
    remaining_bytes: u64,
}

impl FrameFinder {
    /// Limits how many bytes of each payload are stored and reported; the rest is dropped. Default: no limit.
    #[must_use]
    pub fn with_max_payload_bytes(self, max_payload_bytes: usize) -> Self {
        Self { max_payload_bytes, ..self }
    }

    /// Swaps the payload buffer with `buffer`, unless a frame is incomplete. A program that inspects many connections
    /// can share one buffer between them this way, which saves allocations.
    pub fn exchange_buffer(&mut self, buffer: &mut Vec<u8>) {
        if self.unfinished.is_none() {
            core::mem::swap(&mut self.payload, buffer);
            self.is_lent = !self.is_lent;
        }
    }

    /// Reads at most one frame from the start of `input` and returns the number of bytes used. `report` is called if
    /// the frame is complete.
    ///
    /// Returns `None` if a header or a control frame is incomplete: call again with the same bytes, followed by more.
    /// [`find_next`](Self::find_next) stores incomplete headers itself.
    pub fn find(&mut self, input: &[u8], report: impl FnOnce(RawFrame<'_>)) -> Option<usize> {
        if self.unfinished.is_some() {
            return Some(self.take_payload(input, report));
        }
        let header = RawHeader::read(input)?;
        let behind = &input[header.header_bytes..];
        let is_whole = header.payload_bytes <= behind.len() as u64;
        if header.is_control() && !is_whole {
            return None;
        }
        self.begin(header);
        Some(header.header_bytes + self.take_payload(behind, report))
    }

    /// As [`find`](Self::find), but does not copy a masked payload that is complete. It unmasks the payload in place,
    /// and sets the masking key in the header to zeros. So a decoder that reads `input` afterwards still gets the same
    /// payload.
    pub fn find_in_place(&mut self, input: &mut [u8], report: impl FnOnce(RawFrame<'_>)) -> Option<usize> {
        if self.unfinished.is_none()
            && let Some(header @ RawHeader { mask: Some(key), payload_bytes, header_bytes, .. }) =
                RawHeader::read(input)
            && payload_bytes <= (input.len() - header_bytes) as u64
        {
            let (head, behind) = input.split_at_mut(header_bytes);
            let payload = &mut behind[..payload_bytes as usize];
            head[header_bytes - key.len()..].fill(0);
            let payload = Mask::new(key).apply(payload);
            report(RawFrame::new(header, &payload[..payload.len().min(self.max_payload_bytes)]));
            return Some(header_bytes + payload.len());
        }
        self.find(input, report)
    }

    fn begin(&mut self, header: RawHeader) {
        self.payload.clear();
        let mask = header.mask.map_or(Mask::NONE, Mask::new);
        self.unfinished = Some(PartialRawFrame { header, mask, remaining_bytes: header.payload_bytes });
    }

    /// Takes the next piece of the payload and returns its size.
    fn take_payload(&mut self, input: &[u8], report: impl FnOnce(RawFrame<'_>)) -> usize {
        let Some(PartialRawFrame { header, mask, remaining_bytes }) = &mut self.unfinished else { return 0 };
        let count = usize::try_from(*remaining_bytes).map_or(input.len(), |remaining| remaining.min(input.len()));
        *remaining_bytes -= count as u64;
        let is_whole = *remaining_bytes == 0;
        if is_whole && header.mask.is_none() && self.payload.is_empty() {
            // The whole payload is in the input and not masked: no copy is needed.
            let header = *header;
            self.unfinished = None;
            report(RawFrame::new(header, &input[..count.min(self.max_payload_bytes)]));
            return count;
        }
        let at = self.payload.len();
        let kept = count.min(self.max_payload_bytes.saturating_sub(at));
        self.payload.extend_from_slice(&input[..kept]);
        // Unmask only the bytes that are kept. After the limit, all further bytes of the payload are dropped, so the
        // key need not be rotated for the dropped bytes.
        mask.apply_piece(&mut self.payload[at..]);
        if is_whole {
            self.finish(report);
        }
        count
    }

    /// Calls `report` for each frame that is complete after `input`, and stores the start of the next one.
    pub fn find_all(&mut self, mut input: &[u8], mut report: impl FnMut(RawFrame<'_>)) {
        while !input.is_empty() {
            let used = self.find_next(input, &mut report);
            input = &input[used..];
        }
    }

    /// Reads `input` up to the end of the current frame, or all of it, and returns the number of bytes used. `report`
    /// is called if the frame is complete.
    pub fn find_next(&mut self, input: &[u8], report: impl FnOnce(RawFrame<'_>)) -> usize {
        if self.unfinished.is_some() {
            return self.take_payload(input, report);
        }
        let before = usize::from(self.header_bytes);
        let count = input.len().min(MAX_HEADER_BYTES - before);
        self.header[before..before + count].copy_from_slice(&input[..count]);
        let Some(header) = RawHeader::read(&self.header[..before + count]) else {
            self.header_bytes += count as u8;
            return count;
        };
        self.header_bytes = 0;
        self.begin(header);
        let used = header.header_bytes - before;
        used + self.take_payload(&input[used..], report)
    }

    /// Whether the input so far ends exactly at the end of a frame. Only there can another frame be inserted into the
    /// stream.
    #[must_use]
    pub const fn is_between(&self) -> bool {
        self.unfinished.is_none() && self.header_bytes == 0
    }

    /// Call this at the end of the stream: reports the incomplete frame with the payload that has arrived. An
    /// incomplete header is dropped.
    pub fn finish(&mut self, report: impl FnOnce(RawFrame<'_>)) {
        self.header_bytes = 0;
        let Some(PartialRawFrame { header, .. }) = self.unfinished.take() else { return };
        report(RawFrame::new(header, &self.payload));
        // Free a large buffer instead of keeping it for the next frame.
        if self.payload.capacity() > KEPT_BYTES && !self.is_lent {
            self.payload = Vec::new();
        }
    }
}

/// The longest header: two bytes, eight for the length, four for the key (§5.2).
const MAX_HEADER_BYTES: usize = 14;

/// Largest payload buffer that is kept for the next frame.
const KEPT_BYTES: usize = 4 << 10;

/// A frame header (§5.2), valid or not.
#[derive(Clone, Copy, Debug)]
struct RawHeader {
    /// The first byte: the FIN bit, three reserved bits, and the opcode.
    first: u8,
    mask: Option<[u8; 4]>,
    payload_bytes: u64,
    header_bytes: usize,
}

impl RawHeader {
    fn read(input: &[u8]) -> Option<Self> {
        let (&[first, second], behind) = input.split_first_chunk()?;
        let (payload_bytes, behind) = match second & 0x7F {
            126 => {
                let (length, behind) = behind.split_first_chunk()?;
                (u64::from(u16::from_be_bytes(*length)), behind)
            }
            127 => {
                let (length, behind) = behind.split_first_chunk()?;
                (u64::from_be_bytes(*length), behind)
            }
            short => (u64::from(short), behind),
        };
        let (mask, behind) = match second & 0x80 {
            0 => (None, behind),
            _ => behind.split_first_chunk().map(|(key, behind)| (Some(*key), behind))?,
        };
        Some(Self { first, mask, payload_bytes, header_bytes: input.len() - behind.len() })
    }

    fn is_control(&self) -> bool {
        self.first & 8 != 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_are_found_in_pieces_of_every_size_and_encode_to_the_same_bytes() {
        // A masked text, an empty Ping, a length that is not in its shortest form, and reserved bits.
        let wire = b"\x81\x85\x37\xfa\x21\x3d\x7f\x9f\x4d\x51\x58\x89\x00\x82\x7e\x00\x01x\x73\x01y";
        for size in 1..=wire.len() {
            let (mut finder, mut found, mut encoded) = (FrameFinder::default(), Vec::new(), Vec::new());
            for piece in wire.chunks(size) {
                finder.find_all(piece, |frame| {
                    found.push((frame.fin, frame.reserved, frame.opcode, frame.payload.to_vec()));
                    frame.encode(&mut encoded);
                });
            }
            let expected = [
                (true, 0, 1, b"Hello".to_vec()),
                (true, 0, 9, Vec::new()),
                (true, 0, 2, b"x".to_vec()),
                (false, 7, 3, b"y".to_vec()),
            ];
            assert_eq!(found, expected, "in pieces of {size}");
            assert_eq!(encoded, wire, "in pieces of {size}");
        }
    }

    #[test]
    fn a_frame_that_was_found_in_place_is_still_the_same() {
        let (mut finder, mut input) =
            (FrameFinder::default(), b"\x81\x85\x37\xfa\x21\x3d\x7f\x9f\x4d\x51\x58\x89".to_vec());
        let mut found = Vec::new();
        let used = finder.find_in_place(&mut input, |frame| found.push((frame.mask, frame.payload.to_vec())));
        assert_eq!((used, &found[..]), (Some(11), &[(Some([0x37, 0xFA, 0x21, 0x3D]), b"Hello".to_vec())][..]));
        assert_eq!(finder.find_in_place(&mut input[11..], |_| unreachable!("it is incomplete")), None);
        finder.find_all(&input, |frame| assert_eq!(frame.payload, b"Hello"));
    }

    #[test]
    fn payloads_over_the_limit_are_truncated_and_later_frames_are_found() {
        let wire = b"\x81\x85\x37\xfa\x21\x3d\x7f\x9f\x4d\x51\x58\x01\x03abc\x80\x00";
        for size in 1..=wire.len() {
            let (mut finder, mut found) = (FrameFinder::default().with_max_payload_bytes(2), Vec::new());
            let mut ends = Vec::new();
            for (index, piece) in wire.chunks(size).enumerate() {
                let mut at = 0;
                while at < piece.len() {
                    at += finder.find_next(&piece[at..], |frame| {
                        found.push((frame.payload_bytes, frame.payload.to_vec()));
                    });
                    if finder.is_between() {
                        ends.push(index * size + at);
                    }
                }
            }
            assert_eq!(found, [(5, b"He".to_vec()), (3, b"ab".to_vec()), (0, Vec::new())], "in pieces of {size}");
            assert_eq!(ends, [11, 16, 18], "in pieces of {size}");
        }
    }
}
