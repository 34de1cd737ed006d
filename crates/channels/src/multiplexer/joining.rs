//! The steps of a join, from `phx_join` to its reply. [`begin_join`](OpenSocket::begin_join) lists them up to the
//! callback, and [`finish_join`](OpenSocket::finish_join) after it.
//!
//! The order of messages is part of the protocol: the reply to a join comes before everything else for the new channel,
//! and before the `phx_close` of the join that it replaces.
//!
//! The *broker* carries broadcasts between the nodes of a cluster. A join may have to wait twice: until the broker has
//! confirmed this node's subscription to the topic, and for the application's `join` callback.

use std::borrow::Cow;
use std::num::NonZero;
use std::task::Poll;

use wingbeat_phoenix::hooks::shorten;
use wingbeat_phoenix::{Message, Name, Outgoing, Payload, Ref, Topic};
use wingbeat_transport as transport;
use wingbeat_transport::hooks::{Newcomer, ServerMemory};

use super::join_payload::without_request;
use super::membership::waiting_join_bytes;
use super::open_socket::OpenSocket;
use super::recovery::RecoveryRequest;
use super::slots::{ActiveJoin, JoinRef, Joining, SlotStage, Subscribing, TaskActivity};
use crate::access::Revocation;
use crate::callback::poll_once;
use crate::channel::{Activation, Actor, CallbackEnd, JoinChannel, JoinRequest, TimeLimit};
use crate::delivery::BrokerSubscription;
use crate::history::HistoryRequest;
use crate::reason::Reason;
use crate::refusal::Refusal;
use crate::socket::story;

/// The longest topic and the longest join_ref that a client may join with, in bytes. Binary frames carry at most 255
/// bytes of each.
const MAX_NAME_BYTES: usize = 1024;
const _: () = assert!(MAX_NAME_BYTES < crate::online::ELECTION_TOPIC_BYTES, "no client may join that topic");

/// The reason for refusing a join whose topic or join_ref [is too long](is_too_long).
pub(super) const TOO_LONG: &str = "topic or join_ref too long";

/// The reason for refusing a join if the broker refuses the subscription to its topic, or if the memory is full.
const UNAVAILABLE: &str = "unavailable";

/// The reason for refusing a join whose callback has panicked, or whose reply cannot be encoded.
const CRASHED: &str = "join crashed";

/// Whether the topic or the join_ref is too long. The server keeps both as long as the channel exists.
pub(super) fn is_too_long(join: &Message<'_>) -> bool {
    let topic = join.topic.as_str().unwrap_or_default();
    // A join without a join_ref uses its ref instead.
    let stamp = if join.join_ref.is_null() { &join.message_ref } else { &join.join_ref };
    topic.len() > MAX_NAME_BYTES || stamp.as_json().len() > MAX_NAME_BYTES
}

/// A join whose callback has not been called.
struct JoinAttempt<'a> {
    message: &'a Message<'a>,
    /// The earlier join of the same topic, which this join replaces. The client must get the earlier join's `phx_close`
    /// after the reply to this join. So if this join has to wait, the value moves into the state of the waiting join.
    replaces: Option<ActiveJoin>,
    /// The topic of `replaces`. `Socket::scope` may give this join another one.
    replaced_topic: Option<&'a Topic>,
    /// The broker's confirmed subscription to the topic, if the join has already waited for it.
    confirmed: Option<BrokerSubscription>,
}

/// Why a join stops before its next step.
enum JoinHalt {
    /// No route matches the topic.
    Unmatched,
    /// The client gets an error with this reason.
    Refused(Cow<'static, str>),
    /// The server has no memory for another channel.
    Full,
    /// The client was logged out or kicked, or has expired.
    LostRight(&'static Reason),
    /// The join waits in a task, for the broker or for the `join` callback. It continues when that task has ended.
    Waits,
}

/// A channel whose join was accepted and answered, with the names of the broadcast events that its client must not get.
type AcceptedChannel = (Box<dyn Actor>, &'static [&'static str]);

impl OpenSocket<'_> {
    /// Joins a topic in which the client has no channel.
    pub(super) fn join(&mut self, message: &Message<'_>, cx: &mut transport::Context<'_>) {
        self.note_join_request();
        self.join_or_refuse(JoinAttempt { message, replaces: None, replaced_topic: None, confirmed: None }, cx);
    }

