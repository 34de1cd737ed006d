//! The recorder: frames, messages, limits, masked secrets and protocol violations.
//!
//! A test called `cl_in9_..` covers row IN9 of `conformance/protocols/rows/clients.tsv`; `cargo xtask spec` finds it by
//! name.

use crate::format;
use crate::record::{Connection, Entry, Frame, Handshake, Side, Timestamp};
use crate::recorder::{Recorder, RecorderOptions, Tape};
use crate::tests::read_entries;
use crate::view::Watcher;
use wingbeat_websocket::ProtocolError;
use wingbeat_websocket::hooks::FrameFinder;

/// Records the frames in `wire` as sent by `from`.
fn say(tape: &Tape, from: Side, wire: &[u8]) {
    FrameFinder::default().find_all(wire, |frame| tape.frame(from, Timestamp::now(), &frame));
}

fn open(recorder: &Recorder, checks_protocol: bool) -> Tape {
    let handshake = Handshake { status: 101, ..Handshake::default() };
    recorder.open(Connection { handshake, ..Connection::default() }, checks_protocol, None).expect("there is space")
}

fn frames(recorder: &Recorder) -> Vec<Frame> {
    let entries = recorder.follow().take(usize::MAX).into_iter();
    entries.filter_map(|entry| if let Entry::Frame(frame) = entry { Some(*frame) } else { None }).collect()
}

/// A message in three fragments with a Ping between them is one message with three frames. The Ping keeps its place.
#[test]
fn cl_in3_fragments_and_their_message() {
    for checks_protocol in [false, true] {
        let recorder = Recorder::new(RecorderOptions::default());
        let tape = open(&recorder, checks_protocol);
        say(&tape, Side::Server, b"\x01\x02He\x00\x02ll\x89\x01!\x80\x01o");
        let frames = frames(&recorder);
        let opcodes: Vec<_> = frames.iter().map(|frame| (frame.number, frame.opcode, frame.fin)).collect();
        assert_eq!(opcodes, [(1, 1, false), (2, 0, false), (3, 9, true), (4, 0, true)]);
        let message = frames[3].message.as_ref().unwrap();
        assert_eq!((&message.payload[..], message.first, message.fragments), (&b"Hello"[..], 1, 3));
        assert!(frames[..3].iter().all(|frame| frame.message.is_none()));
        assert_eq!(frames[1].payload.as_deref(), Some(&b"ll"[..]), "seen once it is known to hold no secret");
        let kinds: Vec<_> = Watcher::new(&recorder, "is:message".parse().unwrap(), None).take(100);
        assert_eq!(kinds.len(), 1);
        assert_eq!((kinds[0].fragments, kinds[0].message_bytes, kinds[0].wire_bytes), (3, 5, 11));
    }
}

/// A message above the size limit is not joined, but the next ones are.
#[test]
fn cl_in3_messages_after_a_long_one_are_joined() {
    let mut options = RecorderOptions::default();
    options = options.with_max_message_bytes(4);
    let recorder = Recorder::new(options);
    let tape = open(&recorder, false);
    say(&tape, Side::Server, b"\x01\x03abc\x00\x03def\x89\x00\x80\x01g\x01\x01h\x80\x01i");
    say(&tape, Side::Server, b"\x01\x03abc\x80\x03def\x01\x01j\x80\x01k");
    let messages = frames(&recorder).into_iter().filter_map(|frame| frame.message);
    assert_eq!(messages.map(|message| message.payload).collect::<Vec<_>>(), ["hi", "jk"]);
}

