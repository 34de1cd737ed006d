//! The keys of filters, as a table for the parser, the help and the completion. URLs of the page contain filters, and
//! users keep them: keys and their values must keep their names and meanings.
//!
//! In the table, each closure gets the row to test as `c`, a `Candidate`. `wanted` is the pattern that the user typed
//! after the key.

use wingbeat_websocket::MessageKind;

use super::{Candidate, Subject, number::Unit, pattern::Pattern};
use crate::problem;
use crate::record::{Frame, Origin, Side};

/// A key of a filter, such as `topic` in `topic:chat:*`.
#[derive(Debug)]
pub struct Key {
    /// The name.
    pub name: &'static str,
    /// A description of the matching frames.
    pub about: &'static str,
    /// An example of a filter with this key.
    pub example: &'static str,
    /// The named values of this key. If `example` uses a value that is not among them, the key also accepts other
    /// values.
    pub choices: &'static [Choice],
    /// Which values the key accepts besides its `choices`.
    pub(super) kind: KeyValueKind,
}

/// A named value, such as `client` in `from:client`.
#[derive(Debug)]
pub struct Choice {
    /// The name.
    pub name: &'static str,
    /// A description of the matching frames.
    pub about: &'static str,
    /// Whether a frame matches.
    pub(super) holds: fn(&Candidate<'_>) -> bool,
}

/// Which values a filter key accepts besides its named ones (`Key::choices`).
#[derive(Debug)]
pub(super) enum KeyValueKind {
    /// No other values.
    Choice,
    /// A number.
    Number(NumberProperty),
    /// A pattern with `*` that must match the whole value.
    Whole(TextProperty),
    /// A pattern with `*` that may match any part of the value.
    Part(TextProperty),
}

/// A numeric property of a frame that filters can compare, such as its size.
#[derive(Clone, Copy, Debug)]
pub(super) struct NumberProperty {
    pub(super) unit: Unit,
    pub(super) read: fn(&Candidate<'_>) -> Option<u64>,
}

/// A text property of a frame that filters can match, such as its topic.
#[derive(Clone, Copy, Debug)]
pub(super) struct TextProperty {
    pub(super) find: fn(&Candidate<'_>, &Pattern) -> bool,
}

impl Key {
    const fn choice(
        name: &'static str,
        about: &'static str,
        example: &'static str,
        choices: &'static [Choice],
    ) -> Self {
        Self { name, about, example, choices, kind: KeyValueKind::Choice }
    }

