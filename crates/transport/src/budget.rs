//! Memory that all clients of a server share, on any thread. A server has two such budgets: one for input, and one for
//! the copies of output that long polling makes. `worker/budget.rs` limits the output that waits in a worker.
//!
//! A *holder* is a connection, a long-poll session or the body of a request. It counts its memory with [`Claim`]s.
//!
//! - While a budget is *short*, holders with more than an equal share slow down. This works only for memory that is
//!   freed without further input. Unfinished messages are not slowed down: they could wait for each other for ever.
//! - When a budget is exceeded, the holder with the most memory is ended.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::task::Waker;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use slab::Slab;
use tokio::sync::Notify;

use crate::clock;

/// How long a holder of memory, such as a long-poll session, may keep more than its share of the budget without freeing
/// any, while others wait for memory. After that, the budget ends the holder.
const MAX_STALL: Duration = Duration::from_secs(10);

/// The minimum time between two searches for clients that hold much memory and have freed none for [`MAX_STALL`].
const STALL_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The memory limits that all clients of a server share: one for input, and one for the copies of output that long
/// polling makes.
#[derive(Clone, Debug)]
pub(crate) struct Budgets {
    pub(crate) input: Arc<Budget>,
    pub(crate) copies: Arc<Budget>,
}

#[derive(Debug)]
pub(crate) struct Budget {
    max_bytes: usize,
    /// While more bytes than this are in use, the budget is *short*: each client that holds more than an equal share
    /// must slow down.
    short_bytes: usize,
    /// A copy of `BudgetLedger::used_bytes`, for readers that must not wait for the lock on `ledger`.
    used_bytes: AtomicUsize,
    ledger: Mutex<BudgetLedger>,
}

#[derive(Debug, Default)]
struct BudgetLedger {
    accounts: Slab<Account>,
    /// The number of entries in `accounts` that currently hold at least one byte.
    holders: usize,
    used_bytes: usize,
    /// The part of `used_bytes` that belongs to clients that the budget has ended, but that have not freed their memory
    /// yet.
    ended_bytes: usize,
    /// The keys in `accounts` of the clients that wait for memory, oldest first. The list may still contain clients
    /// that have stopped waiting.
    waiting: VecDeque<usize>,
    stalls_checked_at: Option<Instant>,
}

/// What a budget records about one holder of memory: a connection, a long-poll session or a request body.
#[derive(Debug)]
struct Account {
    holder: Weak<MemoryHolder>,
    bytes: usize,
    /// The last time that `bytes` shrank, or grew from 0. A client that holds much memory is ended if this time is long
    /// ago.
    progressed_at: Instant,
    is_ended: bool,
    /// The number of bytes that this client waits for, and the waker to call when they may be free.
    wanted: Option<(usize, Waker)>,
}

struct MemoryHolder {
    budget: Arc<Budget>,
    key: usize,
    /// Ends the connection, session or request that holds the memory, so that the memory is freed. Any thread may call
    /// this function, even while it holds a lock.
    end: Box<dyn Fn() + Send + Sync>,
    ended: Notify,
}

/// For the crates of Wingbeat: an amount of memory that counts in a budget until this value is dropped.
///
/// Each claim belongs to a *holder*: a connection, a long-poll session or a request body. If the budget is exceeded, it
/// ends the holder that has the most memory.
pub struct Claim {
    holder: Arc<MemoryHolder>,
    bytes: usize,
}

wingbeat_base::unwind_safe!(Claim);

/// The clients that must be ended or woken after the memory in a budget has changed. Dropping this value ends and wakes
/// them, so release the lock of the `BudgetLedger` first.
#[derive(Default)]
struct HolderNotices {
    ended: Vec<Weak<MemoryHolder>>,
    woken: Vec<Waker>,
}

impl Budgets {
    pub(crate) fn new(input_bytes: usize, copies_bytes: usize) -> Self {
        // Clients start to slow down at half of the budget for input, but already at a quarter of the budget for
        // copies. The reason is that the response to a long poll is one more copy of each message, and JSON can make
        // that copy twice as large.
        Self { input: Budget::new(input_bytes, input_bytes / 2), copies: Budget::new(copies_bytes, copies_bytes / 4) }
    }
}

impl Budget {
    fn new(max_bytes: usize, short_bytes: usize) -> Arc<Self> {
        Arc::new(Self { max_bytes, short_bytes, used_bytes: AtomicUsize::new(0), ledger: Mutex::default() })
    }

    pub(crate) fn used_bytes(&self) -> usize {
        self.used_bytes.load(Ordering::Relaxed)
    }

    pub(crate) fn is_short(&self) -> bool {
        self.used_bytes() > self.short_bytes
    }

    /// Whether the budget has `bytes` to spare for a copy of messages that their client has not asked for yet. Such
    /// copies may fill the budget only to half of `short_bytes`, so that the other half stays free for clients that are
    /// waiting for messages.
    pub(crate) fn can_spare(&self, bytes: usize) -> bool {
        self.used_bytes() + bytes <= self.short_bytes / 2
    }

