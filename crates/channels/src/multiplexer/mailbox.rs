//! The messages and notifications that wait for a channel while its callback waits, in the order in which they arrived.
//!
//! This file has the limits for notifications. The client's messages are limited by the application's options, if it
//! sets any, and otherwise by the module `backpressure`. One leave, and the channel's own alarms, have space even in a
//! full mailbox.
//!
//! A push for a room on another node can be *forwarded* to that node before it is due. It then stays in the mailbox, so
//! that its reply is still sent in order.
//!
//! A stored message has no topic of its own. This file never needs the topic, so it reads with `to_message("")`.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use wingbeat_phoenix::{Message, MessageBuf, Ref, events};

use crate::channel::{FiredAlarm, ForwardedOutcome, QueuedWork};
use crate::delivery::{Broadcast, Intercepted};
use crate::info::Info;
use crate::socket::MountOptions;

/// How many infos and broadcasts may wait for one channel. One more ends the channel. Alarms do not count, because the
/// channel has set them and must get them.
const MAX_INFOS: usize = 16_384;

/// How many bytes the payloads of the intercepted and subscribed broadcasts in one mailbox may take. More end the
/// channel, but a single broadcast may have any size.
const MAX_BROADCAST_BYTES: usize = 16 << 20;

/// The largest leave that may enter a full mailbox. One leave is always let in: if it were refused, the client would
/// still believe that it has left. A larger leave gets no such exception, because a leave needs no payload.
const MAX_LEAVE_BYTES: usize = 4096;

/// An input for a channel that is not a message from its client.
pub(super) enum Notification {
    /// A message from the application.
    Info(Info),
    /// An alarm that the channel has set.
    Alarm(FiredAlarm),
    /// A broadcast that the channel intercepts.
    Broadcast(Arc<Intercepted>),
    /// The channel must end: its room has ended or has removed the member, the client has missed a change of the
    /// room, or the mailbox has overflowed.
    End(&'static crate::reason::Reason),
    /// The client has renewed the credentials of its socket, and the application's `reauth` has accepted them.
    Renewal,
}

/// A message or a notification that waits in a mailbox.
pub(super) enum MailboxItem {
    Message(MessageBuf),
    /// A notification, with the instance number of the join whose channel must get it.
    Notification(u32, Notification),
}

impl Notification {
    fn broadcast_bytes(&self) -> usize {
        match self {
            Self::Broadcast(intercepted) => intercepted.payload().borrow().len(),
            Self::Info(info) => match info.downcast_ref::<Broadcast>() {
                Some(broadcast) => broadcast.payload().borrow().len(),
                None => 0,
            },
            Self::Alarm(_) | Self::End(_) | Self::Renewal => 0,
        }
    }
}

/// The waiting items, oldest first. An empty mailbox allocates nothing.
#[derive(Default)]
pub(super) struct Mailbox {
    items: VecDeque<MailboxItem>,
    /// The number of messages, and their size in bytes.
    messages: usize,
    bytes: usize,
    /// How many of the messages are `phx_leave`.
    leaves: usize,
    /// Since when the oldest `phx_leave` has waited. If it waits longer than `shutdown_grace`, the callback counts as
    /// hanging, and a new join replaces the channel.
    left_at: Option<Instant>,
    /// The number of infos and broadcasts, and the size of the broadcasts in bytes.
    infos: usize,
    broadcast_bytes: usize,
    forwarded: Option<Box<ForwardedPushes>>,
}

/// The first items of a mailbox, which the module `forwarding` has passed on before they were due.
#[derive(Default)]
struct ForwardedPushes {
    /// The outcome of each of these items.
    outcomes: VecDeque<ForwardedOutcome>,
    /// Whether the item after them cannot be forwarded, so that it is not parsed again and again.
    is_blocked: bool,
}

impl Mailbox {
    /// Adds a message if there is space for it.
    pub(super) fn push_message(&mut self, message: &Message<'_>, options: &MountOptions) -> bool {
        let bytes = self.bytes + message.len();
        let is_first_leave = message.event.as_str() == Some(events::LEAVE) && self.leaves == 0;
        let has_space = self.messages < options.max_mailbox_messages && bytes <= options.max_mailbox_bytes;
        let may_exceed_limits = is_first_leave && message.len() <= MAX_LEAVE_BYTES;
        if !has_space && !may_exceed_limits {
            return false;
        }

        if is_first_leave {
            self.left_at = Some(Instant::now());
        }
        self.put(MailboxItem::Message(message.to_buf()));
        true
    }

