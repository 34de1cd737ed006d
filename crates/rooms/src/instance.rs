//! A room of any type as a trait object, so that the rest of the crate is compiled only once.

use std::any::{Any, TypeId, type_name};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use wingbeat_base::{LogThrottle, warn_throttled};
use wingbeat_channels::pubsub::BoxFuture;
use wingbeat_channels::{Outcome, Payload, PayloadError, Refusal};
use wingbeat_phoenix::hooks::TopicPattern;

use crate::audience::Audience;
use crate::call::Call;
use crate::context::{RoomContext, State};
use crate::member::Member;
use crate::options::RoomOptions;
use crate::room::{Room, RoomError, has_save};
use crate::task::Update;

/// The data that all rooms of one topic pattern share: their type, their options and their counters.
pub(crate) struct RoomKind {
    pub(crate) pattern: TopicPattern,
    pub(crate) options: RoomOptions,
    /// Whether replies wait for saves: the room implements `save`, and the options do not opt out.
    pub(crate) saves_before_reply: bool,
    pub(crate) type_id: TypeId,
    pub(crate) type_name: &'static str,
    /// The number of rooms that are loading or loaded.
    pub(crate) rooms: AtomicUsize,
    /// When the node last looked for rooms without members to get below `max_rooms`, and whether it found any.
    pub(crate) swept: Mutex<Option<(Instant, bool)>>,
    /// Throttles the log lines about exceeded limits, because refused clients retry.
    pub(crate) limit_log: LogThrottle,
    /// Whether calls are serialized even for a room on this node. A test on one node then shows which fields the
    /// serialization loses.
    pub(crate) serializes_calls: AtomicBool,
    pub(crate) new: Box<dyn Fn(Audience) -> Box<dyn Instance> + Send + Sync>,
}

impl RoomKind {
    pub(crate) fn of<R: Room>(pattern: TopicPattern, options: RoomOptions, state: State<R::State>) -> Self {
        let new = move |audience| -> Box<dyn Instance> {
            Box::new(TypedInstance::<R> { room: None, cx: RoomContext { audience, state: state.clone() } })
        };
        Self {
            pattern,
            saves_before_reply: has_save::<R>() && options.saves_before_reply.unwrap_or(true),
            options,
            type_id: TypeId::of::<R>(),
            type_name: type_name::<R>(),
            rooms: AtomicUsize::new(0),
            swept: Mutex::new(None),
            limit_log: LogThrottle::default(),
            serializes_calls: AtomicBool::new(cfg!(debug_assertions)),
            new: Box::new(new),
        }
    }

    /// A call for a room on this node.
    pub(crate) fn call<R: Room>(&self, value: R::In) -> Result<Call, PayloadError> {
        Call::new(value, self.serializes_calls.load(Ordering::Relaxed))
    }
}

/// A room of any type, with its context. The application's code runs only when the futures of these methods are polled,
/// so that its panics can be caught there.
pub(crate) trait Instance: Send {
    fn audience(&mut self) -> &mut Audience;
    fn load(&mut self) -> BoxFuture<'_, Result<(), RoomError>>;
    fn handle_join<'a>(&'a mut self, member: &'a Member) -> BoxFuture<'a, Result<(), Refusal>>;
    fn snapshot<'a>(&'a mut self, member: &'a Member) -> BoxFuture<'a, Result<Payload, PayloadError>>;
    fn handle_call<'a>(&'a mut self, call: Call, from: Option<&'a Member>) -> BoxFuture<'a, Outcome>;
    fn handle_leave<'a>(&'a mut self, member: &'a Member) -> BoxFuture<'a, ()>;
    fn handle_tick(&mut self, elapsed: Duration) -> BoxFuture<'_, ()>;
    fn handle_timer(&mut self) -> BoxFuture<'_, ()>;
    fn update(&mut self, update: Box<dyn Any + Send>) -> BoxFuture<'_, ()>;
    fn save(&mut self) -> BoxFuture<'_, Result<(), RoomError>>;
    /// Drops the application's room. Its `Drop` may panic.
    fn unload(&mut self);
}

struct TypedInstance<R: Room> {
    room: Option<R>,
    cx: RoomContext<R>,
}

impl<R: Room> TypedInstance<R> {
    fn loaded(&mut self) -> (&mut R, &mut RoomContext<R>) {
        (self.room.as_mut().expect("callbacks run only after the load"), &mut self.cx)
    }
}

impl<R: Room> Instance for TypedInstance<R> {
    fn audience(&mut self) -> &mut Audience {
        &mut self.cx.audience
    }

    fn load(&mut self) -> BoxFuture<'_, Result<(), RoomError>> {
        Box::pin(async move {
            let topic = self.cx.topic().clone();
            self.room = Some(R::load(&topic, &mut self.cx).await?);
            Ok(())
        })
    }

    fn handle_join<'a>(&'a mut self, member: &'a Member) -> BoxFuture<'a, Result<(), Refusal>> {
        let (room, cx) = self.loaded();
        Box::pin(async move { room.handle_join(member, cx).await })
    }

    fn snapshot<'a>(&'a mut self, member: &'a Member) -> BoxFuture<'a, Result<Payload, PayloadError>> {
        let (room, _) = self.loaded();
        Box::pin(async move {
            match room.binary_snapshot(member) {
                Some(bytes) => Ok(Payload::Binary(bytes)),
                None => Payload::json(&room.snapshot(member)),
            }
        })
    }

    fn handle_call<'a>(&'a mut self, call: Call, from: Option<&'a Member>) -> BoxFuture<'a, Outcome> {
        let (room, cx) = self.loaded();
        Box::pin(async move {
            let call: R::In = match call.into_value() {
                Ok(call) => call,
                // The call may come from a node that runs another version of the application.
                Err(error) => {
                    let room = type_name::<R>();
                    let error = error.outline();
                    let _client = from.map(|member| member.span().entered());
                    warn_throttled!(
                        room,
                        topic = cx.topic().as_str(),
                        error,
                        "a room cannot read a call in its serialized form"
                    );
                    cx.skip_save();
                    return Outcome::reason("invalid payload");
                }
            };
            room.handle_call(call, from, cx).await
        })
    }

    fn handle_leave<'a>(&'a mut self, member: &'a Member) -> BoxFuture<'a, ()> {
        let (room, cx) = self.loaded();
        Box::pin(async move { room.handle_leave(member, cx).await })
    }

    fn handle_tick(&mut self, elapsed: Duration) -> BoxFuture<'_, ()> {
        let (room, cx) = self.loaded();
        Box::pin(async move { room.handle_tick(elapsed, cx).await })
    }

    fn handle_timer(&mut self) -> BoxFuture<'_, ()> {
        let (room, cx) = self.loaded();
        Box::pin(async move { room.handle_timer(cx).await })
    }

    fn update(&mut self, update: Box<dyn Any + Send>) -> BoxFuture<'_, ()> {
        let (room, cx) = self.loaded();
        let update: Update<R> = *update.downcast().expect("a task has the handle of its own room");
        Box::pin(async move { update(room, cx) })
    }

    fn save(&mut self) -> BoxFuture<'_, Result<(), RoomError>> {
        let (room, cx) = self.loaded();
        Box::pin(async move { room.save(cx).await })
    }

    fn unload(&mut self) {
        drop(self.room.take());
    }
}
