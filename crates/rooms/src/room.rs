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

/// Why a room cannot be loaded or saved. `?` converts any error into it.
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
/// A room is loaded at the first join or call, and saved and dropped some time after its last member has left. Its
/// callbacks run one at a time, so `&mut self` needs no lock. Write them as `async fn`. They run on the workers, so
/// **they must not block their thread**: use `tokio::task::spawn_blocking` for blocking calls.
///
/// Each `handle_*` callback counts as a change that must be saved, unless it calls [`RoomContext::skip_save`]. By
/// default, a reply [waits for that save](crate::RoomOptions::with_save_before_reply).
///
/// If such a callback panics, the server drops the room without a save. The members join again, which loads the room
/// again. A callback may wait for 30 s, or for the room's [timeout](crate::RoomOptions::with_timeout) if that is
/// longer. After that, the server cancels the callback at its `await` and saves the room as it is. The members then
/// join again.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a room",
    note = "a room has a `State` type, an `In` type (serde), `load` and `handle_call`"
)]
pub trait Room: Sized + Send + 'static {
    /// The endpoint's state, such as a pool of database connections; `()` if none.
    type State: Send + Sync + 'static;

    /// The calls of the room. For calls of clients, use an enum with `#[serde(tag = "event", content = "payload")]`. A
    /// variant such as `Update(Bytes)` takes a binary push.
    ///
    /// Calls are serialized to travel between nodes, so a field that serde skips does not arrive. Debug builds and the
    /// testing kit serialize all calls, so that a test on one node reveals such a field.
    type In: Serialize + DeserializeOwned + Send + 'static;

    /// Creates the room, usually from your store. This may take 30 s. Loading does not count as a change that must be
    /// saved.
    ///
    /// An error refuses all waiting joins and calls. If the error is a [`Refusal`], the callers get it unchanged. The
    /// server logs any other error, and the callers get `internal error`.
    fn load(topic: &Topic, cx: &mut RoomContext<Self>) -> impl Future<Output = Result<Self, RoomError>> + Send;

    /// The reply to the join of `member`. It is made right after [`handle_join`](Self::handle_join). Default: `{}`.
    fn snapshot(&self, member: &Member) -> impl Serialize {
        let _ = member;
        serde_json::Map::new()
    }

    /// The reply to the join as bytes. If this returns `None`, as it does by default, [`snapshot`](Self::snapshot) is
    /// the reply.
    fn binary_snapshot(&self, member: &Member) -> Option<Bytes> {
        let _ = member;
        None
    }

    /// Handles a call of a member or, if `from` is `None`, of a [route or job](crate::call). The caller gets the
    /// outcome after the broadcasts of this call. [`Outcome::Stop`] ends the channel that has called, not the room. For
    /// a reply with bytes, return `Outcome::ok(Payload::Binary(bytes))`.
    fn handle_call(
        &mut self,
        call: Self::In,
        from: Option<&Member>,
        cx: &mut RoomContext<Self>,
    ) -> impl Future<Output = Outcome> + Send;

    /// Admits `member`, or refuses it. Default: admits all.
    ///
    /// `member` is not yet one of the [members](RoomContext::members), so it gets no broadcast or push from this
    /// callback. Its snapshot is made afterwards, and so includes what this callback has changed.
    fn handle_join(
        &mut self,
        member: &Member,
        cx: &mut RoomContext<Self>,
    ) -> impl Future<Output = Result<(), Refusal>> + Send {
        let _ = member;
        cx.skip_save();
        async { Ok(()) }
    }

    /// Runs when an admitted member is gone, even if the member's node has crashed. It does not run for the remaining
    /// members when the room ends. So do not save a list of members: the list would be out of date at the next load.
    fn handle_leave(&mut self, member: &Member, cx: &mut RoomContext<Self>) -> impl Future<Output = ()> + Send {
        let _ = member;
        cx.skip_save();
        async {}
    }

    /// Runs at the interval of [`RoomOptions::with_tick`](crate::RoomOptions::with_tick) while the room is loaded.
    /// `elapsed` is the time since the last tick. Ticks that the room was too busy for are left out.
    fn handle_tick(&mut self, elapsed: Duration, cx: &mut RoomContext<Self>) -> impl Future<Output = ()> + Send {
        let _ = elapsed;
        cx.skip_save();
        async {}
    }

    /// Runs when the time of [`RoomContext::set_timer`] is over.
    fn handle_timer(&mut self, cx: &mut RoomContext<Self>) -> impl Future<Output = ()> + Send {
        cx.skip_save();
        async {}
    }

    /// Stores the room, within 30 s; joins and calls wait meanwhile. If it fails or panics, the server logs the error,
    /// keeps the room in memory, and tries again. Write only if the store has no greater
    /// [generation](RoomContext::generation). Default: stores nothing.
    ///
    /// The first retry comes after 0.25 s. The delay then grows to at most 8 s, or at most 1 s while calls get
    /// `not saved`. If saves fail during a drain, the members get `phx_error`, and cannot join until the drain ends.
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