/// Until a message is complete, its fragments are shown without their payload, because a secret may be split between
/// them. If the message has one, they stay hidden.
#[test]
fn secrets_cut_in_two_are_not_seen() {
    let recorder = Recorder::new(RecorderOptions::default());
    let tape = open(&recorder, false);
    say(&tape, Side::Client, b"\x01\x89\0\0\0\0{\"token\":");
    assert_eq!(frames(&recorder)[0].payload, None);
    say(&tape, Side::Client, b"\x80\x86\0\0\0\0\"abc\"}");
    let frames = frames(&recorder);
    assert_eq!((&frames[0].payload, &frames[1].payload), (&None, &None));
    assert_eq!(frames[1].content().map(|said| &said[..]), Some(&b"{\"token\":\"***\"}"[..]));
}

/// A Close frame starts with a binary code. Secrets in the reason after it are masked all the same.
#[test]
fn secrets_in_the_reason_of_a_close_are_not_seen() {
    let recorder = Recorder::new(RecorderOptions::default());
    let tape = open(&recorder, false);
    say(&tape, Side::Server, b"\x88\x0b\x0f\xa0token:abc");
    tape.end(Timestamp::now(), None);
    assert_eq!(frames(&recorder)[0].payload.as_deref(), Some(&b"\x0f\xa0token:***"[..]));
    assert_eq!(recorder.connections()[0].end.as_ref().unwrap().reason, "token:***");
}

/// Importing a file masks secrets, too: browsers and recorders without redaction write them.
#[test]
fn secrets_in_files_are_not_seen() {
    let open_recorder = Recorder::new(RecorderOptions::default().with_redaction(None));
    let fields = [("Cookie", "a=hunter2"), (":path", "/s?token=hunter2"), ("Host", "h")];
    let handshake = Handshake {
        url: "wss://me:hunter2@h/s?token=hunter2&vsn=2.0.0".to_owned(),
        request: fields.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        status: 101,
        body: "token=hunter2".to_owned(),
        ..Handshake::default()
    };
    let connection = Connection { handshake, ..Connection::default() };
    let tape = open_recorder.open(connection, false, None).unwrap();
    say(
        &tape,
        Side::Server,
        b"\x01\x0b{\"password\"\x80\x0b:\"hunter2\"}\x01\x01a\x80\x01b\x88\x0f\x03\xe8token=hunter2",
    );
    tape.end(Timestamp::now(), Some("token=hunter2".to_owned()));
    let mut file = Vec::new();
    format::ndjson::write(&open_recorder.follow().take(usize::MAX), &mut file).unwrap();

    let recorder = Recorder::new(RecorderOptions::default());
    recorder.load(read_entries(&file).unwrap());
    let connection = recorder.connections().remove(0);
    assert_eq!(connection.handshake.url, "wss://***@h/s?token=***&vsn=2.0.0");
    assert_eq!(connection.handshake.request_header("host"), Some("h"));
    let frames = frames(&recorder);
    assert_eq!(frames[1].content().map(|said| &said[..]), Some(&b"{\"password\":\"*******\"}"[..]));
    assert_eq!((&frames[1].payload, frames[3].payload.as_deref()), (&None, Some(&b"b"[..])));
    let seen = format!("{connection:?}{frames:?}");
    assert!(!seen.contains("hunter2"), "{seen}");
}

/// Connections of a file that have no end are removed like closed ones when the limit is reached.
#[test]
fn cl_in9_open_connections_of_a_file_make_space() {
    let recorder = Recorder::new(RecorderOptions::default().with_max_connections(1));
    let file = [Entry::Open(Box::new(Connection { id: 7, ..Connection::default() }))];
    assert_eq!(recorder.load(file.clone()), 1);
    assert_eq!(recorder.load(file), 1, "the first makes space");
    recorder.clear();
    assert!(recorder.connections().is_empty());
}

