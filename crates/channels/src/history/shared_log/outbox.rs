//! The messages that a node has to append to the shared log, and the rules for when it retries or gives up.
//! This file does no IO.
//!
//! ```text
//! push_together ─► waiting ─► broadcasts ───┬─► one call to the broker ─► confirmed, retried or given up
//! push_control ──► control ─► control_call ─┘
//! ```
//!
//! A *group* is the messages of one `push_together`. An *entry* is what the log stores: whole groups, with an id by
//! which the broker recognises a retry. A *call* is one request to the broker, with one or more entries.
//!
//! The node makes one call to the broker at a time, with the messages that have waited meanwhile. So the messages of
//! each sender keep their order, and calls grow with the load. Messages share an entry, unless their sender has chosen
//! its id. An entry keeps its id until the broker confirms it: the broker ignores an id that it knows, so a retry
//! appends nothing twice.
//!
//! An adapter may need a round trip for each entry without a sender's id, because those must keep their order. So the
//! messages of a call that have no id share one entry, and overtake those with an id. Messages with an id come from
//! calls of the HTTP API that began less than a second earlier and have no answer yet, so nobody relies on their order.
//!
//! The node's messages for other nodes ([control messages](super::control)) have calls of their own, which alternate
//! with those for broadcasts, also if they fail. So a checkpoint neither holds up the broadcasts, nor waits behind
//! them.
//!
//! A node with nothing to send appends an entry without messages now and then. A log is identified only by the random
//! marks of its entries, so it must not become empty when old entries expire.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use wingbeat_transport::{SendError, hooks::QueueAccount};

use super::broker::{NewEntry, max_quiet};
use super::checkpoints::{ENTRY_OVERHEAD, WritePermit};
use super::entry::{EntryContent, HEAD_BYTES, LogMessage};
use super::unread::UnreadEntries;
use crate::history::marks::to_mark;

/// The memory of waiting messages beyond which a broadcast is refused, unless the server is short of memory sooner.
const MAX_BYTES: usize = 32 << 20;

/// How full the outbox may be for a broadcast through the HTTP API. Its caller can try again, unlike a loop that never
/// yields, and a longer queue would delay each revocation.
const MAX_BYTES_FOR_API: usize = 10 << 20;

/// The memory of a waiting message, excluding its bytes: its place in the queue, and the channel for its result.
const MESSAGE_OVERHEAD: usize = 200;

/// How many entries may wait whose id the sender has chosen. Some adapters need a round trip for each, and all later
/// messages wait for it.
const MAX_WITH_ID: usize = 256;

/// A call takes no further messages once it has this many entries.
pub(super) const MAX_CALL_ENTRIES: usize = 256;

/// The largest call with more than one message, unless they were added [together](Outbox::push_together).
const MAX_BATCH_BYTES: usize = 256 << 10;

/// The most time between the first and the last message of an entry. The span is limited, because the messages of an
/// entry can only time out together.
const MAX_ENTRY_SPAN: Duration = Duration::from_secs(1);

/// How long the broker may take to confirm an entry. After that the node sends it again with the same id.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// The slowest link to the broker that the node allows for. The timeout of a large entry grows by its transfer time at
/// this rate, because an earlier retry would only delay the answer.
const BYTES_PER_SECOND: usize = 64 << 10;

/// The delay after an error of the broker.
pub(super) const RETRY_DELAY: Duration = Duration::from_millis(100);

/// How long the node tries to append a message. It must be shorter than the time for which the broker remembers the id
/// of an entry, or a retry could append the entry twice.
const GIVE_UP_AFTER: Duration = Duration::from_secs(45);

/// How long a flush waits for the broker's next confirmation. The time is short, because the program is about to end,
/// and its supervisor is waiting.
pub(crate) const FLUSH_PATIENCE: Duration = Duration::from_secs(5);

/// A node that stops counts its messages as lost once one of them has waited this long. It keeps trying to append them,
/// but it could not report the loss after its time for the shutdown is over.
const LAST_WAIT: Duration = Duration::from_secs(2);

