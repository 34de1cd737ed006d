//! A second join of a topic in which the client has a channel. The old channel terminates first, and the client gets
//! its `phx_close` after the reply to the new join.

use wingbeat_phoenix::{Message, Outgoing};
use wingbeat_transport as transport;

use super::mailbox::Mailbox;
use super::open_socket::OpenSocket;
use super::slots::{ActiveJoin, SlotStage, TaskActivity};
use crate::callback::poll_once;
use crate::channel::{Actor, CallbackEnd, Outcome};
use crate::reason::Reason;
use crate::telemetry::logged_id;

impl OpenSocket<'_> {
    /// Handles a second join of the same topic while no callback waits: the old channel terminates first.
    pub(super) fn rejoin_idle(
        &mut self,
        index: usize,
        join: ActiveJoin,
        actor: Box<dyn Actor>,
        message: &Message<'_>,
        cx: &mut transport::Context<'_>,
    ) {
        self.log_rejoin(index);
        self.unsubscribe(index, &join, &Reason::Duplicate, cx);
        let mut terminating = actor.terminate(Reason::Duplicate);
        if poll_once(&mut terminating).is_ready() {
            self.slots.remove(index);
            return self.join(message, Some(join.join_ref), cx);
        }
        let activity = TaskActivity::Replacing { old: join.join_ref, join: message.to_buf(), reply_to: None };
        self.wait_for_terminate(index, join.instance, activity, terminating);
    }

    /// Handles a second join while a callback waits. The callback may continue for the grace period. Messages that
    /// waited for the old channel are dropped. As in Phoenix, so is the callback's reply, unless the client has left
    /// before it joined again.
    pub(super) fn rejoin_busy(&mut self, index: usize, message: &Message<'_>, cx: &mut transport::Context<'_>) {
        let SlotStage::Busy(mut busy) = self.slots.take(index) else { return };
        self.log_rejoin(index);
        // The leave has not been handled yet: it waits in the mailbox.
        let has_left = busy.has_end();
        if let TaskActivity::Handling(join, message_ref) = busy.activity {
            self.unsubscribe(index, &join, &Reason::Duplicate, cx);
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
            busy.activity = TaskActivity::Replacing { old: join.join_ref, join: message.to_buf(), reply_to };
        }
        self.slots[index].stage = SlotStage::Busy(busy);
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
                join_ref: old.stamp().as_ref(),
                message_ref: message_ref.as_ref(),
                topic: &topic.into(),
                status: &reply.status,
                payload: reply.payload.as_ref(),
            };
            self.send(&reply, cx);
        }
    }
}
