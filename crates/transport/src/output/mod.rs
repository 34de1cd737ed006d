//! The output queue of a connection.
//!
//! A worker has one *cork*: a buffer for everything that is sent in a turn, back to back. A connection only remembers
//! its range of the cork. So a small message costs a copy and two additions, several broadcasts in a row are one range,
//! and all receivers of a broadcast share the same range. Only when the socket accepts no more data does the output
//! move to the worker's [`OutputStore`], and the connection keeps a list of its parts there, the *backlog*. Then
//! [`Output::make_space`] decides which messages are queued and which are dropped.
//!
//! A message may be dropped only if its sender allows that. Such messages belong to a numbered *group*, whose
//! `Shedding` says how much of the group may be queued, and which messages are dropped first.

pub(crate) mod answers;
mod backlog;
pub(crate) mod policy;
pub(crate) mod store;

use std::io::{self, ErrorKind, IoSlice};
use std::ops::Range;

use bytes::Bytes;

use crate::output::backlog::{Backlog, DropTag, Excess, SegmentData};
use crate::output::policy::{DropPolicy, DroppedMessages, OutputLimits, Shedding, SpaceVerdict, WhenShed};
use crate::output::store::{OutputStore, QueuedBytes};
use crate::stream::Stream;

/// Frames of at least this size can be queued without a copy.
pub(crate) const SHARED_FROM_BYTES: usize = 16 << 10;

/// While more bytes than this are queued, senders wait, and the server reads from the peer only as `slow_reader.rs`
/// allows. Messages that may be dropped under a `Shedding` do not count, because they may keep the queue full for ever.
pub(crate) const PAUSE_OUTPUT_BYTES: usize = 64 << 10;

/// If more than this is queued when a message with a `Shedding` arrives, the worker first writes the output, to see
/// whether the socket is full. Until then, small messages are copied into the turn's shared write buffer, and such
/// copies can no longer be dropped. So this limits their number.
const GROUPED: OutputLimits = OutputLimits { max_bytes: 16 << 10, max_messages: 64 };

/// The maximum number of slices in one vectored write.
const MAX_SLICES: usize = 64;

/// Whether a write has left output queued.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteOutcome {
    /// All output was written.
    All,
    /// Some output is left, in the queue or in the stream. The socket accepts no more data until it is writable again.
    Blocked,
}

/// The output of one connection.
#[derive(Debug, Default)]
pub(crate) struct Output {
    /// The newest messages, as a range of the cork, the turn's shared write buffer.
    corked: Range<u32>,
    corked_messages: u32,
    /// The socket accepts no data, and has not become writable again.
    pub(crate) is_blocked: bool,
    /// At least one sender waits for space. The connection has the list of these senders.
    pub(crate) is_waited_for: bool,
    /// The older messages, which are written before those in `corked`.
    backlog: Option<Box<Backlog>>,
}

/// Methods for the size of the queue.
impl Output {
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.corked.is_empty() && self.backlog.is_none()
    }

    /// The number of queued bytes.
    #[inline]
    pub(crate) fn len(&self) -> usize {
        self.corked.len() + self.backlog.as_ref().map_or(0, |backlog| backlog.bytes)
    }

    /// The memory of the queue: at least the number of queued bytes.
    pub(crate) fn held(&self) -> usize {
        self.corked.len() + self.backlog.as_deref().map_or(0, Backlog::held)
    }

    /// The number of queued messages.
    pub(crate) fn messages(&self) -> usize {
        self.corked_messages as usize + self.backlog.as_ref().map_or(0, |backlog| backlog.messages)
    }

    /// The number of queued bytes, without the messages that may be dropped under a `Shedding`.
    pub(crate) fn undroppable_bytes(&self) -> usize {
        self.len() - self.backlog.as_ref().map_or(0, |backlog| backlog.grouped_bytes())
    }

    /// Whether the socket accepts data, and the queue contains a piece of at least [`SHARED_FROM_BYTES`] that is kept
    /// in the worker's [`OutputStore`].
    pub(crate) fn has_large_write(&self) -> bool {
        let is_large =
            |data: &SegmentData| matches!(data, SegmentData::Stored(piece) if piece.range.len() >= SHARED_FROM_BYTES);
        let mut segments = self.backlog.iter().flat_map(|backlog| &backlog.segments);
        !self.is_blocked && segments.any(|segment| is_large(&segment.data))
    }

    /// Whether `bytes` more can be sent without further checks, because the socket accepts data and the limit is not
    /// reached.
    #[inline]
    pub(crate) fn takes_at_once(&self, bytes: usize, limits: OutputLimits) -> bool {
        !self.is_blocked && self.len() + bytes <= limits.max_bytes
    }

    /// As [`takes_at_once`](Self::takes_at_once), for a message with a `Shedding`, to which the lower limits of
    /// [`GROUPED`] also apply.
    #[inline]
    pub(crate) fn takes_grouped_at_once(&self, bytes: usize, limits: OutputLimits) -> bool {
        self.takes_at_once(bytes, OutputLimits { max_bytes: limits.max_bytes.min(GROUPED.max_bytes), ..limits })
            && self.messages() < limits.max_messages.min(GROUPED.max_messages)
    }

    /// Whether a message of `bytes` fits. If the queue is empty, a message of any size does.
    pub(crate) fn fits(&self, bytes: usize, limits: OutputLimits) -> bool {
        self.lacking(bytes, limits) == Excess::NONE
    }

    /// By how many bytes and messages the queue would exceed its limits with another message of `bytes`.
    fn lacking(&self, bytes: usize, limits: OutputLimits) -> Excess {
        if self.is_empty() {
            return Excess::NONE;
        }
        let bytes = (self.held() + bytes).saturating_sub(limits.max_bytes);
        Excess { bytes, messages: (self.messages() + 1).saturating_sub(limits.max_messages) }
    }
}

