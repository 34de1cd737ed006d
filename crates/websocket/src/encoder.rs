//! Encodes messages as frames, with the shortest form of the length. A client masks each frame with a new key (§5.1,
//! §5.3). The payload is not checked here: callers ensure that text is UTF-8 and that a control frame has at most 125
//! bytes.

use alloc::vec::Vec;

use crate::connection::Role;
use crate::header;
use crate::mask::Mask;
use crate::opcode::Opcode;

/// Appends the header of a frame from a server: FIN set, no mask; 2, 4 or 10 bytes (§5.2).
///
/// The caller must append a payload of exactly `payload_bytes` next.
#[inline]
pub fn encode_server_header(opcode: Opcode, payload_bytes: usize, output: &mut Vec<u8>) {
    header::encode(header::FIN, opcode, payload_bytes, None, output);
}

/// Appends a complete message or control frame as a server sends it, header and payload.
///
/// Frames from a server are the same for every connection, so a broadcast can be encoded once and sent to many.
///
/// Nothing is checked: the caller must ensure that text is UTF-8, and that the payload of a control frame has at most
/// 125 bytes.
///
/// ```
/// use wingbeat_websocket::{Opcode, encode_server_frame};
///
/// let mut frame = Vec::new();
/// encode_server_frame(Opcode::Text, b"hi", &mut frame);
/// assert_eq!(frame, b"\x81\x02hi");
/// ```
#[inline]
pub fn encode_server_frame(opcode: Opcode, payload: &[u8], output: &mut Vec<u8>) {
    encode_unmasked(header::FIN, opcode, payload, output);
}

/// Appends a frame as a server sends it, with the payload that `write` appends to the output. This saves the copy from
/// a buffer of the caller.
///
/// `write` must only append. A payload of more than 125 bytes is moved once, to make space for its longer header.
#[inline]
pub fn encode_server_frame_with(opcode: Opcode, output: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    let start = output.len();
    encode_server_header(opcode, 0, output);
    let guessed = output.len();
    write(output);
    let payload_bytes = output.len() - guessed;
    if payload_bytes <= header::MAX_SHORT_BYTES {
        output[guessed - 1] = payload_bytes as u8;
        return;
    }
    // The payload needs a longer header. Encode that header after the payload, then move both into place.
    let end = output.len();
    encode_server_header(opcode, payload_bytes, output);
    let header_bytes = output.len() - end;
    let mut header = [0; header::MAX_SERVER_BYTES];
    header[..header_bytes].copy_from_slice(&output[end..]);
    output.copy_within(guessed..end, start + header_bytes);
    output[start..start + header_bytes].copy_from_slice(&header[..header_bytes]);
    output.truncate(start + header_bytes + payload_bytes);
}

/// Appends one frame for `role`; `bits` are [`header::FIN`] and [`header::RSV1`].
#[inline]
pub(crate) fn encode_frame(role: Role, bits: u8, opcode: Opcode, payload: &[u8], output: &mut Vec<u8>) {
    match role {
        Role::Server => encode_unmasked(bits, opcode, payload, output),
        Role::Client { mask_key } => {
            let key = mask_key();
            header::encode(bits, opcode, payload.len(), Some(key), output);
            let start = output.len();
            output.extend_from_slice(payload);
            Mask::new(key).apply(&mut output[start..]);
        }
    }
}

#[inline]
fn encode_unmasked(bits: u8, opcode: Opcode, payload: &[u8], output: &mut Vec<u8>) {
    output.reserve(header::MAX_SERVER_BYTES + payload.len());
    header::encode(bits, opcode, payload.len(), None, output);
    append(payload, output);
}

/// Appends `payload`. A payload of 8 to 128 bytes is copied as two blocks of fixed size that overlap, its first and its
/// last bytes: this needs neither a call nor a loop.
#[inline]
fn append(payload: &[u8], output: &mut Vec<u8>) {
    match payload.len() {
        8..=16 => append_ends::<8>(payload, output),
        17..=32 => append_ends::<16>(payload, output),
        33..=64 => append_ends::<32>(payload, output),
        65..=128 => append_ends::<64>(payload, output),
        _ => output.extend_from_slice(payload),
    }
}

/// Appends a payload of `N` to `2 * N` bytes: its first `N` bytes, then its last `N` bytes over the part that both
/// contain.
#[inline(always)]
fn append_ends<const N: usize>(payload: &[u8], output: &mut Vec<u8>) {
    if let (Some(first), Some(last)) = (payload.first_chunk::<N>(), payload.last_chunk::<N>()) {
        output.extend_from_slice(first);
        output.truncate(output.len() - (2 * N - payload.len()));
        output.extend_from_slice(last);
    }
}
