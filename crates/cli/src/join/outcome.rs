//! Remembers what has failed while `wingbeat join` runs, and chooses the exit status.

use super::status::StatusChange;
use crate::exit::Failure;

#[derive(Debug, Default)]
pub(super) struct SessionFailures {
    /// The first Close with an error code that the server sent. It decides the exit status even if the client has
    /// joined again.
    error_close: Option<Failure>,
    /// The latest refused connection, refused join, or close with an error. A successful join clears it.
    refusal: Option<Failure>,
    /// Why the channel was lost. A successful join clears it.
    outage: Option<Failure>,
    /// The first failure of a push after which the server may not have received the pushed event.
    lost_push: Option<Failure>,
    /// The first reply whose status is not `ok`.
    error_reply: Option<Failure>,
}

impl SessionFailures {
    pub(super) fn handle_status(&mut self, status: &StatusChange) {
        match status {
            StatusChange::Joined => {
                self.refusal = None;
                self.outage = None;
            }
            StatusChange::Crashed => {
                self.outage.get_or_insert_with(|| Failure::lost("the channel crashed"));
            }
            StatusChange::Lost(failure) => {
                self.outage.get_or_insert_with(|| failure.clone());
            }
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

    /// Takes the failure of the connection or the channel. If there are several, a likely cause (a close with an error)
    /// is preferred to its effects (a lost channel, lost pushes).
    pub(super) fn take_failure(&mut self) -> Option<Failure> {
        [&mut self.error_close, &mut self.refusal, &mut self.outage, &mut self.lost_push]
            .into_iter()
            .find_map(Option::take)
    }

    pub(super) fn take_error_reply(&mut self) -> Option<Failure> {
        self.error_reply.take()
    }
}
