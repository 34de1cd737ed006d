//! The messages between clients and servers, and the names of the events that the protocol reserves. Clients and other
//! nodes depend on these names.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use serde_json::value::RawValue;

use crate::payload::{Payload, PayloadRef};
use crate::reading::from_json;
use crate::reference::{Ref, RefBuf};

/// Events and topics that the protocol reserves (protocol.md, "Version 2" and "Routing").
pub mod events {
    /// From the client: joins a topic.
    pub const JOIN: &str = "phx_join";
    /// From the client: leaves a topic.
    pub const LEAVE: &str = "phx_leave";
    /// From the server: the reply to one message.
    pub const REPLY: &str = "phx_reply";
    /// From the server: the channel crashed. The client should rejoin.
    pub const ERROR: &str = "phx_error";
    /// From the server: the channel has ended. The client should not rejoin.
    pub const CLOSE: &str = "phx_close";
    /// From the client, on the topic [`PHOENIX`]: keeps the connection open.
    pub const HEARTBEAT: &str = "heartbeat";
    /// Never sent to clients. A broadcast of this event to a socket's ID closes that socket.
    pub const DISCONNECT: &str = "disconnect";
    /// Never sent to clients. A broadcast of this event to a socket's ID ends that socket's channel in the topic that
    /// the payload names.
    pub const KICK: &str = "phx_kick";
    /// From the client: new credentials that renew a channel before it expires.
    ///
    /// On the [`PHOENIX`] topic, this event renews the socket instead. It's a Wingbeat extension.
    pub const REAUTH: &str = "reauth";
    /// From the server, on the [`PHOENIX`] topic: the socket expires soon, so the client should send [`REAUTH`].
    ///
    /// This is a Wingbeat extension.
    pub const EXPIRING: &str = "phx_expiring";
    /// From the server, on the [`PHOENIX`] topic: a channel expires soon.
    ///
    /// The client should send [`REAUTH`] to the `topic` named in the payload. This is a Wingbeat extension.
    pub const CHANNEL_EXPIRING: &str = "phx_channel_expiring";
    /// From the server: the client's position in the topic's history.
    ///
    /// This is a Wingbeat extension, and is sent only to clients that ask for it.
    pub const HISTORY: &str = "phx_history";
    /// From the server: a question, which the client should answer with [`ANSWER`]. This is a Wingbeat extension.
    pub const ASK: &str = "phx_ask";
    /// From the client: the answer to an [`ASK`]. This is a Wingbeat extension.
    pub const ANSWER: &str = "phx_answer";
    /// From the server: the client has joined a topic a second time, and missed no broadcasts between its two joins.
    ///
    /// The server sends this just before the second join reply. It's a Wingbeat extension, and is sent only to clients
    /// that recover missed messages by default.
    pub const HANDOVER: &str = "phx_handover";
    /// From the client: sets its own presence state. This is an extension that Wingbeat's standalone server supports.
    pub const PRESENCE: &str = "phx_presence";
    /// The topic of heartbeats.
    pub const PHOENIX: &str = "phoenix";

    /// Returns whether `event` has a special meaning for the server or for client libraries.
    ///
    /// Check this before you broadcast an event whose name a client has chosen. Otherwise, the client could forge one
    /// of the server's events, or you could relay the token in its `reauth` event to all members.
    ///
    /// The reserved events are `disconnect`, `heartbeat`, `reauth`, `presence_state`, `presence_diff`,
    /// `presence_count`, `wingbeat_dropped`, and all that begin with `phx_` or `chan_reply_`. The list grows when the
    /// protocol gets a new event. The HTTP API rejects the same events.
    ///
    /// ```
    /// use wingbeat_phoenix::events;
    ///
    /// assert!(events::is_reserved("presence_diff"));
    /// assert!(!events::is_reserved("shout"));
    /// ```
    #[must_use]
    pub fn is_reserved(event: &str) -> bool {
        const NAMES: [&str; 7] =
            [DISCONNECT, HEARTBEAT, REAUTH, "presence_state", "presence_diff", "presence_count", "wingbeat_dropped"];
        // JavaScript clients take an event that begins with `chan_reply_` for the reply to a push.
        event.starts_with("phx_") || event.starts_with("chan_reply_") || NAMES.contains(&event)
    }
}

/// A topic or event name sent by a client.
///
/// It should be a string, but can be any JSON value, because Phoenix doesn't validate it before routing and echoes it
/// back unchanged.
#[derive(Clone, Debug)]
pub struct Name<'a> {
    /// The JSON text, if the frame was JSON.
    json: Option<&'a str>,
    text: Option<Cow<'a, str>>,
}

impl<'a> Name<'a> {
    /// Reads a topic or event from the JSON of a frame.
    pub fn from_raw(raw: &'a RawValue) -> Self {
        let json = raw.get();
        if json.contains('\\') {
            return Self { json: Some(json), text: serde_json::from_str(json).ok().map(Cow::Owned) };
        }
        Self::from_plain_json(json)
    }

    /// Reads an event. If the client cut its text within an emoji, the rest of the emoji becomes U+FFFD. Topics are not
    /// repaired: the client would not recognise the changed topic in messages from the server.
    pub(crate) fn from_raw_event(raw: &'a RawValue) -> Self {
        let name = Self::from_raw(raw);
        match name.text {
            Some(_) => name,
            None => Self { text: from_json(raw.get()).ok().map(Cow::Owned), ..name },
        }
    }

