//! The messages of a benchmark: an echo, or pushes to a Phoenix channel. Each message contains its number, so an answer
//! can be assigned to its message in any order.

use serde_json::value::RawValue;
use wingbeat::client::{Message, Received};
use wingbeat::phoenix::{self, ClientSerializer as _, Name, PayloadRef, Ref, RefBuf, V2Json, events};

/// A received message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReceivedKind {
    /// The answer to the message with this number.
    Answer(u64),
    /// An error reply to the message with this number.
    Refusal(u64),
    /// The reply to a heartbeat.
    Heartbeat,
    /// Any other message, such as a greeting or a broadcast.
    Other,
}

/// Encodes messages and recognizes their answers.
pub(super) enum BenchProtocol {
    Echo { text: String },
    Channel(BenchChannel),
}

pub(super) struct BenchChannel {
    topic: String,
    event: String,
    payload: Box<RawValue>,
    empty: Box<RawValue>,
    output: Vec<u8>,
    scratch: Vec<u8>,
}

/// Number of digits at the start of an echo message, and so its minimum size. After 99,999,999 the numbers start again
/// at 0.
pub(super) const DIGITS: usize = 8;
const NUMBERS: u64 = 10_u64.pow(DIGITS as u32);

impl BenchProtocol {
    /// Creates text messages of `size` bytes, at least [`DIGITS`], which the server must send back unchanged.
    pub(super) fn echo(size: usize) -> Self {
        Self::Echo { text: ".".repeat(size.max(DIGITS)) }
    }

    /// Creates pushes with a payload of about `size` bytes.
    pub(super) fn channel(topic: &str, event: &str, size: usize) -> Self {
        let padding = ".".repeat(size.saturating_sub(r#"{"body":""}"#.len()));
        let json = |text: String| RawValue::from_string(text).expect("it is JSON");
        Self::Channel(BenchChannel {
            topic: topic.to_owned(),
            event: event.to_owned(),
            payload: json(format!(r#"{{"body":"{padding}"}}"#)),
            empty: json("{}".to_owned()),
            output: Vec::new(),
            scratch: Vec::new(),
        })
    }

    /// The join, which is message number 0. The server must answer it before other messages are sent.
    pub(super) fn join(&mut self) -> Option<Message<'_>> {
        match self {
            Self::Echo { .. } => None,
            Self::Channel(channel) => Some(channel.write(0)),
        }
    }

    /// The heartbeat of a Phoenix socket.
    pub(super) fn heartbeat(&mut self) -> Option<Message<'_>> {
        match self {
            Self::Echo { .. } => None,
            Self::Channel(channel) => Some(channel.heartbeat()),
        }
    }

    /// Encodes the message with this number. Numbers start at 1.
    pub(super) fn write(&mut self, number: u64) -> Message<'_> {
        match self {
            Self::Echo { text } => {
                text.replace_range(..DIGITS, &format!("{:0DIGITS$}", number % NUMBERS));
                Message::Text(text)
            }
            Self::Channel(channel) => channel.write(number),
        }
    }

    /// Recognizes a received message. `latest` is the number of the latest sent message.
    pub(super) fn recognize(&mut self, received: &Received<'_>, latest: u64) -> ReceivedKind {
        match (self, received) {
            (Self::Echo { text }, Received::Text(answer)) => {
                echoed(text, answer, latest).unwrap_or(ReceivedKind::Other)
            }
            (Self::Channel(channel), Received::Text(answer)) => {
                channel.recognize(answer).unwrap_or(ReceivedKind::Other)
            }
            _ => ReceivedKind::Other,
        }
    }
}

fn echoed(text: &str, answer: &str, latest: u64) -> Option<ReceivedKind> {
    let (digits, padding) = answer.split_at_checked(DIGITS)?;
    let number: u64 = digits.parse().ok()?;
    if padding != &text[DIGITS..] {
        return None;
    }
    // The number of messages that were sent after the message that this answer echoes.
    let age = (latest % NUMBERS + NUMBERS - number) % NUMBERS;
    latest.checked_sub(age).map(ReceivedKind::Answer)
}

impl BenchChannel {
    fn write(&mut self, number: u64) -> Message<'_> {
        let (event, payload) = if number == 0 { (events::JOIN, &self.empty) } else { (&*self.event, &self.payload) };
        let [join_ref, message_ref] = [0, number].map(RefBuf::from_number);
        let message = phoenix::Message {
            join_ref: join_ref.as_ref(),
            message_ref: message_ref.as_ref(),
            topic: Name::from(&*self.topic),
            event: Name::from(event),
            payload: PayloadRef::Json(payload),
        };
        encode(&message, &mut self.output)
    }

