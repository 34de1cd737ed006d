//! The context that a room's callbacks get: it sends to the members, starts tasks, and knows the generation.

use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use wingbeat_base::error_throttled;
use wingbeat_channels::{BroadcastError, EndpointHandle, IntoPayload, RawEvent, Topic, hooks};

use crate::audience::Audience;
use crate::cluster::message::Dismissal;
use crate::member::Member;
use crate::options::FOREVER;
use crate::room::Room;
use crate::task::{self, RoomHandle, RoomTask};

/// The application's state of an endpoint.
pub(crate) type State<A> = Arc<dyn AsRef<A> + Send + Sync>;

/// The context of a room's callbacks: the room's members, and the methods to send to them, start tasks and set a timer.
///
/// ```
/// # use serde_json::json;
/// # use wingbeat_rooms::*;
/// # fn example(cx: &mut RoomContext<impl Room>, player: &Member) {
/// cx.push(player.id(), "card", json!({ "rank": "ace" })); // only this player sees the card
/// cx.broadcast_from(player, "drew", json!({ "player": player.id() }));
/// # }
/// ```
///
/// The table [Ways to send](wingbeat_channels::Context#ways-to-send) compares its methods with those of channels and
/// routes.
pub struct RoomContext<R: Room> {
    pub(crate) audience: Audience,
    pub(crate) state: State<R::State>,
}

impl<R: Room> RoomContext<R> {
    /// The application's state.
    pub fn state(&self) -> &R::State {
        (*self.state).as_ref()
    }

    /// The topic of the room.
    pub fn topic(&self) -> &Topic {
        self.audience.address.topic()
    }

    /// The endpoint of the node that owns the room, for example to broadcast to other topics.
    pub fn endpoint(&self) -> &EndpointHandle {
        &self.audience.endpoint
    }

    /// A number that grows with each load of this topic on any node, and with each failed save. It is below 2^53.
    ///
    /// Use it to keep an old save from overwriting newer data. A save can reach your store late: after it has timed
    /// out, or after its node has lost the room. So store the generation with the room, both in [`load`](Room::load)
    /// and in [`save`](Room::save). Write only if the stored generation is not greater than this one.
    ///
    /// A generation is roughly the time in microseconds. It comes from the broker's clock, or from the node's clock if
    /// there is no broker. If that clock is set back, a store that compares generations refuses loads until the clock
    /// has caught up.
    pub fn generation(&self) -> u64 {
        self.audience.generation + u64::from(self.audience.failed_saves)
    }

    /// The members on all nodes, in no particular order.
    pub fn members(&self) -> impl ExactSizeIterator<Item = &Member> {
        self.audience.members()
    }

    /// Sends `event` to all members, in order with the room's other broadcasts and pushes. Other subscribers of the
    /// topic get it as any broadcast. A [history](wingbeat_channels::Endpoint::with_history) does not keep it.
    ///
    /// If the payload is neither a JSON object nor bytes, or the event is [reserved](BroadcastError::Reserved), the
    /// room sends nothing and logs an error. It does not panic, because all members would lose their unsaved changes.
    pub fn broadcast(&mut self, event: &str, payload: impl IntoPayload) {
        let sent = self.try_broadcast(event, payload);
        log_unsent(self.topic(), sent);
    }

    /// As [`broadcast`](Self::broadcast), but not to `member`.
    pub fn broadcast_from(&mut self, member: &Member, event: &str, payload: impl IntoPayload) {
        let sent = self.try_broadcast_from(member, event, payload);
        log_unsent(self.topic(), sent);
    }

    /// As [`broadcast`](Self::broadcast), but only to the member with this [id](Member::id), if it is still there. To
    /// push to several, collect their ids first: `let ids: Vec<_> = cx.members().map(Member::id).collect();`.
    pub fn push(&mut self, member: u64, event: &str, payload: impl IntoPayload) {
        let sent = self.try_push(member, event, payload);
        log_unsent(self.topic(), sent);
    }

