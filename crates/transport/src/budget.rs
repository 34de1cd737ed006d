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

/// How long a holder with more than its share of the budget may free no memory while other holders wait. It is then
/// ended.
const MAX_STALL: Duration = Duration::from_secs(10);

/// The minimum time between two searches for holders that have freed no memory for [`MAX_STALL`].
const STALL_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The budgets of a server.
#[derive(Clone, Debug)]
pub(crate) struct Budgets {
    pub(crate) input: Arc<Budget>,
    pub(crate) copies: Arc<Budget>,
}

#[derive(Debug)]
pub(crate) struct Budget {
    max_bytes: usize,
    /// While more bytes than this are in use, the budget is *short*: holders with more than an equal share must slow
    /// down.
    short_bytes: usize,
    /// A copy of the sum in the ledger, for readers that must not wait for the lock.
    used_bytes: AtomicUsize,
    ledger: Mutex<BudgetLedger>,
}

#[derive(Debug, Default)]
struct BudgetLedger {
    accounts: Slab<Account>,
    /// The number of accounts that have memory.
    holders: usize,
    used_bytes: usize,
    /// The part of the used memory that ended holders have not freed yet.
    ended_bytes: usize,
    /// The keys of the accounts that wait for memory, oldest first. The list may still contain accounts that have
    /// stopped waiting.
    waiting: VecDeque<usize>,
    stalls_checked_at: Option<Instant>,
}

/// The entry of a holder in the ledger.
#[derive(Debug)]
struct Account {
    holder: Weak<MemoryHolder>,
    bytes: usize,
    /// When the holder last had no memory, or freed some.
    progressed_at: Instant,
    is_ended: bool,
    /// The bytes that the holder waits for, and the waker to call when they may be free.
    wanted: Option<(usize, Waker)>,
}

struct MemoryHolder {
    budget: Arc<Budget>,
    key: usize,
    /// Makes the holder free its memory. Any thread may call this function, even while it holds a lock.
    end: Box<dyn Fn() + Send + Sync>,
    ended: Notify,
}

/// For the crates of Wingbeat: memory of one holder, such as a connection. The memory counts in a budget until the
/// claim is dropped.
#[doc(hidden)]
pub struct Claim {
    holder: Arc<MemoryHolder>,
    bytes: usize,
}

wingbeat_base::unwind_safe!(Claim);

/// The holders to end or wake after a change of the ledger. Dropping this value notifies them, so release the lock of
/// the ledger first.
#[derive(Default)]
struct HolderNotices {
    ended: Vec<Weak<MemoryHolder>>,
    woken: Vec<Waker>,
}

impl Budgets {
    pub(crate) fn new(input_bytes: usize, copies_bytes: usize) -> Self {
        // The budget for copies is short already at a quarter, because the response to a long poll is one more copy of
        // each message, and JSON can make that copy twice as large.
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

    /// Whether there is memory for `bytes` that nobody needs yet. Such memory may fill the budget only to half of
    /// `short_bytes`, so that the other half stays free for urgent needs.
    pub(crate) fn can_spare(&self, bytes: usize) -> bool {
        self.used_bytes() + bytes <= self.short_bytes / 2
    }

    /// Returns an empty claim of a new holder. `end` is called at most once, if the holder must free its memory.
    pub(crate) fn add_holder(self: &Arc<Self>, end: impl Fn() + Send + Sync + 'static) -> Claim {
        let holder = Arc::new_cyclic(|holder| {
            let (holder, progressed_at) = (holder.clone(), clock::now());
            let account = Account { holder, bytes: 0, progressed_at, is_ended: false, wanted: None };
            let key = self.ledger.lock().accounts.insert(account);
            MemoryHolder { budget: self.clone(), key, end: Box::new(end), ended: Notify::new() }
        });
        Claim { holder, bytes: 0 }
    }

    /// Sets `claim` to `bytes`, or to 0 if `bytes` is at most `Claim::UNCOUNTED_BYTES`. `add_holder` provides a claim
    /// if one is needed. Returns `false` if the budget has ended the holder.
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
    /// A holder need not count memory up to this size. So small messages never touch a budget, and no budget ends a
    /// client that sends only small messages.
    pub const UNCOUNTED_BYTES: usize = 16 << 10;

    /// Returns another, empty claim of the same holder.
    #[must_use]
    pub fn sibling(&self) -> Self {
        Self { holder: self.holder.clone(), bytes: 0 }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Changes the size of this claim, and ends holders if the budget is exceeded then. Returns `false` if this holder
    /// is ended, now or earlier.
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

    /// Whether the holder should slow down: the budget is short, and the holder has more than an equal share.
    #[must_use]
    pub fn is_above_share(&self) -> bool {
        let (budget, ledger) = (&self.holder.budget, self.holder.budget.ledger.lock());
        ledger.is_above_share(ledger.accounts[self.holder.key].bytes, budget.short_bytes)
    }

    /// Whether the holder may take `bytes` more without getting [above its share](Self::is_above_share). If not,
    /// `waker` is called when memory is free. Call this again from time to time while waiting, because a refused call
    /// also ends the large holders that free no memory.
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

    /// Stops waiting for [memory](Self::may_grow). If this holder was already woken for free memory, the next waiting
    /// holder is woken instead.
    pub(crate) fn stop_waiting(&self) {
        let mut notices = HolderNotices::default();
        let mut ledger = self.holder.budget.ledger.lock();
        ledger.accounts[self.holder.key].wanted = None;
        ledger.wake_waiting(self.holder.budget.short_bytes, &mut notices);
    }

    /// Waits until the holder is ended.
    pub async fn ended(&self) {
        let notified = self.holder.ended.notified();
        let is_ended = self.holder.budget.ledger.lock().accounts[self.holder.key].is_ended;
        if !is_ended {
            notified.await;
        }
    }
}

impl BudgetLedger {
    /// Records that a claim of the account `key` has changed from `before` to `after` bytes.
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

    /// Ends holders until all remaining ones except the largest fit into `max_bytes`. `grown` is the key of the account
    /// whose growth has exceeded the budget.
    fn make_space(&mut self, grown: usize, max_bytes: usize, notices: &mut HolderNotices) {
        // An ended holder frees its memory only later, on its own thread. While much memory waits to be freed, ending
        // more holders would not limit the total. So a large account that grows in this time is ended itself.
        let own = &self.accounts[grown];
        let is_overrun = self.ended_bytes.min(self.used_bytes - max_bytes) > max_bytes / 4;
        if is_overrun && !own.is_ended && self.is_above_share(own.bytes, max_bytes) {
            self.end(grown, notices);
        }
        while let Some(victim) = self.victim(grown, max_bytes) {
            self.end(victim, notices);
        }
    }

    /// The account to end next: the largest one. Returns `None` if all other accounts fit into `max_bytes`, because one
    /// message of any allowed size must get through. Among equal accounts `grown` is chosen, so that the others can
    /// finish their messages.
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

    /// Ends the holders that have more than their share and have freed no memory for [`MAX_STALL`]. The account
    /// `waiting`, which asks for memory, is exempt.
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

    /// Wakes waiting holders, oldest first, until the memory that they want would make the budget short.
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
        // The account may contain a waker, which must not be dropped while the ledger is locked.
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
