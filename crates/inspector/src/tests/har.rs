//! HAR files: the fields that are written, and files in the forms of Chromium, mitmproxy and Insomnia.
//!
//! A test called `cl_har4_..` covers row HAR4 of `conformance/protocols/rows/clients.tsv`; `cargo xtask spec` finds it
//! by name.

use crate::tests::read_entries;
use crate::{
    format::{ReadError, har},
    record::{Connection, End, Entry, Frame, Side, Timestamp},
};
use serde_json::{Value, json};
use wingbeat_websocket::MessageKind;

use crate::tests::recordings::sample;

/// The sample's only entry in its HAR file.
fn written() -> Value {
    let mut out = Vec::new();
    har::write(&sample(), &mut out).expect("memory takes all");
    let har: Value = serde_json::from_slice(&out).expect("JSON");
    assert_eq!(har["log"]["version"], "1.2");
    assert!(har["log"]["creator"]["name"].is_string() && har["log"]["creator"]["version"].is_string());
    har["log"]["entries"][0].clone()
}

/// Reads a HAR file with `entry` and splits the result by type.
fn read(entry: Value) -> Result<(Connection, Vec<Frame>, Vec<Entry>), ReadError> {
    let entries = read_entries(json!({ "log": { "entries": [entry] } }).to_string())?;
    let (mut connection, mut frames, mut others) = (None, Vec::new(), Vec::new());
    for entry in entries {
        match entry {
            Entry::Open(opened) => connection = Some(*opened),
            Entry::Frame(frame) => frames.push(*frame),
            other => others.push(other),
        }
    }
    Ok((connection.expect("a connection"), frames, others))
}

fn message(fields: Value) -> Result<(Connection, Vec<Frame>, Vec<Entry>), ReadError> {
    read(json!({ "_webSocketMessages": [fields] }))
}

fn pairs(value: &Value) -> Vec<(&str, &str)> {
    let pairs = value.as_array().expect("an array").iter();
    pairs.map(|pair| (pair["name"].as_str().expect("a name"), pair["value"].as_str().expect("a value"))).collect()
}

#[test]
fn times_of_messages_are_read_in_whichever_unit() {
    let opened = "2025-12-22T21:30:00.000Z";
    for time in [
        json!(1_766_439_000.25),
        json!(1_766_439_000_250.0),
        json!(1_766_439_000_250_000_i64),
        json!("1766439000250"),
        json!("2025-12-22T21:30:00.250Z"),
    ] {
        let messages = json!([{ "type": "send", "time": time, "data": "a" }]);
        let (connection, frames, _) =
            read(json!({ "startedDateTime": opened, "_webSocketMessages": messages })).expect("a HAR");
        assert_eq!(frames[0].at.since(connection.opened_at).as_millis(), 250, "{time}");
    }
}

#[test]
fn cl_har1_method_and_url() {
    let request = &written()["request"];
    assert_eq!(request["method"], "GET");
    assert_eq!(request["url"], "ws://127.0.0.1:4000/socket/websocket?vsn=2.0.0&name=ada");
    for (url, expected) in
        [("https://a.b/c", "wss://a.b/c"), ("http://a.b/c", "ws://a.b/c"), ("wss://a.b", "wss://a.b")]
    {
        let entry = json!({ "request": { "url": url }, "response": { "status": 101 } });
        let (connection, ..) = read(entry).expect("a WebSocket");
        assert_eq!(connection.handshake.url, expected);
        assert_eq!(connection.handshake.method, "GET");
    }
}

#[test]
fn cl_har2_the_request_has_all_that_the_standard_asks_for() {
    let request = &written()["request"];
    assert_eq!(request["httpVersion"], "HTTP/1.1");
    assert_eq!(pairs(&request["headers"])[0], ("Host", "127.0.0.1:4000"));
    assert_eq!(pairs(&request["queryString"]), [("vsn", "2.0.0"), ("name", "ada")]);
    assert_eq!(pairs(&request["cookies"]), [("theme", "dark"), ("lang", "en")]);
    assert!(request["headersSize"].is_i64() && request["bodySize"].is_i64());
    let headers = json!([{ "name": "A", "value": "b" }, { "name": "C", "value": null }, { "value": "lost" }]);
    for (headers, expected) in [(headers, 2), (json!([]), 0), (Value::Null, 0)] {
        let entry = json!({ "request": { "url": "wss://a", "httpVersion": "h2", "headers": headers } });
        let (connection, ..) = read(entry).expect("a WebSocket");
        assert_eq!((connection.handshake.request.len(), &*connection.handshake.version), (expected, "HTTP/2.0"));
    }
}