    /// Registers a new holder of memory, such as a connection, and returns an empty [`Claim`] for it. The budget calls
    /// `end` at most once, if the holder must end to free its memory.
    pub(crate) fn add_holder(self: &Arc<Self>, end: impl Fn() + Send + Sync + 'static) -> Claim {
        let holder = Arc::new_cyclic(|holder| {
            let (holder, progressed_at) = (holder.clone(), clock::now());
            let account = Account { holder, bytes: 0, progressed_at, is_ended: false, wanted: None };
            let key = self.ledger.lock().accounts.insert(account);
            MemoryHolder { budget: self.clone(), key, end: Box::new(end), ended: Notify::new() }
        });
        Claim { holder, bytes: 0 }
    }

    /// Sets `claim` to `bytes`, or to 0 if `bytes` is at most `Claim::UNCOUNTED_BYTES`. `add_holder` provides a
    /// [`Claim`] if one is needed. Returns `false` if the budget has ended the client that owns the claim.
    pub(crate) fn count(claim: &mut Option<Claim>, bytes: usize, add_holder: impl FnOnce() -> Claim) -> bool {
        if bytes > Claim::UNCOUNTED_BYTES {
            return claim.get_or_insert_with(add_holder).set(bytes);
        }
        let may_stay = claim.as_mut().is_none_or(|claim| claim.set(0));
        claim.take_if(|claim| may_stay && Arc::strong_count(&claim.holder) == 1);
        may_stay
    }
}

impl Claim {
    /// Memory up to this size need not be counted in a budget. So small messages never touch a budget, and no budget
    /// ends a client that sends only small messages.
    pub const UNCOUNTED_BYTES: usize = 16 << 10;

    /// Returns a new, empty `Claim` for the same connection, session or request. The budget adds up the memory of both.
    #[must_use]
    pub(crate) fn sibling(&self) -> Self {
        Self { holder: self.holder.clone(), bytes: 0 }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Changes the number of bytes that this claim counts. If the budget is then exceeded, it ends the clients that
    /// hold the most memory. Returns `false` if the budget has ended this claim's client, now or earlier.
    pub fn set(&mut self, bytes: usize) -> bool {
        let (budget, key) = (&self.holder.budget, self.holder.key);
        let before = std::mem::replace(&mut self.bytes, bytes);
        let mut notices = HolderNotices::default();
        let mut ledger = budget.ledger.lock();
        if bytes != before {
            ledger.change(key, before, bytes);
            budget.used_bytes.store(ledger.used_bytes, Ordering::Relaxed);
        }
        if bytes > before && ledger.used_bytes > budget.max_bytes {
            ledger.make_space(key, budget.max_bytes, &mut notices);
        }
        if bytes < before {
            ledger.wake_waiting(budget.short_bytes, &mut notices);
        }
        !ledger.accounts[key].is_ended
    }

    /// Whether this claim's client should slow down: memory in the budget is getting scarce, and the client holds more
    /// than an equal share.
    #[must_use]
    pub fn is_above_share(&self) -> bool {
        let (budget, ledger) = (&self.holder.budget, self.holder.budget.ledger.lock());
        ledger.is_above_share(ledger.accounts[self.holder.key].bytes, budget.short_bytes)
    }

    /// Whether this claim's client may take `bytes` more without getting [above its share](Self::is_above_share) of the
    /// budget. If not, `waker` is called when memory is free. Call this again from time to time while waiting, because
    /// a refused call also ends other clients that hold much memory and free none.
    pub(crate) fn may_grow(&self, bytes: usize, waker: &Waker) -> bool {
        let (budget, key) = (&self.holder.budget, self.holder.key);
        let mut notices = HolderNotices::default();
        let mut ledger = budget.ledger.lock();
        if !ledger.is_above_share(ledger.accounts[key].bytes + bytes, budget.short_bytes) {
            ledger.accounts[key].wanted = None;
            return true;
        }
        if ledger.accounts[key].wanted.replace((bytes, waker.clone())).is_none() {
            ledger.waiting.push_back(key);
        }
        ledger.end_stalled(key, budget.short_bytes, &mut notices);
        false
    }

    /// Stops waiting for [memory](Self::may_grow). If this client was already woken because memory is free, the next
    /// waiting client is woken instead.
    pub(crate) fn stop_waiting(&self) {
        let mut notices = HolderNotices::default();
        let mut ledger = self.holder.budget.ledger.lock();
        ledger.accounts[self.holder.key].wanted = None;
        ledger.wake_waiting(self.holder.budget.short_bytes, &mut notices);
    }

    /// Waits until the budget ends this claim's connection, session or request, because it holds too much memory.
    pub async fn ended(&self) {
        let notified = self.holder.ended.notified();
        let is_ended = self.holder.budget.ledger.lock().accounts[self.holder.key].is_ended;
        if !is_ended {
            notified.await;
        }
    }
}

impl BudgetLedger {
    /// Records that one [`Claim`] has changed from `before` to `after` bytes. `key` identifies its client in
    /// `accounts`.
    fn change(&mut self, key: usize, before: usize, after: usize) {
        let account = &mut self.accounts[key];
        if account.bytes == 0 || after < before {
            account.progressed_at = clock::now();
        }
        self.holders -= usize::from(account.bytes > 0);
        account.bytes = account.bytes - before + after;
        self.holders += usize::from(account.bytes > 0);
        self.used_bytes = self.used_bytes - before + after;
        if account.is_ended {
            self.ended_bytes = self.ended_bytes - before + after;
        }
    }

