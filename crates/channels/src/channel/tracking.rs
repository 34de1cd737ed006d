//! The presence methods of a channel's context. Clients get a change only after the reply of the callback that made it.
//! When a channel ends and its client may come back, its presences *linger*: they stay listed for a while.

use std::fmt::Display;
use std::pin::pin;
use std::time::Duration;

use wingbeat_phoenix::{IntoPayload, Outgoing, Topic};

use super::after_reply::{AfterReply, JoinStep};
use super::command::ChannelCommand;
use super::task::is_dismissed;
use super::{Channel, Context};
use crate::delivery::{Broadcast, Lagged, ListSize};
use crate::presence::{
    Listed, Meta, PRESENCE_COUNT, PRESENCE_DIFF, PRESENCE_STATE, PhxRef, PresenceCount, PresenceMode, Presences,
    PublishWhen, TrackError, Tracked,
};
use crate::reason::Reason;
use crate::socket::Client;
use crate::worker::post;

/// How long the presences of a channel wait for the join that replaces it. Wingbeat's clients repeat a join when one
/// more part of a page wants the topic, and the other members must not see the user leave.
const REPEATED_JOIN_LINGER: Duration = Duration::from_secs(2);

/// Presence: which users are in this topic.
impl<C: Channel> Context<C> {
    /// Adds the client to this topic's presence list, and sends it the list.
    ///
    /// ```
    /// # use serde_json::json;
    /// # use wingbeat_channels::*;
    /// # async fn example<C: Channel>(channel: C, cx: &mut Context<C>, user_id: u64) -> Result<Joined<C>, Refusal> {
    /// // In `join`:
    /// cx.join_presence(user_id, json!({ "status": "online" })).await?;
    /// Ok(channel.into())
    /// # }
    /// ```
    ///
    /// The `key` is usually the user ID, and `meta` can be any value that serializes to a JSON object. Every client in
    /// the topic receives a diff. The presence lasts until the channel closes or you call [`untrack`](Self::untrack).
    /// This method is equivalent to [`track`](Self::track) followed by [`push_presences`](Self::push_presences).
    ///
    /// # Calling this in `join`
    /// In `join`, this method only validates the key and meta and checks the limits. The presence is added right after
    /// the `ok` reply, so a rejected client never appears in the list. Until then, [`update`](Self::update) and
    /// `untrack` can't find the key. If other clients fill up the list in the meantime, the channel closes with
    /// `phx_error` after the reply.
    ///
    /// # Errors
    /// Returns the same errors as [`track`](Self::track), in which case the client doesn't receive the list. If you
    /// propagate the error from `join` with `?`, the join is rejected. The reason is `too many presences` if the topic
    /// or key has reached its limit, and an [internal error](crate::Refusal::internal) otherwise.
    pub async fn join_presence(&mut self, key: impl Display, meta: impl IntoPayload) -> Result<(), TrackError> {
        match self.after_reply() {
            Some(after_reply) => {
                let key = key.to_string();
                let meta = meta.into_payload()?;
                self.check_new_key(&key)?;
                self.endpoint().presence_service().check(&self.topic, &key, &meta)?;
                after_reply.add(JoinStep::Track { key, meta });
                after_reply.add(JoinStep::PushPresences);
            }
            None => {
                self.track(key, meta)?;
                Box::pin(self.push_presences()).await;
            }
        }
        Ok(())
    }

    /// Like [`join_presence`](Self::join_presence), but doesn't send the presence list to this client.
    ///
    /// ```
    /// # use serde_json::json;
    /// # use wingbeat_channels::*;
    /// # fn example(cx: &mut Context<impl Channel>) -> Result<(), Box<dyn std::error::Error>> {
    /// cx.track("camera:7", json!({ "muted": true }))?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// Use this method to track additional keys, or if the client doesn't display the list. It returns the `phx_ref`
    /// that clients use to identify the presence. The presence is added immediately, even in `join`.
    ///
    /// If another channel already tracks the same key, such as from another tab or device, the key gets an additional
    /// meta.
    ///
    /// # Errors
    /// Returns an error if this channel already tracks the key or has reached its limit on keys, if the meta isn't a
    /// JSON object, if the meta or key is too long, or if the topic's list is full.
    pub fn track(&mut self, key: impl Display, meta: impl IntoPayload) -> Result<PhxRef, TrackError> {
        let key = key.to_string();
        self.check_new_key(&key)?;
        let service = self.endpoint().presence_service();
        let (tracked, phx_ref) = service.track(self.topic.clone(), key, meta, Some(self.member()))?;
        // If the client was kicked, has expired or was logged out while this callback waited, remove the presence
        // again, because other clients must not see it.
        if is_dismissed(&self.client, &self.topic) || self.client.is_logged_out() {
            tracked.untrack_when(self.after_callback());
            return Ok(phx_ref);
        }
        let mine = &mut self.rare.get_or_insert_default().tracked;
        if mine.len() == mine.capacity() {
            // Most channels track only one key, so the first allocation has space for only one.
            mine.reserve_exact(mine.len().max(1));
        }
        mine.push(tracked);
        Ok(phx_ref)
    }

