//! Every value that the inspector shows is either the real one or marked as masked, and no export has a secret.

mod encoders;
mod records;

use crate::decode::Encoding;
use crate::record::{Connection, Entry, Frame, Handshake, Side, Timestamp};
use crate::recorder::{Recorder, RecorderOptions};
use crate::tests::read_entries;
use crate::view::{Watcher, meaning};
use crate::{format, hooks};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value, json};
use wingbeat_base::SeededRandom;
use wingbeat_websocket::{MessageKind, Opcode, RawFrame};

use self::encoders::{carriers, compressed_etf, deflated, with_length};

/// Each planted text has this in it.
const SECRET: &str = "Hunter2Hunter2";
const SECRET_NUMBER: u64 = 1_987_654_321;
const SEEDS: u64 = 25;

const ORDINARY_NAMES: [&str; 9] =
    ["code", "key", "author", "max_tokens", "session_count", "größe", "token_type", "name", "text"];
const ORDINARY_TEXTS: [&str; 8] =
    ["ArrowUp", "auth", "***", "", "café 日本語", "say \"hi\" \\", "user_password_reset_token", "a: {b} [c]"];
const SECRET_NAMES: [&str; 6] = ["token", "accessToken", "password", "api_key", "Authorization", "client_secret"];

/// An object with ordinary fields, and a secret at some depth.
fn document(random: &mut SeededRandom, depth: u32) -> Value {
    let mut fields = Map::new();
    for _ in 0..=random.index(4) {
        let value = match random.index(4) {
            0 => json!(random.within(0..70_000)),
            1 => json!([null, true, random.within(0..300)]),
            _ => json!(ORDINARY_TEXTS[random.index(ORDINARY_TEXTS.len())]),
        };
        fields.insert(ORDINARY_NAMES[random.index(ORDINARY_NAMES.len())].into(), value);
    }
    let name = SECRET_NAMES[random.index(SECRET_NAMES.len())];
    let (name, value) = match random.index(if depth < 2 { 11 } else { 9 }) {
        0 => (name, json!(format!("{SECRET} \"é\" {SECRET}\\"))),
        1 => (name, json!(SECRET_NUMBER)),
        2 => (name, json!({ "user": SECRET, "list": [SECRET_NUMBER] })),
        3 => ("header", json!(format!("Bearer {SECRET}"))),
        4 => ("link", json!(format!("/a?b=c&{name}={SECRET}"))),
        5 => ("jot", json!(format!("eyJhbGciOiJIUzI1NiJ9.e30.{SECRET}"))),
        6 => ("headers", json!([{ "name": "Host", "value": "h" }, { "name": name, "value": SECRET }])),
        7 => ("headers", json!([["Host", "h"], [name, SECRET]])),
        8 => ("embedded", json!(json!({ name: SECRET, "code": 1 }).to_string())),
        _ => ("list", json!([1, document(random, depth + 1)])),
    };
    fields.insert(name.into(), value);
    fields.into()
}

/// Records one message of a client: whole, in fragments or compressed, as `random` decides.
fn record(options: RecorderOptions, kind: MessageKind, message: &[u8], random: &mut SeededRandom) -> Recorder {
    let is_compressed = random.chance(40);
    let response = vec![("sec-websocket-extensions".to_owned(), "permessage-deflate".to_owned())];
    let handshake = Handshake { url: "ws://h/".into(), status: 101, response, ..Handshake::default() };
    let recorder = Recorder::new(options);
    let tape = recorder.open(Connection { handshake, ..Connection::default() }, false, None).unwrap();
    let wire = if is_compressed { [deflated(message, false), vec![0]].concat() } else { message.to_vec() };
    let pieces: Vec<_> = wire.chunks(if random.chance(40) { 20 + random.index(40) } else { wire.len() }).collect();
    for (index, payload) in pieces.iter().enumerate() {
        let frame = RawFrame {
            fin: index == pieces.len() - 1,
            reserved: if is_compressed && index == 0 { 4 } else { 0 },
            opcode: if index == 0 { Opcode::from(kind) as u8 } else { 0 },
            mask: Some([0; 4]),
            payload_bytes: payload.len() as u64,
            header_bytes: if payload.len() < 126 { 6 } else { 8 },
            payload,
        };
        tape.frame(Side::Client, Timestamp::now(), &frame);
    }
    recorder
}

