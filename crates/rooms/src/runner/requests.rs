//! Handles the joins, calls and leaves of a loaded room, and the updates of its tasks.

use std::sync::Arc;
use std::time::Duration;

use wingbeat_channels::{Outcome, Payload, Refusal, hooks};

use super::callback::{self, Interruption};
use super::{End, Runner};
use crate::call::Call;
use crate::member::Member;
use crate::refused::Refused;
use crate::request::{Attendee, Caller, Request, TaskEnd};
use crate::summary::report;

/// How long a reply that waits for a save also waits for further calls, if the room has no pause.
const MAX_BATCH_TIME: Duration = Duration::from_millis(10);

/// The longest delay of the next attempt to save, while calls are refused because the last one has failed.
const MAX_RETRY_WHILE_CALLED: Duration = Duration::from_secs(1);

impl Runner {
    pub(super) async fn handle(&mut self, request: Request) -> Result<(), End> {
        match request {
            request if request.is_abandoned() => {}
            Request::Call(origin, call, caller) => self.handle_call(origin.member(), call, caller).await?,
            request @ Request::Join(_, Caller::Guest { .. }) if self.must_move() => request.miss(None),
            Request::Join(attendee, caller) => Box::pin(self.handle_join(attendee, caller)).await?,
            // The later calls of the member may depend on this one, and its client must learn that it has not run.
            Request::Withdrawn(Some(id)) if !planted!(IgnoresWithdrawnCall) => self.instance.audience().kick(id, None),
            Request::Withdrawn(_) => {}
            Request::Update(update) => {
                self.run_callback(|room| room.update(update)).await?;
                self.note_change();
            }
            Request::TaskEnd(_, TaskEnd::Panic) => return Err(End::TaskPanic),
            Request::TaskEnd(_, TaskEnd::LeaseLost) => return Err(End::Lost),
            Request::TaskEnd(id, TaskEnd::Normal) => drop(self.instance.audience().agenda().tasks.remove(&id)),
            Request::Leave(id) => {
                if let Some(attendee) = self.instance.audience().remove(id, None) {
                    Box::pin(self.handle_leave(&attendee.member)).await?;
                }
            }
        }
        Ok(())
    }

    async fn handle_call(&mut self, from: Option<u64>, call: Call, caller: Caller) -> Result<(), End> {
        let attendee = from.and_then(|id| self.instance.audience().attendee(id).cloned());
        if from.is_some() && attendee.is_none() {
            // The member has entered an earlier generation, or was removed.
            caller.answer(Refused::Unavailable);
            return Ok(());
        }
        let member = attendee.as_ref().map(|attendee| &attendee.member);
        let outcome = match self.run_callback(|room| room.handle_call(call, member)).await {
            Ok(outcome) => outcome,
            Err(interruption) => return Err(refuse(caller, interruption)),
        };
        if self.note_change() && self.slot.kind.options.saves_before_reply && !planted!(RepliesBeforeSave) {
            self.reply_after_save(caller, outcome);
        } else if self.serves() {
            caller.answer(outcome);
        } else {
            caller.answer(Refused::NoAnswer);
        }
        Ok(())
    }

    /// While saves fail, an attempt for each call would flood the store, and a wait would pile up the client's pushes.
    fn reply_after_save(&mut self, caller: Caller, outcome: Outcome) {
        if self.schedule.is_failing() {
            self.save_within(MAX_RETRY_WHILE_CALLED);
            caller.answer(Refused::NotSaved);
        } else {
            self.save_within(MAX_BATCH_TIME);
            self.unsaved.push((caller, outcome));
        }
    }

    async fn handle_join(&mut self, attendee: Arc<Attendee>, caller: Caller) -> Result<(), End> {
        let member = &attendee.member;
        let admitted = match self.run_callback(|room| room.handle_join(member)).await {
            Ok(admitted) => admitted,
            Err(interruption) => return Err(refuse(caller, interruption)),
        };
        self.note_change();
        if let Err(refusal) = admitted {
            hooks::log_refusal(&refusal, "handle_join", self.slot.kind.type_name, self.slot.topic.as_str());
            caller.answer(refusal);
            return Ok(());
        }
        match self.snapshot(member).await {
            _ if !self.serves() => Request::Join(attendee, caller).miss(None),
            Ok(snapshot) => self.instance.audience().add(attendee, snapshot, caller),
            Err(refusal) => {
                caller.answer(refusal);
                self.handle_leave(member).await?;
            }
        }
        Ok(())
    }

    /// A snapshot changes nothing, so its panic refuses only this join.
    async fn snapshot(&mut self, member: &Member) -> Result<Payload, Refusal> {
        let (room, topic) = (self.slot.kind.type_name, self.slot.topic.as_str());
        let max_bytes = self.slot.kind.options.max_snapshot_bytes;
        let error = match callback::run_at_once(self.instance.snapshot(member)).await {
            Ok(Ok(snapshot)) if snapshot.borrow().len() <= max_bytes => return Ok(snapshot),
            Ok(Ok(snapshot)) => {
                let bytes = snapshot.borrow().len();
                if let Some(suppressed) = self.slot.kind.limit_log.admit() {
                    let text = "a snapshot is too large; see RoomOptions::with_max_snapshot_bytes";
                    tracing::error!(room, topic, bytes, max_bytes, suppressed, "{text}");
                }
                return Err(Refused::SnapshotTooLarge.into());
            }
            Ok(Err(error)) => error.outline(),
            Err(_) => "the callback panicked".to_owned(),
        };
        let text = "a snapshot cannot be made; the join is refused";
        report!(self.node.summary, NoSnapshot, error, room, topic, error, "{text}");
        Err(Refusal::reason("internal error"))
    }

    pub(super) async fn handle_leave(&mut self, member: &Member) -> Result<(), End> {
        self.run_callback(|room| room.handle_leave(member)).await?;
        self.note_change();
        Ok(())
    }
}

fn refuse(caller: Caller, interruption: Interruption) -> End {
    caller.answer(if interruption == Interruption::Panic { Refused::Crashed } else { Refused::NoAnswer });
    interruption.into()
}
