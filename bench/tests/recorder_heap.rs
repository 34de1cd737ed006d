//! Compares the heap memory of the inspector's recorder with its limit. It is a separate program, because the allocator
//! counts for the whole process.

use wingbeat_bench::heap::{CountingAllocator, live_bytes};
use wingbeat_inspector::RecorderOptions;
use wingbeat_inspector::hooks::{Connection, Handshake, Recorder, Side, Tape, Timestamp};
use wingbeat_websocket::RawFrame;

const MAX_BYTES: usize = 4 << 20;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

/// Opens a connection with about as many headers as a browser sends.
fn open(recorder: &Recorder) -> Tape {
    let request = (0..16).map(|n| (format!("header-{n}"), "value".repeat(10))).collect();
    let handshake = Handshake { status: 101, request, ..Handshake::default() };
    recorder.open(Connection { handshake, ..Connection::default() }, false, None).expect("there is space")
}

fn send(tape: &Tape, (opcode, fin): (u8, bool), bytes: usize) {
    let (payload, payload_bytes) = (&vec![0; bytes], bytes as u64);
    let header_bytes = if bytes < 126 { 2 } else { 4 };
    let frame = RawFrame { fin, reserved: 0, opcode, mask: None, payload_bytes, header_bytes, payload };
    tape.frame(Side::Server, Timestamp::now(), &frame);
}

const WHOLE: (u8, bool) = (2, true);
const FIRST: (u8, bool) = (2, false);
const LAST: (u8, bool) = (0, true);

/// The name of a load, its number of connections, and a function that sends the frames of one connection.
type Load = (&'static str, usize, fn(&Tape));

const LOADS: [Load; 4] = [
    ("short connections", 4_000, |tape| (0..10).for_each(|_| send(tape, WHOLE, 300))),
    ("fragmented messages above the limit of a payload", 300, |tape| {
        send(tape, FIRST, 40_000);
        send(tape, LAST, 1);
    }),
    ("messages that never end", 500, |tape| send(tape, FIRST, 40_000)),
    ("small frames, then large ones", 30, |tape| {
        (0..2_000).for_each(|_| send(tape, WHOLE, 0));
        (0..20).for_each(|_| send(tape, WHOLE, 8_000));
    }),
];

#[test]
fn a_full_recorder_takes_about_as_much_memory_as_its_limit() {
    let options = RecorderOptions::default().with_max_bytes(MAX_BYTES);
    let options = options.with_max_connection_bytes(128 << 10).with_max_payload_bytes(8 << 10);
    let percents = LOADS.map(|(name, connections, load)| {
        let recorder = Recorder::new(options.clone());
        let before = live_bytes();
        for _ in 0..connections {
            let tape = open(&recorder);
            load(&tape);
            tape.end(Timestamp::now(), None);
        }
        (name, (live_bytes() - before) * 100 / MAX_BYTES as isize)
    });
    println!("{percents:?}");
    assert!(percents.iter().all(|(_, percent)| (70..=110).contains(percent)), "percent of the limit: {percents:?}");
}
