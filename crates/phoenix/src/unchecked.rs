//! A message whose payload has not been checked yet. A server that parses the payload anyway skips the check.

use crate::message::{Message, Name};
use crate::payload::PayloadRef;
use crate::reference::Ref;
use crate::scan::scan_json;

/// A [`Message`] whose payload may be any text.
#[derive(Debug)]
pub struct UncheckedMessage<'a> {
    /// See [`Message::join_ref`].
    pub join_ref: Ref<'a>,
    /// See [`Message::message_ref`].
    pub message_ref: Ref<'a>,
    /// The topic.
    pub topic: Name<'a>,
    /// The event.
    pub event: Name<'a>,
    /// The text of the payload, which may not be JSON.
    pub payload: &'a str,
}

impl<'a> UncheckedMessage<'a> {
    /// Returns the message if its payload is a single JSON value that every client can parse.
    ///
    /// If this returns `None`, fall back to the full decoder.
    #[inline]
    pub fn scan(self) -> Option<Message<'a>> {
        let Self { join_ref, message_ref, topic, event, payload } = self;
        let payload = PayloadRef::Json(scan_json(payload)?);
        Some(Message { join_ref, message_ref, topic, event, payload })
    }

    /// Like [`Message::len`], but with any spaces around the payload.
    #[allow(clippy::len_without_is_empty, reason = "a message is never empty")]
    #[inline]
    pub fn len(&self) -> usize {
        let event = self.event.as_str().map_or(0, str::len);
        self.join_ref.as_json().len() + self.message_ref.as_json().len() + event + self.payload.len()
    }
}