    const fn number(
        name: &'static str,
        about: &'static str,
        example: &'static str,
        unit: Unit,
        read: fn(&Candidate<'_>) -> Option<u64>,
    ) -> Self {
        Self { name, about, example, choices: &[], kind: KeyValueKind::Number(NumberProperty { unit, read }) }
    }

    const fn whole(
        name: &'static str,
        about: &'static str,
        example: &'static str,
        find: fn(&Candidate<'_>, &Pattern) -> bool,
    ) -> Self {
        Self { name, about, example, choices: &[], kind: KeyValueKind::Whole(TextProperty { find }) }
    }
}

const fn choice(name: &'static str, about: &'static str, holds: fn(&Candidate<'_>) -> bool) -> Choice {
    Choice { name, about, holds }
}

/// All keys, the most useful first.
pub static KEYS: &[Key] = &[
    Key::choice("from", "The sender of the frame.", "from:client", FROM),
    Key::choice("is", "A kind of frame, or a problem with it.", "-is:heartbeat", IS),
    Key::whole("topic", "A topic, channel, destination or namespace.", "topic:chat:*", |c, wanted| {
        c.decoded.topic.as_ref().is_some_and(|topic| wanted.matches(topic))
    }),
    Key::whole("event", "An event, method or command.", "event:phx_join", |c, wanted| {
        c.decoded.event.as_ref().is_some_and(|event| wanted.matches(event))
    }),
    Key::whole("status", "The status in the reply to a request.", "status:error", |c, wanted| {
        c.decoded.status.as_ref().is_some_and(|status| wanted.matches(status))
    }),
    Key::whole("ref", "A request with this ref or id, and its reply.", "ref:12", |c, wanted| {
        // Also match positions, because the ref of a broadcast is its position in the history of its topic.
        let positions = c.decoded.parts.iter().filter(|(name, _)| *name == "position").map(|(_, at)| at);
        let names = [&c.decoded.request, &c.decoded.reply_to].into_iter().flatten();
        names.chain(positions).any(|name| wanted.matches(name))
    }),
    Key::whole("protocol", "The protocol, by its name or its subprotocol.", "protocol:phoenix", |c, wanted| {
        c.connection.handshake.subprotocol().is_some_and(|name| wanted.matches(name))
            || wanted.matches(c.decoded.protocol)
    }),
    Key {
        name: "opcode",
        about: "The opcode of the frame (RFC 6455 §5.2).",
        example: "opcode:ping,pong,0x3",
        choices: OPCODES,
        kind: KeyValueKind::Number(NumberProperty { unit: Unit::Count, read: |c| Some(c.frame()?.opcode.into()) }),
    },
    Key::number("size", "Bytes of the message, inflated, or else of the payload.", "size:>1k", Unit::Bytes, |c| {
        let frame = c.frame()?;
        Some(frame.message.as_ref().map_or(frame.payload_bytes, |message| message.message_bytes))
    }),
    Key::number(
        "wire",
        "Bytes of the message or frame on the wire, headers included.",
        "wire:>=64",
        Unit::Bytes,
        |c| {
            let frame = c.frame()?;
            let wire_bytes = frame.message.as_ref().map_or(frame.wire_bytes(), |message| message.wire_bytes);
            frame.has_header().then_some(wire_bytes)
        },
    ),
    Key::number("time", "The time since the connection opened.", "time:>2s", Unit::Time, |c| {
        let at = match c.subject {
            Subject::Open => c.connection.opened_at,
            Subject::Frame(frame) => frame.at,
            Subject::End(end) => end.at,
        };
        at.since(c.connection.opened_at).as_micros().try_into().ok()
    }),
    Key::number(
        "code",
        "A Close with this code; 1005 is one without a code, 1006 the end of a connection without a Close.",
        "code:>=4000",
        Unit::Count,
        |c| close_code(c).map(u64::from),
    ),
    Key::number("connection", "A connection by its number.", "connection:3", Unit::Count, |c| Some(c.connection.id)),
    Key::whole("id", "The socket id that the application has given to the client.", "id:users:7", |c, wanted| {
        c.connection.socket_id.as_ref().is_some_and(|id| wanted.matches(id))
    }),
    Key::whole("address", "The address of the client, with or without its port.", "address:127.0.0.1", |c, wanted| {
        let address = c.connection.client;
        address.is_some_and(|address| wanted.matches(address.ip().to_string()) || wanted.matches(address.to_string()))
    }),
    Key::whole("path", "The path that the client has asked for, without its query.", "path:/socket/*", |c, wanted| {
        wanted.matches(path(&c.connection.handshake.url))
    }),
    Key {
        name: "url",
        about: "Any part of the address that the client has asked for.",
        example: "url:example.com",
        choices: &[],
        kind: KeyValueKind::Part(TextProperty { find: |c, wanted| wanted.matches(&c.connection.handshake.url) }),
    },
];

static FROM: &[Choice] = &[
    choice("client", "The client of the connection.", |c| c.is(|frame| frame.from == Side::Client)),
    choice("server", "The server of the connection.", |c| c.is(|frame| frame.from == Side::Server)),
];

static OPCODES: &[Choice] = &[
    choice("text", "A text message, or its first frame.", |c| {
        c.is(|frame| frame.opcode == 0x1 || ends(frame, MessageKind::Text))
    }),
    choice("binary", "A binary message, or its first frame.", |c| {
        c.is(|frame| frame.opcode == 0x2 || ends(frame, MessageKind::Binary))
    }),
    choice("continuation", "Continues a message.", |c| c.is(|frame| frame.opcode == 0x0)),
    choice("close", "Begins or answers the closing handshake.", |c| c.is(|frame| frame.opcode == CLOSE)),
    choice("ping", "Asks for a Pong.", |c| c.is(|frame| frame.opcode == 0x9)),
    choice("pong", "Answers a Ping, or comes without one.", |c| c.is(|frame| frame.opcode == 0xA)),
];

static IS: &[Choice] = &[
    choice(
        "error",
        "A refused or lost connection, a protocol violation, an abnormal close, or an error reply.",
        is_error,
    ),
    choice("heartbeat", "It only shows that the sender is still connected.", |c| c.decoded.is_heartbeat),
    choice("control", "A Close, Ping or Pong.", |c| c.is(Frame::is_control)),
    choice("message", "The last frame of a message, or the only one.", |c| c.is(|frame| frame.message.is_some())),
    choice("sent", "From the client, as in a browser's tools.", |c| c.is(|frame| frame.from == Side::Client)),
    choice("received", "From the server, as in a browser's tools.", |c| c.is(|frame| frame.from == Side::Server)),
    choice("request", "It can be answered.", |c| c.decoded.request.is_some()),
    choice("reply", "It answers a request.", |c| c.decoded.reply_to.is_some()),
    choice("recovery", "A client asks for messages that it missed, or is told what it gets.", |c| {
        c.decoded.is_recovery()
    }),
    choice("fragment", "Part of a message in several frames.", |c| {
        c.is(|frame| !frame.is_control() && (!frame.fin || frame.opcode == 0x0))
    }),
    choice("compressed", "A compressed message, or its first frame, which has RSV1 set.", |c| {
        c.is(|frame| frame.reserved & 4 != 0)
    }),
    choice("masked", "Its payload was masked.", |c| c.is(|frame| frame.mask.is_some())),
    choice("violation", "It breaks a rule of RFC 6455.", |c| c.is(|frame| frame.violation.is_some())),
    choice("injected", "A user of the inspector has sent it.", |c| c.is(|frame| frame.origin == Origin::Injected)),
    choice("dropped", "It never reached the other end.", |c| c.is(|frame| frame.origin == Origin::Dropped)),
    choice("edited", "The other end received this instead of the original.", |c| {
        c.is(|frame| frame.origin == Origin::Edited)
    }),
];

const CLOSE: u8 = 0x8;

/// Whether a message of this kind ends with the frame.
fn ends(frame: &Frame, kind: MessageKind) -> bool {
    frame.message.as_ref().is_some_and(|message| message.kind == kind)
}

/// The code of a Close frame, or 1006 for the end of a connection that was accepted and had no Close.
fn close_code(candidate: &Candidate<'_>) -> Option<u16> {
    match candidate.subject {
        Subject::Frame(frame) if frame.opcode == CLOSE => match frame.payload.as_deref()? {
            [high, low, ..] => Some(u16::from_be_bytes([*high, *low])),
            [] | [_] => Some(1005),
        },
        Subject::End(end) if end.code == 1006 && candidate.connection.handshake.refusal().is_none() => Some(end.code),
        Subject::Open | Subject::Frame(_) | Subject::End(_) => None,
    }
}

fn is_error(candidate: &Candidate<'_>) -> bool {
    match candidate.subject {
        Subject::Open => problem::is_bad_handshake(&candidate.connection.handshake),
        Subject::Frame(frame) => problem::is_error(frame, candidate.decoded),
        Subject::End(end) => problem::is_bad_end(end),
    }
}

/// The path of an absolute or relative URL.
fn path(url: &str) -> &str {
    let url = url.split(['?', '#']).next().unwrap_or_default();
    let behind_scheme = url.split_once("://").map_or(url, |(_, rest)| rest);
    behind_scheme.find('/').map_or("/", |start| &behind_scheme[start..])
}
