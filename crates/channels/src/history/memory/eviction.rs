//! Decides which messages a full history drops before their age limit:
//!
//! 1. finished answers, each as a whole and in the order of their ends, because the backend has stored them;
//! 2. the oldest messages, where an unfinished answer loses all but its [last seconds](OPEN_PAGE_LAG) at once;
//! 3. the states of unfinished answers. They go last, because Stop depends on them.

use std::cmp::Reverse;
use std::num::NonZero;
use std::time::{Duration, SystemTime};

use super::HistoryMemory;
use crate::delivery::LogPlace;

/// How far an open page may be behind its answer, for example because it reconnects. Once the start of an answer is
/// evicted, only such pages can use the rest.
const OPEN_PAGE_LAG: Duration = Duration::from_secs(15);

/// The states of answers go last only while they take at most the history's memory divided by this number.
const STATES_SHARE: usize = 2;

/// Messages that a history has dropped before their age limit, because of its memory limit.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Eviction {
    pub(in crate::history) messages: NonZero<u64>,
    /// When the newest of them was sent.
    pub(in crate::history) sent_at: SystemTime,
}

impl HistoryMemory {
    /// Drops messages until the history fits its limit of memory. Returns all evictions since the last call.
    #[inline]
    pub(crate) fn shrink(&mut self) -> Option<Eviction> {
        while self.bytes() > self.limits.max_bytes && self.evict_next() {}
        self.eviction.take()
    }

    /// Evicts the next message or answer. Returns the number of messages, which is 0 if there are none.
    pub(in crate::history) fn shorten(&mut self) -> u64 {
        while self.eviction.is_none() && self.evict_next() {}
        self.filled_bytes = self.bytes;
        self.eviction.take().map_or(0, |eviction| eviction.messages.get())
    }

    /// Evicts the messages in `slot` up to `place`.
    pub(super) fn evict_upto(&mut self, slot: u32, place: LogPlace) {
        let recent = &self.topics[slot as usize];
        let count = recent.count_upto(place);
        if let Some(last) = count.checked_sub(1).and_then(|index| recent.get(index)) {
            self.note_eviction(count as u64, last.sent_at());
        }
        self.change(slot, |recent| recent.drop_upto(place));
    }

    /// Takes one step, which may evict nothing. Call this in a loop. Returns `false` if the history is empty.
    fn evict_next(&mut self) -> bool {
        if self.answers.is_empty() {
            return self.evict_ordinary();
        }
        if let Some((_, slot)) = self.answers.finished.quietest() {
            self.evict_answer(slot);
            return true;
        }

        let next = self.answers.unfinished.oldest();
        let has_only_states = next.is_none() && self.oldest.is_empty();
        let has_too_many_states = self.answers.bytes() > self.limits.max_bytes / STATES_SHARE;
        if (has_only_states || has_too_many_states)
            && let Some((_, slot)) = self.answers.unfinished.quietest()
        {
            self.evict_answer(slot);
            return true;
        }

        match next {
            Some((place, slot)) if self.oldest.peek().is_none_or(|Reverse(ordinary)| place < ordinary.place()) => {
                self.evict_start(slot, place);
                true
            }
            _ => self.evict_ordinary(),
        }
    }

    fn evict_ordinary(&mut self) -> bool {
        let mut sent_at = None;
        let has_stepped = self.drop_oldest_if(|record| {
            sent_at = Some(record.sent_at());
            true
        });
        if let Some(sent_at) = sent_at {
            self.note_eviction(1, sent_at);
        }
        has_stepped
    }

    fn evict_answer(&mut self, slot: u32) {
        if let Some(answer) = self.answers.get(slot) {
            self.evict_upto(slot, answer.newest.place);
        }
        self.forget_answer(slot);
    }

    /// Evicts the oldest message of an unfinished answer, which is at `place`, and all others that no open page needs.
    fn evict_start(&mut self, slot: u32, place: LogPlace) {
        let newest_arrival = self.answers.get(slot).map_or(Duration::ZERO, |answer| answer.newest.arrival);
        let needed_from = newest_arrival.saturating_sub(OPEN_PAGE_LAG);
        let last_unneeded = self.topics[slot as usize].last_while(|record| record.arrival() < needed_from);
        self.evict_upto(slot, last_unneeded.unwrap_or(place));
    }

    fn note_eviction(&mut self, count: u64, sent_at: SystemTime) {
        let earlier = self.eviction.map_or(0, |eviction| eviction.messages.get());
        self.eviction = NonZero::new(earlier + count).map(|messages| Eviction { messages, sent_at });
    }
}