    /// As [`broadcast`](Self::broadcast), but returns an error instead of logging it. Use it for an event or a payload
    /// that came from a client, and change the room's state only if it succeeds.
    ///
    /// ```
    /// # use wingbeat_channels::Outcome;
    /// # use wingbeat_rooms::*;
    /// # fn example(cx: &mut RoomContext<impl Room>, cursor: serde_json::Value) -> Outcome {
    /// match cx.try_broadcast("cursor", cursor) {
    ///     Ok(()) => Outcome::NoReply,
    ///     Err(error) => Outcome::reason(error),
    /// }
    /// # }
    /// ```
    ///
    /// # Errors
    /// The payload is neither a JSON object nor bytes, or the event is reserved. Nobody gets the message then.
    pub fn try_broadcast(&mut self, event: &str, payload: impl IntoPayload) -> Result<(), BroadcastError> {
        self.audience.broadcast(event, hooks::check(event, payload)?, None);
        Ok(())
    }

    /// As [`broadcast_from`](Self::broadcast_from), but returns an error instead of logging it.
    ///
    /// # Errors
    /// As [`try_broadcast`](Self::try_broadcast).
    pub fn try_broadcast_from(
        &mut self,
        member: &Member,
        event: &str,
        payload: impl IntoPayload,
    ) -> Result<(), BroadcastError> {
        self.audience.broadcast(event, hooks::check(event, payload)?, Some(member.id));
        Ok(())
    }

    /// As [`push`](Self::push), but returns an error instead of logging it.
    ///
    /// # Errors
    /// As [`try_broadcast`](Self::try_broadcast). A member that has left is no error.
    pub fn try_push(&mut self, member: u64, event: &str, payload: impl IntoPayload) -> Result<(), BroadcastError> {
        self.audience.push(member, event, hooks::check(event, payload)?);
        Ok(())
    }

    /// As [`broadcast`](Self::broadcast), for a variant of an enum with `#[serde(tag = "event", content = "payload")]`.
    /// For any other value, the room sends nothing and logs an error.
    pub fn broadcast_event(&mut self, event: impl Serialize) {
        let sent = split(event).and_then(|raw| self.try_broadcast(&raw.event, raw.payload));
        log_unsent(self.topic(), sent);
    }

    /// As [`broadcast_from`](Self::broadcast_from), for an enum as in [`broadcast_event`](Self::broadcast_event).
    pub fn broadcast_event_from(&mut self, member: &Member, event: impl Serialize) {
        let sent = split(event).and_then(|raw| self.try_broadcast_from(member, &raw.event, raw.payload));
        log_unsent(self.topic(), sent);
    }

    /// As [`push`](Self::push), for an enum as in [`broadcast_event`](Self::broadcast_event).
    pub fn push_event(&mut self, member: u64, event: impl Serialize) {
        let sent = split(event).and_then(|raw| self.try_push(member, &raw.event, raw.payload));
        log_unsent(self.topic(), sent);
    }

