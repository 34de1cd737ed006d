//! Ends channels that have left, were kicked, have expired or have crashed, and frees their topics. After `phx_close`
//! the client does not join again; after `phx_error` it does. As in Phoenix, the pushes of `terminate` arrive after
//! `phx_close`, but before `phx_error`.
//!
//! `close` ends an idle channel normally, `crash` ends it with an error, and `interrupt` ends a channel whose callback
//! waits. A channel is *dismissed* if its client was kicked or has expired. `index` selects the channel's slot, which
//! holds the state of one topic, and the *actor* is the application's channel with its type erased.

use std::sync::Arc;

use wingbeat_phoenix::{Message, MessageBuf, Outgoing, Ref, Topic, events};
use wingbeat_transport as transport;
use wingbeat_websocket::CloseCode;

use super::open_socket::OpenSocket;
use super::slots::{ActiveJoin, Busy, EndingChannel, JoinRef, SlotStage, Subscribing, TaskActivity};
use crate::callback::poll_once;
use crate::channel::{Activation, Actor, CallbackEnd, TimeLimit};
use crate::delivery::MemberId;
use crate::reason::Reason;
use crate::refusal::Refusal;
use crate::worker::Deliveries;

impl OpenSocket<'_> {
    /// Handles a leave. The client gets the reply first, then `phx_close`, then the pushes of `terminate` (protocol.md,
    /// "Leaving, closing, crashing").
    pub(super) fn leave(&mut self, index: usize, message: &Message<'_>, cx: &mut transport::Context<'_>) {
        let (join, actor) = self.slots.take_idle(index);
        self.reply(&join.join_ref.stamp().as_ref(), message, "ok", None, cx);
        self.close(index, &join, actor, &Reason::Left, cx);
    }

    /// Ends a channel without an error.
    pub(super) fn close(
        &mut self,
        index: usize,
        join: &ActiveJoin,
        actor: Box<dyn Actor>,
        reason: &Reason,
        cx: &mut transport::Context<'_>,
    ) {
        self.unsubscribe(index, join, reason, cx);
        self.block_replies_if_dismissed(join.instance, reason, cx);
        let slot = self.slots.remove(index);
        self.send_close(join.join_ref.given(), &slot.topic, reason, cx);
        self.terminate(&slot.topic, join.instance, actor, reason);
    }

    /// The reason that the client is told. Supabase's clients can't return after a revocation, so it is a kick for them.
    pub(super) fn told_reason<'r>(&self, reason: &'r Reason) -> &'r Reason {
        let is_hidden = *reason == Reason::Revoked && !self.client.mounted.options.tells_revocations;
        if is_hidden { &Reason::Kicked } else { reason }
    }

    /// Sends `phx_close`. As in Phoenix, its payload has no reason, with two exceptions. After a revocation, the client
    /// may return with a newer token. And a client of server-sent events needs to learn of a kick, because it would
    /// otherwise reconnect by itself.
    pub(super) fn send_close(&self, join_ref: Ref<'_>, topic: &str, reason: &Reason, cx: &mut transport::Context<'_>) {
        let reason = self.told_reason(reason);
        let tells_reason = *reason == Reason::Revoked || (*reason == Reason::Kicked && self.client.is_sse());
        let refusal = tells_reason.then(|| Refusal::reason(reason));
        match refusal.as_ref().and_then(Refusal::payload) {
            Some(payload) => self.send(&Outgoing::Push { join_ref, topic, event: events::CLOSE, payload }, cx),
            None => self.send(&Outgoing::Close { join_ref, topic }, cx),
        }
    }

    /// Runs `terminate` of a channel that is already removed from the client's topics, so the client may join the topic
    /// again while `terminate` runs.
    pub(super) fn terminate(&mut self, topic: &Topic, instance: u32, actor: Box<dyn Actor>, reason: &Reason) {
        let mut terminating = actor.terminate(reason.clone());
        if poll_once(&mut terminating).is_pending() {
            self.end_presences_if_dismissed(topic, instance, reason);
            // The task holds this token until `terminate` ends; `terminating_count` counts the tokens.
            let token = self.rare().ending.get_or_insert_default().clone();
            self.grace(topic).detach(terminating, self.access_right(topic, instance), token);
        }
    }

    /// The number of channels that have left their topics and whose `terminate` still runs. They count towards the
    /// limit of channels, because a client could otherwise pile them up by joining and leaving in a loop.
    pub(super) fn terminating_count(&self) -> usize {
        let ending = self.rare.as_ref().and_then(|rare| rare.ending.as_ref());
        // The socket holds one reference itself.
        ending.map_or(0, |token| Arc::strong_count(token) - 1)
    }

    /// Ends the client's channel in `topic`. Later messages are handled as for any topic without a channel, so the
    /// client may join again.
    pub(super) fn end_kicked_channel(&mut self, topic: &Topic, reason: Reason, cx: &mut transport::Context<'_>) {
        let Some(index) = self.slots.find(topic) else { return };
        match self.slots.take(index) {
            SlotStage::Idle(join, actor) => self.close(index, &join, actor, &reason, cx),
            SlotStage::Busy(busy) => self.interrupt(index, busy, reason, cx),
            SlotStage::Vacant => {}
        }
    }

    /// Ends a channel whose callback waits. Nothing more is delivered to the channel. The callback may continue for the
    /// grace period, and a new join of the topic waits until the channel has terminated.
    pub(super) fn interrupt(
        &mut self,
        index: usize,
        mut busy: Box<Busy>,
        reason: Reason,
        cx: &mut transport::Context<'_>,
    ) {
        let topic = self.slots[index].topic.clone();
        self.withdraw_work(&topic, &mut busy, &reason, cx);
        // Take the queued joins of a kicked client out of the mailbox, to refuse them below. They would undo the kick.
        let queued_joins = if reason.is_kick() { busy.mailbox.take_joins() } else { Vec::new() };
        let held_bytes = busy.callback_bytes - busy.handed_over_bytes();

        // Tell the client. `error_to` is the join that gets `phx_error` later, once the channel has terminated.
        let error_to = match busy.activity {
            // The channel is ending already, so its task needs no change.
            TaskActivity::Ending(_) => {
                self.slots[index].stage = SlotStage::Busy(busy);
                return self.refuse_joins(&topic, &queued_joins, &reason, cx);
            }
            TaskActivity::Handling(join, _) if reason.is_graceful() => {
                self.unsubscribe(index, &join, &reason, cx);
                self.send_close(join.join_ref.given(), &topic, &reason, cx);
                None
            }
            TaskActivity::Handling(join, _) => {
                self.unsubscribe(index, &join, &reason, cx);
                Some(join.join_ref)
            }
            // In the other cases, the client still waits for the reply to a join, which is refused.
            TaskActivity::Joining(joining) => {
                self.refuse_joining(&topic, joining, &reason, cx);
                None
            }
            TaskActivity::Subscribing(Subscribing { join, replaces, .. }) => {
                self.refuse_for_good(&topic, &join, replaces, &reason, cx);
                None
            }
            TaskActivity::Replacing { old, join, .. } => {
                self.refuse_for_good(&topic, &join, Some(old), &reason, cx);
                None
            }
        };
        self.refuse_joins(&topic, &queued_joins, &reason, cx);

        // The task keeps the callback's message in memory, so it takes over counting those bytes.
        busy.task.cancel(reason.clone(), self.charge_for_task(held_bytes, cx));
        busy.activity = TaskActivity::Ending(EndingChannel { reason, error_to });
        self.slots[index].stage = SlotStage::Busy(busy);
    }

    /// The first step of `interrupt`: drops the pushes that were forwarded to another node. For a dismissed channel, it
    /// also blocks later replies, ends the presences, and marks the task as dismissed.
    #[inline]
    fn withdraw_work(&self, topic: &Topic, busy: &mut Busy, reason: &Reason, cx: &mut transport::Context<'_>) {
        self.block_replies_if_dismissed(busy.instance, reason, cx);
        self.end_presences_if_dismissed(topic, busy.instance, reason);
        if reason.is_dismissal() {
            busy.task.dismiss();
        }
        busy.mailbox.drop_forwarded();
    }

    /// Call this for a channel that ends. If its client was kicked or has expired, makes the worker drop all replies
    /// that the application sends later through a `SocketRef` of this channel. Closes the connection if the worker
    /// already remembers too many such channels of it.
    pub(super) fn block_replies_if_dismissed(&self, instance: u32, reason: &Reason, cx: &mut transport::Context<'_>) {
        let channel = MemberId { connection: self.client.connection.id(), instance };
        if reason.is_dismissal() && !Deliveries::of(cx.turn()).dismiss(channel) {
            cx.close(CloseCode::TRY_AGAIN_LATER, "too many removals");
        }
    }

    /// Call this for a channel that ends, but still runs a callback. If its client was kicked, has expired or was
    /// logged out, the channel's presences end now, and not when the callback returns. If the client may come back,
    /// they *linger* instead: they stay listed for a limited time.
    pub(super) fn end_presences_if_dismissed(&self, topic: &Topic, instance: u32, reason: &Reason) {
        if reason.is_dismissal() || self.client.is_logged_out() {
            let channel = MemberId { connection: self.client.connection.id(), instance };
            let presences = self.client.mounted.endpoint.presence_service();
            if self.client.may_come_back(topic, reason) {
                presences.linger_channel(topic, channel);
            } else {
                presences.untrack_channel(topic, channel);
            }
        }
    }

    /// Refuses the joins that have waited in the mailbox of a client that is kicked.
    fn refuse_joins(&self, topic: &Topic, joins: &[MessageBuf], reason: &Reason, cx: &mut transport::Context<'_>) {
        for join in joins {
            self.refuse_for_good(topic, join, None, reason, cx);
        }
    }

    /// Refuses a join that has waited for the broker or for the end of an earlier channel. Sends `phx_close` for the
    /// earlier join in `replaces`, and then also for the refused join, so that the client does not try again.
    fn refuse_for_good(
        &self,
        topic: &Topic,
        join: &MessageBuf,
        replaces: Option<ActiveJoin>,
        reason: &Reason,
        cx: &mut transport::Context<'_>,
    ) {
        let join = join.to_message(topic);
        self.refuse(&join.join_ref, &join, &self.told_reason(reason).to_string(), cx);
        self.close_replaced(topic, replaces, cx);
        self.send_close(join.join_ref, topic, reason, cx);
    }

    /// Ends a channel with an error: `terminate` runs first, then the client gets `phx_error` (protocol.md, "Leaving,
    /// closing, crashing").
    pub(super) fn crash(
        &mut self,
        index: usize,
        join: ActiveJoin,
        actor: Box<dyn Actor>,
        reason: Reason,
        cx: &mut transport::Context<'_>,
    ) {
        self.unsubscribe(index, &join, &reason, cx);
        self.block_replies_if_dismissed(join.instance, &reason, cx);
        let error = reason.error();
        let mut terminating = actor.terminate(reason.clone());
        if poll_once(&mut terminating).is_ready() {
            return self.remove_with_error(index, &join.join_ref, error, cx);
        }
        self.end_presences_if_dismissed(&self.slots[index].topic, join.instance, &reason);
        let ending = EndingChannel { reason, error_to: Some(join.join_ref) };
        self.wait_for_terminate(index, join.instance, TaskActivity::Ending(ending), terminating);
    }

    /// Continues `terminate` as a task. Messages for the topic wait in its mailbox until `terminate` has ended.
    pub(super) fn wait_for_terminate(
        &mut self,
        index: usize,
        instance: u32,
        activity: TaskActivity,
        terminating: Activation,
    ) {
        let busy = self.continue_as_task(&self.slots[index].topic, instance, activity, terminating, TimeLimit::Grace);
        self.slots[index].stage = SlotStage::Busy(busy);
    }

    /// Sends `phx_error` and removes the topic's slot, so that the client can join again.
    pub(super) fn remove_with_error(
        &mut self,
        index: usize,
        join_ref: &JoinRef,
        reason: &str,
        cx: &mut transport::Context<'_>,
    ) {
        let slot = self.slots.remove(index);
        self.send(&Outgoing::Error { join_ref: join_ref.given(), topic: &slot.topic, reason }, cx);
    }

    /// Called when the task of an ending channel has finished. Runs `terminate` if it has not run yet. Otherwise frees
    /// the topic, and sends `phx_error` or starts the join that replaces the channel, if either is due.
    pub(super) fn settle_end(
        &mut self,
        index: usize,
        instance: u32,
        activity: TaskActivity,
        done: CallbackEnd,
        cx: &mut transport::Context<'_>,
    ) {
        self.reply_before_rejoin(&self.slots[index].topic, &activity, &done, cx);
        // The task returns the channel if its callback had returned before it could be cancelled, or if its reply is
        // needed. `terminate` has then not run yet.
        if let Some(actor) = done.into_actor() {
            let reason = match &activity {
                TaskActivity::Ending(ending) => ending.reason.clone(),
                _ => Reason::Duplicate,
            };
            return self.wait_for_terminate(index, instance, activity, actor.terminate(reason));
        }
        match activity {
            TaskActivity::Ending(EndingChannel { reason, error_to: Some(join_ref) }) => {
                self.remove_with_error(index, &join_ref, reason.error(), cx);
            }
            TaskActivity::Replacing { old, join, .. } => {
                let topic = self.slots.remove(index).topic;
                self.replace_join(&topic, &join.to_message(self.socket.unscope(&topic)), old, cx);
            }
            _ => {
                self.slots.remove(index);
            }
        }
    }
}