/// Methods for a peer that reads more slowly than the server sends.
impl Output {
    /// The raised limits of a queue that was full of messages that must not be dropped; see `slow_reader.rs`.
    pub(crate) fn burst_limits(&self) -> Option<OutputLimits> {
        self.backlog.as_ref()?.burst_limits
    }

    pub(crate) fn begin_burst(&mut self, limits: OutputLimits) {
        self.sealed_backlog().burst_limits = Some(limits);
    }

    /// Records that the handler's answers to the peer's messages have made the queue grow from `before_bytes`.
    pub(crate) fn count_answers(&mut self, before_bytes: usize) {
        let added_bytes = self.undroppable_bytes().saturating_sub(before_bytes);
        if added_bytes > 0 {
            self.backlog.get_or_insert_default().unread_answer_bytes += added_bytes;
        }
    }

    /// An upper bound on the size of the queued updates; see `connection/updates.rs`.
    pub(crate) fn update_bytes(&self) -> usize {
        self.backlog.as_ref().map_or(0, |backlog| backlog.update_bytes.min(self.undroppable_bytes()))
    }

    /// Records that an update of `bytes` is about to be queued.
    pub(crate) fn count_update(&mut self, bytes: usize) {
        let queued_bytes = self.update_bytes();
        if let Some(backlog) = &mut self.backlog {
            backlog.update_bytes = queued_bytes + bytes;
        }
    }

    /// Whether the server should stop reading from the peer: it sends requests faster than it reads the answers, or the
    /// worker has little memory for answers.
    pub(crate) fn holds_back_requests(&self) -> bool {
        let Some(backlog) = &self.backlog else { return false };
        backlog.unread_answer_bytes > PAUSE_OUTPUT_BYTES || backlog.is_budget_short
    }

    /// The last tick in which the socket accepted some of this queue. If it has accepted nothing yet, the tick in which
    /// it first refused output.
    pub(crate) fn progressed_at(&self) -> Option<u64> {
        self.backlog.as_ref()?.progressed_at
    }

    /// The tick in which the socket first refused some of this queue.
    pub(crate) fn blocked_at(&self) -> Option<u64> {
        self.backlog.as_ref()?.blocked_at
    }

    /// The part of the worker's budget that this queue takes.
    pub(crate) fn charged_bytes(&self) -> usize {
        self.backlog.as_deref().map_or(0, Backlog::charged_bytes)
    }

    /// Records that a write in the tick `now` has left output in the queue. Ends a burst if the queue has shrunk to
    /// half of `limits`.
    pub(crate) fn note_blocked(&mut self, written_bytes: usize, now: u64, limits: OutputLimits, is_budget_short: bool) {
        let has_caught_up = self.undroppable_bytes() <= limits.max_bytes / 2;
        let Some(backlog) = &mut self.backlog else { return };
        backlog.is_budget_short = is_budget_short;
        backlog.blocked_at.get_or_insert(now);
        backlog.progressed_at.get_or_insert(now);
        if written_bytes > 0 {
            backlog.progressed_at = Some(now);
            if has_caught_up {
                backlog.burst_limits = None;
            }
            backlog.unread_answer_bytes = backlog.unread_answer_bytes.saturating_sub(written_bytes);
        }
    }

