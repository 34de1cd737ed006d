//! The channel of a room that needs no code of its own.

use std::marker::PhantomData;

use wingbeat_channels::{Channel, Context, Joined, Outcome, Payload, Refusal, Socket, Topic};

use crate::membership::{Membership, enter};
use crate::room::Room;

/// A channel that admits every client of the socket `S` to the room `R`, and passes all its events on as calls:
/// `routes.channel::<RoomChannel<Self, Board>>("board:*")`.
///
/// The room can still refuse a member, by its [socket id](crate::Member::socket_id). It does not get the payload of the
/// join. Clients can make every call that [`Room::In`] has, also those that are meant for routes. To decide who may do
/// what, use an [`AuthorizedChannel`](crate::AuthorizedChannel).
#[derive(Debug)]
pub struct RoomChannel<S, R>(Membership<R>, PhantomData<fn() -> S>);

impl<S: Socket, R: Room> Channel for RoomChannel<S, R> {
    type Socket = S;
    type In = R::In;

    async fn join(_: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        let (mut membership, snapshot) = enter(cx, Payload::empty()).await?;
        drop(membership.forward_pushes(cx, Box::new(|_| true)));
        Ok(Joined::with(Self(membership, PhantomData), snapshot))
    }

    async fn handle_in(&mut self, call: R::In, _: &mut Context<Self>) -> Outcome {
        self.0.call(call).await
    }
}
