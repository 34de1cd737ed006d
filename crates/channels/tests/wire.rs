//! Tests the messages of each protocol version, and which version a client gets. They are compared byte for byte,
//! because some clients split them at the commas instead of parsing them. Each row of
//! `conformance/protocols/rows/channels.tsv` needs a test with its id in the name, such as `ch_m19`.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::{Value, json};
use wingbeat_channels::{MountOptions, Msgpack, Serializer, V1Json, V2Json};
use wingbeat_phoenix::{DecodeError, EncodeError, Message, Outgoing};

use crate::support::{self, Client, serve, serve_with};

const V1: &str = "/socket/websocket?vsn=1.0.0";
const V2: &str = "/socket/websocket?vsn=2.0.0";

/// A binary frame, as the test client returns it.
fn shown(bytes: &[u8]) -> String {
    format!("{bytes:?}")
}

fn hex(text: &str) -> Vec<u8> {
    (0..text.len()).step_by(2).map(|at| u8::from_str_radix(&text[at..at + 2], 16).expect("hexadecimal")).collect()
}

/// A push with a binary payload, as a V2 client sends it.
fn push(join_ref: &str, message_ref: &str, topic: &str, event: &str, payload: &[u8]) -> Vec<u8> {
    let names = [join_ref, message_ref, topic, event];
    let lengths = names.map(|name| u8::try_from(name.len()).expect("short"));
    [&[0], &lengths[..], names.concat().as_bytes(), payload].concat()
}