    /// Records that the connection keeps `bytes` of input that it cannot handle now. While output is queued, these
    /// bytes count in the worker's output budget.
    pub(crate) fn note_kept_input(&mut self, bytes: usize, store: &OutputStore) {
        if let Some(backlog) = &mut self.backlog {
            backlog.input_bytes = bytes;
            backlog.update_charge(store);
        }
    }
}

/// Methods that add messages to the queue.
impl Output {
    /// Decides whether the caller may add a frame of `bytes`: if there is space, or if `policy` allows making space.
    /// Adds the dropped messages to `dropped`, which may include the new message itself.
    pub(crate) fn make_space(
        &mut self,
        bytes: usize,
        policy: DropPolicy,
        limits: OutputLimits,
        dropped: &mut Vec<DroppedMessages>,
    ) -> SpaceVerdict {
        if let DropPolicy::Drop { group, shedding } = policy {
            return self.make_space_in_group(bytes, group, shedding, limits, dropped);
        }
        let lacking = self.lacking(bytes, limits);
        let has_space = lacking == Excess::NONE || (policy == DropPolicy::Await && self.has_little(limits));
        if has_space || self.drop_any(lacking, dropped) { SpaceVerdict::Taken } else { SpaceVerdict::Full }
    }

    fn make_space_in_group(
        &mut self,
        bytes: usize,
        group: u32,
        shedding: Shedding,
        limits: OutputLimits,
        dropped: &mut Vec<DroppedMessages>,
    ) -> SpaceVerdict {
        let refuse = |dropped: &mut Vec<DroppedMessages>| {
            dropped.push(DroppedMessages { group, messages: 1 });
            SpaceVerdict::Dropped
        };
        let lacking = self.lacking(bytes, limits);
        let Some(backlog) = &mut self.backlog else {
            return if lacking == Excess::NONE { SpaceVerdict::Taken } else { refuse(dropped) };
        };

        // The new message replaces a queued message with the same key, which makes space. The queued message is dropped
        // only once the new one is certain to fit.
        let tag = DropTag::new(group, shedding.when_shed);
        let stale_bytes = backlog.stale_bytes(tag);
        let group_excess = excess_of_group(backlog, group, shedding, bytes, stale_bytes);
        let finds_space = match shedding.when_shed {
            WhenShed::DropNewest => group_excess == Excess::NONE && lacking == Excess::NONE,
            WhenShed::DropOldest | WhenShed::LatestByKey(_) => backlog.may_free(lacking),
        };
        if !finds_space {
            return refuse(dropped);
        }

        // Keep the limits of the group.
        let mut messages = 0;
        if stale_bytes.is_some() {
            backlog.drop_tagged(tag);
            messages += 1;
        }
        messages += backlog.drop_oldest_of(group, group_excess);
        if messages > 0 {
            dropped.push(DroppedMessages { group, messages });
        }

        // To keep the limits of the connection, messages of any group may be dropped. Otherwise one group could fill
        // the queue and keep out the other groups.
        let lacking = self.lacking(bytes, limits);
        if self.drop_any(lacking, dropped) { SpaceVerdict::Taken } else { refuse(dropped) }
    }

    /// Drops messages of any group to free `lacking`. Returns whether there is enough space now.
    fn drop_any(&mut self, lacking: Excess, dropped: &mut Vec<DroppedMessages>) -> bool {
        lacking == Excess::NONE || self.backlog.as_mut().is_some_and(|backlog| backlog.drop_any(lacking, dropped))
    }

    /// Whether so little is queued that a sender that has waited may add a message of any size.
    pub(crate) fn has_little(&self, limits: OutputLimits) -> bool {
        let most = limits.max_bytes;
        self.len() <= (most / 2).max(PAUSE_OUTPUT_BYTES.min(most))
    }

    /// Adds `range` of the turn's shared write buffer to the queue, as `messages` messages.
    /// A broadcast calls this for each receiver, and a call would cost more than the work.
    #[inline(always)]
    pub(crate) fn push_corked(&mut self, range: Range<u32>, messages: u32) {
        if self.corked.end == range.start && !self.corked.is_empty() {
            self.corked.end = range.end;
        } else {
            self.seal();
            self.corked = range;
        }
        self.corked_messages += messages;
    }

