//! The topics of one client, with one slot for each. There are usually few, so the slots are in a small vector, which
//! is freed when it is empty.
//!
//! Code that [takes](TopicSlots::take) the `SlotStage` out of a slot must put a stage back or remove the slot. A slot
//! that stays vacant ignores all further messages of its topic, joins included.

use std::collections::VecDeque;
use std::ops::{Index, IndexMut};

use wingbeat_phoenix::{MessageBuf, Ref, RefBuf, Topic};

use super::mailbox::Mailbox;
use super::recovery::RecoveryRequest;
use crate::channel::{Actor, CallbackTask, QueuedWork};
use crate::delivery::{BrokerSubscription, Interest, MemberIndex};
use crate::reason::Reason;

/// The memory of a message in a mailbox besides its text, roughly.
const MESSAGE_OVERHEAD_BYTES: usize = 192;

/// The state of one topic of one client.
pub(super) struct TopicSlot {
    pub(super) topic: Topic,
    pub(super) stage: SlotStage,
}

impl TopicSlot {
    /// The number that identifies this topic's channel among all joins of the client; `None` while the stage is
    /// `Vacant`.
    pub(super) fn instance(&self) -> Option<u32> {
        match &self.stage {
            SlotStage::Idle(join, _) => Some(join.instance),
            SlotStage::Busy(busy) => Some(busy.instance),
            SlotStage::Vacant => None,
        }
    }

    /// The join of the channel, if it has joined and is not ending.
    pub(super) fn join(&self) -> Option<&ActiveJoin> {
        match &self.stage {
            SlotStage::Idle(join, _) => Some(join),
            SlotStage::Busy(busy) => match &busy.activity {
                TaskActivity::Handling(join, _) => Some(join),
                TaskActivity::Subscribing(_)
                | TaskActivity::Joining(_)
                | TaskActivity::Ending(_)
                | TaskActivity::Replacing { .. } => None,
            },
            SlotStage::Vacant => None,
        }
    }
}

/// What the channel in one topic of a client is doing.
pub(super) enum SlotStage {
    /// A channel without a running callback.
    Idle(ActiveJoin, Box<dyn Actor>),
    /// A callback waits in a task.
    Busy(Box<Busy>),
    /// A placeholder while the real value is moved out of its `TopicSlot`: while a callback is polled, or just before
    /// the topic is removed.
    Vacant,
}

/// Identifies a channel whose join was accepted, and which is now a member of its topic.
pub(super) struct ActiveJoin {
    pub(super) join_ref: JoinRef,
    pub(super) instance: u32,
    /// The channel's index among the members of its topic on this worker.
    pub(super) member_index: Option<MemberIndex>,
}

/// The ref that identifies a join. If the client sent no `join_ref`, Phoenix uses the join's `ref` instead in the
/// channel's messages. But it uses null when it compares refs, and when it closes the channel (see
/// `conformance/protocols/transcripts/join_ref_forms_v2.json`).
#[derive(Clone)]
pub(super) struct JoinRef {
    stamp: RefBuf,
    was_given: bool,
}

impl JoinRef {
    pub(super) fn new(join_ref: &Ref<'_>, message_ref: &Ref<'_>) -> Self {
        let was_given = !join_ref.is_null();
        let stamp = if was_given { join_ref } else { message_ref };
        Self { stamp: stamp.to_buf(), was_given }
    }

    /// The `join_ref` that the server writes into the channel's messages: the client's `join_ref`, or else the `ref` of
    /// its join.
    pub(super) fn stamp(&self) -> &RefBuf {
        &self.stamp
    }

    /// Whether `join_ref` equals the `join_ref` that the client sent with this join. Always `false` if the client sent
    /// none.
    pub(super) fn is_given(&self, join_ref: &Ref<'_>) -> bool {
        self.was_given && self.stamp.is_same(join_ref)
    }

    /// Whether a message with `join_ref` is meant for this join, and not for an earlier one.
    #[inline]
    pub(super) fn accepts(&self, join_ref: &Ref<'_>) -> bool {
        join_ref.is_null() || self.is_given(join_ref)
    }

    /// The `join_ref` that the client sent, or null.
    pub(super) fn given(&self) -> Ref<'_> {
        if self.was_given { self.stamp.as_ref() } else { Ref::NULL }
    }
}

/// A topic whose callback waits, and the messages that have arrived for it meanwhile.
pub(super) struct Busy {
    pub(super) instance: u32,
    pub(super) activity: TaskActivity,
    pub(super) task: CallbackTask,
    pub(super) mailbox: Mailbox,
    /// The size of the client's message that the callback handles, in bytes.
    pub(super) callback_bytes: usize,
}

