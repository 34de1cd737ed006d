//! Joining, joining again, and leaving. The order of messages is part of the protocol: the reply to a join comes before
//! everything else for the new channel, and before the `phx_close` of the join that it replaces.

use std::sync::Arc;
use std::task::Poll;

use wingbeat_phoenix::{Message, Name, Outgoing, Ref, Topic, shorten};
use wingbeat_transport as transport;

use super::mailbox::Mailbox;
use super::open_socket::OpenSocket;
use super::slots::{ActiveJoin, Activity, Busy, JoinRef, Joining, Stage, Subscribing};
use crate::callback::poll_once;
use crate::channel::{Activation, Actor, Done, Grace, JoinRequest, Task, TimeLimit};
use crate::history::Progress;
use crate::pubsub::{BrokerSubscription, Interest, Joiners, Member, MemberId, Registry};
use crate::reason::Reason;
use crate::refusal::Refusal;
use crate::socket::{Entry, Socket};

/// The longest topic and the longest join_ref that a client may join with, in bytes. Binary frames carry at most 255
/// bytes of each.
const MAX_NAME_BYTES: usize = 1024;

/// The reason for refusing a join if the broker refuses the subscription to its topic.
const UNAVAILABLE: &str = "unavailable";

/// Whether the topic or the join_ref is too long. The server keeps both as long as the channel exists.
pub(super) fn is_too_long(join: &Message<'_>) -> bool {
    let topic = join.topic.as_str().unwrap_or_default();
    // A join without a join_ref uses its ref instead.
    let stamp = if join.join_ref.is_null() { &join.message_ref } else { &join.join_ref };
    topic.len() > MAX_NAME_BYTES || stamp.as_json().len() > MAX_NAME_BYTES
}

impl<S: Socket> OpenSocket<S> {
    /// Joins a topic that has no channel. `replaces` is the join that ended for this one. It is closed after the reply,
    /// whether the new join is accepted or refused.
    pub(super) fn join(&mut self, message: &Message<'_>, replaces: Option<JoinRef>, cx: &mut transport::Context<'_>) {
        self.join_with(message, replaces, None, cx);
    }

    /// Continues a join that has waited for the broker.
    pub(super) fn settle_subscription(
        &mut self,
        topic: &Topic,
        Subscribing { join, replaces, at_broker }: Subscribing,
        done: &Done,
        cx: &mut transport::Context<'_>,
    ) {
        let join = join.to_message(S::unscope(topic));
        let reason = match done {
            Done::JoinTimedOut => self.note_join_timeout(topic),
            Done::Refused(_) => UNAVAILABLE,
            _ => return self.join_with(&join, replaces, Some(at_broker), cx),
        };
        self.refuse(&join.join_ref, &join, reason, cx);
        self.close_replaced(topic, replaces, cx);
    }

