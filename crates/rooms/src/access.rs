//! Authorizes the members of a room and their calls with one function of the socket.

use std::marker::PhantomData;

use wingbeat_channels::{
    Channel, Context, IntoPayload, Joined, Outcome, Payload, PayloadError, Refusal, Socket, Topic,
};

use crate::membership::{Membership, enter};
use crate::room::Room;

/// Decides which clients can join rooms of type `R`, and which calls they can make.
///
/// Implement this for your socket type, and route the room's topics to an [`AuthorizedChannel`].
///
/// ```
/// # use serde_json::json;
/// # use wingbeat_channels::{ConnectInfo, Outcome, Params, Payload, Refusal, Routes, Socket, Topic};
/// # use wingbeat_rooms::{Access, Authorize, AuthorizedChannel, Member, Room, RoomContext, RoomError};
/// # struct Board;
/// # #[derive(serde::Serialize, serde::Deserialize)]
/// # enum Edit { Point, Draw }
/// # impl Room for Board {
/// #     type State = ();
/// #     type In = Edit;
/// #     async fn load(_: &Topic, _: &mut RoomContext<Self>) -> Result<Self, RoomError> { Ok(Self) }
/// #     async fn handle_call(&mut self, _: Edit, _: Option<&Member>, _: &mut RoomContext<Self>) -> Outcome { Outcome::NoReply }
/// # }
/// struct User {
///     name: String,
///     team: String,
///     is_guest: bool,
/// }
///
/// impl Socket for User {
///     type State = ();
///
///     fn channels(routes: &mut Routes<Self>) {
///         routes.channel::<AuthorizedChannel<Self, Board>>("board:*");
///     }
/// #   async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> { Err(Refusal::plain()) }
/// }
///
/// impl Authorize<Board> for User {
///     async fn authorize(&self, topic: &Topic, _: Payload, _: &()) -> Result<Access<Board>, Refusal> {
///         if topic.subtopic() != self.team {
///             return Err(Refusal::reason("not your team"));
///         }
///         let access = Access::new(json!({ "name": self.name }));
///         Ok(if self.is_guest { access.with_call_filter(|edit| matches!(edit, Edit::Point)) } else { access })
///     }
/// }
/// ```
#[diagnostic::on_unimplemented(
    message = "the socket `{Self}` does not say who may enter the room `{R}`",
    note = "implement `Authorize<{R}>` for it, or admit all its clients with `RoomChannel`"
)]
pub trait Authorize<R: Room>: Socket {
    /// Decides whether the client can join `topic`, and which calls it can make.
    ///
    /// This runs on the client's node for every join, before the room is loaded. `payload` is the join payload. If you
    /// return a `Refusal`, the client receives it as the reply to its join.
    fn authorize(
        &self,
        topic: &Topic,
        payload: Payload,
        state: &<Self as Socket>::State,
    ) -> impl Future<Output = Result<Access<R>, Refusal>> + Send;
}

/// A client's access to a room of type `R`: its meta, such as a name and a role, and the calls that it can make.
///
/// The access lasts until the channel ends. A room can revoke it with [`RoomContext::kick`](crate::RoomContext::kick).
/// See [`Authorize`] for an example.
#[must_use]
pub struct Access<R: Room> {
    meta: Result<Payload, PayloadError>,
    filter: CallFilter<R>,
}

pub(crate) type CallFilter<R> = Box<dyn Fn(&<R as Room>::In) -> bool + Send>;

/// The outcome of a call that a filter has refused.
pub(crate) fn unauthorized() -> Outcome {
    Outcome::reason("unauthorized")
}

impl<R: Room> Access<R> {
    /// Creates an access that allows every variant of [`Room::In`]. The room receives `meta` as
    /// [`Member::meta`](crate::Member::meta).
    pub fn new(meta: impl IntoPayload) -> Self {
        Self { meta: meta.into_payload(), filter: Box::new(|_| true) }
    }

    /// Allows only the calls for which `allows` returns `true`, provided that any earlier filters allow them too. Any
    /// other call is rejected with the reason `unauthorized` and never reaches the room.
    ///
    /// The filter runs on the client's node, before the call is sent. The client's earlier calls may not have run by
    /// then.
    pub fn with_call_filter(self, allows: impl Fn(&R::In) -> bool + Send + 'static) -> Self {
        let Self { meta, filter } = self;
        Self { meta, filter: Box::new(move |call| filter(call) && allows(call)) }
    }
}

/// A channel that asks the socket `S` to [authorize](Authorize) each client for the room `R`.
///
/// It forwards only the calls that the client is allowed to make, and [pipelines](crate::RoomChannel#pipelined-calls)
/// them like a `RoomChannel`.
pub struct AuthorizedChannel<S, R: Room> {
    membership: Membership<R>,
    filter: CallFilter<R>,
    socket: PhantomData<fn() -> S>,
}

impl<S, R: Room> AuthorizedChannel<S, R> {
    pub(crate) fn new(membership: Membership<R>, filter: CallFilter<R>) -> Self {
        Self { membership, filter, socket: PhantomData }
    }

    /// Calls the room, unless the filter refuses `call`.
    pub(crate) async fn call(&mut self, call: R::In) -> Outcome {
        if (self.filter)(&call) { self.membership.call(call).await } else { unauthorized() }
    }
}

impl<S: Authorize<R>, R: Room> Channel for AuthorizedChannel<S, R> {
    type Socket = S;
    type In = R::In;

    async fn join(topic: &Topic, payload: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        let authorized = cx.socket().authorize(topic, payload, cx.state());
        let Access { meta, filter } = authorized.await?;
        let (mut membership, snapshot) = enter(cx, meta.map_err(Refusal::internal)?).await?;
        let filter = membership.forward_pushes(cx, filter);
        Ok(Joined::with(Self::new(membership, filter), snapshot))
    }

    async fn handle_in(&mut self, call: R::In, _: &mut Context<Self>) -> Outcome {
        self.call(call).await
    }
}

impl<R: Room> std::fmt::Debug for Access<R> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Access").field("meta", &self.meta).finish_non_exhaustive()
    }
}

impl<S, R: Room> std::fmt::Debug for AuthorizedChannel<S, R> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AuthorizedChannel").field("membership", &self.membership).finish_non_exhaustive()
    }
}
