//! Tests of the fault rules: which bytes reach the receiver, in which order and when. The time is an argument, so no
//! test waits.

use std::time::Duration;

use tokio::time::Instant;
use wingbeat_websocket::deflate::{Compression, DeflateConfig, DeflatePool};
use wingbeat_websocket::hooks::FrameFinder;
use wingbeat_websocket::{Connection, MessageKind};

use super::*;
use crate::record::Origin;
use crate::recorder::{Decision, agreed_deflate, reader};
use crate::writer::new_writer;

/// Passes the messages of one side through fault rules.
struct Passage {
    shaper: Box<Shaper>,
    finder: FrameFinder,
    began: Instant,
}

impl Passage {
    fn new(rules: &str, from: Side, extensions: Option<&str>) -> Self {
        let mut shapers = Faults::new(rules.parse().unwrap()).shapers(extensions);
        let shaper = shapers[from as usize].take().expect("there are rules for it");
        Self { shaper, finder: FrameFinder::default(), began: Instant::now() }
    }

    fn at(&self, milliseconds: u64) -> Instant {
        self.began + Duration::from_millis(milliseconds)
    }

    fn say(&mut self, milliseconds: u64, wire: &[u8]) {
        self.shaper.handle_input(self.at(milliseconds), wire);
    }

    /// Takes all [`FaultStep`]s that are due `milliseconds` after the start of the test, except those that drop a
    /// message.
    fn take(&mut self, milliseconds: u64) -> Vec<FaultStep> {
        let now = self.at(milliseconds);
        let mut steps = Vec::new();
        while let Some(step) = self.shaper.take(now, self.finder.is_between()) {
            match &step {
                FaultStep::Pass(bytes, _) => self.finder.find_all(bytes, |_| {}),
                FaultStep::Drop(_) => continue,
                FaultStep::Close(..) | FaultStep::Cut | FaultStep::Stall => {}
            }
            steps.push(step);
        }
        steps
    }

    fn bytes(&mut self, milliseconds: u64) -> Vec<u8> {
        let bytes = |step| if let FaultStep::Pass(bytes, _) = step { bytes } else { Vec::new() };
        self.take(milliseconds).into_iter().flat_map(bytes).collect()
    }

    /// What the receiver gets `milliseconds` after the start of the test: the payload of each forwarded frame, or
    /// `CLOSE`, `CUT` or `STALL`.
    fn heard(&mut self, milliseconds: u64) -> Vec<String> {
        let mut heard = Vec::new();
        for step in self.take(milliseconds) {
            match step {
                FaultStep::Pass(bytes, _) => FrameFinder::default().find_all(&bytes, |frame| {
                    heard.push(String::from_utf8_lossy(frame.payload).into_owned());
                }),
                FaultStep::Drop(_) => {}
                FaultStep::Close(code, reason) => heard.push(format!("CLOSE {code} {reason}")),
                FaultStep::Cut => heard.push("CUT".to_owned()),
                FaultStep::Stall => heard.push("STALL".to_owned()),
            }
        }
        heard
    }
}

fn text(from: Side, text: &str) -> Vec<u8> {
    let mut wire = Vec::new();
    new_writer(from).send_text(text, &mut wire).unwrap();
    wire
}

#[test]
fn cl_in15_in16_what_rules_do_and_when() {
    for (rules, said, expected) in [
        ("drop \"b\"", "abc", &[(0, "a c")][..]),
        ("drop every 2", "abcde", &[(0, "a c e")]),
        ("drop client", "ab", &[(0, "a b")]),
        ("delay 200ms \"b\"", "abc", &[(0, "a"), (199, ""), (200, "b c")]),
        ("duplicate /[bc]/", "abc", &[(0, "a b b c c")]),
        ("reorder \"b\"", "abcd", &[(0, "a c b d")]),
        ("reorder", "abcde", &[(0, "b a d c"), (999, ""), (1000, "e")]),
        ("replace /[bc]/ \"<$0>\"\nduplicate \"<c>\"", "abc", &[(0, "a <b> <c> <c>")]),
        ("inject \"x\" \"b\"", "abc", &[(0, "a b x c")]),
        ("close 1012 \"later\" every 3", "abcd", &[(0, "a b CLOSE 1012 later d")]),
        ("cut \"b\"", "ab", &[(0, "a CUT")]),
        ("half-open \"b\"", "ab", &[(0, "a STALL")]),
        ("hold 2s \"b\"", "abc", &[(0, "a"), (1999, ""), (2000, "b c")]),
    ] {
        // Add a rule for the server that matches no message of this test. Without any rule for the server, it would get
        // no `Shaper`.
        let mut passage = Passage::new(&format!("{rules}\ndrop server ping"), Side::Server, None);
        for letter in said.chars() {
            passage.say(0, &text(Side::Server, &letter.to_string()));
        }
        for (milliseconds, heard) in expected {
            assert_eq!(passage.heard(*milliseconds).join(" "), *heard, "{rules}, after {milliseconds} ms");
        }
        assert!(passage.shaper.is_empty(), "{rules}");
    }
}

