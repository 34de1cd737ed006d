//! Imports and exports as the page does them, and the rows that the page then gets.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use wingbeat_websocket::RawFrame;

use super::files::FileTransfers;
use crate::format::MAX_FILE_BYTES;
use crate::page::request::{ExportFormat, ExportRequest, ImportPiece};
use crate::page::traffic::Traffic;
use crate::record::{Connection, Entry, Handshake, Side, Timestamp};
use crate::recorder::{Recorder, RecorderOptions};
use crate::tests::read_entries;
use crate::view::{Row, Watcher, fields};

const CHROMIUM: &str = include_str!("../../../tests/fixtures/chromium.har");
const MITMPROXY: &str = include_str!("../../../tests/fixtures/mitmproxy.har");
const DEVTOOLS: &str = include_str!("../../../tests/fixtures/devtools.ndjson");
const REOPENED: [ExportFormat; 2] = [ExportFormat::Har, ExportFormat::Ndjson];

fn piece(bytes: &[u8], before: usize, after: usize) -> ImportPiece {
    ImportPiece { text: None, base64: Some(STANDARD.encode(bytes)), before, after }
}

/// Uploads `file` in pieces that end within characters.
fn import(recorder: &Recorder, file: &[u8]) -> Result<Value, String> {
    let mut files = FileTransfers::new(recorder.clone());
    let mut before = 0;
    loop {
        let end = file.len().min(before + 101);
        let reply = files.import(piece(&file[before..end], before, file.len() - end));
        if end == file.len() || reply.is_err() {
            return reply.map_err(|error| error.to_string());
        }
        before = end;
    }
}

fn opened(file: &str) -> Recorder {
    let recorder = Recorder::new(RecorderOptions::default());
    import(&recorder, file.as_bytes()).expect("a recording");
    recorder
}

fn export(recorder: &Recorder, format: ExportFormat, query: &str) -> String {
    let request = ExportRequest { format, query: query.to_owned(), connection: None, next: None };
    let piece = FileTransfers::new(recorder.clone()).export(&request).expect("an export");
    piece["text"].as_str().expect("text").to_owned()
}

fn rows(recorder: &Recorder, query: &str) -> Vec<Row> {
    Watcher::new(recorder, query.parse().expect("a filter"), None).take(usize::MAX)
}

fn numbers(recorder: &Recorder, query: &str) -> Vec<u64> {
    rows(recorder, query).iter().filter_map(|row| row.number).collect()
}

/// Records frames, each with its sender and its first byte.
fn recorded(frames: &[(Side, u8, &[u8])]) -> Recorder {
    let recorder = Recorder::new(RecorderOptions::default());
    let response = vec![("sec-websocket-extensions".to_owned(), "permessage-deflate".to_owned())];
    let handshake = Handshake { url: "ws://a/".to_owned(), status: 101, response, ..Handshake::default() };
    let tape = recorder.open(Connection { handshake, ..Connection::default() }, true, None).expect("space");
    for &(from, first_byte, payload) in frames {
        let mask = (from == Side::Client).then_some([1, 2, 3, 4]);
        let frame = RawFrame {
            fin: first_byte & 0x80 != 0,
            reserved: first_byte >> 4 & 7,
            opcode: first_byte & 15,
            mask,
            payload_bytes: payload.len() as u64,
            header_bytes: if mask.is_some() { 6 } else { 2 },
            payload,
        };
        tape.frame(from, Timestamp::from_micros(1), &frame);
    }
    recorder
}

/// Text in frames 1, 3 and 5, binary in 2 and 6, a Ping, and a compressed "Hello" in 7 and 8 (RFC 7692 §7.2.3.1).
fn fragmented() -> Recorder {
    recorded(&[
        (Side::Client, 0x01, b"the ke"),
        (Side::Server, 0x02, b"\xFF"),
        (Side::Client, 0x00, b"tt"),
        (Side::Client, 0x89, b""),
        (Side::Client, 0x80, b"le"),
        (Side::Server, 0x80, b"cup"),
        (Side::Server, 0x41, b"\xF2\x48\xCD"),
        (Side::Server, 0x80, b"\xC9\xC9\x07\x00"),
    ])
}

