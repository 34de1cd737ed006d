//! Runs `join`, and the callbacks of a joined channel. Panics are caught in all code of the application, including its
//! `Deserialize` and `Drop`, so a panic ends only that channel. If the channel has joined, `terminate` still runs.
//!
//! `JoinedChannel` wraps each callback in an `Activation`: a future that owns the channel while the callback runs. In
//! these futures, `catch` and `catch_or_stop` turn a panic into `None`, and a `Watch` reports the callback to the log
//! and to observers. A callback is passed as `pin!(Some(..))`: it is pinned here so that it is not stored twice, and
//! the `Option` lets `catch` drop it in place.
//!
//! Two guards act until they are dropped: `_stopwatch` measures the time of a callback, and `_client` adds the client
//! to log lines.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::Arc;

use wingbeat_phoenix::hooks::{reason_of, shorten};
use wingbeat_phoenix::{
    FromEvent, IntoPayload, Message, Name, Payload, PayloadCheck, PayloadError, PayloadRef, Ref, RefBuf, Topic, events,
};

use super::actor::{Activation, Actor, CallbackEnd};
use super::after_reply::AfterReply;
use super::context::{CurrentMessage, RareChannelState};
use super::forwarder::ForwardedOutcome;
use super::outcome::{Outcome, Reply};
use super::{Channel, Context};
use crate::callback::{catch, catch_or_stop, discard};
use crate::delivery::{Author, Intercepted};
use crate::info::Info;
use crate::reason::Reason;
use crate::refusal::Refusal;
use crate::socket::{TypedClient, story};
use crate::telemetry::{Verdict, Watch};

/// The result of a successful join, which holds the new channel and the join reply.
///
/// ```
/// # use serde_json::json;
/// # use wingbeat_channels::*;
/// # fn example<C: Channel>(channel: C, unread: u32) -> Result<Joined<C>, Refusal> {
/// // At the end of `join`:
/// if unread == 0 {
///     Ok(channel.into()) // the reply is {}
/// } else {
///     Ok(Joined::with(channel, json!({ "unread": unread })))
/// }
/// # }
/// ```
#[derive(Debug)]
pub struct Joined<C> {
    pub(crate) channel: C,
    pub(crate) reply: Result<Option<Payload>, PayloadError>,
    pub(crate) deaf_to: &'static [&'static str],
}

impl<C: Channel> Joined<C> {
    /// Accepts the join and sends `reply` to the client.
    ///
    /// If `reply` can't be serialized, the server logs the error and rejects the join with `internal error`.
    pub fn with(channel: C, reply: impl IntoPayload) -> Self {
        Self { channel, reply: reply.into_payload().map(Some), deaf_to: &[] }
    }

    /// Hides broadcasts of the given events from this client, for example because it isn't allowed to see them.
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// # fn example<C: Channel>(channel: C, is_moderator: bool) -> Result<Joined<C>, Refusal> {
    /// let joined = Joined::from(channel);
    /// Ok(if is_moderator { joined } else { joined.deaf_to(&["reported"]) })
    /// # }
    /// ```
    ///
    /// By default, no events are hidden. The server filters these events without waking the channel, so
    /// [`handle_out`](Channel::handle_out) doesn't run for them.
    #[must_use]
    pub fn deaf_to(self, events: &'static [&'static str]) -> Self {
        Self { deaf_to: events, ..self }
    }

    /// Turns the join into a refusal if its reply, or a message that `join` has sent, cannot be encoded.
    fn check(self, has_lost_message: bool) -> Result<Self, Refusal> {
        let refusal = match &self.reply {
            Err(error) => Refusal::internal(format!("the reply cannot be serialized: {error}")),
            Ok(_) if has_lost_message => Refusal::internal("a message of the join cannot be sent"),
            Ok(_) => return Ok(self),
        };
        discard(self.channel);
        Err(refusal)
    }
}

/// Replies to the join with `{}`.
impl<C: Channel> From<C> for Joined<C> {
    fn from(channel: C) -> Self {
        Self { channel, reply: Ok(None), deaf_to: &[] }
    }
}

/// The arguments from which a route starts the `join` callback of its channel.
pub(crate) struct JoinRequest<'a> {
    /// The client, with its type erased. [`TypedClient::of`] restores the type.
    pub(crate) client: &'a dyn Any,
    pub(crate) topic: Topic,
    pub(crate) join_ref: RefBuf,
    pub(crate) instance: u32,
    pub(crate) payload: Payload,
    /// Identifies the client across reconnects, in a topic with history.
    pub(crate) author: Option<Author>,
}

