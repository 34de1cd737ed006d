//! Properties of the encoder for messages without context takeover, tested with seeded random messages. zlib and the
//! tests' own decompressor inflate each of them.

use fastrand::Rng;
use flate2::{Compress, Decompress, FlushCompress, FlushDecompress, Status};
use wingbeat_websocket::MessageKind::{Binary, Text};
use wingbeat_websocket::deflate::{Compression, DeflatePool};
use wingbeat_websocket::{MessageKind, Role};

use crate::counting::measure;
use crate::deflating::{Block, Inflater, NO_TAKEOVER, connection, server_frame, wordy};

const WINDOWS: std::ops::RangeInclusive<u8> = 9..=15;

/// The sizes at which something changes: the bytes that are read or compared at once, the longest match, the smallest
/// window, the full hash table, a full block of literals, the largest window, and positions beyond 16 bits.
const BOUNDARIES: [usize; 10] = [0, 8, 16, 258, 512, 4096, 16_368, 32_736, 32_768, 65_536];

/// A kind of data, as a function of the size.
type Data = fn(&mut Rng, usize) -> Vec<u8>;
const DATA: [Data; 5] = [noise, text, periodic, copies, skewed];

fn noise(random: &mut Rng, size: usize) -> Vec<u8> {
    (0..size).map(|_| random.u8(..)).collect()
}

fn text(random: &mut Rng, size: usize) -> Vec<u8> {
    let skipped = random.usize(..100);
    wordy(size + skipped)[skipped..].into()
}

fn periodic(random: &mut Rng, size: usize) -> Vec<u8> {
    let period = 1 + (random.usize(..600) >> random.u32(..10));
    noise(random, period).into_iter().cycle().take(size).collect()
}

/// Copies of all lengths and distances, between a few new bytes.
fn copies(random: &mut Rng, size: usize) -> Vec<u8> {
    let mut bytes = noise(random, 1);
    while bytes.len() < size {
        let new_bytes = random.usize(..40) >> random.u32(..6);
        bytes.extend(noise(random, new_bytes));
        let distance = 1 + (random.usize(..bytes.len()) >> random.u32(..12));
        for _ in 0..random.usize(..600) >> random.u32(..7) {
            bytes.push(bytes[bytes.len() - distance]);
        }
    }
    bytes.truncate(size);
    bytes
}

/// Each group of eight bytes is half as frequent as the one before it.
fn skewed(random: &mut Rng, size: usize) -> Vec<u8> {
    (0..size).map(|_| random.u8(..8) + 8 * random.u16(..).trailing_zeros() as u8).collect()
}

fn deflate(pool: &mut DeflatePool, message: &[u8], kind: MessageKind, window_bits: u8) -> Vec<u8> {
    let mut server = connection(Role::Server, NO_TAKEOVER.with_server_max_window_bits(window_bits));
    let mut frame = Vec::new();
    let sent = match kind {
        Text => server.send_text_with(str::from_utf8(message).unwrap(), Compression::Always, pool, &mut frame),
        Binary => server.send_binary_with(message, Compression::Always, pool, &mut frame),
    };
    sent.unwrap();
    server_frame(&frame).1.to_vec()
}

/// Checks `message` as binary data, and its low seven bits as text, which has another shortest match.
#[track_caller]
fn check(pool: &mut DeflatePool, message: &[u8], window_bits: u8) -> [Inflater; 2] {
    let ascii = Vec::from_iter(message.iter().map(|byte| byte & 0x7F));
    [check_as(pool, message, Binary, window_bits), check_as(pool, &ascii, Text, window_bits)]
}

/// Compresses `message`, and checks all that must hold for any message. Returns the decompressor, which has seen the
/// blocks and distances.
#[track_caller]
fn check_as(pool: &mut DeflatePool, message: &[u8], kind: MessageKind, window_bits: u8) -> Inflater {
    let case = format!("{kind:?}, {} bytes, {window_bits} bits", message.len());
    let deflated = deflate(pool, message, kind, window_bits);
    let most_bytes = message.len() + 5 * message.len().div_ceil(16_000) + 1;
    assert!(deflated.len() <= most_bytes, "{case}: {} bytes", deflated.len());

    let mut inflated = Vec::with_capacity(message.len() + 1);
    let stream = [&deflated[..], &[0, 0, 0xFF, 0xFF]].concat();
    let status = Decompress::new(false).decompress_vec(&stream, &mut inflated, FlushDecompress::Sync);
    assert_eq!(status.ok(), Some(Status::Ok), "{case}");
    assert!(inflated == message, "{case}: zlib inflates it to other bytes");

    // This decompressor panics at a distance beyond the window.
    let mut inflater = Inflater::new(window_bits);
    assert!(inflater.inflate(&deflated) == message, "{case}");
    assert!(inflater.blocks.iter().all(|block| !block.is_final), "{case}: a block is final");
    inflater
}

#[test]
fn messages_of_each_size_around_a_boundary_inflate() {
    let mut pool = DeflatePool::new(NO_TAKEOVER);
    let mut random = Rng::with_seed(1);
    let mut windows = WINDOWS.cycle();
    for size in BOUNDARIES.into_iter().flat_map(|boundary| boundary.saturating_sub(9)..=boundary + 9) {
        for data in DATA {
            check(&mut pool, &data(&mut random, size), windows.next().unwrap());
        }
    }
}