/// Messages that wait for the log. A `C` reports the result to the sender of a message.
#[derive(Debug)]
pub(crate) struct Outbox<C> {
    /// The messages that are not part of a call yet, the oldest first.
    waiting: VecDeque<OutboxMessage<C>>,
    /// The memory of `waiting`.
    account: QueueAccount,
    /// How many messages were ever added.
    added: u64,
    /// The number of groups in `waiting` that have an id.
    groups_with_id: usize,
    /// The unconfirmed entries of the call for broadcasts. Loss reports and empty entries also use this call.
    broadcasts: PendingCall<C>,
    /// The unconfirmed entry of the call for control messages.
    control_call: PendingCall<C>,
    /// The id of a [loss report](LogMessage::loss_report) that the broker has not confirmed yet. The node retries
    /// it without a time limit.
    loss_report: Option<u64>,
    /// The next control message, until it becomes an entry in `control_call`.
    control: Option<Vec<LogMessage>>,
    /// Whether the last call held a message for other nodes, so that broadcasts go next.
    is_last_call_control: bool,
    /// The mark (the identifier) of this node's last entry. The first mark is random, and each later one is greater by
    /// 1, so that readers can store the marks as a [range](super::runs).
    mark: Option<u32>,
    /// The entries that this node has appended and not read back yet. Shared with the
    /// [`SharedLogReader`](super::reader::SharedLogReader).
    pub(super) unread: Arc<Mutex<UnreadEntries>>,
    /// When to append an entry even if no message waits.
    entry_due_at: Instant,
    /// Whether an entry without messages is due, whatever else the node appends before it.
    owes_empty_entry: bool,
    /// The longest time for which the node appends nothing.
    max_quiet: Duration,
    /// The size up to which groups share a call.
    batch_bytes: usize,
    /// Which kinds of entries the node may append at present.
    permit: WritePermit,
    /// When the broker last confirmed an entry.
    confirmed_at: Instant,
    /// The messages that the node has given up, until it [takes](Self::take_lost) them.
    lost: Vec<LogMessage>,
    /// The value of `added` when a shutdown last counted the unconfirmed messages as lost.
    presumed_lost: u64,
    /// Whether the adapter is closed.
    is_closed: bool,
}

/// Decides how full the outbox may be for a batch of the HTTP API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Priority {
    Broadcast,
    Revocation,
}

/// The next step of the loop that appends to the log.
#[derive(Debug)]
pub(crate) enum AppendStep<C> {
    /// Append these entries, and wait at most `timeout` for the answer. Pass it to
    /// [`LogNode::handle_append`](super::node::LogNode::handle_append).
    Append { entries: Vec<NewEntry>, timeout: Duration },
    /// Tell the senders of these messages that the node has given up.
    GiveUp(Vec<C>),
    /// Wait until this time, or until something is added.
    Wait(Instant),
}

/// The next step of a caller that waits until the outbox is empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FlushStep {
    /// All messages are confirmed or given up.
    Done,
    /// Ask again after the next attempt to append.
    Wait,
    /// The broker confirms nothing any more, and this many messages still wait.
    GiveUp { messages: usize },
}

#[derive(Debug)]
struct OutboxMessage<C> {
    message: LogMessage,
    since: Instant,
    confirm: C,
    /// For the first message of a group that must share one entry: the size of the group, in bytes. `None` for the
    /// other messages of the group.
    group_bytes: Option<usize>,
    /// The id that the sender has given to the entry.
    id: Option<u64>,
}

/// The messages for one entry of the next call.
struct EntryDraft<C> {
    id: Option<u64>,
    messages: Vec<LogMessage>,
    confirms: Vec<C>,
    /// When its first and its last message were added to the outbox.
    first: Instant,
    last: Instant,
}

impl<C> EntryDraft<C> {
    fn new(id: Option<u64>, since: Instant) -> Self {
        Self { id, messages: Vec::new(), confirms: Vec::new(), first: since, last: since }
    }
}

/// The entries that are being appended together.
#[derive(Debug)]
struct PendingCall<C> {
    entries: VecDeque<PendingEntry<C>>,
    /// When to try again, if the last attempt has failed.
    retry_at: Option<Instant>,
}

#[derive(Debug)]
struct PendingEntry<C> {
    entry: NewEntry,
    mark: u32,
    /// Whether the sender has chosen the id, so that another entry, of any node, may have it.
    has_senders_id: bool,
    /// When the last message of the entry was added to the outbox.
    since: Instant,
    confirms: Vec<C>,
}

impl<C> PendingEntry<C> {
    /// The messages of senders. The node's own entries have none.
    fn messages(&self) -> Vec<LogMessage> {
        if self.confirms.is_empty() {
            return Vec::new();
        }
        EntryContent::decode(&self.entry.entry).expect("this node has encoded it").messages
    }
}