    /// Joins in place of the `old` join of `topic`, whose channel has terminated. The client gets the `phx_close` of the
    /// old join after the reply, whether the new join is accepted or refused.
    pub(super) fn replace_join(
        &mut self,
        topic: &Topic,
        message: &Message<'_>,
        old: ActiveJoin,
        cx: &mut transport::Context<'_>,
    ) {
        self.note_join_request();
        let attempt = JoinAttempt { message, replaces: Some(old), replaced_topic: Some(topic), confirmed: None };
        self.join_or_refuse(attempt, cx);
    }

    /// Runs the steps of a join up to and including the application's `join` callback. If the callback does not wait,
    /// also finishes the join.
    fn begin_join(&mut self, attempt: &mut JoinAttempt<'_>, cx: &mut transport::Context<'_>) -> Result<(), JoinHalt> {
        let message = attempt.message;
        let (name, callback) = self.find_route(message)?;
        self.check_limits(name, message)?;

        // A join that replaces another needs no more memory, and one that has waited for the broker is admitted
        // already.
        let is_new = attempt.replaces.is_none() && attempt.confirmed.is_none();
        if is_new && !self.pubsub().memory().has_space_for(Newcomer::Join) {
            self.client.note_limit("memory", Some(name));
            return Err(JoinHalt::Full);
        }

        let topic = self.socket.scope(name, message.payload);
        if let Some(old) = &mut attempt.replaces
            && let Some(old_topic) = attempt.replaced_topic
            && *old_topic != topic
        {
            self.end_membership(old_topic, old, cx);
        }
        if let Some(reason) = self.lost_right(Some(&topic)) {
            return Err(JoinHalt::LostRight(reason));
        }
        if let Some(reason) = self.take_late_kick(&topic) {
            return Err(JoinHalt::LostRight(reason));
        }

        let at_broker = self.subscribe_at_broker(&topic, attempt)?;
        let history = self.read_history_request(&topic, message, cx)?;
        let joining = self.begin_joining(&topic, attempt, history, at_broker);
        let (joining, done) = self.call_join(callback, &topic, joining, message)?;
        self.finish_join(topic, joining, done, cx);
        Ok(())
    }

    /// Runs the steps of a join after its callback. The reply comes first, so that no broadcast overtakes it
    /// (protocol.md, "Joining").
    pub(super) fn finish_join(
        &mut self,
        topic: Topic,
        mut joining: Joining,
        done: CallbackEnd,
        cx: &mut transport::Context<'_>,
    ) {
        if let CallbackEnd::Joined(actor, ..) = &done {
            if let Some(reason) = self.lost_right(Some(&topic)) {
                return self.revoke_join(&topic, joining, done, reason, cx);
            }
            if actor.has_expired() {
                return self.revoke_join(&topic, joining, done, &Reason::Expired, cx);
            }
            self.hand_over(&topic, &mut joining, cx);
        }

        self.note_join_progress();
        let instance = joining.instance;
        let replaces = joining.replaces.take();
        let Some((actor, deaf_to)) = self.answer_join(&topic, &joining, done, cx) else {
            self.end_questions(instance);
            return self.close_replaced(&topic, replaces, cx);
        };
        let join = self.enter_topic(&topic, joining, actor.intercepts(), deaf_to, cx);
        self.close_replaced(&topic, replaces, cx);

        // Run the pushes, broadcasts and presences that `join` has deferred. `Err` means that there are none.
        match actor.handle_replied() {
            Ok(activation) => {
                let index = self.slots.len();
                self.slots.push(topic, SlotStage::Vacant);
                self.run(index, join, activation, None, cx);
            }
            Err(actor) => self.slots.push(topic, SlotStage::Idle(join, actor)),
        }
        self.ask_after_join(instance, cx);
    }

    /// Refuses a join that the application has accepted, because the client was logged out, was kicked or has expired
    /// meanwhile. The client gets nothing of the topic: neither the reply of `join`, nor the history, nor what `join`
    /// has pushed.
    #[cold]
    fn revoke_join(
        &mut self,
        topic: &Topic,
        joining: Joining,
        done: CallbackEnd,
        reason: &Reason,
        cx: &mut transport::Context<'_>,
    ) {
        let instance = joining.instance;
        self.client.tally().joins_refused.increment();
        self.refuse_joining(topic, joining, reason, cx);
        if let Some(actor) = done.into_actor() {
            self.terminate(topic, instance, actor, reason);
        }
    }