impl Busy {
    /// The size of the client's messages that this topic holds in its callback, its mailbox and a waiting join, in
    /// bytes.
    fn message_bytes(&self) -> usize {
        self.callback_bytes + self.mailbox.bytes() + self.activity.bytes()
    }

    /// The memory of the client's messages that this topic holds, in bytes, including the overhead of each message in
    /// the mailbox.
    pub(super) fn memory_bytes(&self) -> usize {
        self.message_bytes() + self.mailbox.messages() * MESSAGE_OVERHEAD_BYTES
    }

    /// The part of `memory_bytes` that was handed over to the task of an ending channel. That task counts these bytes
    /// in the server's limit on unhandled input, so the socket must not count them again.
    pub(super) fn handed_over_bytes(&self) -> usize {
        if matches!(self.activity, TaskActivity::Ending(_) | TaskActivity::Replacing { .. }) {
            self.callback_bytes
        } else {
            0
        }
    }

    /// Whether the mailbox has an item that will end this channel: a leave, or a `Notification::End`.
    pub(super) fn has_end(&self) -> bool {
        let Some(join_ref) = self.activity.join_ref() else { return false };
        self.mailbox.has_end(self.instance, |given| join_ref.accepts(given))
    }

    /// Empties the mailbox, and returns the events and infos for this channel.
    pub(super) fn take_work(&mut self) -> VecDeque<QueuedWork> {
        let Some(join_ref) = self.activity.join_ref() else { return VecDeque::new() };
        self.mailbox.take_work(self.instance, |given| join_ref.accepts(given))
    }
}

/// What the task of a busy topic is doing, with the data that is needed when the task ends.
pub(super) enum TaskActivity {
    /// The task waits until the broker has confirmed the subscription to the topic. Afterwards `join` is called.
    Subscribing(Subscribing),
    /// The task runs the `join` callback. Afterwards the client gets the reply, and `phx_close` for an earlier join
    /// that this join replaces.
    Joining(Joining),
    /// The task runs a callback of the joined channel. If the callback handles a message of the client, the second
    /// field is the ref of that message.
    Handling(ActiveJoin, Option<RefBuf>),
    /// The task finishes the channel's last callback, and then runs `terminate`. Afterwards the slot is removed.
    Ending(EndingChannel),
    /// The task finishes the old channel's last callback, and then runs its `terminate`. Afterwards the new join is
    /// handled. `reply_to` is the ref of the callback's push, if the client gets its reply.
    Replacing { old: ActiveJoin, join: MessageBuf, reply_to: Option<RefBuf> },
}

impl TaskActivity {
    /// The ref of the channel's join, if `join` has been called and the channel is not ending.
    pub(super) fn join_ref(&self) -> Option<&JoinRef> {
        match self {
            Self::Joining(Joining { join_ref, .. }) | Self::Handling(ActiveJoin { join_ref, .. }, _) => Some(join_ref),
            Self::Subscribing(_) | Self::Ending(_) | Self::Replacing { .. } => None,
        }
    }

    /// The join through which the client may be a member of the topic: the channel's own, or one that is being replaced.
    pub(super) fn member(&self) -> Option<&ActiveJoin> {
        match self {
            Self::Handling(join, _) | Self::Replacing { old: join, .. } => Some(join),
            Self::Subscribing(Subscribing { replaces, .. }) | Self::Joining(Joining { replaces, .. }) => {
                replaces.as_ref()
            }
            Self::Ending(_) => None,
        }
    }

    /// The size of a join that waits for the broker or for the end of the old channel, in bytes.
    fn bytes(&self) -> usize {
        match self {
            Self::Subscribing(Subscribing { join, .. }) | Self::Replacing { join, .. } => join.len(),
            Self::Joining(_) | Self::Handling(..) | Self::Ending(_) => 0,
        }
    }
}

/// A channel that is ending.
pub(super) struct EndingChannel {
    pub(super) reason: Reason,
    /// The join for which the client gets `phx_error` once the channel has terminated. `None` if the client already got
    /// an event that ends the channel.
    pub(super) error_to: Option<JoinRef>,
}

/// A join that waits for the broker to confirm the subscription to its topic. Its callback has not been called yet.
pub(super) struct Subscribing {
    pub(super) join: MessageBuf,
    pub(super) replaces: Option<ActiveJoin>,
    pub(super) at_broker: BrokerSubscription,
}