impl<C> Outbox<C> {
    /// An outbox for a log that keeps its entries for `max_age`. Waiting messages count in `account`.
    pub(crate) fn new(max_age: Duration, account: QueueAccount, now: Instant) -> Self {
        let max_quiet = max_quiet(max_age);
        Self {
            waiting: VecDeque::new(),
            account,
            added: 0,
            groups_with_id: 0,
            broadcasts: PendingCall { entries: VecDeque::new(), retry_at: None },
            control_call: PendingCall { entries: VecDeque::new(), retry_at: None },
            loss_report: None,
            control: None,
            is_last_call_control: false,
            mark: None,
            unread: Arc::default(),
            entry_due_at: now + max_quiet,
            owes_empty_entry: false,
            max_quiet,
            batch_bytes: MAX_BATCH_BYTES,
            permit: WritePermit::Broadcasts,
            confirmed_at: now,
            lost: Vec::new(),
            presumed_lost: 0,
            is_closed: false,
        }
    }

    /// The serial numbers of the messages that are neither confirmed nor given up.
    pub(crate) fn unconfirmed_numbers(&self) -> std::ops::Range<u64> {
        let messages = self.unconfirmed() - usize::from(self.loss_report.is_some());
        self.added - messages as u64..self.added
    }

    /// Whether the HTTP API may add a batch with this priority.
    pub(crate) fn admits(&self, priority: Priority) -> bool {
        priority == Priority::Revocation || self.account.bytes() <= MAX_BYTES_FOR_API
    }

    /// Adds all of `messages` or none. They share one entry, so they are also appended or given up together. With an
    /// `id`, the entry has this id and holds no further messages, because the broker drops the whole entry if it knows
    /// the id.
    pub(crate) fn push_together(
        &mut self,
        messages: impl AsRef<[(LogMessage, C)]> + IntoIterator<Item = (LogMessage, C)>,
        id: Option<u64>,
        now: Instant,
    ) -> Result<(), SendError> {
        if self.is_closed {
            return Err(SendError::Closed);
        }
        let count = messages.as_ref().len();
        let bytes: usize = messages.as_ref().iter().map(|(message, _)| message.len()).sum();
        let is_full = self.account.bytes() + bytes > MAX_BYTES || self.account.is_full();
        let has_too_many_ids = id.is_some() && self.groups_with_id == MAX_WITH_ID;
        if has_too_many_ids || (is_full && !self.waiting.is_empty()) {
            return Err(SendError::Busy);
        }
        self.account.add(bytes + count * MESSAGE_OVERHEAD);
        self.added += count as u64;
        if id.is_some() && count > 0 {
            self.groups_with_id += 1;
        }
        let mut group_bytes = Some(bytes);
        for (message, confirm) in messages {
            self.waiting.push_back(OutboxMessage { message, since: now, confirm, group_bytes: group_bytes.take(), id });
        }
        Ok(())
    }

    /// Appends an entry as soon as broadcasts are permitted. It is empty if no message waits.
    pub(crate) fn request_entry(&mut self, now: Instant) {
        self.entry_due_at = now;
    }

    /// Appends an empty entry after the messages that wait. Unlike one of these, it is certainly new to the broker.
    pub(crate) fn request_empty_entry(&mut self) {
        self.owes_empty_entry = true;
    }

    /// Appends a [loss report](LogMessage::loss_report) with this id, before the messages that wait.
    pub(crate) fn request_loss_report(&mut self, id: u64) {
        self.loss_report = Some(id);
    }

    /// Whether the outbox may take a message for other nodes. It holds one at a time.
    pub(crate) fn takes_control(&self) -> bool {
        self.control.is_none() && self.control_call.entries.is_empty()
    }

    /// Adds the messages of an entry for other nodes, unless such an entry waits already.
    pub(crate) fn push_control(&mut self, control: Vec<LogMessage>) {
        self.control.get_or_insert(control);
    }

    /// Sets what the next calls may append, and up to which size messages share a call.
    pub(crate) fn set_permit(&mut self, permit: WritePermit, batch_bytes: usize) {
        self.permit = permit;
        self.batch_bytes = batch_bytes.min(MAX_BATCH_BYTES);
    }

