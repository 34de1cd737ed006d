//! A second join of a topic in which the client has a channel. The old channel terminates first, and the client gets
//! its `phx_close` after the reply to the new join.

use wingbeat_phoenix::Message;
use wingbeat_transport as transport;

use super::backpressure::claim_for_task;
use super::mailbox::Mailbox;
use super::open_socket::OpenSocket;
use super::slots::{ActiveJoin, SlotStage, TaskActivity};
use crate::callback::poll_once;
use crate::channel::Actor;
use crate::reason::Reason;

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
        tracing::debug!(topic = self.slots[index].topic.as_str(), "a client joins anew; the join before ends");
        self.unsubscribe(index, &join, cx);
        let mut terminating = actor.terminate(Reason::Duplicate);
        if poll_once(&mut terminating).is_ready() {
            self.slots.remove(index);
            return self.join(message, Some(join.join_ref), cx);
        }
        let activity = TaskActivity::Replacing { old: join.join_ref, join: message.to_buf() };
        self.wait_for_terminate(index, join.instance, activity, terminating);
    }

    /// Handles a second join while a callback waits. The callback may continue for the grace period. Messages that
    /// waited for the old channel are dropped.
    pub(super) fn rejoin_busy(&mut self, index: usize, message: &Message<'_>, cx: &mut transport::Context<'_>) {
        let SlotStage::Busy(mut busy) = self.slots.take(index) else { return };
        tracing::debug!(topic = self.slots[index].topic.as_str(), "a client joins anew; the join before ends");
        if let TaskActivity::Handling(join, _) = busy.activity {
            self.unsubscribe(index, &join, cx);
            busy.mailbox = Mailbox::default();
            busy.task.cancel(Reason::Duplicate, claim_for_task(busy.callback_bytes, cx));
            busy.activity = TaskActivity::Replacing { old: join.join_ref, join: message.to_buf() };
        }
        self.slots[index].stage = SlotStage::Busy(busy);
    }
}