    /// Adds a frame to the queue by reference, without a copy, as one message.
    pub(crate) fn push_shared(&mut self, frame: &Bytes, policy: DropPolicy, store: &mut OutputStore) {
        let tag = match policy {
            DropPolicy::Drop { group, shedding } => Some(DropTag::new(group, shedding.when_shed)),
            DropPolicy::Keep | DropPolicy::Await => None,
        };
        let backlog = self.sealed_backlog();
        backlog.push(SegmentData::Stored(store.share(frame)), 1, tag);
        backlog.update_charge(store);
    }

    /// Adds `bytes`, which are whole frames or their unwritten rest, as `messages` messages.
    pub(crate) fn push_owned(&mut self, bytes: Vec<u8>, messages: u32, store: &mut OutputStore) {
        self.sealed_backlog().push(SegmentData::Stored(store.adopt(bytes)), messages, None);
    }

    /// Appends the range in `corked` to the list of older messages in `backlog`, so that other data can be queued after
    /// it. Returns that list.
    fn sealed_backlog(&mut self) -> &mut Backlog {
        self.seal();
        self.backlog.get_or_insert_default()
    }

    /// Moves the range in `corked` to the end of the backlog. No bytes are copied.
    #[inline]
    fn seal(&mut self) {
        if self.corked.is_empty() {
            return;
        }
        let range = std::mem::take(&mut self.corked);
        let messages = std::mem::take(&mut self.corked_messages);
        self.backlog.get_or_insert_default().push(SegmentData::Corked(range), messages, None);
    }
}

/// Methods that write the queue to the socket.
impl Output {
    /// Writes the queue. After this, nothing in it refers to the cork.
    ///
    /// # Errors
    /// The error of the operating system. The connection is then lost.
    pub(crate) fn write(
        &mut self,
        stream: &mut Stream,
        cork: &[u8],
        store: &mut OutputStore,
    ) -> io::Result<WriteOutcome> {
        // The usual case: all output is one range of the cork.
        if self.backlog.is_none() {
            let range = self.corked.start as usize..self.corked.end as usize;
            let length = range.len();
            let written = write(|| stream.write(&cork[range.clone()]))?;
            if written == length {
                self.corked = 0..0;
                self.corked_messages = 0;
                return Ok(self.set_blocked(stream.has_unsent()));
            }
            self.corked.start += written as u32;
        }
        self.seal();
        let is_blocked = self.write_backlog(stream, cork)?;
        self.copy_from_cork(cork, store);
        Ok(self.set_blocked(is_blocked))
    }

    /// Copies the queued bytes that lie in `cork`, the turn's shared write buffer, into `store`. Nothing is written.
    pub(crate) fn copy_from_cork(&mut self, cork: &[u8], store: &mut OutputStore) {
        self.seal();
        if let Some(backlog) = &mut self.backlog {
            backlog.keep(cork, store);
        }
    }

    /// Records whether a write has left output, and returns that as its outcome.
    #[inline]
    fn set_blocked(&mut self, is_blocked: bool) -> WriteOutcome {
        self.is_blocked = is_blocked;
        if is_blocked { WriteOutcome::Blocked } else { WriteOutcome::All }
    }