#[test]
fn cl_in9_what_is_kept_is_bounded_and_what_is_gone_is_counted() {
    let options = RecorderOptions::default().with_max_bytes(100_000).with_max_connection_bytes(60_000);
    let recorder = Recorder::new(options.with_max_connection_frames(300).with_max_connections(3));
    let tapes: Vec<_> = (0..3).map(|_| open(&recorder, false)).collect();
    assert!(recorder.open(Connection::default(), false, None).is_none(), "all that are kept are open");
    assert_eq!(recorder.unrecorded(), 1);
    let mut reader = recorder.follow();
    let frame = [&b"\x82\x7e\x01\x00"[..], &[7; 256]].concat();
    for round in 0..3_000 {
        say(&tapes[round % 3], Side::Server, &frame);
        assert!(recorder.bytes() <= 100_000 + 400, "{} bytes after {round} frames", recorder.bytes());
    }
    let connections = recorder.connections();
    for connection in &connections {
        assert_eq!(connection.from_server.frames, 1_000);
        assert!((700..1_000).contains(&connection.forgotten_frames), "{}", connection.forgotten_frames);
    }
    let kept: u64 = connections.iter().map(|connection| 1_000 - connection.forgotten_frames).sum();
    let read = reader.take(usize::MAX).iter().filter(|entry| matches!(entry, Entry::Frame(_))).count() as u64;
    assert_eq!((read, reader.missed()), (kept, 3_000 - kept));
    // A closed connection can be removed for a new one.
    tapes[1].end(Timestamp::now(), None);
    assert!(recorder.open(Connection::default(), false, None).is_some());
    assert_eq!(recorder.connections().iter().map(|connection| connection.id).collect::<Vec<_>>(), [1, 3, 4]);
}

#[test]
fn cl_in5_ends_say_who_and_how() {
    for (said, expected) in [
        (
            &[(Side::Client, &b"\x88\x82\0\0\0\0\x03\xe8"[..]), (Side::Server, b"\x88\x02\x03\xe8")][..],
            (1000, Some(Side::Client), true),
        ),
        (&[(Side::Server, b"\x88\x00"), (Side::Client, b"\x88\x80\0\0\0\0")], (1005, Some(Side::Server), true)),
        (&[(Side::Server, b"\x88\x05\x0f\xa0bye")], (4000, Some(Side::Server), false)),
        (&[], (1006, None, false)),
    ] {
        let recorder = Recorder::new(RecorderOptions::default());
        let tape = open(&recorder, true);
        said.iter().for_each(|(from, wire)| say(&tape, *from, wire));
        tape.end(Timestamp::now(), None);
        let end = recorder.connections().remove(0).end.unwrap();
        assert_eq!((end.code, end.by, end.is_clean), expected);
        let rows = Watcher::new(&recorder, "".parse().unwrap(), None).take(100);
        assert!(rows.last().unwrap().preview.starts_with(&expected.0.to_string()), "{rows:?}");
    }
}

/// One example for each rule that a frame can violate on its own (RFC 6455 §5, §7.4, §8.1).
#[test]
fn cl_in6_broken_rules_are_marked_with_their_section() {
    for (wire, section) in [
        (&b"\xc1\x80abcd"[..], "§5.2"),
        (b"\x83\x80abcd", "§5.2"),
        (b"\x81\x01x", "§5.1"),
        (b"\x81\xfe\x00\x01abcd\x00", "§5.2"),
        (b"\x09\x80abcd", "§5.5"),
        (b"\x80\x80abcd", "§5.4"),
        (b"\x01\x80abcd\x81\x80abcd", "§5.4"),
        (b"\x81\x81\0\0\0\0\xff", "§8.1"),
        (b"\x88\x81\0\0\0\0\x03", "§5.5.1"),
        (b"\x88\x82\0\0\0\0\x03\xee", "§7.4"),
    ] {
        let recorder = Recorder::new(RecorderOptions::default());
        let tape = open(&recorder, true);
        say(&tape, Side::Client, wire);
        let frames = frames(&recorder);
        let violation = frames.last().unwrap().violation.as_deref().unwrap_or_default();
        assert!(violation.contains(section), "{wire:x?}: {violation:?}");
        let rows = Watcher::new(&recorder, "is:violation".parse().unwrap(), None).take(100);
        assert!(rows.len() == 1 && rows[0].is_error, "{rows:?}");
    }
}