    /// Returns the next step of the loop that appends to the log. `random` returns the id of a new entry.
    pub(crate) fn poll_step(&mut self, now: Instant, mut random: impl FnMut() -> u64) -> AppendStep<C> {
        let expired = self.take_expired(now);
        if !expired.is_empty() {
            return AppendStep::GiveUp(expired);
        }
        let has_control = self.control.is_some() || !self.control_call.entries.is_empty();
        let control_at = has_control.then(|| self.control_call.retry_at.unwrap_or(now));
        let broadcasts_at = self.broadcasts_due_at(now);
        let is_control_due = control_at.is_some_and(|at| at <= now);
        let are_broadcasts_due = broadcasts_at <= now;
        // If both are due, control messages and broadcasts alternate.
        if is_control_due && (!are_broadcasts_due || !self.is_last_call_control) {
            self.is_last_call_control = true;
            self.fill_control_call(now, random);
        } else if are_broadcasts_due {
            self.is_last_call_control = false;
            self.fill_broadcasts(now, &mut random);
        } else {
            return AppendStep::Wait(control_at.map_or(broadcasts_at, |at| at.min(broadcasts_at)));
        }

        let entries = Vec::from_iter(self.last_call().entries.iter().map(|pending| pending.entry.clone()));
        let bytes: usize = entries.iter().map(|new| new.entry.len()).sum();
        let transfer_time = Duration::from_secs((bytes / BYTES_PER_SECOND) as u64);
        AppendStep::Append { entries, timeout: ANSWER_TIMEOUT + transfer_time }
    }

    /// The broker has confirmed the first entries of the call. `are_new` has `false` for each that it may have ignored
    /// as a duplicate. Returns the handles that report the success to the senders of their messages.
    pub(crate) fn handle_confirmed(&mut self, are_new: &[bool], now: Instant) -> Vec<C> {
        self.last_call().retry_at = None;
        self.confirmed_at = now;
        self.entry_due_at = now + self.max_quiet;
        let mut confirms = Vec::new();
        for is_new in are_new {
            let Some(pending) = self.last_call().entries.pop_front() else { break };
            // The entry that the broker knows may have another mark, so the node cannot expect to read this one.
            if pending.has_senders_id && !is_new {
                self.unread.lock().forget_unconfirmed(pending.mark);
            } else {
                self.unread.lock().handle_confirmed(pending.mark, now);
            }
            if self.loss_report == Some(pending.entry.id) {
                self.loss_report = None;
            }
            confirms.extend(pending.confirms);
        }
        confirms
    }

    /// The broker can never store the first entry of the call. Returns the handles of its senders.
    pub(crate) fn handle_unstorable(&mut self, now: Instant) -> Vec<C> {
        let Some(pending) = self.last_call().entries.pop_front() else { return Vec::new() };
        self.unread.lock().forget_unconfirmed(pending.mark);
        self.lost.extend(pending.messages());
        // The node makes its own entries again, and must not do so in a tight loop.
        if pending.confirms.is_empty() {
            self.last_call().retry_at = Some(now + RETRY_DELAY);
        }
        pending.confirms
    }

    /// The broker has confirmed no entry of the call.
    pub(crate) fn handle_failure(&mut self, now: Instant) {
        // A control message can be large, so the delay before its retry grows: it is a quarter of the time that it has
        // waited.
        let waited = match self.control_call.entries.front() {
            Some(control) if self.is_last_call_control => now.saturating_duration_since(control.since),
            _ => Duration::ZERO,
        };
        self.last_call().retry_at = Some(now + (waited / 4).clamp(RETRY_DELAY, ANSWER_TIMEOUT));
        // Keep appending entries even if no message waits, to notice whether the broker accepts broadcasts.
        self.broadcasts.retry_at.get_or_insert(now);
    }

    /// Returns the messages that the node has given up since the last call. The broker may have some of them.
    pub(super) fn take_lost(&mut self) -> Vec<LogMessage> {
        std::mem::take(&mut self.lost)
    }

    /// Call this while the node stops; see [`LAST_WAIT`].
    pub(super) fn presume_lost(&mut self, now: Instant) {
        let sending = self.broadcasts.entries.iter().find(|entry| !entry.confirms.is_empty());
        let oldest = sending.map(|entry| entry.since).or(self.waiting.front().map(|next| next.since));
        if self.presumed_lost < self.added && oldest.is_some_and(|since| now >= since + LAST_WAIT) {
            self.presumed_lost = self.added;
            self.lost.extend(self.broadcasts.entries.iter().flat_map(PendingEntry::messages));
            self.lost.extend(self.waiting.iter().map(|next| next.message.clone()));
        }
    }