#[test]
fn mixed_messages_inflate_in_every_window_and_use_each_kind_of_block() {
    let mut pool = DeflatePool::new(NO_TAKEOVER);
    let mut blocks: Vec<Block> = Vec::new();
    for seed in 0..60 {
        let mut random = Rng::with_seed(seed);
        let mut message = Vec::new();
        for _ in 0..random.usize(1..5) {
            let size = random.usize(..100_000) >> random.u32(..14);
            message.extend(DATA[random.usize(..DATA.len())](&mut random, size));
        }
        for window_bits in WINDOWS {
            // The last block only ends the message.
            blocks.extend(check(&mut pool, &message, window_bits)[0].blocks.iter().rev().skip(1));
        }
    }
    for kind in 0..3 {
        assert!(blocks.iter().any(|block| block.kind == kind), "no block of the kind {kind}");
    }
}

#[test]
fn a_match_reaches_the_far_end_of_the_window_and_no_further() {
    let mut pool = DeflatePool::new(NO_TAKEOVER);
    let repeated = noise(&mut Rng::with_seed(1), 100);
    for window_bits in WINDOWS {
        let window = 1 << window_bits;
        // The encoder keeps 16 bits of a position, so the last two look like distances within the window.
        for distance in [window - 1, window, window + 1, 1 << 16, (1 << 16) + 100] {
            let message = [&repeated[..], &vec![0; distance - repeated.len()], &repeated].concat();
            for Inflater { farthest, .. } in check(&mut pool, &message, window_bits) {
                assert_eq!(farthest == distance, distance <= window, "{distance} in {window_bits} bits: {farthest}");
            }
        }
    }
}

#[test]
fn bytes_that_need_the_longest_codes_inflate() {
    let mut pool = DeflatePool::new(NO_TAKEOVER);
    let mut longest = 0;
    for rare_bytes in 5..14 {
        // Among many frequent bytes, which leave no matches, rare ones have Fibonacci numbers as counts. With the end of
        // the block as the first of them, each adds a bit to the longest code, up to the limit and beyond.
        let mut random = Rng::with_seed(1);
        let mut message = Vec::new();
        let (mut count, mut next) = (1, 2);
        for byte in 0..rare_bytes {
            message.extend(vec![byte; count]);
            (count, next) = (next, count + next);
        }
        message.extend((0..15_000).map(|_| random.u8(64..128)));
        random.shuffle(&mut message);
        longest = longest.max(check_as(&mut pool, &message, Text, 15).blocks[0].longest_code);
    }
    assert_eq!(longest, 15);
}

#[test]
fn the_output_does_not_depend_on_earlier_messages() {
    let mut used = DeflatePool::new(NO_TAKEOVER);
    let mut random = Rng::with_seed(1);
    for _ in 0..100 {
        let size = random.usize(..40_000) >> random.u32(..10);
        let message = text(&mut random, size);
        let kind = if random.bool() { Text } else { Binary };
        let first = deflate(&mut DeflatePool::new(NO_TAKEOVER), &message, kind, 15);
        assert!(deflate(&mut used, &message, kind, 15) == first, "{kind:?}, {size} bytes");
    }
}

#[test]
fn the_encoder_keeps_96_kib_and_needs_no_more_than_its_output_besides() {
    let mut random = Rng::with_seed(1);
    for data in DATA {
        let message = data(&mut random, 1 << 20);
        let mut server = connection(Role::Server, NO_TAKEOVER);
        let mut pool = DeflatePool::new(NO_TAKEOVER);
        let mut frame = Vec::with_capacity(2 * message.len());
        let (sent, held, most) =
            measure(|| server.send_binary_with(&message, Compression::Always, &mut pool, &mut frame));
        sent.unwrap();
        // The pool keeps a buffer of up to 64 KiB, which has 8 bytes to spare. While it doubles, the old one still counts.
        assert!(held <= (96 + 64) << 10, "{held} bytes held");
        assert!(most <= (96 << 10) + 3 * (frame.len() + 8), "{most} bytes at most, for {}", frame.len());
    }
}

#[test]
fn binary_numbers_become_about_as_small_as_with_zlib() {
    let mut random = Rng::with_seed(1);
    // The time, the value and the state of a sensor.
    let mut message = Vec::new();
    for index in 0..400_u16 {
        message.extend((16 * u32::from(index)).to_le_bytes());
        message.extend((((f32::from(index) / 50.0).sin() * 200.0).round() / 10.0).to_le_bytes());
        message.extend(random.u16(..5).to_le_bytes());
    }
    let mut of_zlib = Vec::with_capacity(message.len());
    let mut zlib = Compress::new(flate2::Compression::new(3), false);
    zlib.compress_vec(&message, &mut of_zlib, FlushCompress::Sync).unwrap();
    let ours = deflate(&mut DeflatePool::new(NO_TAKEOVER), &message, Binary, 15).len();
    assert!(ours * 20 <= of_zlib.len() * 21, "{ours} bytes, and {} with zlib", of_zlib.len());
}
