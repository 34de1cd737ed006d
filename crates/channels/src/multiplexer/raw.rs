//! The topics of raw channels. A raw channel gets every message, and sends all replies itself. The multiplexer only
//! notifies the client if a raw channel panicked or was kicked.

use std::ops::ControlFlow;

use wingbeat_phoenix::{Message, Outgoing, Topic};
use wingbeat_transport as transport;

use super::joining::CRASHED;
use super::open_socket::OpenSocket;
use super::slots::{ActiveJoin, JoinRef, SlotStage};
use crate::callback::discard;
use crate::channel::{AnyRawChannel, Info, RawChannelPanic, RawJoin};
use crate::delivery::{BrokerSubscription, Member, MemberId};
use crate::reason::Reason;
use crate::socket::{JoinRaw, story};
use crate::worker::Deliveries;

impl OpenSocket<'_> {
    pub(super) fn join_raw(
        &mut self,
        topic: Topic,
        at_broker: BrokerSubscription,
        join: JoinRaw,
        message: &Message<'_>,
        cx: &mut transport::Context<'_>,
    ) {
        let instance = self.new_instance();
        let interest = self.add_interest(&topic);
        let request = RawJoin { topic: topic.clone(), instance, has_read_socket: false.into() };
        match join(self.socket, request, message, &mut |outgoing| self.send(outgoing, cx)) {
            Ok(Some(raw)) => {
                let id = MemberId { connection: self.client.connection.id(), instance };
                let deliveries = Deliveries::of(cx.turn());
                // A raw channel neither intercepts broadcasts nor hides any from its client, hence the empty lists.
                let lane = deliveries.lane(&[], &[], self.client.mounted.routes.slow(&topic));
                let member = Member { id, serializer: self.client.serializer, lane };
                let member_index = Some(deliveries.add_member(&topic, member, interest));
                // The subscription at the broker now lasts until the channel leaves the topic.
                at_broker.keep();
                let join_ref = JoinRef::new(&message.join_ref, &message.message_ref);
                self.pubsub().memory().keep(self.join_bytes(&topic, &join_ref));
                story::joined(self.client, &topic);
                self.slots.push(topic, SlotStage::Raw(ActiveJoin { join_ref, instance, member_index }, raw));
            }
            Ok(None) => story::refused_join(self.client, Some(&topic), "refused"),
            Err(RawChannelPanic) => self.refuse(&message.join_ref, message, CRASHED, cx),
        }
    }

    pub(super) fn deliver_raw(
        &mut self,
        index: usize,
        join: ActiveJoin,
        mut raw: Box<dyn AnyRawChannel>,
        message: &Message<'_>,
        cx: &mut transport::Context<'_>,
    ) {
        let outcome = raw.handle_message(message, &mut |outgoing| self.send(outgoing, cx));
        self.settle_raw(index, join, raw, outcome, cx);
    }

    pub(super) fn inform_raw(
        &mut self,
        index: usize,
        join: ActiveJoin,
        mut raw: Box<dyn AnyRawChannel>,
        info: Info,
        cx: &mut transport::Context<'_>,
    ) {
        let outcome = raw.handle_info(info, &mut |outgoing| self.send(outgoing, cx));
        self.settle_raw(index, join, raw, outcome, cx);
    }

    /// Carries out the result of a raw channel's callback: puts the channel back into its slot, or ends it.
    fn settle_raw(
        &mut self,
        index: usize,
        join: ActiveJoin,
        raw: Box<dyn AnyRawChannel>,
        outcome: Result<ControlFlow<()>, RawChannelPanic>,
        cx: &mut transport::Context<'_>,
    ) {
        if let Ok(ControlFlow::Continue(())) = outcome {
            self.slots[index].stage = SlotStage::Raw(join, raw);
            return;
        }
        let reason = if outcome.is_ok() { &Reason::Normal } else { &Reason::Crashed };
        self.unsubscribe(index, &join, reason, cx);
        discard(raw);
        match outcome {
            Err(RawChannelPanic) => self.remove_with_error(index, &join.join_ref, Reason::Crashed.error(), cx),
            Ok(_) => {
                self.slots.remove(index);
            }
        }
    }

    /// Gives a raw channel the renewed socket. Its `join` cannot be repeated unnoticed, because it sends its own reply. So
    /// if the channel depends on the old socket, the client has to rejoin.
    pub(super) fn renew_raw(
        &mut self,
        index: usize,
        join: ActiveJoin,
        mut raw: Box<dyn AnyRawChannel>,
        cx: &mut transport::Context<'_>,
    ) {
        if raw.replace_socket(self.socket) {
            self.slots[index].stage = SlotStage::Raw(join, raw);
            return;
        }
        self.unsubscribe(index, &join, &Reason::Expired, cx);
        raw.handle_end(Reason::Expired, &mut |outgoing| self.send(outgoing, cx));
        self.remove_with_error(index, &join.join_ref, Reason::Expired.error(), cx);
    }

    pub(super) fn kick_raw(
        &mut self,
        index: usize,
        join: &ActiveJoin,
        raw: Box<dyn AnyRawChannel>,
        cx: &mut transport::Context<'_>,
    ) {
        self.unsubscribe(index, join, &Reason::Kicked, cx);
        let slot = self.slots.remove(index);
        self.send(&Outgoing::Close { join_ref: join.join_ref.given(), topic: &slot.topic }, cx);
        raw.handle_end(Reason::Kicked, &mut |outgoing| self.send(outgoing, cx));
    }
}