    /// Starts a task for work that waits, such as a request to another service. The room goes on serving meanwhile. The
    /// task changes the room with [`RoomHandle::update`].
    ///
    /// ```
    /// # use serde_json::json;
    /// # use wingbeat_channels::{Outcome, Topic};
    /// # use wingbeat_rooms::{Member, Room, RoomContext, RoomError};
    /// # async fn fetch_price() -> u32 { 7 }
    /// # struct Shop { price: u32 }
    /// # impl Room for Shop {
    /// #     type State = ();
    /// #     type In = ();
    /// #     async fn load(_: &Topic, _: &mut RoomContext<Self>) -> Result<Self, RoomError> { Ok(Self { price: 0 }) }
    /// #     async fn handle_call(&mut self, _: (), _: Option<&Member>, cx: &mut RoomContext<Self>) -> Outcome {
    /// cx.spawn(async |room| {
    ///     let price = fetch_price().await;
    ///     room.update(move |shop, cx| {
    ///         shop.price = price;
    ///         cx.broadcast("price", json!({ "price": price }));
    ///     })
    ///     .await;
    /// });
    /// #         Outcome::NoReply
    /// #     }
    /// # }
    /// ```
    ///
    /// The task keeps the room loaded, even without members. It is cancelled when the room ends, and the next load does
    /// not restart it.
    ///
    /// A drain first closes the connections, and then waits for the task for up to three quarters of its remaining
    /// time. Meanwhile the room stays on this node, and serves the members on other nodes.
    ///
    /// The task runs on a worker, so it must not block its thread. If it panics, the room is saved and loaded again.
    pub fn spawn<F: Future<Output = ()> + Send + 'static>(
        &mut self,
        task: impl FnOnce(RoomHandle<R>) -> F,
    ) -> RoomTask {
        task::spawn(&mut self.audience, task)
    }

    /// Makes [`Room::handle_timer`] run once, after `delay`. A room has one timer, so this replaces an earlier one.
    ///
    /// The timer keeps the room loaded, unless the node has [too many rooms](crate::RoomOptions::with_max_rooms). It is
    /// not saved, and a drain does not wait for it. So save the deadline with the room, and set the timer again in
    /// [`load`](Room::load). A timer that is due runs before any later join or call, and a delay of zero in `load` makes
    /// it run before the first one. A timer that is always due again lets the waiting calls through after 16 runs or 1 s.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use wingbeat_rooms::*;
    /// # fn example(cx: &mut RoomContext<impl Room>) {
    /// // Each bid postpones the end of the auction. `handle_timer` announces the winner.
    /// cx.set_timer(Duration::from_secs(30));
    /// # }
    /// ```
    pub fn set_timer(&mut self, delay: Duration) {
        self.audience.agenda().set_timer(Some(tokio::time::Instant::now().into_std() + delay.min(FOREVER)));
    }

    /// Cancels the [timer](Self::set_timer), if it is set.
    pub fn cancel_timer(&mut self) {
        self.audience.agenda().set_timer(None);
    }

    /// Removes the member with this [id](Member::id), if it is still there. It gets what the room has sent so far, and
    /// then `phx_close`, so its client does not join again by itself. [`Room::handle_leave`] runs after the current
    /// callback. If an outage has already made the client join again, the kick ends that join, too.
    ///
    /// To keep the client out, also refuse it in [`Room::handle_join`]. During `handle_join`, the joining client is not
    /// a member yet, so `kick` has no effect on it.
    ///
    /// ```
    /// # use wingbeat_rooms::*;
    /// # fn example(cx: &mut RoomContext<impl Room>) {
    /// // A user is a member once for each tab.
    /// let tabs = cx.members().filter(|member| member.socket_id() == Some("users:7"));
    /// for id in tabs.map(Member::id).collect::<Vec<_>>() {
    ///     cx.kick(id);
    /// }
    /// # }
    /// ```
    pub fn kick(&mut self, member: u64) {
        self.audience.kick(member, Some(Dismissal::Kicked));
    }

    /// Ends the room after the current callback. Its tasks are cancelled, and it is saved and dropped. The members get
    /// what the room has sent, and then `phx_close`, so their clients do not join again by themselves.
    ///
    /// A waiting or later join or call loads the room again. To prevent that, record in your store that the room has
    /// ended, and return a refusal from [`Room::load`]. Do not call `end` in every `load` instead: callers would wait
    /// until their timeout, and then get `room unavailable`.
    pub fn end(&mut self) {
        self.audience.agenda().is_finished = true;
    }

    /// Declares that the current callback changes nothing that [`save`](Room::save) stores, as when a cursor moves.
    pub fn skip_save(&mut self) {
        self.audience.is_changing = false;
    }
}

/// Splits an event into its name and its payload.
fn split(event: impl Serialize) -> Result<RawEvent, BroadcastError> {
    RawEvent::new(event).map_err(|error| BroadcastError::Payload(error.into()))
}

fn log_unsent(topic: &Topic, sent: Result<(), BroadcastError>) {
    if let Err(error) = sent {
        error_throttled!(
            topic = topic.as_str(),
            error = error.to_string(),
            "a room cannot send a message; nobody gets it"
        );
    }
}

impl<R: Room> std::fmt::Debug for RoomContext<R> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut debug = f.debug_struct("RoomContext");
        debug.field("topic", self.topic()).field("generation", &self.generation()).finish_non_exhaustive()
    }
}
