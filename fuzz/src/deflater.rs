//! Checks the encoder for messages without context takeover: zlib inflates its output to the message, and finds no
//! final block. `miniz_oxide` checks that no distance exceeds the window.

use flate2::{Decompress, FlushDecompress, Status};
use miniz_oxide::inflate::TINFLStatus;
use miniz_oxide::inflate::core::{DecompressorOxide, decompress, inflate_flags};
use wingbeat_websocket::deflate::{Compression, DeflateConfig};
use wingbeat_websocket::{Limits, MessageKind, Role};

use crate::stream::{self, Side};

/// Enough for several blocks, and for positions beyond 16 bits.
const MAX_MESSAGE_BYTES: usize = 80 << 10;
/// The four bytes that a sender removes from the end of a message.
const TAIL: [u8; 4] = [0, 0, 0xFF, 0xFF];

/// The input, and the form of its seeds: a byte for the window, whose high bit makes the message text, and then the
/// steps from which `message` makes a message.
pub fn deflater(data: &[u8]) {
    let Some((&window, steps)) = data.split_first() else { return };
    let window_bits = 9 + window % 7;
    let mut message = message(steps);
    let kind = if window & 0x80 == 0 { MessageKind::Binary } else { MessageKind::Text };
    if kind == MessageKind::Text {
        message.iter_mut().for_each(|byte| *byte &= 0x7F);
    }
    let deflated = deflate(&message, kind, window_bits);
    assert!(deflated.len() <= message.len() + 5 * (message.len() / 16_000 + 2), "{} bytes", deflated.len());

    let mut zlib = Decompress::new(false);
    let mut inflated = Vec::with_capacity(message.len() + 1);
    let status = zlib.decompress_vec(&deflated, &mut inflated, FlushDecompress::Sync).expect("zlib accepts it");
    assert_ne!(status, Status::StreamEnd, "a block is final");
    assert_eq!(zlib.total_in(), deflated.len() as u64);
    assert!(inflated == message, "zlib inflates it to other bytes");
    assert!(inflate_within(&deflated, 1 << window_bits) == message, "a distance exceeds the window");
}

/// Whether the message of these `steps`, compressed with a window of `encoder_bits`, passes the check of [`deflater`]
/// for a window of `window_bits`. The tests use it to see that check fail.
pub fn deflates_within(steps: &[u8], encoder_bits: u8, window_bits: u8) -> bool {
    let message = message(steps);
    inflate_within(&deflate(&message, MessageKind::Binary, encoder_bits), 1 << window_bits) == message
}

/// Each step has three bytes: its kind, a count, and a third that the kind explains. So a short input can stand for a
/// large message.
fn message(mut steps: &[u8]) -> Vec<u8> {
    let mut message = Vec::new();
    while let Some((&[kind, count, third], rest)) = steps.split_first_chunk()
        && message.len() < MAX_MESSAGE_BYTES
    {
        steps = rest;
        let count = usize::from(count);
        let mut random = fastrand::Rng::with_seed(third.into());
        match kind % 4 {
            // The next bytes of the input.
            0 => message.extend(steps.split_off(..count.min(steps.len())).unwrap_or_default()),
            // A copy of earlier bytes. The third and a fourth byte give its distance.
            1 => {
                let low = steps.split_off_first().copied().unwrap_or(0);
                let distance = 1 + usize::from(u16::from_be_bytes([third, low]));
                for _ in 0..count * 3 {
                    message.push(message.len().checked_sub(distance).map_or(0, |at| message[at]));
                }
            }
            // Random bytes.
            2 => message.extend((0..count * 256).map(|_| random.u8(..))),
            // Random bytes of which some are very rare, so that they need long codes.
            _ => message.extend((0..count * 256).map(|_| random.u8(..8) + 8 * random.u16(..).trailing_zeros() as u8)),
        }
    }
    message
}

/// The compressed `message`, with its tail.
fn deflate(message: &[u8], kind: MessageKind, window_bits: u8) -> Vec<u8> {
    let config = DeflateConfig::DEFAULT.with_server_max_window_bits(window_bits);
    let Side { mut connection, mut pool, .. } =
        Side::new(Role::Server, Limits::DEFAULT, config, stream::granted(&config));
    let mut frame = Vec::new();
    let sent = match kind {
        MessageKind::Text => {
            let text = str::from_utf8(message).expect("ASCII");
            connection.send_text_with(text, Compression::Always, &mut pool, &mut frame)
        }
        MessageKind::Binary => connection.send_binary_with(message, Compression::Always, &mut pool, &mut frame),
    };
    sent.expect("it is open");
    let header_bytes = match frame[1] {
        126 => 4,
        127 => 10,
        _ => 2,
    };
    [&frame[header_bytes..], &TAIL].concat()
}

/// Inflates into a ring buffer that holds only the window.
fn inflate_within(mut deflated: &[u8], window_bytes: usize) -> Vec<u8> {
    let mut state = DecompressorOxide::new();
    let mut window = vec![0; window_bytes];
    let mut inflated = Vec::new();
    loop {
        let at = inflated.len() % window_bytes;
        let (status, read, written) =
            decompress(&mut state, deflated, &mut window, at, inflate_flags::TINFL_FLAG_HAS_MORE_INPUT);
        deflated = &deflated[read..];
        inflated.extend_from_slice(&window[at..at + written]);
        if status != TINFLStatus::HasMoreOutput {
            return inflated;
        }
    }
}