/// The largest length that a header can hold must not overflow the counters.
#[test]
fn cl_in6_a_length_beyond_all_numbers_is_recorded() {
    let recorder = Recorder::new(RecorderOptions::default());
    let tape = open(&recorder, true);
    say(&tape, Side::Server, b"\x01\x01x");
    let mut finder = FrameFinder::default();
    finder.find_all(b"\x80\x7f\xff\xff\xff\xff\xff\xff\xff\xffx", |_| {});
    finder.finish(|frame| tape.frame(Side::Server, Timestamp::now(), &frame));
    assert_eq!(frames(&recorder)[1].payload_bytes, u64::MAX);
    assert_eq!(recorder.connections()[0].from_server.wire_bytes, u64::MAX);
}

/// Violations that the server reports are recorded, although the recorder's own checks are off. A violation that
/// belongs to no frame gets an entry of its own.
#[test]
fn cl_in6_violations_are_told_by_who_found_them() {
    let recorder = Recorder::new(RecorderOptions::default());
    let tape = open(&recorder, false);
    say(&tape, Side::Client, b"\x81\x81\0\0\0\0x");
    tape.violation(Side::Client, Timestamp::now(), &ProtocolError::ReservedOpcode(3));
    say(&tape, Side::Client, b"\x83\x81\0\0\0\0x");
    tape.violation(Side::Client, Timestamp::now(), &ProtocolError::ReservedOpcode(3));
    let entries = recorder.follow().take(usize::MAX);
    assert!(entries.iter().any(|entry| matches!(entry, Entry::Violation { .. })), "{entries:?}");
    let marked: Vec<_> = frames(&recorder).iter().map(|frame| frame.violation.is_some()).collect();
    assert_eq!(marked, [false, true]);
}

/// A busy connection does not delay the entries of others.
#[test]
fn who_says_much_keeps_nobody_waiting() {
    let recorder = Recorder::new(RecorderOptions::default());
    let (loud, quiet) = (open(&recorder, false), open(&recorder, false));
    let mut follower = recorder.follow();
    say(&quiet, Side::Server, b"\x81\x01x");
    let mut seen = Vec::new();
    for _ in 0..3 {
        say(&loud, Side::Server, &b"\x81\x01x".repeat(10));
        seen.extend(follower.take(10).iter().map(Entry::connection));
    }
    assert!(seen.contains(&quiet.id()), "{seen:?}");
}

#[tokio::test]
async fn whoever_waits_is_woken() {
    let recorder = Recorder::new(RecorderOptions::default());
    let mut follower = recorder.follow();
    for round in 0..100 {
        let writer = recorder.clone();
        let waiting = tokio::spawn(async move {
            follower.ready().await;
            follower
        });
        let tape = open(&writer, false);
        follower = waiting.await.unwrap();
        assert_eq!(follower.take(10).len(), 1, "in round {round}");
        tape.end(Timestamp::now(), None);
        follower.ready().await;
        assert_eq!(follower.take(10).len(), 1);
    }
}

/// Writing a recording to a file and reading it back gives the same recording.
#[test]
fn cl_in10_a_recording_comes_back_from_its_file() {
    let recorder = Recorder::new(RecorderOptions::default());
    let tape = open(&recorder, true);
    say(&tape, Side::Client, b"\x01\x82abcd\x29\x07\x80\x81abcd\x40\x89\x80abcd");
    say(&tape, Side::Server, b"\x82\x03\x00\x01\x02\x83\x00");
    tape.end(Timestamp::now(), Some("lost".to_owned()));
    let entries = recorder.follow().take(usize::MAX);
    for is_har in [false, true] {
        let mut file = Vec::new();
        match is_har {
            true => format::har::write(&entries, &mut file).unwrap(),
            false => format::ndjson::write(&entries, &mut file).unwrap(),
        }
        let loaded = Recorder::new(RecorderOptions::default());
        assert_eq!(loaded.load(read_entries(&file).unwrap()), 1);
        assert_eq!(loaded.follow().take(usize::MAX), entries, "{}", String::from_utf8_lossy(&file));
    }
}

