//! Chooses the histories that a checkpoint would improve, and loads it into them.

use std::cmp::Reverse;
use std::time::Instant;

use wingbeat_base::warn_throttled;

use super::loader::CheckpointLoader;
use super::{Checkpoint, CheckpointBid, CheckpointKeeper, CheckpointedHistory, has_all_of};
use crate::delivery::LogPlace;
use crate::history::memory::HistoryMemory;
use crate::history::moment::Moment;
use crate::history::shared_log::control::{CheckpointPart, HeldHistory};
use crate::history::shared_log::copies::RevocationCopies;
use crate::history::shared_log::runs::MarkRuns;
use crate::history::summary::HistorySummary;

/// The quality of a checkpoint. Higher limits of the history are better, up to this node's own limits. With equal
/// limits, the checkpoint that lacks fewer old messages is better.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    limits: [u64; 3],
    lacks: Reverse<u64>,
}

/// Loads a checkpoint into the history with this index.
#[derive(Debug)]
pub(super) struct HistoryLoader {
    index: usize,
    loader: CheckpointLoader,
}

impl CheckpointKeeper {
    /// Creates a loader for each history that a checkpoint of `of` would improve. That includes a checkpoint whose
    /// messages have expired, because it validates positions from before the log's start.
    pub(super) fn loaders_for(&self, of: &HeldHistory, kept: &[Option<HistoryMemory>]) -> Vec<HistoryLoader> {
        let mut loaders = Vec::new();
        for (index, kept) in kept.iter().enumerate() {
            let CheckpointedHistory { own, loaded, .. } = &self.histories[index];
            let is_better = loaded.is_none_or(|loaded| rank(of, &own.history) > loaded);
            let has_older_messages = of.history.includes(&own.history) && of.lacks < self.start;
            if is_better && has_older_messages {
                loaders.push(HistoryLoader {
                    index,
                    loader: CheckpointLoader::new(kept.as_ref(), LogPlace::end_of(self.start)),
                });
            }
        }
        loaders
    }

    /// Passes the next part to the loaders of `checkpoint`. Drops each loader of a history that finds it malformed.
    pub(super) fn load_part(
        &self,
        checkpoint: &mut Checkpoint,
        part: &CheckpointPart,
        copies: Option<&mut RevocationCopies>,
        now: Moment,
    ) {
        checkpoint.parts += 1;
        if let Some(loader) = &mut checkpoint.revocations
            && let Some(copies) = copies
        {
            loader.handle_part(&part.bytes, checkpoint.bid.at.offset, copies, now);
        }
        checkpoint.loaders.retain_mut(|HistoryLoader { index, loader }| {
            let loaded = loader.handle_part(&part.bytes, &self.histories[*index].own.history, now);
            if loaded.is_err() {
                warn_malformed();
            }
            loaded.is_ok()
        });
    }

    /// Call this after the last part. Adds the loaded messages to the histories, and records which histories the
    /// checkpoint covers.
    pub(super) fn complete(
        &mut self,
        checkpoint: Checkpoint,
        kept: &mut [Option<HistoryMemory>],
        runs: &mut MarkRuns,
        now: Instant,
    ) {
        let Checkpoint { bid: CheckpointBid { of, at, .. }, loaders, .. } = checkpoint;
        for HistoryLoader { index, loader } in loaders {
            let CheckpointedHistory { own, loaded, .. } = &mut self.histories[index];
            match loader.finish(kept[index].as_mut(), runs, now) {
                Ok(()) => {
                    *loaded = Some(rank(&of, &own.history));
                    // This node counts as lacking fewer old messages only if the checkpoint has all that this history
                    // keeps. Otherwise this node's own checkpoints would seem complete, and nodes that have more
                    // messages would not write theirs.
                    if has_all_of(&of.history, &own.history) {
                        own.lacks = own.lacks.min(of.lacks);
                    }
                }
                Err(_) => warn_malformed(),
            }
        }
        self.needs.handle_checkpoint(&of.history, at.offset);
        for history in self.histories.iter_mut().filter(|history| history.is_covered_by(&of)) {
            history.covered_at = at;
            history.is_lost = false;
            history.attempts.handle_complete(now);
        }
    }
}

impl CheckpointedHistory {
    /// Whether the node may lack old messages, and has loaded no checkpoint whose limits are as high as its own.
    pub(super) fn is_lacking(&self) -> bool {
        self.own.lacks > 0 && self.loaded.is_none_or(|loaded| loaded.limits != self.own.history.limits())
    }
}

fn rank(checkpoint: &HeldHistory, own: &HistorySummary) -> Rank {
    Rank { limits: checkpoint.history.common_limits(own), lacks: Reverse(checkpoint.lacks) }
}

fn warn_malformed() {
    warn_throttled!("ignoring a malformed checkpoint in the shared log: clients may be told of a gap");
}
