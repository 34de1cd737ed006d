//! Decides what happens to a client's message, by the table in protocol.md, "Routing".
//!
//! [`route`](OpenSocket::route) makes all checks of access and of the join, and changes nothing. No push reaches its
//! channel without it: neither one that skips the check of its JSON, nor one that has waited in a mailbox.

use wingbeat_phoenix::{Message, PayloadCheck, Ref, events};
use wingbeat_transport as transport;

use super::joining::{TOO_LONG, is_too_long};
use super::open_socket::OpenSocket;
use super::slots::SlotStage;
use crate::reason::Reason;

const NO_PRESENCE_STATES: &str =
    "this server does not let clients set a presence state; push an event whose handler calls Context::update";

/// What happens to a message. A number is the index of the slot of the message's topic.
#[derive(Clone, Copy)]
pub(super) enum MessageRoute {
    Heartbeat,
    RenewSocket,
    /// The client has expired, was logged out, or was kicked from the topic.
    LostRight(&'static Reason),
    /// The client has no channel in the topic.
    NoChannel,
    /// A `phx_answer`, which the multiplexer may keep from the channel.
    Answer(usize),
    /// A presence state, on a mount that takes none. A channel that does not know this event would crash, or relay it.
    UnwantedPresence,
    /// A second join of the topic.
    Rejoin(usize),
    /// A callback of the channel waits, so the message must wait, too.
    Mailbox(usize),
    /// The message is for an earlier join of the topic.
    Stale,
    /// A leave for an idle channel.
    Leave(usize),
    /// A push for an idle channel.
    Push(usize),
}

impl OpenSocket<'_> {
    // Inlined so that `try_unchecked_push` compiles only the way to `MessageRoute::Push`.
    #[inline(always)]
    pub(super) fn route(&self, topic: Option<&str>, event: Option<&str>, join_ref: &Ref<'_>) -> MessageRoute {
        if topic == Some(events::PHOENIX) {
            match event {
                Some(events::HEARTBEAT) => return MessageRoute::Heartbeat,
                Some(events::REAUTH) if self.expiry().is_some() && self.lost_right(None).is_none() => {
                    return MessageRoute::RenewSocket;
                }
                _ => {}
            }
        }

        let index = topic.and_then(|topic| self.find_slot(topic));
        if let Some(reason) = self.lost_right(index.map(|index| &*self.slots[index].topic)) {
            return MessageRoute::LostRight(reason);
        }
        let Some(index) = index else { return MessageRoute::NoChannel };
        match event {
            Some(events::JOIN) => MessageRoute::Rejoin(index),
            Some(events::LEAVE) => self.route_to_channel(index, join_ref, MessageRoute::Leave(index)),
            Some(events::ANSWER) => MessageRoute::Answer(index),
            Some(events::PRESENCE) if !self.client.mounted.options.takes_presence_states => {
                MessageRoute::UnwantedPresence
            }
            _ => self.route_to_channel(index, join_ref, MessageRoute::Push(index)),
        }
    }

    /// Returns `if_idle` if the channel can take a message with this `join_ref` now.
    #[inline]
    fn route_to_channel(&self, index: usize, join_ref: &Ref<'_>, if_idle: MessageRoute) -> MessageRoute {
        match &self.slots[index].stage {
            SlotStage::Idle(join, _) if join.join_ref.accepts(join_ref) => if_idle,
            SlotStage::Busy(_) => MessageRoute::Mailbox(index),
            SlotStage::Idle(..) | SlotStage::Vacant => MessageRoute::Stale,
        }
    }

    /// Routes a message whose payload is valid, and carries out the result.
    pub(super) fn handle_checked(
        &mut self,
        message: &Message<'_>,
        check: PayloadCheck,
        cx: &mut transport::Context<'_>,
    ) {
        let event = message.event.as_str();
        let mut route = self.route(message.topic.as_str(), event, &message.join_ref);
        if let MessageRoute::Answer(index) = route
            && !self.has_asked(index)
        {
            // A channel that never asks questions may use this event for something else.
            route = self.route_to_channel(index, &message.join_ref, MessageRoute::Push(index));
        }
        match route {
            MessageRoute::Push(index) => self.start_push(index, message, check, cx),
            MessageRoute::Mailbox(index) => self.queue_message(index, message, cx),
            MessageRoute::Heartbeat => self.handle_heartbeat(message, cx),
            MessageRoute::RenewSocket => self.reauth(message, cx),
            MessageRoute::LostRight(reason) => self.refuse_removed(message, reason, cx),
            MessageRoute::NoChannel => match event {
                Some(events::JOIN) => self.join(message, cx),
                Some(events::LEAVE) => self.reply(&message.join_ref, message, "ok", None, cx),
                _ => self.refuse(&Ref::NULL, message, "unmatched topic", cx),
            },
            MessageRoute::Answer(index) => self.ignore_answer(index, message, cx),
            MessageRoute::UnwantedPresence => self.refuse(&message.join_ref, message, NO_PRESENCE_STATES, cx),
            // Reject a join that is too long before it can replace the topic's present channel.
            MessageRoute::Rejoin(_) if is_too_long(message) => self.refuse(&message.join_ref, message, TOO_LONG, cx),
            MessageRoute::Rejoin(index) if matches!(self.slots[index].stage, SlotStage::Idle(..)) => {
                self.rejoin_idle(index, message, cx);
            }
            MessageRoute::Rejoin(index) => self.queue_message(index, message, cx),
            MessageRoute::Leave(index) => self.leave(index, message, cx),
            MessageRoute::Stale => {}
        }
    }
}