fn unmasked() -> RecorderOptions {
    RecorderOptions::default().with_redaction(None)
}

fn entries(recorder: &Recorder) -> Vec<Entry> {
    recorder.follow().take(usize::MAX)
}

fn last_frame(recorder: &Recorder) -> Frame {
    recorder.frames(1, 1, usize::MAX).pop().unwrap()
}

fn is_masked(frame: &Frame, at: usize) -> bool {
    frame.masked.iter().any(|range| range.contains(&at))
}

#[track_caller]
fn assert_no_secret(bytes: &[u8], case: &str) {
    let number = SECRET_NUMBER as u32;
    for secret in [b"Hunter2", &number.to_be_bytes()[..], number.to_string().as_bytes(), b"48 75 6e 74 65 72"] {
        assert!(!bytes.windows(secret.len()).any(|found| found == secret), "{case}: {}", bytes.escape_ascii());
    }
}

/// Checks that no export has a secret, and that the masks are the same after an import.
fn assert_exports_hide_secrets(recorded: &[Entry], case: &str) {
    let Some(Entry::Frame(last)) = recorded.last() else { panic!("{case}: no frame") };
    let (mut har, mut ndjson, mut text) = (Vec::new(), Vec::new(), Vec::new());
    format::har::write(recorded, &mut har).unwrap();
    format::ndjson::write(recorded, &mut ndjson).unwrap();
    format::transcript::write(recorded, &mut text).unwrap();
    assert_no_secret(&text, case);
    assert_eq!(text.ends_with(b" (masked)\n"), !last.masked.is_empty(), "{case}");
    for file in [har, ndjson] {
        assert_no_secret(&file, case);
        for decoded in file.split(|byte| *byte == b'"').filter_map(|text| STANDARD.decode(text).ok()) {
            assert_no_secret(&decoded, case);
        }
        for options in [RecorderOptions::default(), unmasked()] {
            let recorder = Recorder::new(options);
            recorder.load(read_entries(&file).unwrap());
            let imported = last_frame(&recorder);
            if last.message.as_ref().is_some_and(|message| message.payload.len() as u64 == message.message_bytes) {
                assert_eq!((imported.content(), &imported.masked), (last.content(), &last.masked), "{case}");
            } else {
                // Without its end, a message has no structure that limits a token, so the import may mask more.
                assert!(last.masked.iter().cloned().flatten().all(|at| is_masked(&imported, at)), "{case}");
            }
        }
    }
}

/// Checks a message with a secret, also if it is truncated or comes from a file. Returns its last frame with and
/// without masks.
fn check(kind: MessageKind, message: &[u8], random: &mut SeededRandom, case: &str) -> [Frame; 2] {
    let truncating = RecorderOptions::default().with_max_payload_bytes(1 + random.index(message.len()));
    assert_exports_hide_secrets(&entries(&record(truncating, kind, message, random)), case);

    let real = record(unmasked(), kind, message, random);
    let mut of_file = entries(&real);
    hooks::mask(&mut of_file);
    assert_exports_hide_secrets(&of_file, case);

    let recorder = record(RecorderOptions::default(), kind, message, random);
    assert_exports_hide_secrets(&entries(&recorder), case);
    let frame = last_frame(&recorder);
    for (at, (shown, sent)) in frame.content().unwrap().iter().zip(message).enumerate() {
        assert!(shown == sent || is_masked(&frame, at), "{case}: byte {at}");
    }
    assert!(meaning(None, &frame).summary.starts_with("[masked] "), "{case}");
    [frame, last_frame(&real)]
}

/// Checks that `shown` equals `real`, except that stars replace each secret and nothing else.
fn assert_real_or_masked(shown: &Value, real: &Value, case: &str) {
    let written = real.to_string();
    if !written.contains(SECRET) && !written.contains(&SECRET_NUMBER.to_string()) {
        return assert_eq!(shown, real, "{case}");
    }
    match (shown, real) {
        (Value::Object(shown), Value::Object(real)) => {
            assert!(shown.keys().eq(real.keys()), "{case}: {shown:?}");
            shown.values().zip(real.values()).for_each(|(shown, real)| assert_real_or_masked(shown, real, case));
        }
        (Value::Array(shown), Value::Array(real)) => {
            assert_eq!(shown.len(), real.len(), "{case}");
            shown.iter().zip(real).for_each(|(shown, real)| assert_real_or_masked(shown, real, case));
        }
        (shown, _) => assert!(shown.as_str().is_some_and(|text| text.contains("***")), "{case}: {shown} for {real}"),
    }
}