    fn is_above_share(&self, bytes: usize, of_bytes: usize) -> bool {
        self.used_bytes > of_bytes && bytes > of_bytes / self.holders
    }

    /// Ends the clients that hold the most memory, until all remaining ones except the largest fit into `max_bytes`.
    /// `grown` is the key of the client whose growth has exceeded the budget.
    fn make_space(&mut self, grown: usize, max_bytes: usize, notices: &mut HolderNotices) {
        // An ended client frees its memory only later, on its own thread. While much memory waits to be freed, ending
        // further clients would not limit the total. So a large client that grows in this time is ended itself.
        let own = &self.accounts[grown];
        let is_overrun = self.ended_bytes.min(self.used_bytes - max_bytes) > max_bytes / 4;
        if is_overrun && !own.is_ended && self.is_above_share(own.bytes, max_bytes) {
            self.end(grown, notices);
        }
        while let Some(victim) = self.victim(grown, max_bytes) {
            self.end(victim, notices);
        }
    }

    /// The key of the client to end next: the one that holds the most memory. Returns `None` if all other clients fit
    /// into `max_bytes`, because one message of any allowed size must get through. In a tie `grown` is chosen, so that
    /// the other clients can finish their messages.
    fn victim(&self, grown: usize, max_bytes: usize) -> Option<usize> {
        let live = self.accounts.iter().filter(|(_, account)| !account.is_ended);
        let (key, largest) = live.max_by_key(|(key, account)| (account.bytes, *key == grown))?;
        (self.used_bytes - self.ended_bytes - largest.bytes > max_bytes).then_some(key)
    }

    fn end(&mut self, key: usize, notices: &mut HolderNotices) {
        let account = &mut self.accounts[key];
        account.is_ended = true;
        self.ended_bytes += account.bytes;
        notices.ended.push(account.holder.clone());
    }

    /// Ends the clients that hold more than an equal share of the budget and have freed no memory for [`MAX_STALL`].
    /// The client with the key `waiting`, which is asking for memory, is exempt.
    fn end_stalled(&mut self, waiting: usize, short_bytes: usize, notices: &mut HolderNotices) {
        let now = clock::now();
        if self.stalls_checked_at.is_some_and(|at| now < at + STALL_CHECK_INTERVAL) {
            return;
        }
        self.stalls_checked_at = Some(now);
        let is_stalled = |(key, account): &(usize, &Account)| {
            let is_large = self.is_above_share(account.bytes, short_bytes);
            *key != waiting && !account.is_ended && is_large && now >= account.progressed_at + MAX_STALL
        };
        let stalled: Vec<_> = self.accounts.iter().filter(is_stalled).map(|(key, _)| key).collect();
        stalled.into_iter().for_each(|key| self.end(key, notices));
    }

    /// Wakes the clients that wait for memory, oldest first, until the memory in use plus the memory that they want
    /// exceeds `short_bytes`.
    fn wake_waiting(&mut self, short_bytes: usize, notices: &mut HolderNotices) {
        let mut promised_bytes = self.used_bytes;
        while promised_bytes <= short_bytes
            && let Some(key) = self.waiting.pop_front()
        {
            if let Some((bytes, waker)) = self.accounts.get_mut(key).and_then(|account| account.wanted.take()) {
                promised_bytes += bytes;
                notices.woken.push(waker);
            }
        }
    }
}

impl Drop for HolderNotices {
    fn drop(&mut self) {
        for holder in self.ended.drain(..).filter_map(|holder| holder.upgrade()) {
            (holder.end)();
            holder.ended.notify_waiters();
        }
        self.woken.drain(..).for_each(Waker::wake);
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        if self.bytes > 0 {
            self.set(0);
        }
    }
}

impl Drop for MemoryHolder {
    fn drop(&mut self) {
        let account = self.budget.ledger.lock().accounts.remove(self.key);
        // Drop the `Account` only after the lock is released, because it may contain a waker, which must not be dropped
        // under the lock.
        drop(account);
    }
}

impl std::fmt::Debug for Claim {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Claim").field("bytes", &self.bytes).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
