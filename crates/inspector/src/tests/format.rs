//! File formats: writing and reading gives the same recording, and invalid files cause errors, not panics. Users keep
//! such files, so a line that a test expects must not change.
//!
//! A test called `cl_in10_..` covers row IN10 of `conformance/protocols/rows/clients.tsv`; `cargo xtask spec` finds it
//! by name.

use crate::tests::read_entries;
use crate::{
    format::{self, ReadError, har, ndjson, transcript},
    record::{Connection, Entry, Side},
};
use proptest::prelude::*;

use crate::tests::recordings::{any_recording, sample};

fn as_ndjson(entries: &[Entry]) -> String {
    let mut out = Vec::new();
    ndjson::write(entries, &mut out).expect("memory takes all");
    String::from_utf8(out).expect("text")
}

fn as_har(entries: &[Entry]) -> String {
    let mut out = Vec::new();
    har::write(entries, &mut out).expect("memory takes all");
    String::from_utf8(out).expect("text")
}

/// Reads `bytes` and uses the entries as callers do. Must not panic.
fn survive(bytes: &[u8]) {
    for entry in read_entries(bytes).into_iter().flatten() {
        if let Entry::Frame(frame) = &entry {
            frame.as_raw().inspect(|raw| raw.encode(&mut Vec::new()));
        }
        assert_eq!(ndjson::entry(&ndjson::line(&entry)), Ok(entry));
    }
}

#[test]
fn cl_in10_lines_are_short_and_clear() {
    let lines = as_ndjson(&sample());
    let expected = r#"
{"kind":"open","connection":1,"time":1797532254.0,"url":"ws://127.0.0.1:4000/socket/websocket?vsn=2.0.0&name=ada","method":"GET","version":"HTTP/1.1","request":[["Host","127.0.0.1:4000"],["Cookie","theme=dark; lang=en"]],"status":101,"response":[["Upgrade","websocket"],["Set-Cookie","seen=1; Path=/"]],"client":"127.0.0.1:50123"}
{"kind":"text","connection":1,"time":1797532254.25,"from":"client","data":"hello","number":1,"mask":"37fa213d"}
{"kind":"binary","connection":1,"time":1797532254.5,"from":"server","number":2,"base64":"AAEC/w=="}
{"kind":"ping","connection":1,"time":1797532254.75,"from":"server","number":3,"base64":"aGk="}
{"kind":"text","connection":1,"time":1797532255.0,"from":"server","data":"in two ","number":4,"fin":false}
{"kind":"continuation","connection":1,"time":1797532255.25,"from":"server","data":"in two frames","number":5,"payload":"ZnJhbWVz","message":"text","first":4,"fragments":2,"wire_bytes":17}
{"kind":"text","connection":1,"time":1797532255.5,"from":"client","data":"Hello","number":6,"rsv":4,"mask":"37fa213d","payload":"ykjNyckHAA=="}
{"kind":"close","connection":1,"time":1797532255.75,"from":"client","code":1000,"data":"bye","number":7,"mask":"37fa213d"}
{"kind":"violation","connection":1,"time":1797532256.0,"from":"server","what":"a frame with RSV3 (§5.2)"}
{"kind":"end","connection":1,"time":1797532256.25,"code":1000,"reason":"bye","by":"client","clean":true}
"#;
    for (line, expected) in lines.lines().zip(expected.trim().lines()) {
        assert_eq!(line, expected);
    }
    assert_eq!(lines, expected.trim_start());
}

