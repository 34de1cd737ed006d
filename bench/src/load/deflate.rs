//! Compressed messages (RFC 7692). Each is independent of earlier ones.

use std::io::{self, Error, ErrorKind, Read};

use flate2::{Compress, Compression, Decompress, FlushCompress, FlushDecompress};

use super::frame::{Opcode, client_frame, read_server_frame, server_header_len};

/// The bit that marks a compressed message in the first byte of its frame.
pub(super) const RSV1: u8 = 0x40;
/// The end of a flush, which the sender removes and the receiver appends (§7.2.1).
const END: [u8; 4] = [0, 0, 0xff, 0xff];

/// The frame of a client with a message that is compressed at zlib's default level.
pub(super) fn compressed_frame(opcode: Opcode, payload: &[u8]) -> io::Result<Vec<u8>> {
    let mut deflated = Vec::with_capacity(2 * payload.len() + 64);
    Compress::new(Compression::default(), false).compress_vec(payload, &mut deflated, FlushCompress::Sync)?;
    let mut frame = client_frame(opcode, &deflated[..deflated.len() - END.len()]);
    frame[0] |= RSV1;
    Ok(frame)
}

/// Receives a frame, and fails unless it is a compressed message that inflates to `payload` (§7.2.2).
pub(super) fn read_compressed(stream: &mut impl Read, payload: &[u8]) -> io::Result<Vec<u8>> {
    let frame = read_server_frame(stream)?;
    if frame[0] & RSV1 == 0 {
        return Err(Error::new(ErrorKind::InvalidData, "expected a compressed message, got an uncompressed one"));
    }
    if inflate(&frame[server_header_len(frame[1])..], payload.len() + 1)? == payload {
        Ok(frame)
    } else {
        Err(Error::new(ErrorKind::InvalidData, "a compressed message does not inflate to what was sent"))
    }
}

/// The first `max_bytes` of a compressed message.
pub(super) fn inflate(deflated: &[u8], max_bytes: usize) -> io::Result<Vec<u8>> {
    let mut inflated = Vec::with_capacity(max_bytes);
    Decompress::new(false).decompress_vec(&[deflated, &END].concat(), &mut inflated, FlushDecompress::Sync)?;
    Ok(inflated)
}