/// Begins `C::join`.
pub(crate) fn join<C: Channel>(request: JoinRequest<'_>) -> Activation {
    let JoinRequest { client, topic, join_ref, instance, payload, author } = request;
    let client = TypedClient::of(client);
    let rare = author.map(|author| Box::new(RareChannelState::returned(author)));
    let mut cx = Context {
        client,
        topic,
        join_ref,
        request: CurrentMessage::Join(AfterReply::default()),
        instance,
        has_joined: false,
        has_presences: false,
        has_lost_message: false.into(),
        rare,
    };
    Box::pin(async move {
        let topic = cx.topic.clone();
        let timeout = cx.client.mounted.options.join_timeout;
        let watch = Watch::join(cx.watched(), C::LOG_JOIN, &payload, timeout);
        let _stopwatch = cx.stopwatch(|route| &route.join);
        let sent = kept_for_story(&payload);
        let joined = catch(pin!(Some(watch.within(async { C::join(&topic, payload, &mut cx).await })))).await;
        let has_lost_message = *cx.has_lost_message.get_mut();
        let joined = joined.map(|joined| joined.and_then(|joined| joined.check(has_lost_message)));
        watch.joined(cx.client.tally(), Verdict::of(joined.as_ref()));
        match joined {
            Some(Ok(joined)) => {
                cx.has_joined = true;
                cx.client.tally().channels.increment();
                let Joined { channel, reply, deaf_to } = joined;
                CallbackEnd::Joined(Box::new(JoinedChannel { channel, cx }), reply.unwrap_or_default(), deaf_to)
            }
            Some(Err(refusal)) => {
                let _client = cx.client.name_in_log();
                refusal.log("join", std::any::type_name::<C>(), Some(topic.as_str()));
                if let Some(sent) = sent {
                    story::refused_by_channel(&cx.client, &topic, &refusal, &sent);
                }
                CallbackEnd::Refused(cx.explain(refusal))
            }
            None => {
                let _client = cx.client.name_in_log();
                tracing::error!(channel = std::any::type_name::<C>(), topic = topic.as_str(), "join panicked");
                CallbackEnd::JoinCrashed
            }
        }
    })
}

/// A channel that has joined, and its context.
struct JoinedChannel<C: Channel> {
    channel: C,
    cx: Context<C>,
}

/// What a push does to a channel with an expiry, in place of calling `handle_in`.
enum ExpiryStep {
    End,
    Renew,
}

impl<C: Channel> Actor for JoinedChannel<C> {
    fn handle_replied(mut self: Box<Self>) -> Result<Activation, Box<dyn Actor>> {
        let CurrentMessage::Join(after_reply) = std::mem::replace(&mut self.cx.request, CurrentMessage::None) else {
            return Err(self);
        };
        let Some(steps) = after_reply.into_steps() else { return Err(self) };
        Ok(Box::pin(async move {
            let handled = catch_or_stop(pin!(Some(self.cx.run_steps(steps)))).await;
            self.into_callback_end(handled)
        }))
    }

    fn handle_in(
        self: Box<Self>,
        name: &Name<'_>,
        payload: PayloadRef<'_>,
        check: PayloadCheck,
        message_ref: RefBuf,
    ) -> Result<Activation, Box<dyn Actor>> {
        match self.expiry_step(name.as_str()) {
            Some(ExpiryStep::End) => {
                let end = CallbackEnd::Handled(self, Outcome::stop(Reason::Expired));
                return Ok(Box::pin(std::future::ready(end)));
            }
            Some(ExpiryStep::Renew) => return Ok(self.reauth(payload.to_payload(), message_ref)),
            None => {}
        }
        // Reading the event may run the application's own `Deserialize`, which may panic.
        let event = match catch_unwind(AssertUnwindSafe(|| C::In::from_checked_event(name, payload, check))) {
            Ok(Ok(event)) => event,
            Ok(Err(error)) => return Ok(self.refuse(name, error)),
            Err(_) => {
                self.cx.client.tally().exceptions.increment();
                let channel = std::any::type_name::<C>();
                let event = name.as_str().map(shorten);
                let _client = self.cx.client.name_in_log();
                tracing::error!(
                    channel,
                    topic = self.cx.topic.as_str(),
                    event,
                    "reading an event panicked; the channel ends"
                );
                return Err(self);
            }
        };
        let event_name = name.as_str().unwrap_or_default();
        let watch = Watch::handle_in(self.cx.watched(), C::LOG_HANDLE_IN, event_name, &message_ref, payload);
        Ok(self.begin_handle_in(event, message_ref, watch))
    }

