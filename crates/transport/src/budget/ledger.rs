//! Shares the input budget, the memory for received messages, among all clients. When memory is scarce, a message that
//! has begun to arrive may finish, and a new one waits or is refused.
//!
//! Each *holder* (a connection, a long-poll session or the body of a request) has an `Account`. The account counts the
//! one message that is arriving, and the holder's *charges*: complete messages that the application has not handled
//! yet. A message is *admitted* when memory is reserved for it. It *passes* if it is admitted before an older message.
//! Its *ticket* is its number in the order of arrival. To *end* a holder is to make it drop all its messages.
//!
//! - A large message waits until it fits into three quarters of the budget.
//! - Above half of the budget, only a few messages may pass, and messages of unknown size keep space to grow.
//! - A small message never waits, and may use the last quarter.
//! - Pushes can also pile up behind a slow callback. Their clients are slowed down, and only ended if the budget
//!   overflows nevertheless. The newest message of a client never counts against it, because that one was admitted.
//!
//! A large message goes through these states:
//!
//! | State      | Meaning                                              | Set by                       |
//! |------------|------------------------------------------------------|------------------------------|
//! | `Waiting`  | It needs memory, for the first time or to grow.      | `reserve_large`              |
//! | `Admitted` | Its memory is reserved, and it may go on arriving.   | `admit`                      |
//! | `Complete` | It has arrived, and charges take its memory over.    | `complete`                   |
//! | `Refused`  | It gets no memory, and its holder must drop it.      | `refuse`                     |
//!
//! The ledger only counts and decides. It lists the affected accounts in `decided`, and its caller tells their holders.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Weak;
use std::time::{Duration, Instant};

use slab::Slab;

use super::arrival::MessageState;
use super::input::{InputCharge, MemoryHolder};
use crate::clock;

/// A message of up to this size needs no admission.
pub(super) const SMALL_MESSAGE_BYTES: usize = 64 << 10;

/// The memory that a message of unknown size keeps free for its own growth: younger messages may not use it. Otherwise
/// many such messages could fill the budget before any is complete. Twice as much would stop slow senders that all fit.
const AHEAD_BYTES: usize = 512 << 10;

/// The budget divided by this is the number of messages that may wait. The kernel buffers about this much for the
/// sender of each.
const BYTES_PER_WAITER: usize = 256 << 10;

/// This many messages may wait even in a small budget. That is enough for a backend's connection pool.
const MIN_WAITERS: usize = 128;

/// A charge may be this much larger than its message, and still not count as a queue of messages.
const CHARGE_OVERHEAD_BYTES: usize = InputCharge::UNCOUNTED_BYTES / 4;

/// How long callbacks may hold a client's messages without finishing one, while others need the memory.
pub(super) const MAX_HOLD: Duration = Duration::from_secs(60);

/// The minimum time between two searches for such callbacks.
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct InputLedger {
    pub(super) max_bytes: usize,
    pub(super) accounts: Slab<Account>,
    /// The usage of all accounts together.
    pub(super) sum: InputUsage,
    /// The keys of the accounts whose message waits.
    waiting: BTreeMap<QueuePlace, usize>,
    /// The admitted messages whose size is unknown.
    growing: BTreeSet<QueuePlace>,
    last_ticket: u64,
    /// How often a new message was admitted as the next in the queue.
    pub(super) advances: u64,
    /// When `end_stuck_holders` last searched the accounts.
    searched_at: Option<Instant>,
    /// The keys of the accounts whose holders must learn of a decision.
    pub(super) decided: Vec<usize>,
}

/// The memory of one holder: a connection, a long-poll session or the body of a request.
#[derive(Debug, Default)]
pub(super) struct Account {
    pub(super) holder: Weak<MemoryHolder>,
    /// The sum of the holder's [`InputCharge`]s.
    charged_bytes: usize,
    /// How many of `charged_bytes` belong to a message that was admitted.
    credit_bytes: usize,
    /// The memory that is reserved for the arriving message. While it waits: the memory that it holds.
    message_bytes: usize,
    pub(super) state: MessageState,
    /// The memory that the message waits for.
    wanted_bytes: usize,
    /// The message's size is unknown, as with the fragments that Chromium sends. It must then leave `AHEAD_BYTES` free
    /// for each older message of unknown size.
    may_grow: bool,
    /// The place of a large message in the order of admission, while it waits or arrives.
    place: Option<QueuePlace>,
    /// The latest large message was admitted before an older one.
    has_passed: bool,
    /// When `charged_bytes` last shrank, or grew from 0.
    freed_at: Option<Instant>,
    /// The holder is the unread input of an HTTP/2 stream.
    pub(super) is_backlog: bool,
    /// The holder must drop all its messages.
    pub(super) is_ended: bool,
}

