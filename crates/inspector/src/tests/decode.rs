//! Decoding messages: every payload gets a description, and none causes a panic. Damaged [`EXAMPLES`] reach parts of
//! the decoders that random bytes do not, so each protocol needs an example.
//!
//! A test called `cl_in12_..` covers row IN12 of `conformance/protocols/rows/clients.tsv`; `cargo xtask spec` finds it
//! by name.

use crate::decode::{
    Decoded, Encoding, MAX_DECODED_BYTES, MAX_SUMMARY_BYTES, MAX_TOGETHER, Protocol, View, changes, decode,
};
use crate::record::{Message, Side};
use bytes::Bytes;
use proptest::prelude::*;
use proptest::sample::select;
use wingbeat_websocket::MessageKind;

fn message(kind: MessageKind, payload: impl Into<Vec<u8>>) -> Message {
    let payload = Bytes::from(payload.into());
    let message_bytes = payload.len() as u64;
    Message { kind, first: 1, fragments: 1, wire_bytes: message_bytes + 2, message_bytes, payload }
}

fn text(payload: &str) -> Message {
    message(MessageKind::Text, payload)
}

#[test]
fn cl_in12_the_choice_comes_before_the_looks() {
    let push = text(r#"["3","4","room:1","say",{"text":"hi"}]"#);
    let sniffed = decode(None, Side::Client, &push);
    assert_eq!((sniffed.protocol, sniffed.event.as_deref()), ("Phoenix", Some("say")));
    assert_eq!(sniffed, decode(Some(Protocol::Phoenix), Side::Client, &push));
    let as_json = decode(Some(Protocol::Plain(Encoding::Json)), Side::Client, &push);
    assert_eq!((as_json.protocol, as_json.event), ("JSON", None));
}

#[test]
fn cl_in12_what_does_not_fit_is_told_as_it_is_and_says_so() {
    let odd = decode(Some(Protocol::Phoenix), Side::Client, &text("hello"));
    assert_eq!((odd.protocol, odd.summary.as_str()), ("text", "hello"));
    assert_eq!(odd.parts, [("expected", "Phoenix".to_owned())]);
    let frame = decode(Some(Protocol::SockJs), Side::Server, &text(r#"a["hello"]"#));
    assert_eq!(frame.parts, [("within", "SockJS".to_owned())]);
}

#[test]
fn cl_in8_what_changes_is_told_of_messages_of_a_kind() {
    let [one, two, three] = [
        r#"[null,null,"room:1","moved",{"x":1,"y":2}]"#,
        r#"[null,null,"room:1","moved",{"x":1,"y":3}]"#,
        r#"[null,null,"room:1","left",{}]"#,
    ]
    .map(text);
    let kind = |message: &Message| decode(None, Side::Server, message);
    assert!(kind(&one).is_like(&kind(&two)) && !kind(&two).is_like(&kind(&three)));
    let changes = changes(&one.payload, &two.payload);
    assert_eq!(changes.len(), 1);
    assert_eq!(changes[0].at, "/4/y");
}

#[test]
fn cl_in22_half_an_emoji_hides_nothing() {
    for (said, protocol, summary) in [
        (r#"["3","4","room:1","say",{"text":"hi \ud83d"}]"#, "Phoenix", r#"room:1 say {"text":"hi \ufffd"}"#),
        (r#"42["say","\ude00"]"#, "Socket.IO", r#"say ["\ufffd"]"#),
        (r#"{"a":"\ud83d"}"#, "JSON", r#"{"a":"\ufffd"}"#),
        (r"C:\ud83d", "text", r"C:\ud83d"),
    ] {
        let decoded = decode(None, Side::Client, &text(said));
        assert_eq!((decoded.protocol, decoded.summary.as_str()), (protocol, summary));
    }
    let (_, tree) = View::new(br#"{"a":"\ud83d"}"#).tree().expect("JSON");
    assert_eq!(tree["a"], "\u{fffd}");
}

#[test]
fn long_messages_are_read_as_far_as_the_limit() {
    let long = format!(r#"["3","4","room:1","say",{{"text":"{}"}}]"#, "x".repeat(MAX_DECODED_BYTES));
    let decoded = decode(None, Side::Client, &text(&long));
    assert_eq!(decoded.protocol, "text", "it cannot be told from half a list");
    let decoded = decode(Some(Protocol::Phoenix), Side::Client, &text(&long));
    assert_eq!((decoded.summary.as_str(), decoded.body), ("room:1 say", None));
    let pings = message(MessageKind::Binary, b"\xc0\0".repeat(10_000));
    assert!(decode(Some(Protocol::Mqtt), Side::Client, &pings).more.len() < MAX_TOGETHER);
}

/// Valid messages, which [`payload`] damages.
const EXAMPLES: &[&[u8]] = &[
    br#"["3","4","room:1","phx_reply",{"response":{"a":[1,2]},"status":"ok"}]"#,
    br#"{"topic":"room:1","event":"new","payload":{},"ref":"1","join_ref":null}"#,
    b"\0\x01\x02\x0a\x03427room:replybin\x09\x08",
    b"\x02\x0a\x03room:replybin\x01\x02\x03",
    b"\x03\x01\x01\x01\x06\x02\x0112tcursor{}{\"x\":1}",
    b"\x95\xa13\xa14\xa6room:1\xa3say\x81\xa1a\x01",
    br#"0{"sid":"a"}"#,
    br#"451-/admin,12["baz",{"_placeholder":true,"num":0}]"#,
    br#"{"id":"7","type":"next","payload":{"data":{"a":1}}}"#,
    b"\x10\x11\0\x04MQTT\x04\x02\0\x3c\0\x05pi-42",
    b"\x31\x10\0\x03a/b\x05\x23\0\x07\x01\x01hello",
    b"\x82\x09\0\x01\0\0\x03a/#\x01\xc0\0",
    b"MESSAGE\ndestination:/a\\c\ncontent-length:3\n\n[1]\0\n",
    br#"[8,48,7814135,{},"com.myapp.error",[1],{"a":1}]"#,
    b"\x84\x18\x32\x07\xa0\x81\x18\x1e",
    b"{\"type\":3,\"invocationId\":\"1\",\"result\":42}\x1e{\"type\":6}\x1e",
    b"\x11\x96\x01\x80\xa3xyz\xa6method\x91\x2a\x90",
    br#"[{"jsonrpc":"2.0","error":{"code":-32601},"id":"1"}]"#,
    b"Content-Length: 30\r\n\r\n{\"jsonrpc\":\"2.0\",\"method\":\"a\"}",
    br#"{"command":"message","identifier":"{\"channel\":\"C\"}","data":"{\"action\":\"speak\"}"}"#,
    br#"a["hello","a[\"x\"]"]"#,
    br#"c[3000,"Go away!"]"#,
    b"{\"id\":2,\"subscribe\":{\"channel\":\"news\"}}\n{\"push\":{\"channel\":\"news\",\"pub\":{}}}",
    br#"{"event":"pusher:subscribe","data":"{\"channel\":\"news\"}"}"#,
    br#"{"event":"channels/send","ref":"a","status":"success"}"#,
    b"\x1a\x03\x08\x96\x01\x0d\0\0\xc0\x3f",
    b"\x83t\0\0\0\x01w\x02opa\x01",
    b"\x9f\x01\x82\x02\x03\xbf\x63Fun\xf5\xff\xff",
];

/// Any bytes, or an example with changed bytes and a missing end.
fn payload() -> impl Strategy<Value = Vec<u8>> {
    let spoilt = (select(EXAMPLES), prop::collection::vec((any::<usize>(), any::<u8>()), 0..4), 0..8_usize).prop_map(
        |(example, edits, cut)| {
            let mut bytes = example.to_vec();
            for (at, byte) in edits {
                let length = bytes.len();
                bytes[at % length] = byte;
            }
            bytes.truncate(bytes.len().saturating_sub(cut));
            bytes
        },
    );
    prop_oneof![prop::collection::vec(any::<u8>(), 0..80), spoilt]
}

fn check(decoded: &Decoded, from: Side) {
    assert!(decoded.summary.len() <= MAX_SUMMARY_BYTES, "{decoded:?}");
    assert!(!decoded.summary.contains(char::is_control), "{decoded:?}");
    assert!(!decoded.protocol.is_empty(), "{decoded:?} of {from:?}");
    assert!(
        decoded
            .more
            .iter()
            .all(|further| further.more.is_empty() || further.parts.contains(&("within", "SockJS".into())))
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2000))]

    #[test]
    fn cl_in12_whatever_comes_is_told(payload in payload(), is_text in any::<bool>(), is_client in any::<bool>()) {
        let from = if is_client { Side::Client } else { Side::Server };
        let kind = if is_text { MessageKind::Text } else { MessageKind::Binary };
        let message = message(kind, payload);
        for protocol in Protocol::ALL.map(Some).into_iter().chain([None]) {
            let decoded = decode(protocol, from, &message);
            check(&decoded, from);
            prop_assert_eq!(&decoded, &decode(protocol, from, &message));
        }
        let view = View::new(&message.payload);
        prop_assert_eq!(view.hex(0..usize::MAX).len(), view.hex_lines());
        for encoding in [Encoding::Json, Encoding::MessagePack, Encoding::Cbor, Encoding::Etf, Encoding::Protobuf] {
            let _ = encoding.read(&message.payload);
        }
        prop_assert!(changes(&message.payload, &message.payload).is_empty());
    }
}

#[test]
fn a_summary_shows_json_as_it_came() {
    const JSON: &str = r#"{"z":1.10, "id":12345678901234567890123,"a":1e3}"#;
    let embedded = serde_json::to_string(JSON).unwrap();
    let publish = format!("0{}\0\x01t{JSON}", char::from(JSON.len() as u8 + 3));
    for (protocol, payload) in [
        (Protocol::Plain(Encoding::Json), JSON.to_owned()),
        (Protocol::Phoenix, format!(r#"[null,null,"t","e",{JSON}]"#)),
        (Protocol::Phoenix, format!(r#"[null,"@1.2.0","t","e",{JSON}]"#)),
        (Protocol::Phoenix, format!(r#"["1","2","t","phx_reply",{{"status":"ok","response":{JSON}}}]"#)),
        (Protocol::Phoenix, format!(r#"{{"topic":"t","event":"e","ref":null,"payload":{JSON}}}"#)),
        (Protocol::SocketIo, format!(r#"42["e",{JSON},2]"#)),
        (Protocol::GraphqlTransportWs, format!(r#"{{"type":"next","id":"1","payload":{JSON}}}"#)),
        (Protocol::Mqtt, publish),
        (Protocol::Stomp, format!("MESSAGE\ndestination:t\n\n{JSON}\0")),
        (Protocol::Wamp, format!("[36,1,2,{{}},[],{JSON}]")),
        (Protocol::SignalR, format!("{{\"type\":1,\"target\":\"e\",\"arguments\":[{JSON}]}}\x1e")),
        (Protocol::JsonRpc, format!(r#"[{{"id":1,"result":1}},{{"id":2,"result":{JSON}}}]"#)),
        (Protocol::ActionCable, format!(r#"{{"identifier":"t","message":{JSON}}}"#)),
        (Protocol::SockJs, format!("a[{embedded}]")),
        (Protocol::Centrifugo, format!(r#"{{"push":{{"channel":"t","pub":{JSON}}}}}"#)),
        (Protocol::Pusher, format!(r#"{{"event":"e","data":{embedded}}}"#)),
        (Protocol::Gossip, format!(r#"{{"event":"e","payload":{JSON}}}"#)),
    ] {
        let kind = if protocol == Protocol::Mqtt { MessageKind::Binary } else { MessageKind::Text };
        let decoded = decode(Some(protocol), Side::Server, &message(kind, payload));
        assert!(decoded.summary.contains(JSON), "{protocol}: {}", decoded.summary);
        assert!(decoded.parts.iter().all(|(name, _)| *name != "expected"), "{protocol}: {decoded:?}");
    }
    let binary = message(MessageKind::Binary, format!("\x02\x01\x01te{JSON}"));
    assert_eq!(decode(Some(Protocol::Phoenix), Side::Server, &binary).summary, format!("t e {JSON}"));
}

#[test]
fn a_summary_leaves_out_the_indentation_of_json() {
    let indented = "{\r\n    \"z\": [\n\t\t1.10\n    ],\n    \"a\": \"  two  \"\n}\n";
    assert_eq!(decode(None, Side::Server, &text(indented)).summary, r#"{ "z": [ 1.10 ], "a": "  two  " }"#);
}
