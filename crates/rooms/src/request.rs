//! The requests in the queue of a room, and how their answers reach a caller on this node or on another.
//!
//! A *guest* is another node that uses a room of this one. A *snapshot* is the room's state as the reply to a join. The
//! room's side makes a `RoomReply`, and the caller's side receives a `RoomAnswer`.

use std::any::Any;
use std::sync::Arc;

use tokio::sync::oneshot;
use tracing::Span;
use wingbeat_channels::hooks::{self, Recipient};
use wingbeat_channels::{Outcome, Topic};

use crate::call::Call;
use crate::cluster::caller::GuestCaller;
use crate::cluster::message::BodyKind;
use crate::cluster::wire::SessionId;
use crate::line::LinePlace;
use crate::member::Member;
use crate::refused::ServerRefusal;

/// Lets a room's context and tasks send requests to their own room, without depending on the code that runs it.
pub(crate) trait RoomAddress: Send + Sync {
    fn topic(&self) -> &Topic;
    fn send(&self, request: RoomRequest);
}

/// Something that a room has to do.
pub(crate) enum RoomRequest {
    Join(Arc<LocatedMember>, WaitingCaller),
    Call(CallOrigin, Call, WaitingCaller),
    Leave(u64),
    /// A closure with which one of the room's tasks changes the room: an [`Update`](crate::task::Update).
    Update(Box<dyn Any + Send>),
    /// The task with this id has ended.
    TaskEnd(u64, TaskEnd),
    /// The placeholder of a join or a call whose caller has given up. For the call of a member, it holds the member's
    /// id.
    Withdrawn(Option<u64>),
}

/// How a task has ended.
#[derive(Clone, Copy)]
pub(crate) enum TaskEnd {
    /// The task has finished, or the room has cancelled it.
    Normal,
    Panic,
    /// The task was cancelled because the lease has ended, so another node may soon own the room.
    LeaseLost,
}

/// The kind of caller that makes a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallOrigin {
    Member(u64),
    /// Server code that is no member, such as an HTTP route or a background job.
    Route,
    /// Server code that uses `call_if_loaded`: the call must neither load the room nor keep it loaded.
    RouteIfLoaded,
}

impl CallOrigin {
    pub(crate) fn member(self) -> Option<u64> {
        if let Self::Member(id) = self { Some(id) } else { None }
    }
}

/// A member as its room stores it, with the destination of the messages to its client.
pub(crate) struct LocatedMember {
    pub(crate) member: Member,
    pub(crate) place: ChannelLocation,
}

impl LocatedMember {
    pub(crate) fn new(member: Member, place: ChannelLocation) -> Arc<Self> {
        Arc::new(Self { member, place })
    }
}

/// Where the channel of a member is.
pub(crate) enum ChannelLocation {
    Here(Recipient),
    Guest(SessionId),
}

/// The caller that waits for the answer.
pub(crate) enum WaitingCaller {
    Here(oneshot::Sender<RoomAnswer>),
    /// A member on this node whose next calls may be waiting in its line.
    InLine(oneshot::Sender<RoomAnswer>, LinePlace),
    Guest(GuestCaller),
}

/// A room's answer to a caller. It may have to wait for a save.
pub(crate) enum RoomReply {
    Outcome(Outcome),
    /// The outcome of a call, and the size of the broadcasts and pushes that the call has made.
    OfCall {
        outcome: Outcome,
        sent_bytes: usize,
    },
    /// The reply to a guest's join whose snapshot has waited for a save. The guest may now fetch the snapshot.
    HeldSnapshot,
}

impl RoomReply {
    pub(crate) fn is_no_reply(&self) -> bool {
        matches!(self, Self::OfCall { outcome: Outcome::NoReply, .. })
    }

    /// Whether this is the reply to a call after which the member's next call may run.
    fn allows_next_call(&self) -> bool {
        matches!(self, Self::OfCall { outcome: Outcome::NoReply | Outcome::Reply(_), .. })
    }

    /// The size of the reply to a call, with the broadcasts and pushes of that call. 0 for the reply to a join.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::OfCall { outcome: Outcome::Reply(reply), sent_bytes } => {
                sent_bytes.saturating_add(hooks::payload_bytes(reply))
            }
            Self::OfCall { sent_bytes, .. } => *sent_bytes,
            Self::Outcome(_) | Self::HeldSnapshot => 0,
        }
    }
}

/// The answer to a join or a call. A join that was admitted has its snapshot as an `ok` reply.
pub(crate) enum RoomAnswer {
    Outcome(Outcome),
    /// Another node has admitted the member, and the guest must fetch the snapshot. The number is the snapshot's size
    /// in bytes.
    Entered(BodyKind, usize),
    /// The request has not reached the room, so the caller may repeat it. `owner` is the node to ask next, if it is
    /// known.
    Miss {
        owner: Option<Arc<str>>,
        call: Option<Call>,
    },
}

