//! The filter language: which frames match, errors for invalid filters, and converting filters back to text.
//!
//! A test called `cl_in7_..` covers row IN7 of `conformance/protocols/rows/clients.tsv`; `cargo xtask spec` finds it by
//! name.

use std::{
    cell::{Cell, LazyCell},
    ops::Deref,
};

use crate::{
    decode::{Decoded, Protocol, decode},
    query::{Candidate, KEYS, MAX_DEPTH, MAX_QUERY_BYTES, MAX_TESTS, Query},
    record::{Connection, End, Frame, Handshake, Message, Origin, Side, Tally, Timestamp},
    recorder::{Recorder, RecorderOptions},
    tests::read_entries,
    view::Watcher,
};
use bytes::Bytes;
use proptest::prelude::*;
use serde_json::json;
use wingbeat_websocket::MessageKind;

/// The decoded frames of two connections.
struct Recording {
    connections: [Connection; 2],
    frames: Vec<(Frame, Decoded)>,
}

impl Recording {
    /// The numbers of the frames that match `query`.
    fn found(&self, query: &Query) -> Vec<u64> {
        let mut found = Vec::new();
        for (frame, decoded) in &self.frames {
            let connection = &self.connections[frame.connection as usize - 1];
            if query.matches(&Candidate::of_frame(connection, frame, &decoded)) {
                found.push(frame.number);
            }
        }
        found
    }
}

fn frame(number: u64, from: Side, opcode: u8, payload: &[u8]) -> Frame {
    let kind = match opcode {
        1 => Some(MessageKind::Text),
        2 => Some(MessageKind::Binary),
        _ => None,
    };
    let payload = Bytes::copy_from_slice(payload);
    let message = kind.map(|kind| Message {
        kind,
        first: number,
        fragments: 1,
        wire_bytes: payload.len() as u64 + 2,
        message_bytes: payload.len() as u64,
        payload: payload.clone(),
    });
    Frame {
        connection: if number < 20 { 1 } else { 2 },
        number,
        at: Timestamp::from_micros(1_000_000 * number),
        from,
        fin: true,
        reserved: 0,
        opcode,
        mask: (from == Side::Client).then_some([1, 2, 3, 4]),
        header_bytes: if from == Side::Client { 6 } else { 2 },
        payload_bytes: payload.len() as u64,
        payload: Some(payload),
        message,
        masked: Vec::new(),
        violation: None,
        origin: Origin::Wire,
    }
}

fn phoenix(topic: &str, event: &str, body: serde_json::Value) -> Decoded {
    let (topic, event) = (Some(topic.to_owned()), Some(event.to_owned()));
    Decoded { protocol: "Phoenix", topic, event, body: Some(body), ..Decoded::default() }
}

