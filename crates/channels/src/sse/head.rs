//! The head of each message from a connection to its stream of server-sent events. The head has all that the stream
//! must know. So the stream forwards the rest of a message in pieces, without parsing it or keeping a whole copy.
//!
//! A message is one line. Its head is a letter for the kind, a detail such as a position, a space, the topic as a JSON
//! string, and a tab. The JSON fields `event` and `payload` of the event follow, up to the event's closing brace.

/// The byte that ends a message's head. The topic cannot contain it, because JSON escapes a tab.
pub(super) const END_OF_HEAD: u8 = b'\t';

/// The kind of a message from the connection, which decides what the stream of server-sent events does with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LineKind {
    /// A push or a broadcast. The head's `detail` is its position in the history, if it has one.
    Event,
    /// The reply that accepts a join.
    Accepted,
    /// The reply that refuses a join. The head's `detail` is the HTTP status of the refusal.
    Refused,
    /// `phx_history` for a client that is new in the topic. The head's `detail` is the position at which the client
    /// starts.
    Start,
    /// `phx_history` for a client that is not new in the topic. The head's `detail` is the client's position.
    History,
    /// `phx_close` or `phx_error`: a channel has ended, which also ends the stream.
    Last,
    /// `phx_close` after a kick or a revocation. The other topics of the stream go on.
    Kicked,
    /// The reply to a heartbeat, which the HTTP client does not get. The head's `detail` is one position for all topics
    /// with history.
    Heartbeat,
    /// A question of the application, which the HTTP client does not get. The head's `detail` is the id of the
    /// question.
    Question,
    /// Any other message that the HTTP client does not get, because it is only useful to a client that can send
    /// messages.
    Hidden,
}

/// All kinds, in the order of their declaration. In a head, the letter `a` stands for the first, `b` for the second,
/// and so on.
const KINDS: [LineKind; 10] = {
    use LineKind::{Accepted, Event, Heartbeat, Hidden, History, Kicked, Last, Question, Refused, Start};
    [Event, Accepted, Refused, Start, History, Last, Kicked, Heartbeat, Question, Hidden]
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LineHead<'a> {
    pub(super) kind: LineKind,
    /// A position, a status or an id, depending on `kind`. It is printable ASCII without spaces, and may be empty.
    pub(super) detail: &'a str,
    /// The topic as a JSON string, with its quotes.
    pub(super) topic: &'a str,
}

impl<'a> LineHead<'a> {
    /// Parses a head. `bytes` must not include [`END_OF_HEAD`].
    pub(super) fn read(bytes: &'a [u8]) -> Option<Self> {
        let (letter, rest) = bytes.split_first()?;
        let (detail, topic) = str::from_utf8(rest).ok()?.split_once(' ')?;
        let kind = *KINDS.get(usize::from(letter.wrapping_sub(b'a')))?;
        Some(Self { kind, detail, topic })
    }

    /// Writes a head, and encodes `topic` as a JSON string. Leaves out a `detail` that is not printable ASCII without
    /// spaces. Such a detail can occur, because an application can push any event, even `phx_history`.
    pub(super) fn write(kind: LineKind, detail: &str, topic: &str, output: &mut Vec<u8>) {
        output.push(b'a' + kind as u8);
        if detail.bytes().all(|byte| byte.is_ascii_graphic()) {
            output.extend_from_slice(detail.as_bytes());
        }
        output.push(b' ');
        serde_json::to_writer(&mut *output, topic).expect("a vector takes any bytes");
        output.push(END_OF_HEAD);
    }
}

impl LineKind {
    pub(super) const fn is_shown(self) -> bool {
        !matches!(self, Self::Heartbeat | Self::Question | Self::Hidden)
    }
}
