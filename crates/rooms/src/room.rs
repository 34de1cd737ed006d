//! The trait that an application implements: the state of a topic, and its callbacks.

use std::any::TypeId;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use wingbeat_channels::{Outcome, Refusal, Topic};

use crate::context::RoomContext;
use crate::member::Member;

/// An error from loading or saving a room. The `?` operator converts any `Send + Sync + 'static` error into it, as well
/// as `String` and `&str`.
pub type RoomError = Box<dyn std::error::Error + Send + Sync>;

/// The shared state of one topic. In a cluster, one node holds the room, and its members may be on any node.
///
/// ```
/// # use serde_json::json;
/// # use wingbeat_channels::*;
/// # use wingbeat_rooms::*;
/// # use serde::{Deserialize, Serialize};
/// # struct Database;
/// # impl Database {
/// #     async fn load(&self, _: &Topic, _: u64) -> std::io::Result<u64> { Ok(0) }
/// #     async fn save(&self, _: &Topic, _: u64, _: u64) -> std::io::Result<()> { Ok(()) }
/// # }
/// struct Poll {
///     votes: u64,
/// }
///
/// #[derive(Serialize, Deserialize)]
/// #[serde(tag = "event", content = "payload", rename_all = "snake_case")]
/// enum PollCall {
///     Vote,
/// }
///
/// impl Room for Poll {
///     type State = Database;
///     type In = PollCall;
///
///     async fn load(topic: &Topic, cx: &mut RoomContext<Self>) -> Result<Self, RoomError> {
///         Ok(Self { votes: cx.state().load(topic, cx.generation()).await? })
///     }
///
///     fn snapshot(&self, _: &Member) -> impl Serialize {
///         json!({ "votes": self.votes })
///     }
///
///     async fn handle_call(&mut self, _: PollCall, _: Option<&Member>, cx: &mut RoomContext<Self>) -> Outcome {
///         self.votes += 1;
///         cx.broadcast("voted", json!({ "votes": self.votes }));
///         Outcome::ok(json!({}))
///     }
///
///     async fn save(&mut self, cx: &mut RoomContext<Self>) -> Result<(), RoomError> {
///         Ok(cx.state().save(cx.topic(), cx.generation(), self.votes).await?)
///     }
/// }
/// ```
///
/// The server loads a room on the first join or call. Some time after the last member leaves, it saves and unloads the
/// room. Callbacks run one at a time, so you can use `&mut self` without a lock. Write them as `async fn`. They run on
/// the workers, so **they must not block their thread**. For blocking work, use `tokio::task::spawn_blocking`.
///
/// Each `handle_*` callback counts as a change that must be saved, unless it calls [`RoomContext::skip_save`]. By
/// default, a reply [waits for that save](crate::RoomOptions::with_save_before_reply).
///
/// # When a callback fails
///
/// If a `handle_*` callback panics, the server drops the room without saving it. The members rejoin, which loads the
/// room again.
///
/// A callback can run for 30 s, or for the room's [timeout](crate::RoomOptions::with_timeout) if that is longer. After
/// that, the server cancels the callback at its current `await` and saves the room as it is. The members then rejoin.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a room",
    note = "a room has a `State` type, an `In` type (serde), `load` and `handle_call`"
)]
pub trait Room: Sized + Send + 'static {
    /// The endpoint's state, such as a database pool. Use `()` if you have none.
    type State: Send + Sync + 'static;

    /// The calls that the room handles.
    ///
    /// For calls from clients, use an enum with `#[serde(tag = "event", content = "payload")]`. A variant such as
    /// `Update(Bytes)` accepts a binary push.
    ///
    /// A call to a room on another node is serialized, so any `#[serde(skip)]` field loses its value on the way. Debug
    /// builds and the `testing` module serialize every call, so you can catch this problem on a single node.
    type In: Serialize + DeserializeOwned + Send + 'static;

    /// Creates the room on the first join or call, usually by reading it from your database.
    ///
    /// Loading times out after 30 s. It doesn't count as a change that needs to be saved.
    ///
    /// If this returns an error, all waiting joins and calls are rejected. Callers receive a [`Refusal`] unchanged. For
    /// any other error, the server logs it and callers receive `internal error`.
    fn load(topic: &Topic, cx: &mut RoomContext<Self>) -> impl Future<Output = Result<Self, RoomError>> + Send;

    /// Returns the state to send in the join reply to `member`. It is called right after
    /// [`handle_join`](Self::handle_join). Default: `{}`.
    fn snapshot(&self, member: &Member) -> impl Serialize {
        let _ = member;
        serde_json::Map::new()
    }

    /// Returns a binary snapshot to send in the join reply. If this returns `None`, as it does by default, the server
    /// sends the result of [`snapshot`](Self::snapshot) instead.
    fn binary_snapshot(&self, member: &Member) -> Option<Bytes> {
        let _ = member;
        None
    }

    /// Handles a call from a member or, if `from` is `None`, from an [HTTP route or background job](crate::call).
    ///
    /// The caller receives the outcome after any broadcasts that the call triggered. To reply with bytes, return
    /// `Outcome::ok(Payload::Binary(bytes))`. [`Outcome::Stop`] closes the caller's channel, not the room.
    fn handle_call(
        &mut self,
        call: Self::In,
        from: Option<&Member>,
        cx: &mut RoomContext<Self>,
    ) -> impl Future<Output = Outcome> + Send;

    /// Admits or rejects a joining client. By default, everyone is admitted.
    ///
    /// `member` isn't one of the room's [members](RoomContext::members) yet, so it receives no broadcasts or pushes
    /// from this callback. Its snapshot is taken afterward, and includes any changes that this callback makes.
    fn handle_join(
        &mut self,
        member: &Member,
        cx: &mut RoomContext<Self>,
    ) -> impl Future<Output = Result<(), Refusal>> + Send {
        let _ = member;
        cx.skip_save();
        async { Ok(()) }
    }

    /// Called when a member leaves or is removed, even if the member's node has crashed.
    ///
    /// This isn't called for the remaining members when the room ends. Don't save a list of members, because it would
    /// be out of date the next time the room is loaded.
    ///
    /// This room keeps a list of who is connected for its snapshot, and excludes the list from its saved state:
    ///
    /// ```
    /// use serde::{Deserialize, Serialize};
    /// use std::collections::BTreeMap;
    /// use serde_json::json;
    /// use wingbeat_channels::{Outcome, Refusal, Topic};
    /// use wingbeat_rooms::{Member, Room, RoomContext, RoomError};
    ///
    /// #[derive(Default, Serialize, Deserialize)]
    /// struct Quiz {
    ///     round: u32,
    ///     #[serde(skip)] // empty after each load, and refilled as members rejoin
    ///     connected: BTreeMap<u64, String>, // names by member ID
    /// }
    ///
    /// #[derive(Deserialize)]
    /// struct Player {
    ///     name: String,
    /// }
    ///
    /// impl Room for Quiz {
    ///     type State = ();
    ///     type In = ();
    ///
    ///     async fn load(_: &Topic, _: &mut RoomContext<Self>) -> Result<Self, RoomError> {
    ///         Ok(Self::default())
    ///     }
    ///
    ///     async fn handle_join(
    ///         &mut self,
    ///         member: &Member,
    ///         cx: &mut RoomContext<Self>,
    ///     ) -> Result<(), Refusal> {
    ///         cx.skip_save();
    ///         let Player { name } = member.meta().parse()?;
    ///         cx.broadcast("entered", json!({ "id": member.id(), "name": name }));
    ///         self.connected.insert(member.id(), name);
    ///         Ok(())
    ///     }
    ///
    ///     async fn handle_leave(&mut self, member: &Member, cx: &mut RoomContext<Self>) {
    ///         cx.skip_save();
    ///         self.connected.remove(&member.id());
    ///         cx.broadcast("left", json!({ "id": member.id() }));
    ///     }
    ///
    ///     fn snapshot(&self, _: &Member) -> impl Serialize {
    ///         json!({ "round": self.round, "connected": self.connected })
    ///     }
    ///
    ///     async fn handle_call(&mut self, _: (), _: Option<&Member>, _: &mut RoomContext<Self>) -> Outcome {
    ///         Outcome::NoReply
    ///     }
    /// }
    /// ```
    ///
    /// The joining client doesn't receive its own `entered` broadcast, because it isn't a member yet. Its name arrives
    /// in the snapshot instead.
    fn handle_leave(&mut self, member: &Member, cx: &mut RoomContext<Self>) -> impl Future<Output = ()> + Send {
        let _ = member;
        cx.skip_save();
        async {}
    }

    /// Called at the interval set by [`RoomOptions::with_tick`](crate::RoomOptions::with_tick) while the room is
    /// loaded. `elapsed` is the time since the last tick. If the room is too busy for a tick, it skips that tick.
    fn handle_tick(&mut self, elapsed: Duration, cx: &mut RoomContext<Self>) -> impl Future<Output = ()> + Send {
        let _ = elapsed;
        cx.skip_save();
        async {}
    }

    /// Called when the timer set by [`RoomContext::set_timer`] fires.
    fn handle_timer(&mut self, cx: &mut RoomContext<Self>) -> impl Future<Output = ()> + Send {
        cx.skip_save();
        async {}
    }

    /// Writes the room's state to your database. The default implementation stores nothing.
    ///
    /// Joins and calls wait while this runs, and it times out after 30 s. Write only if the stored
    /// [generation](RoomContext::generation) isn't greater than the room's.
    ///
    /// If saving fails or panics, the server logs the error, keeps the room in memory, and retries after 0.25 s. The
    /// delay then grows to at most 8 s, or to at most 1 s while calls are failing with `not saved`. If saves fail
    /// during a drain, the members receive `phx_error` and can't rejoin until the drain ends.
    fn save(&mut self, cx: &mut RoomContext<Self>) -> impl Future<Output = Result<(), RoomError>> + Send {
        let _ = cx;
        NoSave
    }
}

/// Whether `R` implements [`Room::save`].
pub(crate) fn has_save<R: Room>() -> bool {
    fn future_type<R: Room, F: 'static>(_: fn(&'static mut R, &'static mut RoomContext<R>) -> F) -> TypeId {
        TypeId::of::<F>()
    }
    future_type(R::save) != TypeId::of::<NoSave>()
}

/// The future of the default [`Room::save`]. It has a type of its own, by which [`has_save`] recognizes it.
struct NoSave;

impl Future for NoSave {
    type Output = Result<(), RoomError>;

    fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Self::Output> {
        Poll::Ready(Ok(()))
    }
}