    /// The number of messages that are neither confirmed nor given up.
    pub(crate) fn unconfirmed(&self) -> usize {
        let sending: usize = self.broadcasts.entries.iter().map(|entry| entry.confirms.len()).sum();
        self.waiting.len() + sending + usize::from(self.loss_report.is_some())
    }

    /// Decides whether a flush that has begun at `since` is over.
    pub(crate) fn poll_flush(&self, since: Instant, now: Instant) -> FlushStep {
        match self.unconfirmed() {
            0 => FlushStep::Done,
            messages if self.is_broker_silent(since, now) => FlushStep::GiveUp { messages },
            _ => FlushStep::Wait,
        }
    }

    /// Whether the broker has confirmed nothing for [`FLUSH_PATIENCE`]. The time before `since` does not count.
    pub(super) fn is_broker_silent(&self, since: Instant, now: Instant) -> bool {
        now >= self.confirmed_at.max(since) + FLUSH_PATIENCE
    }

    /// Drops all messages with the handles of their senders, and refuses further ones.
    pub(crate) fn close(&mut self) {
        self.is_closed = true;
        self.loss_report = None;
        self.broadcasts.entries.clear();
        while self.pop_waiting().is_some() {}
    }

    pub(super) fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// The call that the last `AppendStep::Append` has made, and to which the broker's answer belongs.
    fn last_call(&mut self) -> &mut PendingCall<C> {
        if self.is_last_call_control { &mut self.control_call } else { &mut self.broadcasts }
    }

    /// When the next call for broadcasts is due. Without a permit, this is the time to check again.
    fn broadcasts_due_at(&self, now: Instant) -> Instant {
        // A loss report, and a call that has begun, need no permit.
        if self.loss_report.is_some() || !self.broadcasts.entries.is_empty() {
            return self.broadcasts.retry_at.unwrap_or(now);
        }
        if self.permit < WritePermit::Broadcasts {
            return now + RETRY_DELAY;
        }
        match self.broadcasts.retry_at {
            Some(at) => at,
            None if self.waiting.is_empty() && !self.owes_empty_entry => self.entry_due_at,
            None => now,
        }
    }

    /// Removes the messages that have waited longer than `GIVE_UP_AFTER`, and returns the handles of their senders.
    fn take_expired(&mut self, now: Instant) -> Vec<C> {
        let is_expired = |since| now.saturating_duration_since(since) > GIVE_UP_AFTER;
        let mut expired = Vec::new();
        let known_lost = self.lost.len();
        for entries in [&mut self.control_call.entries, &mut self.broadcasts.entries] {
            let count = entries.iter().take_while(|next| is_expired(next.since)).count();
            for pending in entries.drain(..count) {
                self.unread.lock().forget_unconfirmed(pending.mark);
                self.lost.extend(pending.messages());
                expired.extend(pending.confirms);
            }
        }
        while self.waiting.front().is_some_and(|next| is_expired(next.since))
            && let Some(next) = self.pop_waiting()
        {
            self.lost.push(next.message);
            expired.push(next.confirm);
        }
        // Do not report a message again that a shutdown has already counted as lost.
        if self.presumed_lost == self.added {
            self.lost.truncate(known_lost);
        }
        expired
    }

    fn pop_waiting(&mut self) -> Option<OutboxMessage<C>> {
        let next = self.waiting.pop_front()?;
        self.account.remove(next.message.len() + MESSAGE_OVERHEAD);
        let is_first_of_group = next.group_bytes.is_some();
        if is_first_of_group && next.id.is_some() {
            self.groups_with_id -= 1;
        }
        Some(next)
    }

    /// Makes an entry of the next control message, unless the entry of an earlier control message is still unconfirmed.
    fn fill_control_call(&mut self, now: Instant, random: impl FnOnce() -> u64) {
        if self.control_call.entries.is_empty()
            && let Some(messages) = self.control.take()
        {
            let mut control = self.new_entry(None, messages, now, random());
            // In a full broker, nodes need their control messages to get ready, to keep revocations, and to compact the
            // log.
            control.entry.frees_space = true;
            self.unread.lock().add(control.mark, control.entry.entry.len() + ENTRY_OVERHEAD);
            self.control_call.entries.push_back(control);
        }
    }