    /// Replaces the meta of a key that this channel tracks.
    ///
    /// ```
    /// # use serde_json::json;
    /// # use wingbeat_channels::*;
    /// # fn example(cx: &mut Context<impl Channel>, user_id: u64) -> Result<(), Box<dyn std::error::Error>> {
    /// cx.update(user_id, json!({ "status": "away" }))?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// Clients receive a single diff, in which the new meta's `phx_ref_prev` is the old meta's ref.
    ///
    /// # Errors
    /// Returns an error if the channel doesn't track the key, or if the meta is invalid.
    pub fn update(&mut self, key: impl Display, meta: impl IntoPayload) -> Result<PhxRef, TrackError> {
        let when = self.after_callback();
        self.find_tracked(&key)?.update_when(when, meta)
    }

    /// Like [`update`](Self::update), but computes the new meta from the old one.
    ///
    /// # Errors
    /// Returns the same errors as [`update`](Self::update).
    pub fn update_with<M: IntoPayload>(
        &mut self,
        key: impl Display,
        update: impl FnOnce(&Meta) -> M,
    ) -> Result<PhxRef, TrackError> {
        let when = self.after_callback();
        self.find_tracked(&key)?.update_with_when(when, update)
    }

    /// Stops tracking `key`. Does nothing if this channel does not track it.
    pub fn untrack(&mut self, key: impl Display) {
        let key = key.to_string();
        let when = self.after_callback();
        if let Some(rare) = &mut self.rare
            && let Some(index) = rare.tracked.iter().position(|tracked| *tracked.key() == *key)
        {
            rare.tracked.swap_remove(index).untrack_when(when);
        }
    }

    /// Stops tracking all keys of this channel.
    pub fn untrack_all(&mut self) {
        let when = self.after_callback();
        let Some(rare) = &mut self.rare else { return };
        for tracked in std::mem::take(&mut rare.tracked) {
            tracked.untrack_when(when);
        }
    }

    /// Lists the presences in this topic on all nodes, with the data that [`fetch`](crate::presence::Presence::fetch)
    /// adds.
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// # async fn example(cx: &mut Context<impl Channel>) {
    /// for user in cx.presences().await.iter() {
    ///     println!("{} has {} tabs open", user.key(), user.metas().len());
    /// }
    /// # }
    /// ```
    pub async fn presences(&self) -> Presences {
        self.client.endpoint().handle.presence_service().list(&self.topic).await
    }

    /// Returns the presences of one key in this topic, or `None` if it has none.
    pub async fn presence(&self, key: impl Display) -> Option<Listed> {
        self.client.endpoint().handle.presence_service().find(&self.topic, &key.to_string()).await
    }

    /// Returns the number of presences in this topic. This is cheap, because it only reads a counter.
    pub fn presence_count(&self) -> PresenceCount {
        self.client.endpoint().handle.presence_count(&self.topic)
    }

    /// Sends the topic's full presence list to this client in a `presence_state` event.
    ///
    /// The client then keeps the list up to date by applying diffs. With
    /// [`count_only`](crate::PresenceOptions::count_only), this method sends `presence_count` instead, and with
    /// [`server_only`](crate::PresenceOptions::server_only), it sends nothing. In `join`, the list is sent after the
    /// join reply and all other messages from `join`.
    ///
    /// If many clients need their first list at the same time, this method waits up to 50 ms so that they can share
    /// one.
    ///
    /// # Slow clients
    /// Once a client has the list, the server skips its diffs while it is too far behind, and sends it a new list when
    /// it has caught up. The client gets every diff if the channel [intercepts](Channel::INTERCEPT) `presence_diff`.
    pub async fn push_presences(&mut self) {
        if let Some(after_reply) = self.after_reply() {
            return after_reply.add(JoinStep::PushPresences);
        }
        let service = self.client.endpoint().handle.presence_service();
        match service.rules.of(&self.topic).options.mode {
            PresenceMode::ServerOnly => {}
            PresenceMode::CountOnly => self.push(PRESENCE_COUNT, self.presence_count()),
            PresenceMode::Full => {
                let may_wait = !service.rules.of(&self.topic).adds_nothing();
                // While the application's `Presence::fetch` delays the list, the client may apply newer diffs, which
                // the list would then undo. Two cases are safe: intercepted diffs wait until this callback has ended,
                // and a client without a list buffers the diffs until the list arrives.
                let is_overtaken = may_wait && self.has_presences && !C::INTERCEPT.contains(&PRESENCE_DIFF);
                if is_overtaken {
                    // An error means that some diffs were missed, so start again with a new list.
                    while Box::pin(self.push_list_and_diffs()).await.is_err() {}
                } else if self.has_presences {
                    let presences = service.list(&self.topic).await;
                    self.push_list(&presences);
                } else {
                    let presences = service.paced_list(&self.topic).await;
                    self.push_list(&presences);
                }
                self.has_presences = true;
            }
        }
    }

