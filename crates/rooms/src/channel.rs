//! The channel of a room that needs no code of its own.

use std::marker::PhantomData;

use wingbeat_channels::{Channel, Context, Joined, Outcome, Payload, Refusal, Socket, Topic};

use crate::membership::{Membership, enter};
use crate::room::Room;

/// A channel that admits every client of the socket `S` to the room `R`, and forwards each push to the room as a call.
///
/// Add it to a socket's routes with `routes.channel::<RoomChannel<Self, Board>>("board:*")`.
///
/// The room can still reject a member based on its [socket ID](crate::Member::socket_id), but it doesn't receive the
/// join payload. Clients can send every variant of [`Room::In`], including those meant for your HTTP routes. To
/// restrict who can do what, use an [`AuthorizedChannel`](crate::AuthorizedChannel).
///
/// # Pipelined calls
/// The channel forwards each push without waiting for earlier replies. While a reply is waiting for a save, the room
/// runs the member's next calls, so they all share that save. Pushes to a room on another node are pipelined too, even
/// if the room doesn't implement `save`. Latency between nodes still delays every push, but a client isn't limited to
/// one push per round trip.
///
/// The room's node buffers each member's calls and adds them to the room's queue one at a time. A call's timeout
/// doesn't start until it enters the queue. This way, even in a slow room, a burst of calls from one member doesn't
/// cause other members to time out and have to rejoin.
///
/// Each member can have up to 256 KiB of calls in flight. Additional pushes wait on the client's node.
///
/// If the client leaves or disconnects, its buffered calls still run. They are dropped if the user is logged out or
/// kicked, or if an earlier call closes the channel. A call that has already entered the room's queue still runs,
/// unless the room itself has removed the member, for example with [`RoomContext::kick`](crate::RoomContext::kick).
///
/// Replies arrive in the order the pushes were sent. Any broadcasts triggered by a call arrive before its reply, and
/// broadcasts from later calls might too.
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
