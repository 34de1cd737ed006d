//! The messages that a node has to append to the shared log, and the rules for when it retries or gives up.
//! This file does no IO.
//!
//! The node appends one entry at a time, with the messages that have waited meanwhile. So the messages of each sender
//! keep their order, and entries grow with the load. An entry keeps its id until the broker confirms it: the broker
//! ignores an id that it knows, so a retry appends nothing twice.
//!
//! The node's messages for other nodes ([notes](super::note)) have entries of their own, which alternate with the
//! entries of broadcasts. So a checkpoint neither holds up the broadcasts, nor waits behind them.
//!
//! A node with nothing to send appends an entry without messages now and then. A log is identified only by the random
//! marks of its entries, so it must not become empty when old entries expire.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;

use super::entry::{EntryContent, LogMessage};
use super::feed::FullQueue;
use super::log::max_quiet;
use super::marks::to_mark;
use super::unread::UnreadEntries;

/// How many messages may wait, and their size in bytes. Beyond it a broadcast is refused, and no client gets it.
const MAX_MESSAGES: usize = 10_000;
const MAX_BYTES: usize = 8 << 20;

/// How many entries may wait whose id the sender has chosen. Each takes its own round trip to the broker, and all later
/// messages wait for it.
const MAX_WITH_ID: usize = 256;

/// The largest entry with more than one message, unless they were added [together](Outbox::push_together).
const MAX_ENTRY_BYTES: usize = 256 << 10;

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

/// Messages that wait for the log. A `C` reports the result to the sender of a message.
#[derive(Debug)]
pub(crate) struct Outbox<C> {
    waiting: VecDeque<OutboxMessage<C>>,
    bytes: usize,
    entry: Option<PendingEntry<C>>,
    /// The id of a [notice of lost entries](LogMessage::notice) that the broker has not confirmed yet. The node retries
    /// it without a time limit.
    notice: Option<u64>,
    note: Option<LogMessage>,
    /// Whether the last entry held a message for other nodes, so that broadcasts go next.
    has_sent_note: bool,
    /// The mark (the identifier) of this node's last entry. The first mark is random, and each later one is greater by
    /// 1, so that readers can store the marks as a [range](super::runs).
    mark: Option<u32>,
    /// The entries that this node has appended and not read back yet. Shared with the
    /// [`SharedLogReader`](super::SharedLogReader).
    pub(super) unread: Arc<Mutex<UnreadEntries>>,
    retry_at: Instant,
    /// When to append an entry even if no message waits.
    entry_due_at: Instant,
    max_quiet: Duration,
}

/// The next step of the task that appends to the log.
#[derive(Debug)]
pub(crate) enum SendStep<C> {
    /// Append this entry. Then call [`Outbox::handle_confirmed`], or [`Outbox::handle_failure`] after an error or
    /// after `timeout`.
    Append { id: u64, entry: Bytes, timeout: Duration },
    /// Tell the senders of these messages that the node has given up.
    GiveUp(Vec<C>),
    /// Wait until this time, or until something is added.
    Wait(Instant),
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

/// The entry that is being appended.
#[derive(Debug)]
struct PendingEntry<C> {
    id: u64,
    /// Whether the sender has chosen the id, and this is the first attempt. If the broker ignores the entry as a
    /// duplicate at this attempt, another entry has the same id, and this entry will never be in the log.
    may_be_known: bool,
    bytes: Bytes,
    /// When the last message of the entry was added to the outbox.
    since: Instant,
    confirms: Vec<C>,
}

impl<C> Outbox<C> {
    /// An outbox for a log that keeps its entries for `max_age`.
    pub(crate) fn new(max_age: Duration, now: Instant) -> Self {
        let max_quiet = max_quiet(max_age);
        Self {
            waiting: VecDeque::new(),
            bytes: 0,
            entry: None,
            notice: None,
            note: None,
            has_sent_note: false,
            mark: None,
            unread: Arc::default(),
            retry_at: now,
            entry_due_at: now + max_quiet,
            max_quiet,
        }
    }

    /// Adds a message. Returns `confirm` if there is no space.
    pub(crate) fn push(&mut self, message: LogMessage, confirm: C, now: Instant) -> Result<(), C> {
        let bytes = message.len();
        if self.reserve(1, bytes).is_err() {
            return Err(confirm);
        }
        self.waiting.push_back(OutboxMessage { message, since: now, confirm, group_bytes: Some(bytes), id: None });
        Ok(())
    }