/// Messages that were admitted and need more come first, and then the new ones. Tickets are in the order of arrival.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum QueuePlace {
    Begun { ticket: u64 },
    New { ticket: u64 },
}

/// The memory of one account, or of all. The other sizes are parts of `bytes`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct InputUsage {
    pub(super) bytes: usize,
    /// Large messages that were admitted.
    admitted_bytes: usize,
    /// The admitted messages that have passed an older one.
    passed_bytes: usize,
    /// Admitted messages that wait to grow.
    paused_bytes: usize,
    /// New messages that wait for their admission.
    waiting_bytes: usize,
    /// Bytes that will be freed soon: those of ended holders and of refused messages. Their own threads free them.
    pub(super) leaving_bytes: usize,
    /// The number of accounts with charges.
    charged_accounts: usize,
}

impl Account {
    pub(super) fn new(holder: Weak<MemoryHolder>) -> Self {
        Self { holder, ..Self::default() }
    }

    /// Whether the arriving message has been admitted at least once.
    fn has_begun(&self) -> bool {
        matches!(self.place, Some(QueuePlace::Begun { .. }))
    }

    fn usage(&self) -> InputUsage {
        let bytes = self.charged_bytes + self.message_bytes;
        let mut usage =
            InputUsage { bytes, charged_accounts: usize::from(self.charged_bytes > 0), ..InputUsage::default() };
        if self.is_ended {
            return InputUsage { leaving_bytes: bytes, ..usage };
        }

        let if_large = |bytes| if bytes > SMALL_MESSAGE_BYTES { bytes } else { 0 };
        usage.admitted_bytes = if_large(self.credit_bytes.min(self.charged_bytes));
        match self.state {
            MessageState::Admitted | MessageState::Complete => usage.admitted_bytes += if_large(self.message_bytes),
            MessageState::Waiting if self.has_begun() => usage.paused_bytes = self.message_bytes,
            MessageState::Waiting => usage.waiting_bytes = self.message_bytes,
            MessageState::Refused => usage.leaving_bytes = self.message_bytes,
        }
        if self.has_passed {
            usage.passed_bytes = usage.admitted_bytes;
        }
        usage
    }
}

/// The parts of the budget that the rules use.
impl InputLedger {
    /// A new large message is admitted if the memory in use stays within this. The rest is for small messages.
    fn max_admitted_bytes(&self) -> usize {
        self.max_bytes / 4 * 3
    }

    /// As `max_admitted_bytes`, for a message that has begun to arrive and needs more memory than it has reserved.
    fn max_begun_bytes(&self) -> usize {
        self.max_bytes / 8 * 7
    }

    /// The budget is *short* while more memory than this is in use. The holders' equal shares add up to as much.
    fn ample_bytes(&self) -> usize {
        self.max_bytes / 2
    }

    /// In a short budget, the messages that pass an older one may take this much together.
    fn max_passed_bytes(&self) -> usize {
        self.max_bytes / 8
    }

    /// New messages may hold this much together while they wait.
    fn max_waiting_bytes(&self) -> usize {
        self.max_bytes / 4
    }

    /// Up to this much memory of waiting messages does not count against the admission of a message.
    fn ignored_waiting_bytes(&self) -> usize {
        self.max_bytes / 8
    }

    /// When less memory than this is free, all holders count as above their share.
    fn unshared_bytes(&self) -> usize {
        self.max_bytes / 8
    }

    /// A search for stuck holders tries to free at least this much.
    fn min_freed_bytes(&self) -> usize {
        self.max_bytes / 16
    }
}

/// Methods for the message that is arriving.
impl InputLedger {
    /// Reserves memory for a message that does not wait. It is refused only if no memory can be freed for it.
    pub(super) fn reserve_small(&mut self, key: usize, bytes: usize) {
        self.count_message(key, bytes);
        self.make_space();
        if self.is_overflowing(0) {
            self.refuse(key);
            self.end_stuck_holders();
        }
    }

