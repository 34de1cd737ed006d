//! Latencies and statistics, computed from the timestamps of frames. The tests set the timestamps, so none waits.
//!
//! A test called `cl_in11_..` covers row IN11 of `conformance/protocols/rows/clients.tsv`; `cargo xtask spec` finds it
//! by name.

use std::time::Duration;

use crate::decode::{Exchange, Latencies, Statistics, decode};
use crate::record::{Frame, Message, Origin, Side, Timestamp};
use bytes::Bytes;
use wingbeat_websocket::MessageKind;

const START: u64 = 1_797_000_000_000_000;

/// A frame with `payload`, sent `micros` microseconds after the start.
fn frame(from: Side, micros: u64, opcode: u8, payload: &[u8]) -> Frame {
    let payload = Bytes::copy_from_slice(payload);
    let payload_bytes = payload.len() as u64;
    let message = Message {
        kind: MessageKind::Text,
        first: 1,
        fragments: 1,
        wire_bytes: payload_bytes + 2,
        message_bytes: payload_bytes,
        payload: payload.clone(),
    };
    Frame {
        connection: 1,
        number: micros,
        at: Timestamp::from_micros(START + micros),
        from,
        fin: true,
        reserved: 0,
        opcode,
        mask: None,
        header_bytes: 2,
        payload_bytes,
        payload: Some(payload),
        message: (opcode < 8).then_some(message),
        masked: Vec::new(),
        violation: None,
        origin: Origin::Wire,
    }
}

fn text(from: Side, micros: u64, payload: &str) -> Frame {
    frame(from, micros, 1, payload.as_bytes())
}

fn observe(latencies: &mut Latencies, frame: &Frame) -> Option<Duration> {
    let decoded = frame.message.as_ref().map(|message| decode(None, frame.from, message));
    latencies.observe(frame, decoded.as_ref())
}

const MILLISECOND: Duration = Duration::from_millis(1);