#[test]
fn ch_c7_m2_m3_a_session_of_v1() {
    let server = serve();
    for target in ["/socket/websocket", V1, "/socket/websocket?vsn=1.0.5"] {
        let mut client = server.connect_to(target);
        for (text, answers) in [
            (
                r#"{"topic":"room:a","event":"phx_join","payload":{},"ref":"1","join_ref":"4"}"#,
                &[r#"{"event":"phx_reply","payload":{"response":{},"status":"ok"},"ref":"1","topic":"room:a"}"#][..],
            ),
            (
                r#"{"topic":"room:a","event":"echo","payload":{"x": [1]},"ref":20}"#,
                &[r#"{"event":"phx_reply","payload":{"response":{"x": [1]},"status":"ok"},"ref":20,"topic":"room:a"}"#],
            ),
            (
                r#"{"topic":"room:a","event":"shout","payload":{"m":1},"ref":"3"}"#,
                &[r#"{"event":"shout","payload":{"m":1},"ref":null,"topic":"room:a"}"#],
            ),
            // A push to the client whose payload is not an object.
            (
                r#"{"topic":"room:a","event":"push","payload":"text","ref":"3"}"#,
                &[r#"{"event":"pushed","payload":"text","ref":null,"topic":"room:a"}"#],
            ),
            (
                r#"{"topic":"room:a","event":"phx_leave","payload":{},"ref":"5","join_ref":"4"}"#,
                &[
                    r#"{"event":"phx_reply","payload":{"response":{},"status":"ok"},"ref":"5","topic":"room:a"}"#,
                    r#"{"event":"phx_close","payload":{},"ref":"4","topic":"room:a"}"#,
                ],
            ),
            (
                r#"{"topic":"phoenix","event":"heartbeat","payload":{},"ref":"6"}"#,
                &[r#"{"event":"phx_reply","payload":{"response":{},"status":"ok"},"ref":"6","topic":"phoenix"}"#],
            ),
        ] {
            client.send(text);
            client.expect(answers);
        }
    }
}

#[test]
fn ch_m2_m12_v1_has_no_binary_payloads() {
    let server = serve();
    let (mut v1, mut v2) = (server.connect_to(V1), server.connect_to(V2));
    v1.send(r#"{"topic":"room:a","event":"phx_join","payload":{},"ref":"1"}"#);
    v1.recv();
    v2.join("1", "room:a");
    v2.send_binary(&push("1", "2", "room:a", "shout", &[7]));
    let broadcast = [&[2, 6, 5], "room:ashout".as_bytes(), &[7]].concat();
    v2.expect(&[&shown(&broadcast)]);
    // The V1 client did not get the binary broadcast, and its channel still works.
    v1.send(r#"{"topic":"room:a","event":"maybe","payload":1,"ref":"2"}"#);
    v1.expect(&[r#"{"event":"phx_reply","payload":{"response":1,"status":"maybe"},"ref":"2","topic":"room:a"}"#]);
    // V1 cannot send a reply with a binary payload, so the channel ends.
    v1.send(r#"{"topic":"room:a","event":"bytes","payload":{},"ref":"3"}"#);
    v1.expect(&[r#"{"event":"phx_error","payload":{"reason":"channel_crash"},"ref":null,"topic":"room:a"}"#]);
}

#[test]
fn ch_m4_m6_malformed_messages_close_the_connection() {
    let server = serve();
    for (target, text) in [
        (V1, r#"{"topic":"room:a","event":"phx_join","payload":{}}"#),
        (V1, r#"["1","1","room:a","phx_join",{}]"#),
        (V2, r#"{"topic":"room:a","event":"phx_join","payload":{},"ref":"1"}"#),
        (V2, "{not json"),
        (V2, ""),
    ] {
        let mut client = server.connect_to(target);
        client.send(text);
        assert_eq!(client.recv(), "close 1011", "{text}");
    }
    for (target, bytes) in
        [(V1, &b"\xff"[..]), (V2, b""), (V2, b"\x01\0\0\0\0"), (V2, b"\x02\0\0"), (V2, b"\0\x09\0\0\0a")]
    {
        let mut client = server.connect_to(target);
        client.send_binary(bytes);
        assert_eq!(client.recv(), "close 1011", "{bytes:?}");
    }
}

#[test]
fn malformed_messages_are_answered_up_to_a_limit() {
    let server = serve_with(1, MountOptions::default().with_max_malformed(2));
    let mut client = server.connect();
    client.join("1", "room:a");
    let answer = r#"[null,null,"phoenix","phx_reply",{"response":{"reason":"malformed message"},"status":"error"}]"#;
    client.check("{not json", &[answer]);
    client.send_binary(b"\x07");
    client.expect(&[answer]);
    client.check(r#"["1","2","room:a","ok",{}]"#, &[r#"["1","2","room:a","phx_reply",{"response":{},"status":"ok"}]"#]);
    client.send("once too often");
    assert_eq!(client.recv(), "close 1008");
    assert_eq!(server.logged(), "room:a closed");
}

#[test]
fn text_that_is_not_utf8_closes_the_connection() {
    let server = serve();
    let mut client = server.connect();
    client.send_raw_text(b"[\"1\",\"2\",\"room:a\",\"\xff\",{}]");
    assert_eq!(client.recv(), "close 1007");
}

#[test]
fn ch_m7_m8_m9_m10_m11_binary_messages_both_ways() {
    let server = serve();
    let (mut one, mut two) = (server.connect(), server.connect());
    // Join, heartbeat and leave as binary frames. phoenix.js never sends them like this, but Phoenix accepts them.
    one.send_binary(&hex("0001010a083131726f6f6d3a6c6f6262797068785f6a6f696e"));
    one.expect(&[r#"["1","1","room:lobby","phx_reply",{"response":{},"status":"ok"}]"#]);
    one.send_binary(&hex("00000107093270686f656e6978686561727462656174"));
    one.expect(&[r#"[null,"2","phoenix","phx_reply",{"response":{},"status":"ok"}]"#]);
    two.join("9", "room:lobby");
    for (event, answer) in [
        ("echo", hex("0101010a023132726f6f6d3a6c6f6262796f6b0908")),
        ("push", hex("00010a0631726f6f6d3a6c6f6262797075736865640908")),
    ] {
        one.send_binary(&push("1", "2", "room:lobby", event, &[9, 8]));
        one.expect(&[&shown(&answer)]);
    }
    one.send_binary(&push("1", "2", "room:lobby", "shout", &[]));
    let broadcast = shown(&hex("020a05726f6f6d3a6c6f62627973686f7574"));
    one.expect(&[&broadcast]);
    two.expect(&[&broadcast]);
    one.send_binary(&push("1", "3", "room:lobby", "phx_leave", &[]));
    one.expect(&[
        r#"["1","3","room:lobby","phx_reply",{"response":{},"status":"ok"}]"#,
        r#"["1","1","room:lobby","phx_close",{}]"#,
    ]);
    one.join("5", "room:café");
    one.send_binary(&push("5", "6", "room:café", "echo", &[1]));
    one.expect(&[&shown(&[&hex("0101010a02"), "56room:caféok".as_bytes(), &[1]].concat())]);
    one.send_binary(&push("", "7", "room:lobby", "echo", &[1]));
    one.expect(&[r#"[null,"7","room:lobby","phx_reply",{"response":{"reason":"unmatched topic"},"status":"error"}]"#]);
}

#[test]
fn ch_m12_names_too_long_for_a_binary_frame_end_the_channel() {
    let server = serve();
    let mut client = server.connect();
    let topic = format!("room:{}", "x".repeat(251));
    for event in ["bytes", "push_bytes"] {
        client.join("1", &topic);
        client.send(&format!(r#"["1","2","{topic}","{event}",{{}}]"#));
        client.expect(&[&format!(r#"["1","1","{topic}","phx_error",{{"reason":"channel_crash"}}]"#)]);
    }
    client.expect_silence();
}

#[test]
fn ch_m13_the_payload_of_a_push_or_broadcast_is_any_json() {
    let server = serve();
    let mut client = server.connect();
    client.join("1", "room:a");
    for json in [r#""text""#, "[1,2]", "[]", "7", "false", "null"] {
        client.check(
            &format!(r#"["1","2","room:a","push",{json}]"#),
            &[&format!(r#"["1",null,"room:a","pushed",{json}]"#)],
        );
        client.check(
            &format!(r#"["1","3","room:a","shout",{json}]"#),
            &[&format!(r#"[null,null,"room:a","shout",{json}]"#)],
        );
    }
}

#[test]
fn a_push_that_does_not_parse_gets_a_reply_even_without_a_ref() {
    let server = serve();
    let mut client = server.connect();
    client.join("1", "room:a");
    let reply = r#"["1",null,"room:a","phx_reply",{"response":{"reason":"invalid payload"},"status":"error"}]"#;
    client.check(r#"["1",null,"room:a",5,{}]"#, &[reply]);
    client.check(r#"["1","2","room:a","echo",1]"#, &[r#"["1","2","room:a","phx_reply",{"response":1,"status":"ok"}]"#]);
}

#[test]
fn ch_m20_text_and_bytes_keep_their_order() {
    let server = serve();
    let mut client = server.connect();
    client.join("1", "room:a");
    for n in 0..100 {
        match n % 2 {
            0 => client.send(&format!(r#"["1","{n}","room:a","echo",{n}]"#)),
            _ => client.send_binary(&push("1", &n.to_string(), "room:a", "echo", &[n])),
        }
    }
    for n in 0..100_u8 {
        let expected = match n % 2 {
            0 => format!(r#"["1","{n}","room:a","phx_reply",{{"response":{n},"status":"ok"}}]"#),
            _ => {
                let digits = n.to_string();
                let head = [1, 1, digits.len() as u8, 6, 2];
                shown(&[&head[..], format!("1{digits}room:aok").as_bytes(), &[n]].concat())
            }
        };
        assert_eq!(client.recv(), expected);
    }
}

#[test]
fn ch_m16_m19_refs_are_echoed_and_frames_have_no_spaces() {
    let server = serve();
    for target in [V1, V2] {
        let mut client = server.connect_to(target);
        let message = |reference: Value, event: &str, payload: &str| match target {
            V1 => format!(
                r#" {{ "topic" : "room:a" , "event" : "{event}" , "payload" : {payload} , "ref" : {reference} }} "#
            ),
            _ => format!(r#" [ null , {reference} , "room:a" , "{event}" , {payload} ] "#),
        };
        let mut answers = Vec::new();
        for (reference, event) in
            [(json!(20), "phx_join"), (json!(null), "ok"), (json!(""), "fail"), (json!("9"), "push_and_reply")]
        {
            client.send(&message(reference.clone(), event, "{}"));
            answers.push((reference, client.recv()));
        }
        answers.extend((0..3).map(|_| (json!("9"), client.recv())));
        for (_, answer) in &answers {
            assert!(!answer.contains([' ', '\n', '\t']), "{answer}");
        }
        for (reference, answer) in answers.iter().filter(|(_, answer)| answer.contains("phx_reply")) {
            let answer: Value = serde_json::from_str(answer).expect("JSON");
            assert_eq!(if target == V1 { &answer["ref"] } else { &answer[1] }, reference);
        }
    }
}

/// Parses like the Kotlin client: it splits at the first four commas and strips the quotes.
fn parse_as_kotlin_does(text: &str) -> (Vec<&str>, &str) {
    let text = text.strip_prefix('[').expect("an array").strip_suffix(']').expect("an array");
    let mut parts = text.splitn(5, ',');
    let names = parts.by_ref().take(4).map(|part| part.trim_matches('"')).collect();
    (names, parts.next().expect("a payload"))
}

#[test]
fn ch_m19_the_kotlin_client_can_read_it() {
    let server = serve();
    let mut client = server.connect();
    client.send(r#"["1","1","room:a","phx_join",{}]"#);
    client.send(r#"["1","2","room:a","push_and_reply",{"a, b":"c, d"}]"#);
    client.send(r#"["1","3","room:a","shout",{"a, b":"c, d"}]"#);
    for expected in [
        (["1", "1", "room:a", "phx_reply"], r#"{"response":{},"status":"ok"}"#),
        (["1", "null", "room:a", "first"], "{}"),
        (["null", "null", "room:a", "second"], "{}"),
        (["1", "null", "room:a", "third"], "{}"),
        (["1", "2", "room:a", "phx_reply"], r#"{"response":"fourth","status":"ok"}"#),
        (["null", "null", "room:a", "shout"], r#"{"a, b":"c, d"}"#),
    ] {
        let text = client.recv();
        let (names, payload) = parse_as_kotlin_does(&text);
        assert_eq!((&names[..], payload), (&expected.0[..], expected.1));
    }
}

fn pack(value: &Value) -> Vec<u8> {
    rmp_serde::to_vec(value).expect("it fits")
}

#[test]
fn ch_m17_m18_each_client_gets_its_own_serializer() {
    let server = serve_with(2, MountOptions::default().with_serializer(Msgpack, "~> 3.0.0"));
    let mut packed = server.connect_to("/socket/websocket?vsn=3.0.7");
    let mut v2 = server.connect();
    packed.send_binary(&pack(&json!(["1", 7, "room:a", "phx_join", { "n": u64::MAX }])));
    packed.expect(&[&shown(&pack(&json!(["1", 7, "room:a", "phx_reply", { "response": {}, "status": "ok" }])))]);
    v2.join("4", "room:a");
    let numbers = json!({ "n": [u64::MAX, i64::MIN, 0.1, 1.0, 123_456_789.125] });
    packed.send_binary(&pack(&json!(["1", 8, "room:a", "shout", numbers])));
    packed.expect(&[&shown(&pack(&json!([null, null, "room:a", "shout", numbers])))]);
    v2.expect(&[&format!(r#"[null,null,"room:a","shout",{numbers}]"#)]);
    v2.send(&format!(r#"["4","5","room:a","shout",{numbers}]"#));
    packed.expect(&[&shown(&pack(&json!([null, null, "room:a", "shout", numbers])))]);
    // Binary payloads are converted between the versions.
    v2.recv();
    v2.send_binary(&push("4", "6", "room:a", "from", &[1, 2, 255]));
    packed.expect(&[&shown(b"\x95\xc0\xc0\xa6room:a\xa4from\xc4\x03\x01\x02\xff")]);
    packed.send("[]");
    assert_eq!(packed.recv(), "close 1011");
}

#[test]
fn ch_m18_the_first_match_wins() {
    let both: [(Arc<dyn Serializer>, String); 2] =
        [(Arc::new(V1Json), "~> 2.0".into()), (Arc::new(V2Json), ">= 1.0.0".into())];
    let server = serve_with(1, MountOptions::default().with_serializers(both));
    let mut client = server.connect_to(V2);
    client.send(r#"{"topic":"phoenix","event":"heartbeat","payload":{},"ref":"6"}"#);
    client.expect(&[r#"{"event":"phx_reply","payload":{"response":{},"status":"ok"},"ref":"6","topic":"phoenix"}"#]);
    server.connect_to("/socket/websocket?vsn=3.0.0").expect_silence();
    server.connect_to("/socket/websocket").expect_silence();
    let config = wingbeat_channels::Config::new().with_secret_key_base(support::SECRET);
    let endpoint = wingbeat_channels::Endpoint::new(config)
        .with_state(())
        .socket_with::<support::Nobody>("/socket", MountOptions::default().with_serializer(Msgpack, "three"));
    let error = endpoint.start(wingbeat_channels::not_found()).expect_err("no requirement");
    assert!(error.to_string().contains("\"three\" is not a requirement"), "{error}");
}

/// Counts what it encodes.
#[derive(Debug)]
struct Counting<T> {
    inner: T,
    broadcasts: Arc<AtomicUsize>,
}

impl<T: Serializer> Serializer for Counting<T> {
    fn decode_text<'a>(&self, text: &'a str, scratch: &'a mut Vec<u8>) -> Result<Message<'a>, DecodeError> {
        self.inner.decode_text(text, scratch)
    }

    fn decode_binary<'a>(&self, bytes: &'a [u8], scratch: &'a mut Vec<u8>) -> Result<Message<'a>, DecodeError> {
        self.inner.decode_binary(bytes, scratch)
    }

    fn encode(&self, outgoing: &Outgoing<'_>, output: &mut Vec<u8>) -> Result<(), EncodeError> {
        if matches!(outgoing, Outgoing::Broadcast { .. }) {
            self.broadcasts.fetch_add(1, Ordering::Relaxed);
        }
        self.inner.encode(outgoing, output)
    }
}

#[test]
fn ch_p5_a_thousand_members_cost_two_encodings() {
    let broadcasts = Arc::new(AtomicUsize::new(0));
    let both: [(Arc<dyn Serializer>, String); 2] = [
        (Arc::new(Counting { inner: V1Json, broadcasts: broadcasts.clone() }), "~> 1.0.0".into()),
        (Arc::new(Counting { inner: V2Json, broadcasts: broadcasts.clone() }), "~> 2.0.0".into()),
    ];
    let server = serve_with(2, MountOptions::default().with_serializers(both));
    let mut clients: Vec<Client> = (0..1000).map(|n| server.connect_to(if n % 2 == 0 { V1 } else { V2 })).collect();
    let joins =
        [r#"{"topic":"room:a","event":"phx_join","payload":{},"ref":"1"}"#, r#"["1","1","room:a","phx_join",{}]"#];
    let shouts = [
        r#"{"event":"shout","payload":{"m":1},"ref":null,"topic":"room:a"}"#,
        r#"[null,null,"room:a","shout",{"m":1}]"#,
    ];
    for (n, client) in clients.iter_mut().enumerate() {
        client.send(joins[n % 2]);
        client.recv();
    }
    server.handle.broadcast("room:a", "shout", json!({ "m": 1 })).expect("an object");
    for (n, client) in clients.iter_mut().enumerate() {
        client.expect(&[shouts[n % 2]]);
    }
    assert_eq!(broadcasts.load(Ordering::Relaxed), 2);
}
