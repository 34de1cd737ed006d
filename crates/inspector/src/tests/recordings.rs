//! Recordings for tests of the file formats: a small sample with every kind of entry, and generated ones. Generated
//! frames have valid headers and increasing times, because files are checked and ordered when they are read.

use crate::record::{Connection, End, Entry, Frame, Handshake, Message, Origin, Side, Tally, Timestamp};
use bytes::Bytes;
use proptest::{option, prelude::*};
use wingbeat_websocket::MessageKind;

/// 2026-12-17T18:30:54Z, in microseconds.
pub(crate) const START: u64 = 1_797_532_254_000_000;

/// An ordinary unfragmented frame with its message.
pub(crate) fn frame(number: u64, from: Side, opcode: u8, payload: &'static [u8]) -> Frame {
    let payload = Bytes::from_static(payload);
    let mask = (from == Side::Client).then_some([0x37, 0xFA, 0x21, 0x3D]);
    let header_bytes = if mask.is_some() { 6 } else { 2 };
    let kind = match opcode {
        1 => Some(MessageKind::Text),
        2 => Some(MessageKind::Binary),
        _ => None,
    };
    let payload_bytes = payload.len() as u64;
    Frame {
        connection: 1,
        number,
        at: Timestamp::from_micros(START + number * 250_000),
        from,
        fin: true,
        reserved: 0,
        opcode,
        mask,
        header_bytes,
        payload_bytes,
        payload: Some(payload.clone()),
        message: kind.map(|kind| Message {
            kind,
            first: number,
            fragments: 1,
            wire_bytes: payload_bytes + u64::from(header_bytes),
            message_bytes: payload_bytes,
            payload,
        }),
        masked: Vec::new(),
        violation: None,
        origin: Origin::Wire,
    }
}

/// One connection with text, binary, a Ping, a fragmented message, a compressed one, a protocol violation and a Close
/// frame.
pub(crate) fn sample() -> Vec<Entry> {
    let fields =
        |fields: &[(&str, &str)]| fields.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
    let connection = Connection {
        id: 1,
        opened_at: Timestamp::from_micros(START),
        client: Some("127.0.0.1:50123".parse().expect("an address")),
        handshake: Handshake {
            url: "ws://127.0.0.1:4000/socket/websocket?vsn=2.0.0&name=ada".to_owned(),
            method: "GET".to_owned(),
            version: "HTTP/1.1".to_owned(),
            request: fields(&[("Host", "127.0.0.1:4000"), ("Cookie", "theme=dark; lang=en")]),
            status: 101,
            response: fields(&[("Upgrade", "websocket"), ("Set-Cookie", "seen=1; Path=/")]),
            ..Handshake::default()
        },
        ..Connection::default()
    };
    let first = Frame { fin: false, message: None, ..frame(4, Side::Server, 1, b"in two ") };
    let mut second = frame(5, Side::Server, 0, b"frames");
    let joined = Message {
        kind: MessageKind::Text,
        first: 4,
        fragments: 2,
        wire_bytes: 17,
        message_bytes: 13,
        payload: Bytes::from_static(b"in two frames"),
    };
    second.message = Some(joined);
    let mut compressed = frame(6, Side::Client, 1, b"\xCA\x48\xCD\xC9\xC9\x07\x00");
    compressed.reserved = 4;
    compressed.message.as_mut().expect("a message").payload = Bytes::from_static(b"Hello");
    compressed.message.as_mut().expect("a message").message_bytes = 5;
    let frames = [
        frame(1, Side::Client, 1, b"hello"),
        frame(2, Side::Server, 2, &[0, 1, 2, 0xFF]),
        frame(3, Side::Server, 9, b"hi"),
        first,
        second,
        compressed,
        frame(7, Side::Client, 8, b"\x03\xE8bye"),
    ];
    let at = |quarters: u64| Timestamp::from_micros(START + quarters * 250_000);
    let what = "a frame with RSV3 (§5.2)".to_owned();
    let reason = "bye".to_owned();
    let end = End { at: at(9), by: Some(Side::Client), code: 1000, reason, is_clean: true, cause: None };
    let mut entries = vec![Entry::Open(Box::new(connection))];
    entries.extend(frames.map(|frame| Entry::Frame(Box::new(frame))));
    entries.push(Entry::Violation { connection: 1, at: at(8), from: Side::Server, what });
    entries.push(Entry::End { connection: 1, end });
    entries
}

fn any_side() -> impl Strategy<Value = Side> {
    prop_oneof![Just(Side::Client), Just(Side::Server)]
}

fn any_text() -> impl Strategy<Value = String> {
    prop_oneof!["[a-z]{0,8}", any::<String>()]
}

/// Payloads of text, and of any bytes.
fn any_payload() -> impl Strategy<Value = Bytes> {
    prop_oneof![any_text().prop_map(Bytes::from), prop::collection::vec(any::<u8>(), 0..200).prop_map(Bytes::from)]
}

fn any_message() -> impl Strategy<Value = Message> {
    let kind = prop_oneof![Just(MessageKind::Text), Just(MessageKind::Binary)];
    (kind, any::<u64>(), 1..9_u32, any::<u64>(), any::<u64>(), any_payload()).prop_map(
        |(kind, first, fragments, wire_bytes, message_bytes, payload)| Message {
            kind,
            first,
            fragments,
            wire_bytes,
            message_bytes,
            payload,
        },
    )
}