#[test]
fn cl_har3_the_response_is_101_without_content() {
    let response = &written()["response"];
    assert_eq!((&response["status"], &response["statusText"]), (&json!(101), &json!("Switching Protocols")));
    assert_eq!(pairs(&response["headers"])[0], ("Upgrade", "websocket"));
    assert_eq!(pairs(&response["cookies"]), [("seen", "1")]);
    assert_eq!(response["content"], json!({ "size": 0, "mimeType": "x-unknown" }));
    assert_eq!((&response["redirectURL"], &response["httpVersion"]), (&json!(""), &json!("HTTP/1.1")));
    assert!(response["headersSize"].is_i64() && response["bodySize"].is_i64());
    let refused = json!({ "status": "403", "content": { "text": "no" } });
    let (connection, ..) = read(json!({ "request": { "url": "wss://a" }, "response": refused })).expect("a WebSocket");
    assert_eq!((connection.handshake.status, &*connection.handshake.body), (403, "no"));
}

#[test]
fn cl_har4_times_cover_the_connection() {
    let entry = written();
    assert_eq!(entry["startedDateTime"], "2026-12-17T18:30:54Z");
    assert_eq!(entry["time"], 2250.0);
    let timings = entry["timings"].as_object().expect("an object");
    let sum: f64 = timings.values().filter_map(Value::as_f64).filter(|time| *time >= 0.0).sum();
    assert_eq!(sum, 2250.0);
    assert!(["send", "wait", "receive"].iter().all(|name| timings.contains_key(*name)) && entry["cache"].is_object());
    let messages = json!([{ "type": "send", "time": 7.5, "data": "" }]);
    for (started, expected) in
        [(json!("1970-01-01T01:00:05+01:00"), 5_000_000), (json!("soon"), 7_500_000), (Value::Null, 7_500_000)]
    {
        let entry = json!({ "startedDateTime": started, "_webSocketMessages": messages });
        let (connection, ..) = read(entry).expect("a WebSocket");
        assert_eq!(connection.opened_at, Timestamp::from_micros(expected));
    }
}

#[test]
fn cl_har5_a_websocket_is_known_by_its_resource_type() {
    assert_eq!(written()["_resourceType"], "websocket");
    assert!(read(json!({ "_resourceType": "websocket" })).is_ok());
    let page = json!({ "_resourceType": "document", "request": { "url": "https://a" }, "response": { "status": 200 } });
    assert_eq!(read(page), Err(ReadError::NoWebSocket(1)));
}

#[test]
fn cl_har6_the_usual_extras() {
    let entry = written();
    assert_eq!((&entry["connection"], &entry["serverIPAddress"]), (&json!("4000"), &json!("127.0.0.1")));
    assert!(entry["_initiator"]["type"].is_string());
    // Connections in the files of other programs get new numbers, because their field `connection` holds a port and no
    // unique id.
    let initiator = json!({ "type": "script" });
    let other =
        json!({ "_resourceType": "websocket", "connection": "443", "_priority": null, "_initiator": initiator });
    let entries = read_entries(json!({ "log": { "entries": [other, other] } }).to_string()).expect("two WebSockets");
    assert_eq!(entries.iter().map(Entry::connection).collect::<Vec<_>>(), [1, 2]);
}