    /// Adds all of `messages` or none. They share one entry, so they are also appended or given up together. With an
    /// `id`, the entry has this id and holds no further messages, because the broker drops the whole entry if it knows
    /// the id.
    pub(crate) fn push_together(
        &mut self,
        messages: Vec<(LogMessage, C)>,
        id: Option<u64>,
        now: Instant,
    ) -> Result<(), FullQueue> {
        let mut with_id = self.waiting.iter().filter(|waiting| waiting.id.is_some() && waiting.group_bytes.is_some());
        if id.is_some() && with_id.nth(MAX_WITH_ID - 1).is_some() {
            return Err(FullQueue);
        }
        let bytes = messages.iter().map(|(message, _)| message.len()).sum();
        self.reserve(messages.len(), bytes)?;
        let mut group_bytes = Some(bytes);
        for (message, confirm) in messages {
            self.waiting.push_back(OutboxMessage { message, since: now, confirm, group_bytes: group_bytes.take(), id });
        }
        Ok(())
    }

    fn reserve(&mut self, messages: usize, bytes: usize) -> Result<(), FullQueue> {
        let bytes = self.bytes + bytes;
        if self.waiting.len() + messages > MAX_MESSAGES || (bytes > MAX_BYTES && !self.waiting.is_empty()) {
            return Err(FullQueue);
        }
        self.bytes = bytes;
        Ok(())
    }

    /// Makes the next step append an entry, which is empty if no message waits.
    pub(crate) fn request_entry(&mut self, now: Instant) {
        self.entry_due_at = now;
    }

    /// Appends a [notice of lost entries](LogMessage::notice) with this id, before the messages that wait.
    pub(crate) fn request_notice(&mut self, id: u64) {
        self.notice = Some(id);
    }

    /// Whether the outbox has space for a message for other nodes. It holds one at a time.
    pub(crate) fn takes_note(&self) -> bool {
        self.note.is_none()
    }

    /// Adds a message for other nodes, unless one waits already.
    pub(crate) fn push_note(&mut self, note: LogMessage) {
        self.note.get_or_insert(note);
    }

    /// What the task that appends to the log must do next. `random` returns the id of a new entry.
    pub(crate) fn poll_step(&mut self, now: Instant, random: impl FnOnce() -> u64) -> SendStep<C> {
        let expired = self.take_expired(now);
        if !expired.is_empty() {
            return SendStep::GiveUp(expired);
        }
        if now < self.retry_at {
            return SendStep::Wait(self.retry_at);
        }
        if self.entry.is_none() {
            self.entry = self.next_entry(now, random);
        }
        match &self.entry {
            Some(PendingEntry { id, bytes, .. }) => {
                let timeout = ANSWER_TIMEOUT + Duration::from_secs((bytes.len() / BYTES_PER_SECOND) as u64);
                SendStep::Append { id: *id, entry: bytes.clone(), timeout }
            }
            None => SendStep::Wait(self.entry_due_at),
        }
    }

    /// Call this before [`handle_confirmed`](Self::handle_confirmed) if the broker may have ignored the entry as a
    /// duplicate. If the id may belong to another entry, the node does not expect to read this entry back.
    pub(crate) fn handle_duplicate(&mut self) {
        if self.entry.as_ref().is_some_and(|entry| entry.may_be_known) {
            self.unread.lock().forget_unconfirmed();
        }
    }

    /// The broker has confirmed the entry. Returns the handles that report the success to the senders of its messages.
    pub(crate) fn handle_confirmed(&mut self, now: Instant) -> Vec<C> {
        self.entry_due_at = now + self.max_quiet;
        self.unread.lock().handle_confirmed(now);
        self.notice.take_if(|id| self.entry.as_ref().is_some_and(|entry| entry.id == *id));
        self.entry.take().map(|entry| entry.confirms).unwrap_or_default()
    }

    /// The broker did not confirm the entry.
    pub(crate) fn handle_failure(&mut self, now: Instant) {
        self.entry.iter_mut().for_each(|entry| entry.may_be_known = false);
        self.retry_at = now + RETRY_DELAY;
        // Keep appending entries even if all messages are given up, to notice when the broker works again.
        self.entry_due_at = now;
    }