/// Frames 1 to 9 belong to a connection with a clean end, frames 20 to 24 to one without a Close frame.
fn recording() -> Recording {
    use Side::{Client, Server};
    let handshake = |url: &str| Handshake {
        url: url.to_owned(),
        response: vec![("Sec-WebSocket-Protocol".to_owned(), "phoenix".to_owned())],
        ..Handshake::default()
    };
    let first = Connection {
        id: 1,
        client: Some("127.0.0.1:4242".parse().expect("an address")),
        handshake: handshake("wss://example.com/socket/websocket?vsn=2.0.0"),
        socket_id: Some("users:7".to_owned()),
        from_client: Tally { frames: 4, ..Tally::default() },
        from_server: Tally { frames: 5, ..Tally::default() },
        end: Some(End { code: 1000, ..End::default() }),
        ..Connection::default()
    };
    let second = Connection {
        id: 2,
        opened_at: Timestamp::from_micros(20_000_000),
        handshake: Handshake { response: Vec::new(), ..handshake("ws://[::1]:4000") },
        from_client: Tally { frames: 24, ..Tally::default() },
        end: Some(End { code: 1006, ..End::default() }),
        ..Connection::default()
    };
    let join = Decoded {
        request: Some("1".to_owned()),
        ..phoenix("room:my lobby", "phx_join", json!({"user": {"name": "Ada", "ids": [5, 7.5]}}))
    };
    let status = |status: &str| Decoded {
        status: Some(status.to_owned()),
        reply_to: Some("1".to_owned()),
        ..phoenix("room:my lobby", "phx_reply", json!({"a-b": true, "x y": null, "n": "12"}))
    };
    let beat = Decoded { is_heartbeat: true, ..phoenix("phoenix", "heartbeat", json!({})) };
    let mut frames = vec![
        (frame(1, Client, 1, br#"["1","1","room:my lobby","phx_join",{}]"#), join),
        (frame(2, Server, 1, "Grüße, WORLD (and all)".as_bytes()), status("ok")),
        (frame(3, Server, 1, b"no (yes) or"), status("error: who are you?")),
        (frame(4, Client, 1, b"beat"), beat),
        (frame(5, Client, 9, b""), Decoded::default()),
        (frame(6, Server, 10, b""), Decoded::default()),
        (frame(7, Server, 2, &[0xAB; 2048]), Decoded::default()),
        (frame(8, Client, 8, b"\x0F\xA1bye"), Decoded::default()),
        (frame(9, Server, 8, b""), Decoded::default()),
        (frame(20, Client, 1, b"part"), Decoded::default()),
        (frame(21, Client, 0, b"of it"), Decoded::default()),
        (frame(22, Server, 3, b"what?"), Decoded::default()),
        (frame(23, Client, 1, b"said for you"), Decoded::default()),
        (frame(24, Server, 1, b"the last"), Decoded::default()),
    ];
    frames[9].0.fin = false;
    frames[9].0.message = None;
    frames[9].0.reserved = 4;
    frames[11].0.violation = Some("opcode 3 is reserved (§5.2)".to_owned());
    frames[12].0.origin = Origin::Injected;
    Recording { connections: [first, second], frames }
}

#[test]
fn cl_in7_a_filter_takes_what_it_says() {
    let recording = recording();
    let all: Vec<u64> = recording.found(&Query::default());
    assert_eq!(all.len(), 14);
    for (text, expected) in [
        ("", &*all),
        ("  \t ", &all),
        // Searches for text.
        ("WORLD", &[2]),
        ("grÜsse or grÜSSE,", &[]),
        ("GRÜßE", &[2]),
        ("world yes", &[]),
        ("\"(and all)\"", &[2]),
        ("\"world (an", &[2]),
        ("(yes)", &[3]),
        ("\"(yes) or\"", &[3]),
        ("or", &[2, 3, 23]),
        ("room:my", &[1]),
        (r#""1","room:"#, &[1]),
        (r#""\"phx_join\"""#, &[1]),
        ("/^the l.st$/", &[24]),
        ("/^THE/", &[]),
        ("/^THE/i", &[24]),
        ("/socket/websocket", &[]),
        ("- bye", &[]),
        // Filters with keys.
        ("from:client", &[1, 4, 5, 8, 20, 21, 23]),
        ("FROM:Server opcode:close", &[9]),
        ("is:received opcode:close", &[9]),
        ("opcode:ping,pong", &[5, 6]),
        ("opcode:0x3,0", &[21, 22]),
        ("opcode:>=8 -opcode:close", &[5, 6]),
        ("topic:room:*", &[1, 2, 3]),
        ("topic:room", &[]),
        ("topic:\"ROOM:my lobby\"", &[1, 2, 3]),
        ("topic:*\"my \"*", &[1, 2, 3]),
        ("event:phx_join", &[1]),
        ("ref:1", &[1, 2, 3]),
        ("is:request", &[1]),
        ("is:reply", &[2, 3]),
        ("status:ok", &[2]),
        ("protocol:phoenix", &[1, 2, 3, 4, 5, 6, 7, 8, 9]),
        ("connection:2", &[20, 21, 22, 23, 24]),
        ("path:/socket/*", &[1, 2, 3, 4, 5, 6, 7, 8, 9]),
        ("path:/", &[20, 21, 22, 23, 24]),
        ("url:example.com event:*", &[1, 2, 3, 4]),
        ("id:users:7 is:heartbeat", &[4]),
        ("address:127.0.0.1 is:heartbeat", &[4]),
        ("address:127.0.0.1:4242 is:heartbeat", &[4]),
        ("size:>2k", &[7]),
        ("size:2Ki", &[7]),
        ("size:4..5", &[4, 20, 8, 21, 22]),
        ("wire:<=2", &[6, 9]),
        ("time:>=4s from:server connection:2", &[24]),
        ("time:1500ms..2.5s", &[2, 22]),
        // Close codes.
        ("code:4001", &[8]),
        ("code:>=4000", &[8]),
        ("code:1005", &[9]),
        ("code:1006", &[]),
        // Kinds of frames.
        ("is:error", &[3, 8, 22]),
        ("is:violation", &[22]),
        ("is:control", &[5, 6, 8, 9]),
        ("is:fragment", &[20, 21]),
        ("is:compressed", &[20]),
        ("is:masked -is:message", &[5, 8, 20, 21]),
        ("is:injected,dropped,edited", &[23]),
        // Values in the payload.
        ("$.user.name=ada", &[1]),
        ("$.payload.user.name = ada", &[1]),
        ("$.user.ids[0]=5.0", &[1]),
        ("$.user.ids[1]>7", &[1]),
        ("$.user.ids[*]>7.5", &[]),
        ("$.*.ids", &[1]),
        ("$.a-b=true", &[2, 3]),
        ("$[\"x y\"]=null", &[2, 3]),
        ("$.n<=12 is:error", &[3]),
        ("$.n != 12 is:heartbeat", &[4]),
        // Combined terms.
        ("from:client and opcode:text && -is:heartbeat", &[1, 20, 23]),
        ("yes or world is:error", &[3]),
        ("(yes or world) not is:error", &[2]),
        ("yes || bye", &[3, 8]),
        ("-(from:client or from:server)", &[]),
        ("!is:control --is:error", &[3, 22]),
        ("not(is:error) opcode:close", &[9]),
    ] {
        let query = Query::parse(text).unwrap_or_else(|error| panic!("{text}: {error}"));
        let mut expected = expected.to_vec();
        expected.sort_unstable();
        assert_eq!(recording.found(&query), expected, "{text}");
    }
}

#[test]
fn cl_in7_the_beginning_and_the_end_of_a_connection_are_filtered_like_frames() {
    let file = r#"{"kind":"open","connection":1,"time":1,"url":"ws://h/a","method":"GET","status":401}
        {"kind":"end","connection":1,"time":1,"code":1006}
        {"kind":"open","connection":2,"time":2,"url":"ws://h/b","method":"GET","status":101}
        {"kind":"text","connection":2,"time":3,"from":"client","number":1,"data":"hello"}
        {"kind":"end","connection":2,"time":4,"code":1006}
        {"kind":"open","connection":3,"time":5,"url":"ws://h/c","method":"GET","status":101}
        {"kind":"end","connection":3,"time":5,"code":1006}
        {"kind":"open","connection":4,"time":6,"url":"ws://h/d","method":"GET","status":101}
        {"kind":"end","connection":4,"time":7,"code":1000,"by":"client","clean":true}"#;
    let recorder = Recorder::new(RecorderOptions::default());
    recorder.load(read_entries(file).expect("a recording"));
    for (filter, expected) in [
        ("is:error", "1 open, 1 end, 2 end, 3 end"),
        ("is:error -is:heartbeat -path:/a", "2 end, 3 end"),
        ("is:error connection:3", "3 end"),
        ("is:error time:>1s", "2 end"),
        ("is:error from:client", ""),
        ("-is:error", "2 open, 2 text, 3 open, 4 open, 4 end"),
        ("code:1006", "2 end, 3 end"),
        ("hello or size:<9 or $.a", "2 text"),
    ] {
        let rows = Watcher::new(&recorder, filter.parse().expect("a filter"), None).take(100);
        let found: Vec<_> = rows.iter().map(|row| format!("{} {}", row.connection, row.kind)).collect();
        assert_eq!(found.join(", "), expected, "{filter}");
    }
}

#[test]
fn recoveries_and_positions_are_found() {
    let recording = recording();
    let said = [
        (Side::Client, r#"["4","4","chat:1","phx_join",{"phx_history":{"at":"@9f3c.50.0"}}]"#),
        (Side::Client, r#"["5","5","chat:2","phx_join",{"phx_history":{}}]"#),
        (Side::Server, r#"["4",null,"chat:1","phx_history",{"state":"recovered","missed":1,"at":"@9f3c.50.0"}]"#),
        (Side::Server, r#"["5",null,"chat:2","phx_history",{"state":"gap","missed":0,"at":"@9f3c.61.0"}]"#),
        (Side::Server, r#"[null,"@9f3c.61.0","chat:1","said",{}]"#),
    ];
    for (text, expected) in [
        ("is:recovery", &[0, 2, 3][..]),
        ("status:gap", &[3]),
        ("ref:@9f3c.61.0", &[3, 4]),
        ("ref:@* -is:recovery", &[4]),
    ] {
        let query = Query::parse(text).expect("a filter");
        let is_found = |index: &usize| {
            let (from, text) = said[*index];
            let frame = frame(1, from, 1, text.as_bytes());
            let decoded = decode(Some(Protocol::Phoenix), from, frame.message.as_ref().expect("one frame"));
            query.matches(&Candidate::of_frame(&recording.connections[0], &frame, &&decoded))
        };
        assert_eq!((0..said.len()).filter(is_found).collect::<Vec<_>>(), expected, "{text}");
    }
}

#[test]
fn cl_in7_an_error_says_what_was_expected_and_what_came() {
    for (text, expected) in [
        ("from:me", "expected one of `client`, `server`, found `me`, at character 6"),
        ("ü from:", "expected one of `client`, `server`, found nothing, at character 8"),
        ("size:big", "expected a size such as `100` or `>1.5k`, found `big`, at character 6"),
        ("time:2s", "expected a time such as `>2s` or `100ms..1s`, found `2s`, at character 6"),
        ("connection:1,x", "expected a number, found `x`, at character 14"),
        ("topic:", "expected a value such as in `topic:chat:*`, found nothing, at character 7"),
        ("a or", "expected something to look for, found nothing, at character 5"),
        ("(a", "expected a `)`, found nothing, at character 3"),
        ("a) b", "expected a `(` before it, found `)`, at character 2"),
        ("()", "expected something to look for, found `)`, at character 2"),
        ("$.a>b", "expected a number, found `b`, at character 5"),
        ("$.a[b]", "expected a number, `*` or a name in quotes, found `b]`, at character 5"),
        ("$.", "expected the name of a field, found nothing, at character 3"),
        ("x /a(/", "expected a regular expression (unclosed group), found `/a(/`, at character 3"),
        (r"/\w{5000}/", r"expected a smaller regular expression, found `/\w{5000}/`, at character 1"),
    ] {
        let error = Query::parse(text).expect_err(text);
        assert_eq!(error.to_string(), expected, "{text}");
    }
}

#[test]
fn cl_in7_limits() {
    let deep = |levels: usize| format!("{}x{}", "(".repeat(levels), ")".repeat(levels));
    for (fits, exceeds) in [
        (deep(MAX_DEPTH - 1), deep(MAX_DEPTH)),
        ("-".repeat(MAX_DEPTH - 1) + "x", "-".repeat(MAX_DEPTH) + "x"),
        ("x ".repeat(MAX_TESTS), "x ".repeat(MAX_TESTS + 1)),
        (format!("opcode:{}1", "1,".repeat(MAX_TESTS - 1)), format!("opcode:{}1", "1,".repeat(MAX_TESTS))),
        ("x".repeat(MAX_QUERY_BYTES), "x".repeat(MAX_QUERY_BYTES + 1)),
    ] {
        assert!(Query::parse(&fits).is_ok(), "{fits}");
        let error = Query::parse(&exceeds).expect_err(&exceeds).to_string();
        assert!(error.starts_with("expected at most "), "{error}");
    }
}

#[test]
fn cl_in7_every_key_has_an_example_that_works() {
    for key in KEYS {
        let query = Query::parse(key.example).unwrap_or_else(|error| panic!("{}: {error}", key.example));
        assert!(key.example.contains(key.name) && !query.takes_everything());
        for choice in key.choices {
            let text = format!("{}:{}", key.name, choice.name);
            assert_eq!(Query::parse(&text).expect("a choice").to_string(), text);
        }
    }
}

#[test]
fn cl_in7_only_a_filter_that_looks_inside_has_it_decoded() {
    let recording = recording();
    let decoded_by = |text: &str| {
        let count = Cell::new(0);
        let query = Query::parse(text).expect("a filter");
        for (frame, decoded) in &recording.frames {
            let decoded = LazyCell::new(|| {
                count.set(count.get() + 1);
                decoded.clone()
            });
            let decoded: &dyn Deref<Target = Decoded> = &decoded;
            let _ = query.matches(&Candidate::of_frame(&recording.connections[0], frame, decoded));
        }
        count.get()
    };
    assert_eq!(decoded_by("from:client opcode:text size:>1 hello"), 0);
    assert_eq!(decoded_by("opcode:ping topic:x"), 1, "what comes first is asked first");
    assert_eq!(decoded_by("topic:x or event:y"), 14, "once each");
}

#[test]
fn cl_in7_a_hundred_thousand_rows_under_load() {
    let Recording { connections, frames } = recording();
    let query = Query::parse("topic:room:* from:server -is:error or bye").expect("a filter");
    let found = (0..100_000).filter(|row| {
        let (frame, decoded) = &frames[row % 10];
        query.matches(&Candidate::of_frame(&connections[0], frame, &decoded))
    });
    assert_eq!(found.count(), 20_000);
}

/// Generates valid terms of a filter, and terms that look similar but have another meaning.
fn any_term() -> impl Strategy<Value = String> {
    let terms = [
        "hello",
        "or",
        "AND",
        "not",
        "-",
        "\"a \\\" b\"",
        "\"\"",
        "\"*\"",
        "/a b/",
        "/a\\/ b/i",
        "/a/b",
        "room:1",
        "is:error",
        "from:client,server",
        "topic:a*\"b c\"*",
        "topic:\"\"",
        "path:/x(y)",
        "url:*",
        "size:1..2k",
        "time:>1.5ms",
        "opcode:7,close",
        "$.a.b",
        "$[0][*][\"x\\\"]\"]=y",
        "$.a != \"3\"",
        "$.a>-1e3",
        "f(x)",
        "!a",
        "--b",
        "(a or b)",
        "-(c d)",
        "(e)",
        "||",
        "\\",
    ];
    prop_oneof![4 => prop::sample::select(terms.to_vec()).prop_map(str::to_owned), 1 => "\\PC{0,12}"]
}

proptest! {
    /// The text of a parsed filter parses to an equal filter that matches the same frames.
    #[test]
    fn cl_in7_what_a_filter_writes_means_the_same(
        terms in prop::collection::vec(any_term(), 0..8),
        glue in prop::collection::vec(prop::sample::select(vec![" ", " or ", " and ", ""]), 8),
    ) {
        let text: String = terms.iter().zip(glue).flat_map(|(term, glue)| [term.as_str(), glue]).collect();
        if let Ok(query) = Query::parse(&text) {
            let written = query.to_string();
            let again = Query::parse(&written);
            prop_assert_eq!(again.as_ref(), Ok(&query), "{}", written);
            let recording = recording();
            prop_assert_eq!(recording.found(&again.expect("it is one")), recording.found(&query), "{}", written);
        }
    }

    /// Any text is a valid filter or causes an error with a position inside the text.
    #[test]
    fn cl_in7_any_text(text in "\\PC*") {
        if let Err(error) = Query::parse(&text) {
            prop_assert!(error.at <= text.chars().count());
        }
    }
}