    /// Admits a large message, makes it wait with its `held_bytes`, or refuses it. A message that asks again keeps its
    /// place in the order.
    pub(super) fn reserve_large(&mut self, key: usize, held_bytes: usize, wanted_bytes: usize, may_grow: bool) {
        self.last_ticket += 1;
        let place = *self.accounts[key].place.get_or_insert(QueuePlace::New { ticket: self.last_ticket });
        self.update(key, |account| {
            account.message_bytes = held_bytes;
            account.state = MessageState::Waiting;
            account.wanted_bytes = wanted_bytes;
            // Once `end_wait` has cleared this flag and the message has begun, the flag stays cleared.
            account.may_grow = may_grow && (account.may_grow || !account.has_begun());
        });
        self.waiting.insert(place, key);
        self.try_to_admit(key);
        while self.waiting.len() > 1
            && self.is_queue_too_long()
            && let Some(newest) = self.newest_waiter()
        {
            self.refuse(newest);
        }
    }

    /// Whether too many messages wait, or they hold too much memory.
    fn is_queue_too_long(&self) -> bool {
        let max_waiters = MIN_WAITERS.max(self.max_bytes / BYTES_PER_WAITER);
        self.waiting.len() > max_waiters || self.sum.waiting_bytes > self.max_waiting_bytes() || self.is_overflowing(0)
    }

    /// Raises the memory of a message that is admitted already.
    pub(super) fn count_message(&mut self, key: usize, bytes: usize) {
        self.update(key, |account| account.message_bytes = account.message_bytes.max(bytes));
    }

    /// Records that the message is complete, and has `bytes`. The holder's charges can then take its memory over.
    /// `is_inflated` says that it is larger than its reservation. It cannot wait then, so it may be refused.
    pub(super) fn complete(&mut self, key: usize, bytes: usize, is_inflated: bool) {
        let own = self.accounts[key].usage();
        let is_alone = self.sum.admitted_bytes == own.admitted_bytes;
        if is_inflated && !is_alone && self.bytes_beside(&self.accounts[key]) > self.max_begun_bytes() {
            self.refuse(key);
            self.end_stuck_holders();
            return;
        }
        self.return_ticket(key);
        self.update(key, |account| {
            account.message_bytes = bytes;
            account.credit_bytes = account.credit_bytes.max(bytes);
            account.state = MessageState::Complete;
        });
    }

    /// Frees the memory of a message that was delivered or given up.
    pub(super) fn forget_message(&mut self, key: usize) {
        self.return_ticket(key);
        self.update(key, |account| {
            account.message_bytes = 0;
            account.credit_bytes = account.credit_bytes.min(account.charged_bytes);
            account.state = if account.is_ended { MessageState::Refused } else { MessageState::Admitted };
        });
        self.admit_waiting();
    }

    pub(super) fn refuse(&mut self, key: usize) {
        self.return_ticket(key);
        self.update(key, |account| account.state = MessageState::Refused);
        self.decided.push(key);
    }

    /// Admits the waiting messages that are next in the queue. Then admits the message of this account out of order, if
    /// it fits. In a short budget, such messages get only an eighth together, so they cannot keep a larger one out for
    /// ever.
    pub(super) fn try_to_admit(&mut self, key: usize) {
        self.admit_waiting();
        let account = &self.accounts[key];
        let may_pass = !self.is_short() || self.sum.passed_bytes + account.wanted_bytes <= self.max_passed_bytes();
        if account.state == MessageState::Waiting && (account.has_begun() || may_pass) && self.fits(account) {
            self.admit(key);
        }
    }

    /// Admits waiting messages in their order, until one does not fit. When no older message holds memory any more, the
    /// next one is admitted even if it does not fit, because a message of any allowed size must get through.
    fn admit_waiting(&mut self) {
        while let Some(&key) = self.waiting.values().next() {
            let account = &self.accounts[key];
            let younger_bytes = if account.has_begun() { 0 } else { self.sum.passed_bytes };
            let is_oldest = self.sum.admitted_bytes == younger_bytes;
            if !is_oldest && !self.fits(account) {
                break;
            }
            self.admit(key);
        }
    }

    fn admit(&mut self, key: usize) {
        let account = &self.accounts[key];
        let Some(QueuePlace::Begun { ticket } | QueuePlace::New { ticket }) = account.place else { return };
        let has_passed = if account.has_begun() { account.has_passed } else { !self.is_next(key) };
        self.advances += u64::from(!account.has_begun() && self.is_next(key));
        let place = QueuePlace::Begun { ticket };
        self.return_ticket(key);
        if self.accounts[key].may_grow {
            self.growing.insert(place);
        }
        self.update(key, |account| {
            account.message_bytes = account.wanted_bytes;
            account.state = MessageState::Admitted;
            account.place = Some(place);
            account.has_passed = has_passed;
        });
        self.decided.push(key);
    }