    fn handle_unchecked(
        self: Box<Self>,
        name: &str,
        payload: &str,
        message_ref: &Ref<'_>,
    ) -> Result<Activation, Box<dyn Actor>> {
        let Some(watch) = Watch::unless_wanted(self.cx.watched(), C::LOG_HANDLE_IN) else { return Err(self) };
        if self.expiry_step(Some(name)).is_some() {
            return Err(self);
        }
        match catch_unwind(AssertUnwindSafe(|| C::In::from_unchecked_event(name, payload))) {
            Ok(Some(event)) => Ok(self.begin_handle_in(event, message_ref.to_buf(), watch)),
            // A panic in the application's `Deserialize` does not end the channel here. The payload may not even be
            // JSON, and the message must then be treated as malformed instead. So the caller checks the payload, and
            // then calls `handle_in`.
            Ok(None) | Err(_) => Err(self),
        }
    }

    fn handle_forwarded(self: Box<Self>, message: &Message<'_>, outcome: ForwardedOutcome) -> Activation {
        let event = message.event.as_str().unwrap_or_default();
        let message_ref = message.message_ref.to_buf();
        let watch = Watch::handle_in(self.cx.watched(), C::LOG_HANDLE_IN, event, &message_ref, message.payload);
        Box::pin(async move {
            let _stopwatch = self.cx.stopwatch(|route| &route.handle_in);
            let handled = catch_or_stop(pin!(Some(watch.within(outcome)))).await;
            watch.handled(self.cx.client.tally(), Verdict::of_caught(handled.as_ref()));
            self.into_callback_end(handled)
        })
    }

    fn has_expired(&self) -> bool {
        self.cx.has_expired()
    }

    fn has_only_direct_broadcasts(&self) -> bool {
        C::INTERCEPT.is_empty() && !self.cx.has_subscribed()
    }

    fn handle_timeout(mut self: Box<Self>) -> Activation {
        self.cx.cancel_timeout();
        Box::pin(async move {
            let handled = catch_or_stop(pin!(Some(async { self.channel.handle_timeout(&mut self.cx).await }))).await;
            self.into_callback_end(handled)
        })
    }

    fn handle_socket_renewal(mut self: Box<Self>) -> Activation {
        Box::pin(async move {
            let callback = async { self.channel.handle_socket_renewal(&mut self.cx).await };
            let handled = catch_or_stop(pin!(Some(callback))).await;
            self.into_callback_end(handled)
        })
    }

    fn handle_info(mut self: Box<Self>, info: Info) -> Activation {
        self.cx.cancel_timeout();
        Box::pin(async move {
            let handled = catch_or_stop(pin!(Some(async { self.channel.handle_info(info, &mut self.cx).await }))).await;
            self.into_callback_end(handled)
        })
    }

    fn intercepts(&self) -> &'static [&'static str] {
        C::INTERCEPT
    }

    fn handle_out(mut self: Box<Self>, intercepted: Arc<Intercepted>) -> Activation {
        Box::pin(async move {
            // Also catch panics of `push_intercepted`, because it runs the application's serializer.
            let handled = catch_or_stop(pin!(Some(async {
                let delivery = self.channel.handle_out(&intercepted, &mut self.cx).await;
                self.cx.push_intercepted(delivery, &intercepted)
            })))
            .await;
            self.into_callback_end(handled)
        })
    }

    fn terminate(mut self: Box<Self>, reason: Reason) -> Activation {
        Box::pin(async move {
            let topic = self.cx.topic.clone();
            let mut watch = Watch::terminate(self.cx.watched(), &reason);
            let ended = catch(pin!(Some(async { self.channel.terminate(reason.clone(), &mut self.cx).await }))).await;
            watch.end(Verdict::of_caught(ended.as_ref()));
            self.cx.end_tracked(&reason);
            if ended.is_none() {
                self.cx.client.tally().exceptions.increment();
                let _client = self.cx.client.name_in_log();
                tracing::error!(channel = std::any::type_name::<C>(), topic = topic.as_str(), "terminate panicked");
            }
            discard(self);
            CallbackEnd::Terminated
        })
    }
}

impl<C: Channel> JoinedChannel<C> {
    /// Checks the channel's own expiry before a push of `event`. The multiplexer has checked that of the socket.
    #[inline]
    fn expiry_step(&self, event: Option<&str>) -> Option<ExpiryStep> {
        if !self.cx.expires() {
            return None;
        }
        if self.cx.has_expired() {
            return Some(ExpiryStep::End);
        }
        (event == Some(events::REAUTH)).then_some(ExpiryStep::Renew)
    }