    /// Logs and counts a join that took too long. Returns the reason for its client.
    fn note_join_timeout(&self, topic: &str) -> &'static str {
        self.client.tally().joins_timed_out.increment();
        transport::note_limit("join_timeout", Some(shorten(topic)));
        "join timeout"
    }

    /// As [`join`](Self::join). `confirmed` is the subscription to the topic if the join has already waited for it.
    fn join_with(
        &mut self,
        message: &Message<'_>,
        mut replaces: Option<JoinRef>,
        confirmed: Option<BrokerSubscription>,
        cx: &mut transport::Context<'_>,
    ) {
        self.begin_join(message, &mut replaces, confirmed, cx);
        if let Some(topic) = message.topic.as_str() {
            self.close_replaced(topic, replaces, cx);
        }
    }

    pub(super) fn close_replaced(&self, topic: &str, replaces: Option<JoinRef>, cx: &mut transport::Context<'_>) {
        if let Some(old) = replaces {
            self.send(&Outgoing::Close { join_ref: old.given(), topic }, cx);
        }
    }

    /// Refuses the join, waits for the broker, or calls the channel. In the last two cases it takes `replaces`, which is
    /// closed after the reply.
    fn begin_join(
        &mut self,
        message: &Message<'_>,
        replaces: &mut Option<JoinRef>,
        confirmed: Option<BrokerSubscription>,
        cx: &mut transport::Context<'_>,
    ) {
        let found =
            message.topic.as_str().and_then(|topic| Some((topic, self.client.mounted.routes.find(topic)?.entry)));
        let Some((topic, entry)) = found else {
            let topic = message.topic.as_json().map(shorten);
            let served = self.client.mounted.routes.patterns();
            tracing::warn!(topic, served, "a client joins a topic that no channel serves; see Socket::channels");
            return self.refuse(&Ref::NULL, message, "unmatched topic", cx);
        };
        if is_too_long(message) {
            return self.refuse_long(message, cx);
        }
        if self.slots.len() + self.ending() >= self.client.mounted.options.max_channels_per_transport {
            let max_channels = self.client.mounted.options.max_channels_per_transport;
            if let Some(unsaid) = transport::count_limit("channels") {
                tracing::error!(topic, max_channels, unsaid, "a client joins more channels than it may");
            }
            return self.refuse(&message.join_ref, message, "too many channels joined", cx);
        }
        let topic = match entry {
            Entry::Channel(_) => self.client.socket.scope(topic, message.payload),
            Entry::Raw(_) => topic.into(),
        };
        let Some(at_broker) = confirmed.or_else(|| self.subscribe_at_broker(&topic, message, replaces)) else { return };
        let join = match entry {
            Entry::Channel(join) => join,
            Entry::Raw(join) => return self.join_raw((topic, at_broker), join, message, cx),
        };
        let history = match self.client.endpoint().handle.pubsub().read_history_request(&topic, message.payload) {
            Ok(history) => history.map(Box::new),
            Err(reason) => return self.refuse(&message.join_ref, message, &reason, cx),
        };
        if history.is_some() && !self.can_recover(cx) {
            return self.refuse(&message.join_ref, message, "not ready", cx);
        }
        let (instance, interest) = (self.new_instance(), self.add_interest(&topic));
        let join_ref = JoinRef::new(&message.join_ref, &message.message_ref);
        let mut activation = join(JoinRequest {
            client: self.client.clone(),
            topic: topic.clone(),
            join_ref: join_ref.stamp().clone(),
            instance,
            payload: message.payload.to_payload(),
            author: history.as_ref().and_then(|history| history.1.author),
        });
        let (message_ref, replaces) = (message.message_ref.to_buf(), replaces.take());
        let joining = Joining { join_ref, message_ref, replaces, instance, history, interest, at_broker };
        match poll_once(&mut activation) {
            Poll::Ready(done) => self.settle_join(topic, joining, done, cx),
            Poll::Pending => {
                let limit = TimeLimit::Join(self.client.mounted.options.join_timeout);
                let mut busy = self.continue_as_task((&topic, instance), Activity::Joining(joining), activation, limit);
                busy.callback_bytes = message.len();
                self.slots.push(topic, Stage::Busy(busy));
            }
        }
    }

    /// Returns the subscription to `topic` if the broker has it. Otherwise the join waits: `join` may read a state, and
    /// must then get the broadcasts that change it.
    fn subscribe_at_broker(
        &mut self,
        topic: &Topic,
        join: &Message<'_>,
        replaces: &mut Option<JoinRef>,
    ) -> Option<BrokerSubscription> {
        let (at_broker, confirmed) = self.client.endpoint().handle.pubsub().subscribe_at_broker(topic);
        let Some(confirmed) = confirmed else { return Some(at_broker) };
        let activity = Activity::Subscribing(Subscribing { join: join.to_buf(), replaces: replaces.take(), at_broker });
        let waiting = Box::pin(async {
            match confirmed.await {
                Ok(()) => Done::Terminated,
                Err(_) => Done::Refused(Refusal::reason(UNAVAILABLE)),
            }
        });
        let (instance, limit) = (self.new_instance(), TimeLimit::Join(self.client.mounted.options.join_timeout));
        let busy = self.continue_as_task((topic, instance), activity, waiting, limit);
        self.slots.push(topic.clone(), Stage::Busy(busy));
        None
    }

    /// Call this before `join`, so that a broadcast made meanwhile waits for this worker and reaches the new member.
    pub(super) fn add_interest(&self, topic: &str) -> Interest {
        self.client.endpoint().handle.pubsub().add_interest(topic, self.client.connection.id().worker())
    }

    pub(super) fn refuse_long(&self, message: &Message<'_>, cx: &mut transport::Context<'_>) {
        self.refuse(&message.join_ref, message, "topic or join_ref too long", cx);
    }

    pub(super) fn new_instance(&mut self) -> u32 {
        self.instances = self.instances.checked_add(1).unwrap_or(1);
        self.instances
    }

    /// Continues a waiting callback as a task.
    pub(super) fn continue_as_task(
        &self,
        (topic, instance): (&Topic, u32),
        activity: Activity,
        activation: Activation,
        limit: TimeLimit,
    ) -> Box<Busy> {
        let task = Task::spawn(activation, (self.client.connection.clone(), instance), limit, self.grace(topic));
        Box::new(Busy { instance, activity, task, mailbox: Mailbox::default(), callback_bytes: 0 })
    }

    /// The grace period of a channel whose callback waits. A shutdown waits while it exists.
    fn grace(&self, topic: &Topic) -> Grace {
        let workers = self.client.endpoint().handle.workers().expect("a channel runs on a worker");
        let guard = workers.task_guard(self.client.connection.id().worker());
        Grace { period: self.client.mounted.options.shutdown_grace, topic: topic.clone(), guard }
    }

    /// Runs the last callback of a channel, without waiting for it. Returns whether it still runs.
    pub(super) fn detach(&self, topic: &Topic, mut terminating: Activation) -> bool {
        let is_running = poll_once(&mut terminating).is_pending();
        if is_running {
            self.grace(topic).detach(terminating, ());
        }
        is_running
    }

    /// Handles the result of `join`. The reply is sent first, then the channel becomes a member, so that no broadcast
    /// comes before the reply. At last the replaced join is closed (protocol.md, "Joining").
    pub(super) fn settle_join(&mut self, topic: Topic, joining: Joining, done: Done, cx: &mut transport::Context<'_>) {
        let Joining { join_ref, message_ref, replaces, instance, history, interest, at_broker } = joining;
        let mut deaf_to: &[&str] = &[];
        let (status, payload, mut actor) = match done {
            Done::Joined(actor, reply, events) => {
                deaf_to = events;
                ("ok", reply, Some(actor))
            }
            Done::Refused(refusal) => ("error", refusal.payload().cloned(), None),
            Done::JoinTimedOut => ("error", Refusal::reason(self.note_join_timeout(&topic)).payload().cloned(), None),
            // The channel crashed.
            _ => ("error", Refusal::reason("join crashed").payload().cloned(), None),
        };
        let message_ref = message_ref.as_ref();
        let name = &Name::from(topic.as_str());
        let answer = |status, payload| {
            let (join_ref, message_ref) = (join_ref.given(), message_ref.clone());
            Outgoing::Reply { join_ref, message_ref, topic: name, status, payload }
        };
        if let Err(error) = self.try_send(&answer(status, payload.as_ref()), cx) {
            tracing::error!(%topic, %error, "a join cannot be answered; its channel ends");
            let _ = self.try_send(&answer("error", Refusal::reason("join crashed").payload()), cx);
            if let Some(actor) = actor.take() {
                self.client.tally().joins_crashed.increment();
                self.detach(&topic, actor.terminate(Reason::Crashed));
            }
        }
        if let Some(actor) = actor {
            self.client.tally().joins.increment();
            let id = MemberId { connection: self.client.connection.id(), instance };
            let registry = cx.turn().local::<Registry>();
            let slow = self.client.mounted.routes.slow(S::unscope(&topic));
            let lane = registry.lane(actor.intercepts(), deaf_to, slow);
            let member = Member { id, serializer: self.client.serializer, lane };
            let index = match history {
                Some(history) => self.recover((&topic, &join_ref, member), &history, interest, cx),
                None => registry.subscribe(&topic, member, interest),
            };
            at_broker.keep();
            Joiners::settle(&topic, (id, index), cx);
            let member_index = Some(index);
            self.slots.push(topic.clone(), Stage::Idle(ActiveJoin { join_ref, instance, member_index }, actor));
        }
        self.close_replaced(&topic, replaces, cx);
    }

    /// Handles a second join of the same topic while no callback waits: the old channel terminates first.
    pub(super) fn rejoin_idle(
        &mut self,
        index: usize,
        join: ActiveJoin,
        actor: Box<dyn Actor>,
        message: &Message<'_>,
        cx: &mut transport::Context<'_>,
    ) {
        tracing::debug!(topic = %self.slots[index].topic, "a client joins anew; the join before ends");
        self.unsubscribe(index, &join, cx);
        let mut terminating = actor.terminate(Reason::Duplicate);
        if poll_once(&mut terminating).is_ready() {
            self.slots.remove(index);
            return self.join(message, Some(join.join_ref), cx);
        }
        let activity = Activity::Replacing { old: join.join_ref, join: message.to_buf() };
        let busy =
            self.continue_as_task((&self.slots[index].topic, join.instance), activity, terminating, TimeLimit::Grace);
        self.slots[index].stage = Stage::Busy(busy);
    }

    /// Handles a second join while a callback waits. The callback may continue for the grace period. Messages that
    /// waited for the old channel are dropped.
    pub(super) fn rejoin_busy(&mut self, index: usize, message: &Message<'_>, cx: &mut transport::Context<'_>) {
        let Stage::Busy(mut busy) = self.slots.take(index) else { return };
        tracing::debug!(topic = %self.slots[index].topic, "a client joins anew; the join before ends");
        if let Activity::Handling(join, _) = busy.activity {
            self.unsubscribe(index, &join, cx);
            busy.mailbox = Mailbox::default();
            busy.task.cancel(Reason::Duplicate);
            busy.activity = Activity::Replacing { old: join.join_ref, join: message.to_buf() };
        }
        self.slots[index].stage = Stage::Busy(busy);
    }

    /// Handles a leave: the reply comes first, then the close, then what `terminate` pushes (protocol.md, "Leaving,
    /// closing, crashing").
    pub(super) fn leave(
        &mut self,
        index: usize,
        join: ActiveJoin,
        actor: Box<dyn Actor>,
        message: &Message<'_>,
        cx: &mut transport::Context<'_>,
    ) {
        self.reply(&join.join_ref.stamp().as_ref(), message, "ok", None, cx);
        self.close(index, &join, actor, Reason::Left, cx);
    }

    /// Ends a channel without an error.
    pub(super) fn close(
        &mut self,
        index: usize,
        join: &ActiveJoin,
        actor: Box<dyn Actor>,
        reason: Reason,
        cx: &mut transport::Context<'_>,
    ) {
        self.unsubscribe(index, join, cx);
        self.note_end(join.instance, &reason, cx);
        let slot = self.slots.remove(index);
        self.send(&Outgoing::Close { join_ref: join.join_ref.given(), topic: &slot.topic }, cx);
        let mut terminating = actor.terminate(reason.clone());
        if poll_once(&mut terminating).is_pending() {
            self.hide_if_dismissed(&slot.topic, join.instance, &reason);
            let token = self.rare().ending.get_or_insert_default().clone();
            self.grace(&slot.topic).detach(terminating, token);
        }
    }

    /// The number of channels that have left their topics and whose `terminate` still runs. They count towards the
    /// limit of channels, because a client could otherwise pile them up by joining and leaving in a loop.
    fn ending(&self) -> usize {
        let ending = self.rare.as_ref().and_then(|rare| rare.ending.as_ref());
        ending.map_or(0, |token| Arc::strong_count(token) - 1)
    }

    pub(super) fn unsubscribe(&self, index: usize, join: &ActiveJoin, cx: &mut transport::Context<'_>) {
        self.leave_topic(&self.slots[index].topic, join, cx);
    }

    /// Removes the channel from the members of its topic.
    pub(super) fn leave_topic(&self, topic: &Topic, join: &ActiveJoin, cx: &mut transport::Context<'_>) {
        let Some(member_index) = join.member_index else { return };
        let turn = cx.turn();
        turn.local::<Registry>().unsubscribe(topic, member_index);
        let pubsub = self.client.endpoint().handle.pubsub();
        pubsub.unsubscribe_at_broker(topic);
        if pubsub.log().is_some() {
            let (connection, instance) = (self.client.connection.id(), join.instance);
            turn.local::<Progress>().forget(topic, MemberId { connection, instance });
        }
    }
}