    /// Prepares the next call for broadcasts. It holds the first of these that exists: the unconfirmed entries of the
    /// last call, a loss report, the waiting messages, or else an empty entry.
    fn fill_broadcasts(&mut self, now: Instant, random: &mut impl FnMut() -> u64) {
        if let Some(last) = self.broadcasts.entries.back() {
            // If the broker calls an entry with a sender's id a duplicate, the node does not expect to read it back.
            // But after a failure, the original may be this node's own first attempt, and no node would notice its
            // loss. So add an empty entry that the node does expect. A log loses entries only from its end, so it
            // cannot lose the original without this one.
            if last.has_senders_id && self.broadcasts.retry_at.is_some() {
                let witness = self.new_entry(None, Vec::new(), last.since, random());
                self.unread.lock().add(witness.mark, ENTRY_OVERHEAD);
                self.broadcasts.entries.push_back(witness);
            }
        } else if let Some(id) = self.loss_report {
            let loss_report = self.new_entry(Some(id), vec![LogMessage::loss_report()], now, random());
            self.broadcasts.entries.push_back(loss_report);
        } else if self.waiting.is_empty() {
            self.owes_empty_entry = false;
            let empty = self.new_entry(None, Vec::new(), now, random());
            self.broadcasts.entries.push_back(empty);
        } else {
            for EntryDraft { id, messages, confirms, last, .. } in self.take_drafts() {
                let entry = self.new_entry(id, messages, last, random());
                self.unread.lock().add(entry.mark, entry.entry.entry.len() + ENTRY_OVERHEAD);
                self.broadcasts.entries.push_back(PendingEntry { has_senders_id: id.is_some(), confirms, ..entry });
            }
        }
    }

    /// Takes the waiting messages for one call, and divides them into entries.
    fn take_drafts(&mut self) -> Vec<EntryDraft<C>> {
        let mut drafts = Vec::<EntryDraft<C>>::new();
        let mut bytes = 0;
        // The index of the newest entry without a sender's id, and that of the entry that took the last message.
        let mut shared: Option<usize> = None;
        let mut current = 0;
        while let Some(&OutboxMessage { since, group_bytes, id, .. }) = self.waiting.front() {
            if let Some(group_bytes) = group_bytes {
                // A new group begins. It joins the shared entry if it can, and otherwise gets an entry of its own.
                let joined = match shared {
                    Some(index) if id.is_none() && since <= drafts[index].first + MAX_ENTRY_SPAN => Some(index),
                    _ => None,
                };
                bytes += group_bytes;
                // The first group is taken whatever its size. Each later one must fit into the call.
                if !drafts.is_empty() {
                    if joined.is_none() {
                        bytes += HEAD_BYTES + ENTRY_OVERHEAD;
                    }
                    if bytes > self.batch_bytes || drafts.len() == MAX_CALL_ENTRIES {
                        break;
                    }
                }

                current = match joined {
                    Some(index) => index,
                    None => {
                        drafts.push(EntryDraft::new(id, since));
                        drafts.len() - 1
                    }
                };
                if id.is_none() {
                    shared = Some(current);
                }
            }
            let Some(OutboxMessage { message, confirm, .. }) = self.pop_waiting() else { break };
            let draft = &mut drafts[current];
            draft.messages.push(message);
            draft.confirms.push(confirm);
            draft.last = since;
        }
        drafts
    }

    /// Makes an entry, with the next mark. The entry's id cannot serve as its mark, because the same id can be appended
    /// again after the log has lost entries.
    fn new_entry(
        &mut self,
        id: Option<u64>,
        messages: Vec<LogMessage>,
        since: Instant,
        random: u64,
    ) -> PendingEntry<C> {
        let mark = match self.mark {
            Some(last) => to_mark(u64::from(last) + 1),
            None => to_mark(random),
        };
        self.mark = Some(mark);
        let mut entry = NewEntry::new(id.unwrap_or(random), EntryContent { mark, messages }.encode());
        entry.has_private_id = id.is_none();
        PendingEntry { entry, mark, has_senders_id: false, since, confirms: Vec::new() }
    }
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use bytes::Bytes;
    use wingbeat_transport::hooks::ServerMemory;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn each_message_is_given_up_after_its_own_45_seconds() {
        let start = Instant::now();
        let mut outbox = Outbox::new(60 * SECOND, QueueAccount::default(), start);
        let message = LogMessage { author: None, sent_at: SystemTime::UNIX_EPOCH, envelope: Bytes::new() };
        let mut given_up = 0;
        for second in 0..100 {
            let now = start + second * SECOND;
            outbox.push_together([(message.clone(), second)], None, now).expect("there is space");
            while let AppendStep::GiveUp(sent) = outbox.poll_step(now, || 1) {
                assert!(sent.iter().all(|sent| (46..=47).contains(&(second - sent))), "{sent:?} at {second}");
                given_up += sent.len();
            }
            outbox.handle_failure(now);
        }
        assert_eq!((given_up + outbox.unconfirmed(), given_up > 50), (100, true));
    }

