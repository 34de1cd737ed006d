//! The types of messages, borrowed and owned, and what a connection receives: messages and control frames. Strings
//! convert to text messages, bytes to binary ones.

use alloc::borrow::Cow;
use alloc::string::String;
use alloc::vec::Vec;

use crate::close::CloseFrame;
use crate::opcode::Opcode;

/// Whether a message is text or binary (§5.6).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum MessageKind {
    /// Text in UTF-8.
    Text,
    /// Any bytes.
    Binary,
}

impl From<MessageKind> for Opcode {
    /// The opcode of the first frame of such a message.
    fn from(kind: MessageKind) -> Self {
        match kind {
            MessageKind::Text => Self::Text,
            MessageKind::Binary => Self::Binary,
        }
    }
}

impl MessageKind {
    /// The kind of the message whose first frame has this opcode, which must be `Text` or `Binary`.
    #[inline]
    pub(crate) const fn of_first_frame(opcode: Opcode) -> Self {
        if let Opcode::Text = opcode { Self::Text } else { Self::Binary }
    }
}

/// What the peer sent: a complete message or a control frame.
///
/// The payload is borrowed from the input if the whole message was there in one frame. It is owned if the message
/// arrived in fragments, in several reads, or compressed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Received<'a> {
    /// A text message (§5.6).
    Text(Cow<'a, str>),
    /// A binary message (§5.6).
    Binary(Cow<'a, [u8]>),
    /// A Ping. [`Connection::handle_input`](crate::Connection::handle_input) has already appended the Pong to the
    /// output (§5.5.2).
    Ping(Cow<'a, [u8]>),
    /// A Pong. It may answer a Ping or arrive unsolicited (§5.5.3).
    Pong(Cow<'a, [u8]>),
    /// A Close, or `None` if it has no code. The answer, if one was due, has already been appended to the output
    /// (§5.5.1).
    Close(Option<CloseFrame>),
}

/// A complete message that borrows its payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Message<'a> {
    /// A text message. Incoming text has been validated as UTF-8 (§8.1).
    Text(&'a str),
    /// A binary message.
    Binary(&'a [u8]),
}

impl<'a> Message<'a> {
    /// Returns the text, or `None` if the message is binary.
    #[must_use]
    pub const fn as_text(&self) -> Option<&'a str> {
        match *self {
            Self::Text(text) => Some(text),
            Self::Binary(_) => None,
        }
    }

    /// Returns the payload, whether it is text or binary.
    #[must_use]
    pub const fn as_bytes(&self) -> &'a [u8] {
        match self {
            Self::Text(text) => text.as_bytes(),
            Self::Binary(bytes) => bytes,
        }
    }

    /// Returns whether the message is text or binary.
    #[must_use]
    pub const fn kind(&self) -> MessageKind {
        match self {
            Self::Text(_) => MessageKind::Text,
            Self::Binary(_) => MessageKind::Binary,
        }
    }

    /// Returns whether the message is text.
    #[must_use]
    pub const fn is_text(&self) -> bool {
        matches!(self, Self::Text(_))
    }

    /// Returns whether the message is binary.
    #[must_use]
    pub const fn is_binary(&self) -> bool {
        matches!(self, Self::Binary(_))
    }
}

/// A complete message that owns its payload.
///
/// ```
/// use wingbeat_websocket::OwnedMessage;
///
/// assert!(OwnedMessage::from("hello").is_text());
/// assert!(OwnedMessage::from(&[1, 2, 3]).is_binary());
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OwnedMessage {
    /// A text message.
    Text(String),
    /// A binary message.
    Binary(Vec<u8>),
}

impl OwnedMessage {
    /// Creates a text message.
    pub fn text(text: impl Into<String>) -> Self {
        Self::Text(text.into())
    }

    /// Creates a binary message.
    pub fn binary(bytes: impl Into<Vec<u8>>) -> Self {
        Self::Binary(bytes.into())
    }

    /// Borrows this message as a [`Message`].
    #[must_use]
    pub fn as_message(&self) -> Message<'_> {
        match self {
            Self::Text(text) => Message::Text(text),
            Self::Binary(bytes) => Message::Binary(bytes),
        }
    }

    /// Returns the text, or `None` if the message is binary.
    #[must_use]
    pub fn as_text(&self) -> Option<&str> {
        self.as_message().as_text()
    }

    /// Returns the payload, whether it is text or binary.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        self.as_message().as_bytes()
    }

    /// Converts the message into its payload, without a copy.
    #[must_use]
    pub fn into_bytes(self) -> Vec<u8> {
        match self {
            Self::Text(text) => text.into_bytes(),
            Self::Binary(bytes) => bytes,
        }
    }

    /// Returns whether the message is text or binary.
    #[must_use]
    pub fn kind(&self) -> MessageKind {
        self.as_message().kind()
    }

    /// Returns whether the message is text.
    #[must_use]
    pub fn is_text(&self) -> bool {
        self.as_message().is_text()
    }

    /// Returns whether the message is binary.
    #[must_use]
    pub fn is_binary(&self) -> bool {
        self.as_message().is_binary()
    }
}

