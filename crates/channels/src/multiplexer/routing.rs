//! Decides what happens to a client's message.

use wingbeat_phoenix::hooks::PayloadCheck;
use wingbeat_phoenix::{Message, Ref, events};
use wingbeat_transport as transport;

use super::joining::{TOO_LONG, is_too_long};
use super::open_socket::OpenSocket;
use super::slots::SlotStage;

const NO_PRESENCE_STATES: &str =
    "this server does not let clients set a presence state; push an event whose handler calls Context::update";

impl OpenSocket<'_> {
    /// Handles a message according to the table in protocol.md, "Routing".
    pub(super) fn handle(&mut self, message: &Message<'_>, check: PayloadCheck, cx: &mut transport::Context<'_>) {
        let topic = message.topic.as_str();
        let event = message.event.as_str();
        if topic == Some(events::PHOENIX) {
            match event {
                Some(events::HEARTBEAT) => return self.handle_heartbeat(message, cx),
                Some(events::REAUTH) if self.expiry().is_some() && self.lost_right(None).is_none() => {
                    return self.reauth(message, cx);
                }
                _ => {}
            }
        }

        let index = topic.and_then(|topic| self.find_slot(topic));
        if let Some(reason) = self.lost_right(index.map(|index| &*self.slots[index].topic)) {
            return self.refuse_removed(message, reason, cx);
        }
        let Some(index) = index else {
            return match event {
                Some(events::JOIN) => self.join(message, cx),
                Some(events::LEAVE) => self.reply(&message.join_ref, message, "ok", None, cx),
                _ => self.refuse(&Ref::NULL, message, "unmatched topic", cx),
            };
        };
        if event == Some(events::ANSWER) && self.ignore_answer(index, message, cx) {
            return;
        }
        // Refuse a join that is too long before it can replace the topic's present channel.
        if event == Some(events::JOIN) && is_too_long(message) {
            return self.refuse(&message.join_ref, message, TOO_LONG, cx);
        }
        // A channel that does not know this event would crash, or relay it.
        if event == Some(events::PRESENCE) && !self.client.mounted.options.takes_presence_states {
            return self.refuse(&message.join_ref, message, NO_PRESENCE_STATES, cx);
        }

        match self.slots.take(index) {
            SlotStage::Busy(busy) => {
                self.slots[index].stage = SlotStage::Busy(busy);
                self.queue_message(index, message, cx);
            }
            SlotStage::Idle(join, actor) if event == Some(events::JOIN) => {
                self.rejoin_idle(index, join, actor, message, cx);
            }
            SlotStage::Idle(join, actor) => {
                if !join.join_ref.accepts(&message.join_ref) {
                    // The message is for an earlier join of the topic, so ignore it.
                    self.slots[index].stage = SlotStage::Idle(join, actor);
                } else if event == Some(events::LEAVE) {
                    self.leave(index, join, actor, message, cx);
                } else {
                    self.deliver(index, join, actor, message, check, cx);
                }
            }
            SlotStage::Vacant => {}
        }
    }
}
