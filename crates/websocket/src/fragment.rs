//! Parts of messages, for callers that process a message while it arrives. Each part of a checked text ends at a
//! character boundary.

use alloc::borrow::Cow;

use crate::message::{MessageKind, Received};

/// The next part of a message that is still arriving.
///
/// A part can be smaller or larger than a frame, because frame boundaries carry no meaning (RFC 6455 §5.4).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fragment<'a> {
    /// The kind of the message.
    pub kind: MessageKind,
    /// Whether the message begins with this part.
    pub is_first: bool,
    /// Whether the message ends with this part. Only the last part may be empty.
    pub is_final: bool,
    pub(crate) data: FragmentPayload<'a>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum FragmentPayload<'a> {
    /// Complete characters: UTF-8 that has been checked.
    Text(Cow<'a, str>),
    Bytes(Cow<'a, [u8]>),
}

impl Fragment<'_> {
    /// Returns the payload of this part.
    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        match &self.data {
            FragmentPayload::Text(text) => text.as_bytes(),
            FragmentPayload::Bytes(bytes) => bytes,
        }
    }

    /// Returns this part's text, or `None` if the message is binary or UTF-8 validation is disabled.
    ///
    /// The text contains only complete characters. An incomplete character is carried over to the next part.
    #[must_use]
    pub fn text(&self) -> Option<&str> {
        match &self.data {
            FragmentPayload::Text(text) => Some(text),
            FragmentPayload::Bytes(_) => None,
        }
    }

    /// Copies a borrowed payload, so that the value can outlive the input.
    #[must_use]
    pub fn into_owned(self) -> Fragment<'static> {
        let Self { kind, is_first, is_final, data } = self;
        let data = match data {
            FragmentPayload::Text(text) => FragmentPayload::Text(Cow::Owned(text.into_owned())),
            FragmentPayload::Bytes(bytes) => FragmentPayload::Bytes(Cow::Owned(bytes.into_owned())),
        };
        Fragment { kind, is_first, is_final, data }
    }
}

/// What [`Connection::handle_fragment`](crate::Connection::handle_fragment) returns: a part of a message or a control
/// frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReceivedFragment<'a> {
    /// A part of a message.
    Fragment(Fragment<'a>),
    /// A control frame. It may arrive between two parts of a message.
    Control(Received<'a>),
}