/// Strings become text messages, bytes become binary messages.
macro_rules! borrowed_messages {
    ($($from:ty => $kind:ident),*) => {$(
        impl<'a> From<&'a $from> for Message<'a> {
            fn from(payload: &'a $from) -> Self {
                Self::$kind(payload)
            }
        }
    )*};
}

borrowed_messages!(str => Text, String => Text, [u8] => Binary, Vec<u8> => Binary);

impl<'a, const N: usize> From<&'a [u8; N]> for Message<'a> {
    fn from(payload: &'a [u8; N]) -> Self {
        Self::Binary(payload)
    }
}

impl<'a> From<&'a OwnedMessage> for Message<'a> {
    fn from(message: &'a OwnedMessage) -> Self {
        message.as_message()
    }
}

impl From<&str> for OwnedMessage {
    fn from(text: &str) -> Self {
        Self::text(text)
    }
}

impl From<String> for OwnedMessage {
    fn from(text: String) -> Self {
        Self::Text(text)
    }
}

impl From<&[u8]> for OwnedMessage {
    fn from(bytes: &[u8]) -> Self {
        Self::binary(bytes)
    }
}

impl<const N: usize> From<&[u8; N]> for OwnedMessage {
    fn from(bytes: &[u8; N]) -> Self {
        Self::binary(bytes)
    }
}

impl From<Vec<u8>> for OwnedMessage {
    fn from(bytes: Vec<u8>) -> Self {
        Self::Binary(bytes)
    }
}

impl From<Message<'_>> for OwnedMessage {
    fn from(message: Message<'_>) -> Self {
        match message {
            Message::Text(text) => Self::Text(text.into()),
            Message::Binary(bytes) => Self::Binary(bytes.into()),
        }
    }
}

impl Received<'_> {
    /// Returns the name that RFC 6455 uses, in lower case: `text`, `binary`, `ping`, `pong` or `close`.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Text(_) => "text",
            Self::Binary(_) => "binary",
            Self::Ping(_) => "ping",
            Self::Pong(_) => "pong",
            Self::Close(_) => "close",
        }
    }

    /// Copies a borrowed payload, so that the value can outlive the input.
    pub fn into_owned(self) -> Received<'static> {
        match self {
            Self::Text(text) => Received::Text(Cow::Owned(text.into_owned())),
            Self::Binary(bytes) => Received::Binary(Cow::Owned(bytes.into_owned())),
            Self::Ping(payload) => Received::Ping(Cow::Owned(payload.into_owned())),
            Self::Pong(payload) => Received::Pong(Cow::Owned(payload.into_owned())),
            Self::Close(frame) => Received::Close(frame),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_are_text_and_bytes_are_binary() {
        let (text, bytes) = (String::from("hi"), alloc::vec![1, 2]);
        for message in [Message::from("hi"), Message::from(&text), Message::from(&OwnedMessage::from("hi"))] {
            assert_eq!(message, Message::Text("hi"));
        }
        for message in [Message::from(&[1, 2]), Message::from(&bytes), Message::from(&bytes[..])] {
            assert_eq!(message, Message::Binary(&[1, 2]));
        }
        for message in [OwnedMessage::from("hi"), OwnedMessage::from(text), OwnedMessage::text("hi")] {
            assert_eq!((message.as_text(), message.is_text(), message.is_binary()), (Some("hi"), true, false));
            assert_eq!(message.into_bytes(), b"hi");
        }
        for message in [OwnedMessage::from(&[1, 2]), OwnedMessage::from(&bytes[..]), OwnedMessage::from(bytes)] {
            assert_eq!((message.as_text(), message.as_bytes(), message.is_binary()), (None, &[1, 2][..], true));
        }
    }

    #[test]
    fn a_borrowed_message_has_the_accessors_of_an_owned_one() {
        let text = Message::Text("hi");
        assert_eq!((text.as_text(), text.is_text(), text.is_binary()), (Some("hi"), true, false));
        let binary = Message::Binary(b"hi");
        assert_eq!((binary.as_text(), binary.is_text(), binary.is_binary()), (None, false, true));
    }
}
