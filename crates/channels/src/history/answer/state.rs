//! The rule for the state of a topic's answer: the highest answer wins, and within it the highest attempt. The order of
//! arrival cannot decide, because the first piece of a replaced attempt can come last. A complete answer is final,
//! because a queue may deliver its job again. Pages apply the same rule, and
//! `conformance/packages/sdk/answer-states.json` has the cases for both.

use std::time::Duration;

use serde::Serialize;

use super::piece::{AnswerEnd, AnswerId, Ending, Piece, PieceAction};

/// The silence after which an unfinished answer counts as failed. A worker sends a piece at least every 10 s.
const LOST_AFTER: Duration = Duration::from_secs(60);

/// The state after the pieces of one topic. Its times count from any fixed moment.
#[derive(Debug, Default)]
pub(in crate::history) struct AnswerState {
    answer: AnswerId,
    attempt: AnswerId,
    phase: AnswerPhase,
    /// When the newest piece of the attempt arrived.
    heard_at: Duration,
}

#[derive(Debug, Default)]
enum AnswerPhase {
    #[default]
    Running,
    /// The answer is stopped, but its worker may not know that yet.
    Stopping(Ending),
    /// The worker has sent its last piece.
    Finished(Ending),
}

/// The state as the HTTP API shows it.
#[derive(Debug, Serialize)]
pub(crate) struct AnswerReport {
    answer: AnswerId,
    attempt: AnswerId,
    end: Option<AnswerEnd>,
    reason: Option<Box<str>>,
}

impl AnswerState {
    /// Whether no worker needs the state anymore.
    pub(in crate::history) fn is_finished(&self) -> bool {
        matches!(self.phase, AnswerPhase::Finished(_))
    }

    /// Whether `piece` makes all pieces so far useless.
    pub(in crate::history) fn is_superseded_by(&self, piece: &Piece) -> bool {
        piece.is_fresh_start && piece.answer > self.answer
    }

    pub(in crate::history) fn handle_piece(&mut self, piece: Piece, now: Duration) {
        if piece.answer < self.answer {
            return;
        }
        if piece.answer > self.answer {
            *self = Self { answer: piece.answer, ..Self::default() };
        }
        if self.end() == Some(AnswerEnd::Ok) {
            return;
        }
        match piece.action {
            PieceAction::Stop(ending) => {
                if self.end() != Some(AnswerEnd::Stopped) {
                    self.phase = AnswerPhase::Stopping(ending);
                }
            }
            PieceAction::Write { attempt, .. } if attempt < self.attempt => {}
            PieceAction::Write { attempt, ending } => {
                if attempt > self.attempt {
                    self.begin_attempt(attempt);
                }
                self.heard_at = self.heard_at.max(now);
                if let Some(ending) = ending {
                    let first_ending = self.take_ending().unwrap_or(ending);
                    self.phase = AnswerPhase::Finished(first_ending);
                }
            }
        }
    }

    pub(in crate::history) fn report(&self, now: Duration) -> AnswerReport {
        let is_silent = now.saturating_sub(self.heard_at) > LOST_AFTER;
        let ending = match self.ending() {
            None if is_silent => Some(Ending { end: AnswerEnd::Failed, reason: Some("lost".into()) }),
            ending => ending.cloned(),
        };
        let end = ending.as_ref().map(|ending| ending.end);
        AnswerReport { answer: self.answer, attempt: self.attempt, end, reason: ending.and_then(|it| it.reason) }
    }

    /// The pieces that lead to this state. They stand in for those that a history has evicted.
    pub(in crate::history) fn to_pieces(&self) -> Vec<Piece> {
        let write = |ending| PieceAction::Write { attempt: self.attempt, ending };
        let actions = match &self.phase {
            AnswerPhase::Running => vec![write(None)],
            AnswerPhase::Stopping(ending) => vec![write(None), PieceAction::Stop(ending.clone())],
            AnswerPhase::Finished(ending) => vec![write(Some(ending.clone()))],
        };
        actions.into_iter().map(|action| Piece { answer: self.answer, action, is_fresh_start: false }).collect()
    }

    /// A retry revives the answer, unless it is stopped.
    fn begin_attempt(&mut self, attempt: AnswerId) {
        self.attempt = attempt;
        if let Some(ending) = self.take_ending()
            && ending.end == AnswerEnd::Stopped
        {
            self.phase = AnswerPhase::Stopping(ending);
        }
    }

    fn end(&self) -> Option<AnswerEnd> {
        self.ending().map(|ending| ending.end)
    }

    fn ending(&self) -> Option<&Ending> {
        match &self.phase {
            AnswerPhase::Running => None,
            AnswerPhase::Stopping(ending) | AnswerPhase::Finished(ending) => Some(ending),
        }
    }

    /// Removes the ending, so that the answer runs.
    fn take_ending(&mut self) -> Option<Ending> {
        match std::mem::take(&mut self.phase) {
            AnswerPhase::Running => None,
            AnswerPhase::Stopping(ending) | AnswerPhase::Finished(ending) => Some(ending),
        }
    }
}
