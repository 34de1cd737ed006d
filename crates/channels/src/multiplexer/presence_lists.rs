//! Sends a new presence list to a slow client that has skipped diffs; see `delivery/stale_lists.rs`. No callback of the
//! channel is involved, so a busy channel does not delay the list.

use wingbeat_phoenix::Outgoing;
use wingbeat_transport as transport;
use wingbeat_transport::hooks::OwnTask;

use super::open_socket::OpenSocket;
use crate::channel::ChannelCommand;
use crate::delivery::{ListSize, Member, MemberId};
use crate::presence::{PRESENCE_DIFF, PRESENCE_STATE, Presences};
use crate::worker::{Deliveries, post};

impl OpenSocket<'_> {
    /// Records the size of the list that the channel with the number `instance` has sent to the client.
    pub(super) fn note_list(&self, instance: u32, size: ListSize, cx: &mut transport::Context<'_>) {
        let Some(index) = self.slots.find_instance(instance) else { return };
        let slot = &self.slots[index];
        if let Some(member_index) = slot.join().and_then(|join| join.member_index) {
            Deliveries::of(cx.turn()).note_list(&slot.topic, member_index, size);
        }
    }

    /// Starts to build the client's next list, if one is stale and the client has caught up.
    pub(super) fn request_list(&self, cx: &mut transport::Context<'_>) {
        let deliveries = Deliveries::of(cx.turn());
        let Some((member, topic)) = deliveries.stale_lists().next(cx.id()) else { return };
        if !cx.admit_snapshot() {
            return;
        }
        deliveries.stale_lists().begin_holding(member);
        let service = self.client.mounted.endpoint.presence_service().clone();
        let connection = self.client.connection.clone();
        tokio::spawn(OwnTask::new(async move {
            let presences = service.paced_list(&topic).await;
            post::report(&connection, ChannelCommand::ReplaceList(member.instance, presences));
        }));
    }

    /// Sends the new list of the channel with the number `instance`, and the diffs that were held for it.
    pub(super) fn replace_list(&self, instance: u32, presences: &Presences, cx: &mut transport::Context<'_>) {
        let deliveries = Deliveries::of(cx.turn());
        let stale_lists = deliveries.stale_lists();
        if let Some(member) = self.send_list(instance, presences, cx) {
            while let Some(diff) = stale_lists.take_held(&member, cx.turn()) {
                if let Some(message) = diff.encoded(member.serializer)
                    && cx.send_encoded(message).is_ok()
                {
                    self.client.tally().deliveries.add(1);
                }
            }
        } else {
            stale_lists.forget(MemberId { connection: cx.id(), instance });
        }
        self.request_list(cx);
    }

    /// Returns the member that got the list. Sends nothing if the channel is ending, or if its client was kicked.
    fn send_list(&self, instance: u32, presences: &Presences, cx: &mut transport::Context<'_>) -> Option<Member> {
        let deliveries = Deliveries::of(cx.turn());
        let slot = &self.slots[self.slots.find_instance(instance)?];
        let join = slot.join()?;
        let member_index = join.member_index?;
        let payload = presences.payload();
        deliveries.note_list(&slot.topic, member_index, ListSize::new(payload.borrow().len()));
        let member = deliveries.member(&slot.topic, member_index)?;
        if !deliveries.hears(&member, PRESENCE_DIFF) {
            return None;
        }

        let join_ref = join.join_ref.stamp().as_ref();
        let push = Outgoing::Push { join_ref, topic: slot.topic.as_str(), event: PRESENCE_STATE, payload };
        if let Some((prefix, rest)) = presences.pushes().encode(self.client.serializer, self.client.serializer(), &push)
        {
            // If this fails, the connection is closing, which ends the channel.
            let _ = cx.send_with_prefix(&prefix, &rest);
        } else {
            self.send(&push, cx);
        }
        Some(member)
    }
}
