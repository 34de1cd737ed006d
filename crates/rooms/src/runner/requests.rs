//! Handles the joins, calls and leaves of a loaded room, and the updates of its tasks.
//!
//! An *attendee* is a member together with the location of its channel. A *guest* is another node with members in this
//! room. To *miss* a request is to tell its caller that it has not run. An `Err` from these functions ends the room.

use std::sync::Arc;

use wingbeat_channels::{Payload, Refusal, hooks};

use super::callback::{self, Interruption};
use super::{RoomEnd, Runner};
use crate::call::Call;
use crate::member::Member;
use crate::refused::ServerRefusal;
use crate::request::{LocatedMember, RoomReply, RoomRequest, TaskEnd, WaitingCaller};
use crate::summary::report;

impl Runner {
    pub(super) async fn handle(&mut self, request: RoomRequest) -> Result<(), RoomEnd> {
        match request {
            request if request.is_abandoned() => {}
            RoomRequest::Call(origin, call, caller) => self.handle_call(origin.member(), call, caller).await?,
            request @ RoomRequest::Join(_, WaitingCaller::Guest(_)) if self.must_leave_node() => request.miss(None),
            RoomRequest::Join(attendee, caller) => Box::pin(self.handle_join(attendee, caller)).await?,
            // A member's call was dropped from the queue, so the member must join again. Its later calls may depend on
            // the dropped call, and its client must learn that the call has not run.
            RoomRequest::Withdrawn(Some(id)) => {
                self.instance.audience().kick(id, None);
            }
            RoomRequest::Withdrawn(None) => {}
            RoomRequest::Update(update) => {
                self.run_callback(|room| room.update(update)).await?;
                self.note_change();
            }
            RoomRequest::TaskEnd(_, TaskEnd::Panic) => return Err(RoomEnd::TaskPanic),
            RoomRequest::TaskEnd(_, TaskEnd::LeaseLost) => return Err(RoomEnd::Lost),
            RoomRequest::TaskEnd(id, TaskEnd::Normal) => {
                self.instance.audience().agenda().tasks.remove(&id);
            }
            RoomRequest::Leave(id) => {
                if let Some(attendee) = self.instance.audience().remove(id, None) {
                    Box::pin(self.handle_leave(&attendee.member)).await?;
                }
            }
        }
        Ok(())
    }

    async fn handle_call(&mut self, from: Option<u64>, call: Call, caller: WaitingCaller) -> Result<(), RoomEnd> {
        let attendee = from.and_then(|id| self.instance.audience().attendee(id).cloned());
        if from.is_some() && attendee.is_none() {
            // The caller is no member of this room: it has joined an earlier generation of the room, or was removed.
            caller.answer(ServerRefusal::Unavailable);
            return Ok(());
        }
        let member = attendee.as_ref().map(|attendee| &attendee.member);
        self.instance.audience().sent_bytes = 0;
        let outcome = match self.run_callback(|room| room.handle_call(call, member)).await {
            Ok(outcome) => outcome,
            Err(interruption) => return Err(refuse(caller, interruption)),
        };
        let reply = RoomReply::OfCall { outcome, sent_bytes: self.instance.audience().sent_bytes };
        self.note_change();
        self.reply(caller, reply);
        Ok(())
    }

    async fn handle_join(&mut self, attendee: Arc<LocatedMember>, caller: WaitingCaller) -> Result<(), RoomEnd> {
        // Refuse before `handle_join` runs. Otherwise the room would see a join and a leave for each retry of the
        // client.
        if let Some(refusal) = self.refusal_while_saves_fail() {
            caller.answer(refusal);
            return Ok(());
        }
        let member = &attendee.member;
        let admitted = match self.run_callback(|room| room.handle_join(member)).await {
            Ok(admitted) => admitted,
            Err(interruption) => return Err(refuse(caller, interruption)),
        };
        self.note_change();
        if let Err(refusal) = admitted {
            let client = member.span().entered();
            hooks::log_refusal(&refusal, "handle_join", self.slot.kind.type_name, self.slot.topic.as_str());
            client.exit();
            self.reply(caller, RoomReply::Outcome(refusal.into()));
            return Ok(());
        }
        match self.snapshot(member).await {
            // The node has lost the room meanwhile, so the client must join at the next owner.
            _ if !self.serves() => RoomRequest::Join(attendee, caller).miss(None),
            Ok(snapshot) => {
                let is_unsaved = self.must_save_first();
                if let Some(reply) = self.instance.audience().add(attendee, snapshot, is_unsaved) {
                    self.reply(caller, reply);
                }
            }
            Err(refusal) => {
                caller.answer(refusal);
                // The room's `handle_join` has admitted the member, so the room must see it leave.
                self.handle_leave(member).await?;
            }
        }
        Ok(())
    }

    /// Makes the snapshot for `member`. That callback cannot change the room, so its panic refuses only this join.
    async fn snapshot(&mut self, member: &Member) -> Result<Payload, Refusal> {
        let room = self.slot.kind.type_name;
        let topic = self.slot.topic.as_str();
        let max_bytes = self.slot.kind.options.max_snapshot_bytes;
        let error = match callback::run_at_once(self.instance.snapshot(member)).await {
            Ok(Ok(snapshot)) if snapshot.borrow().len() <= max_bytes => return Ok(snapshot),
            Ok(Ok(snapshot)) => {
                let bytes = snapshot.borrow().len();
                if let Some(suppressed) = self.slot.kind.limit_log.admit() {
                    let text = "a snapshot is too large; see RoomOptions::with_max_snapshot_bytes";
                    let _client = member.span().entered();
                    tracing::error!(room, topic, bytes, max_bytes, suppressed, "{text}");
                }
                return Err(ServerRefusal::SnapshotTooLarge.into());
            }
            Ok(Err(error)) => error.outline(),
            Err(_) => "the callback panicked".to_owned(),
        };
        let text = "a snapshot cannot be made; the join is refused";
        let _client = member.span().entered();
        report!(self.node.summary, NoSnapshot, error, room, topic, error, "{text}");
        Err(Refusal::reason("internal error"))
    }

    pub(super) async fn handle_leave(&mut self, member: &Member) -> Result<(), RoomEnd> {
        self.run_callback(|room| room.handle_leave(member)).await?;
        self.note_change();
        Ok(())
    }
}

/// Answers the caller whose callback was interrupted, and returns why the room must end.
fn refuse(caller: WaitingCaller, interruption: Interruption) -> RoomEnd {
    caller.answer(if interruption == Interruption::Panic { ServerRefusal::Crashed } else { ServerRefusal::NoAnswer });
    interruption.into()
}