#[test]
fn cl_har7_messages_stand_in_the_order_of_time() {
    let entry = written();
    let messages = entry["_webSocketMessages"].as_array().expect("an array");
    assert!(messages.is_sorted_by_key(|message| message["time"].as_f64()));
    assert_eq!(messages.len(), 4, "control frames and fragments are no messages");
    let kinds: Vec<_> =
        entry["_webSocketFrames"].as_array().expect("an array").iter().map(|frame| &frame["kind"]).collect();
    assert_eq!(kinds, ["ping", "text", "close", "violation"]);
    let messages = ["3.5", "1", "2"].map(|time| json!({ "type": "send", "time": time, "opcode": "1", "data": time }));
    let (_, frames, _) = read(json!({ "_webSocketMessages": messages })).expect("a WebSocket");
    let said: Vec<_> = frames.iter().map(|frame| (frame.number, &frame.content().expect("a payload")[..])).collect();
    assert_eq!(said, [(1, &b"1"[..]), (2, b"2"), (3, b"3.5")]);
    assert_eq!(read(json!({ "_resourceType": "websocket", "_webSocketMessages": null })).expect("a WebSocket").1, []);
}

#[test]
fn cl_har8_the_client_sends_and_the_server_is_received() {
    let entry = written();
    let types: Vec<_> =
        entry["_webSocketMessages"].as_array().expect("an array").iter().map(|message| &message["type"]).collect();
    assert_eq!(types, ["send", "receive", "receive", "send"]);
    for (name, from) in [("send", Side::Client), ("receive", Side::Server)] {
        assert_eq!(message(json!({ "type": name })).expect("a message").1[0].from, from);
    }
    let wrong = message(json!({ "type": "sing" })).expect_err("no message").to_string();
    assert_eq!(
        wrong,
        "expected a HAR: WebSocket 1: message 1: expected `send`, `receive` or `error` as the type, found `sing`"
    );
}

#[test]
fn cl_har8_an_error_of_the_browser_is_the_cause_of_the_end_and_blames_no_side() {
    let error = |time: u64, text: &str| json!({ "type": "error", "time": time, "data": text });
    let said = json!({ "type": "send", "time": 3, "data": "a" });
    let reported = "the browser reported an error";
    for (messages, close, second, code, cause) in [
        (json!([said, error(4, "lost")]), Value::Null, 4, 1006, format!("{reported}: lost")),
        (json!([error(1, "a"), said, error(2, "")]), Value::Null, 3, 1006, format!("{reported}: a; {reported}")),
        (json!([said, error(4, "a")]), json!({ "time": 5, "code": 1005 }), 5, 1006, format!("{reported}: a")),
        (json!([said, error(4, "a")]), json!({ "time": 5, "code": 1009 }), 5, 1009, format!("{reported}: a")),
    ] {
        let (_, frames, others) = read(json!({ "_webSocketMessages": messages, "_webSocketClose": close })).unwrap();
        let end = End { at: Timestamp::from_micros(second * 1_000_000), code, cause: Some(cause), ..End::default() };
        assert_eq!(others, [Entry::End { connection: 1, end }], "{messages}");
        assert_eq!(frames.iter().map(|frame| frame.number).collect::<Vec<_>>(), [1], "{messages}");
    }
}

#[test]
fn cl_har9_times_are_seconds_since_1970() {
    assert_eq!(written()["_webSocketMessages"][0]["time"], 1_797_532_254.25);
    let (_, frames, _) = message(json!({ "type": "send", "time": 1_797_532_254.000_001_f64 })).expect("a message");
    assert_eq!(frames[0].at, Timestamp::from_micros(1_797_532_254_000_001));
}

#[test]
fn cl_har10_opcodes() {
    let entry = written();
    let opcodes: Vec<_> =
        entry["_webSocketMessages"].as_array().expect("an array").iter().map(|message| &message["opcode"]).collect();
    assert_eq!(opcodes, [1, 2, 1, 1]);
    for (opcode, kind) in
        [(1, Some(MessageKind::Text)), (2, Some(MessageKind::Binary)), (8, None), (9, None), (10, None)]
    {
        let (_, frames, _) = message(json!({ "type": "send", "opcode": opcode, "data": "aGk=" })).expect("a message");
        assert_eq!(frames[0].opcode, opcode);
        assert_eq!(frames[0].message.as_ref().map(|message| message.kind), kind);
    }
    let (_, frames, others) = message(json!({ "type": "receive", "opcode": -1, "data": "" })).expect("an error");
    assert_eq!((frames.len(), others.len()), (0, 1));
    let wrong = message(json!({ "type": "send", "opcode": 16 })).expect_err("no opcode").to_string();
    assert_eq!(wrong, "expected a HAR: WebSocket 1: message 1: expected an opcode of at most 15, found 16");
}

