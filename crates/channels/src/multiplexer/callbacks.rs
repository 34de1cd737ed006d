//! Runs the callbacks of joined channels: polls them once, continues them as tasks if they wait, and handles their
//! results. A channel runs one callback at a time: while a callback waits, further events for the channel wait in its
//! mailbox.
//!
//! Each channel has a *slot*, which `index` selects. An idle slot holds the *actor*: the application's channel with its
//! type erased. A callback's future, the `Activation`, owns the actor while it runs, and `settle` puts the actor back.
//! A function that has taken the stage out of a slot must put one back or end the channel.

use std::task::Poll;

use tokio::sync::oneshot;
use wingbeat_phoenix::{Message, Name, Outgoing, PayloadCheck, Ref, Topic, UncheckedMessage};
use wingbeat_transport as transport;

use super::mailbox::{Mailbox, Notification};
use super::open_socket::OpenSocket;
use super::slots::{ActiveJoin, Busy, SlotStage, TaskActivity};
use crate::callback::poll_once;
use crate::channel::{
    Activation, CallbackEnd, CallbackTask, FiredAlarm, Outcome, Reply, ShutdownGrace, SpareTask, TaskReport, TimeLimit,
};
use crate::reason::Reason;

impl OpenSocket<'_> {
    /// Passes a push of the client to the `handle_in` of an idle channel.
    pub(super) fn start_push(
        &mut self,
        index: usize,
        message: &Message<'_>,
        check: PayloadCheck,
        cx: &mut transport::Context<'_>,
    ) {
        let (join, actor) = self.slots.take_idle(index);
        match actor.handle_in(&message.event, message.payload, check, message.message_ref.to_buf()) {
            Ok(activation) => self.run(index, join, activation, Some((&message.message_ref, message.len())), cx),
            Err(actor) => self.crash(index, join, actor, Reason::Crashed, cx),
        }
    }

    /// Like [`start_push`](Self::start_push), for a payload that may not be JSON. Returns `false`, and changes
    /// nothing, if the channel needs a checked payload.
    #[inline]
    pub(super) fn start_unchecked_push(
        &mut self,
        index: usize,
        event: &str,
        message: &UncheckedMessage<'_>,
        cx: &mut transport::Context<'_>,
    ) -> bool {
        let (join, actor) = self.slots.take_idle(index);
        match actor.handle_unchecked(event, message.payload, &message.message_ref) {
            Ok(activation) => {
                self.run(index, join, activation, Some((&message.message_ref, message.len())), cx);
                true
            }
            Err(actor) => {
                self.slots[index].stage = SlotStage::Idle(join, actor);
                false
            }
        }
    }

    /// Passes an info, a fired timer or another `Notification` to the channel with the number `instance`. Does nothing
    /// if that channel has ended.
    pub(super) fn notify(&mut self, instance: u32, notification: Notification, cx: &mut transport::Context<'_>) {
        let is_expiry = match &notification {
            Notification::Alarm(alarm) if !alarm.is_current() => return,
            Notification::Alarm(alarm) => matches!(alarm, FiredAlarm::Expiry(_)),
            Notification::Info(_) | Notification::Broadcast(_) | Notification::End(_) | Notification::Renewal => false,
        };
        let Some(index) = self.slots.find_instance(instance) else { return };
        match self.slots.take(index) {
            SlotStage::Idle(join, actor) if is_expiry || actor.has_expired() => {
                self.crash(index, join, actor, Reason::Expired, cx);
            }
            SlotStage::Idle(join, actor) => {
                let activation = match notification {
                    Notification::Info(info) => actor.handle_info(info),
                    Notification::Alarm(_) => actor.handle_timeout(),
                    Notification::Renewal => actor.handle_socket_renewal(),
                    Notification::Broadcast(intercepted) => actor.handle_out(intercepted),
                    Notification::End(reason) if reason.is_graceful() => {
                        return self.close(index, &join, actor, reason, cx);
                    }
                    Notification::End(reason) => return self.crash(index, join, actor, reason.clone(), cx),
                };
                self.run(index, join, activation, None, cx);
            }
            // Interrupt the callback, because an expired client must not stay in the topic until the callback returns.
            SlotStage::Busy(busy) if is_expiry && matches!(busy.activity, TaskActivity::Handling(..)) => {
                self.interrupt(index, busy, Reason::Expired, cx);
            }
            SlotStage::Busy(busy) => {
                // If the channel expires while its `join` waits, the client must first get the reply to the join. So
                // the expiry is queued in the channel's mailbox, and only the channel's presences end now.
                if is_expiry {
                    self.end_presences_if_dismissed(&self.slots[index].topic, instance, &Reason::Expired);
                }
                self.queue_notification(index, busy, notification, cx);
            }
            SlotStage::Vacant => {}
        }
    }

    /// Puts a notification into the mailbox of a channel whose callback waits. Ends the channel if the mailbox is full,
    /// because its client would otherwise miss a message without knowing it.
    fn queue_notification(
        &mut self,
        index: usize,
        mut busy: Box<Busy>,
        notification: Notification,
        cx: &mut transport::Context<'_>,
    ) {
        // The channel is ending, or does not exist yet. Its notifications must not fill the mailbox of the next join.
        if busy.activity.join_ref().is_none() {
            self.slots[index].stage = SlotStage::Busy(busy);
            return;
        }
        let is_end = matches!(notification, Notification::End(_));
        let is_queued = busy.mailbox.push_notification(busy.instance, notification);
        if !is_queued {
            return self.handle_overflow(index, busy, cx);
        }
        if !busy.mailbox.may_wait_for_output() {
            // If the channel only waits for space in the client's output, this ends the wait.
            busy.task.output_wait = None;
        }
        self.slots[index].stage = SlotStage::Busy(busy);
        if is_end {
            self.end_questions_early(index);
        }
    }

    /// Ends a channel whose mailbox had no space for a notification.
    #[inline]
    fn handle_overflow(&mut self, index: usize, mut busy: Box<Busy>, cx: &mut transport::Context<'_>) {
        // The channel stops waiting for space in the client's output, if it does.
        busy.task.output_wait = None;

        // The loss does no harm if the channel's end, such as a leave, is already queued. The channel would then never
        // have handled the notification, and the pushes before the leave must still run.
        if !busy.has_end() {
            if let Some(suppressed) = transport::hooks::count_limit("mailbox_infos") {
                let _client = self.client.name_in_log();
                let topic = self.slots[index].topic.as_str();
                tracing::error!(topic, suppressed, "a channel's mailbox is full of infos or broadcasts; it ends");
            }
            if matches!(busy.activity, TaskActivity::Handling(..)) {
                return self.interrupt(index, busy, Reason::Crashed, cx);
            }
        }

        // The callback was not interrupted, so queue the end. A channel that is still in `join` ends after its reply.
        busy.mailbox.push_notification(busy.instance, Notification::End(&Reason::Crashed));
        self.slots[index].stage = SlotStage::Busy(busy);
        self.end_questions_early(index);
    }

    /// Polls a callback once, and continues it as a task if it has to wait. If the callback handles a message of the
    /// client, `message` is the ref and the length of that message.
    pub(super) fn run(
        &mut self,
        index: usize,
        join: ActiveJoin,
        mut activation: Activation,
        message: Option<(&Ref<'_>, usize)>,
        cx: &mut transport::Context<'_>,
    ) {
        let message_ref = message.map(|(message_ref, _)| message_ref);
        match poll_once(&mut activation) {
            Poll::Ready(done) => self.settle(index, join, done, message_ref, cx),
            Poll::Pending => {
                let instance = join.instance;
                let activity = TaskActivity::Handling(join, message_ref.map(Ref::to_buf));
                let topic = &self.slots[index].topic;
                // Reuse the task of the channel's previous callback if `handle_finished` offers it, or start one.
                let mut busy = match SpareTask::resume(instance, activation) {
                    Ok(task) => {
                        Box::new(Busy { instance, activity, task, mailbox: Mailbox::default(), callback_bytes: 0 })
                    }
                    Err(activation) => self.continue_as_task(topic, instance, activity, activation, TimeLimit::None),
                };
                busy.callback_bytes = message.map_or(0, |(_, bytes)| bytes);
                self.slots[index].stage = SlotStage::Busy(busy);
            }
        }
    }

    /// Keeps an idle channel busy until the future `space` reports that the client's output has space again. The
    /// channel behaves as if one of its callbacks were waiting.
    #[cold]
    pub(super) fn wait_for_output(
        &mut self,
        index: usize,
        space: impl Future<Output = ()> + Send + 'static,
        cx: &mut transport::Context<'_>,
    ) {
        let (join, actor) = self.slots.take_idle(index);
        let (wait, given_up) = oneshot::channel();
        let activation = Box::pin(async move {
            tokio::select! {
                () = space => {}
                _ = given_up => {}
            }
            CallbackEnd::Handled(actor, Outcome::NoReply)
        });
        self.run(index, join, activation, None, cx);
        if let SlotStage::Busy(busy) = &mut self.slots[index].stage {
            busy.task.output_wait = Some(wait);
        }
    }

    /// Carries out the result of a callback: sends its reply, if any, and lets the channel continue or ends it.
    fn settle(
        &mut self,
        index: usize,
        join: ActiveJoin,
        done: CallbackEnd,
        message_ref: Option<&Ref<'_>>,
        cx: &mut transport::Context<'_>,
    ) {
        let (actor, outcome) = match done {
            CallbackEnd::Handled(actor, outcome) => (actor, outcome),
            CallbackEnd::Crashed(actor) => return self.crash(index, join, actor, Reason::Crashed, cx),
            // The channel has not come back, for example because its task was dropped, so `terminate` cannot be called.
            _ => {
                self.unsubscribe(index, &join, &Reason::Crashed, cx);
                return self.remove_with_error(index, &join.join_ref, Reason::Crashed.error(), cx);
            }
        };
        let reply = match &outcome {
            Outcome::Reply(reply) | Outcome::Stop(_, Some(reply)) => Some(reply),
            Outcome::NoReply | Outcome::Stop(_, None) => None,
        };
        if let Some(Reply { status, payload }) = reply
            && let Some(message_ref) = message_ref
        {
            let topic = &Name::from(self.slots[index].topic.as_str());
            let payload = payload.as_ref();
            let join_ref = join.join_ref.stamp().as_ref();
            let message_ref = message_ref.clone();
            let reply = Outgoing::Reply { join_ref, message_ref, topic, status, payload };
            if let Err(error) = self.try_send(&reply, cx) {
                let _client = self.client.name_in_log();
                tracing::error!(
                    topic = self.slots[index].topic.as_str(),
                    error = error.to_string(),
                    "a reply cannot be sent; its channel ends"
                );
                return self.crash(index, join, actor, Reason::Crashed, cx);
            }
        }
        match outcome {
            Outcome::NoReply | Outcome::Reply(_) => self.slots[index].stage = SlotStage::Idle(join, actor),
            Outcome::Stop(reason, _) if reason.is_graceful() => self.close(index, &join, actor, &reason, cx),
            Outcome::Stop(reason, _) => self.crash(index, join, actor, reason, cx),
        }
    }

    /// Handles the result of a callback that ran as a task, and then the messages that have waited in the channel's
    /// mailbox.
    pub(super) fn handle_finished(&mut self, mut finished: Box<TaskReport>, cx: &mut transport::Context<'_>) {
        let Some(index) = self.slots.find_instance(finished.instance) else { return };
        let SlotStage::Busy(busy) = self.slots.take(index) else { return };
        let instance = finished.instance;
        let done = finished.take_done();
        let topic = self.slots[index].topic.clone();
        let Busy { activity, mut task, mut mailbox, .. } = *busy;
        // If the task has only waited for space in the client's output, clear `output_wait`: the next callback may
        // reuse the task. Also restart the timing of a queued `phx_leave`. A leave that waits too long is the sign of a
        // hanging callback, and this delay was the client's fault.
        if task.output_wait.take().is_some() {
            mailbox.restart_leave();
        }
        match activity {
            TaskActivity::Subscribing(subscribing) => {
                self.slots.remove(index);
                self.resume_join(&topic, subscribing, &done, cx);
            }
            TaskActivity::Joining(joining) => {
                self.slots.remove(index);
                self.finish_join(topic.clone(), joining, done, cx);
            }
            TaskActivity::Handling(join, message_ref) => {
                let message_ref = message_ref.as_ref().map(|message_ref| message_ref.as_ref());
                self.settle(index, join, done, message_ref.as_ref(), cx);
            }
            activity @ (TaskActivity::Ending(_) | TaskActivity::Replacing { .. }) => {
                self.settle_end(index, instance, activity, done, cx);
            }
        }

        // If messages are queued, offer the finished task to their callbacks, which saves starting a new one.
        if mailbox.is_empty() {
            return self.process_mailbox(&topic, mailbox, cx);
        }
        SpareTask { task, finished }.offer(|| self.process_mailbox(&topic, mailbox, cx));
        // The channel's next callback has had to wait, but perhaps only for a task that is ready to run. So delay the
        // write of the output briefly: that callback's reply can then share one write with the reply that was just
        // queued.
        if self.slots.find(&topic).is_some_and(|index| matches!(self.slots[index].stage, SlotStage::Busy(_))) {
            cx.hold_output();
        }
    }

    /// Continues a waiting callback as a task.
    pub(super) fn continue_as_task(
        &self,
        topic: &Topic,
        instance: u32,
        activity: TaskActivity,
        activation: Activation,
        limit: TimeLimit,
    ) -> Box<Busy> {
        let task = CallbackTask::spawn(activation, self.client.connection.clone(), instance, limit, self.grace(topic));
        Box::new(Busy { instance, activity, task, mailbox: Mailbox::default(), callback_bytes: 0 })
    }

    /// The grace period for which a waiting callback may continue after its channel has ended. A shutdown waits as long
    /// as the returned value exists.
    pub(super) fn grace(&self, topic: &Topic) -> ShutdownGrace {
        let workers = self.client.mounted.endpoint.workers().expect("a channel runs on a worker");
        let guard = workers.task_guard(self.client.connection.id().worker());
        ShutdownGrace {
            period: self.client.mounted.options.shutdown_grace,
            topic: topic.clone(),
            guard,
            _subscriptions: self.pubsub().guard_subscriptions(),
            client: self.socket.downgrade(),
        }
    }
}
