//! A channel's membership in a room: the channel enters the room and calls it, and leaves when the channel is dropped.

use std::marker::PhantomData;
use std::sync::Arc;

use tokio::sync::oneshot;
use tokio::task::yield_now;
use wingbeat_channels::hooks::{self, PushForwarder, Recipient};
use wingbeat_channels::{Channel, Context, IntoPayload, Outcome, Payload, PayloadError, Refusal};
use wingbeat_transport::hooks::timeout;

use crate::access::CallFilter;
use crate::cluster::remote::{CallLine, CallOrder, RemoteMember};
use crate::cluster::wire::SessionId;
use crate::forwarder::{MemberLine, forward_to};
use crate::instance::RoomKind;
use crate::line::LocalLine;
use crate::member::Member;
use crate::refused::{ServerRefusal, warn_of_dropped_request};
use crate::request::{CallOrigin, ChannelLocation, LocatedMember, RoomAnswer, RoomRequest, WaitingCaller};
use crate::room::Room;
use crate::runner::Runner;
use crate::search::{Search, into_result};
use crate::slot::{OfferResult, RoomSlot, WithdrawGuard};

/// Makes the channel a member of its topic's room, no matter which node the room runs on.
///
/// Call this in [`Channel::join`], after you have authorized the client. The room receives `meta` as [`Member::meta`].
/// Store the returned membership in the channel, and send the returned snapshot as the join reply. See [`Membership`]
/// for an example.
///
/// The client then receives each later broadcast from the room once and in order, even if `join` awaits something else
/// before it returns. If the server can't deliver a broadcast, or if it ends the room, the channel closes with
/// `phx_error`.
///
/// This function does not compile for a channel that [intercepts](Channel::INTERCEPT) broadcasts, because intercepting
/// would change their order. Use [`RoomContext::push`](crate::RoomContext::push) for messages that only some members
/// may see.
///
/// # Errors
/// Returns the `Refusal` from [`Room::load`] or [`Room::handle_join`], or one of the server's own errors, which are
/// listed in `docs/guide/room-reference.md`.
///
/// # Panics
/// Panics if called outside `join`.
pub async fn enter<R: Room>(
    cx: &mut Context<impl Channel>,
    meta: impl IntoPayload,
) -> Result<(Membership<R>, Payload), Refusal> {
    let recipient = recipient(cx);
    let member = Member {
        // A placeholder: `join` gives the member a new id for each attempt.
        id: 0,
        socket_id: cx.socket_id().map(Into::into),
        meta: meta.into_payload().map_err(Refusal::internal)?,
    };
    let search = Search::new::<R>(cx.endpoint(), cx.topic().clone())?;
    let entered = timeout(search.kind.options.timeout, join(search, member, &recipient)).await;
    let (snapshot, stay) = entered.map_err(|_| ServerRefusal::Unavailable)??;
    Ok((Membership { stay, recipient, forwarder: None, line: None, room: PhantomData }, snapshot))
}

fn recipient<C: Channel>(cx: &Context<C>) -> Recipient {
    const { assert!(C::INTERCEPT.is_empty(), "a channel that intercepts broadcasts cannot enter a room") };
    hooks::recipient(cx).expect("a channel enters its room in join, because the snapshot is the reply")
}