impl RoomAnswer {
    pub(crate) const MISS: Self = Self::Miss { owner: None, call: None };
}

impl RoomRequest {
    /// Answers a join or a call with `outcome`, without running a callback of the room.
    pub(crate) fn refuse(self, outcome: impl Into<Outcome>) {
        if let Self::Join(_, caller) | Self::Call(_, _, caller) = self {
            caller.answer(outcome);
        }
    }

    /// Answers that this node cannot run the request, so that the caller looks for the room again.
    pub(crate) fn miss(self, owner: Option<Arc<str>>) {
        let (caller, call) = match self {
            Self::Join(_, caller) => (caller, None),
            Self::Call(_, call, caller) => (caller, Some(call)),
            _ => return,
        };
        match caller {
            WaitingCaller::Here(sender) | WaitingCaller::InLine(sender, _) => {
                let _ = sender.send(RoomAnswer::Miss { owner, call });
            }
            WaitingCaller::Guest(caller) => caller.miss(),
        }
    }

    /// The span that names the client of a join in log lines. A call has only the number of its member.
    pub(crate) fn client_span(&self) -> Span {
        match self {
            Self::Join(attendee, _) => attendee.member.span(),
            _ => Span::none(),
        }
    }

    /// Whether the request is a join or a call. Only joins and calls are refused by a full queue, or can be withdrawn.
    pub(crate) fn has_caller(&self) -> bool {
        matches!(self, Self::Join(..) | Self::Call(..))
    }

    /// Whether the request comes from a task of the room, and so does not count towards the limit of the queue.
    pub(crate) fn is_of_task(&self) -> bool {
        matches!(self, Self::Update(_) | Self::TaskEnd(..))
    }

    /// Whether the room must be loaded for this request.
    pub(crate) fn needs_room(&self) -> bool {
        self.has_caller() && !matches!(self, Self::Call(CallOrigin::RouteIfLoaded, ..))
    }

    /// The size of the payload in bytes, if another node has sent the request and no other limit counts it. Otherwise 0.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::Join(attendee, WaitingCaller::Guest(_)) => attendee.member.meta.borrow().len(),
            Self::Call(_, Call::Serialized(call), WaitingCaller::Guest(_)) => call.borrow().len(),
            _ => 0,
        }
    }

    /// Whether the caller has given up, so that the room can skip the request. This check is for the request that loads
    /// a room: that request is in no queue, so its caller cannot withdraw it.
    pub(crate) fn is_abandoned(&self) -> bool {
        match self {
            Self::Join(_, WaitingCaller::Here(sender)) => sender.is_closed(),
            Self::Call(origin, _, WaitingCaller::Here(sender)) => origin.member().is_none() && sender.is_closed(),
            _ => false,
        }
    }
}

impl WaitingCaller {
    pub(crate) fn is_guest(&self) -> bool {
        matches!(self, Self::Guest(_))
    }

    /// Lets the member's next call run, although `reply` has to wait for a save.
    pub(crate) fn defer(&self, reply: &RoomReply) {
        match self {
            Self::Guest(caller) if reply.allows_next_call() => caller.defer(reply.bytes()),
            _ => self.invite_next(reply),
        }
    }

    /// Lets the next call of a member on this node run before its channel has got `reply`. A member on another node
    /// needs no invitation after a reply that is sent at once.
    pub(crate) fn invite_next(&self, reply: &RoomReply) {
        if let Self::InLine(_, place) = self
            && reply.allows_next_call()
        {
            place.invite_next(reply.bytes());
        }
    }

    pub(crate) fn answer(self, outcome: impl Into<Outcome>) {
        let sent_bytes = 0;
        self.send_outcome(outcome.into(), sent_bytes);
    }

    /// Sends `outcome` to the caller. `sent_bytes` is the size of the broadcasts and pushes that its call has made.
    fn send_outcome(self, outcome: Outcome, sent_bytes: usize) {
        match self {
            Self::Here(sender) | Self::InLine(sender, _) => {
                let _ = sender.send(RoomAnswer::Outcome(outcome));
            }
            Self::Guest(caller) => {
                caller.answer(outcome, sent_bytes);
            }
        }
    }

    /// Sends `reply`, or the `refusal` in its place.
    pub(crate) fn reply(self, reply: RoomReply, refusal: Option<ServerRefusal>) {
        if let Some(refusal) = refusal {
            if let (RoomReply::HeldSnapshot, Self::Guest(caller)) = (&reply, &self) {
                caller.forget_snapshot();
            }
            return self.answer(refusal);
        }
        match reply {
            RoomReply::Outcome(outcome) => self.answer(outcome),
            RoomReply::OfCall { outcome, sent_bytes } => self.send_outcome(outcome, sent_bytes),
            RoomReply::HeldSnapshot => {
                if let Self::Guest(caller) = self {
                    caller.release_snapshot();
                }
            }
        }
    }
}