    /// The number of messages that are neither confirmed nor given up.
    pub(crate) fn unconfirmed(&self) -> usize {
        let sending = self.entry.as_ref().map_or(0, |entry| entry.confirms.len());
        self.waiting.len() + sending + usize::from(self.notice.is_some())
    }

    fn take_expired(&mut self, now: Instant) -> Vec<C> {
        let is_expired = |since| now.saturating_duration_since(since) > GIVE_UP_AFTER;
        let entry = self.entry.take_if(|entry| is_expired(entry.since));
        if entry.is_some() {
            self.unread.lock().forget_unconfirmed();
        }
        let mut expired = entry.map(|entry| entry.confirms).unwrap_or_default();
        while self.waiting.front().is_some_and(|next| is_expired(next.since))
            && let Some(OutboxMessage { message, confirm, .. }) = self.waiting.pop_front()
        {
            self.bytes -= message.len();
            expired.push(confirm);
        }
        expired
    }

    fn next_entry(&mut self, now: Instant, random: impl FnOnce() -> u64) -> Option<PendingEntry<C>> {
        let (id, message) = if let Some(id) = self.notice {
            (Some(id), LogMessage::notice())
        } else if let Some(note) = self.note.take_if(|_| self.waiting.is_empty() || !self.has_sent_note) {
            self.has_sent_note = true;
            (None, note)
        } else {
            self.has_sent_note = false;
            return (!self.waiting.is_empty() || now >= self.entry_due_at).then(|| self.take_entry(random(), now));
        };
        let random = random();
        let bytes = EntryContent { mark: self.next_mark(random), messages: vec![message] }.encode();
        Some(PendingEntry { id: id.unwrap_or(random), may_be_known: false, bytes, since: now, confirms: Vec::new() })
    }

    /// The mark that identifies the next entry in positions. The entry's id cannot serve as its mark, because the same
    /// id can be appended again after the log has lost entries.
    fn next_mark(&mut self, random: u64) -> u32 {
        *self.mark.insert(to_mark(self.mark.map_or(random, |mark| u64::from(mark) + 1)))
    }