fn assert_has_no_headers(recorder: &Recorder) {
    let frames = recorder.frames(1, 1, usize::MAX);
    assert!(!frames.is_empty());
    for frame in &frames {
        assert_eq!(fields(frame), [], "{frame:?}");
    }
    assert!(recorder.connections()[0].lacks_headers);
    assert!(rows(recorder, "").iter().all(|row| !row.has_header));
    assert_eq!(numbers(recorder, "wire:>=0"), [0; 0]);
}

#[test]
fn a_file_of_another_program_gets_no_headers_even_after_an_export() {
    for file in [CHROMIUM, MITMPROXY, DEVTOOLS] {
        let recorder = opened(file);
        assert_has_no_headers(&recorder);
        for (format, query) in REOPENED.into_iter().flat_map(|format| [(format, ""), (format, "from:server")]) {
            let exported = export(&recorder, format, query);
            for invented in ["_fin", "_masked\"", "_compressed", "_wireLength"] {
                assert!(!exported.contains(invented), "{exported}");
            }
            assert_has_no_headers(&opened(&exported));
        }
    }
}

#[test]
fn an_old_export_of_a_browsers_file_gets_no_headers() {
    assert_has_no_headers(&opened(
        r#"{"kind":"open","connection":1,"time":1,"status":101}
        {"kind":"text","connection":1,"time":2,"from":"server","data":"a","number":1}
        {"kind":"text","connection":1,"time":3,"from":"client","data":"b","number":2}"#,
    ));
}

#[test]
fn recorded_headers_survive_an_export() {
    let recorder = fragmented();
    for format in REOPENED {
        assert_eq!(rows(&opened(&export(&recorder, format, "")), ""), rows(&recorder, ""));
    }
    let unmasked = opened(
        r#"{"kind":"open","connection":1,"time":1,"status":101}
        {"kind":"text","connection":1,"time":2,"from":"client","number":1,"violation":"not masked"}"#,
    );
    let again = opened(&export(&unmasked, ExportFormat::Har, ""));
    assert_eq!(fields(&again.frame(1, 1).expect("a frame"))[5].meaning, "not masked, though clients must");
}

#[test]
fn a_missing_response_or_close_code_is_no_error() {
    let events = r#"{"method":"Network.webSocketCreated","params":{"requestId":"1","url":"ws://a/"}}
        {"method":"Network.webSocketClosed","params":{"requestId":"1","timestamp":2}}"#;
    let recorder = opened(events);
    for recorder in [opened(&export(&recorder, ExportFormat::Har, "")), recorder] {
        let rows = rows(&recorder, "");
        let shown: Vec<_> = rows.iter().map(|row| (row.preview.as_str(), row.is_error)).collect();
        let end = "closed (the browser does not tell the code)";
        assert_eq!(shown, [("GET ws://a/ (no response was recorded)", false), (end, false)]);
    }
}

#[test]
fn messages_with_times_before_their_handshake_survive_an_export() {
    let messages = json!([{ "type": "send", "time": 5, "data": "early" }]);
    let entry = json!({ "startedDateTime": "1970-01-01T00:00:09Z", "_webSocketMessages": messages });
    let recorder = opened(&json!({ "log": { "entries": [entry] } }).to_string());
    for format in REOPENED {
        assert_eq!(numbers(&opened(&export(&recorder, format, "")), "early"), [1]);
    }
}

#[test]
fn an_imported_request_has_not_been_waiting_until_now() {
    let recorder = opened(
        r#"{"kind":"open","connection":1,"time":1,"status":101}
        {"kind":"text","connection":1,"time":2,"from":"client","number":1,"data":"[\"1\",\"1\",\"a\",\"phx_join\",{}]"}"#,
    );
    let statistics = Traffic::new(&recorder, None).updated().statistics();
    assert_eq!(statistics["latency"]["unanswered"][0]["number"], 1);
    assert_eq!(statistics["latency"]["unanswered"][0]["age"], Value::Null);
}

