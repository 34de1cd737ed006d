//! What a server passes to the next one when it stops: its histories, and the idempotency keys of its recent calls.
//!
//! The state file stores a series of parts, each of which belongs to a *section*:
//!
//! ```text
//! 0      head      JSON, see `CheckpointHead`
//! 1      calls     see `RecentCalls::save`
//! 2 + n  history   the checkpoint of the history n, in the format of the shared log
//! ```

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::history::{Feed, FeedLoader, Moment, SavedLog, now};
use crate::pubsub::PubSub;
use crate::pubsub::recent_calls::RecentCalls;
use crate::refusal::to_millis;

const HEAD: usize = 0;
const CALLS: usize = 1;
const FIRST_HISTORY: usize = 2;

/// The size of a part with calls.
const PART_BYTES: usize = 256 << 10;

/// An older checkpoint is not loaded. It may come from a backup, or a server that leaves no trace in the file may have
/// run since.
const MAX_AGE: Duration = Duration::from_mins(10);

/// How far the clock may be behind that of the last server. Beyond that, the age of a checkpoint is unknown.
const MAX_CLOCK_SKEW: Duration = Duration::from_secs(5);

/// The state of a server whose workers have ended.
pub(crate) struct FinalCheckpoint {
    head: CheckpointHead,
    calls: Vec<u8>,
    feed: Option<Arc<Feed>>,
}

/// Other releases read this, so a new field needs a default.
#[derive(Debug, Serialize, Deserialize)]
struct CheckpointHead {
    /// In milliseconds since 1970.
    saved_at_ms: u64,
    /// `None` if the server had no histories.
    log: Option<SavedLog>,
}

/// Reads a [`FinalCheckpoint`]. Nothing takes effect before [`finish`](Self::finish).
pub(super) struct FinalCheckpointReader<'a> {
    feed: Option<&'a Feed>,
    now: Moment,
    /// The age of the checkpoint, once the head is read.
    downtime: Option<Duration>,
    calls: Vec<u8>,
    loader: Option<FeedLoader<'a>>,
}

/// Why a server does not load a checkpoint.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum UnusableCheckpoint {
    #[error("expected a checkpoint that is under ten minutes old, found one that is {}s old", .0.as_secs())]
    TooOld(Duration),
    #[error("the checkpoint was saved at a later time than the clock shows")]
    FromFuture,
    #[error("another server has used the file since the checkpoint was saved")]
    Outdated,
    #[error("the checkpoint is damaged")]
    Malformed,
}

impl FinalCheckpoint {
    /// Makes the histories refuse further messages. `None` if there is nothing to save.
    pub(crate) fn take(pubsub: &PubSub, calls: &Mutex<RecentCalls>) -> Option<Self> {
        // A keyed call holds this lock while it sends, so the checkpoint has both its key and its messages, or neither.
        let calls = calls.lock();
        let feed = pubsub.histories().map(|histories| histories.feed().clone());
        let log = feed.as_deref().map(Feed::seal);
        let now = now();
        let calls = calls.save(now.instant);
        if log.is_none() && calls.is_empty() {
            return None;
        }
        let saved_at_ms = to_millis(now.wall.duration_since(UNIX_EPOCH).unwrap_or_default());
        Some(Self { head: CheckpointHead { saved_at_ms, log }, calls, feed })
    }

    /// Passes each part to `store`, with its section.
    pub(super) fn write<E>(&self, mut store: impl FnMut(usize, &[u8]) -> Result<(), E>) -> Result<(), E> {
        store(HEAD, &serde_json::to_vec(&self.head).expect("the head is valid JSON"))?;
        for part in self.calls.chunks(PART_BYTES) {
            store(CALLS, part)?;
        }
        let Some(feed) = &self.feed else { return Ok(()) };
        feed.save(|index, part| store(FIRST_HISTORY + index, part))
    }
}

impl fmt::Debug for FinalCheckpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FinalCheckpoint").field("head", &self.head).finish_non_exhaustive()
    }
}

impl<'a> FinalCheckpointReader<'a> {
    pub(super) fn new(feed: Option<&'a Feed>, now: Moment) -> Self {
        Self { feed, now, downtime: None, calls: Vec::new(), loader: None }
    }

    pub(super) fn handle_part(&mut self, section: usize, part: &[u8]) -> Result<(), UnusableCheckpoint> {
        match section {
            HEAD => self.handle_head(serde_json::from_slice(part).map_err(|_| UnusableCheckpoint::Malformed)?)?,
            CALLS => self.calls.extend_from_slice(part),
            _ => {
                if let Some(loader) = &mut self.loader {
                    let index = section - FIRST_HISTORY;
                    loader.handle_part(index, part, self.now).map_err(|_| UnusableCheckpoint::Malformed)?;
                }
            }
        }
        Ok(())
    }

    /// Fills the histories, and returns the calls.
    pub(super) fn finish(self) -> Result<RecentCalls, UnusableCheckpoint> {
        let downtime = self.downtime.ok_or(UnusableCheckpoint::Malformed)?;
        if let Some(loader) = self.loader {
            loader.finish(self.now).map_err(|_| UnusableCheckpoint::Malformed)?;
        }
        Ok(RecentCalls::load(&self.calls, downtime, self.now.instant))
    }

    fn handle_head(&mut self, CheckpointHead { saved_at_ms, log }: CheckpointHead) -> Result<(), UnusableCheckpoint> {
        let saved_at = Duration::from_millis(saved_at_ms);
        let now = self.now.wall.duration_since(UNIX_EPOCH).unwrap_or_default();
        if saved_at > now + MAX_CLOCK_SKEW {
            return Err(UnusableCheckpoint::FromFuture);
        }
        let downtime = now.saturating_sub(saved_at);
        if downtime >= MAX_AGE {
            return Err(UnusableCheckpoint::TooOld(downtime));
        }
        self.downtime = Some(downtime);
        self.loader = self.feed.zip(log).map(|(feed, log)| FeedLoader::new(feed, log));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;

    #[test]
    fn a_checkpoint_is_loaded_only_if_it_is_known_to_be_under_ten_minutes_old() {
        for (seconds, expected) in [
            (994, Err(UnusableCheckpoint::FromFuture)),
            (999, Ok(())),
            (1_599, Ok(())),
            (1_600, Err(UnusableCheckpoint::TooOld(MAX_AGE))),
        ] {
            let now = Moment { instant: Instant::now(), wall: UNIX_EPOCH + Duration::from_secs(seconds) };
            let read = FinalCheckpointReader::new(None, now).handle_part(HEAD, br#"{"saved_at_ms":1000000}"#);
            assert_eq!(read, expected, "{seconds}");
        }
    }
}