    fn group(count: usize, bytes: usize) -> Vec<(LogMessage, ())> {
        vec![(LogMessage { author: None, sent_at: SystemTime::UNIX_EPOCH, envelope: vec![0; bytes].into() }, ()); count]
    }

    #[test]
    fn messages_that_are_added_together_share_an_entry() {
        let now = Instant::now();
        let mut outbox = Outbox::new(60 * SECOND, QueueAccount::default(), now);
        for count in [1, 3, 9, 2, 1] {
            outbox.push_together(group(count, MAX_BATCH_BYTES / 5), None, now).expect("there is space");
        }
        let entries = [(); 3].map(|()| {
            assert!(matches!(outbox.poll_step(now, || 1), AppendStep::Append { .. }));
            outbox.handle_confirmed(&[true], now).len()
        });
        assert_eq!((entries, outbox.account.bytes()), ([4, 9, 3], 0));
    }

    /// The id and the mark of each entry in the next call.
    fn next_call(outbox: &mut Outbox<()>, now: Instant) -> Vec<(u64, u32)> {
        let AppendStep::Append { entries, .. } = outbox.poll_step(now, || 1) else { return Vec::new() };
        entries.iter().map(|it| (it.id, EntryContent::read_mark(&it.entry))).collect()
    }

    /// An outbox in which two messages wait for each of `ids`.
    fn with_groups(ids: &[Option<u64>], now: Instant) -> Outbox<()> {
        let mut outbox = Outbox::new(60 * SECOND, QueueAccount::default(), now);
        ids.iter().for_each(|id| outbox.push_together(group(2, 1), *id, now).expect("there is space"));
        outbox
    }

    #[test]
    fn messages_with_an_id_have_an_entry_of_their_own_and_share_the_call() {
        let now = Instant::now();
        let outbox = &mut with_groups(&[None, Some(7), Some(8), None, None], now);
        assert_eq!(next_call(outbox, now), [(1, 1), (7, 2), (8, 3)]);
        assert_eq!(outbox.handle_confirmed(&[true; 2], now).len(), 8);
        assert_eq!(next_call(outbox, now), [(8, 3)]);
        assert_eq!(outbox.handle_confirmed(&[true], now).len(), 2);
    }

    #[test]
    fn messages_without_an_id_share_one_entry_and_keep_their_order_although_others_lie_between_them() {
        let now = Instant::now();
        let mut outbox = Outbox::new(60 * SECOND, QueueAccount::default(), now);
        let message = LogMessage { author: None, sent_at: SystemTime::UNIX_EPOCH, envelope: Bytes::new() };
        for number in 0..100_u64 {
            let id = number.is_multiple_of(2).then_some(number);
            outbox.push_together([(message.clone(), number)], id, now).expect("there is space");
        }
        let AppendStep::Append { entries, .. } = outbox.poll_step(now, || 1) else { panic!("expected a call") };
        assert_eq!(entries.iter().filter(|entry| entry.has_private_id).count(), 1);
        let expected = [0].into_iter().chain((1..100).step_by(2)).chain((2..100).step_by(2));
        assert_eq!(outbox.handle_confirmed(&[true; 51], now), Vec::from_iter(expected));
    }

    #[test]
    fn no_message_overtakes_a_call_whose_sender_may_have_given_up_waiting() {
        let now = Instant::now();
        let outbox = &mut with_groups(&[None, Some(7)], now);
        outbox.push_together(group(1, 1), None, now + 2 * SECOND).expect("there is space");
        assert_eq!(next_call(outbox, now + 2 * SECOND), [(1, 1), (7, 2), (1, 3)]);
    }

    #[test]
    fn only_a_duplicate_of_a_given_id_is_not_expected_in_the_log() {
        for (id, is_new, expected) in [(Some(7), false, None), (Some(7), true, Some(1)), (None, false, Some(1))] {
            let now = Instant::now();
            let outbox = &mut with_groups(&[id], now);
            next_call(outbox, now);
            outbox.handle_confirmed(&[is_new], now);
            assert_eq!(outbox.unread.lock().confirmed_before(now + SECOND), expected);
        }
    }