#[test]
fn each_value_is_real_or_masked_and_no_export_has_a_secret() {
    for (index, carrier) in carriers().into_iter().enumerate() {
        for seed in (0..SEEDS).map(|seed| index as u64 * SEEDS + seed) {
            let mut random = SeededRandom::new(seed);
            let message = (carrier.write)(&document(&mut random, 0));
            let case = format!("{}, seed {seed}: {}", carrier.name, message.escape_ascii());
            let frames = check(carrier.kind, &message, &mut random, &case);
            let [shown, real] = frames.map(|frame| meaning(carrier.protocol, &frame));
            assert_eq!(
                (shown.protocol, &shown.topic, &shown.event),
                (real.protocol, &real.topic, &real.event),
                "{case}"
            );
            let real = real.body.expect(&case);
            assert!(real.get("$base64").is_none(), "{case} is not decoded");
            assert_real_or_masked(&shown.body.expect(&case), &real, &case);
        }
    }
}

#[test]
fn each_string_of_protocol_buffers_is_real_or_masked() {
    fn field(random: &mut SeededRandom, content: &[u8]) -> Vec<u8> {
        [vec![(random.within(1..16) as u8) << 3 | 2], with_length(content)].concat()
    }
    for seed in 0..SEEDS {
        let random = &mut SeededRandom::new(seed);
        let secret = ["Bearer ", "eyJhbGciOiJIUzI1NiJ9.e30.", "token="][random.index(3)].to_owned() + SECRET;
        let ordinary = ORDINARY_TEXTS[random.index(ORDINARY_TEXTS.len())].as_bytes();
        let inner = [b"\x08\x96\x01".to_vec(), field(random, secret.as_bytes()), field(random, ordinary)].concat();
        let message = [field(random, &inner), field(random, ordinary)].concat();
        let case = format!("seed {seed}: {}", message.escape_ascii());
        let frames = check(MessageKind::Binary, &message, random, &case);
        let [shown, real] = frames.map(|frame| Encoding::Protobuf.read(frame.content().unwrap()).expect(&case));
        assert_real_or_masked(&shown, &real, &case);
    }
}

#[test]
fn no_export_has_the_credentials_of_mqtt_or_stomp_or_a_secret_in_a_compressed_term() {
    let string = |text: &str| [&[0, text.len() as u8], text.as_bytes()].concat();
    for seed in 0..SEEDS {
        let random = &mut SeededRandom::new(seed);
        let has_will = random.chance(50);
        let (level, properties) = if random.chance(50) { (5, &b"\x03\x21\0\x09"[..]) } else { (4, &b""[..]) };
        let mut body = [&b"\0\x04MQTT"[..], &[level, 0xc2 | u8::from(has_will) << 2, 0, 60], properties].concat();
        body.extend(string("device"));
        if has_will {
            body.extend([vec![0; usize::from(level == 5)], string("will"), string("gone")].concat());
        }
        body.extend([string("ada"), string(SECRET)].concat());
        for (kind, message, public) in [
            (MessageKind::Binary, [vec![0x10], with_length(&body)].concat(), "ada"),
            (MessageKind::Text, format!("CONNECT\nlogin:ada\npasscode:{SECRET}\n\n\0").into(), "ada"),
            (MessageKind::Binary, compressed_etf(&document(random, 0)), ""),
        ] {
            let [shown, _] = check(kind, &message, random, &format!("seed {seed}: {}", message.escape_ascii()));
            assert!(String::from_utf8_lossy(shown.content().unwrap()).contains(public));
        }
    }
    let ordinary = compressed_etf(&json!({ "code": 404 }));
    let recorder = record(RecorderOptions::default(), MessageKind::Binary, &ordinary, &mut SeededRandom::new(0));
    assert_eq!(last_frame(&recorder).content().unwrap(), &ordinary);
}

