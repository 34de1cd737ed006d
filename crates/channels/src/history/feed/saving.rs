//! Carries the log of a single node across a restart, as one [checkpoint](crate::history::shared_log::checkpoints) for
//! each history.
//!
//! The next process continues the offsets, but with a mark of its own. It accepts the marks of earlier processes only
//! up to their last offsets. So if two processes load the same checkpoints, for example from a backup, neither accepts
//! a position of the other.

use std::sync::atomic::Ordering;

use serde::{Deserialize, Serialize};

use super::Feed;
use crate::delivery::LogPlace;
use crate::history::marks::Marks;
use crate::history::moment::Moment;
use crate::history::shared_log::checkpoints::loader::{CheckpointLoader, MalformedCheckpoint};
use crate::history::shared_log::checkpoints::writer::CheckpointWriter;
use crate::history::shared_log::runs::{MarkRun, MarkRuns};
use crate::history::state::LogState;
use crate::history::summary::HistorySummary;

/// The size of the parts in which a checkpoint is written and read, so that no history is copied as a whole.
const PART_BYTES: usize = 256 << 10;

/// Describes a log that has ended. State files store it as JSON, so a new field needs a default.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SavedLog {
    last_offset: u64,
    histories: Vec<HistorySummary>,
}

/// Loads the checkpoints of a [`SavedLog`] into the histories of a feed, which may have other patterns and limits.
pub(crate) struct FeedLoader<'a> {
    feed: &'a Feed,
    saved: SavedLog,
    /// Replaces the state of the feed when all is loaded.
    state: LogState,
    /// One for each history of the feed; `None` if no saved history has any of its topics.
    loaders: Vec<Option<CheckpointLoader>>,
}

impl Feed {
    /// Ends the log of a single node. It takes no more messages.
    pub(crate) fn seal(&self) -> SavedLog {
        self.append_lost();
        let state = self.state();
        self.is_sealed.store(true, Ordering::Relaxed);
        SavedLog { last_offset: state.marks.last(), histories: self.patterns.summaries().to_vec() }
    }

    /// If this is `false` after an [`append`](Self::append), the checkpoints will have that message.
    pub(crate) fn is_sealed(&self) -> bool {
        self.is_sealed.load(Ordering::Relaxed)
    }

    /// Passes each part of each checkpoint to `store`, with the index of its history.
    pub(crate) fn save<E>(&self, mut store: impl FnMut(usize, &[u8]) -> Result<(), E>) -> Result<(), E> {
        let mut runs = MarkRuns::default();
        if let Marks::Same { mark, last, earlier } = &self.state().marks {
            let own = MarkRun { first_offset: 0, last_offset: *last, first_mark: *mark, length: 1 };
            runs.add_older(earlier.newest().chain([own]).collect());
        }
        for index in 0..self.patterns.summaries().len() {
            // The writer always has space for a few hundred runs, and each restart adds only one.
            let mut writer = CheckpointWriter::new(0, LogPlace::end_of(u64::MAX), 0);
            let mut take_part = || writer.take_part(self.state().kept[index].as_ref()?, &runs, PART_BYTES);
            while let Some(part) = take_part() {
                store(index, &part.bytes)?;
            }
        }
        Ok(())
    }
}

impl<'a> FeedLoader<'a> {
    /// `feed` must belong to a single node, and have no messages yet.
    pub(crate) fn new(feed: &'a Feed, saved: SavedLog) -> Self {
        // The restart takes an offset, so that all earlier positions lie before a gap that it causes.
        let start = LogPlace::end_of(saved.last_offset + 1);
        let state = feed.source.new_state(&feed.patterns, start.offset, &feed.context, feed.epoch);
        let mut loaders = Vec::new();
        for (history, kept) in feed.patterns.summaries().iter().zip(&state.kept) {
            let is_saved = saved.histories.iter().any(|saved| saved.shares_topics_with(history));
            loaders.push(is_saved.then(|| CheckpointLoader::new(kept.as_ref(), start)));
        }
        Self { feed, saved, state, loaders }
    }

    /// Reads the next part of the checkpoint of the saved history with this index.
    pub(crate) fn handle_part(&mut self, index: usize, part: &[u8], now: Moment) -> Result<(), MalformedCheckpoint> {
        let saved = self.saved.histories.get(index).ok_or(MalformedCheckpoint)?;
        for (history, loader) in self.feed.patterns.summaries().iter().zip(&mut self.loaders) {
            if let Some(loader) = loader
                && saved.shares_topics_with(history)
            {
                loader.handle_part(part, history, now)?;
            }
        }
        Ok(())
    }

    /// Gives the feed the loaded messages. After an error, the feed is unchanged.
    pub(crate) fn finish(self, now: Moment) -> Result<(), MalformedCheckpoint> {
        let Self { feed, saved, mut state, loaders } = self;
        let start = state.last().place;
        let mut runs = MarkRuns::default();
        for ((history, kept), loader) in feed.patterns.summaries().iter().zip(&mut state.kept).zip(loaders) {
            let Some(loader) = loader else { continue };
            loader.finish(kept.as_mut(), &mut runs, now.instant)?;
            // The history now has topics or events that were not kept, and a client may have missed any of these.
            if let Some(memory) = kept
                && !history.is_covered_by(&saved.histories)
            {
                memory.bypassed.raise_floor(start);
            }
        }
        if let Marks::Same { earlier, .. } = &mut state.marks {
            *earlier = runs;
        }
        feed.note_bytes(&state);
        *feed.state() = state;
        Ok(())
    }
}