    /// Reads one JSON value that must not contain an escape.
    pub(crate) fn from_plain_json(json: &'a str) -> Self {
        let text = json.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
        Self { json: Some(json), text: text.map(Cow::Borrowed) }
    }

    /// Returns the text, or `None` if it is not a string.
    pub fn as_str(&self) -> Option<&str> {
        self.text.as_deref()
    }

    /// The text, borrowed from the frame if possible.
    pub(crate) fn into_text(self) -> Option<Cow<'a, str>> {
        self.text
    }

    /// Returns the JSON text from the frame, or `None` if the frame was not JSON.
    pub fn as_json(&self) -> Option<&str> {
        self.json
    }
}

impl<'a> From<&'a str> for Name<'a> {
    fn from(text: &'a str) -> Self {
        Self { json: None, text: Some(Cow::Borrowed(text)) }
    }
}

/// A message from a client. It borrows from the frame.
#[derive(Clone, Debug)]
pub struct Message<'a> {
    /// The ref of the join that this message belongs to, or null.
    pub join_ref: Ref<'a>,
    /// The ref that the client assigned to this message. The reply carries the same ref.
    pub message_ref: Ref<'a>,
    /// The topic.
    pub topic: Name<'a>,
    /// The event.
    pub event: Name<'a>,
    /// The payload.
    pub payload: PayloadRef<'a>,
}

impl Message<'_> {
    /// Returns the size of the message in bytes, excluding its topic. This is what [`to_buf`](Self::to_buf) copies.
    #[allow(clippy::len_without_is_empty, reason = "a message is never empty")]
    pub fn len(&self) -> usize {
        let event = self.event.as_str().map_or(0, str::len);
        self.join_ref.as_json().len() + self.message_ref.as_json().len() + event + self.payload.len()
    }

    /// Makes an owned copy that can be queued for a channel.
    ///
    /// The copy omits the topic, because all messages in a channel's queue have the same one.
    pub fn to_buf(&self) -> MessageBuf {
        MessageBuf {
            join_ref: self.join_ref.to_buf(),
            message_ref: self.message_ref.to_buf(),
            event: self.event.as_str().map(Into::into),
            payload: self.payload.to_payload(),
        }
    }
}

/// An owned [`Message`] without its topic, for the queue of a channel.
#[derive(Clone, Debug)]
pub struct MessageBuf {
    join_ref: RefBuf,
    message_ref: RefBuf,
    /// `None` if the event was not a string.
    event: Option<Box<str>>,
    payload: Payload,
}

impl MessageBuf {
    /// See [`Message::len`].
    #[allow(clippy::len_without_is_empty, reason = "a message is never empty")]
    pub fn len(&self) -> usize {
        self.to_message("").len()
    }

    /// Borrows this as a [`Message`] with the given `topic`.
    pub fn to_message<'a>(&'a self, topic: &'a str) -> Message<'a> {
        let event = self.event.as_deref().map_or(Name { json: Some("null"), text: None }, Name::from);
        Message {
            join_ref: self.join_ref.as_ref(),
            message_ref: self.message_ref.as_ref(),
            topic: Name::from(topic),
            event,
            payload: self.payload.borrow(),
        }
    }
}

/// A message from a server.
#[derive(Clone, Debug)]
pub enum Outgoing<'a> {
    /// A message from a channel to its client.
    Push {
        /// The ref of the join that the message belongs to.
        join_ref: Ref<'a>,
        /// The channel's topic.
        topic: &'a str,
        /// The event.
        event: &'a str,
        /// Any JSON value, or bytes.
        payload: &'a Payload,
    },
    /// The reply to one message.
    Reply {
        /// The ref of the join that the message belongs to, or null.
        join_ref: Ref<'a>,
        /// The ref of the client's message that this reply answers.
        message_ref: Ref<'a>,
        /// The topic of the client's message that this reply answers.
        topic: &'a Name<'a>,
        /// `ok`, `error` or any other text.
        status: &'a str,
        /// Any JSON, or bytes. `None` sends `{}`.
        payload: Option<&'a Payload>,
    },
    /// A message to all members of a topic.
    Broadcast {
        /// The topic.
        topic: &'a str,
        /// The event.
        event: &'a str,
        /// Any JSON value, or bytes.
        payload: &'a Payload,
    },
    /// The channel has ended, and the client should not rejoin.
    Close {
        /// The `join_ref` that the client sent in its join.
        join_ref: Ref<'a>,
        /// The channel's topic.
        topic: &'a str,
    },
    /// The channel crashed, and the client should rejoin.
    Error {
        /// The `join_ref` that the client sent in its join.
        join_ref: Ref<'a>,
        /// The channel's topic.
        topic: &'a str,
        /// The reason. Phoenix always sends `channel_crash`.
        reason: &'a str,
    },
}

impl Outgoing<'_> {
    /// Returns whether the payload is bytes. [`Serializer::is_binary`](crate::Serializer::is_binary) says whether the
    /// frame is binary.
    pub fn has_binary_payload(&self) -> bool {
        match self {
            Self::Push { payload, .. } | Self::Broadcast { payload, .. } => payload.is_binary(),
            Self::Reply { payload, .. } => payload.is_some_and(Payload::is_binary),
            Self::Close { .. } | Self::Error { .. } => false,
        }
    }
}
