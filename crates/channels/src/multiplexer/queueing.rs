//! Keeps a client's messages in the mailbox of their topic while its callback waits, and handles them afterwards.

use std::time::Duration;

use wingbeat_phoenix::{Message, PayloadCheck, Topic, events};
use wingbeat_transport as transport;

use super::mailbox::{Mailbox, MailboxItem};
use super::open_socket::OpenSocket;
use super::slots::{SlotStage, TaskActivity};

impl OpenSocket<'_> {
    /// Puts a message into the mailbox of a topic whose callback waits.
    ///
    /// A second join does not wait: it replaces the channel, and the mailbox is dropped. But if the mailbox has a
    /// recent leave and other messages, the join waits, so that the pushes before the leave are not lost. If the
    /// callback hangs, the client repeats its join after a timeout, and that join replaces the channel.
    pub(super) fn queue_message(&mut self, index: usize, message: &Message<'_>, cx: &mut transport::Context<'_>) {
        let has_space = self.has_space_for(message);
        let options = &self.client.mounted.options;
        let SlotStage::Busy(busy) = &mut self.slots[index].stage else { return };
        let is_rejoin =
            message.event.as_str() == Some(events::JOIN) && matches!(busy.activity, TaskActivity::Handling(..));
        // A new join waits behind a queued leave only for `shutdown_grace`, because the running callback may hang. That
        // limit does not apply while the channel only waits for its client to read.
        let grace = if busy.task.output_wait.is_some() { Duration::MAX } else { options.shutdown_grace };
        let may_wait = !is_rejoin || busy.mailbox.is_leaving_within(grace);
        if may_wait && has_space && busy.mailbox.push_message(message, options) {
            if message.event.as_str() == Some(events::LEAVE)
                && busy.activity.join_ref().is_none_or(|join_ref| join_ref.accepts(&message.join_ref))
            {
                self.end_questions_early(index);
            }
            self.forward_pushes(index);
            self.apply_backpressure(cx);
        } else if is_rejoin {
            self.rejoin_busy(index, message, cx);
        } else {
            self.refuse_as_busy(message, cx);
        }
    }

    /// Call this when a leave or a `Notification::End` has entered a channel's mailbox. Fails the channel's open
    /// questions: the client will not answer them, so the running callback must not wait for an answer.
    pub(super) fn end_questions_early(&mut self, index: usize) {
        let SlotStage::Busy(busy) = &self.slots[index].stage else { return };
        self.end_questions(busy.instance);
    }

    /// Refuses a message beyond a limit that the application has set for waiting messages.
    pub(super) fn refuse_as_busy(&self, message: &Message<'_>, cx: &mut transport::Context<'_>) {
        self.client.note_limit("mailbox", message.topic.as_str());
        self.refuse(&message.join_ref, message, "busy", cx);
    }

    /// Whether the message fits into the memory that the application allows for waiting messages of this client, in
    /// mailboxes and in callbacks.
    pub(super) fn has_space_for(&self, message: &Message<'_>) -> bool {
        let max_bytes = self.client.mounted.options.max_waiting_bytes;
        if max_bytes == usize::MAX {
            return true;
        }
        let waiting_bytes = self.slots.waiting_bytes();
        waiting_bytes == 0 || waiting_bytes + message.len() <= max_bytes
    }

    /// Handles the items that have waited in the mailbox of `topic`. If a callback has to wait again, or the client
    /// does not read the replies, the remaining items stay in the mailbox.
    pub(super) fn process_mailbox(&mut self, topic: &Topic, mut mailbox: Mailbox, cx: &mut transport::Context<'_>) {
        while !mailbox.is_empty() {
            if let Some(index) = self.slots.find(topic) {
                if matches!(self.slots[index].stage, SlotStage::Idle(..))
                    && mailbox.may_wait_for_output()
                    && let Some(space) = cx.wait_for_space()
                {
                    self.wait_for_output(index, space, cx);
                }
                if let SlotStage::Busy(busy) = &mut self.slots[index].stage {
                    busy.mailbox.prepend(mailbox);
                    return self.forward_pushes(index);
                }
            }
            if let Some((message, outcome)) = mailbox.pop_forwarded() {
                self.await_forwarded(topic, &message, outcome, cx);
                continue;
            }
            match mailbox.pop() {
                Some(MailboxItem::Message(message)) => {
                    self.handle_checked(&message.to_message(self.socket.unscope(topic)), PayloadCheck::Valid, cx);
                }
                Some(MailboxItem::Notification(instance, notification)) => self.notify(instance, notification, cx),
                None => {}
            }
        }
    }
}