/// In Node, MQTT.js sends each field as a separate message.
#[test]
fn the_password_of_a_connect_that_spans_several_messages_is_masked() {
    let connect = b"\x10\x1b\0\x04MQTT\x04\xc2\0\x3c\0\x01c\0\x03ada\0\x07hunter2";
    let stream = [&connect[..], b"\x30\x05\0\x01thi"].concat();
    let expected = [&connect[..connect.len() - 7], b"*******\x30\x05\0\x01thi"].concat();
    let record_in_pieces = |options: RecorderOptions, size: usize, is_fragmented: bool| {
        let recorder = Recorder::new(options);
        let tape = recorder.open(Connection::default(), false, None).unwrap();
        let send = |opcode: u8, fin: bool, payload: &[u8]| {
            let payload_bytes = payload.len() as u64;
            let frame =
                RawFrame { fin, reserved: 0, opcode, mask: Some([0; 4]), payload_bytes, header_bytes: 6, payload };
            tape.frame(Side::Client, Timestamp::now(), &frame);
        };
        for piece in stream.chunks(size) {
            send(2, !is_fragmented, piece);
            if is_fragmented {
                send(0, true, b"");
            }
        }
        recorder
    };
    for size in 1..=stream.len() {
        for is_fragmented in [false, true] {
            let imported = Recorder::new(RecorderOptions::default());
            imported.load(entries(&record_in_pieces(unmasked(), size, is_fragmented)));
            for recorder in [record_in_pieces(RecorderOptions::default(), size, is_fragmented), imported] {
                let mut shown = Vec::new();
                for frame in recorder.frames(1, 1, usize::MAX) {
                    let payload = frame.payload.as_deref().unwrap_or_default();
                    assert!(!payload.contains(&b'2'), "pieces of {size} bytes");
                    let Some(message) = &frame.message else { continue };
                    assert_eq!(message.payload.contains(&b'*'), !frame.masked.is_empty(), "pieces of {size} bytes");
                    shown.extend_from_slice(&message.payload);
                }
                assert_eq!(shown, expected, "pieces of {size} bytes");
            }
        }
    }
}

#[test]
fn a_filter_finds_real_values_and_no_masked_ones() {
    let message = br#"{"code":404,"glob":"a*","token":"abcd","pin":1234}"#;
    let recorder = record(RecorderOptions::default(), MessageKind::Text, message, &mut SeededRandom::new(0));
    let finds = |filter: &str| !Watcher::new(&recorder, filter.parse().unwrap(), None).take(100).is_empty();
    for filter in ["$.code=404", r#"$.glob="a*""#, "$.token", "$.token=*", "/token.*pin/"] {
        assert!(finds(filter), "{filter}");
    }
    for filter in ["abcd", r#""**""#, r#"$.token="****""#, "$.pin=0", "$.pin<5000", "$.pin=1234"] {
        assert!(!finds(filter), "{filter}");
    }
}

#[test]
fn the_masks_in_a_file_without_ranges_are_recognized() {
    let data = r#"{"code":0  ,"author":"*****","rule":"***","n":0}"#;
    let line = json!({ "kind": "text", "connection": 1, "time": 1.5, "from": "client", "data": data, "number": 1 });
    let Entry::Frame(frame) = format::ndjson::entry(&line.to_string()).unwrap() else { panic!("it is a frame") };
    assert_eq!(frame.content().unwrap(), r#"{"code":"*","author":"*****","rule":"***","n":0}"#);
    assert_eq!(frame.masked, [8..11, 22..27]);

    // The same stars are real in a new recording.
    let real = Entry::Frame(Box::new(Frame { masked: Vec::new(), ..*frame }));
    assert_eq!(format::ndjson::entry(&format::ndjson::line(&real)), Ok(real));
    let mut invalid = line;
    invalid["masked_ranges"] = json!([[40, 400]]);
    assert!(format::ndjson::entry(&invalid.to_string()).unwrap_err().contains("masked ranges"));
}

#[test]
fn a_token_in_a_topic_is_masked() {
    let recorder = Recorder::new(RecorderOptions::default());
    let tape = recorder.open(Connection::default(), false, None).unwrap();
    tape.join_topic("session:7");
    tape.join_topic("user:SFMyNTY.abcdefgh.ijkl");
    assert_eq!(recorder.connections()[0].topics, ["session:7", "user:*********************"]);
}
