//! The requests in the queue of a room, and the way of their answers back to a caller on this node or another.

use std::any::Any;
use std::sync::Arc;

use tokio::sync::oneshot;
use wingbeat_channels::hooks::Follower;
use wingbeat_channels::{Outcome, Payload};

use crate::cluster::message::Message;
use crate::cluster::wire::{SessionId, Wire};
use crate::member::Member;

/// Something that a room has to do.
pub(crate) enum Request {
    Join(Arc<Attendee>, Caller),
    /// The call of the member with this id, or of a route.
    Call(Option<u64>, Call, Caller),
    Leave(u64),
}

/// A member, and the way to its client.
pub(crate) struct Attendee {
    pub(crate) member: Member,
    pub(crate) place: Place,
}

/// Where the channel of a member is.
pub(crate) enum Place {
    Here(Follower),
    Guest(SessionId),
}

/// A value of [`Room::In`](crate::Room::In).
pub(crate) enum Call {
    Value(Box<dyn Any + Send>),
    Json(Payload),
}

/// The caller that waits for the answer.
pub(crate) enum Caller {
    Here(oneshot::Sender<Answer>),
    Guest { wire: Arc<Wire>, session: SessionId, id: u64 },
}

/// The answer to a join or a call. A join that was admitted has its snapshot as an `ok` reply.
pub(crate) enum Answer {
    Outcome(Outcome),
    /// Another node has admitted the member. The guest must fetch its snapshot; this is the size in bytes.
    Entered(usize),
    /// The request has not reached the room, so it may be made again: at `owner`, if that is known.
    Miss {
        owner: Option<Arc<str>>,
        call: Option<Call>,
    },
}

impl Answer {
    pub(crate) const MISS: Self = Self::Miss { owner: None, call: None };
}

impl Request {
    /// Answers without the room.
    pub(crate) fn refuse(self, outcome: impl Into<Outcome>) {
        if let Self::Join(_, caller) | Self::Call(_, _, caller) = self {
            caller.answer(outcome);
        }
    }

    /// Tells the caller that the room is not here.
    pub(crate) fn miss(self, owner: Option<Arc<str>>) {
        let (caller, call) = match self {
            Self::Join(_, caller) => (caller, None),
            Self::Call(_, call, caller) => (caller, Some(call)),
            Self::Leave(_) => return,
        };
        match caller {
            Caller::Here(sender) => drop(sender.send(Answer::Miss { owner, call })),
            Caller::Guest { wire, session, id } => drop(wire.send(session, &Message::Miss { id }, None)),
        }
    }

    /// Whether its caller has given up, so that the room can skip it. The call of a member is never skipped, because
    /// the member's next call may depend on it.
    pub(crate) fn is_abandoned(&self) -> bool {
        matches!(self, Self::Join(_, Caller::Here(sender)) | Self::Call(None, _, Caller::Here(sender)) if sender.is_closed())
    }
}

impl Caller {
    pub(crate) fn answer(self, outcome: impl Into<Outcome>) {
        let outcome = outcome.into();
        match self {
            Self::Here(sender) => drop(sender.send(Answer::Outcome(outcome))),
            Self::Guest { wire, session, id } => {
                let (message, body) = Message::answer(id, outcome);
                wire.send(session, &message, body.as_ref());
            }
        }
    }
}
