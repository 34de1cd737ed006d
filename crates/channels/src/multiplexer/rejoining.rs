//! A second join of a topic in which the client has a channel. The old channel terminates first, and the client gets
//! its `phx_close` after the reply to the new join.
//!
//! Wingbeat's clients repeat a join when one more part of a page wants the topic. The other parts must miss nothing, so
//! such a client stays a member of the topic until the new join has its reply, and then gets `phx_handover`.

use wingbeat_phoenix::{Message, Outgoing, Payload, Topic, events};
use wingbeat_transport as transport;

use super::mailbox::Mailbox;
use super::open_socket::OpenSocket;
use super::slots::{ActiveJoin, Joining, SlotStage, TaskActivity};
use crate::callback::poll_once;
use crate::channel::{CallbackEnd, Outcome};
use crate::delivery::MemberId;
use crate::reason::Reason;
use crate::telemetry::logged_id;
use crate::worker::Deliveries;

impl OpenSocket<'_> {
    /// Handles a second join of the same topic while no callback waits: the old channel terminates first.
    pub(super) fn rejoin_idle(&mut self, index: usize, message: &Message<'_>, cx: &mut transport::Context<'_>) {
        let (mut join, actor) = self.slots.take_idle(index);
        self.log_rejoin(index);
        if self.client.catches_up && actor.has_only_direct_broadcasts() && !actor.has_expired() {
            self.note_channel_end(index, &join, &Reason::Duplicate);
        } else {
            self.unsubscribe(index, &join, &Reason::Duplicate, cx);
            join.member_index = None;
        }
        let mut terminating = actor.terminate(Reason::Duplicate);
        if poll_once(&mut terminating).is_ready() {
            let topic = self.slots.remove(index).topic;
            return self.replace_join(&topic, message, join, cx);
        }
        let instance = join.instance;
        let activity = TaskActivity::Replacing { old: join, join: message.to_buf(), reply_to: None };
        self.wait_for_terminate(index, instance, activity, terminating);
    }

    /// Handles a second join while a callback waits. The callback may continue for the grace period. Messages that
    /// waited for the old channel are dropped. As in Phoenix, so is the callback's reply, unless the client has left
    /// before it joined again.
    pub(super) fn rejoin_busy(&mut self, index: usize, message: &Message<'_>, cx: &mut transport::Context<'_>) {
        let SlotStage::Busy(mut busy) = self.slots.take(index) else { return };
        self.log_rejoin(index);
        // The leave has not been handled yet: it waits in the mailbox.
        let has_left = busy.has_end();
        if let TaskActivity::Handling(mut join, message_ref) = busy.activity {
            self.unsubscribe(index, &join, &Reason::Duplicate, cx);
            join.member_index = None;
            busy.mailbox = Mailbox::default();
            let work = self.charge_for_task(busy.callback_bytes, cx);
            let reply_to = if has_left { message_ref } else { None };
            // If the reply is needed, the task must return the callback's result, and `settle_end` runs `terminate`.
            // Otherwise the task runs `terminate` itself.
            if reply_to.is_some() {
                busy.task.limit_to_grace(work);
            } else {
                busy.task.cancel(Reason::Duplicate, work);
            }
            busy.activity = TaskActivity::Replacing { old: join, join: message.to_buf(), reply_to };
        }
        self.slots[index].stage = SlotStage::Busy(busy);
    }

    /// Call this just before the reply to an accepted join. Ends the membership of the join that it replaces, and tells
    /// the client if that membership has brought it every broadcast until now. A room's snapshot replaces the client's
    /// state, so a client that enters a room is not told.
    pub(super) fn hand_over(&self, topic: &Topic, joining: &mut Joining, cx: &mut transport::Context<'_>) {
        let Some(old) = &mut joining.replaces else { return };
        let member = MemberId { connection: self.client.connection.id(), instance: joining.instance };
        if self.has_missed_nothing(topic, old, cx) && !Deliveries::of(cx.turn()).is_entering_room(topic, member) {
            let join_ref = old.join_ref.stamp().as_ref();
            self.send(&Outgoing::Push { join_ref, topic, event: events::HANDOVER, payload: &Payload::empty() }, cx);
        }
        self.end_membership(topic, old, cx);
    }

    /// Removes a replaced channel from the members of its topic, if it is still one.
    pub(super) fn end_membership(&self, topic: &Topic, old: &mut ActiveJoin, cx: &mut transport::Context<'_>) {
        self.leave_topic(topic, old, cx);
        old.member_index = None;
    }

    /// Ends the earlier join that a new join has replaced, if there is one, and sends its `phx_close`.
    pub(super) fn close_replaced(&self, topic: &Topic, replaces: Option<ActiveJoin>, cx: &mut transport::Context<'_>) {
        if let Some(old) = replaces {
            self.leave_topic(topic, &old, cx);
            self.send(&Outgoing::Close { join_ref: old.join_ref.given(), topic }, cx);
        }
    }

    fn log_rejoin(&self, index: usize) {
        tracing::debug!(
            topic = self.slots[index].topic.as_str(),
            socket_id = self.client.id.as_deref().map(logged_id),
            "a client joins anew; the join before ends"
        );
    }

    /// Sends the reply of the last callback of a channel that a second join replaces, if the client must get it.
    pub(super) fn reply_before_rejoin(
        &self,
        topic: &str,
        activity: &TaskActivity,
        done: &CallbackEnd,
        cx: &mut transport::Context<'_>,
    ) {
        if let TaskActivity::Replacing { old, reply_to: Some(message_ref), .. } = activity
            && let CallbackEnd::Handled(actor, Outcome::Reply(reply) | Outcome::Stop(_, Some(reply))) = done
            && !actor.has_expired()
            && self.lost_right(Some(topic)).is_none()
        {
            let reply = Outgoing::Reply {
                join_ref: old.join_ref.stamp().as_ref(),
                message_ref: message_ref.as_ref(),
                topic: &topic.into(),
                status: &reply.status,
                payload: reply.payload.as_ref(),
            };
            self.send(&reply, cx);
        }
    }
}