    fn heartbeat(&mut self) -> Message<'_> {
        let message = phoenix::Message {
            join_ref: Ref::NULL,
            message_ref: Ref::NULL,
            topic: Name::from(events::PHOENIX),
            event: Name::from(events::HEARTBEAT),
            payload: PayloadRef::Json(&self.empty),
        };
        encode(&message, &mut self.output)
    }

    fn recognize(&mut self, answer: &str) -> Option<ReceivedKind> {
        let incoming = V2Json.read_text(answer, &mut self.scratch).ok()?;
        if incoming.event != events::REPLY {
            return None;
        }
        if incoming.topic == events::PHOENIX {
            return Some(ReceivedKind::Heartbeat);
        }
        let number = incoming.message_ref.as_ref()?.parse().ok()?;
        let is_ok = incoming.status.as_deref() == Some("ok");
        Some(if is_ok { ReceivedKind::Answer(number) } else { ReceivedKind::Refusal(number) })
    }
}

fn encode<'a>(message: &phoenix::Message<'_>, output: &'a mut Vec<u8>) -> Message<'a> {
    output.clear();
    V2Json.write(message, output).expect("JSON has space for names and JSON");
    Message::Text(str::from_utf8(output).expect("JSON is text"))
}

/// The WebSocket URL of a Phoenix socket for version 2 of the protocol: `/socket` becomes
/// `/socket/websocket?vsn=2.0.0`.
pub(super) fn socket_url(url: &str) -> String {
    let (path, query) = url.split_once('?').unwrap_or((url, ""));
    let path = path.trim_end_matches('/');
    let path = path.strip_suffix("/websocket").unwrap_or(path);
    let between = if query.is_empty() { "" } else { "&" };
    format!("{path}/websocket?{query}{between}vsn=2.0.0")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_echo_is_known_by_its_number() {
        let mut protocol = BenchProtocol::echo(12);
        assert_eq!(protocol.write(7).as_bytes(), b"00000007....");
        for (answer, latest, expected) in [
            ("00000007....", 7, ReceivedKind::Answer(7)),
            ("00000007....", 1007, ReceivedKind::Answer(7)),
            ("00000007....", 100_000_009, ReceivedKind::Answer(100_000_007)),
            ("99999999....", 100_000_001, ReceivedKind::Answer(99_999_999)),
            ("00000008....", 7, ReceivedKind::Other),
            ("00000007...", 7, ReceivedKind::Other),
            ("welcome", 7, ReceivedKind::Other),
            ("", 7, ReceivedKind::Other),
        ] {
            assert_eq!(protocol.recognize(&Received::Text(answer.into()), latest), expected, "{answer} after {latest}");
        }
    }

    #[test]
    fn a_push_is_answered_by_the_reply_to_its_ref() {
        let mut protocol = BenchProtocol::channel("room:1", "echo", 20);
        let join = protocol.join().map(|message| message.as_bytes().to_vec());
        assert_eq!(join.as_deref(), Some(&br#"["0","0","room:1","phx_join",{}]"#[..]));
        assert_eq!(protocol.write(7).as_bytes(), br#"["0","7","room:1","echo",{"body":"........."}]"#);
        for (answer, expected) in [
            (r#"["0","7","room:1","phx_reply",{"response":{},"status":"ok"}]"#, ReceivedKind::Answer(7)),
            (r#"["0","6","room:1","phx_reply",{"response":{},"status":"error"}]"#, ReceivedKind::Refusal(6)),
            (r#"[null,null,"phoenix","phx_reply",{"response":{},"status":"ok"}]"#, ReceivedKind::Heartbeat),
            (r#"[null,null,"room:1","shout",{}]"#, ReceivedKind::Other),
            ("hello", ReceivedKind::Other),
        ] {
            assert_eq!(protocol.recognize(&Received::Text(answer.into()), 7), expected, "{answer}");
        }
    }

    #[test]
    fn socket_urls_get_path_and_version() {
        for (url, expected) in [
            ("ws://h/socket", "ws://h/socket/websocket?vsn=2.0.0"),
            ("ws://h/socket/websocket", "ws://h/socket/websocket?vsn=2.0.0"),
            ("ws://h/socket/?token=a", "ws://h/socket/websocket?token=a&vsn=2.0.0"),
        ] {
            assert_eq!(socket_url(url), expected);
        }
    }
}
