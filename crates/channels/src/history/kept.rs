//! The content that a node keeps for one history: recent messages, or revocations. This file does no IO.

use std::time::Instant;

use super::memory::HistoryMemory;
use super::options::{History, HistoryKind};
use super::revocations::Revocations;
use crate::delivery::LogPlace;

/// The content of one history. Messages may be dropped at any time, but a revocation only when it has expired.
#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "a node has only one for each history")]
pub(super) enum Kept {
    Messages(HistoryMemory),
    Revocations(Revocations),
}

impl Kept {
    /// The empty content of `history`, on a node that reads the log after the place `start`.
    pub(super) fn new(history: History, start: LogPlace, epoch: Instant) -> Self {
        match history.kind {
            HistoryKind::Messages => Self::Messages(HistoryMemory::new(history, start, epoch)),
            HistoryKind::Revocations => Self::Revocations(Revocations::new(history.max_age)),
        }
    }

    /// The approximate size, in bytes.
    pub(super) fn bytes(&self) -> usize {
        match self {
            Self::Messages(memory) => memory.bytes(),
            Self::Revocations(revocations) => revocations.bytes(),
        }
    }

    pub(super) fn messages(&mut self) -> Option<&mut HistoryMemory> {
        match self {
            Self::Messages(memory) => Some(memory),
            Self::Revocations(_) => None,
        }
    }

    pub(super) fn revocations(&mut self) -> Option<&mut Revocations> {
        match self {
            Self::Messages(_) => None,
            Self::Revocations(revocations) => Some(revocations),
        }
    }
}