/// Tries to join the room until a node admits or refuses the member. Each attempt uses a new member id, and that member
/// leaves if the attempt fails or is dropped.
async fn join(
    mut search: Search,
    mut member: Member,
    recipient: &Recipient,
) -> Result<(Payload, MembershipGuard), Refusal> {
    loop {
        let id = search.node.next_id();
        member.id = id;
        // `stay` is the guard that makes the member leave. `search.guest()` is `Some` if the room is on another node.
        let (stay, answer) = if let Some((cluster, session)) = search.guest() {
            let stay = MembershipGuard::elsewhere(&search, session, id, recipient);
            (Some(stay), as_task(cluster.guest.join(session, &search.topic, &member, recipient.clone())).await)
        } else {
            let (sender, mut answer) = oneshot::channel();
            let attendee = LocatedMember::new(member.clone(), ChannelLocation::Here(recipient.clone()));
            let request = RoomRequest::Join(attendee, WaitingCaller::Here(sender));
            let (offered, slot) = search.node.offer(&search.topic, &search.kind, request, Runner::start_here);
            let stay = MembershipGuard::here(&slot, offered, id);
            match answered_here(offered, &mut answer) {
                Some(answer) => (stay, answer),
                None => {
                    // Takes the join out of the room's queue if this future is dropped.
                    let _pending = WithdrawGuard::new(&slot, offered);
                    (stay, as_task(answer).await.map_err(|_| ServerRefusal::Unavailable)?)
                }
            }
        };
        match answer {
            RoomAnswer::Outcome(outcome) => {
                return Ok((into_result(outcome)?, stay.ok_or(ServerRefusal::Unavailable)?));
            }
            RoomAnswer::Entered(..) => unreachable!("the guest fetches the snapshot"),
            // The room has already ended this channel, so do not try again: that would add a member whose channel ends
            // at once.
            RoomAnswer::Miss { .. } if recipient.has_ended() => return Err(ServerRefusal::Unavailable.into()),
            RoomAnswer::Miss { owner, .. } => {
                drop(stay);
                search.note_miss(owner).await;
            }
        }
    }
}

/// A channel's membership in a room of type `R`. Dropping it leaves the room.
///
/// ```
/// # use serde_json::json;
/// # use wingbeat_channels::*;
/// # use wingbeat_rooms::*;
/// # struct UserSocket;
/// # impl Socket for UserSocket {
/// #     type State = ();
/// #     fn channels(_: &mut Routes<Self>) {}
/// #     async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> { Ok(Self) }
/// # }
/// # struct Board;
/// # #[derive(serde::Serialize, serde::Deserialize)]
/// # enum Edit { Clear }
/// # impl Room for Board {
/// #     type State = ();
/// #     type In = Edit;
/// #     async fn load(_: &Topic, _: &mut RoomContext<Self>) -> Result<Self, RoomError> { Ok(Self) }
/// #     async fn handle_call(&mut self, _: Edit, _: Option<&Member>, _: &mut RoomContext<Self>) -> Outcome {
/// #         Outcome::NoReply
/// #     }
/// # }
/// struct BoardChannel(Membership<Board>);
///
/// impl Channel for BoardChannel {
///     type Socket = UserSocket;
///     type In = Edit;
///
///     async fn join(_: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
///         let (membership, snapshot) = enter::<Board>(cx, json!({ "role": "editor" })).await?;
///         Ok(Joined::with(Self(membership), snapshot))
///     }
///
///     async fn handle_in(&mut self, edit: Edit, _: &mut Context<Self>) -> Outcome {
///         self.0.call(edit).await
///     }
/// }
/// ```
#[must_use = "the channel must keep its membership, or it leaves the room"]
pub struct Membership<R> {
    /// Keeps the member in the room, until it is dropped.
    stay: MembershipGuard,
    /// The handle through which the room reaches the client. If the room ends before the join has its reply, only this
    /// handle shows that the membership is over.
    recipient: Recipient,
    /// Set if the channel sends its pushes ahead.
    forwarder: Option<Arc<dyn PushForwarder>>,
    /// Set if the room is on this node, and the channel sends its pushes ahead.
    line: Option<Arc<LocalLine>>,
    room: PhantomData<fn() -> R>,
}

/// Makes the member leave its room when it is dropped.
struct MembershipGuard {
    id: u64,
    room: RoomLocation,
}

impl MembershipGuard {
    /// The guard for a join that was offered to a room on this node. `None` if the room has not accepted the request,
    /// so that no member has to leave.
    fn here(slot: &Arc<RoomSlot>, offered: OfferResult, id: u64) -> Option<Self> {
        match offered {
            OfferResult::Refused => None,
            OfferResult::Started | OfferResult::Queued(_) => Some(Self { id, room: RoomLocation::Here(slot.clone()) }),
        }
    }

