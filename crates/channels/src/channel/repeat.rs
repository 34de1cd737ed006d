//! Runs `join` again when a renewal has replaced the socket, so that a channel keeps no permission of the old socket.
//!
//! The client stays a member of the topic throughout, so it misses no broadcast, and its pushes wait in the mailbox. As
//! at a second join, the old channel terminates first, and the channel that `join` returns takes its place. Nobody has
//! left or entered, so the pushes and broadcasts of these callbacks are dropped.
//!
//! If `join` rejects the new socket, or its result cannot take the old channel's place unnoticed, the channel ends as
//! if its token had expired. The client then rejoins with a fresh payload.

use std::any::type_name;
use std::pin::pin;
use std::sync::Arc;

use wingbeat_phoenix::Payload;

use super::after_reply::{AfterReply, JoinStep};
use super::context::CurrentMessage;
use super::expiry::ChannelExpiry;
use super::lineage::{JoinStage, Lineage, REPEATING};
use super::outcome::Outcome;
use super::repeatable::{EarlierJoin, RepeatableJoin};
use super::{Channel, Context, Joined};
use crate::callback::{catch, discard, within};
use crate::reason::Reason;
use crate::refusal::Refusal;
use crate::socket::{Socket, TypedClient, story};

const IS_REPEATABLE: &str = "only a channel with a record of its join repeats it";

/// Returns the channel that continues with the socket of `renewed`. `None` if the client must rejoin; `terminate` has
/// then run. `old_expiry` ends the channel when the old token expires, unless it is dropped before.
pub(super) async fn repeat_join<C: Channel>(
    mut channel: C,
    cx: &mut Context<C>,
    renewed: Arc<TypedClient<C::Socket>>,
    old_expiry: Arc<ChannelExpiry>,
) -> Option<C> {
    let limit = cx.client.mounted.options.join_timeout;
    let seat = cx.record().effects.as_mut().and_then(|effects| effects.seat.take());
    let seat = seat.and_then(|(seat, meta)| Some((seat.upgrade()?, meta)));
    cx.set_joined(false);

    cx.defer_steps();
    let terminated =
        within(limit, catch(pin!(Some(async { channel.terminate(Reason::Duplicate, cx).await })))).await.flatten();
    let farewell = cx.defer_steps();
    discard(channel);
    // `terminate` needed the old socket, to release what `join` had acquired for it.
    discard(std::mem::replace(&mut cx.client, renewed));

    let replaced_handles = cx.begin_repetition(EarlierJoin { seat, ..EarlierJoin::default() }, &old_expiry);
    let joined = match terminated {
        Some(()) => within(limit, catch(pin!(Some(join_again(cx))))).await,
        None => Some(None),
    };
    if let Some(handles) = replaced_handles {
        handles.advance(JoinStage::Replaced);
    }
    cx.request = CurrentMessage::None;
    cx.set_joined(true);

    match joined {
        Some(Some(Ok(channel))) => {
            cx.end_repetition();
            return Some(channel);
        }
        Some(Some(Err(refusal))) => cx.log_rejection(&refusal),
        Some(None) => {
            cx.client.tally().exceptions.increment();
            let _client = cx.client.name_in_log();
            let topic = cx.topic.as_str();
            tracing::error!(
                channel = type_name::<C>(),
                topic,
                "terminate or join failed at a renewal; the channel ends"
            );
        }
        None => cx.client.note_limit("join_timeout", Some(&cx.topic)),
    }
    // The client does leave, so the other members get what `terminate` had to say.
    for step in farewell {
        if let JoinStep::Broadcast { event, payload, except } = step {
            cx.finish_broadcast(&event, cx.broadcast_except(except, &event, payload));
        }
    }
    None
}

/// Runs `join`, and then `handle_info` for each info that `join` has sent to its own channel.
async fn join_again<C: Channel>(cx: &mut Context<C>) -> Result<C, Refusal> {
    let payload =
        cx.record().payload.clone().ok_or_else(|| Refusal::reason("the join payload is too large to keep"))?;
    if !cx.is_in_scope(&cx.client.socket, &payload) {
        return Err(Refusal::reason("the new socket has another scope"));
    }
    let topic = cx.topic.clone();
    let Joined { mut channel, deaf_to, .. } = REPEATING.scope(cx.member(), C::join(&topic, payload, cx)).await?;
    if deaf_to != cx.record().deaf_to {
        return Err(Refusal::reason("the client may receive other events than before"));
    }
    cx.track_deferred()?;

    let infos = cx.record().lineage().advance(JoinStage::Joined);
    for info in infos {
        if let Outcome::Stop(reason, _) = channel.handle_info(info, cx).await {
            return Err(Refusal::reason(reason));
        }
        cx.track_deferred()?;
    }
    Ok(channel)
}

