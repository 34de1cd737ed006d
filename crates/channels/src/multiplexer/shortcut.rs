//! The shortcut for the most frequent message: a client's push with an event of the application, to a channel that is
//! idle. The channel parses the payload straight from the frame, without a separate check that it is JSON.
//!
//! The shortcut never refuses a message. If it cannot deliver a message, it changes nothing, and the message takes the
//! usual path.
//!
//! The two paths differ in two ways, which the docs of `Channel::In` name. First, a type can accept text that is not
//! JSON, for example if its `Deserialize` ignores errors. The shortcut then delivers the value that the type has read,
//! while the usual path refuses the message as malformed. The text itself never reaches the application or another
//! client.
//!
//! Second, if the shortcut fails to deserialize a payload, the usual path deserializes it once more.

use wingbeat_phoenix::events;
use wingbeat_phoenix::hooks::UncheckedMessage;
use wingbeat_transport as transport;

use super::open_socket::OpenSocket;
use super::slots::SlotStage;

impl OpenSocket<'_> {
    /// Tries to pass a push directly to its idle channel. Returns whether the channel has taken the message.
    #[inline]
    pub(super) fn take_shortcut(&mut self, message: &UncheckedMessage<'_>, cx: &mut transport::Context<'_>) -> bool {
        let Some(topic) = message.topic.as_str() else { return false };
        let Some(event) = message.event.as_str() else { return false };
        let is_protocol_message = topic == events::PHOENIX
            || matches!(event, events::JOIN | events::LEAVE | events::REAUTH | events::ANSWER | events::PRESENCE);
        if is_protocol_message || !self.admits_every_push() {
            return false;
        }
        let Some(index) = self.find_slot(topic) else { return false };
        if self.client.removal(Some(&self.slots[index].topic)).is_some() {
            return false;
        }
        self.slots[index].stage = match self.slots.take(index) {
            SlotStage::Idle(join, actor) if join.join_ref.accepts(&message.join_ref) => {
                match actor.handle_unchecked(event, message.payload, &message.message_ref) {
                    Ok(activation) => {
                        self.run(index, join, activation, Some((&message.message_ref, message.len())), cx);
                        self.apply_backpressure_if_large(message.len(), cx);
                        return true;
                    }
                    Err(actor) => SlotStage::Idle(join, actor),
                }
            }
            stage => stage,
        };
        false
    }
}
