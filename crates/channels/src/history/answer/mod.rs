//! The protocol of streamed AI answers, which `docs/answer-protocol.md` describes. This folder does no IO.
//!
//! A backend broadcasts an *answer* as a series of *pieces*. An *attempt* is one run of the job that writes it. The
//! pieces are ordinary messages of a history, and each node derives the state of a topic's answer from them.

mod piece;
mod state;
#[cfg(test)]
mod tests;

pub(crate) use self::piece::{PIECE_EVENT, Piece};
pub(crate) use self::state::AnswerReport;
pub(super) use self::state::AnswerState;