impl<C: Channel> Context<C> {
    /// Whether the channel must pass `join` again with the `renewed` socket.
    pub(super) fn must_repeat_join(&mut self, renewed: &C::Socket) -> bool {
        let record = self.record();
        let has_read_socket = *record.has_read_socket.get_mut();
        let payload = record.payload.clone();
        has_read_socket || !payload.is_some_and(|payload| self.is_in_scope(renewed, &payload))
    }

    /// Whether `socket` gives a join with this payload the channel's topic.
    fn is_in_scope(&self, socket: &C::Socket, payload: &Payload) -> bool {
        socket.scope(C::Socket::unscope(&self.topic), payload.borrow()) == self.topic
    }

    fn record(&mut self) -> &mut RepeatableJoin {
        self.repeatable_mut().expect(IS_REPEATABLE)
    }

    /// A context that has not joined defers its messages, and does not count as a channel.
    fn set_joined(&mut self, has_joined: bool) {
        self.has_joined = has_joined;
        let channels = &self.client.tally().channels;
        if has_joined { channels.increment() } else { channels.decrement() }
    }

    /// Starts a new list of deferred steps, and returns the previous one.
    fn defer_steps(&mut self) -> Vec<JoinStep> {
        match std::mem::replace(&mut self.request, CurrentMessage::Join(AfterReply::default())) {
            CurrentMessage::Join(after_reply) => after_reply.into_steps().unwrap_or_default(),
            CurrentMessage::None | CurrentMessage::Push(_) => Vec::new(),
        }
    }

    /// Tracks the presences among the deferred steps, and drops the messages.
    fn track_deferred(&mut self) -> Result<(), Refusal> {
        for step in self.defer_steps() {
            if let JoinStep::Track { key, meta } = step {
                self.track(key, meta)?;
            }
        }
        Ok(())
    }

    /// Moves the effects of the earlier `join` into `earlier`, where the repeated `join` finds them. Returns the lineage
    /// of its handles.
    fn begin_repetition(&mut self, mut earlier: EarlierJoin, old_expiry: &Arc<ChannelExpiry>) -> Option<Arc<Lineage>> {
        let rare = self.rare.as_deref_mut().expect(IS_REPEATABLE);
        let record = rare.repeatable.as_deref_mut().expect(IS_REPEATABLE);
        if let Some(effects) = &mut record.effects {
            for (key, meta) in effects.presences.drain(..) {
                if let Some(index) = rare.tracked.iter().position(|tracked| tracked.key() == key) {
                    earlier.presences.push((rare.tracked.swap_remove(index), meta));
                }
            }
            let of_join = effects.subscriptions.extract_if(.., |(_, lineage)| lineage.is_none());
            earlier.subscriptions = of_join.map(|(topic, _)| topic).collect();
        }
        if !rare.tracked.is_empty() {
            let keys = rare.tracked.iter().map(|tracked| tracked.key().to_owned());
            record.effects.get_or_insert_default().inherited_keys = keys.collect();
        }
        if let Some(Lineage::Later(expiry)) = record.later_handles.take().as_deref() {
            expiry.get_or_init(|| old_expiry.clone());
        }
        record.earlier = Some(Box::new(earlier));
        record.is_join_work = true;
        *record.has_read_socket.get_mut() = false;
        let handles = Arc::new(Lineage::Join(JoinStage::Repeating(Vec::new()).into()));
        std::mem::replace(&mut record.join_handles, handles.into()).into_inner()
    }

    /// Ends the effects of the earlier `join` that the repeated one has not taken over.
    fn end_repetition(&mut self) {
        let record = self.record();
        record.end_callback();
        let Some(mut earlier) = record.earlier.take() else { return };
        if let Some(effects) = &record.effects {
            // `unsubscribe` ends all subscriptions to a topic, so leave a topic alone if one of them is still wanted.
            earlier.subscriptions.retain(|topic| effects.subscriptions.iter().all(|(wanted, _)| wanted != topic));
        }
        for topic in &earlier.subscriptions {
            self.unsubscribe(topic);
        }
        for (tracked, _) in earlier.presences {
            tracked.untrack_when(self.after_callback());
        }
    }

    fn log_rejection(&mut self, refusal: &Refusal) {
        let sent = self.record().payload.clone().unwrap_or_else(Payload::empty);
        let _client = self.client.name_in_log();
        refusal.log("join", type_name::<C>(), Some(self.topic.as_str()));
        if story::is_enabled() {
            story::refused_by_channel(&self.client, &self.topic, refusal, &sent);
        }
    }
}
