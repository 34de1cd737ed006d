//! A recording for tests. `draw/tests.rs` draws it, and compares the screens with the files in `draw/screens`. After a
//! change of the recording, update these files: see `WINGBEAT_KEEP_SCREENS` in `draw/tests.rs`.

use wingbeat::inspector::RecorderOptions;
use wingbeat::inspector::hooks::{Connection, Handshake, Recorder, Side, Tape, Timestamp};
use wingbeat::websocket::RawFrame;

/// 2026-12-17T18:30:54Z, in microseconds. Each `at` below counts microseconds from here.
const START: u64 = 1_797_532_254_000_000;
pub(super) const CLIENT: Side = Side::Client;
pub(super) const SERVER: Side = Side::Server;

pub(super) fn open(recorder: &Recorder, at: u64, url: &str, status: u16, port: u16) -> Tape {
    let fields =
        |fields: &[(&str, &str)]| fields.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
    let handshake = Handshake {
        url: url.to_owned(),
        method: "GET".to_owned(),
        version: "HTTP/1.1".to_owned(),
        status,
        request: fields(&[("Host", "127.0.0.1:4000"), ("Upgrade", "websocket")]),
        response: fields(&[("Upgrade", "websocket"), ("Sec-WebSocket-Extensions", "permessage-deflate")]),
        ..Handshake::default()
    };
    let opened_at = Timestamp::from_micros(START + at);
    let client = Some(([127, 0, 0, 1], port).into());
    let connection = Connection { opened_at, client, handshake, ..Connection::default() };
    // With `true`, the recorder checks the frames for protocol violations.
    recorder.open(connection, true, None).expect("there is space")
}

/// Records a frame. `first_byte` has FIN, the reserved bits and the opcode.
pub(super) fn record_frame(tape: &Tape, at: u64, from: Side, first_byte: u8, payload: &[u8]) {
    let mask = (from == CLIENT).then_some([0x37, 0xFA, 0x21, 0x3D]);
    let length = if payload.len() > 125 { 4 } else { 2 };
    let frame = RawFrame {
        fin: first_byte & 0x80 != 0,
        reserved: first_byte >> 4 & 7,
        opcode: first_byte & 15,
        mask,
        payload_bytes: payload.len() as u64,
        header_bytes: length + if mask.is_some() { 4 } else { 0 },
        payload,
    };
    tape.frame(from, Timestamp::from_micros(START + at), &frame);
}

/// Records a Phoenix connection with many kinds of frames, an echo that ends with a protocol error, and a refused
/// handshake.
pub(super) fn recording() -> Recorder {
    let recorder = Recorder::new(RecorderOptions::default());
    let chat = open(&recorder, 0, "ws://127.0.0.1:4000/socket/websocket?vsn=2.0.0", 101, 50123);
    record_frame(&chat, 1_000, CLIENT, 0x81, br#"["1","1","room:lobby","phx_join",{}]"#);
    record_frame(
        &chat,
        13_400,
        SERVER,
        0x81,
        br#"["1","1","room:lobby","phx_reply",{"status":"ok","response":{"members":3}}]"#,
    );
    record_frame(&chat, 900_000, CLIENT, 0x81, br#"["1","2","room:lobby","say",{"text":"hello"}]"#);
    record_frame(
        &chat,
        900_950,
        SERVER,
        0x81,
        br#"["1","2","room:lobby","phx_reply",{"status":"error","response":{}}]"#,
    );
    record_frame(&chat, 1_000_000, SERVER, 0x01, br#"[null,null,"room:lobby","#);
    record_frame(&chat, 1_000_100, SERVER, 0x89, b"there?");
    record_frame(&chat, 1_000_200, SERVER, 0x00, br#""said","#);
    // Control characters must not reach the terminal.
    record_frame(&chat, 1_000_300, SERVER, 0x80, "{\"text\":\"\\u001b[2J\u{202e}schön\"}]".as_bytes());
    record_frame(&chat, 1_030_000, CLIENT, 0x8A, b"there?");
    // "hello", compressed.
    record_frame(&chat, 2_000_000, CLIENT, 0xC1, b"\xCA\x48\xCD\xC9\xC9\x07\x00");
    let echo = open(&recorder, 500_000, "ws://127.0.0.1:4000/echo", 101, 50124);
    record_frame(&echo, 600_000, CLIENT, 0x82, &(0..=255).collect::<Vec<u8>>());
    record_frame(&echo, 700_000, CLIENT, 0x83, b"what?");
    record_frame(&echo, 700_400, SERVER, 0x88, b"\x03\xEAno such opcode");
    record_frame(&echo, 701_000, CLIENT, 0x88, b"\x03\xEA");
    echo.end(Timestamp::from_micros(START + 702_000), None);
    open(&recorder, 800_000, "ws://127.0.0.1:4000/admin", 403, 50125);
    recorder
}