#[test]
fn cl_in6_the_header_of_an_incomplete_frame_is_checked() {
    for (wire, is_invalid) in [(b"er\"}", true), (b"\x81r\"}", false)] {
        let recorder = Recorder::new(RecorderOptions::default());
        let tape = open(&recorder, true);
        let mut finder = FrameFinder::default();
        finder.find_all(wire, |_| panic!("the frame is incomplete"));
        finder.finish(|frame| tape.frame(Side::Server, Timestamp::now(), &frame));
        let rows = Watcher::new(&recorder, "from:server".parse().unwrap(), None).take(100);
        assert_eq!(rows[0].violation.is_some(), is_invalid);
        assert_eq!(rows[0].preview == "its header announces 114 bytes", is_invalid, "{}", rows[0].preview);
    }
}

#[test]
fn a_missing_subprotocol_is_named_if_the_client_leaves_without_a_frame() {
    let chat = || vec![("Sec-WebSocket-Protocol".to_owned(), "chat".to_owned())];
    for (request, status, response, wire, is_named) in [
        (chat(), 101, Vec::new(), &b""[..], true),
        (chat(), 101, chat(), b"", false),
        (chat(), 403, Vec::new(), b"", false),
        (Vec::new(), 101, Vec::new(), b"", false),
        (chat(), 101, Vec::new(), b"\x81\x80mask", false),
    ] {
        let recorder = Recorder::new(RecorderOptions::default());
        let handshake = Handshake { request, status, response, ..Handshake::default() };
        let tape = recorder.open(Connection { handshake, ..Connection::default() }, true, None).unwrap();
        say(&tape, Side::Client, wire);
        tape.end(Timestamp::now(), Some("the client hung up".to_owned()));
        let cause = recorder.connections().remove(0).end.unwrap().cause.unwrap();
        assert_eq!(cause.contains("the server selected no subprotocol"), is_named, "{cause}");
        assert!(cause.ends_with("the client hung up"), "{cause}");
    }
}

#[test]
fn a_close_with_an_invalid_header_is_not_the_end_of_the_connection() {
    // The letter `h` is the first byte of a Close with reserved bits.
    for stray in [&b"h\"}"[..], b"h\x02ab"] {
        let recorder = Recorder::new(RecorderOptions::default());
        let tape = open(&recorder, true);
        let mut finder = FrameFinder::default();
        finder.find_all(stray, |frame| tape.frame(Side::Server, Timestamp::now(), &frame));
        finder.finish(|frame| tape.frame(Side::Server, Timestamp::now(), &frame));
        say(&tape, Side::Client, b"\x88\x82\0\0\0\0\x03\xea");
        tape.end(Timestamp::now(), None);
        let end = recorder.connections().remove(0).end.unwrap();
        assert_eq!((end.by, end.code, end.is_clean), (Some(Side::Client), 1002, false));
    }
}

/// Another thread can still hold a connection that is being removed, to record or to free its frames.
#[test]
fn a_connection_that_changes_after_its_removal_leaks_no_memory() {
    let options = RecorderOptions { max_connections: 1, ..RecorderOptions::default() };
    let removals: [fn(&Recorder); 2] = [Recorder::clear, |recorder| drop(open(recorder, false))];
    for remove in removals {
        let recorder = Recorder::new(options.clone());
        let tape = open(&recorder, false);
        say(&tape, Side::Server, b"\x81\x02hi");
        tape.end(Timestamp::now(), None);
        remove(&recorder);
        say(&tape, Side::Server, b"\x81\x04late");
        drop(tape);
        assert_eq!(recorder.bytes(), 0);
    }
}