    #[inline]
    fn begin_handle_in(mut self: Box<Self>, event: C::In, message_ref: RefBuf, watch: Watch) -> Activation {
        self.cx.cancel_timeout();
        self.cx.request = CurrentMessage::Push(message_ref);
        Box::pin(async move {
            let _stopwatch = self.cx.stopwatch(|route| &route.handle_in);
            let handled =
                catch_or_stop(pin!(Some(watch.within(async { self.channel.handle_in(event, &mut self.cx).await }))))
                    .await;
            self.cx.request = CurrentMessage::None;
            watch.handled(self.cx.client.tally(), Verdict::of_caught(handled.as_ref()));
            self.into_callback_end(handled)
        })
    }

    /// Replies with an error to an event that cannot be deserialized as the channel's `In` type. The channel goes on.
    #[cold]
    fn refuse(self: Box<Self>, name: &Name<'_>, error: PayloadError) -> Activation {
        // Reply `ok` to a `phx_answer`, instead of treating it as an unknown event. A client that has reconnected may
        // send a late answer to another node. If that node has not asked any question yet, it passes the answer to the
        // channel like any other push.
        if name.as_str() == Some(events::ANSWER) {
            return Box::pin(std::future::ready(CallbackEnd::Handled(self, Reply::status("ok").into())));
        }
        let channel = std::any::type_name::<C>();
        let topic = &self.cx.topic;
        let event = name.as_str().map(shorten);
        if let Some(count) = self.cx.client.telemetry().wrong_payloads.admit() {
            let suppressed = std::num::NonZero::new(count);
            let error = error.outline();
            let _client = self.cx.client.name_in_log();
            tracing::warn!(
                channel,
                topic = topic.as_str(),
                event,
                error,
                suppressed,
                "the client sent an event of the wrong shape"
            );
        }
        let refusal = if self.cx.client.mounted.options.tells_payload_errors {
            Refusal::from(error).explained()
        } else {
            Refusal::reason(reason_of(&error))
        };
        Box::pin(std::future::ready(CallbackEnd::Handled(self, refusal.into())))
    }

    fn reauth(mut self: Box<Self>, payload: Payload, message_ref: RefBuf) -> Activation {
        self.cx.cancel_timeout();
        let watched = self.cx.watched();
        let payload_ref = payload.borrow();
        let watch = Watch::handle_in(watched, C::LOG_HANDLE_IN, events::REAUTH, &message_ref, payload_ref);
        self.cx.request = CurrentMessage::Push(message_ref);
        let sent = kept_for_story(&payload);
        Box::pin(async move {
            let renewed =
                catch_or_stop(pin!(Some(watch.within(async { self.channel.reauth(payload, &mut self.cx).await }))))
                    .await;
            self.cx.request = CurrentMessage::None;
            let handled = renewed.map(|renewed| match renewed {
                Ok(()) => Reply::status("ok").into(),
                Err(refusal) => {
                    let _client = self.cx.client.name_in_log();
                    refusal.log("reauth", std::any::type_name::<C>(), Some(self.cx.topic.as_str()));
                    if let Some(sent) = sent {
                        story::refused_renewal(&self.cx.client, Some(&self.cx.topic), &refusal, &sent);
                    }
                    Reply::from(self.cx.explain(refusal)).into()
                }
            });
            watch.handled(self.cx.client.tally(), Verdict::of_caught(handled.as_ref()));
            self.into_callback_end(handled)
        })
    }

    /// Converts the result of a callback, which is `None` if the callback panicked or was stopped.
    fn into_callback_end(mut self: Box<Self>, handled: Option<Outcome>) -> CallbackEnd {
        // A push was lost, so the channel ends. The context has already logged this.
        if *self.cx.has_lost_message.get_mut() {
            self.cx.client.tally().exceptions.increment();
            return CallbackEnd::Crashed(self);
        }
        match handled {
            Some(outcome) => CallbackEnd::Handled(self, outcome),
            None => {
                self.cx.client.tally().exceptions.increment();
                let _client = self.cx.client.name_in_log();
                tracing::error!(
                    channel = std::any::type_name::<C>(),
                    topic = self.cx.topic.as_str(),
                    "a callback panicked; the channel ends"
                );
                CallbackEnd::Crashed(self)
            }
        }
    }
}

/// Keeps the payload of a join or a renewal if the log needs it, to mask the secrets that a refusal may quote.
fn kept_for_story(payload: &Payload) -> Option<Box<Payload>> {
    story::is_enabled().then(|| Box::new(payload.clone()))
}
