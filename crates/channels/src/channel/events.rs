//! Sends the application's enums as events: the variant is the name of the event, and its fields are the payload.

use serde::Serialize;
use wingbeat_phoenix::RawEvent;

use super::{Channel, Context};

impl<C: Channel> Context<C> {
    /// Like [`push`](Self::push), but takes the event and payload from an enum variant.
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// # fn example(cx: &mut Context<impl Channel>) {
    /// #[derive(serde::Serialize)]
    /// #[serde(tag = "event", content = "payload", rename_all = "snake_case")]
    /// enum Notice {
    ///     Unread { count: u32 },
    /// }
    ///
    /// cx.push_event(Notice::Unread { count: 3 }); // the event "unread" with {"count":3}
    /// # }
    /// ```
    ///
    /// The enum must have the attribute `#[serde(tag = "event", content = "payload")]`. To use such an enum with any
    /// other method that takes an event and a payload, see [`RawEvent::new`].
    ///
    /// If `event` isn't a variant of such an enum, the server logs an error and closes the channel.
    pub fn push_event(&self, event: impl Serialize) {
        if let Some(RawEvent { event, payload }) = self.split(event) {
            self.push(&event, payload);
        }
    }

    /// Like [`broadcast`](Self::broadcast), but takes an enum variant. See [`push_event`](Self::push_event).
    pub fn broadcast_event(&self, event: impl Serialize) {
        if let Some(RawEvent { event, payload }) = self.split(event) {
            self.broadcast(&event, payload);
        }
    }

    /// Like [`broadcast_from`](Self::broadcast_from), but takes an enum variant. See [`push_event`](Self::push_event).
    pub fn broadcast_event_from(&self, event: impl Serialize) {
        if let Some(RawEvent { event, payload }) = self.split(event) {
            self.broadcast_from(&event, payload);
        }
    }

    /// Splits an event into its name and its payload. If that fails, ends the channel.
    fn split(&self, event: impl Serialize) -> Option<RawEvent> {
        RawEvent::new(event).inspect_err(|error| self.end_after_mistake(error)).ok()
    }
}