#[test]
fn cl_har11_data_is_text_or_base64() {
    let entry = written();
    let data: Vec<_> =
        entry["_webSocketMessages"].as_array().expect("an array").iter().map(|message| &message["data"]).collect();
    assert_eq!(data, ["hello", "AAEC/w==", "in two frames", "Hello"]);
    for (opcode, data, expected) in [
        (1, json!("aGk="), "aGk="),
        (2, json!("aGk="), "hi"),
        (2, json!("no base64"), "no base64"),
        (2, Value::Null, ""),
    ] {
        let (_, frames, _) = message(json!({ "type": "send", "opcode": opcode, "data": data })).expect("a message");
        assert_eq!(&frames[0].content().expect("a payload")[..], expected.as_bytes());
    }
}

#[test]
fn cl_har7_har8_har10_har11_files_of_others() {
    for (file, said, others) in [
        (include_str!("../../tests/fixtures/chromium.har"), vec![36, 64, 4], 1),
        (include_str!("../../tests/fixtures/mitmproxy.har"), vec![5, 4], 0),
        (include_str!("../../tests/fixtures/insomnia.har"), vec![], 0),
    ] {
        let entries = read_entries(file).expect("a HAR");
        let Entry::Open(connection) = &entries[0] else { panic!("expected an opening, found {:?}", entries[0]) };
        assert!(connection.handshake.url.starts_with("wss://chat.example.com/socket/websocket"));
        assert!(connection.handshake.is_accepted());
        assert_eq!(connection.opened_at, Timestamp::from_micros(1_772_442_901_100_000));
        let frames = entries.iter().filter_map(|entry| match entry {
            Entry::Frame(frame) => Some(frame.payload_bytes),
            _ => None,
        });
        assert_eq!(frames.collect::<Vec<_>>(), said);
        assert_eq!(entries.len(), 1 + said.len() + others);
    }
}

#[test]
fn optional_fields_of_another_shape_are_ignored() {
    let of_entry = ["_webSocketClose", "_webSocketFrames", "_webSocketConnection", "_resourceType", "startedDateTime"];
    let object = json!({ "code": 1000, "timestamp": 12.5, "mask": "none" });
    for shape in [json!("aborted"), json!(7), Value::Null, json!([object]), object] {
        let mut entry = json!({
            "request": { "httpVersion": shape, "headers": shape },
            "response": { "content": shape },
            "_webSocketMessages": [{ "type": "send", "data": "hi", "_frame": shape, "_fin": shape }],
        });
        for field in of_entry {
            entry[field] = shape.clone();
        }
        let (_, frames, others) = read(entry).unwrap_or_else(|error| panic!("{shape}: {error}"));
        assert_eq!((frames.len(), others.len()), (1, 0), "{shape}");
        assert_eq!(&frames[0].content().expect("a payload")[..], b"hi");
    }
}

#[test]
fn a_har_without_its_folder_says_where_its_messages_are() {
    let entry = |status: u16| json!({ "request": { "url": "ws://h/" }, "response": { "status": status, "content": { "_file": "a.jsonl" } } });
    let error = read(entry(101)).unwrap_err().to_string();
    assert!(error.starts_with(r#"the messages of a WebSocket are in the file "a.jsonl": "#), "{error}");
    let cut = format!(r#"{{"log":{{"entries":[{},{{"req"#, entry(101));
    assert_eq!(read_entries(cut.as_bytes()).unwrap_err().to_string(), error);
    assert_eq!(read(entry(403)).unwrap().0.handshake.status, 403, "the file of a refusal has its body");
}

#[test]
fn an_empty_attached_file_is_an_error() {
    let entry = json!({ "request": { "url": "ws://h/" }, "response": { "content": { "_file": "a.jsonl" } } });
    let har = json!({ "log": { "entries": [entry] } }).to_string();
    let error = crate::format::read_recording(har.as_bytes(), &mut |_| Ok(Vec::new())).unwrap_err();
    assert!(error.to_string().ends_with(r#""a.jsonl": expected at least one message, found none"#), "{error}");
}