    /// Writes `pieces`, `length` bytes in total, without a copy. Only what the socket does not accept is copied and
    /// queued. In that case, `messages_left` gets the number of written bytes, and returns how many messages are not
    /// completely written. The queue must be empty before.
    ///
    /// # Errors
    /// The error of the operating system. The connection is then lost.
    pub(crate) fn write_through<'a>(
        &mut self,
        stream: &mut Stream,
        store: &mut OutputStore,
        mut pieces: impl Iterator<Item = &'a [u8]> + 'a,
        length: usize,
        messages_left: impl FnOnce(usize) -> u32,
    ) -> io::Result<WriteOutcome> {
        let mut total = 0;
        loop {
            let mut slices = [IoSlice::new(&[]); MAX_SLICES];
            let mut count = 0;
            let mut asked = 0;
            for (slot, piece) in slices.iter_mut().zip(&mut pieces) {
                *slot = IoSlice::new(piece);
                count += 1;
                asked += piece.len();
            }
            if count == 0 {
                return Ok(self.set_blocked(stream.has_unsent()));
            }
            let written = write(|| stream.write_vectored(&slices[..count]))?;
            total += written;
            if written < asked {
                let mut rest = &mut slices[..count];
                IoSlice::advance_slices(&mut rest, written);
                let mut bytes = Vec::with_capacity(length - total);
                for slice in rest {
                    bytes.extend_from_slice(slice);
                }
                for piece in pieces {
                    bytes.extend_from_slice(piece);
                }
                self.push_owned(bytes, messages_left(total), store);
                return Ok(self.set_blocked(true));
            }
        }
    }

    /// The range of the turn's shared write buffer that holds all queued bytes; `None` if some of them are stored
    /// elsewhere.
    pub(crate) fn corked_only(&self) -> Option<Range<usize>> {
        self.backlog.is_none().then_some(self.corked.start as usize..self.corked.end as usize)
    }

    /// Calls `each` with the queued bytes, piece by piece.
    pub(crate) fn for_each(&self, cork: &[u8], mut each: impl FnMut(&[u8])) {
        for segment in self.backlog.iter().flat_map(|backlog| &backlog.segments) {
            each(&segment.data.bytes(cork));
        }
        each(&SegmentData::Corked(self.corked.clone()).bytes(cork));
    }

    /// Writes the backlog. Returns whether output is left, in the backlog or in the stream.
    fn write_backlog(&mut self, stream: &mut Stream, cork: &[u8]) -> io::Result<bool> {
        let Some(backlog) = &mut self.backlog else { return Ok(stream.has_unsent()) };
        while !backlog.segments.is_empty() {
            let FrontWrite { offered_bytes, accepted_bytes } = write_front(backlog, stream, cork)?;
            backlog.advance(accepted_bytes);
            if accepted_bytes < offered_bytes {
                return Ok(true);
            }
        }
        self.backlog = None;
        Ok(stream.has_unsent())
    }
}

/// How much of `group` must be dropped to keep it within its limits with a new message of `bytes`: at most all its
/// queued messages. `stale_bytes` is the size of the queued message that the new one replaces, if there is one.
#[inline]
fn excess_of_group(
    backlog: &Backlog,
    group: u32,
    shedding: Shedding,
    bytes: usize,
    stale_bytes: Option<usize>,
) -> Excess {
    let mut queued = backlog.droppable_of(group);
    if let Some(stale_bytes) = stale_bytes {
        queued.bytes -= stale_bytes;
        queued.messages -= 1;
    }
    Excess {
        bytes: (queued.bytes + bytes).saturating_sub(shedding.max_bytes).min(queued.bytes),
        messages: (queued.messages + 1).saturating_sub(shedding.max_messages).min(queued.messages),
    }
}

/// The result of one write from the front of a backlog.
struct FrontWrite {
    offered_bytes: usize,
    accepted_bytes: usize,
}

/// Writes the first segments of `backlog`.
fn write_front(backlog: &Backlog, stream: &mut Stream, cork: &[u8]) -> io::Result<FrontWrite> {
    let mut count = backlog.segments.len().min(MAX_SLICES);
    // A long-poll session takes a large frame by reference, so a write must end before such a frame.
    if let Some(session) = stream.long_poll() {
        if let Some(frame) = backlog.segments[0].data.large_frame() {
            let taken = session.share(frame);
            if taken > 0 {
                return Ok(FrontWrite { offered_bytes: taken, accepted_bytes: taken });
            }
        }
        count = (1..count).find(|index| backlog.segments[*index].data.large_frame().is_some()).unwrap_or(count);
    }

    let mut pieces = [const { QueuedBytes::Plain(&[]) }; MAX_SLICES];
    let mut slices = [IoSlice::new(&[]); MAX_SLICES];
    let mut offered_bytes = 0;
    for ((piece, slice), segment) in pieces[..count].iter_mut().zip(&mut slices).zip(&backlog.segments) {
        *piece = segment.data.bytes(cork);
        offered_bytes += piece.len();
        *slice = IoSlice::new(piece);
    }
    let accepted_bytes = write(|| stream.write_vectored(&slices[..count]))?;
    Ok(FrontWrite { offered_bytes, accepted_bytes })
}

/// Writes once. Returns 0 if the socket accepts no data.
#[inline]
fn write(mut attempt: impl FnMut() -> io::Result<usize>) -> io::Result<usize> {
    loop {
        match attempt() {
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(0),
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            result => return result,
        }
    }
}

#[cfg(test)]
mod tests;