    /// Refuses a join whose callback has begun, because its channel ends for `reason`.
    pub(super) fn refuse_joining(
        &mut self,
        topic: &Topic,
        joining: Joining,
        reason: &Reason,
        cx: &mut transport::Context<'_>,
    ) {
        let join_ref = joining.join_ref.clone();
        let reason = self.told_reason(reason);
        let refusal =
            if *reason == Reason::Expired { Refusal::reason(reason.error()) } else { Refusal::reason(reason) };
        story::refused_join(self.client, Some(topic), &refusal.to_string());
        self.finish_join(topic.clone(), joining, CallbackEnd::Refused(refusal), cx);
        // Send `phx_close`, so that the client does not retry the same join. An expired or disconnected client gets
        // none, because it should try again with a new token or connection.
        if !matches!(reason, Reason::Expired | Reason::Closed) {
            self.send_close(join_ref.given(), topic, reason, cx);
        }
    }

    /// Runs the steps of a join, and answers the client if a step refuses the join.
    fn join_or_refuse(&mut self, mut attempt: JoinAttempt<'_>, cx: &mut transport::Context<'_>) {
        let message = attempt.message;
        match self.begin_join(&mut attempt, cx) {
            Ok(()) | Err(JoinHalt::Waits) => {}
            Err(JoinHalt::LostRight(reason)) => self.refuse_removed(message, reason, cx),
            Err(JoinHalt::Full) if self.may_send_away() => self.must_leave = true,
            Err(JoinHalt::Full) => {
                let refusal = Refusal::unavailable(UNAVAILABLE).with_retry_after(ServerMemory::RETRY_AFTER);
                let status = if self.client.is_sse() { "503" } else { "error" };
                self.reply(&message.join_ref, message, status, refusal.payload(), cx);
            }
            Err(JoinHalt::Unmatched) => self.refuse(&Ref::NULL, message, "unmatched topic", cx),
            Err(JoinHalt::Refused(reason)) => self.refuse(&message.join_ref, message, &reason, cx),
        }
        // `replaces` is still set only if no step has taken over the duty to close the earlier join.
        if let Some(topic) = attempt.replaced_topic {
            self.close_replaced(topic, attempt.replaces, cx);
        }
    }

