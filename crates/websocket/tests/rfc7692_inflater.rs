//! Properties of inflation, tested with seeded random messages that zlib has compressed. Each message is received whole
//! and in parts, with a pool that other connections have used before.

use fastrand::Rng;
use flate2::{Compress, Decompress, FlushCompress, FlushDecompress, Status};
use wingbeat_websocket::deflate::{DeflateConfig, DeflatePool};
use wingbeat_websocket::{Connection, Limits, ProtocolError, ReceivedFragment};

use crate::deflating::{NO_TAKEOVER, RSV1, TAKEOVER, connection_with, feed_with, wordy};
use crate::peer::{BINARY, CLIENT, FIN, binary, plain};

/// The sizes at which the window is full, and at which the decompressor's buffer is full once, twice and three times.
const BOUNDARIES: [usize; 5] = [0, 32 << 10, 64 << 10, 96 << 10, 128 << 10];
const TAIL: [u8; 4] = [0x00, 0x00, 0xFF, 0xFF];

/// Text, runs, noise, and copies from the far end of the window.
fn data(random: &mut Rng, size: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    while bytes.len() < size {
        let length = random.usize(1..3000);
        match random.u8(..4) {
            0 => bytes.extend(wordy(length).bytes()),
            1 => bytes.extend(vec![random.u8(..); length]),
            2 if bytes.len() > 32_000 => bytes.extend_from_within(bytes.len() - 32_000..bytes.len() - 32_000 + length),
            _ => bytes.extend((0..length).map(|_| random.u8(..))),
        }
    }
    bytes.truncate(size);
    bytes
}

/// Compresses `data[start..]`, which may refer to the bytes before it, in up to four streams with final blocks between.
fn compress(random: &mut Rng, data: &[u8], mut start: usize) -> Vec<u8> {
    let mut output = Vec::with_capacity(2 * data.len() + 1000);
    for streams_left in (0..random.u8(1..=4)).rev() {
        let mut zlib = Compress::new(flate2::Compression::new(random.u32(..10)), false);
        zlib.set_dictionary(&data[start.saturating_sub(32 << 10)..start]).unwrap();
        let end = if streams_left == 0 { data.len() } else { random.usize(start..=data.len()) };
        let flush = if streams_left == 0 { FlushCompress::Sync } else { FlushCompress::Finish };
        zlib.compress_vec(&data[start..end], &mut output, flush).unwrap();
        assert_eq!(zlib.total_in() as usize, end - start);
        start = end;
    }
    output.strip_suffix(&TAIL).expect("a flush").to_vec()
}

/// One connection that receives whole messages, and one that receives them in parts.
struct Receivers([Connection; 2]);

impl Receivers {
    fn new(config: DeflateConfig, max_bytes: usize) -> Self {
        let limits = Limits::DEFAULT.with_max_message_bytes(max_bytes);
        Self([(); 2].map(|()| connection_with(CLIENT, config, limits)))
    }

    /// The result, which must be the same on both connections.
    fn receive(&mut self, random: &mut Rng, pool: &mut DeflatePool, payload: &[u8]) -> Result<Vec<u8>, ProtocolError> {
        let frame = plain(FIN | RSV1 | BINARY, payload);
        let whole = feed_with(&mut self.0[0], pool, [&frame]);
        let part_bytes = 1 + (random.usize(..frame.len()) >> random.u32(..10));
        let in_parts = receive_in_parts(&mut self.0[1], pool, frame.chunks(part_bytes));
        assert_eq!(whole.error, in_parts.as_ref().err().copied(), "in parts of {part_bytes}");
        let message = in_parts?;
        assert!(whole.received == [binary(&message)], "in parts of {part_bytes}");
        Ok(message)
    }
}

fn receive_in_parts(
    connection: &mut Connection,
    pool: &mut DeflatePool,
    parts: std::slice::Chunks<'_, u8>,
) -> Result<Vec<u8>, ProtocolError> {
    let mut message = Vec::new();
    let mut input = Vec::new();
    for part in parts {
        input.extend_from_slice(part);
        let mut has_more = true;
        while has_more {
            let (used, received) = connection.handle_fragment_with(pool, false, &mut input, &mut Vec::new())?;
            has_more = received.is_some();
            if let Some(ReceivedFragment::Fragment(fragment)) = received {
                message.extend_from_slice(fragment.bytes());
            }
            input.drain(..used);
        }
    }
    Ok(message)
}

#[test]
fn messages_refer_to_earlier_ones_and_across_final_blocks() {
    let mut pool = DeflatePool::new(TAKEOVER);
    for seed in 0..60 {
        let random = &mut Rng::with_seed(seed);
        let data = data(random, 400 << 10);
        let mut receivers = Receivers::new(TAKEOVER, 1 << 20);
        let mut start = 0;
        for _ in 0..3 {
            let end = start + (BOUNDARIES[random.usize(..BOUNDARIES.len())] + random.usize(..5)).saturating_sub(2);
            let payload = compress(random, &data[..end], start);
            let message = receivers.receive(random, &mut pool, &payload).unwrap();
            assert!(message == data[start..end], "seed {seed}, bytes {start} to {end}");
            start = end;
        }
    }
}