/// Any frame with a valid header. [`any_recording`] sets its connection, number and time.
fn any_frame() -> impl Strategy<Value = Frame> {
    let origin = prop::sample::select(vec![Origin::Wire, Origin::Injected, Origin::Dropped, Origin::Edited]);
    let header = (any::<bool>(), 0..8_u8, 0..16_u8, option::of(any::<[u8; 4]>()), 0..3_usize, 0..100_u64);
    (
        any_side(),
        header,
        option::of(any_payload()),
        option::of(any_message()),
        option::of(any_text()),
        origin,
        any::<bool>(),
    )
        .prop_map(
            |(
                from,
                (fin, reserved, opcode, mask, length_form, missing),
                payload,
                message,
                violation,
                origin,
                is_whole,
            )| {
                let missing = if is_whole { 0 } else { missing };
                let payload_bytes = payload.as_ref().map_or(0, |payload| payload.len() as u64) + missing;
                let shortest = if payload_bytes < 126 { 0 } else { 1 };
                let header_bytes = [2, 4, 10][length_form.max(shortest)] + if mask.is_some() { 4 } else { 0 };
                let (connection, number, at) = (0, 0, Timestamp::default());
                // Most messages consist of one frame and have its payload.
                let message = match payload.clone().filter(|_| is_whole && fin && matches!(opcode, 1 | 2)) {
                    Some(payload) => Some(Message {
                        kind: if opcode == 1 { MessageKind::Text } else { MessageKind::Binary },
                        first: 0,
                        fragments: 1,
                        wire_bytes: payload_bytes + u64::from(header_bytes),
                        message_bytes: payload_bytes,
                        payload,
                    }),
                    None => message,
                };
                Frame {
                    connection,
                    number,
                    at,
                    from,
                    fin,
                    reserved,
                    opcode,
                    mask,
                    header_bytes,
                    payload_bytes,
                    payload,
                    message,
                    masked: Vec::new(),
                    violation,
                    origin,
                }
            },
        )
}

fn any_fields() -> impl Strategy<Value = Vec<(String, String)>> {
    prop::collection::vec((any_text(), any_text()), 0..4)
}

fn any_connection() -> impl Strategy<Value = Connection> {
    let handshake = (any_fields(), 100..600_u16, any_fields(), any_text(), prop::collection::vec(any_text(), 0..3))
        .prop_map(|(request, status, response, body, faults)| Handshake {
            url: "wss://example.com/socket".to_owned(),
            method: "GET".to_owned(),
            version: "HTTP/2.0".to_owned(),
            request,
            status,
            response,
            body,
            faults,
        });
    let tally =
        || any::<(u64, u64, u64)>().prop_map(|(frames, messages, wire_bytes)| Tally { frames, messages, wire_bytes });
    let client = option::of(any::<std::net::SocketAddr>().prop_map(|address| {
        // Drop the IPv6 flow label and scope id, which the text form of an address in a file does not keep.
        std::net::SocketAddr::new(address.ip(), address.port())
    }));
    let rest =
        (client, option::of(any_text()), prop::collection::vec(any_text(), 0..3), tally(), tally(), any::<u64>());
    (handshake, rest).prop_map(
        |(handshake, (client, socket_id, topics, from_client, from_server, forgotten_frames))| Connection {
            handshake,
            client,
            socket_id,
            topics,
            from_client,
            from_server,
            forgotten_frames,
            ..Connection::default()
        },
    )
}

fn any_end() -> impl Strategy<Value = End> {
    (option::of(any_side()), any::<u16>(), any_text(), any::<bool>(), option::of(any_text())).prop_map(
        |(by, code, reason, is_clean, cause)| End { at: Timestamp::default(), by, code, reason, is_clean, cause },
    )
}

/// Any entry of an open connection. [`any_recording`] sets its connection and time.
fn any_event() -> impl Strategy<Value = Entry> {
    prop_oneof![
        9 => any_frame().prop_map(|frame| Entry::Frame(Box::new(frame))),
        1 => (any_side(), any_text()).prop_map(|(from, what)| {
            Entry::Violation { connection: 0, at: Timestamp::default(), from, what }
        }),
    ]
}

/// Any recording of a few connections: each opens, has entries and may end. Entries are sorted by time.
pub(crate) fn any_recording() -> impl Strategy<Value = Vec<Entry>> {
    let connection = (any_connection(), prop::collection::vec(any_event(), 0..6), option::of(any_end()));
    (prop::collection::vec(connection, 0..4), prop::collection::vec(1..9_000_000_u64, 32)).prop_map(
        |(connections, waits)| {
            let mut left: Vec<_> = Vec::new();
            for (index, (connection, events, end)) in connections.into_iter().enumerate() {
                let id = index as u64 + 1;
                let mut entries = vec![Entry::Open(Box::new(Connection { id, ..connection }))];
                entries.extend(events);
                entries.extend(end.map(|end| Entry::End { connection: id, end }));
                left.push((id, entries.into_iter()));
            }
            let mut recording = Vec::new();
            let mut now = START;
            for wait in waits.iter().cycle() {
                left.retain(|(_, entries)| entries.len() > 0);
                let Some(turn) = (*wait as usize).checked_rem(left.len()) else { break };
                now += wait;
                let (id, entries) = &mut left[turn];
                let number = recording.len() as u64 + 1;
                recording.extend(entries.next().map(|entry| numbered(entry, *id, number, Timestamp::from_micros(now))));
            }
            recording
        },
    )
}

fn numbered(mut entry: Entry, id: u64, new_number: u64, now: Timestamp) -> Entry {
    match &mut entry {
        Entry::Open(connection) => connection.opened_at = now,
        Entry::Frame(frame) => {
            (frame.connection, frame.number, frame.at) = (id, new_number, now);
            if let Some(message) = frame.message.as_mut().filter(|message| message.first == 0) {
                message.first = new_number;
            }
        }
        Entry::Violation { connection, at, .. } => (*connection, *at) = (id, now),
        Entry::End { end, .. } => end.at = now,
    }
    entry
}
