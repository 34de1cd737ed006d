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

/// Lets a room's callbacks list members, send messages, start tasks and set a timer.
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
    /// Returns the application's state.
    pub fn state(&self) -> &R::State {
        (*self.state).as_ref()
    }

    /// Returns the topic of the room.
    pub fn topic(&self) -> &Topic {
        self.audience.address.topic()
    }

    /// Returns the endpoint of the node that owns the room, for example to broadcast to other topics.
    pub fn endpoint(&self) -> &EndpointHandle {
        &self.audience.endpoint
    }

    /// Returns the room's fencing token, which increases each time the room is loaded on any node and each time a save
    /// fails.
    ///
    /// Use it to keep a stale save from overwriting newer data. A write can reach your database late, after the save
    /// has timed out or after its node has lost the room. Store the generation with the room in both
    /// [`load`](Room::load) and [`save`](Room::save), and write only if the stored generation isn't greater than this
    /// one.
    ///
    /// The generation is roughly the current time in microseconds, and is less than 2^53. It comes from the broker's
    /// clock, or from the node's clock if there is no broker. If that clock is set back, a database that compares
    /// generations rejects loads until the clock has caught up.
    pub fn generation(&self) -> u64 {
        self.audience.generation + u64::from(self.audience.failed_saves)
    }

    /// Returns the members on all nodes, in no particular order.
    pub fn members(&self) -> impl ExactSizeIterator<Item = &Member> {
        self.audience.members()
    }

    /// Sends `event` to all members, in order with the room's other broadcasts and pushes. Other subscribers of the
    /// topic receive it as an ordinary broadcast. It isn't stored in the topic's
    /// [history](wingbeat_channels::Endpoint::with_history).
    ///
    /// If the payload can't be serialized, or the event is [reserved](BroadcastError::Reserved), the
    /// room sends nothing and logs an error. It does not panic, because all members would lose their unsaved changes.
    pub fn broadcast(&mut self, event: &str, payload: impl IntoPayload) {
        let sent = self.try_broadcast(event, payload);
        log_unsent(self.topic(), sent);
    }

    /// Like [`broadcast`](Self::broadcast), but skips `member`.
    pub fn broadcast_from(&mut self, member: &Member, event: &str, payload: impl IntoPayload) {
        let sent = self.try_broadcast_from(member, event, payload);
        log_unsent(self.topic(), sent);
    }

    /// Like [`broadcast`](Self::broadcast), but sends only to the member with this [ID](Member::id), if it is still in
    /// the room. To push to several members, collect their IDs first:
    /// `let ids: Vec<_> = cx.members().map(Member::id).collect();`.
    pub fn push(&mut self, member: u64, event: &str, payload: impl IntoPayload) {
        let sent = self.try_push(member, event, payload);
        log_unsent(self.topic(), sent);
    }

    /// Like [`broadcast`](Self::broadcast), but returns an error instead of logging it. Use it for an event or a
    /// payload that came from a client, and change the room's state only if it succeeds.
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
    /// Returns an error if the payload can't be serialized, or the event is reserved. In that case,
    /// nothing is sent.
    pub fn try_broadcast(&mut self, event: &str, payload: impl IntoPayload) -> Result<(), BroadcastError> {
        self.audience.broadcast(event, hooks::check(event, payload)?, None);
        Ok(())
    }

    /// Like [`broadcast_from`](Self::broadcast_from), but returns an error instead of logging it.
    ///
    /// # Errors
    /// Returns the same errors as [`try_broadcast`](Self::try_broadcast).
    pub fn try_broadcast_from(
        &mut self,
        member: &Member,
        event: &str,
        payload: impl IntoPayload,
    ) -> Result<(), BroadcastError> {
        self.audience.broadcast(event, hooks::check(event, payload)?, Some(member.id));
        Ok(())
    }

    /// Like [`push`](Self::push), but returns an error instead of logging it.
    ///
    /// # Errors
    /// Returns the same errors as [`try_broadcast`](Self::try_broadcast). Pushing to a member that has left is not an
    /// error.
    pub fn try_push(&mut self, member: u64, event: &str, payload: impl IntoPayload) -> Result<(), BroadcastError> {
        self.audience.push(member, event, hooks::check(event, payload)?);
        Ok(())
    }

    /// Like [`broadcast`](Self::broadcast), but takes a variant of an enum with
    /// `#[serde(tag = "event", content = "payload")]`. For any other value, the room sends nothing and logs an error.
    pub fn broadcast_event(&mut self, event: impl Serialize) {
        let sent = split(event).and_then(|raw| self.try_broadcast(&raw.event, raw.payload));
        log_unsent(self.topic(), sent);
    }

    /// Like [`broadcast_from`](Self::broadcast_from), but takes an enum variant as described in
    /// [`broadcast_event`](Self::broadcast_event).
    pub fn broadcast_event_from(&mut self, member: &Member, event: impl Serialize) {
        let sent = split(event).and_then(|raw| self.try_broadcast_from(member, &raw.event, raw.payload));
        log_unsent(self.topic(), sent);
    }

    /// Like [`push`](Self::push), but takes an enum variant as described in [`broadcast_event`](Self::broadcast_event).
    pub fn push_event(&mut self, member: u64, event: impl Serialize) {
        let sent = split(event).and_then(|raw| self.try_push(member, &raw.event, raw.payload));
        log_unsent(self.topic(), sent);
    }

    /// Starts a background task for slow work, such as a request to another service.
    ///
    /// The room keeps handling joins and calls while the task runs. To change the room, the task calls
    /// [`RoomHandle::update`].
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
    /// The task keeps the room in memory, even if the room has no members. It is canceled when the room ends, and isn't
    /// restarted when the room is loaded again.
    ///
    /// The task runs on a worker, so it must not block its thread. If it panics, the room is saved and reloaded.
    ///
    /// During a drain, the server first closes its connections, and then waits for the task for up to three quarters of
    /// the remaining time. Until then, the room stays on this node and keeps serving members on other nodes.
    pub fn spawn<F: Future<Output = ()> + Send + 'static>(
        &mut self,
        task: impl FnOnce(RoomHandle<R>) -> F,
    ) -> RoomTask {
        task::spawn(&mut self.audience, task)
    }

    /// Schedules [`Room::handle_timer`] to run once, after `delay`. A room has only one timer, so this replaces any
    /// earlier one.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use wingbeat_rooms::*;
    /// # fn example(cx: &mut RoomContext<impl Room>) {
    /// // Each bid postpones the end of the auction. `handle_timer` announces the winner.
    /// cx.set_timer(Duration::from_secs(30));
    /// # }
    /// ```
    ///
    /// The timer keeps the room in memory, unless the node has [too many rooms](crate::RoomOptions::with_max_rooms).
    ///
    /// A timer that is due runs before any later join or call. If a timer keeps becoming due again, the room handles
    /// the waiting calls after 16 runs or 1 s.
    ///
    /// # Preserve a deadline across restarts
    /// The timer isn't saved, and a drain doesn't wait for it. To keep a deadline, such as the end of an auction, save
    /// it as a `SystemTime`. Then restore the timer in [`load`](Room::load) with
    /// `cx.set_timer(deadline.duration_since(SystemTime::now()).unwrap_or_default())`. If the deadline has passed,
    /// `handle_timer` runs before the first join or call, so the auction can't accept a late bid.
    ///
    /// - Close the auction in `handle_timer` without rechecking the deadline. In a test, the timer follows a simulated
    ///   clock while `SystemTime::now()` follows the real one, so the deadline would still appear to be in the future.
    /// - A room is loaded only when someone joins or calls it. If the auction must close even when the room is empty,
    ///   have a background job call each room whose deadline has passed.
    /// - A deadline can pass during an outage. After a node is killed, its rooms are unreachable for up to 15 s. To
    ///   give your users that time back, extend the deadline in `load`.
    pub fn set_timer(&mut self, delay: Duration) {
        self.audience.agenda().set_timer(Some(tokio::time::Instant::now().into_std() + delay.min(FOREVER)));
    }

    /// Cancels the [timer](Self::set_timer), if it is set.
    pub fn cancel_timer(&mut self) {
        self.audience.agenda().set_timer(None);
    }

    /// Removes the member with this [ID](Member::id), if it is still in the room.
    ///
    /// The client receives everything the room has sent so far, followed by `phx_close`, which tells it not to rejoin
    /// automatically. [`Room::handle_leave`] runs after the current callback.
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
    ///
    /// To keep the client out, also reject it in [`Room::handle_join`]. During `handle_join`, the joining client isn't
    /// a member yet, so `kick` has no effect on it.
    ///
    /// During an outage, the client might receive `phx_error` instead of `phx_close` and rejoin automatically. The kick
    /// then usually arrives late and removes the client again.
    pub fn kick(&mut self, member: u64) {
        self.audience.kick(member, Some(Dismissal::Kicked));
    }

    /// Ends the room after the current callback.
    ///
    /// The server cancels the room's tasks, saves the room and unloads it. Members receive everything the room has
    /// sent, followed by `phx_close`, which tells their clients not to rejoin automatically. During an outage, a client
    /// might receive `phx_error` instead and rejoin, and nothing removes it a second time.
    ///
    /// Any waiting or later join or call loads the room again. To prevent this, record in your database that the room
    /// has ended, and return a `Refusal` from [`Room::load`]. Don't call `end` in every `load` instead, because callers
    /// would wait for their timeout and then get `room unavailable`.
    pub fn end(&mut self) {
        self.audience.agenda().is_finished = true;
    }

    /// Declares that the current callback changes nothing that needs to be [saved](Room::save), for example because a
    /// user only moved their cursor.
    ///
    /// The server can't tell whether a callback changed the room's state. Without this call, it treats every run of a
    /// `handle_*` callback as a change, even if the callback rejects the call or is canceled.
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