    /// The guard for a join that is sent to another node in `session`.
    fn elsewhere(search: &Search, session: SessionId, id: u64, recipient: &Recipient) -> Self {
        let member = RemoteMember {
            node: search.node.clone(),
            session,
            topic: search.topic.clone(),
            kind: search.kind.clone(),
            id,
            recipient: recipient.clone(),
            line: CallLine::default(),
        };
        Self { id, room: RoomLocation::Elsewhere(Arc::new(member)) }
    }
}

enum RoomLocation {
    Here(Arc<RoomSlot>),
    Elsewhere(Arc<RemoteMember>),
}

impl<R: Room> Membership<R> {
    /// Sends a call to the room and returns the outcome, which `handle_in` can return unchanged.
    ///
    /// The call runs at most once. If the room doesn't respond, the outcome is an `error` reply with one of the reasons
    /// listed in `docs/guide/room-reference.md`.
    ///
    /// Dropping the future cancels the call, unless it has already started or was sent to another node. A canceled call
    /// also closes the channel with `phx_error`.
    ///
    /// # Ordering
    /// Calls often depend on each other, so the room runs each member's calls in order, without skipping any. If a call
    /// can't reach the room, finds its queue full, or [times out](crate::RoomOptions::with_timeout) before it starts,
    /// no later call runs. Instead, the server closes the channel with `phx_error` and the reason `room unavailable`,
    /// and the client rejoins.
    ///
    /// There is one exception: if you set
    /// [`RoomOptions::with_max_waiting_calls`](crate::RoomOptions::with_max_waiting_calls) explicitly, a member whose
    /// call fails with `room busy` stays in the room, and its later calls still run.
    ///
    /// # Latency
    /// A channel handles one push at a time. If `handle_in` awaits this call, each of the client's pushes waits for its
    /// own save and, if the room is on another node, for a round trip. [`RoomChannel`](crate::RoomChannel) and
    /// [`AuthorizedChannel`](crate::AuthorizedChannel) don't have this limit.
    ///
    /// # Calls that can't be serialized
    /// If `call` has to be [serialized](Room::In) and serialization fails, the server logs an error, and the outcome
    /// closes the channel with `phx_error`.
    pub async fn call(&self, call: R::In) -> Outcome {
        let Self { stay, recipient, .. } = self;
        if recipient.has_ended() {
            return ServerRefusal::Unavailable.into();
        }
        if let Some(line) = &self.line {
            return match line.call::<R>(call) {
                Ok(outcome) => outcome.await,
                Err(error) => not_serializable(&error),
            };
        }
        match &stay.room {
            RoomLocation::Here(slot) => {
                let (sender, mut answer) = oneshot::channel();
                let call = match slot.kind.call::<R>(call) {
                    Ok(call) => call,
                    Err(error) => return not_serializable(&error),
                };
                let request = RoomRequest::Call(CallOrigin::Member(stay.id), call, WaitingCaller::Here(sender));
                let offered = slot.offer_from(Some(recipient), request, Runner::start_here);
                let answer = match answered_here(offered, &mut answer) {
                    None => Box::pin(wait_here(slot, offered, &mut answer, recipient)).await,
                    answer => answer,
                };
                settle(answer, &slot.kind, recipient)
            }
            RoomLocation::Elsewhere(remote) => {
                let order = if self.forwarder.is_some() { CallOrder::InLine } else { CallOrder::Alone };
                match remote.send::<R>(&call, order) {
                    Ok(outcome) => outcome.await,
                    Err(error) => not_serializable(&error),
                }
            }
        }
    }