#[test]
fn cl_in11_scripted_delays_are_measured() {
    let mut latencies = Latencies::default();
    // The requests overlap, and their replies arrive in another order.
    for (index, delay) in [10_u64, 50, 200].iter().cycle().take(300).enumerate() {
        let asked = index as u64 * 1_000_000;
        let push = format!(r#"["1","{index}","room:1","say",{{}}]"#);
        let reply = format!(r#"["1","{index}","room:1","phx_reply",{{"response":{{}},"status":"ok"}}]"#);
        assert_eq!(observe(&mut latencies, &text(Side::Client, asked, &push)), None);
        let took = observe(&mut latencies, &text(Side::Server, asked + delay * 1000, &reply));
        assert_eq!(took, Some(Duration::from_millis(*delay)));
    }
    let measured = latencies.percentiles(Side::Server, Exchange::Request).unwrap();
    for (told, expected) in [(measured.p50, 50), (measured.p95, 200), (measured.p99, 200), (measured.max, 200)] {
        assert!(told.abs_diff(Duration::from_millis(expected)) < MILLISECOND, "{measured:?}");
    }
    assert_eq!(latencies.percentiles(Side::Client, Exchange::Request), None);
    assert_eq!(latencies.unanswered().len(), 0);
}

#[test]
fn cl_in11_answers_find_their_own_questions() {
    let mut latencies = Latencies::default();
    let call = |id| format!(r#"{{"jsonrpc":"2.0","method":"a","id":{id}}}"#);
    let answer = |id| format!(r#"{{"jsonrpc":"2.0","result":1,"id":{id}}}"#);
    observe(&mut latencies, &text(Side::Client, 0, &call(1)));
    observe(&mut latencies, &text(Side::Client, 10, &call(2)));
    // The same id from the other side or on another connection belongs to another request.
    observe(&mut latencies, &text(Side::Server, 20, &call(1)));
    let elsewhere = Frame { connection: 2, ..text(Side::Server, 30, &answer(1)) };
    assert_eq!(observe(&mut latencies, &elsewhere), None);
    assert_eq!(observe(&mut latencies, &text(Side::Server, 100, &answer(2))), Some(Duration::from_micros(90)));
    assert_eq!(observe(&mut latencies, &text(Side::Server, 200, &answer(1))), Some(Duration::from_micros(200)));
    assert_eq!(observe(&mut latencies, &text(Side::Server, 300, &answer(1))), None, "it was answered");
    let waiting: Vec<_> = latencies.unanswered().collect();
    assert_eq!(waiting.len(), 1);
    assert_eq!((waiting[0].name().as_ref(), waiting[0].frame), ("1", 20));
    assert_eq!(waiting[0].age(Timestamp::from_micros(START + 1020)), MILLISECOND);
    latencies.forget(1);
    assert_eq!(latencies.unanswered().len(), 0);
}

/// Matches Pongs to Pings as in RFC 6455 §5.5.2 and §5.5.3.
#[test]
fn cl_in11_pongs_find_their_pings() {
    let mut latencies = Latencies::default();
    for (micros, payload) in [(0, "a"), (1000, "b"), (2000, "c")] {
        assert_eq!(observe(&mut latencies, &frame(Side::Server, micros, 9, payload.as_bytes())), None);
    }
    assert_eq!(observe(&mut latencies, &frame(Side::Client, 2500, 10, b"unsolicited")), None);
    assert_eq!(observe(&mut latencies, &frame(Side::Client, 3000, 10, b"b")), Some(Duration::from_millis(2)));
    let waiting: Vec<_> = latencies.unanswered().map(|unanswered| unanswered.name().into_owned()).collect();
    assert_eq!(waiting, ["c"], "a Pong answers what was before its Ping, too");
    let dropped = Frame { origin: Origin::Dropped, ..frame(Side::Client, 3000, 10, b"c") };
    assert_eq!(observe(&mut latencies, &dropped), None);
    assert_eq!(observe(&mut latencies, &frame(Side::Client, 4000, 10, b"c")), Some(Duration::from_millis(2)));
}

#[test]
fn cl_in11_the_oldest_is_given_up_first() {
    let mut latencies = Latencies::new(3);
    for id in 0..10 {
        observe(&mut latencies, &text(Side::Client, id, &format!(r#"{{"jsonrpc":"2.0","method":"a","id":{id}}}"#)));
    }
    assert_eq!(latencies.unanswered().map(|unanswered| unanswered.frame).collect::<Vec<_>>(), [7, 8, 9]);
    let late = text(Side::Server, 100, r#"{"jsonrpc":"2.0","result":1,"id":3}"#);
    assert_eq!(observe(&mut latencies, &late), None);
    let long = format!(r#"{{"jsonrpc":"2.0","method":"a","id":"{}"}}"#, "x".repeat(10_000));
    observe(&mut latencies, &text(Side::Client, 200, &long));
    let waiting: Vec<_> = latencies.unanswered().map(|unanswered| unanswered.frame).collect();
    assert_eq!(waiting, [7, 8, 9], "a request with such a long name is not stored");
}

#[test]
fn cl_in17_traffic_is_counted_by_second_within_a_window() {
    let mut statistics = Statistics::default();
    let counted = |statistics: &Statistics| {
        let seconds = statistics.seconds();
        Vec::from_iter(seconds.map(|(at, client, server)| (at - START / 1_000_000, client.wire_bytes, server.frames)))
    };
    // Ten frames of 12 bytes per second, for two seconds.
    for index in 0..20 {
        statistics.observe(&text(Side::Client, index * 100_000, "0123456789"));
    }
    statistics.observe(&frame(Side::Server, 0, 9, b""));
    assert_eq!(counted(&statistics), [(0, 120, 1), (1, 120, 0)]);
    // A frame an hour later moves the window, so the old frames drop out. So does an old frame that arrives after it.
    statistics.observe(&text(Side::Client, 3_600_000_000, ""));
    statistics.observe(&text(Side::Client, 0, ""));
    assert_eq!(counted(&statistics), [(3600, 2, 0)]);
    assert_eq!([1, 9, 2].map(|opcode| statistics.frames(opcode)), [22, 1, 0]);
}

/// Only the first frame of a message is marked as compressed (RFC 7692 §6).
#[test]
fn cl_in17_what_compression_saves() {
    let mut statistics = Statistics::default();
    let first = Frame { reserved: 4, fin: false, message: None, ..text(Side::Server, 1, "abc") };
    let last = frame(Side::Server, 2, 0, b"def");
    let message = Message { wire_bytes: 10, message_bytes: 40, ..last.message.clone().unwrap() };
    statistics.observe(&first);
    statistics.observe(&frame(Side::Server, 1, 9, b""));
    statistics.observe(&text(Side::Client, 1, "plain"));
    statistics.observe(&Frame { message: Some(message), ..last });
    statistics.observe(&text(Side::Server, 3, "plain"));
    let compression = statistics.compression();
    assert_eq!((compression.wire_bytes, compression.message_bytes), (10, 40));
}