    fn take_entry(&mut self, random: u64, now: Instant) -> PendingEntry<C> {
        let (first, id) = self.waiting.front().map_or((now, None), |first| (first.since, first.id));
        let (mut messages, mut confirms, mut bytes, mut last) = (Vec::new(), Vec::new(), 0, first);
        while let Some(next) = self.waiting.front()
            && (messages.is_empty()
                || next.group_bytes.is_none_or(|more| id.or(next.id).is_none() && bytes + more <= MAX_ENTRY_BYTES))
            && next.since <= first + MAX_ENTRY_SPAN
            && let Some(OutboxMessage { message, confirm, since, .. }) = self.waiting.pop_front()
        {
            (bytes, last) = (bytes + message.len(), since);
            messages.push(message);
            confirms.push(confirm);
        }
        self.bytes -= bytes;
        let entry = EntryContent { mark: self.next_mark(random), messages };
        if !entry.messages.is_empty() {
            self.unread.lock().add(entry.mark);
        }
        PendingEntry {
            id: id.unwrap_or(random),
            may_be_known: id.is_some(),
            bytes: entry.encode(),
            since: last,
            confirms,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn each_message_is_given_up_after_its_own_45_seconds() {
        let start = Instant::now();
        let mut outbox = Outbox::new(60 * SECOND, start);
        let message = LogMessage { author: None, sent_at: SystemTime::UNIX_EPOCH, envelope: Bytes::new() };
        let mut given_up = 0;
        for second in 0..100 {
            let now = start + second * SECOND;
            outbox.push(message.clone(), second, now).expect("there is space");
            while let SendStep::GiveUp(sent) = outbox.poll_step(now, || 1) {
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
        let mut outbox = Outbox::new(60 * SECOND, now);
        for count in [1, 3, 9, 2, 1] {
            outbox.push_together(group(count, MAX_ENTRY_BYTES / 5), None, now).expect("there is space");
        }
        let entries = [(); 3].map(|()| {
            assert!(matches!(outbox.poll_step(now, || 1), SendStep::Append { .. }));
            outbox.handle_confirmed(now).len()
        });
        assert_eq!((entries, outbox.bytes), ([4, 9, 3], 0));
    }

    #[test]
    fn messages_with_an_id_have_an_entry_of_their_own() {
        let now = Instant::now();
        let mut outbox = Outbox::new(60 * SECOND, now);
        for id in [None, Some(7), Some(7), None, None] {
            outbox.push_together(group(2, 1), id, now).expect("there is space");
        }
        let entries = [(); 4].map(|()| {
            let SendStep::Append { id, entry, .. } = outbox.poll_step(now, || 1) else { panic!("expected an entry") };
            (id, EntryContent::read_mark(&entry), outbox.handle_confirmed(now).len())
        });
        assert_eq!(entries, [(1, 1, 2), (7, 2, 2), (7, 3, 2), (1, 4, 4)]);
    }

    #[test]
    fn only_a_duplicate_of_a_given_id_is_not_expected_in_the_log() {
        for (id, is_duplicate, expected) in [(Some(7), true, None), (Some(7), false, Some(1)), (None, true, Some(1))] {
            let now = Instant::now();
            let mut outbox = Outbox::new(60 * SECOND, now);
            outbox.push_together(group(1, 1), id, now).expect("there is space");
            outbox.poll_step(now, || 1);
            if is_duplicate {
                outbox.handle_duplicate();
            }
            outbox.handle_confirmed(now);
            assert_eq!(outbox.unread.lock().confirmed_before(now + SECOND), expected);
        }
    }

    #[test]
    fn the_duplicate_of_an_own_attempt_is_expected_in_the_log() {
        let now = Instant::now();
        let mut outbox = Outbox::new(60 * SECOND, now);
        outbox.push_together(group(1, 1), Some(7), now).expect("there is space");
        outbox.poll_step(now, || 1);
        outbox.handle_failure(now);
        outbox.handle_duplicate();
        outbox.handle_confirmed(now);
        assert_eq!(outbox.unread.lock().confirmed_before(now + SECOND), Some(1));
    }

    #[test]
    fn notes_and_messages_take_turns() {
        let now = Instant::now();
        let mut outbox = Outbox::new(60 * SECOND, now);
        (0..2).for_each(|_| outbox.push_together(group(2, MAX_ENTRY_BYTES), None, now).expect("there is space"));
        let confirmed = [(); 6].map(|()| {
            outbox.push_note(group(1, 1).remove(0).0);
            assert!(matches!(outbox.poll_step(now, || 1), SendStep::Append { .. }));
            outbox.handle_confirmed(now).len()
        });
        assert_eq!(confirmed, [0, 2, 0, 2, 0, 0]);
    }

    #[test]
    fn only_a_few_entries_with_an_id_wait() {
        let now = Instant::now();
        let mut outbox = Outbox::new(60 * SECOND, now);
        assert_eq!((0..1_000).filter(|id| outbox.push_together(group(2, 1), Some(*id), now).is_ok()).count(), 256);
        assert!(outbox.push_together(group(1, 1), None, now).is_ok());
    }

    #[test]
    fn messages_that_do_not_all_fit_are_all_refused() {
        for (waiting, bytes) in [(MAX_MESSAGES - 2, 0), (5, MAX_BYTES / 8)] {
            let now = Instant::now();
            let mut outbox = Outbox::new(60 * SECOND, now);
            let fits = [waiting, 3, 2].map(|count| outbox.push_together(group(count, bytes), None, now).is_ok());
            assert_eq!((fits, outbox.unconfirmed()), ([true, false, true], waiting + 2));
        }
    }

    #[test]
    fn a_quiet_node_appends_an_entry_before_the_last_one_expires() {
        let start = Instant::now();
        let mut outbox = Outbox::<()>::new(60 * SECOND, start);
        for (due, mark) in [(start + 20 * SECOND, 7), (start + 40 * SECOND, 8)] {
            assert!(matches!(outbox.poll_step(due - SECOND, || 7), SendStep::Wait(until) if until == due));
            let SendStep::Append { entry, .. } = outbox.poll_step(due, || 7) else { panic!("expected an entry") };
            assert_eq!(EntryContent::decode(&entry), Ok(EntryContent { mark, messages: Vec::new() }));
            outbox.handle_confirmed(due);
        }
    }
}