#[test]
fn a_message_passes_at_the_limit_and_fails_one_byte_above_it() {
    let mut pool = DeflatePool::new(NO_TAKEOVER);
    let random = &mut Rng::with_seed(0);
    for size in BOUNDARIES[1..].iter().flat_map(|&boundary| boundary - 2..=boundary + 2) {
        let message = wordy(size).into_bytes();
        // The limit also applies to the compressed size, which stored blocks would exceed.
        let payload = std::iter::repeat_with(|| compress(random, &message, 0)).find(|payload| payload.len() < size / 2);
        let payload = payload.unwrap();
        assert!(Receivers::new(NO_TAKEOVER, size).receive(random, &mut pool, &payload) == Ok(message), "{size}");
        let too_big = Receivers::new(NO_TAKEOVER, size - 1).receive(random, &mut pool, &payload);
        assert_eq!(too_big.err(), Some(ProtocolError::MessageTooBig { limit: size - 1 }));
    }
}

#[test]
fn a_message_cannot_refer_to_that_of_another_connection() {
    let mut pool = DeflatePool::new(TAKEOVER);
    let random = &mut Rng::with_seed(0);
    for size in [300, 5000, 32 << 10, 70_000] {
        let text = wordy(size + 300).into_bytes();
        let first = compress(random, &text[..size], 0);
        let mut zlib = Compress::new(flate2::Compression::new(6), false);
        zlib.set_dictionary(&text[..size]).unwrap();
        let mut second = Vec::with_capacity(1000);
        zlib.compress_vec(&text[size..], &mut second, FlushCompress::Sync).unwrap();
        for config in [NO_TAKEOVER, TAKEOVER] {
            Receivers::new(config, 1 << 20).receive(random, &mut pool, &first).unwrap();
            let other =
                Receivers::new(config, 1 << 20).receive(random, &mut pool, &second[..second.len() - TAIL.len()]);
            assert_eq!(other, Err(ProtocolError::InvalidDeflate), "after {size} bytes");
        }
    }
}

/// A message of `count` streams that each have `bytes` and a final block, and then an empty stream.
fn with_final_blocks(count: usize, bytes: usize) -> Vec<u8> {
    let mut stream = Vec::with_capacity(bytes + 100);
    let mut zlib = Compress::new(flate2::Compression::fast(), false);
    zlib.compress_vec(&vec![7; bytes], &mut stream, FlushCompress::Finish).unwrap();
    [stream.repeat(count), vec![0]].concat()
}

#[test]
fn a_message_has_only_as_many_final_blocks_as_its_size_explains() {
    let random = &mut Rng::with_seed(0);
    let too_many = Err(ProtocolError::TooManyFinalBlocks);
    for config in [NO_TAKEOVER, TAKEOVER] {
        let mut pool = DeflatePool::new(config);
        let cases = [
            (16, 0, Ok(0)),
            (17, 0, too_many),
            (100_000, 1, too_many),
            (32, 128, Ok(32 * 128)),
            (33, 128, too_many),
            (3000, 256, Ok(3000 * 256)),
        ];
        for (count, bytes, expected) in cases {
            let mut receivers = Receivers::new(config, 1 << 20);
            // An earlier message neither uses up the allowance of this one nor adds to it.
            receivers.receive(random, &mut pool, &with_final_blocks(16, 5000)).unwrap();
            let received = receivers.receive(random, &mut pool, &with_final_blocks(count, bytes));
            assert_eq!(received.map(|message| message.len()), expected, "{count} blocks of {bytes} bytes");
        }
    }
}

/// The message as zlib inflates it, or `None` if it is invalid or incomplete.
fn inflate_with_zlib(payload: &[u8]) -> Option<Vec<u8>> {
    let input = [payload, &TAIL, &[0x01], &TAIL].concat();
    let mut output = Vec::with_capacity(1033 * input.len());
    let mut rest = &input[..];
    loop {
        let mut zlib = Decompress::new(false);
        zlib.set_dictionary(&output).unwrap();
        if zlib.decompress_vec(rest, &mut output, FlushDecompress::None).ok()? != Status::StreamEnd {
            return None;
        }
        rest = &rest[zlib.total_in() as usize..];
        if rest.is_empty() || rest.len() == input.len() - payload.len() {
            return Some(output);
        }
    }
}

#[test]
fn damaged_messages_have_the_same_result_as_with_zlib() {
    let mut pool = DeflatePool::new(NO_TAKEOVER);
    let mut rejected = 0;
    for seed in 0..3000 {
        let random = &mut Rng::with_seed(seed);
        let size = random.usize(1..8000) >> random.u32(..6);
        let message = data(random, size);
        let mut payload = compress(random, &message, 0);
        let at = random.usize(..payload.len()) >> random.u32(..6);
        payload[at] ^= 1 << random.u32(..8);
        let result = Receivers::new(NO_TAKEOVER, 16 << 20).receive(random, &mut pool, &payload);
        rejected += usize::from(result.is_err());
        assert!(result.ok() == inflate_with_zlib(&payload), "seed {seed}");
    }
    assert!((300..2700).contains(&rejected), "{rejected} of the messages are invalid");
}