    /// If the room is on another node or its replies wait for saves, sends the pushes that wait for the channel of `cx`
    /// ahead, unless `filter` rejects them. The channel's `handle_in` must do nothing but ask the returned filter, and
    /// [call](Self::call).
    pub(crate) fn forward_pushes(&mut self, cx: &Context<impl Channel>, filter: CallFilter<R>) -> CallFilter<R> {
        let Self { stay, recipient, .. } = self;
        let line = match &stay.room {
            RoomLocation::Here(slot) if slot.kind.saves_before_reply => {
                let line = Arc::new(LocalLine::new(slot.clone(), stay.id, recipient.clone(), cx));
                self.line = Some(line.clone());
                MemberLine::Here(line)
            }
            RoomLocation::Here(_) => return filter,
            RoomLocation::Elsewhere(remote) => MemberLine::Elsewhere(remote.clone()),
        };
        let (forwarder, filter) = forward_to::<R>(line, filter, cx);
        self.forwarder = Some(forwarder);
        filter
    }
}

/// Returns the outcome of a member's call. Ends the member's channel if the call was skipped.
#[inline]
pub(crate) fn settle(answer: Option<RoomAnswer>, kind: &RoomKind, recipient: &Recipient) -> Outcome {
    let has_skipped_call = match &answer {
        Some(RoomAnswer::Miss { .. }) => true,
        Some(RoomAnswer::Outcome(outcome)) => !kind.options.has_own_call_limit && ServerRefusal::Busy.is(outcome),
        // If no answer has arrived, this code need not end the channel to keep later calls from running without this
        // one. Either this call has begun, or the room removes the member when it drops the call, or the room has ended
        // the channels of all its members.
        None | Some(RoomAnswer::Entered(..)) => false,
    };
    if has_skipped_call {
        recipient.fail();
    }
    outcome(answer)
}

/// Ends the channel, because a later call must not run without this one.
#[cold]
fn not_serializable(error: &PayloadError) -> Outcome {
    let text = "a call cannot be serialized, so it could not reach a room on another node";
    wingbeat_base::error_throttled!(error = error.to_string(), "{text}");
    Outcome::stop(wingbeat_channels::Reason::Other(text.into()))
}

/// Returns the answer if the request was handled on this thread at once, without waiting in the room's queue.
pub(crate) fn answered_here(offered: OfferResult, answer: &mut oneshot::Receiver<RoomAnswer>) -> Option<RoomAnswer> {
    if matches!(offered, OfferResult::Queued(_)) { None } else { answer.try_recv().ok() }
}

/// Waits for the answer to a call on this node. If the call is still queued at its timeout, this withdraws it and
/// returns `RoomAnswer::Miss`.
pub(crate) async fn wait_here(
    slot: &RoomSlot,
    offered: OfferResult,
    answer: &mut oneshot::Receiver<RoomAnswer>,
    member: &Recipient,
) -> Option<RoomAnswer> {
    let mut pending = WithdrawGuard::new(slot, offered);
    match as_task(timeout(slot.kind.options.timeout, answer)).await {
        Ok(answer) => answer.ok(),
        Err(_) => {
            if !pending.give_up() {
                return None;
            }
            let _client = member.name_in_log();
            warn_of_dropped_request(&slot.topic, "it timed out in the room's queue");
            Some(RoomAnswer::MISS)
        }
    }
}

/// Waits for an answer from another thread, and yields at least once, so that the channel's callback becomes a task.
///
/// The broadcasts of the call may still be in this worker's inbox. The result of a task goes through the same inbox, so
/// the reply cannot overtake them.
pub(crate) async fn as_task<T>(answer: impl Future<Output = T>) -> T {
    tokio::join!(answer, yield_now()).0
}

fn outcome(answer: Option<RoomAnswer>) -> Outcome {
    match answer {
        Some(RoomAnswer::Outcome(outcome)) => outcome,
        Some(RoomAnswer::Miss { .. }) => ServerRefusal::Unavailable.into(),
        None | Some(RoomAnswer::Entered(..)) => ServerRefusal::NoAnswer.into(),
    }
}

impl Drop for MembershipGuard {
    fn drop(&mut self) {
        match &self.room {
            RoomLocation::Here(slot) => {
                slot.post(RoomRequest::Leave(self.id));
            }
            RoomLocation::Elsewhere(remote) => remote.leave(),
        }
    }
}

impl<R> std::fmt::Debug for Membership<R> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Membership").field("member", &self.stay.id).finish_non_exhaustive()
    }
}