    /// Refuses a message that has waited too long, unless a last try admits it. If no new message waits, that try may
    /// use the space that older messages of unknown size keep free to grow.
    pub(super) fn end_wait(&mut self, key: usize) {
        let has_new_waiter = matches!(self.waiting.keys().next_back(), Some(QueuePlace::New { .. }));
        if !has_new_waiter {
            self.accounts[key].may_grow = false;
        }
        self.try_to_admit(key);
        if self.accounts[key].state == MessageState::Waiting {
            self.refuse(key);
        }
    }

    /// Whether the message of this account is the next to be admitted.
    pub(super) fn is_next(&self, key: usize) -> bool {
        self.waiting.values().next() == Some(&key)
    }

    /// Whether other messages lack memory that the message of this account could give them.
    pub(super) fn is_in_the_way(&self, key: usize) -> bool {
        let blocks_waiters = self.accounts[key].place.is_some() && !self.waiting.is_empty();
        blocks_waiters || self.is_overflowing(SMALL_MESSAGE_BYTES)
    }

    /// Whether the budget has the memory that the message of `account` waits for.
    fn fits(&self, account: &Account) -> bool {
        // Messages of unknown size could wait for each other, so the oldest goes on unless the others fill the budget.
        let is_oldest_growing = self.growing.first() == account.place.as_ref();
        if is_oldest_growing && self.bytes_beside(account) <= self.max_bytes {
            return true;
        }

        let older = self.growing.iter().take_while(|place| Some(**place) < account.place);
        let ahead_bytes = if account.may_grow && self.is_short() { older.count() * AHEAD_BYTES } else { 0 };
        let max_bytes = if account.has_begun() { self.max_begun_bytes() } else { self.max_admitted_bytes() };
        self.bytes_beside(account) + account.wanted_bytes + ahead_bytes <= max_bytes
    }

    /// The memory in use beside the message of `account`. Up to an eighth of the budget for waiting messages is left
    /// out, so that a long queue does not lower the number of messages that arrive at a time.
    fn bytes_beside(&self, account: &Account) -> usize {
        let waiting_bytes = self.sum.waiting_bytes - account.usage().waiting_bytes;
        self.sum.bytes - account.message_bytes - waiting_bytes.min(self.ignored_waiting_bytes())
    }

    /// The key of the account whose message is the last of those that wait.
    fn newest_waiter(&self) -> Option<usize> {
        self.waiting.values().next_back().copied()
    }

    /// Takes the account's message out of the order of admission.
    fn return_ticket(&mut self, key: usize) {
        if let Some(place) = self.accounts[key].place {
            self.waiting.remove(&place);
            self.growing.remove(&place);
            self.update(key, |account| account.place = None);
        }
    }
}

/// Methods for the messages that have arrived.
impl InputLedger {
    /// Records that an [`InputCharge`] has changed from `before` to `after` bytes.
    pub(super) fn change_charge(&mut self, key: usize, before: usize, after: usize) {
        self.update(key, |account| {
            if account.charged_bytes == 0 || after < before {
                account.freed_at = Some(clock::now());
            }
            account.charged_bytes = account.charged_bytes - before + after;
            if account.state == MessageState::Complete {
                // The charge takes memory over from the complete message. Do not count that memory twice.
                account.message_bytes = account.message_bytes.saturating_sub(after.saturating_sub(before));
            } else if after < before {
                account.credit_bytes = account.credit_bytes.min(account.charged_bytes);
            }
        });
        if after <= before {
            self.admit_waiting();
        } else if self.accounts[key].is_backlog {
            // Unlike `make_space`, refuse no waiting messages here. A refusal frees the stream's unread input only
            // later, so many messages would be refused where one is enough.
            while self.is_overflowing(0)
                && let Some(holder) = self.holder_of_longest_queue()
            {
                self.end(holder);
            }
        } else {
            self.make_space();
        }
    }

    /// Treats `bytes` of the holder's charges as admitted.
    pub(super) fn credit(&mut self, key: usize, bytes: usize) {
        self.update(key, |account| account.credit_bytes = bytes);
    }

