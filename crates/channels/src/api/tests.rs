//! Tests the parser of requests. The tests are not in `request.rs`, because that file must not import anything of this
//! crate.

use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::{Config, RngSeed};
use serde_json::{Value, json};
use wingbeat_phoenix::hooks::MAX_DEPTH;

use super::request::{
    self, ApiMessage, InvalidField, MAX_MESSAGES, MAX_NAME_CHARACTERS, batch, disconnect, kick, revoke,
};
use crate::hooks::EXTENSION_EVENT;
use crate::presence::{PRESENCE_COUNT, PRESENCE_DIFF, PRESENCE_STATE};

fn broadcast(body: &[u8]) -> Result<ApiMessage, InvalidField> {
    request::broadcast(body, usize::MAX).map(|mut messages| messages.remove(0))
}

fn refusal(body: impl AsRef<[u8]>) -> String {
    let invalid = broadcast(body.as_ref()).unwrap_err();
    format!("{}: {}", invalid.field, invalid.why)
}

fn body(topic: &str, event: &str, payload: &str) -> String {
    format!(r#"{{"topic":{},"event":{},"payload":{payload}}}"#, json!(topic), json!(event))
}

#[test]
fn an_error_names_its_field() {
    for (body, expected) in [
        ("", "body: expected a JSON object: EOF while parsing a value at line 1 column 0"),
        ("{} {}", "body: expected a JSON object: trailing characters at line 1 column 4"),
        (r#"["t","e",{}]"#, "body: expected a JSON object, found an array"),
        ("{}", "topic: expected a string, found nothing"),
        (r#"{"topic":7}"#, "topic: expected a string, found a number"),
        (r#"{"topic":"t","event":null}"#, "event: expected a string, found null"),
        (&body("t", "e", "true"), "payload: expected an object, found a boolean"),
        (&body("t", "e", "[[]]"), "payload: expected an object, found an array"),
        (r#"{"topic":"t","topics":[]}"#, "topics: expected topic or topics, found both"),
        (r#"{"topics":"t"}"#, "topics: expected an array, found a string"),
        (r#"{"topics":["t","phoenix"]}"#, r#"topics[1]: "phoenix" is reserved by the protocol"#),
        (r#"{"topics":[]}"#, "event: expected a string, found nothing"),
        (&body("t", "e", r#""{}""#), "payload: expected an object, found a string"),
        (&body("", "e", "{}"), "topic: expected 1 to 1024 characters, found 0"),
        (&body("t", &"é".repeat(MAX_NAME_CHARACTERS + 1), "{}"), "event: expected 1 to 1024 characters, found 1025"),
        (r#"{"topic":"t","data":{}}"#, "data: unknown field, expected only topic, topics, event, payload"),
        (r#"{"event":"e","\u0065vent":"phx_close"}"#, "event: expected this field once, found it twice"),
        (r#"{"topic":"t","event":"\u0070hx_close"}"#, r#"event: "phx_close" is reserved by the protocol"#),
    ] {
        assert_eq!(refusal(body), expected);
    }
    assert!(refusal(b"\xFF\xFE{\0}\0").starts_with("body: expected JSON in UTF-8"));
    assert_eq!(disconnect(br#"{"id":7}"#).unwrap(), "7");
    assert_eq!(disconnect(br#"{"id":7.0}"#).unwrap(), "7");
    assert_eq!(disconnect(br#"{"id":9007199254740993}"#).unwrap(), "9007199254740993");
    assert_eq!(disconnect(br#"{"id":9007199254740993.0}"#).unwrap_err().field, "id");
    assert_eq!(disconnect(br#"{"id":7.5}"#).unwrap_err().field, "id");
    assert_eq!(kick(br#"{"id":"7"}"#).unwrap_err().field, "topic");
}

#[test]
fn a_missing_payload_and_an_empty_array_are_an_empty_object() {
    for message in [r#"{"topic":"t","event":"e"}"#, &body("t", "e", "[]"), &body("t", "e", "[\n ]")] {
        assert_eq!(broadcast(message.as_bytes()).unwrap().payload.get(), "{}");
        assert_eq!(batch(format!(r#"{{"messages":[{message}]}}"#).as_bytes()).unwrap()[0].payload.get(), "{}");
    }
}

#[test]
fn several_topics_have_the_limits_of_a_batch() {
    for (count, max_bytes, fits) in [(0, 0, true), (1_000, 4_000, true), (1_000, 3_999, false), (1_001, 9_000, false)] {
        let body = json!({ "topics": vec!["t"; count], "event": "e" }).to_string();
        let read = request::broadcast(body.as_bytes(), max_bytes).map(|all| all.len());
        assert_eq!(read.map_err(|it| it.is_too_large), if fits { Ok(count) } else { Err(true) });
    }
}

#[test]
fn a_revocation_has_ids_and_optionally_plain_topics() {
    for (body, expected) in [
        (json!({ "id": 7 }), json!([["7"], null])),
        (json!({ "ids": [8, "7", 7], "topic": "team:1" }), json!([["7", "8"], ["team:1"]])),
        (json!({ "ids": [] }), json!([[], null])),
        (json!({ "topic": "team:1" }), json!("id")),
        (json!({ "id": 7, "ids": [] }), json!("ids")),
        (json!({ "ids": [7, null] }), json!("ids[1]")),
        (json!({ "ids": vec![7; MAX_MESSAGES + 1] }), json!("ids")),
        (json!({ "id": 7, "topic": "" }), json!("topic")),
        (json!({ "id": 7, "topic": null }), json!("topic")),
        (json!({ "ids": [], "topic": "team:*" }), json!("topic")),
        (json!({ "id": 7, "topic": "inbox:{sub}" }), json!("topic")),
        (json!({ "id": 7, "topic": "group:{cognito:groups}" }), json!("topic")),
        (json!({ "id": 7, "topic": "org:{auth0_org}" }), json!("topic")),
        (json!({ "id": 7, "topic": "org:*:chat" }), json!("topic")),
        (json!({ "id": 7, "topic": "team:m*a*s*h" }), json!([["7"], ["team:m*a*s*h"]])),
        (json!({ "id": 7, "topic": "doc:{af-4e}" }), json!([["7"], ["doc:{af-4e}"]])),
        (json!({ "id": 7, "topics": ["b", "a", "b"] }), json!([["7"], ["a", "b"]])),
        (json!({ "id": 7, "topics": ["a"], "topic": null }), json!([["7"], ["a"]])),
        (json!({ "id": 7, "topics": null, "topic": "a" }), json!([["7"], ["a"]])),
        (json!({ "id": 7, "topics": [] }), json!([["7"], []])),
        (json!({ "id": 7, "topics": null }), json!([["7"], []])),
        (json!({ "id": 7, "topics": null, "topic": null }), json!("topic")),
        (json!({ "id": 7, "topics": ["a"], "topic": "b" }), json!("topics")),
        (json!({ "id": 7, "topics": "a" }), json!("topics")),
        (json!({ "id": 7, "topics": ["a", "b:*"] }), json!("topics[1]")),
        (json!({ "id": 7, "topics": [null] }), json!("topics[0]")),
    ] {
        let read = revoke(body.to_string().as_bytes());
        assert_eq!(read.map_or_else(|it| json!(it.field), |it| json!([it.ids, it.topics])), expected);
    }
}

#[test]
fn a_revocation_has_a_limited_number_of_pairs() {
    for (ids, topics, fits) in [(1, 1_000, true), (1_000, 1, true), (40, 25, true), (7, 143, false), (1, 1_001, false)]
    {
        let names = |count: usize| Vec::from_iter((0..count).map(|number| number.to_string()));
        let read = revoke(json!({ "ids": names(ids), "topics": names(topics) }).to_string().as_bytes());
        let expected = if fits { Ok(MAX_MESSAGES) } else { Err(true) };
        assert_eq!(read.map(|it| it.count()).map_err(|it| it.is_too_large), expected, "{ids} ids, {topics} topics");
    }
}

#[test]
fn the_names_of_the_protocol_are_refused() {
    let ours = [PRESENCE_STATE, PRESENCE_DIFF, PRESENCE_COUNT, crate::DROPPED, EXTENSION_EVENT];
    for event in ours.into_iter().chain(["phx_new", "disconnect", "heartbeat", "reauth", "chan_reply_4"]) {
        assert_eq!(refusal(body("t", event, "{}")), format!("event: {event:?} is reserved by the protocol"));
    }
    for topic in ["phoenix", "phx_presence:3", "phx_bundle"] {
        assert_eq!(refusal(body(topic, "e", "{}")), format!("topic: {topic:?} is reserved by the protocol"));
    }
    broadcast(body("phoenix:1", "disconnected", "{}").as_bytes()).unwrap();
}

#[test]
fn an_error_in_a_batch_has_the_index() {
    let good = body("t", "e", "{}");
    for (messages, field, is_too_large) in [
        ("{}".to_owned(), "messages", false),
        (r#"[["t","e",{}]]"#.to_owned(), "messages[0]", false),
        (format!("[{}]", body("t", "e", r#"{},"event":"f""#)), "messages[0].event", false),
        (format!("[{}]", body("t", "e", r#"{},"data":1"#)), "messages[0].data", false),
        (format!(r#"[{good}],"data":1"#), "data", false),
        (format!("[{good},7]"), "messages[1]", false),
        (format!("[{good},{good},{}]", body("t", "phx_join", "{}")), "messages[2].event", false),
        (format!("[{}]", vec![&*good; MAX_MESSAGES + 1].join(",")), "messages", true),
    ] {
        let invalid = batch(format!(r#"{{"messages":{messages}}}"#).as_bytes()).unwrap_err();
        assert_eq!((&*invalid.field, invalid.is_too_large), (field, is_too_large));
    }
}

#[test]
fn a_payload_keeps_its_text_and_names_lose_only_half_surrogates() {
    let payload = r#"{ "n":10000000000000000000000.10, "n":1e-999, "cut":"\ud83d", "\ude00":"[[\"[" }"#;
    let message = format!(r#"{{"topic":"a\ud83d","event":"e","payload": {payload} }}"#);
    let single = broadcast(format!("\u{FEFF}{message}\r\n").as_bytes()).unwrap();
    let in_batch = batch(format!(r#"{{"messages":[{message}]}}"#).as_bytes()).unwrap().remove(0);
    for message in [single, in_batch] {
        assert_eq!((&*message.topic, message.payload.get()), ("a\u{FFFD}", payload));
    }
    assert_eq!(refusal(r#"{"\ud83d":1}"#), "\u{FFFD}: unknown field, expected only topic, topics, event, payload");
}

#[test]
fn a_number_must_fit_a_float() {
    for number in ["1e400", "-1.5E+309", &"9".repeat(400)] {
        let refusal = refusal(body("t", "e", &format!(r#"{{"a\\":[true,{number}]}}"#)));
        assert_eq!(refusal, "payload: expected numbers that fit a 64-bit float, found one beyond 1.8e308");
    }
    let payload = format!(r#"{{"1e400":["\"1e400",true,false,-1.7e308,0e400,{}]}}"#, "9".repeat(300));
    assert_eq!(broadcast(body("t", "e", &payload).as_bytes()).unwrap().payload.get(), payload);
}

#[test]
fn nesting_has_a_limit() {
    let nested = |depth: usize| format!(r#"{{"[\"[":{}{}}}"#, "[".repeat(depth - 1), "]".repeat(depth - 1));
    broadcast(body("t", "e", &nested(MAX_DEPTH)).as_bytes()).unwrap();
    for depth in [MAX_DEPTH + 1, 200_000] {
        let expected = format!("payload: expected at most 100 levels of nesting, found {depth}");
        assert_eq!(refusal(body("t", "e", &nested(depth))), expected);
    }
    assert!(refusal("[".repeat(200_000)).starts_with("body: "));
}

fn values() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![Just(Value::Null), any::<i64>().prop_map(Value::from), ".{0,8}".prop_map(Value::from)];
    leaf.prop_recursive(4, 16, 3, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..3).prop_map(Value::from),
            prop::collection::vec((".{0,4}", inner), 0..3).prop_map(|members| members.into_iter().collect()),
        ]
    })
}

/// Asserts that serde reads the same messages from each body that a scan accepts. Returns whether one has.
fn scan_agrees_with_serde(body: &str) -> bool {
    let results = [
        (request::scan_broadcast(body, 1_000), request::parse_broadcast(body, 1_000)),
        (request::scan_batch(body), request::parse_batch(body)),
    ];
    let mut is_scanned = false;
    for (scanned, parsed) in results {
        if scanned.is_some() {
            assert_eq!(format!("{scanned:?}"), format!("{:?}", parsed.ok()), "{body}");
            is_scanned = true;
        }
    }
    is_scanned
}

#[test]
fn the_usual_bodies_need_only_the_scan() {
    let message = json!({ "topic": "é\n", "event": "e", "payload": { "a": [1.5e300, "\"", null, {}] } });
    for body in [
        json!({ "messages": vec![&message; MAX_MESSAGES] }),
        json!({ "messages": [] }),
        json!({ "topics": ["a", "b"], "event": "e", "payload": { "a": 1 } }),
        json!({ "topic": "t", "topics": null, "event": "e", "payload": [] }),
        json!({ "topic": "t", "event": "e" }),
        message,
    ] {
        assert!(scan_agrees_with_serde(&body.to_string()), "{body}");
        assert!(scan_agrees_with_serde(&format!(" {body:#}\r\n")), "{body}");
    }
}

/// An object with usual fields in any order, and often with a rare or a wrong one.
fn message_texts() -> impl Strategy<Value = String> {
    let usual = vec![r#""topic":"t""#, r#" "event" : "é\n" "#, r#""payload":{"a":[1.5, "\ud83d"],"a":{}}"#];
    let rare = vec![
        r#""topic":"a\ud83d""#,
        r#""topic":"phoenix""#,
        r#""topic":null"#,
        r#""t\u006fpic":"u""#,
        r#""topics":["a","b"]"#,
        r#""topics":null"#,
        r#""event":"\u0070hx_close""#,
        r#""event":7"#,
        r#""payload":null"#,
        r#""payload":[ ]"#,
        r#""payload":[1]"#,
        r#""payload":{"n":1e308}"#,
        r#""payload":{"n":1e309}"#,
        r#""messages":[]"#,
        r#""\ud83d":1"#,
    ];
    let members = (prop::sample::subsequence(usual, 2..=3), prop::collection::vec(select(rare), 0..2));
    let members = members.prop_map(|(usual, rare)| [usual, rare].concat()).prop_shuffle();
    members.prop_map(|members| format!("{{{}}}", members.join(",")))
}

fn body_texts() -> impl Strategy<Value = String> {
    let more = select(vec!["", "", " ", r#","messages":[]"#, r#","topic":"t""#]);
    let batch = (prop::collection::vec(message_texts(), 0..3), more);
    let batch = batch.prop_map(|(messages, more)| format!(r#"{{"messages":[{}]{more}}}"#, messages.join(",")));
    prop_oneof![message_texts(), batch]
}

proptest! {
    #![proptest_config(Config { rng_seed: RngSeed::Fixed(1), ..Config::default() })]

    #[test]
    fn a_batch_is_read_as_it_was_written_and_damage_never_panics(
        messages in prop::collection::vec(("t.{0,8}", "e.{0,8}", values()), 1..4),
        at: Index,
        to: u8,
    ) {
        let messages = messages.iter().map(|(topic, event, v)| json!({ "topic": topic, "event": event, "payload": { "v": v } }));
        let written = json!({ "messages": messages.collect::<Vec<_>>() });
        let mut bytes = serde_json::to_vec_pretty(&written).unwrap();
        let again = |bytes: &[u8]| {
            let messages = batch(bytes).ok()?.into_iter();
            let messages = messages.map(|it| json!({ "topic": it.topic.as_str(), "event": it.event, "payload": it.payload }));
            Some(json!({ "messages": messages.collect::<Vec<_>>() }))
        };
        prop_assert_eq!(again(&bytes), Some(written));
        let at = at.index(bytes.len());
        prop_assert!(batch(&bytes[..at]).is_err());
        bytes[at] = to;
        if let (Ok(expected), true) = (serde_json::from_slice::<Value>(&bytes), batch(&bytes).is_ok()) {
            prop_assert_eq!(again(&bytes), Some(expected));
        }
    }

    #[test]
    fn the_scan_reads_whole_and_damaged_bodies_as_serde_does(body in body_texts(), places: [Index; 4]) {
        scan_agrees_with_serde(&body);
        let characters: Vec<_> = body.char_indices().collect();
        for new in ["", "{", "}", "[", "]", ",", ":", "\"", "\\", "0", " ", "\x0c"] {
            scan_agrees_with_serde(&format!("{body}{new}"));
            for place in places {
                let &(at, old) = place.get(&characters);
                scan_agrees_with_serde(&[&body[..at], new, &body[at..]].concat());
                scan_agrees_with_serde(&[&body[..at], new, &body[at + old.len_utf8()..]].concat());
            }
        }
    }
}
