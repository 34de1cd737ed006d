//! The messages of one connection, as a session to replay or compare. Control frames are left out, and also messages
//! that a rule dropped.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use http::Response;
use wingbeat_transport::observer::Redaction;
use wingbeat_websocket::MessageKind;

use crate::masking::{self, SecretNames};
use crate::record::{Connection, End, Entry, Frame, Handshake, Origin, Side, Timestamp};

/// The messages of one connection.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Session {
    /// The handshake.
    pub handshake: Handshake,
    /// The messages in the order in which they were received.
    pub messages: Vec<SessionMessage>,
    /// How the connection ended; `None` if that was not recorded.
    pub end: Option<End>,
}

/// A message of a session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionMessage {
    /// The side that sent it.
    pub from: Side,
    /// The time from the opening of the connection until the message was complete.
    pub at: Duration,
    /// Text or binary.
    pub kind: MessageKind,
    /// The size of the message in bytes.
    pub message_bytes: u64,
    /// The content. In a recording, secrets may be masked, and the end is missing if the message was too long.
    pub payload: Bytes,
    /// The parts of the content that hide secrets, in order.
    pub masked: Vec<Range<usize>>,
}

impl SessionMessage {
    /// Whether the content is complete.
    #[must_use]
    pub(crate) fn is_whole(&self) -> bool {
        self.payload.len() as u64 == self.message_bytes
    }
}

impl Session {
    /// The session of connection `id` in a recording; `None` if it has no such connection.
    #[must_use]
    pub fn of(entries: &[Entry], id: u64) -> Option<Self> {
        let mut session = None;
        for entry in entries.iter().filter(|entry| entry.connection() == id) {
            match entry {
                Entry::Open(connection) => session = Some((connection.opened_at, Self::of_connection(connection))),
                Entry::Frame(frame) => {
                    if let Some((opened_at, session)) = &mut session {
                        session.messages.extend(session_message(frame, *opened_at));
                    }
                }
                Entry::End { end, .. } => {
                    if let Some((_, session)) = &mut session {
                        session.end = Some(end.clone());
                    }
                }
                Entry::Violation { .. } => {}
            }
        }
        session.map(|(_, session)| session)
    }

    /// The session of a connection with these frames.
    #[must_use]
    pub fn new(connection: &Connection, frames: &[Frame]) -> Self {
        let messages = frames.iter().filter_map(|frame| session_message(frame, connection.opened_at)).collect();
        Self { messages, ..Self::of_connection(connection) }
    }

    /// Masks the usual secrets in the messages, as a recorder does.
    pub fn mask(&mut self) {
        let names = SecretNames::new(Redaction::default());
        for message in &mut self.messages {
            let mut payload = message.payload.to_vec();
            message.masked = masking::union(masking::mask(&mut payload, &names), &message.masked);
            message.payload = payload.into();
        }
    }

    fn of_connection(connection: &Connection) -> Self {
        Self { handshake: connection.handshake.clone(), messages: Vec::new(), end: connection.end.clone() }
    }

    /// The session of a replay that has just connected: the handshake with this response, and no messages yet.
    pub(super) fn of_response(url: String, response: &Response<()>) -> Self {
        let fields = response.headers().iter();
        let fields =
            fields.map(|(name, value)| (name.to_string(), String::from_utf8_lossy(value.as_bytes()).into_owned()));
        let handshake = Handshake {
            url,
            method: "GET".to_owned(),
            version: format!("{:?}", response.version()),
            status: response.status().as_u16(),
            response: fields.collect(),
            ..Handshake::default()
        };
        Self { handshake, ..Self::default() }
    }

    /// The messages of `from`.
    pub(super) fn messages_from(&self, from: Side) -> impl Iterator<Item = &SessionMessage> {
        self.messages.iter().filter(move |message| message.from == from)
    }
}

/// The message that ends with a frame. `None` for control frames, if the message continues, or if the inspector dropped
/// the frame.
fn session_message(frame: &Frame, opened_at: Timestamp) -> Option<SessionMessage> {
    if frame.origin == Origin::Dropped {
        return None;
    }
    let message = frame.message.as_ref()?;
    Some(SessionMessage {
        from: frame.from,
        at: frame.at.since(opened_at),
        kind: message.kind,
        message_bytes: message.message_bytes,
        payload: message.payload.clone(),
        masked: frame.masked.clone(),
    })
}
