//! Offers the pushes in a mailbox to their channel's [`PushForwarder`]. The channel of a room may have one.
//! It sends each push ahead, so that the push need not wait for the save or the round trip of the one before.
//!
//! A forwarded push stays in the mailbox until it is due, and only its outcome is on the way. So it counts towards the
//! same limits as any other push, its reply keeps its order, and a leave waits behind it.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Weak;

use wingbeat_phoenix::{MessageBuf, PayloadCheck, Topic, events};
use wingbeat_transport as transport;

use super::open_socket::OpenSocket;
use super::slots::{Busy, SlotStage, TaskActivity};
use crate::channel::{ForwardedOutcome, PushForwarder};

/// The forwarders of one client's channels, each with the instance number of its channel. A channel owns its forwarder,
/// so the entry of a channel that has ended is without effect.
#[derive(Default)]
pub(super) struct Forwarders(Vec<(u32, Weak<dyn PushForwarder>)>);

impl OpenSocket<'_> {
    pub(super) fn add_forwarder(&mut self, instance: u32, forwarder: Weak<dyn PushForwarder>) {
        let Forwarders(forwarders) = &mut self.seldom().forwarders;
        forwarders.retain(|(_, forwarder)| forwarder.strong_count() > 0);
        forwarders.reserve_exact(1);
        forwarders.push((instance, forwarder));
    }

    #[inline]
    pub(super) fn forwarder(&self, instance: u32) -> Option<&Weak<dyn PushForwarder>> {
        let Forwarders(forwarders) = &self.rare.as_ref()?.seldom.as_ref()?.forwarders;
        forwarders.iter().find(|(other, _)| *other == instance).map(|(_, forwarder)| forwarder)
    }

    /// Forwards as many of the waiting pushes of a topic as possible. Call this when a push has entered the mailbox,
    /// and when the channel has begun its next callback.
    #[inline]
    pub(super) fn forward_pushes(&mut self, index: usize) {
        if let SlotStage::Busy(busy) = &self.slots[index].stage
            && let Some(forwarder) = self.forwarder(busy.instance).and_then(Weak::upgrade)
        {
            self.forward_to(index, &*forwarder);
        }
    }

    fn forward_to(&mut self, index: usize, forwarder: &dyn PushForwarder) {
        let topic = self.slots[index].topic.clone();
        while self.lost_right(Some(&topic)).is_none() {
            let SlotStage::Busy(busy) = &mut self.slots[index].stage else { break };
            if !forward_next(busy, &topic, forwarder) {
                break;
            }
        }
    }

    /// Handles a forwarded push that is due: waits for its outcome, as if that were a callback.
    pub(super) fn await_forwarded(
        &mut self,
        topic: &Topic,
        message: &MessageBuf,
        outcome: ForwardedOutcome,
        cx: &mut transport::Context<'_>,
    ) {
        // If the client has lost its access, the push gets no reply. A refusal would say that the push has not run,
        // but the other node may have run it already.
        if self.lost_right(Some(topic)).is_some() {
            return;
        }
        let message = message.to_message(self.socket.unscope(topic));
        let Some(index) = self.slots.find(topic) else { return self.handle_checked(&message, PayloadCheck::Valid, cx) };
        match self.slots.take(index) {
            SlotStage::Idle(join, actor) => {
                let activation = actor.handle_forwarded(&message, outcome);
                self.run(index, join, activation, Some((&message.message_ref, message.len())), cx);
            }
            stage => self.slots[index].stage = stage,
        }
    }
}

/// Offers the first push of the mailbox that was not forwarded yet. Returns `false` if there is none to offer now.
fn forward_next(busy: &mut Busy, topic: &str, forwarder: &dyn PushForwarder) -> bool {
    let TaskActivity::Handling(join, _) = &busy.activity else { return false };
    // Begin no new work for a client that does not read its replies.
    if busy.task.output_wait.is_some() {
        return false;
    }
    let Some(message) = busy.mailbox.next_to_forward() else { return false };
    let message = message.to_message(topic);
    let is_protocol_message =
        matches!(message.event.as_str(), None | Some(events::JOIN | events::LEAVE | events::REAUTH | events::ANSWER));
    if is_protocol_message || !join.join_ref.accepts(&message.join_ref) || !forwarder.has_space_for(message.len()) {
        return false;
    }
    // The forwarder runs code of the application, such as its `Deserialize`.
    let outcome = catch_unwind(AssertUnwindSafe(|| forwarder.forward(&message.event, message.payload)));
    match outcome {
        Ok(Some(outcome)) => busy.mailbox.note_forwarded(outcome),
        Ok(None) | Err(_) => busy.mailbox.note_not_forwardable(),
    }
    true
}
