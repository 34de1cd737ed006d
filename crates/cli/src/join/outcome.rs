//! Remembers what has failed in a session, and chooses the exit status.

use super::status::StatusChange;
use crate::exit::Failure;

#[derive(Debug, Default)]
pub(super) struct Outcome {
    /// The first close with an error. It counts even if the client has joined again.
    error_close: Option<Failure>,
    /// The latest refusal of a connection or a join, or close with an error, until a join succeeds.
    refusal: Option<Failure>,
    /// Why the channel was lost, until a join succeeds.
    outage: Option<Failure>,
    /// The first reason why the server may not have received all events.
    lost_push: Option<Failure>,
    /// The first reply whose status is not `ok`.
    error_reply: Option<Failure>,
}

impl Outcome {
    pub(super) fn handle_status(&mut self, status: &StatusChange) {
        match status {
            StatusChange::Joined => (self.refusal, self.outage) = (None, None),
            StatusChange::Crashed => _ = self.outage.get_or_insert_with(|| Failure::lost("the channel crashed")),
            StatusChange::Lost(failure) => _ = self.outage.get_or_insert_with(|| failure.clone()),
            StatusChange::ErrorClose(failure) => {
                self.error_close.get_or_insert_with(|| failure.clone());
                self.refusal = Some(failure.clone());
            }
            StatusChange::ConnectFailed { failure, is_refusal: true }
            | StatusChange::JoinFailed { failure, is_refusal: true } => self.refusal = Some(failure.clone()),
            StatusChange::ConnectFailed { .. }
            | StatusChange::JoinFailed { .. }
            | StatusChange::Open
            | StatusChange::Remark(_)
            | StatusChange::Closed => {}
        }
    }

    pub(super) fn handle_lost_push(&mut self, why: &str) {
        self.lost_push.get_or_insert_with(|| Failure::lost(format!("some events may be lost: {why}")));
    }

    pub(super) fn handle_error_reply(&mut self, failure: Failure) {
        self.error_reply.get_or_insert(failure);
    }

    pub(super) fn is_refused(&self) -> bool {
        self.refusal.is_some()
    }

    /// The failure of the connection or the channel. A cause goes before its effects.
    pub(super) fn take_failure(&mut self) -> Option<Failure> {
        [&mut self.error_close, &mut self.refusal, &mut self.outage, &mut self.lost_push]
            .into_iter()
            .find_map(Option::take)
    }

    pub(super) fn take_error_reply(&mut self) -> Option<Failure> {
        self.error_reply.take()
    }
}