#[test]
fn cl_in10_lines_with_mistakes() {
    let frame = r#""connection":1,"time":1,"from":"client","number":1"#;
    for (line, expected) in [
        (r#"{"kind":"text"}"#.to_owned(), "missing field `connection` at line 1 column 15"),
        (
            r#"{"kind":"text","connection":1,"time":1,"from":"client"}"#.to_owned(),
            "expected the `number` of the frame, found none",
        ),
        (
            format!(r#"{{"kind":"song",{frame}}}"#),
            "expected `open`, `end`, `violation` or the name of an opcode as the kind, found `song`",
        ),
        (format!(r#"{{"kind":"reserved",{frame},"opcode":16}}"#), "expected an opcode of at most 15, found 16"),
        (format!(r#"{{"kind":"text",{frame},"rsv":8}}"#), "expected reserved bits of at most 7, found 8"),
        (
            format!(r#"{{"kind":"text",{frame},"mask":"+1234567"}}"#),
            "expected a mask of eight hexadecimal digits, found `+1234567`",
        ),
        (format!(r#"{{"kind":"text",{frame},"header_bytes":3}}"#), "expected a header of 2 bytes or more, found 3"),
        (
            format!(r#"{{"kind":"text",{frame},"header_bytes":2,"payload_bytes":126}}"#),
            "expected a header of 4 bytes or more, found 2",
        ),
        (format!(r#"{{"kind":"ping",{frame},"base64":"?"}}"#), "expected base64: Invalid symbol 63, offset 0."),
    ] {
        let text = format!(
            "\n{}\n{line}",
            r#"{"kind":"pong","connection":1,"time":1,"from":"client","number":1,"new":{"things":[]}}"#
        );
        let expected = ReadError::Line { line: 3, what: expected.to_owned() };
        assert_eq!(read_entries(&text), Err(expected));
    }
}

#[test]
fn cl_in10_a_transcript_for_people() {
    let mut out = Vec::new();
    transcript::write(&sample(), &mut out).expect("memory takes all");
    let expected = "
2026-12-17T18:30:54Z #1 ws://127.0.0.1:4000/socket/websocket?vsn=2.0.0&name=ada from 127.0.0.1:50123: 101
     +0.250000 #1 → hello
     +0.500000 #1 ← [4 bytes] 00 01 02 ff
     +0.750000 #1 ← ping [2 bytes] 68 69
     +1.250000 #1 ← in two frames
     +1.500000 #1 → Hello
     +1.750000 #1 → close 1000 bye
     +2.000000 #1 ← ! a frame with RSV3 (§5.2)
2026-12-17T18:30:56.25Z #1 closed with 1000 bye by the client
";
    assert_eq!(String::from_utf8(out).expect("text"), expected.trim_start());
}

#[test]
fn cl_in10_a_transcript_does_not_command_a_terminal() {
    let mut entries = sample();
    let Entry::Frame(frame) = &mut entries[1] else { unreachable!("it is a frame") };
    frame.message.as_mut().expect("a message").payload = "\u{1b}[2J\r\n\u{9b}2J tschüß".into();
    let mut out = Vec::new();
    transcript::write(&entries[1..2], &mut out).expect("memory takes all");
    let text = String::from_utf8(out).expect("text");
    assert_eq!(text, "     +0.000000 #1 → \\u{1b}[2J\\r\\n\\u{9b}2J tschüß\n");
}

#[test]
fn cl_in10_formats_are_told_apart_by_what_is_in_them() {
    let entries = sample();
    let (lines, har) = (as_ndjson(&entries), as_har(&entries));
    let pretty: serde_json::Value = serde_json::from_str(&har).expect("JSON");
    for text in [&lines, &har, &format!("\u{FEFF}\r\n{har}"), &format!("{pretty}"), &format!("{pretty:#}")] {
        assert_eq!(read_entries(text.as_bytes()).as_ref(), Ok(&entries), "{text}");
    }
    assert_eq!(read_entries(b" \n"), Ok(Vec::new()));
    for (bytes, expected) in [
        (
            &b"\x1F\x8B\x08"[..],
            "expected a recording (a HAR, or lines of JSON), found a file compressed by gzip, which has to be unpacked first",
        ),
        (
            b"PK\x03\x04\xFF",
            "expected a recording (a HAR, or lines of JSON), found a zip archive, which has to be unpacked first",
        ),
        (
            b"\xD4\xC3\xB2\xA1",
            "expected a recording (a HAR, or lines of JSON), found bytes that are no text in UTF-8 or UTF-16",
        ),
        (b"<html>", "expected a recording (a HAR, or lines of JSON), found `<html>..`"),
        (b"{}", "expected a recording (a HAR, or lines of JSON), found JSON without `kind`, `method` or `log`"),
        (b"{\n}", "expected a recording (a HAR, or lines of JSON), found JSON without `kind`, `method` or `log`"),
        (b"{\"log\":{}}", "expected a HAR: missing field `entries` at line 1 column 9"),
    ] {
        assert_eq!(read_entries(bytes).expect_err("no recording").to_string(), expected);
    }
}

/// Files are still readable after common tools have changed their layout.
#[test]
fn cl_in10_files_are_read_as_people_have_them() {
    let entries = sample();
    let (lines, har) = (as_ndjson(&entries), as_har(&entries));
    let list = format!("[{}]", lines.trim_end().replace('\n', ",\n"));
    let pretty: serde_json::Value = serde_json::from_str(&list).expect("JSON");
    // `"number":3` becomes `"number":3.0`, and times are in milliseconds.
    let floats = lines.lines().map(|line| {
        let mut object: serde_json::Value = serde_json::from_str(line).expect("JSON");
        for member in object.as_object_mut().expect("an object").values_mut() {
            if let Some(number) = member.as_u64() {
                *member = (number as f64).into();
            }
        }
        object["time"] = (object["time"].as_f64().expect("a number") * 1e3).into();
        format!("{object}\n")
    });
    let utf16 = |text: &str| -> Vec<u8> { text.encode_utf16().flat_map(u16::to_le_bytes).collect() };
    for bytes in [
        list.clone().into_bytes(),
        format!("{pretty:#}").into_bytes(),
        floats.collect::<String>().into_bytes(),
        lines.replace('\n', "\r\n").into_bytes(),
        lines.replace('\n', "\r").into_bytes(),
        utf16(&format!("\u{feff}{lines}")),
        utf16(&format!("\u{feff}{}", har.replace('\n', "\r\n"))),
    ] {
        let read = read_entries(&bytes);
        assert_eq!(read.as_ref(), Ok(&entries), "{}", String::from_utf8_lossy(&bytes));
    }
}

#[test]
fn cl_in10_of_a_file_without_its_end_the_rest_is_read() {
    let entries = sample();
    let lines = as_ndjson(&entries);
    let cut = format::read_recording(&lines.as_bytes()[..lines.len() - 5], &mut har::no_folder).expect("a recording");
    assert_eq!((&cut.entries[..], cut.cut_in_line), (&entries[..entries.len() - 1], Some(entries.len())));
    let whole = format::read_recording(lines.as_bytes(), &mut har::no_folder).expect("a recording");
    assert_eq!((whole.entries.len(), whole.cut_in_line), (entries.len(), None));

    let mut two = entries.clone();
    two.push(Entry::Open(Box::new(Connection { id: 2, ..Connection::default() })));
    let har = as_har(&two);
    let second = har.find("1970").expect("it has no time");
    let cut = format::read_recording(&har.as_bytes()[..second], &mut har::no_folder).expect("a recording");
    assert_eq!((cut.entries, cut.cut_in_line), (entries, Some(3)));

    let error = read_entries(&lines.as_bytes()[..20]).expect_err("nothing is whole").to_string();
    assert_eq!(error, "line 1: expected an object of JSON, found the end of the file within it");
}

#[test]
fn cl_in10_text_with_half_an_emoji_opens() {
    let line = r#"{"kind":"text","connection":1,"time":1,"from":"client","number":1,"data":"hi \ud83d"}"#;
    let har = r#"{"log":{"entries":[{"response":{"content":{"text":"\ud83d"}}},{"_webSocketMessages":[{"type":"send","data":"hi \ud83d"}]}]}}"#;
    for text in [line, har] {
        let entries = read_entries(text.as_bytes()).expect("a recording");
        let Some(Entry::Frame(frame)) = entries.last() else { panic!("{entries:?}") };
        assert_eq!(frame.content().map(|said| &said[..]), Some("hi \u{fffd}".as_bytes()));
    }
}

#[test]
fn cl_in10_events_of_a_browser_are_read() {
    let entries = read_entries(include_bytes!("../../tests/fixtures/devtools.ndjson")).expect("a recording");
    let seen: Vec<_> = entries.iter().map(ndjson::line).collect();
    assert_eq!(
        seen,
        [
            r#"{"kind":"open","connection":1,"time":1772442901.25,"url":"ws://localhost:4000/socket/websocket?vsn=2.0.0","method":"GET","request":[["Host","localhost:4000"]],"status":101,"response":[["upgrade","websocket"]],"lacks_headers":true}"#,
            r#"{"kind":"text","connection":1,"time":1772442901.75,"from":"client","data":"hello","number":1,"header":false}"#,
            r#"{"kind":"binary","connection":1,"time":1772442902.0,"from":"server","number":2,"header":false,"base64":"AAEC/w=="}"#,
            r#"{"kind":"end","connection":1,"time":1772442902.5,"code":1006,"clean":false,"cause":"the browser reported an error: Invalid frame header"}"#,
        ]
    );
}

#[test]
fn cl_in10_deep_nesting_is_an_error() {
    for start in [
        r#"{"kind":"text","data":"#,
        r#"{"log":{"entries":"#,
        r#"{"method":"Network.webSocketCreated","params":"#,
        "{\n\"log\":",
    ] {
        for brackets in ["[", "{\"a\":"] {
            let text = format!("{start}{}", brackets.repeat(100_000));
            assert!(read_entries(text.as_bytes()).is_err());
        }
    }
}

#[test]
fn cl_in10_a_selection_has_no_handshake() {
    let selection = &sample()[1..3];
    let entries = read_entries(as_har(selection).as_bytes()).expect("a recording");
    let [Entry::Open(connection), frames @ ..] = &*entries else { panic!("expected an opening, found {entries:?}") };
    assert_eq!((connection.handshake.status, frames), (101, selection));
    assert!(matches!(&frames[0], Entry::Frame(frame) if frame.from == Side::Client));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Writing and reading NDJSON loses nothing.
    #[test]
    fn cl_in10_lines_are_read_as_they_were_written(entries in any_recording()) {
        prop_assert_eq!(read_entries(as_ndjson(&entries)), Ok(entries));
    }

    /// Writing and reading a HAR loses nothing.
    #[test]
    fn cl_in10_a_har_is_read_as_it_was_written(entries in any_recording()) {
        prop_assert_eq!(read_entries(as_har(&entries)), Ok(entries));
    }

    /// Files with changed bytes are read or rejected without a panic.
    #[test]
    fn cl_in10_files_with_mistakes(
        entries in any_recording(),
        places in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..9),
    ) {
        for text in [as_ndjson(&entries), as_har(&entries)] {
            let mut bytes = text.into_bytes();
            for (place, byte) in places.iter().filter(|_| !entries.is_empty()) {
                let place = place.index(bytes.len());
                bytes[place] = *byte;
            }
            survive(&bytes);
        }
    }

    /// Files with changed values are read or rejected without a panic.
    #[test]
    fn cl_in10_files_with_other_values(
        from in prop::sample::select(vec!["1", "\"send\"", "true", "null", "0", "[]", "\"text\""]),
        to in prop::sample::select(vec!["-1", "1e300", "99", "null", "\"\"", "{}", "[null]", "\"7\""]),
    ) {
        survive(as_ndjson(&sample()).replace(from, to).as_bytes());
        survive(as_har(&sample()).replace(from, to).as_bytes());
        survive(include_str!("../../tests/fixtures/chromium.har").replace(from, to).as_bytes());
        survive(include_str!("../../tests/fixtures/devtools.ndjson").replace(from, to).as_bytes());
    }

    /// Arbitrary bytes are read or rejected without a panic.
    #[test]
    fn cl_in10_any_bytes(bytes: Vec<u8>) {
        survive(&bytes);
    }
}