#[test]
fn a_fragmented_message_has_its_kind_and_filters_find_it() {
    let recorder = fragmented();
    for (query, number, kind) in [
        ("opcode:text kettle", 5, "text"),
        ("opcode:binary cup", 6, "binary"),
        ("is:compressed hello", 8, "text"),
        ("wire:28", 5, "text"),
    ] {
        let found: Vec<_> = rows(&recorder, query).iter().map(|row| (row.number, row.kind)).collect();
        assert_eq!(found, [(Some(number), kind)], "{query}");
    }
    assert_eq!(numbers(&recorder, "opcode:continuation"), [3, 5, 6, 8]);
}

#[test]
fn a_filtered_export_has_all_frames_of_a_message_or_none() {
    let recorder = fragmented();
    for (query, expected) in [
        ("kettle", &[1, 3, 5][..]),
        ("opcode:binary", &[2, 6]),
        ("is:compressed", &[7, 8]),
        ("-kettle", &[2, 4, 6, 7, 8]),
    ] {
        for format in REOPENED {
            let entries = read_entries(export(&recorder, format, query).as_bytes()).expect("a recording");
            let exported = entries.iter().filter_map(|entry| match entry {
                Entry::Frame(frame) => Some(frame.number),
                _ => None,
            });
            assert_eq!(exported.collect::<Vec<_>>(), expected, "{query}");
        }
    }
}

#[test]
fn a_filtered_export_knows_the_protocol_that_the_list_has_guessed() {
    let recorder = recorded(&[
        (Side::Server, 0x81, br#"0{"sid":"a","upgrades":[],"pingInterval":1,"pingTimeout":1}"#),
        (Side::Server, 0x81, b"2"),
    ]);
    assert_eq!(numbers(&recorder, "is:heartbeat"), [2]);
    assert_eq!(numbers(&opened(&export(&recorder, ExportFormat::Ndjson, "is:heartbeat")), ""), [1]);
}

#[test]
fn an_unreadable_file_gets_an_error_with_the_cause() {
    let recorder = fragmented();
    let text = export(&recorder, ExportFormat::Text, "");
    for (file, cause) in [
        (text.as_bytes(), "a text export"),
        (b"", "found none in the file"),
        (b"\x1F\x8B\x08", "gzip"),
        (b"{\"kind\":\"\xE9\"}", "no text in UTF-8"),
    ] {
        let error = import(&recorder, file).expect_err(cause);
        assert!(error.contains(cause), "{error}");
    }
    let mut files = FileTransfers::new(recorder);
    let error = files.import(piece(b"{", 0, MAX_FILE_BYTES)).expect_err("too large").to_string();
    assert_eq!(error, "the file is too large: expected at most 536870912 bytes, found 536870913");
    assert!(files.import(piece(b"{", 0, MAX_FILE_BYTES - 1)).is_ok());
    let error = files.import(piece(b"}", 7, 0)).expect_err("a piece is missing").to_string();
    assert!(error.contains("interrupted"), "{error}");
}

#[test]
fn an_import_says_what_is_missing() {
    let file = export(&fragmented(), ExportFormat::Ndjson, "");
    let reply = |options: RecorderOptions, file: &[u8]| import(&Recorder::new(options), file).expect("a recording");
    let utf16: Vec<_> = format!("\u{feff}{file}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let whole = json!({ "connections": 1, "missingConnections": 0, "missingFrames": 0, "cutInLine": null });
    assert_eq!(reply(RecorderOptions::default(), &utf16), whole);
    assert_eq!(reply(RecorderOptions::default(), &file.as_bytes()[..file.len() - 5])["cutInLine"], 9);
    assert_eq!(reply(RecorderOptions::default().with_max_connection_frames(3), file.as_bytes())["missingFrames"], 5);
    assert_eq!(reply(RecorderOptions::default().with_max_connections(0), file.as_bytes())["missingConnections"], 1);
}