    #[test]
    fn after_a_failure_an_empty_entry_is_expected_instead_of_the_duplicate() {
        let now = Instant::now();
        let outbox = &mut with_groups(&[Some(7)], now);
        next_call(outbox, now);
        outbox.handle_failure(now);
        assert_eq!(next_call(outbox, now + SECOND), [(7, 1), (1, 2)]);
        outbox.handle_confirmed(&[false, true], now);
        assert_eq!(outbox.unread.lock().confirmed_before(now + SECOND), Some(2));
    }

    #[test]
    fn neither_a_failing_control_message_nor_an_unstorable_entry_blocks_other_entries() {
        let now = Instant::now();
        let outbox = &mut with_groups(&[Some(7), None], now);
        outbox.push_control(vec![LogMessage::loss_report()]);
        assert_eq!(next_call(outbox, now), [(1, 1)]);
        outbox.handle_failure(now);
        assert_eq!(next_call(outbox, now), [(7, 2), (1, 3)]);
        assert_eq!(outbox.handle_unstorable(now).len(), 2);
        assert_eq!(next_call(outbox, now), [(1, 3)]);
        outbox.handle_confirmed(&[true], now);
        assert_eq!(outbox.unread.lock().confirmed_before(now + SECOND), Some(3));
    }

    #[test]
    fn control_messages_and_broadcasts_alternate() {
        let now = Instant::now();
        let mut outbox = Outbox::new(60 * SECOND, QueueAccount::default(), now);
        (0..2).for_each(|_| outbox.push_together(group(2, MAX_BATCH_BYTES), None, now).expect("there is space"));
        let confirmed = [(); 6].map(|()| {
            outbox.push_control(vec![LogMessage::loss_report()]);
            assert!(matches!(outbox.poll_step(now, || 1), AppendStep::Append { .. }));
            outbox.handle_confirmed(&[true], now).len()
        });
        assert_eq!(confirmed, [0, 2, 0, 2, 0, 0]);
    }

    #[test]
    fn only_a_few_entries_with_an_id_wait() {
        let now = Instant::now();
        let mut outbox = Outbox::new(60 * SECOND, QueueAccount::default(), now);
        assert_eq!((0..1_000).filter(|id| outbox.push_together(group(2, 1), Some(*id), now).is_ok()).count(), 256);
        assert!(outbox.push_together(group(1, 1), None, now).is_ok());
    }

    #[test]
    fn messages_that_do_not_all_fit_are_all_refused() {
        let now = Instant::now();
        let mut outbox = Outbox::new(60 * SECOND, QueueAccount::default(), now);
        let fits = [5, 3, 2].map(|count| outbox.push_together(group(count, MAX_BYTES / 8), None, now).is_ok());
        assert_eq!((fits, outbox.unconfirmed()), ([true, false, true], 7));
    }

    #[test]
    fn a_quiet_node_appends_an_entry_before_the_last_one_expires() {
        let start = Instant::now();
        let mut outbox = Outbox::<()>::new(60 * SECOND, QueueAccount::default(), start);
        for (due, mark) in [(start + 20 * SECOND, 7), (start + 40 * SECOND, 8)] {
            assert!(matches!(outbox.poll_step(due - SECOND, || 7), AppendStep::Wait(until) if until == due));
            let AppendStep::Append { entries, .. } = outbox.poll_step(due, || 7) else { panic!("expected an entry") };
            assert_eq!(EntryContent::decode(&entries[0].entry), Ok(EntryContent { mark, messages: Vec::new() }));
            outbox.handle_confirmed(&[true], due);
        }
    }

    #[test]
    fn a_small_server_has_a_small_outbox() {
        let now = Instant::now();
        let mut outbox = Outbox::new(60 * SECOND, ServerMemory::new(16 << 20).queue(), now);
        assert_eq!((0..8).filter(|_| outbox.push_together(group(1, 1 << 20), None, now).is_ok()).count(), 2);
        next_call(&mut outbox, now);
        assert_eq!(outbox.unconfirmed_numbers(), 0..2);
        outbox.handle_confirmed(&[true], now);
        assert_eq!(outbox.unconfirmed_numbers(), 1..2);
    }
}
