//! Turns the frames of a client into the answers of a server within the receive buffer. An answer is four bytes shorter
//! than its frame, because it has no masking key. So it never overwrites a frame that was not read yet.

use std::ops::Range;

/// Payloads below this size are moved next to the previous answer, so that both are sent in one piece. Longer ones are
/// cheaper to send separately than to move.
const MOVED_BELOW: usize = 2048;
const OPCODE: u8 = 0x0f;
const PING: u8 = 9;
const PONG: u8 = 10;

/// The header of a client's frame (RFC 6455 §5.2).
pub(super) struct Header {
    first: u8,
    key: [u8; 4],
    header_len: usize,
    payload_len: usize,
}

impl Header {
    /// Reads the header at the start of `bytes`; `None` if it is incomplete.
    pub(super) fn peek(bytes: &[u8]) -> Option<Self> {
        let &[first, second, ..] = bytes else { return None };
        let (key_at, payload_len) = match second & 0x7f {
            126 => (4, usize::from(u16::from_be_bytes(bytes.get(2..4)?.try_into().ok()?))),
            127 => (10, usize::try_from(u64::from_be_bytes(bytes.get(2..10)?.try_into().ok()?)).ok()?),
            short => (2, usize::from(short)),
        };
        let key = bytes.get(key_at..key_at + 4)?.try_into().ok()?;
        Some(Self { first, key, header_len: key_at + 4, payload_len })
    }

    pub(super) fn frame_len(&self) -> usize {
        self.header_len.saturating_add(self.payload_len)
    }

    /// The first byte of the answer: that of the frame, but Pong for a Ping.
    fn answer(&self) -> u8 {
        if self.first & OPCODE == PING { self.first & !OPCODE | PONG } else { self.first }
    }
}

/// Converts all complete frames in `bytes` into answers, and appends their ranges to `pieces`. Returns the number of
/// processed bytes; an incomplete frame may follow them.
pub(super) fn echo_in_place(bytes: &mut [u8], pieces: &mut Vec<Range<usize>>, move_payloads: MovePayloads) -> usize {
    let mut at = 0;
    while let Some(header) = Header::peek(&bytes[at..]) {
        let end = at.saturating_add(header.frame_len());
        if end > bytes.len() {
            break;
        }
        let payload = at + header.header_len..end;
        let head_len = header.header_len - 4;
        let is_moved = move_payloads == MovePayloads::All || header.payload_len < MOVED_BELOW;
        match pieces.last_mut() {
            Some(piece) if is_moved => {
                let to = piece.end + head_len;
                move_unmasked(bytes, payload, to, header.key);
                write_header(&mut bytes[piece.end..to], &header);
                piece.end = to + header.payload_len;
            }
            _ => {
                unmask(&mut bytes[payload], header.key);
                write_header(&mut bytes[at + 4..at + header.header_len], &header);
                pieces.push(at + 4..end);
            }
        }
        at = end;
    }
    at
}

/// Which payloads to move next to the previous answer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum MovePayloads {
    /// Only payloads that are cheaper to move than to send separately.
    Short,
    /// All payloads, so that the result is one piece.
    All,
}

fn write_header(head: &mut [u8], header: &Header) {
    head[0] = header.answer();
    match head.len() {
        2 => head[1] = header.payload_len as u8,
        4 => {
            head[1] = 126;
            head[2..].copy_from_slice(&(header.payload_len as u16).to_be_bytes());
        }
        _ => {
            head[1] = 127;
            head[2..].copy_from_slice(&(header.payload_len as u64).to_be_bytes());
        }
    }
}