#[test]
fn ws_f19_cl_in15_what_no_rule_touches_stays_as_it_is() {
    // The bytes contain fragments with a Ping between them, a bit of an unknown extension, an overlong length, a Close,
    // a reserved opcode, and half a header.
    let wire = b"\x01\x81\x01\x02\x03\x04a\x89\x80\x01\x02\x03\x04\x80\x81\x01\x02\x03\x04b\xa2\x80\x01\x02\x03\x04\
                 \x82\xfe\x00\x01\x01\x02\x03\x04c\x88\x80\x01\x02\x03\x04\x83\x01d\x81";
    for size in 1..=wire.len() {
        let mut passage = Passage::new("drop server\ndrop client pong\ndrop 0% client", Side::Client, None);
        let mut heard = Vec::new();
        for piece in wire.chunks(size) {
            passage.say(0, piece);
            heard.extend(passage.bytes(0));
        }
        passage.shaper.handle_end(passage.at(0));
        heard.extend(passage.bytes(0));
        assert_eq!(heard, wire, "in pieces of {size}");
    }
}

#[test]
fn cl_in15_pings_overtake_what_is_held_back_but_split_no_frame() {
    let mut passage = Passage::new("delay 1s\nthrottle 100", Side::Server, None);
    passage.say(0, &text(Side::Server, "0123456789"));
    passage.say(0, b"\x89\x01!");
    assert_eq!(passage.bytes(0), b"\x89\x01!");
    // The throttled message gets five bytes every 50 ms. A Ping waits for the end of its frame.
    assert_eq!(passage.bytes(1000), b"\x81\x0a012");
    passage.say(1000, b"\x89\x01?");
    assert_eq!(passage.bytes(1049), b"");
    assert_eq!(passage.bytes(1050), b"34567");
    assert_eq!(passage.bytes(1100), b"89\x89\x01?");
}

#[test]
fn cl_in16_fragments_are_cut_anew_and_say_the_same() {
    let mut passage = Passage::new("fragment 2", Side::Server, None);
    passage.say(0, &text(Side::Server, "añb"));
    assert_eq!(passage.bytes(0), b"\x01\x02a\xc3\x80\x02\xb1b");
    passage.say(0, b"\x01\x01x\x00\x00\x80\x01y");
    assert_eq!(passage.bytes(0), b"\x81\x02xy");
}

#[test]
fn cl_in16_the_same_seed_draws_the_same() {
    let lost = |seed, connection: usize| {
        let faults = Faults::new("drop 30%".parse::<Rules>().unwrap().with_seed(seed));
        (0..connection).for_each(|_| drop(faults.shapers(None)));
        let mut shapers = faults.shapers(None);
        let shaper = shapers[1].take().unwrap();
        let mut passage = Passage { shaper, finder: FrameFinder::default(), began: Instant::now() };
        (0..1000).for_each(|number| passage.say(0, &text(Side::Server, &number.to_string())));
        passage.heard(0)
    };
    assert_eq!(lost(1, 0), lost(1, 0));
    assert!((600..800).contains(&lost(1, 0).len()));
    assert_ne!(lost(1, 0), lost(2, 0));
    assert_ne!(lost(1, 0), lost(1, 1));
}