    /// Whether the mailbox has a leave that has waited for less than `grace`, and also other messages of the client.
    pub(super) fn is_leaving_within(&self, grace: Duration) -> bool {
        self.leaves > 0 && self.messages > self.leaves && self.left_at.is_some_and(|at| at.elapsed() < grace)
    }

    /// Sets the waiting time of a queued `phx_leave` back to zero, see [`is_leaving_within`](Self::is_leaving_within).
    pub(super) fn restart_leave(&mut self) {
        self.left_at = (self.leaves > 0).then(Instant::now);
    }

    /// Whether a queued item will end the channel with the number `instance`: a leave whose `join_ref` passes
    /// `is_current`, or a [`Notification::End`]. The search begins at the back, because usually few items follow such
    /// an item.
    pub(super) fn has_end(&self, instance: u32, is_current: impl Fn(&Ref<'_>) -> bool) -> bool {
        self.items.iter().rev().any(|item| match item {
            MailboxItem::Message(message) => {
                self.leaves > 0 && has_event(message, events::LEAVE) && is_current(&message.to_message("").join_ref)
            }
            MailboxItem::Notification(to, notification) => {
                *to == instance && matches!(notification, Notification::End(_))
            }
        })
    }

    /// Adds a notification if there is space for it. An alarm, an end or a renewal always has space.
    pub(super) fn push_notification(&mut self, instance: u32, notification: Notification) -> bool {
        use Notification::{Alarm, End, Renewal};
        // Several renewals or ends in a row become one. They count towards no limit, and could otherwise pile up.
        if let Some(MailboxItem::Notification(to, last)) = self.items.back()
            && *to == instance
            && matches!((last, &notification), (Renewal, Renewal) | (End(_), End(_)))
        {
            return true;
        }
        let bytes = notification.broadcast_bytes();
        let has_space_for_bytes =
            bytes == 0 || self.broadcast_bytes == 0 || self.broadcast_bytes + bytes <= MAX_BROADCAST_BYTES;
        let is_unlimited = matches!(notification, Alarm(_) | End(_) | Renewal);
        let has_space = is_unlimited || (self.infos < MAX_INFOS && has_space_for_bytes);
        if has_space {
            self.put(MailboxItem::Notification(instance, notification));
        }
        has_space
    }

    /// Removes and returns all `phx_join` messages. The other items stay, in their order.
    pub(super) fn take_joins(&mut self) -> Vec<MessageBuf> {
        let mut joins = Vec::new();
        // Rotate the queue once, so that `pop` and `put` keep the counters right.
        for _ in 0..self.items.len() {
            match self.pop() {
                Some(MailboxItem::Message(message)) if has_event(&message, events::JOIN) => joins.push(message),
                Some(item) => self.put(item),
                None => {}
            }
        }
        joins
    }

    /// Empties the mailbox, and returns the work that the channel `instance` may still do: its infos, and the client's
    /// events whose `join_ref` is current. All items from the client's next join or leave on are dropped.
    pub(super) fn take_work(&mut self, instance: u32, is_current: impl Fn(&Ref<'_>) -> bool) -> VecDeque<QueuedWork> {
        let mut work = VecDeque::new();
        while let Some(forwarded) = self.pop_forwarded() {
            work.push_back(QueuedWork::Forwarded(Box::new(forwarded)));
        }
        for item in std::mem::take(self).items {
            match item {
                MailboxItem::Message(message) if has_event(&message, events::JOIN) => break,
                MailboxItem::Message(message) if !is_current(&message.to_message("").join_ref) => {}
                MailboxItem::Message(message) if has_event(&message, events::LEAVE) => break,
                MailboxItem::Message(message) => work.push_back(QueuedWork::Event(message)),
                MailboxItem::Notification(to, Notification::Info(info)) if to == instance => {
                    work.push_back(QueuedWork::Info(info));
                }
                MailboxItem::Notification(..) => {}
            }
        }
        work
    }

    /// The message that follows the forwarded pushes, unless it is known that it cannot be forwarded.
    pub(super) fn next_to_forward(&self) -> Option<&MessageBuf> {
        let index = match &self.forwarded {
            Some(forwarded) if forwarded.is_blocked => return None,
            Some(forwarded) => forwarded.outcomes.len(),
            None => 0,
        };
        match self.items.get(index)? {
            MailboxItem::Message(message) => Some(message),
            MailboxItem::Notification(..) => None,
        }
    }

    /// Records that the message of [`next_to_forward`](Self::next_to_forward) was forwarded.
    pub(super) fn note_forwarded(&mut self, outcome: ForwardedOutcome) {
        self.forwarded.get_or_insert_default().outcomes.push_back(outcome);
    }

    /// Records that the message of [`next_to_forward`](Self::next_to_forward) must wait until it is due.
    pub(super) fn note_not_forwardable(&mut self) {
        self.forwarded.get_or_insert_default().is_blocked = true;
    }

    /// Removes the first item if it was forwarded, and returns it with its outcome. Call [`pop`](Self::pop) only after
    /// this has returned `None`.
    #[inline]
    pub(super) fn pop_forwarded(&mut self) -> Option<(MessageBuf, ForwardedOutcome)> {
        let Some(outcome) = self.forwarded.as_mut()?.outcomes.pop_front() else {
            self.forwarded = None;
            return None;
        };
        let Some(MailboxItem::Message(message)) = self.pop() else { unreachable!("only messages are forwarded") };
        Some((message, outcome))
    }

    /// Drops the forwarded pushes, which withdraws those that have not begun. They get no reply.
    pub(super) fn drop_forwarded(&mut self) {
        while self.pop_forwarded().is_some() {}
    }

    /// Adds an item without checking the limits.
    fn put(&mut self, item: MailboxItem) {
        match &item {
            MailboxItem::Message(message) => {
                let message = message.to_message("");
                self.messages += 1;
                self.bytes += message.len();
                if message.event.as_str() == Some(events::LEAVE) {
                    self.leaves += 1;
                }
            }
            MailboxItem::Notification(_, Notification::Alarm(_) | Notification::End(_) | Notification::Renewal) => {}
            MailboxItem::Notification(_, notification) => {
                self.infos += 1;
                self.broadcast_bytes += notification.broadcast_bytes();
            }
        }
        self.items.push_back(item);
    }

    pub(super) fn pop(&mut self) -> Option<MailboxItem> {
        let item = self.items.pop_front()?;
        // Release unused capacity, because no memory limit counts it.
        if self.items.capacity() > 4 * self.items.len().max(8) {
            self.items.shrink_to(2 * self.items.len());
        }
        match &item {
            MailboxItem::Message(message) => {
                let message = message.to_message("");
                self.messages -= 1;
                self.bytes -= message.len();
                if message.event.as_str() == Some(events::LEAVE) {
                    self.leaves -= 1;
                    // The channel has reached a queued leave, so its callbacks do not hang. The waiting time of the
                    // next leave therefore starts at zero.
                    self.restart_leave();
                }
            }
            MailboxItem::Notification(_, Notification::Alarm(_) | Notification::End(_) | Notification::Renewal) => {}
            MailboxItem::Notification(_, notification) => {
                self.infos -= 1;
                self.broadcast_bytes -= notification.broadcast_bytes();
            }
        }
        Some(item)
    }

    /// Adds the items of `earlier` before those in this mailbox.
    pub(super) fn prepend(&mut self, mut earlier: Self) {
        debug_assert!(self.forwarded.is_none(), "forwarded pushes must be the first items");
        earlier.items.append(&mut self.items);
        earlier.messages += self.messages;
        earlier.bytes += self.bytes;
        if earlier.leaves == 0 {
            earlier.left_at = self.left_at;
        }
        earlier.leaves += self.leaves;
        earlier.infos += self.infos;
        earlier.broadcast_bytes += self.broadcast_bytes;
        *self = earlier;
    }

    /// The size of the client's messages, in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The number of the client's messages.
    pub(super) fn messages(&self) -> usize {
        self.messages
    }

    /// Whether the handling of this mailbox may pause until a slow client has read its output. It may if the mailbox
    /// has messages of the client, and its infos and broadcasts are below half of their limits. A longer pause could
    /// overflow the mailbox and end the channel, although the output may still have space.
    pub(super) fn may_wait_for_output(&self) -> bool {
        self.messages > 0 && self.infos < MAX_INFOS / 2 && self.broadcast_bytes < MAX_BROADCAST_BYTES / 2
    }

    pub(super) fn is_empty(&self) -> bool {
        self.items.is_empty()
    }
}

fn has_event(message: &MessageBuf, event: &str) -> bool {
    message.to_message("").event.as_str() == Some(event)
}

#[cfg(test)]
mod tests {
    use wingbeat_phoenix::{Payload, Serializer, V2Json};

    use super::*;

    #[test]
    fn an_alarm_has_space_when_infos_have_none() {
        let mut mailbox = Mailbox::default();
        let push = |mailbox: &mut Mailbox, n| mailbox.push_notification(n, Notification::Info(Info::new(n)));
        while push(&mut mailbox, 1) {}
        let alarm = FiredAlarm::Expiry(std::sync::Weak::new());
        assert!(mailbox.push_notification(1, Notification::Alarm(alarm)));
        assert_eq!(mailbox.infos, MAX_INFOS);
        assert!(matches!(mailbox.pop(), Some(MailboxItem::Notification(_, Notification::Info(_)))));
        assert!(push(&mut mailbox, 2) && !push(&mut mailbox, 3));
        let mut later = Mailbox::default();
        later.prepend(mailbox);
        let items: Vec<_> = std::iter::from_fn(|| later.pop()).collect();
        assert_eq!((items.len(), later.infos), (MAX_INFOS + 1, 0));
        let last = &items[MAX_INFOS - 1..];
        assert!(matches!(
            last,
            [MailboxItem::Notification(_, Notification::Alarm(_)), MailboxItem::Notification(2, Notification::Info(_))]
        ));
    }

    #[test]
    fn ch_a12_broadcasts_that_wait_have_a_budget_of_bytes() {
        let mut mailbox = Mailbox::default();
        let push = |mailbox: &mut Mailbox, bytes: usize| {
            let payload = Payload::Binary(vec![0; bytes].into());
            mailbox.push_notification(1, Notification::Broadcast(Arc::new(Intercepted::of(payload))))
        };
        assert!(push(&mut mailbox, MAX_BROADCAST_BYTES + 1), "a single one");
        assert!(!push(&mut mailbox, 1) && !push(&mut mailbox, 1));
        assert!(mailbox.push_notification(1, Notification::Info(Info::new(()))));
        let subscribed = Broadcast::new(Arc::default(), "t".into(), "e", Payload::empty(), None);
        assert!(!mailbox.push_notification(1, Notification::Info(Info::new(subscribed))));
        while mailbox.pop().is_some() {}
        assert_eq!((mailbox.infos, mailbox.broadcast_bytes), (0, 0));
        let half = MAX_BROADCAST_BYTES / 2;
        assert!(push(&mut mailbox, half) && push(&mut mailbox, half) && !push(&mut mailbox, 1));
    }

    #[test]
    fn a_mailbox_that_was_long_gives_its_memory_back() {
        let mut mailbox = Mailbox::default();
        while mailbox.push_notification(1, Notification::Info(Info::new(()))) {}
        (100..MAX_INFOS).for_each(|_| drop(mailbox.pop()));
        assert!(mailbox.items.len() == 100 && mailbox.items.capacity() <= 400, "{}", mailbox.items.capacity());
    }

    #[test]
    fn a_leave_has_a_place_of_its_own() {
        let mut mailbox = Mailbox::default();
        let options = MountOptions::default().with_max_mailbox_messages(2);
        let push = |event: &str, payload: &str, mailbox: &mut Mailbox| {
            let text = format!(r#"["1","2","t","{event}",{payload}]"#);
            mailbox.push_message(&V2Json.decode_text(&text, &mut Vec::new()).unwrap(), &options)
        };
        assert!(push("e", "{}", &mut mailbox) && push("e", "{}", &mut mailbox) && !push("e", "{}", &mut mailbox));
        let long = format!("[{}0]", "0,".repeat(MAX_LEAVE_BYTES / 2));
        assert!(!push("phx_leave", &long, &mut mailbox), "too long to be given a place");
        assert!(push("phx_leave", "{}", &mut mailbox) && !push("phx_leave", "{}", &mut mailbox));
        while mailbox.pop().is_some() {}
        assert_eq!((mailbox.messages, mailbox.bytes, mailbox.leaves), (0, 0, 0));
    }
}
