//! The beginning of each message to a stream. It has all that the stream must know, so the stream passes on the rest of a
//! message in pieces, without reading it or keeping a whole copy.
//!
//! A message is one line: the kind, the detail, a space, the topic as a JSON string, and a tab. The fields `event` and
//! `payload` of the event follow, up to its closing brace.

/// Ends the head. JSON escapes this byte in the topic.
pub(super) const END_OF_HEAD: u8 = b'\t';

/// The meaning of a message for its stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// A push or a broadcast. The detail is its position, if it has one.
    Event,
    /// The reply that accepts a join.
    Accepted,
    /// The reply that refuses a join. The detail is its status.
    Refused,
    /// `phx_history` for a client that is new in the topic. The detail is the position.
    Start,
    /// Any other `phx_history`. The detail is the position.
    History,
    /// The end of a channel.
    Last,
    /// The reply to a heartbeat. The detail is the position of all histories. This kind and the next ones are not shown.
    Heartbeat,
    /// A question. The detail is its id.
    Question,
    /// Any other message that only a client which can send would need.
    Hidden,
}

const KINDS: [Kind; 9] = {
    use Kind::{Accepted, Event, Heartbeat, Hidden, History, Last, Question, Refused, Start};
    [Event, Accepted, Refused, Start, History, Last, Heartbeat, Question, Hidden]
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Head<'a> {
    pub(super) kind: Kind,
    /// Printable ASCII without spaces. May be empty.
    pub(super) detail: &'a str,
    /// A JSON string.
    pub(super) topic: &'a str,
}

impl<'a> Head<'a> {
    /// `bytes` do not include [`END_OF_HEAD`].
    pub(super) fn read(bytes: &'a [u8]) -> Option<Self> {
        let (kind, rest) = bytes.split_first()?;
        let (detail, topic) = str::from_utf8(rest).ok()?.split_once(' ')?;
        Some(Self { kind: *KINDS.get(usize::from(kind.wrapping_sub(b'a')))?, detail, topic })
    }

    /// `topic` is not JSON yet. A `detail` with other characters is left out, because an application can push any event.
    pub(super) fn write(kind: Kind, detail: &str, topic: &str, output: &mut Vec<u8>) {
        output.push(b'a' + kind as u8);
        if detail.bytes().all(|byte| byte.is_ascii_graphic()) {
            output.extend_from_slice(detail.as_bytes());
        }
        output.push(b' ');
        serde_json::to_writer(&mut *output, topic).expect("a vector takes any bytes");
        output.push(END_OF_HEAD);
    }
}

impl Kind {
    pub(super) const fn is_shown(self) -> bool {
        !matches!(self, Self::Heartbeat | Self::Question | Self::Hidden)
    }
}