    /// Whether more than half of the budget is in use.
    pub(super) fn is_short(&self) -> bool {
        self.sum.bytes > self.ample_bytes()
    }

    /// Whether the holder is charged more than an equal share of half the budget, while more than that half is in use.
    ///
    /// Early holders got larger shares than later ones, so the charges can add up to more than that half. Therefore
    /// every holder counts as above its share once less than an eighth of the budget is free.
    pub(super) fn is_above_share(&self, key: usize) -> bool {
        let share_bytes = self.ample_bytes() / self.sum.charged_accounts.max(1);
        let holds_too_much = self.is_short() && self.accounts[key].charged_bytes > share_bytes;
        holds_too_much || self.is_overflowing(self.unshared_bytes())
    }

    /// Ends holders whose callbacks have finished nothing for [`MAX_HOLD`], as far as new messages need their memory.
    pub(super) fn end_stuck_holders(&mut self) {
        let now = clock::now();
        if self.searched_at.is_some_and(|at| now < at + SEARCH_INTERVAL) {
            return;
        }
        self.searched_at = Some(now);

        let is_stuck = |account: &Account| !account.is_ended && account.freed_at.is_some_and(|at| now >= at + MAX_HOLD);
        let stuck = self.accounts.iter().filter(|(_, account)| account.charged_bytes > 0 && is_stuck(account));
        let mut stuck: Vec<_> = stuck.map(|(key, account)| (account.charged_bytes, key)).collect();
        stuck.sort_unstable();

        // End the holders with the most memory first.
        let wanted_bytes: usize = self.waiting.values().map(|key| self.accounts[*key].wanted_bytes).sum();
        let goal_bytes = self.sum.leaving_bytes + wanted_bytes.max(self.min_freed_bytes());
        while self.sum.leaving_bytes < goal_bytes
            && let Some((_, key)) = stuck.pop()
        {
            self.end(key);
        }
    }

    /// Whether `bytes` more would exceed the budget. Large messages never take the last quarter from small ones, even
    /// if one of them alone is larger than the budget.
    fn is_overflowing(&self, bytes: usize) -> bool {
        let beyond_bytes = (self.sum.admitted_bytes + self.sum.paused_bytes).saturating_sub(self.max_admitted_bytes());
        self.sum.bytes - self.sum.leaving_bytes - beyond_bytes + bytes > self.max_bytes
    }

    /// Gets back within the budget: refuses waiting messages, and then ends the holders with the longest queues.
    /// The budget still overflows afterwards if that is not enough.
    fn make_space(&mut self) {
        while self.is_overflowing(0) {
            if let Some(newest) = self.newest_waiter() {
                self.refuse(newest);
            } else if let Some(holder) = self.holder_of_longest_queue() {
                self.end(holder);
            } else {
                break;
            }
        }
    }

    /// The key of the holder that is charged the most memory besides its admitted message. `None` if no holder has such
    /// a queue.
    fn holder_of_longest_queue(&self) -> Option<usize> {
        let live = self.accounts.iter().filter(|(_, account)| !account.is_ended);
        let queues = live.map(|(key, account)| (account.charged_bytes.saturating_sub(account.credit_bytes), key));
        let (queued_bytes, key) = queues.max()?;
        (queued_bytes > CHARGE_OVERHEAD_BYTES).then_some(key)
    }

    /// Makes the holder drop all its messages.
    fn end(&mut self, key: usize) {
        self.update(key, |account| account.is_ended = true);
        self.refuse(key);
    }

    /// Changes an account, and keeps `sum` right.
    fn update(&mut self, key: usize, change: impl FnOnce(&mut Account)) {
        let account = &mut self.accounts[key];
        let before = account.usage();
        change(account);
        let after = account.usage();
        let sum = &mut self.sum;
        sum.bytes = sum.bytes - before.bytes + after.bytes;
        sum.admitted_bytes = sum.admitted_bytes - before.admitted_bytes + after.admitted_bytes;
        sum.passed_bytes = sum.passed_bytes - before.passed_bytes + after.passed_bytes;
        sum.paused_bytes = sum.paused_bytes - before.paused_bytes + after.paused_bytes;
        sum.waiting_bytes = sum.waiting_bytes - before.waiting_bytes + after.waiting_bytes;
        sum.leaving_bytes = sum.leaving_bytes - before.leaving_bytes + after.leaving_bytes;
        sum.charged_accounts = sum.charged_accounts - before.charged_accounts + after.charged_accounts;
    }
}