/// Moves `payload` to `to` and unmasks it. Short payloads take one loop, because function calls would cost more than
/// the work.
fn move_unmasked(bytes: &mut [u8], payload: Range<usize>, to: usize, key: [u8; 4]) {
    let len = payload.len();
    if len >= 128 {
        unmask(&mut bytes[payload.clone()], key);
        bytes.copy_within(payload, to);
        return;
    }
    let both = &mut bytes[to..payload.end];
    let shift = payload.start - to;
    let word_key = u32::from_ne_bytes(key);
    let mut at = 0;
    while at + 4 <= len {
        let word =
            u32::from_ne_bytes([both[shift + at], both[shift + at + 1], both[shift + at + 2], both[shift + at + 3]]);
        both[at..at + 4].copy_from_slice(&(word ^ word_key).to_ne_bytes());
        at += 4;
    }
    for (at, key) in (at..len).zip(key) {
        both[at] = both[shift + at] ^ key;
    }
}

/// XORs `payload` with `key` (RFC 6455 §5.3) in blocks of 32 bytes, which the compiler turns into SIMD instructions.
fn unmask(payload: &mut [u8], key: [u8; 4]) {
    let mut wide = [0; 32];
    wide.as_chunks_mut().0.fill(key);
    let (chunks, rest) = payload.as_chunks_mut::<32>();
    for chunk in chunks {
        for (byte, key) in chunk.iter_mut().zip(wide) {
            *byte ^= key;
        }
    }
    for (byte, key) in rest.iter_mut().zip(wide) {
        *byte ^= key;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::frame::{Opcode, client_frame, server_frame};

    fn turned(messages: &[(Opcode, usize)], moved: MovePayloads) -> (Vec<u8>, Vec<u8>, usize) {
        let payload = |len: usize| (0..len).map(|i| (i * 7 + len) as u8).collect::<Vec<_>>();
        let mut bytes: Vec<u8> = messages.iter().flat_map(|&(op, len)| client_frame(op, &payload(len))).collect();
        let expected = messages.iter().flat_map(|&(op, len)| server_frame(op, &payload(len))).collect();
        let mut pieces = Vec::new();
        let used = echo_in_place(&mut bytes, &mut pieces, moved);
        assert_eq!(used, bytes.len());
        (pieces.iter().flat_map(|piece| bytes[piece.clone()].to_vec()).collect(), expected, pieces.len())
    }

    #[test]
    fn frames_of_every_header_length_are_turned_round() {
        for moved in [MovePayloads::Short, MovePayloads::All] {
            for len in [0, 1, 3, 20, 125, 126, 127, 128, 1000, 5000, 65_535, 65_536, 100_000] {
                let (sent, expected, _) = turned(&[(Opcode::Binary, len); 3], moved);
                assert!(sent == expected, "{len} bytes");
            }
        }
    }

    #[test]
    fn long_payloads_stay_unless_one_piece_is_asked_for() {
        let mixed = [(Opcode::Text, 20), (Opcode::Binary, 5000), (Opcode::Text, 300), (Opcode::Text, 7)];
        for (moved, pieces) in [(MovePayloads::Short, 2), (MovePayloads::All, 1)] {
            let (sent, expected, count) = turned(&mixed, moved);
            assert!(sent == expected);
            assert_eq!(count, pieces);
        }
    }

    #[test]
    fn a_part_of_a_frame_is_left() {
        let frame = client_frame(Opcode::Text, &[b'x'; 300]);
        for len in 0..frame.len() {
            let mut bytes = [frame.as_slice(), &frame[..len]].concat();
            let mut pieces = Vec::new();
            assert_eq!(
                echo_in_place(&mut bytes, &mut pieces, MovePayloads::Short),
                frame.len(),
                "{len} bytes of the second"
            );
            assert_eq!(pieces.len(), 1);
        }
    }

    #[test]
    fn a_ping_is_answered_by_a_pong() {
        let mut bytes = client_frame(Opcode::Ping, b"hello");
        let mut pieces = Vec::new();
        echo_in_place(&mut bytes, &mut pieces, MovePayloads::Short);
        assert_eq!(bytes[pieces[0].clone()], server_frame(Opcode::Pong, b"hello"));
    }
}