    /// Pushes the list as `presence_state`. The list caches its encoding, so all clients that get it share the work and
    /// the memory.
    fn push_list(&self, presences: &Presences) {
        let join_ref = self.join_ref.as_ref();
        let payload = presences.payload();
        if Self::may_replace_diffs() {
            let size = ListSize::new(payload.borrow().len());
            post::report(&self.client.connection, ChannelCommand::NoteList(self.instance, size));
        }
        let push = Outgoing::Push { join_ref, topic: self.topic.as_str(), event: PRESENCE_STATE, payload };
        let Some((prefix, rest)) = presences.pushes().encode(self.client.serializer, self.client.serializer(), &push)
        else {
            return self.push_payload(PRESENCE_STATE, payload);
        };
        if self.try_post(|connection| post::shared_push(connection, prefix, rest)).is_err() {
            self.end_after_loss();
        }
    }

    /// Whether a new list may replace the diffs of a slow client. It may not if the application decides what the diffs
    /// show, because the list could reveal more.
    fn may_replace_diffs() -> bool {
        C::REPLACES_PRESENCE_DIFFS && !C::INTERCEPT.contains(&PRESENCE_DIFF)
    }

    /// Pushes the list of presences, and then repeats the diffs that the client has received while `Presence::fetch`
    /// delayed that list. The list is older than these diffs, so it would otherwise undo them.
    async fn push_list_and_diffs(&mut self) -> Result<(), Lagged> {
        let mut broadcasts = self.endpoint().subscribe(self.topic.clone());
        let list = self.client.endpoint().handle.presence_service().list(&self.topic);
        let mut list = pin!(list);
        let mut diffs = Vec::new();
        let presences = loop {
            tokio::select! {
                biased;
                presences = &mut list => break presences,
                Some(broadcast) = broadcasts.recv() => {
                    let broadcast = broadcast?;
                    if is_diff(&broadcast) {
                        diffs.push(broadcast);
                    }
                }
            }
        };
        self.push_list(&presences);
        for diff in &diffs {
            self.push_payload(PRESENCE_DIFF, diff.payload());
        }
        while let Some(broadcast) = broadcasts.try_recv()? {
            if is_diff(&broadcast) {
                self.push_payload(PRESENCE_DIFF, broadcast.payload());
            }
        }
        Ok(())
    }

    /// Checks that this channel may track one more key, and does not track `key` yet.
    fn check_new_key(&self, key: &str) -> Result<(), TrackError> {
        let planned = self.after_reply().map(AfterReply::keys).unwrap_or_default();
        let mut keys = self.tracked().iter().map(Tracked::key).chain(planned.iter().map(String::as_str));
        if keys.any(|mine| mine == key) {
            return Err(TrackError::AlreadyTracked { topic: self.topic.clone(), key: key.to_owned() });
        }
        let max = self.endpoint().presence_service().rules.of(&self.topic).options.max_keys_per_channel;
        if self.tracked().len() + planned.len() >= max { Err(TrackError::TooManyKeys(max)) } else { Ok(()) }
    }

    /// When to publish a presence change that a callback makes: after the reply of that callback has been sent.
    fn after_callback(&self) -> PublishWhen {
        PublishWhen::AfterCallback(self.client.connection.id().worker())
    }

    fn tracked(&self) -> &[Tracked] {
        self.rare.as_ref().map_or(&[], |rare| &rare.tracked)
    }

    fn find_tracked(&mut self, key: &impl Display) -> Result<&mut Tracked, TrackError> {
        let key = key.to_string();
        let found = match &mut self.rare {
            Some(rare) => rare.tracked.iter_mut().find(|tracked| *tracked.key() == *key),
            None => None,
        };
        found.ok_or(TrackError::NotTracked { topic: self.topic.clone(), key })
    }

    /// Ends the presences of a channel that ends. If the client may come back, they linger first.
    pub(super) fn end_tracked(&mut self, reason: &Reason) {
        let Some(rare) = &mut self.rare else { return };
        let may_come_back = self.client.may_come_back(&self.topic, reason);
        let is_repeated = *reason == Reason::Duplicate && self.client.catches_up;
        let min_linger = if is_repeated { REPEATED_JOIN_LINGER } else { Duration::ZERO };
        // Dropping a `Tracked` ends its presence at once.
        for tracked in std::mem::take(&mut rare.tracked) {
            if may_come_back {
                tracked.linger(min_linger);
            }
        }
    }
}

impl Client {
    /// Whether the client may soon join `topic` again after its channel has ended for `reason`. If so, the channel's
    /// presences linger.
    pub(crate) fn may_come_back(&self, topic: &Topic, reason: &Reason) -> bool {
        let is_routine = match reason {
            Reason::Closed | Reason::Inactive | Reason::Duplicate | Reason::Draining => !self.is_logged_out(),
            // A stream of server-sent events can renew its token only by reconnecting. `is_logged_out` says nothing
            // here, because it also holds after the expiry of a socket.
            Reason::Expired => self.is_sse(),
            _ => false,
        };
        is_routine && self.removal(Some(topic)).is_none()
    }
}

fn is_diff(broadcast: &Broadcast) -> bool {
    broadcast.event() == PRESENCE_DIFF
}