/// A join whose callback has not returned yet.
pub(super) struct Joining {
    pub(super) join_ref: JoinRef,
    pub(super) message_ref: RefBuf,
    pub(super) replaces: Option<ActiveJoin>,
    pub(super) instance: u32,
    /// The client's request for the history of the topic.
    pub(super) history: Option<Box<RecoveryRequest>>,
    pub(super) interest: Interest,
    pub(super) at_broker: BrokerSubscription,
}

/// The memory and the number of one client's messages that are in mailboxes or held by waiting callbacks.
#[derive(Default)]
pub(super) struct WaitingPushes {
    pub(super) memory_bytes: usize,
    /// The part of `memory_bytes` that the tasks of ending channels count in the input budget themselves.
    pub(super) handed_over_bytes: usize,
    pub(super) count: usize,
}

/// The topics of one client.
#[derive(Default)]
pub(super) struct TopicSlots(Vec<TopicSlot>);

impl TopicSlots {
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// The size of all messages in mailboxes and waiting callbacks, in bytes.
    pub(super) fn waiting_bytes(&self) -> usize {
        self.busy().map(Busy::message_bytes).sum()
    }

    pub(super) fn waiting_pushes(&self) -> WaitingPushes {
        let mut waiting = WaitingPushes::default();
        for busy in self.busy() {
            waiting.memory_bytes += busy.memory_bytes();
            waiting.handed_over_bytes += busy.handed_over_bytes();
            // The waiting callback counts as one message.
            waiting.count += 1 + busy.mailbox.messages();
        }
        waiting
    }

    /// Whether no callback is running, so that no message waits.
    pub(super) fn are_idle(&self) -> bool {
        self.busy().next().is_none()
    }

    fn busy(&self) -> impl Iterator<Item = &Busy> {
        self.0.iter().filter_map(|slot| match &slot.stage {
            SlotStage::Busy(busy) => Some(&**busy),
            _ => None,
        })
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &TopicSlot> {
        self.0.iter()
    }

    pub(super) fn find(&self, topic: &str) -> Option<usize> {
        self.0.iter().position(|slot| *slot.topic == *topic)
    }

    /// The index of the slot whose topic the client calls `name`. `unscope` converts a topic to the client's name for
    /// it.
    pub(super) fn find_by(&self, name: &str, unscope: impl Fn(&str) -> &str) -> Option<usize> {
        self.0.iter().position(|slot| unscope(&slot.topic) == name)
    }

    /// The index of the topic whose channel has the number `instance`. Each join of a client has its own number.
    pub(super) fn find_instance(&self, instance: u32) -> Option<usize> {
        self.0.iter().position(|slot| slot.instance() == Some(instance))
    }

    /// Adds a topic. Most clients have one channel, so the vector starts with space for one, and then doubles.
    pub(super) fn push(&mut self, topic: Topic, stage: SlotStage) {
        if self.0.len() == self.0.capacity() {
            self.0.reserve_exact(self.0.len().max(1));
        }
        self.0.push(TopicSlot { topic, stage });
    }

    pub(super) fn remove(&mut self, index: usize) -> TopicSlot {
        let slot = self.0.swap_remove(index);
        if self.0.is_empty() {
            self.0 = Vec::new();
        }
        slot
    }

    /// Moves the state of the topic at `index` out, and leaves `SlotStage::Vacant` in its place. The caller must put a
    /// state back, or remove the topic.
    pub(super) fn take(&mut self, index: usize) -> SlotStage {
        std::mem::replace(&mut self.0[index].stage, SlotStage::Vacant)
    }

    /// Like [`take`](Self::take), for a channel that the caller has found idle.
    #[inline]
    pub(super) fn take_idle(&mut self, index: usize) -> (ActiveJoin, Box<dyn Actor>) {
        let SlotStage::Idle(join, actor) = self.take(index) else { unreachable!("the caller has checked it") };
        (join, actor)
    }

    pub(super) fn drain(&mut self) -> impl Iterator<Item = TopicSlot> + use<> {
        std::mem::take(&mut self.0).into_iter()
    }
}

impl Index<usize> for TopicSlots {
    type Output = TopicSlot;

    fn index(&self, index: usize) -> &TopicSlot {
        &self.0[index]
    }
}

impl IndexMut<usize> for TopicSlots {
    fn index_mut(&mut self, index: usize) -> &mut TopicSlot {
        &mut self.0[index]
    }
}

/// Checks the size of a slot. A joined channel with its slot, its context, its client and its connection must stay
/// below 1 KiB.
const _: () = assert!(size_of::<TopicSlot>() <= 80);
