//! The parts of HTTP/2's frames that the intake reads or writes (RFC 9113 §4.1 and §6). This file does no IO.

use h2::Reason;

pub(super) const HEAD_BYTES: usize = 9;

/// The default of SETTINGS_MAX_FRAME_SIZE, which the server does not change.
pub(super) const MAX_PAYLOAD_BYTES: usize = 16 << 10;

/// The stream id of the frames that concern the whole connection.
pub(super) const CONNECTION: u32 = 0;

pub(super) const DATA: u8 = 0;
pub(super) const HEADERS: u8 = 1;
pub(super) const RST_STREAM: u8 = 3;
pub(super) const SETTINGS: u8 = 4;
pub(super) const GOAWAY: u8 = 7;
pub(super) const WINDOW_UPDATE: u8 = 8;
pub(super) const CONTINUATION: u8 = 9;

pub(super) const ACK: u8 = 0x1;
pub(super) const END_STREAM: u8 = 0x1;
pub(super) const END_HEADERS: u8 = 0x4;
pub(super) const PADDED: u8 = 0x8;

#[derive(Clone, Copy, Debug)]
pub(super) struct FrameHead {
    pub(super) payload_bytes: usize,
    pub(super) kind: u8,
    pub(super) flags: u8,
    pub(super) stream: u32,
}

impl FrameHead {
    /// `None` if the head is incomplete.
    pub(super) fn parse(bytes: &[u8]) -> Option<Self> {
        let &[high, middle, low, kind, flags, stream @ ..] = bytes.first_chunk::<HEAD_BYTES>()?;
        let payload_bytes = u32::from_be_bytes([0, high, middle, low]) as usize;
        // A receiver must ignore the first bit of the stream id.
        Some(Self { payload_bytes, kind, flags, stream: u32::from_be_bytes(stream) & (u32::MAX >> 1) })
    }

    pub(super) fn has(self, flag: u8) -> bool {
        self.flags & flag != 0
    }

    /// The payload of a DATA frame without its padding (§6.1).
    pub(super) fn data(self, payload: &[u8]) -> Result<&[u8], Reason> {
        if !self.has(PADDED) {
            return Ok(payload);
        }
        let (padding_bytes, rest) = payload.split_first().ok_or(Reason::PROTOCOL_ERROR)?;
        let data_bytes = rest.len().checked_sub(usize::from(*padding_bytes)).ok_or(Reason::PROTOCOL_ERROR)?;
        Ok(&rest[..data_bytes])
    }
}

pub(super) fn encode(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = (payload.len() as u32).to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

pub(super) fn window_update(stream: u32, bytes: u32) -> Vec<u8> {
    encode(WINDOW_UPDATE, 0, stream, &bytes.to_be_bytes())
}

pub(super) fn go_away(last_stream: u32, reason: Reason) -> Vec<u8> {
    encode(GOAWAY, 0, CONNECTION, [last_stream.to_be_bytes(), u32::from(reason).to_be_bytes()].as_flattened())
}

/// Finds the WINDOW_UPDATE frames in the output of `h2`, however the writes split them.
#[derive(Debug, Default)]
pub(super) struct UpdateScanner {
    /// The start of the current frame. A whole WINDOW_UPDATE fits.
    start: [u8; HEAD_BYTES + 4],
    start_bytes: u8,
    /// The rest of a frame of another kind.
    skipped_bytes: u32,
}

impl UpdateScanner {
    /// Calls `handle_update` with the stream and the increment of each update that ends in `output`.
    pub(super) fn scan(&mut self, mut output: &[u8], mut handle_update: impl FnMut(u32, u32)) {
        loop {
            let skipped_bytes = output.len().min(self.skipped_bytes as usize);
            self.skipped_bytes -= skipped_bytes as u32;
            let Some((byte, rest)) = output[skipped_bytes..].split_first() else { return };
            output = rest;
            self.start[usize::from(self.start_bytes)] = *byte;
            self.start_bytes += 1;
            let start = &self.start[..usize::from(self.start_bytes)];
            let Some(head) = FrameHead::parse(start) else { continue };
            if head.kind != WINDOW_UPDATE {
                self.skipped_bytes = head.payload_bytes as u32;
                self.start_bytes = 0;
            } else if let Some(increment) = start[HEAD_BYTES..].first_chunk() {
                handle_update(head.stream, u32::from_be_bytes(*increment));
                self.start_bytes = 0;
            }
        }
    }
}