    /// Returns the topic as the client names it, and the function with which the matching route joins it.
    fn find_route<'m>(&self, message: &'m Message<'_>) -> Result<(&'m str, JoinChannel), JoinHalt> {
        let routes = &self.client.mounted.routes;
        if let Some(name) = message.topic.as_str()
            && !Revocation::reserves(name)
            && let Some(route) = routes.find(name)
        {
            return Ok((name, route.join_function()));
        }

        if let Some(suppressed) = self.client.mounted.unmatched_log.admit().map(NonZero::new) {
            let topic = message.topic.as_json().map(shorten);
            let served = routes.patterns();
            let text = "a client joins a topic that no channel serves; see Socket::channels";
            let _client = self.client.name_in_log();
            tracing::warn!(topic, served, suppressed, "{text}");
        }
        Err(JoinHalt::Unmatched)
    }

    fn check_limits(&self, topic: &str, message: &Message<'_>) -> Result<(), JoinHalt> {
        if is_too_long(message) {
            return Err(JoinHalt::Refused(TOO_LONG.into()));
        }
        let max_channels = self.client.mounted.options.max_channels_per_transport;
        if self.slots.len() + self.terminating_count() >= max_channels {
            if let Some(suppressed) = transport::hooks::count_limit("channels") {
                let _client = self.client.name_in_log();
                tracing::error!(topic, max_channels, suppressed, "a client joins more channels than it may");
            }
            return Err(JoinHalt::Refused("too many channels joined".into()));
        }
        Ok(())
    }

    /// Returns this node's subscription to `topic` at the broker, if it needs no confirmation. Otherwise the join waits
    /// for the broker: the `join` callback may read some state, and the client must then get every later broadcast that
    /// changes that state.
    fn subscribe_at_broker(
        &mut self,
        topic: &Topic,
        attempt: &mut JoinAttempt<'_>,
    ) -> Result<BrokerSubscription, JoinHalt> {
        if let Some(at_broker) = attempt.confirmed.take() {
            return Ok(at_broker);
        }
        let (at_broker, confirmation) = BrokerSubscription::new(self.pubsub().broker(), topic);
        let Some(confirmation) = confirmation else { return Ok(at_broker) };
        let subscribing = Subscribing { join: attempt.message.to_buf(), replaces: attempt.replaces.take(), at_broker };
        let waiting = Box::pin(async { CallbackEnd::Subscribed { is_confirmed: confirmation.await } });
        let instance = self.new_instance();
        // The task holds no message: the join is stored in `subscribing`, and is counted there.
        let task_bytes = 0;
        self.wait_for_join(topic, instance, TaskActivity::Subscribing(subscribing), waiting, task_bytes);
        Err(JoinHalt::Waits)
    }

    /// Continues a join that has waited for the broker. The join repeats its first checks, because the client may have
    /// joined other topics meanwhile.
    pub(super) fn resume_join(
        &mut self,
        topic: &Topic,
        Subscribing { join, replaces, at_broker }: Subscribing,
        done: &CallbackEnd,
        cx: &mut transport::Context<'_>,
    ) {
        let message = &join.to_message(self.socket.unscope(topic));
        let reason = match done {
            CallbackEnd::Subscribed { is_confirmed: true } => {
                let attempt =
                    JoinAttempt { message, replaces, replaced_topic: Some(topic), confirmed: Some(at_broker) };
                return self.join_or_refuse(attempt, cx);
            }
            CallbackEnd::JoinTimedOut => self.note_join_timeout(topic),
            _ => UNAVAILABLE,
        };
        self.refuse(&message.join_ref, message, reason, cx);
        self.close_replaced(topic, replaces, cx);
    }

    /// Reads the client's request for the topic's history from the payload of the join. A client that
    /// catches up by default needs none there. Returns `None` if the client does not follow the history.
    fn read_history_request(
        &self,
        topic: &Topic,
        message: &Message<'_>,
        cx: &mut transport::Context<'_>,
    ) -> Result<Option<Box<RecoveryRequest>>, JoinHalt> {
        let find_history = || self.pubsub().histories().and_then(|histories| histories.feed().patterns().find(topic));
        let Some(request) = HistoryRequest::read(message.payload).transpose() else {
            // This client has no position to check, so it need not wait for a node that still reads the shared log.
            let history = if self.client.catches_up { find_history() } else { None };
            return Ok(history.map(|_| Box::new(RecoveryRequest { history, request: HistoryRequest::default() })));
        };
        let history = find_history();
        let request = match (history, request) {
            // A malformed request is ignored in a topic without a history, because the application may use the same
            // payload field for something else.
            (None, Err(_)) => return Ok(None),
            (Some(_), Err(reason)) => return Err(JoinHalt::Refused(reason.into())),
            (Some(_), Ok(_)) if !self.can_recover(cx) => return Err(JoinHalt::Refused("not ready".into())),
            (_, Ok(request)) => request,
        };
        Ok(Some(Box::new(RecoveryRequest { history, request })))
    }

    /// Gives the join the number that identifies its channel on this connection (`instance`), and registers this worker
    /// for the broadcasts of `topic` from now on.
    fn begin_joining(
        &mut self,
        topic: &Topic,
        attempt: &mut JoinAttempt<'_>,
        history: Option<Box<RecoveryRequest>>,
        at_broker: BrokerSubscription,
    ) -> Joining {
        let Message { join_ref, message_ref, .. } = attempt.message;
        Joining {
            join_ref: JoinRef::new(join_ref, message_ref),
            message_ref: message_ref.to_buf(),
            replaces: attempt.replaces.take(),
            instance: self.new_instance(),
            history,
            interest: self.add_interest(topic),
            at_broker,
        }
    }

    /// Calls [`Channel::join`](crate::Channel::join). If it has to wait, it continues as a task.
    fn call_join(
        &mut self,
        callback: JoinChannel,
        topic: &Topic,
        joining: Joining,
        message: &Message<'_>,
    ) -> Result<(Joining, CallbackEnd), JoinHalt> {
        // The application does not expect the position that such a client adds to its rejoins.
        let hides_request = self.client.catches_up && joining.history.is_some();
        let payload = if hides_request { without_request(message.payload) } else { message.payload.to_payload() };
        let mut activation = callback(JoinRequest {
            client: self.socket,
            topic: topic.clone(),
            join_ref: joining.join_ref.stamp().clone(),
            instance: joining.instance,
            payload,
            author: joining.history.as_ref().and_then(|asked| asked.request.author),
        });
        if let Poll::Ready(done) = poll_once(&mut activation) {
            return Ok((joining, done));
        }
        self.wait_for_join(topic, joining.instance, TaskActivity::Joining(joining), activation, message.len());
        Err(JoinHalt::Waits)
    }

    /// Sends the reply to a join whose callback has ended. Returns the channel if the join was accepted.
    fn answer_join(
        &mut self,
        topic: &Topic,
        joining: &Joining,
        done: CallbackEnd,
        cx: &mut transport::Context<'_>,
    ) -> Option<AcceptedChannel> {
        // For a client of server-sent events, the reply's status is the refusal's HTTP status, such as `403`, instead
        // of `error`. The client's HTTP response needs that status, which the refusal's payload does not contain.
        let http_status = match &done {
            CallbackEnd::Refused(refusal) if self.client.is_sse() => Some(refusal.status()),
            _ => None,
        };
        let error_status = http_status.as_ref().map_or("error", http::StatusCode::as_str);
        let refused = |refusal: Refusal| (error_status, refusal.payload().cloned(), None);
        let failed = |reason| {
            story::refused_join(self.client, Some(topic), reason);
            refused(Refusal::reason(reason))
        };
        let (status, payload, accepted) = match done {
            CallbackEnd::Joined(actor, reply, deaf_to) => ("ok", reply, Some((actor, deaf_to))),
            CallbackEnd::Refused(refusal) => refused(refusal),
            CallbackEnd::JoinTimedOut => failed(self.note_join_timeout(topic)),
            _ => failed(CRASHED),
        };

        let name = &Name::from(topic.as_str());
        let mut answer = |status, payload: Option<&Payload>| {
            let join_ref = joining.join_ref.given();
            let message_ref = joining.message_ref.as_ref();
            self.try_send(&Outgoing::Reply { join_ref, message_ref, topic: name, status, payload }, cx)
        };
        let Err(error) = answer(status, payload.as_ref()) else {
            if accepted.is_some() {
                self.client.tally().joins.increment();
                story::joined(self.client, topic);
            }
            return accepted;
        };

        // The client's serializer cannot encode the reply, so refuse the join after all.
        let _client = self.client.name_in_log();
        tracing::error!(
            topic = topic.as_str(),
            error = error.to_string(),
            "a join cannot be answered; its channel ends"
        );
        let _ = answer("error", Refusal::reason(CRASHED).payload());
        if let Some((actor, _)) = accepted {
            self.client.tally().joins_crashed.increment();
            story::refused_join(self.client, Some(topic), CRASHED);
            self.terminate(topic, joining.instance, actor, &Reason::Crashed);
        }
        None
    }

    /// Continues `waiting` as a task, within the time limit of joins. `bytes` is the size of the client's message that
    /// the task keeps in memory.
    fn wait_for_join(
        &mut self,
        topic: &Topic,
        instance: u32,
        activity: TaskActivity,
        waiting: Activation,
        bytes: usize,
    ) {
        let limit = TimeLimit::Join(self.client.mounted.options.join_timeout);
        // Count the join in the server's memory until it ends.
        let charge = self.pubsub().memory().charge(waiting_join_bytes(topic));
        let waiting = Box::pin(async move {
            let _charge = charge;
            waiting.await
        });
        let mut busy = self.continue_as_task(topic, instance, activity, waiting, limit);
        busy.callback_bytes = bytes;
        self.slots.push(topic.clone(), SlotStage::Busy(busy));
    }

    /// Logs and counts a join that took too long. Returns the reason for its client.
    fn note_join_timeout(&self, topic: &str) -> &'static str {
        self.client.tally().joins_timed_out.increment();
        self.client.note_limit("join_timeout", Some(topic));
        "join timeout"
    }

    /// Returns the number for the client's next channel. After an overflow it starts again at 1, because 0 stands for
    /// the socket itself.
    pub(super) fn new_instance(&mut self) -> u32 {
        *self.instances = self.instances.checked_add(1).unwrap_or(1);
        *self.instances
    }
}