/// With context takeover, a compressed message may refer to any earlier one, which a rule may have dropped, changed or
/// moved.
#[test]
fn cl_in15_compressed_messages_are_understood_whatever_becomes_of_others() {
    for extensions in [
        "permessage-deflate",
        "permessage-deflate; server_max_window_bits=9",
        "permessage-deflate; server_no_context_takeover; client_no_context_takeover",
    ] {
        let deflate = agreed_deflate(extensions).unwrap();
        for (rules, from, expected) in [
            ("drop \"one\"", Side::Client, "two three four five six"),
            ("replace \"two\" \"2\"", Side::Server, "one 2 three four five six"),
            ("duplicate \"three\"", Side::Client, "one two three three four five six"),
            ("reorder \"two\"", Side::Server, "one three two four five six"),
            ("inject \"!\" \"one\"", Side::Client, "one ! two three four five six"),
            ("fragment 100 \"one\"", Side::Server, "one two three four five six"),
            ("hold 0s \"two\"", Side::Server, "one two three four five six"),
        ] {
            let mut pool = DeflatePool::new(DeflateConfig::DEFAULT);
            let mut writer = new_writer(from);
            writer.set_deflate(deflate, None);
            let mut passage = Passage::new(rules, from, Some(extensions));
            let mut listener: Connection = reader(from, wingbeat_websocket::Limits::DEFAULT, Some(deflate));
            let mut heard = Vec::new();
            for word in ["one", "two", "three", "four", "five", "six"] {
                let (long, mut wire) = (format!("{word} {}", "and so on ".repeat(30)), Vec::new());
                writer.send_text_with(&long, Compression::Always, &mut pool, &mut wire).unwrap();
                passage.say(0, &wire);
                heard.extend(passage.bytes(0));
            }
            let (mut input, mut words, mut answers) = (&mut heard[..], Vec::new(), Vec::new());
            while !input.is_empty() {
                let (used, received) = listener.handle_input_with(&mut pool, input, &mut answers).expect(rules);
                if let Some(wingbeat_websocket::Received::Text(text)) = received {
                    words.push(text.split(' ').next().unwrap().to_owned());
                }
                input = &mut input[used..];
            }
            assert_eq!(words.join(" "), expected, "{rules}, {extensions}");
        }
    }
}

#[test]
fn cl_in15_somebody_decides_about_what_is_held() {
    let mut passage = Passage::new("hold", Side::Server, None);
    for said in ["a", "b", "c", "d"] {
        passage.say(0, &text(Side::Server, said));
    }
    assert!(passage.take(0).is_empty());
    let held = passage.shaper.take_held().unwrap();
    assert_eq!(held.iter().map(|held| &held.payload[..]).collect::<Vec<_>>(), [b"a", b"b", b"c", b"d"]);
    assert_eq!((held[0].from, held[0].kind), (Side::Server, MessageKind::Text));
    assert!(passage.shaper.take_held().is_none(), "nothing has changed");
    let decisions = [Decision::Drop, Decision::Replace(b"B".to_vec()), Decision::Pass];
    for (held, decision) in held.iter().zip(decisions) {
        passage.shaper.decide(passage.at(5), held.id, decision);
    }
    let steps = passage.take(5);
    assert!(matches!(&steps[..], [FaultStep::Pass(b, Origin::Edited), FaultStep::Pass(c, Origin::Wire)]
        if b == b"\x81\x01B" && c == b"\x81\x01c"));
    assert_eq!(passage.shaper.take_held().unwrap().len(), 1);
    assert_eq!(passage.heard(30_000), ["d"]);
}

#[test]
fn ws_sec10_what_is_held_back_has_a_limit() {
    let mut passage = Passage::new("delay 1s", Side::Server, None);
    let mut said = 0;
    while !passage.shaper.is_full() {
        passage.say(0, &text(Side::Server, &"x".repeat(60_000)));
        said += 60_000;
    }
    assert!((4_000_000..4_400_000).contains(&said), "{said}");
    passage.take(1000);
    assert!(!passage.shaper.is_full() && passage.shaper.is_empty());
    // Each queued message also counts its overhead. Otherwise, millions of empty messages would fit into the limit.
    let mut said = 0;
    while !passage.shaper.is_full() {
        passage.say(1000, &text(Side::Server, ""));
        said += 1;
    }
    assert!(said < 50_000, "{said} messages");
}
